"""An exactly-once pipeline resumes from backups that were taken while it ran.

    backup.py PROGRAM DIR [BACKUPS]

DIR has the certificates of docs/security.md. Five nodes with SASL_SSL and ACLs hold topics of
three replicas, and one of them is killed. Numbers go from `in` to `middle` to `out`, through two
transactional stages. Each backup is restored and the pipeline resumed: `out` must then have every
number of `in` exactly once. The last one is restored as five nodes again.
"""

import contextlib
import itertools
import json
import os
import shutil
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition

sys.path.append(str(Path(__file__).resolve().parents[1] / "peers"))
from launcher import Processes, reserve_address

PROGRAM, DIR = os.path.abspath(sys.argv[1]), Path(sys.argv[2]).resolve()
BACKUPS = int(sys.argv[3]) if len(sys.argv) > 3 else 2
NODES = (1, 2, 3, 4, 5)
DEADLINE = 180  # seconds; it detects hangs
STAGES = (("in", "middle"), ("middle", "out"))
LOGIN = "org.apache.kafka.common.security.scram.ScramLoginModule required"
SERVER = f"""
ssl.keystore.location={DIR}/broker.pem
sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={LOGIN} user_admin="admin-secret";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin
group.initial.rebalance.delay.ms=0
offsets.topic.num.partitions=5
transaction.state.log.num.partitions=5
"""


def until(what: str, is_done: Callable[[], Any]) -> None:
    deadline = time.monotonic() + DEADLINE
    while not is_done():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)


def run(*words: object, text: str = "") -> str:
    done = subprocess.run([PROGRAM, *map(str, words)], input=text, capture_output=True, text=True)
    assert done.returncode == 0, f"{words}: {done.stderr}"
    return done.stdout


def properties(user: str) -> Path:
    path = DIR / f"{user}.properties"
    path.write_text(
        f"security.protocol=SASL_SSL\nssl.truststore.location={DIR}/authority.pem\n"
        f'sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={LOGIN} username="{user}" '
        f'password="{user}-secret";\n'
    )
    return path


class Cluster:
    """Nodes on the directories DIR/name/N, killed at the end of a `with` block."""

    def __init__(self, name: str, nodes: tuple[int, ...]) -> None:
        self.dir, self.http = DIR / name, reserve_address()
        self.listen = {node: reserve_address() for node in nodes}
        self.brokers = ",".join(self.listen.values())
        self.processes = Processes(self.dir)

    def __enter__(self) -> Cluster:
        peers = ",".join(f"{node}@{reserve_address()}" for node in self.listen)
        self.dir.mkdir(exist_ok=True)
        env = {**os.environ, "SORDINI_COMMAND_CONFIG": str(properties("admin"))}
        for node, address in self.listen.items():
            words = ["serve", "--config", DIR / "server.properties", "--node", node]
            words += ["--data", self.dir / str(node), "--set", f"listeners=SASL_SSL://{address}"]
            words += ["--peers", peers] if len(self.listen) > 1 else []
            words += ["--http", self.http, "--http-token", "token"] if node == 1 else []
            self.processes.launch(node, [PROGRAM, *words], env)
        return self

    def __exit__(self, *_: object) -> None:
        self.processes.kill(*self.processes)

    def kill(self, node: int) -> None:
        self.processes.kill(node)

    def command(self, line: str, user: str = "admin", text: str = "") -> str:
        options = ["--broker", self.brokers, "--command-config", DIR / f"{user}.properties"]
        return run(*line.split(), *options, "--timeout", DEADLINE, text=text)

    def numbers(self, topic: str) -> list[int]:
        return sorted(map(int, self.command(f"consume {topic} --committed").split()))

    def client(self, **keys: object) -> dict[str, Any]:
        return {
            "bootstrap.servers": self.brokers,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": f"{DIR}/authority.pem",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": "app",
            "sasl.password": "app-secret",
            "log_level": 0,
            **{key.replace("_", "."): value for key, value in keys.items()},
        }

    def registry(self, path: str, body: object = None) -> dict[str, Any]:
        headers = {"Content-Type": "application/json", "Authorization": "Basic bWU6dG9rZW4="}
        data = json.dumps(body).encode() if body else None
        request = urllib.request.Request(f"http://{self.http}{path}", data, headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            return json.load(response)

    def is_led_without(self, node: int) -> bool:
        """Whether every running node knows of other leaders; `consume` does not wait for that."""

        def knows(address: str) -> bool:
            client = Producer(self.client(bootstrap_servers=address))
            topics = client.list_topics(timeout=DEADLINE).topics.values()
            return all(p.leader not in (-1, node) for t in topics for p in t.partitions.values())

        return all(knows(self.listen[other]) for other in self.processes)

    def has_replicas(self, topic: str) -> bool:
        found = Producer(self.client()).list_topics(topic, DEADLINE).topics[topic].partitions
        return len(found) == 5 and all(len(partition.isrs) == 3 for partition in found.values())


def stage(cluster: Cluster, source: str, target: str, stop: threading.Event) -> None:
    """Copies records with exactly-once semantics. Every seventh transaction is aborted."""
    producer = Producer(cluster.client(transactional_id=f"app-{source}", linger_ms=0))
    keys = {"session_timeout_ms": 6000, "fetch_wait_max_ms": 20, "auto_offset_reset": "earliest"}
    consumer = Consumer(cluster.client(group_id=f"app-{source}", enable_auto_commit=False, **keys))
    producer.init_transactions(DEADLINE)
    consumer.subscribe([source])
    turns = itertools.count(1)
    while not stop.is_set():
        records = [record for record in consumer.consume(20, 0.02) if not record.error()]
        if not records:
            continue
        producer.begin_transaction()
        with contextlib.suppress(KafkaException):
            for record in records:
                producer.produce(target, record.value(), record.value())
            last = {record.partition(): record.offset() for record in records}
            positions = [TopicPartition(source, index, at + 1) for index, at in last.items()]
            producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata())
            if next(turns) % 7:
                producer.commit_transaction()
                continue
            producer.flush()
        producer.abort_transaction()
        # Not by assigning again: librdkafka stalls if that OffsetFetch gets NOT_COORDINATOR.
        for index, offset in {r.partition(): r.offset() for r in reversed(records)}.items():
            consumer.seek(TopicPartition(source, index, offset))
    consumer.close()


def feed(cluster: Cluster, acknowledged: list[int], stop: threading.Event) -> None:
    producer = Producer(cluster.client(enable_idempotence=True, linger_ms=0))

    def delivered(error: object, record: Message) -> None:
        if error is None:
            acknowledged.append(int(record.value()))

    for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
        producer.produce("in", str(number), str(number), on_delivery=delivered)
        producer.poll(0)
        time.sleep(0.01)


@contextlib.contextmanager
def pipeline(cluster: Cluster, acknowledged: list[int] | None = None) -> Iterator[None]:
    stop = threading.Event()
    with ThreadPoolExecutor() as pool:
        jobs = [pool.submit(stage, cluster, *topics, stop) for topics in STAGES]
        jobs += [pool.submit(feed, cluster, acknowledged, stop)] if acknowledged is not None else []
        try:
            yield
        finally:
            stop.set()
            for job in jobs:
                job.result()


def prepare(cluster: Cluster) -> None:
    def is_whole() -> bool:
        return len(json.loads(cluster.command("cluster --json"))["nodes"]) == len(NODES)

    until("all nodes", is_whole)
    for topic in ("in", "middle", "out"):
        cluster.command(f"topic create {topic} -p 5 --replicas 3 --config retention.ms=86400123")
    for user in ("app", "backup"):
        cluster.command(f"user add {user}", text=f"{user}-secret\n")
        properties(user)
    cluster.command("acl add app read,write --topic in --topic middle --topic out")
    cluster.command("acl add app all --group app-* --transactional-id app-*")
    cluster.command("acl add backup cluster-action --cluster")
    cluster.command("acl add backup read --topic *")
    cluster.registry("/subjects/in-value/versions", {"schema": '"string"'})


def verify(number: int, acknowledged: set[int], acls: str) -> None:
    name, is_last = f"restored{number}", number == BACKUPS - 1
    said = run("restore", DIR / f"backup{number}", "--data", DIR / name / "1")
    with Cluster(name, NODES if is_last else (1,)) as cluster:
        numbers, before = cluster.numbers("in"), len(cluster.numbers("out"))
        assert acknowledged <= set(numbers), f"lost: {sorted(acknowledged - set(numbers))}"
        with pipeline(cluster):
            until("the pipeline", lambda: set(cluster.numbers("out")) >= set(numbers))
        for topic in ("middle", "out"):
            assert cluster.numbers(topic) == numbers, f"{topic} has duplicates"
        assert cluster.command("acl list") == acls
        assert "86400123" in cluster.command("topic describe in --json")
        assert cluster.registry("/subjects/in-value/versions/1")["schema"] == '"string"'
        if is_last:
            until("three replicas", lambda: all(map(cluster.has_replicas, ("in", "out"))))
    aborted = said.count("was aborted")
    print(f"backup {number}: {len(numbers)} in, {before} out, {aborted} aborted by the restore")


def main() -> None:
    (DIR / "server.properties").write_text(SERVER)
    acknowledged: list[int] = []
    expected = []
    with Cluster("old", NODES) as cluster:
        prepare(cluster)
        acls = cluster.command("acl list")
        with pipeline(cluster, acknowledged):
            for number in range(BACKUPS):
                if number == BACKUPS // 2:
                    cluster.kill(4)
                    until("new leaders", lambda: cluster.is_led_without(4))
                done = len(cluster.numbers("out"))
                until("the pipeline", lambda done=done: len(cluster.numbers("out")) > done + 50)
                expected.append(set(acknowledged[:]))
                cluster.command(f"backup {DIR}/backup", user="backup")
                shutil.copytree(DIR / "backup", DIR / f"backup{number}")
    shutil.rmtree(DIR / "old")
    for number, numbers in enumerate(expected):
        verify(number, numbers, acls)


main()
