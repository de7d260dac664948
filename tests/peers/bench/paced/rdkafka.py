"""The paced load through librdkafka; `driver.py` describes the arguments and files."""

import os
import random
import struct
import sys
import time
from functools import partial
from pathlib import Path

from confluent_kafka import Consumer, Producer

RECORD_BYTES = 1024
# A tag tells this run's records from older ones in the topic.
HEAD = struct.Struct(">qq")
PRIMER = -1
STEP = 0.001  # seconds; it bounds the precision of the waits


class Load:
    """One thread serves all clients: Python threads would add their own switching delays."""

    def __init__(
        self, bootstrap: str, topic: str, groups: int, rate: int, records: int, producers: int
    ) -> None:
        self.topic, self.rate, self.tag = topic, rate, random.getrandbits(63)
        self.padding = os.urandom(RECORD_BYTES - HEAD.size)
        self.waits = [[-1] * records for _ in range(1 + groups)]
        self.pending, self.start = 0, 0.0
        common = {"bootstrap.servers": bootstrap, "log_level": 3}
        producer = {"enable.idempotence": True, "queue.buffering.max.messages": 0}
        self.producers = [Producer({**common, **producer}) for _ in range(producers)]
        self.consumers = [
            Consumer({**common, "group.id": f"{self.tag}-{n}", "auto.offset.reset": "earliest"})
            for n in range(groups)
        ]
        for consumer in self.consumers:
            consumer.subscribe([topic])

    def send(self, number: int, partition: int) -> None:
        value = HEAD.pack(self.tag, number) + self.padding
        done = partial(self.delivered, number)
        producer = self.producers[partition % len(self.producers)]
        producer.produce(self.topic, value, partition=partition, on_delivery=done)
        self.pending += len(self.waits)

    def delivered(self, number: int, error: object, _: object) -> None:
        if error:
            sys.exit(f"record {number} failed: {error}")
        self.arrived(0, number)

    def arrived(self, row: int, number: int) -> None:
        self.pending -= 1
        if number == PRIMER:
            return
        if self.waits[row][number] >= 0:
            sys.exit(f"record {number} arrived twice")
        self.waits[row][number] = int(1e6 * (time.monotonic() - self.start - number / self.rate))

    def step(self) -> None:
        time.sleep(STEP)
        for producer in self.producers:
            producer.poll(0)
        for row, consumer in enumerate(self.consumers, 1):
            for message in consumer.consume(1000, 0):
                value = None if message.error() else message.value()
                if value and value.startswith(self.tag.to_bytes(8)):
                    self.arrived(row, HEAD.unpack_from(value)[1])

    def prime(self, partitions: int) -> None:
        # A broker may list a new topic before all of its partitions.
        for producer in self.producers:
            while len(producer.list_topics(self.topic).topics[self.topic].partitions) < partitions:
                time.sleep(0.1)
        for number in range(max(partitions, self.rate)):
            self.send(PRIMER, number % partitions)
        while self.pending > 0:
            self.step()

    def run(self, partitions: int, patience: float) -> None:
        records, sent = len(self.waits[0]), 0
        self.start = time.monotonic()
        end = (records - 1) / self.rate + patience
        while (sent < records or self.pending > 0) and (now := time.monotonic() - self.start) < end:
            while sent < records and sent / self.rate <= now:
                self.send(sent, random.randrange(partitions))
                sent += 1
            self.step()


def main() -> None:
    producers, bootstrap, topic, *numbers, patience, name = sys.argv[1:]
    partitions, groups, rate, records = map(int, numbers)
    directory, load = Path(name), Load(bootstrap, topic, groups, rate, records, int(producers))
    load.prime(partitions)
    (directory / "ready").touch()
    while not (directory / "go").exists():
        load.step()
    load.run(partitions, float(patience))
    lines = (" ".join(map(str, row)) + "\n" for row in load.waits)
    (directory / "partial").write_text("".join(lines))
    (directory / "partial").rename(directory / "waits")
    # Closing would wait for a broker that is down or overloaded.
    os._exit(0)


if __name__ == "__main__":
    main()
