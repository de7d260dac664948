"""The part of a fixture beyond records: transactions, groups, compaction, ACLs, users, schemas.

`tests/formats/state.rs` checks what `State.expected` says.
"""

import json
import subprocess
import time
import urllib.request
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition

SETTINGS = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
    "group.initial.rebalance.delay.ms=0",
    "log.cleaner.backoff.ms=50",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
]
COMPACTED = ["cleanup.policy=compact", "min.cleanable.dirty.ratio=0"]
KEPT = ["retention.ms=-1"]
ROLLING = ["segment.ms=100", *KEPT]
# From 128 on, aborted transactions move from the checkpoint to a `.txnindex` file.
MANY_ABORTS = 130
TIMEOUT = 60.0
# A broker with an authorizer takes schemas only with its HTTP token.
TOKEN = "fixture"


class State:
    """Writes the state, once for each start of the brokers."""

    def __init__(self, program: str, replicas: int) -> None:
        self.program, self.replicas = program, replicas
        self.address = ""
        self.round = 0
        self.expected: dict[str, Any] = {
            "topics": {
                "payments": 2,
                "refunds": 1,
                "table": 1,
                "_schemas": 1,
                "__consumer_offsets": 3,
                "__transaction_state": 3,
            },
            **{name: [] for name in ["written", "committed", "acls"]},
            **{name: {} for name in ["table", "groups", "users", "schemas"]},
        }

    def run(self, *words: str, stdin: str = "") -> str:
        command = [self.program, *words, "--broker", self.address]
        return subprocess.check_output(command, input=stdin, text=True)

    def config(self, more: dict[str, Any]) -> dict[str, Any]:
        return {"bootstrap.servers": self.address, "log_level": 0, **more}

    def write(self, address: str, http: str) -> None:
        self.address = address
        self.round += 1
        if self.round == 1:
            topics = {"payments": ROLLING, "refunds": KEPT, "table": ROLLING + COMPACTED}
            for topic, settings in topics.items():
                options = [f"--config={setting}" for setting in settings]
                options.append(f"--partitions={self.expected['topics'][topic]}")
                self.run("topic", "create", topic, f"--replicas={self.replicas}", *options)
            self.many_aborts()
        self.transactions()
        self.groups()
        self.compaction()
        self.security()
        self.schema(http)

    def transactional(self, name: str) -> Producer:
        producer = Producer(self.config({"transactional.id": name}))
        producer.init_transactions(TIMEOUT)
        return producer

    def begin(self, producer: Producer, value: str, offset: int) -> None:
        """Writes to both partitions, and an offset of the group `ledger`."""
        producer.begin_transaction()
        for partition in range(2):
            producer.produce("payments", value, partition=partition)
        if producer.flush(TIMEOUT):
            raise TimeoutError(f"{value} was not acknowledged")
        self.expected["written"].append(value)
        consumer = Consumer(self.config({"group.id": "ledger"}))
        offsets = [TopicPartition("orders", 0, offset)]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), TIMEOUT)
        consumer.close()

    def transactions(self) -> None:
        producer = self.transactional("teller")
        for n in range(4):
            offset, commits = 10 * self.round + n, n % 2 == 0
            value = f"{'committed' if commits else 'aborted'} {offset}"
            self.begin(producer, value, offset)
            if commits:
                producer.commit_transaction(TIMEOUT)
                self.expected["committed"].append(value)
                self.expected["groups"]["ledger"] = offset
            else:
                producer.abort_transaction(TIMEOUT)
                time.sleep(0.15)

    def many_aborts(self) -> None:
        producer = self.transactional("refunder")
        for _ in range(MANY_ABORTS):
            producer.begin_transaction()
            producer.produce("refunds", "aborted")
            producer.flush(TIMEOUT)
            producer.abort_transaction(TIMEOUT)
        producer.begin_transaction()
        producer.produce("refunds", "committed")
        producer.commit_transaction(TIMEOUT)

    def leave_transaction_open(self) -> None:
        self.begin(self.transactional("open"), "open", 49)

    def groups(self) -> None:
        for protocol in ["classic", "consumer"]:
            name, offset = f"{protocol}-{self.round}", len(protocol) + self.round
            keys = {"group.id": name, "group.protocol": protocol, "enable.auto.commit": False}
            consumer = Consumer(self.config({**keys, "auto.offset.reset": "earliest"}))
            consumer.subscribe(["orders"])
            if consumer.poll(TIMEOUT) is None:
                raise TimeoutError(f"group {name} got no record")
            consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)
            consumer.close()
            self.expected["groups"][name] = offset

    def compaction(self) -> None:
        producer, table = (
            Producer(self.config({"enable.idempotence": True})),
            self.expected["table"],
        )
        only, gone = f"only-{self.round}", f"gone-{self.round}"
        batches: list[dict[str, str | None]] = [
            {"a": "stale", only: "kept", gone: "stale"},
            {"a": "stale", "b": "stale"},
            {"a": f"a{self.round}", "b": f"b{self.round}", gone: None},
            {"active": str(self.round)},
        ]
        for batch in batches:
            for key, value in batch.items():
                producer.produce("table", value, key)
            producer.flush(TIMEOUT)
            table.update(batch)
            time.sleep(0.15)
        del table[gone]
        deadline = time.monotonic() + TIMEOUT
        while "stale" in self.run("consume", "table"):
            if time.monotonic() > deadline:
                raise TimeoutError("the topic table was not compacted")
            time.sleep(0.1)

    def security(self) -> None:
        user, password = f"user{self.round}", f"fixture-{self.round}"
        for name in [user, "removed"]:
            self.run("user", "add", name, stdin=password + "\n")
            self.run("acl", "add", name, "read", "--topic", "*", "--group", "classic-*")
        self.run("acl", "add", user, "all", "--topic", "orders", "--deny")
        self.run("user", "delete", "removed")
        self.run("acl", "delete", "removed")
        self.expected["users"][user] = password
        self.expected["acls"] = json.loads(self.run("acl", "list", "--json"))

    def schema(self, http: str) -> None:
        schema = f'{{"type":"fixed","name":"S{self.round}","size":1}}'
        request = urllib.request.Request(
            f"http://{http}/subjects/s{self.round}/versions",
            json.dumps({"schema": schema}).encode(),
            {"Content-Type": "application/json", "Authorization": f"Bearer {TOKEN}"},
        )
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(request, timeout=TIMEOUT) as response:
            self.expected["schemas"][json.load(response)["id"]] = schema
