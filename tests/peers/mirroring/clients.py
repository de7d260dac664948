"""Producers and consumer groups that begin on Kafka and end on Sordini."""

import logging
import random
import threading
import time
from collections.abc import Callable
from contextlib import closing
from typing import Any

import confluent_kafka as kafka

from .side import Config, Message, Partition, Side
from .source import APP
from .steps import PATIENCE, expect, until

DENIED = kafka.KafkaError.TOPIC_AUTHORIZATION_FAILED
ABORT_SHARE = 0.2
# librdkafka logs a fatal error at any log level, and the fence can cause one.
SILENT = {"logger": logging.getLogger("librdkafka")}
SILENT["logger"].disabled = True
# Seconds between two rounds of a producer. The short ones are for measuring a pause.
SLOW, FAST = 0.4, 0.05


class Client(threading.Thread):
    """Works until it is finished. An exception fails the run."""

    def __init__(self, name: str, source: Side, target: Side) -> None:
        super().__init__(name=name, daemon=True)
        self.source, self.target = source, target
        self.stopping = threading.Event()
        self.error: Exception | None = None
        # How much work it has completed on each side, and when it did first and last.
        self.done = {source: 0, target: 0}
        self.first: dict[Side, float] = {}
        self.last: dict[Side, float] = {}

    def run(self) -> None:
        try:
            self.work()
        except Exception as error:
            self.error = error

    def work(self) -> None:
        raise NotImplementedError

    def count(self, side: Side) -> None:
        self.last[side] = time.monotonic()
        self.first.setdefault(side, self.last[side])
        self.done[side] += 1

    def check(self) -> None:
        if self.error:
            raise RuntimeError(f"{self.name} has failed: {self.error!r}") from self.error

    def await_progress(self, side: Side) -> None:
        goal = self.done[side] + 3

        def is_reached() -> bool:
            self.check()
            return self.done[side] >= goal

        until(f"{self.name} works on {side.name}", is_reached, pause=0.1)

    def finish(self) -> None:
        self.stopping.set()
        self.join(PATIENCE)
        self.check()
        expect(not self.is_alive(), f"{self.name} hangs")


class Writer(Client):
    """An idempotent producer. It moves as soon as Kafka denies it, to a connection that is ready.

    So the time between its acknowledgements is the brokers' pause, and not that of a deployment.
    """

    def __init__(
        self, name: str, source: Side, target: Side, messages: Callable[[int], list[Message]]
    ) -> None:
        super().__init__(name, source, target)
        self.messages = messages
        # Each with its offset, if librdkafka knows it.
        self.acknowledged: list[tuple[Message, int | None]] = []
        self.producers: dict[Side, kafka.Producer] = {}

    def config(self) -> Config:
        return {"enable.idempotence": True, "message.timeout.ms": 0, "compression.type": "lz4"}

    def connect(self, side: Side) -> None:
        keys = {"retry.backoff.ms": 25, "retry.backoff.max.ms": 50, **self.config()}
        producer = kafka.Producer(side.client(APP, keys))
        for topic in {message.topic for message in self.messages(0)}:
            producer.list_topics(topic, timeout=PATIENCE)
        self.producers[side] = producer

    def is_moving(self) -> bool:
        return self.target in self.producers and not self.done[self.target]

    def work(self) -> None:
        self.connect(self.source)
        side, number = self.source, 0
        while not self.stopping.wait(FAST if self.is_moving() else SLOW):
            if denied := self.round(side, self.messages(number)):
                expect(side is self.source, f"Sordini denies {denied}")
                side = self.target
                expect(not self.round(side, denied), f"Sordini denies {denied}")
            number += 1

    def round(self, side: Side, messages: list[Message]) -> list[Message]:
        """Returns those that were denied."""
        acknowledged, errors = self.send(side, messages)
        self.acknowledged += acknowledged
        expect(all(error.code() == DENIED for error in errors.values()), f"refused: {errors}")
        return list(errors)

    def send(
        self, side: Side, messages: list[Message]
    ) -> tuple[list[tuple[Message, int | None]], dict[Message, kafka.KafkaError]]:
        acknowledged: list[tuple[Message, int | None]] = []
        errors: dict[Message, kafka.KafkaError] = {}
        producer = self.producers[side]
        for message in messages:

            def on_delivery(
                error: kafka.KafkaError | None, sent: kafka.Message, message: Message = message
            ) -> None:
                if error:
                    errors[message] = error
                else:
                    acknowledged.append((message, sent.offset()))
                    self.count(side)

            headers: Any = [("origin", side.name), ("twice", b""), ("twice", None), ("ü", b"\xff")]
            try:
                producer.produce(
                    **message._asdict(),
                    headers=headers,
                    # Out of order, and not the time of any clock that a copy might use.
                    timestamp=int(time.time() * 1000) - random.randrange(3_600_000),
                    on_delivery=on_delivery,
                )
            except kafka.KafkaException as error:
                errors[message] = error.args[0]
        producer.flush()
        return acknowledged, errors

    def pause(self) -> float:
        """Seconds from Kafka's last acknowledgement to Sordini's first."""
        return self.first[self.target] - self.last[self.source]


class Transactor(Writer):
    """Each round is a transaction, and some are aborted. Only the others are `acknowledged`."""

    def config(self) -> Config:
        timeout = {"transaction.timeout.ms": 900_000}
        return {"transactional.id": self.name, "compression.type": "zstd", **timeout, **SILENT}

    def connect(self, side: Side) -> None:
        super().connect(side)
        self.producers[side].init_transactions(PATIENCE)

    def round(self, side: Side, messages: list[Message]) -> list[Message]:
        producer = self.producers[side]
        producer.begin_transaction()
        acknowledged, errors = self.send(side, messages)
        cause = ""
        try:
            if errors or random.random() >= ABORT_SHARE:
                producer.commit_transaction()
                expect(not errors, f"a transaction has committed despite {errors}")
                self.acknowledged += acknowledged
                return []
        except kafka.KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            errors[messages[0]], cause = error.args[0], str(error)
        is_denied = any(error.code() == DENIED for error in errors.values())
        try:
            producer.abort_transaction()
        except kafka.KafkaException as error:
            # librdkafka also aborts a transaction that Kafka has refused to begin.
            if not is_denied or error.args[0].code() != kafka.KafkaError.INVALID_TXN_STATE:
                raise
        expect(is_denied or not errors, f"a transaction has failed: {cause}")
        return messages if is_denied else []


class Group(Client):
    """A consumer that commits what it has read, on a topic without gaps.

    As on any cluster, it may get records again whose commit has failed. It moves without any such.
    """

    def __init__(self, name: str, source: Side, target: Side, topic: str, protocol: str) -> None:
        super().__init__(name, source, target)
        self.topic, self.protocol, self.side = topic, protocol, source
        self.positions: dict[Partition, int] = {}
        self.committed: dict[Partition, int] = {}
        # A commit that races with the OffsetFetch of a new assignment does not bind that one.
        self.floors: dict[Partition, int] = {}
        self.uncommitted_repeats = 0

    def work(self) -> None:
        keys = {
            "group.id": self.name,
            "group.protocol": self.protocol,
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
        }
        while not self.stopping.is_set():
            side = self.side
            with closing(kafka.Consumer(side.client(APP, keys))) as consumer:
                consumer.subscribe(
                    [self.topic], on_assign=lambda *_: self.floors.update(self.committed)
                )
                while True:
                    is_leaving = self.side is not side or self.stopping.is_set()
                    if is_leaving and self.committed == self.positions:
                        break
                    self.poll(consumer, side)

    def poll(self, consumer: kafka.Consumer, side: Side) -> None:
        messages: list[Any] = consumer.consume(500, 0.5)
        for message in (message for message in messages if not message.error()):
            place, offset = (message.topic(), message.partition()), message.offset()
            floor, position = self.floors.get(place, 0), self.positions.get(place, 0)
            expect(offset >= floor, f"{side.name} repeats {place} at {offset} < {floor}")
            self.floors[place] = min(self.committed.get(place, 0), offset + 1)
            expect(offset <= position, f"{side.name} skips {place} from {position} to {offset}")
            self.uncommitted_repeats += offset < position
            self.positions[place] = max(position, offset + 1)
            self.count(side)
        if self.committed != self.positions:
            offsets = [kafka.TopicPartition(*place, at) for place, at in self.positions.items()]
            try:
                found = consumer.commit(offsets=offsets, asynchronous=False)
            except kafka.KafkaException:
                return
            self.committed |= {(p.topic, p.partition): p.offset for p in found if not p.error}

    def move(self) -> None:
        self.side = self.target
