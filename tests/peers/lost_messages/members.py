"""The members that use librdkafka. libraries.py describes the protocol."""

import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing

from confluent_kafka import Consumer, KafkaException, Message, Producer, ShareConsumer

PACE = 0.5
output = threading.Lock()


def say(line: str) -> None:
    with output:
        print(line, flush=True)


def retried(call: Callable[[], object]) -> None:
    while True:
        try:
            call()
            return
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


class Member:
    def __init__(self, name: str, workload: str, group: str, mode: str) -> None:
        self.name, self.workload, self.group = name, workload, group
        self.has_workarounds = mode == "workarounds"
        self.stop = threading.Event()

    def config(self, role: str) -> dict[str, object]:
        return {"bootstrap.servers": sys.argv[1], "client.id": f"{self.name}-{role}"}

    def run(self) -> None:
        workloads = {"produce": self.produce, "transactions": self.transact, "share": self.share}
        try:
            for message in workloads.get(self.workload, self.consume)():
                say(f"work {self.name} {message.partition()} {int(message.value())}")
        except Exception as error:
            say(f"failed {self.name} {error!r}")
        say(f"stopped {self.name}")

    def produce(self) -> Iterator[Message]:
        producer = Producer(self.config("producer") | {"enable.idempotence": True})
        reports: list[Message] = []
        while not self.stop.wait(PACE):
            for index in range(2):
                now = str(time.time_ns() // 10**6)
                producer.produce(
                    "out", now, partition=index, on_delivery=lambda _, m: reports.append(m)
                )
            producer.flush()
            while reports:
                if error := reports[-1].error():
                    raise KafkaException(error)
                yield reports.pop()

    def subscribe(self) -> Consumer:
        config = self.config("consumer") | {"group.id": self.group, "enable.auto.commit": False}
        if self.workload == "consumer":
            config["group.protocol"] = "consumer"
        else:
            config["heartbeat.interval.ms"] = 500
            if self.has_workarounds:
                config["topic.metadata.refresh.interval.ms"] = 5000
        consumer = Consumer(config)
        consumer.subscribe(["in"])
        return consumer

    def batches(self, poll: Callable[[], list[Message]]) -> Iterator[list[Message]]:
        while not self.stop.is_set():
            messages = poll()
            for error in filter(None, (message.error() for message in messages)):
                if error.fatal():
                    raise KafkaException(error)
            if records := [message for message in messages if not message.error()]:
                yield records

    def consume(self) -> Iterator[Message]:
        with closing(self.subscribe()) as consumer:
            for records in self.batches(lambda: consumer.consume(100, PACE)):
                try:
                    consumer.commit(asynchronous=False)
                except KafkaException as error:
                    if error.args[0].fatal():
                        raise
                else:
                    yield from records

    def transact(self) -> Iterator[Message]:
        config = self.config("producer") | {"transactional.id": self.name}
        if self.has_workarounds:
            config["metadata.recovery.strategy"] = "none"
        producer = Producer(config)
        retried(producer.init_transactions)
        with closing(self.subscribe()) as consumer:

            def send_offsets() -> None:
                positions = consumer.position(consumer.assignment())
                producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata())

            for records in self.batches(lambda: consumer.consume(100, PACE)):
                try:
                    producer.begin_transaction()
                    for record in records:
                        producer.produce("out", record.value(), partition=record.partition())
                    retried(send_offsets)
                    retried(producer.commit_transaction)
                except KafkaException as error:
                    if not error.args[0].txn_requires_abort():
                        raise
                    retried(producer.abort_transaction)
                else:
                    yield from records

    def share(self) -> Iterator[Message]:
        with closing(ShareConsumer(self.config("consumer") | {"group.id": self.group})) as consumer:
            consumer.subscribe(["in"])
            for records in self.batches(lambda: list(consumer.poll(PACE))):
                if not any(consumer.commit_sync(60).values()):
                    yield from records


members: dict[str, Member] = {}
for line in sys.stdin:
    command, name, *rest = line.split()
    if command == "start":
        members[name] = Member(name, *rest)
        threading.Thread(target=members[name].run, daemon=True).start()
    elif name in members:
        members.pop(name).stop.set()
