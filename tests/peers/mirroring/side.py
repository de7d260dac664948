"""What an administrator does in the same way on either cluster."""

import json
import secrets
import subprocess
import time
from collections.abc import Iterable, Mapping
from concurrent.futures import Future
from contextlib import closing
from typing import Any, NamedTuple

import confluent_kafka as kafka
from confluent_kafka import admin
from kafka.admin import KafkaAdminClient
from kafka.errors import KafkaError
from soak.security import Security

from .steps import PATIENCE, CheckError, expect, until

Config = dict[str, Any]
Partition = tuple[str, int]
COMMITTED, UNCOMMITTED = "read_committed", "read_uncommitted"
# The same on both clusters.
PASSWORD = secrets.token_hex(12)
SET = admin.AlterConfigOpType.SET


class Message(NamedTuple):
    topic: str
    partition: int
    key: bytes | None
    value: bytes | None


class Record(NamedTuple):
    offset: int
    # Its type and its value.
    timestamp: tuple[int, int]
    key: bytes | None
    value: bytes | None
    headers: Any


class Acl(NamedTuple):
    """The fields have the names of Kafka's constants. A name that ends with a dot is a prefix."""

    user: str
    operation: str
    kind: str
    name: str
    permission: str = "ALLOW"

    def fields(self) -> tuple[Any, ...]:
        pattern = "PREFIXED" if self.name.endswith(".") else "LITERAL"
        who = (f"User:{self.user}", "*", self.operation, self.permission)
        return (self.kind, self.name, pattern, *who)


def on_cluster(user: str, operation: str) -> Acl:
    return Acl(user, operation, "BROKER", "kafka-cluster")


def fence(topic: str) -> Acl:
    return Acl("*", "WRITE", "TOPIC", topic, "DENY")


def results(futures: Mapping[Any, Future[Any]]) -> list[Any]:
    try:
        return [future.result() for future in futures.values()]
    except kafka.KafkaException as error:
        raise CheckError(str(error)) from error


class Side:
    def __init__(self, name: str, addresses: str, security: Security, program: str) -> None:
        self.name, self.addresses, self.security, self.program = name, addresses, security, program
        self.admin = admin.AdminClient(self.client("admin"))

    def password(self, user: str) -> str:
        return self.security.admin["sasl_plain_password"] if user == "admin" else PASSWORD

    def client(self, user: str, more: Config | None = None) -> Config:
        """The configuration of a librdkafka client."""
        return {
            **self.security.client,
            "bootstrap.servers": self.addresses,
            "sasl.username": user,
            "sasl.password": self.password(user),
            "log_level": 0,
            "reconnect.backoff.max.ms": 500,
            "topic.metadata.refresh.interval.ms": 5000,
            # After a re-bootstrap, librdkafka 2.16 may never finish a transaction.
            "metadata.recovery.strategy": "none",
            **(more or {}),
        }

    def properties(self, user: str) -> str:
        """The same for a Java client."""
        login = f'username="{user}" password="{self.password(user)}"'
        module = "org.apache.kafka.common.security.scram.ScramLoginModule"
        return (
            f"security.protocol=SASL_SSL\nsasl.mechanism={self.security.client['sasl.mechanism']}\n"
            f"ssl.truststore.location={self.security.client['ssl.ca.location']}\n"
            f"ssl.truststore.type=PEM\nsasl.jaas.config={module} required {login};\n"
        )

    def command(self, *words: str) -> list[str]:
        return [self.program, *words, "--broker", self.addresses, *self.security.command]

    def attempt(self, *words: str) -> subprocess.CompletedProcess[str]:
        command = self.command(*words)
        return subprocess.run(command, input="", capture_output=True, text=True, timeout=600)

    def run(self, *words: str) -> str:
        done = self.attempt(*words)
        said = f"{done.stdout}{done.stderr}".strip()
        expect(done.returncode == 0, f"sordini {' '.join(words)} fails on {self.name}: {said}")
        return done.stdout

    def add_user(self, user: str, by: admin.AdminClient | None = None) -> None:
        info = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_512, 4096)
        new = admin.UserScramCredentialUpsertion(user, info, self.password(user).encode())
        results((self.admin if by is None else by).alter_user_scram_credentials([new]))

    def add_acls(self, acls: Iterable[Acl]) -> None:
        if new := set(acls):
            results(self.admin.create_acls([admin.AclBinding(*acl.fields()) for acl in new]))
            until("the ACLs are listed", lambda: new <= self.acls())

    def delete_acl(self, acl: Acl) -> None:
        results(self.admin.delete_acls([admin.AclBindingFilter(*acl.fields())]))

    def acls(self) -> set[Acl]:
        fields: Any = ("ANY", None, "ANY", None, None, "ANY", "ANY")
        [found] = results({0: self.admin.describe_acls(admin.AclBindingFilter(*fields))})
        return {
            Acl(
                one.principal.removeprefix("User:"),
                one.operation.name,
                one.restype.name,
                one.name,
                one.permission_type.name,
            )
            for one in found
        }

    def quotas(self) -> list[str]:
        return sorted(map(json.dumps, json.loads(self.run("quota", "list", "--json"))))

    def create(self, topic: str, partitions: int, config: dict[str, str] | None = None) -> None:
        results(self.admin.create_topics([admin.NewTopic(topic, partitions, config=config or {})]))
        until(f"{topic} has leaders", lambda: self.ends(topic))

    def delete(self, topic: str) -> None:
        results(self.admin.delete_topics([topic]))
        until(f"{topic} is gone", lambda: topic not in self.topics())

    def grow(self, topic: str, partitions: int) -> None:
        results(self.admin.create_partitions([admin.NewPartitions(topic, partitions)]))
        until(f"{topic} has grown", lambda: len(self.ends(topic)) == partitions)

    def topics(self, prefix: str = "") -> dict[str, int]:
        """Their numbers of partitions."""
        listed = self.admin.list_topics(timeout=PATIENCE).topics.items()
        return {name: len(one.partitions) for name, one in listed if name.startswith(prefix)}

    def topic_id(self, topic: str) -> str:
        [found] = results(self.admin.describe_topics(kafka.TopicCollection([topic])))
        return str(found.topic_id)

    def configs(self, topic: str) -> dict[str, str]:
        """The effective values."""
        resource = admin.ConfigResource(admin.ResourceType.TOPIC, topic)
        [found] = results(self.admin.describe_configs([resource]))
        return {key: entry.value for key, entry in found.items()}

    def configure(self, topic: str, config: dict[str, str]) -> None:
        entries = [admin.ConfigEntry(k, v, incremental_operation=SET) for k, v in config.items()]
        changed = admin.ConfigResource(admin.ResourceType.TOPIC, topic, incremental_configs=entries)
        results(self.admin.incremental_alter_configs([changed]))

    def listed(self, topic: str, which: admin.OffsetSpec) -> list[int]:
        count = self.topics().get(topic, 0)
        expect(count, f"{self.name} has no topic {topic}")
        asked = {kafka.TopicPartition(topic, index): which for index in range(count)}

        # A request for a dead leader is not sent to the next one.
        def ask() -> list[int]:
            found = self.admin.list_offsets(asked, request_timeout=3)
            offsets = [one.offset for one in results({key: found[key] for key in asked})]
            expect(min(offsets) >= 0, "a partition has no leader")
            return offsets

        return until(f"{self.name} lists the offsets of {topic}", ask)

    def starts(self, topic: str) -> list[int]:
        return self.listed(topic, admin.OffsetSpec.earliest())

    def ends(self, topic: str) -> list[int]:
        return self.listed(topic, admin.OffsetSpec.latest())

    def trim(self, topic: str, index: int, start: int) -> None:
        results(self.admin.delete_records([kafka.TopicPartition(topic, index, start)]))

    def commit(self, user: str, group: str, *offsets: kafka.TopicPartition) -> None:
        with closing(kafka.Consumer(self.client(user, {"group.id": group}))) as consumer:
            consumer.commit(offsets=list(offsets), asynchronous=False)

    def committed(self, group: str) -> dict[Partition, int]:
        """Not by librdkafka's admin client, which crashes while the coordinator moves."""
        try:
            return {partition: offset for partition, (offset, _) in self.commits(group).items()}
        except KafkaError as error:
            raise CheckError(str(error)) from error

    def commits(self, group: str) -> dict[Partition, tuple[int, str]]:
        """Offsets with their metadata, past whose end confluent-kafka 2.16 reads."""
        client = KafkaAdminClient(bootstrap_servers=self.addresses, **self.security.admin)
        with closing(client):
            found = client.list_group_offsets(group)[group].items()
        return {(p.topic, p.partition): (one.offset, one.metadata) for p, one in found}

    def write(
        self, user: str, topic: str, values: Iterable[str], more: Config | None = None
    ) -> None:
        """Writes to partition 0. Raises KafkaException if that is refused."""
        errors: list[kafka.KafkaError | None] = []
        keys = {"enable.idempotence": True, "message.timeout.ms": 60_000} if more is None else more
        producer = kafka.Producer(self.client(user, keys))
        for value in values:
            producer.produce(topic, value, partition=0, on_delivery=lambda e, _: errors.append(e))
        producer.flush()
        if error := next(filter(None, errors), None):
            raise kafka.KafkaException(error)

    def is_denied(self, user: str, topic: str) -> bool:
        """Writes a record unless it is."""
        try:
            self.write(user, topic, ["probe"])
        except kafka.KafkaException as error:
            if error.args[0].code() != kafka.KafkaError.TOPIC_AUTHORIZATION_FAILED:
                raise
            return True
        return False

    def read(
        self, topics: Iterable[str], isolation: str = COMMITTED, user: str = "admin"
    ) -> dict[Partition, list[Record]]:
        """All records that a consumer gets."""
        counts = self.topics()
        logs: dict[Partition, list[Record]] = {(t, i): [] for t in topics for i in range(counts[t])}
        keys = {
            "group.id": "reader",
            "isolation.level": isolation,
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "auto.offset.reset": "earliest",
            "check.crcs": True,
            "fetch.wait.max.ms": 100,
        }
        unread, deadline = set(logs), time.monotonic() + PATIENCE
        with closing(kafka.Consumer(self.client(user, keys))) as consumer:
            consumer.assign([kafka.TopicPartition(*one, kafka.OFFSET_BEGINNING) for one in logs])
            while unread:
                expect(time.monotonic() < deadline, f"{self.name} does not deliver {unread}")
                messages: list[Any] = consumer.consume(1000, 0.1)
                for one in messages:
                    partition = (one.topic(), one.partition())
                    if not one.error():
                        fields = one.offset(), one.timestamp(), one.key(), one.value()
                        logs[partition].append(Record(*fields, one.headers()))
                    elif one.error().code() == kafka.KafkaError._PARTITION_EOF:
                        unread.discard(partition)
                    elif one.error().code() != kafka.KafkaError.GROUP_AUTHORIZATION_FAILED:
                        raise CheckError(f"{self.name} cannot be read: {one.error()}")
        return logs

    def open_transaction(self, user: str, name: str, message: Message) -> kafka.Producer:
        keys = {"transactional.id": name, "transaction.timeout.ms": 900_000}
        producer = kafka.Producer(self.client(user, keys))
        producer.init_transactions()
        producer.begin_transaction()
        producer.produce(**message._asdict())
        producer.flush()
        return producer
