"""The workloads. Each records in the history what it was told."""

import logging
import random
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, wait
from contextlib import closing
from typing import Any

import confluent_kafka as kafka
from kills import Record, take

from .audit import ALL, COPIES, NUMBERS, PARTITIONS, TOPICS, History, Logs, Offsets, Partition
from .cluster import Cluster

COPIERS, READERS = "soak-copiers", "soak-readers"
TIMEOUT = 60.0
BATCH = 2000
ABORT_SHARE = 0.2
# Added to the offsets of a transaction that will be aborted, so that they are recognized.
POISON = 1 << 40

log = logging.getLogger(__name__)


def consumer(cluster: Cluster, group: str, more: dict[str, Any] | None = None) -> kafka.Consumer:
    keys = {
        "group.id": group,
        "isolation.level": "read_committed",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "check.crcs": True,
        **(more or {}),
    }
    if keys.get("group.protocol") != "consumer":  # whose timers the broker sets
        keys |= {"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000}
    return kafka.Consumer(cluster.client(keys))


def persistent_producer(cluster: Cluster) -> kafka.Producer:
    """It is idempotent and never gives up, so each record must be stored exactly once."""
    keys = {"enable.idempotence": True, "message.timeout.ms": 0, "queue.buffering.max.messages": 0}
    return kafka.Producer(cluster.client(keys))


def listed(offsets: Offsets) -> list[kafka.TopicPartition]:
    return [kafka.TopicPartition(*partition, offset) for partition, offset in offsets.items()]


def succeeded(results: list[kafka.TopicPartition]) -> Offsets:
    return {(r.topic, r.partition): max(r.offset, 0) for r in results if r.error is None}


def note(history: History, logs: Logs, message: kafka.Message) -> Offsets:
    """Records a message, and returns the position after it."""
    record = take(message)
    partition = (str(message.topic()), record.partition)
    history.note(logs, partition, record.offset, record.value.decode())
    return {partition: record.offset + 1}


class Client(threading.Thread):
    """Works until `stopping` is set. An exception fails the run."""

    def __init__(self, name: str, cluster: Cluster, history: History) -> None:
        super().__init__(name=name, daemon=True)
        self.cluster, self.history = cluster, history
        self.stopping = threading.Event()

    def run(self) -> None:
        try:
            self.work()
        except Exception as error:
            log.exception("failed")
            self.history.violations.append(f"{self.name} failed: {error!r}")

    def work(self) -> None:
        raise NotImplementedError


class Numbers(Client):
    """Writes consecutive numbers, to the partitions in turn."""

    def __init__(self, cluster: Cluster, history: History, rate: float) -> None:
        super().__init__("producer", cluster, history)
        self.rate = rate

    def work(self) -> None:
        producer = persistent_producer(self.cluster)
        began = time.monotonic()
        while not self.stopping.wait(0.03 + self.cluster.rest):
            for n in range(self.history.sent, int((time.monotonic() - began) * self.rate)):
                producer.produce(NUMBERS, str(n), partition=n % PARTITIONS, on_delivery=self.done)
                self.history.sent = n + 1
            producer.poll(0)
        if left := producer.flush(TIMEOUT):
            raise TimeoutError(f"{left} records are unacknowledged on a healthy cluster")

    def done(self, error: kafka.KafkaError | None, message: kafka.Message) -> None:
        if error:
            self.history.violations.append(f"record {message.value()!r} was refused: {error}")
            return
        self.history.count("records")
        # librdkafka has no offset for a batch that a later one acknowledged implicitly.
        if (offset := message.offset()) is not None and offset >= 0:
            note(self.history, self.history.acknowledged, message)


class Copier(Client):
    """A group member that copies numbers in transactions, and aborts some of them first."""

    def __init__(self, number: int, cluster: Cluster, history: History, seed: int) -> None:
        super().__init__(f"soak-copier{number}", cluster, history)
        self.random = random.Random(f"{seed} {self.name}")
        self.batch: list[Record] = []
        self.transactions = 0

    def work(self) -> None:
        while not self.stopping.wait(0.1):
            with closing(consumer(self.cluster, COPIERS)) as member:
                try:
                    self.copy(member)
                except kafka.KafkaException as error:
                    log.info("restarts after transaction %d: %s", self.transactions, error)
                    self.history.count("copier restarts")

    def copy(self, member: kafka.Consumer) -> None:
        producer = kafka.Producer(self.cluster.client({"transactional.id": self.name}))
        producer.init_transactions(TIMEOUT)
        # Records of partitions that have gone to another member must not be copied.
        member.subscribe([NUMBERS], on_revoke=lambda *_: self.batch.clear())
        while not self.stopping.is_set():
            self.batch.clear()
            deadline = time.monotonic() + 0.1 + self.cluster.rest
            while len(self.batch) < BATCH and time.monotonic() < deadline:
                if (message := member.poll(0.05)) is not None and not message.error():
                    self.batch.append(take(message))
            if self.batch:
                group = member.consumer_group_metadata()
                if self.random.random() < ABORT_SHARE:
                    self.transact(producer, group, commit=False)
                self.transact(producer, group, commit=True)

    def transact(self, producer: kafka.Producer, group: object, *, commit: bool) -> None:
        self.transactions += 1
        name, history = f"{self.name}-{self.transactions}", self.history
        producer.begin_transaction()
        for record in self.batch:
            producer.produce(COPIES, f"{int(record.value)} {name}", partition=record.partition)
        ends = {(NUMBERS, r.partition): r.offset + (1 if commit else POISON) for r in self.batch}
        self.send_offsets(producer, ends, group)
        if not commit:
            producer.flush(TIMEOUT)  # an abort would discard unsent records
            producer.abort_transaction(TIMEOUT)
            history.count("aborted transactions")
            return
        history.requested[name] = len(self.batch)
        history.advance(history.ceiling, COPIERS, ends)
        producer.commit_transaction(TIMEOUT)
        history.committed.add(name)
        history.advance(history.floor, COPIERS, ends)
        history.count("committed transactions")

    def send_offsets(self, producer: kafka.Producer, ends: Offsets, group: object) -> None:
        """librdkafka 2.16 ignores the timeout after three failed coordinator lookups."""
        sent: Future[None] = Future()

        def send() -> None:
            try:
                producer.send_offsets_to_transaction(listed(ends), group, TIMEOUT)
                sent.set_result(None)
            except Exception as error:
                sent.set_exception(error)

        threading.Thread(target=send, daemon=True).start()
        if not wait([sent], TIMEOUT + 5).done:
            self.history.count("librdkafka hangs")
            raise kafka.KafkaException(kafka.KafkaError(kafka.KafkaError._TIMED_OUT))
        sent.result()


class Reader(Client):
    """A read_committed member that reads both topics and commits without transactions."""

    def __init__(self, cluster: Cluster, history: History, protocol: str) -> None:
        super().__init__("reader", cluster, history)
        self.protocol = protocol

    def work(self) -> None:
        with closing(consumer(self.cluster, READERS, {"group.protocol": self.protocol})) as member:
            member.subscribe(list(TOPICS))
            while not self.stopping.is_set():
                deadline = time.monotonic() + 0.2 + self.cluster.rest
                while time.monotonic() < deadline:
                    if (message := member.poll(0.05)) is not None:
                        self.read(message)
                self.commit(member)

    def read(self, message: kafka.Message) -> None:
        if error := message.error():
            log.info("%s", error)
            return
        history = self.history
        [(partition, end)] = note(history, history.consumed, message).items()
        # Only transactions leave gaps. Failing at once keeps the cause at the end of the logs.
        before = history.ceiling.get(READERS, {}).get(partition, 0)
        if partition[0] == NUMBERS and end > before + 1:
            history.violations.append(f"{partition}: the reader skipped {before} to {end - 1}")
        history.advance(history.ceiling, READERS, {partition: end})

    def commit(self, member: kafka.Consumer) -> None:
        # Always the highest offsets, so that only the broker can make one go back.
        if not (offsets := self.history.ceiling.get(READERS)) or not member.assignment():
            return
        try:
            results = member.commit(offsets=listed(offsets), asynchronous=False)
        except kafka.KafkaException as error:
            log.info("%s", error)
            return
        self.history.advance(self.history.floor, READERS, succeeded(results))
        self.history.count("offset commits")


class OffsetMonitor(Client):
    """Checks the committed offsets of the group that it is named after."""

    def work(self) -> None:
        with closing(consumer(self.cluster, self.name)) as outsider:
            while not self.stopping.wait(0.1 + self.cluster.rest):
                self.check(outsider)
            while not self.check(outsider):
                time.sleep(0.1)

    def check(self, outsider: kafka.Consumer) -> bool:
        floor = self.history.floor.get(self.name, {})
        try:
            offsets = succeeded(outsider.committed([kafka.TopicPartition(*p) for p in ALL], 5))
        except kafka.KafkaException:
            return False
        self.history.fetched(self.name, floor, offsets)
        self.history.count("offset checks")
        return len(offsets) == len(ALL)


def read_all(cluster: Cluster, partitions: Sequence[Partition]) -> Iterator[kafka.Message]:
    """All committed records."""
    with closing(consumer(cluster, "soak-audit", {"enable.partition.eof": True})) as auditor:
        auditor.assign(listed(dict.fromkeys(partitions, 0)))
        ended: set[object] = set()
        deadline = time.monotonic() + TIMEOUT
        while len(ended) < len(partitions):
            if time.monotonic() > deadline:
                raise TimeoutError(f"the audit reached the end only of {ended}")
            if (message := auditor.poll(1)) is None:
                continue
            if (error := message.error()) is None:
                yield message
                deadline = time.monotonic() + TIMEOUT
            elif error.code() == kafka.KafkaError._PARTITION_EOF:
                ended.add((message.topic(), message.partition()))


def read_logs(cluster: Cluster, history: History) -> Logs:
    logs: Logs = {partition: {} for partition in ALL}
    for message in read_all(cluster, ALL):
        note(history, logs, message)
    return logs
