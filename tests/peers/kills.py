#!/usr/bin/env python3
"""Kills one of three nodes after the other, under load: is anything lost or doubled?

    tests/peers/kills.py [--kills 300] [--minutes 10] [--dir DIR] [--program FILE]

An idempotent producer numbers its records. The members of a group copy them, in transactions that
commit their offsets too, and begin anew after every error. In the end each number must be in the
first topic once, in order and without a gap between offsets. The committed records of the second
must be those below the group's offsets, each once and in order. `sordini watch` looks after records
that no transaction reads. Needs the Python package confluent-kafka.
"""

import argparse
import random
import shutil
import sys
import threading
import time
from pathlib import Path
from typing import NamedTuple

import confluent_kafka as client
from failover import ROOT, Cluster, Watch

PORT = 29_900
PARTITIONS = 3
MEMBERS = 2
RATE = 600  # records a second
BATCH = 200  # records that a transaction copies at most
PATIENCE = 60.0  # seconds
QUIET = {"log_level": 0}  # a line for each connection that a kill has closed


class Record(NamedTuple):
    """One that a consumer was given."""

    partition: int
    offset: int
    value: bytes


def take(message: client.Message) -> Record:
    partition, offset, value = message.partition(), message.offset(), message.value()
    assert partition is not None and offset is not None and value is not None
    return Record(partition, offset, value)


class Numbers(threading.Thread):
    """Writes numbers, the same share to each partition."""

    def __init__(self, addresses: str) -> None:
        super().__init__(daemon=True)
        keys = {"bootstrap.servers": addresses, "enable.idempotence": True, **QUIET}
        self.producer = client.Producer(keys)
        self.next, self.is_over, self.refused = 0, False, 0

    def run(self) -> None:
        while not self.is_over:
            for _ in range(RATE // 100):
                value, partition = str(self.next), self.next % PARTITIONS
                self.producer.produce("numbers", value, partition=partition, on_delivery=self.heed)
                self.next += 1
            self.producer.poll(0.01)
        if left := self.producer.flush(PATIENCE):
            raise RuntimeError(f"{left} records were not acknowledged within {PATIENCE} s")

    def heed(self, error: object, _: client.Message) -> None:
        self.refused += error is not None


class Member(threading.Thread):
    """Copies numbers, each in the transaction that commits its offset."""

    def __init__(self, number: int, addresses: str) -> None:
        super().__init__(daemon=True)
        self.number, self.addresses, self.is_over = number, addresses, False
        self.taken: list[Record] = []
        self.committed = self.failed = 0

    def run(self) -> None:
        while not self.is_over:
            consumer = client.Consumer(
                {
                    "bootstrap.servers": self.addresses,
                    "group.id": "copies",
                    "auto.offset.reset": "earliest",
                    "enable.auto.commit": False,
                    "session.timeout.ms": 6000,
                    **QUIET,
                }
            )
            try:
                self.copy(consumer)
            except client.KafkaException:
                self.failed += 1
            finally:
                consumer.close()

    def copy(self, consumer: client.Consumer) -> None:
        keys = {"bootstrap.servers": self.addresses, "transaction.timeout.ms": 30_000, **QUIET}
        producer = client.Producer({**keys, "transactional.id": f"member-{self.number}"})
        producer.init_transactions(PATIENCE)
        # Whoever loses its partitions must not commit what it has taken of them.
        consumer.subscribe(["numbers"], on_revoke=self.forget, on_lost=self.forget)
        while not self.is_over:
            self.taken = []
            until = time.monotonic() + 0.1
            while len(self.taken) < BATCH and time.monotonic() < until:
                if (record := consumer.poll(0.05)) and not record.error():
                    self.taken.append(take(record))
            if not self.taken:
                continue
            producer.begin_transaction()
            for taken in self.taken:
                producer.produce("copies", taken.value, partition=taken.partition)
            ends = {r.partition: r.offset + 1 for r in self.taken}
            places = [client.TopicPartition("numbers", *end) for end in ends.items()]
            group = consumer.consumer_group_metadata()
            producer.send_offsets_to_transaction(places, group, PATIENCE)
            producer.commit_transaction(PATIENCE)
            self.committed += 1

    def forget(self, *_: object) -> None:
        self.taken = []


def read(addresses: str, topic: str, count: int) -> list[list[tuple[int, int]]]:
    """Offsets and numbers of each partition, as far as they are committed."""
    keys = {"bootstrap.servers": addresses, "group.id": "reader", "enable.partition.eof": True}
    consumer = client.Consumer(keys)
    start = client.OFFSET_BEGINNING
    consumer.assign([client.TopicPartition(topic, p, start) for p in range(PARTITIONS)])
    found: list[list[tuple[int, int]]] = [[] for _ in range(PARTITIONS)]
    ended: set[int] = set()
    until = time.monotonic() + PATIENCE
    while len(ended) < PARTITIONS or sum(map(len, found)) < count and time.monotonic() < until:
        message = consumer.poll(1)
        if message and (error := message.error()):
            if error.code() == client.KafkaError._PARTITION_EOF:
                ended.add(message.partition() or 0)
        elif message:
            record = take(message)
            found[record.partition].append((record.offset, int(record.value)))
    consumer.close()
    return found


def copied(addresses: str) -> list[int]:
    """Offsets of the group."""
    consumer = client.Consumer({"bootstrap.servers": addresses, "group.id": "copies"})
    places = [client.TopicPartition("numbers", p) for p in range(PARTITIONS)]
    return [max(place.offset, 0) for place in consumer.committed(places, PATIENCE)]


def judge(addresses: str, count: int) -> list[str]:
    """What is wrong."""
    wrong = []
    written = [len(range(p, count, PARTITIONS)) for p in range(PARTITIONS)]
    for topic, ends in (("numbers", written), ("copies", copied(addresses))):
        for partition, records in enumerate(read(addresses, topic, sum(ends))):
            offsets, numbers = ([r[column] for r in records] for column in (0, 1))
            due = [partition + PARTITIONS * offset for offset in range(ends[partition])]
            if numbers != due:
                lost, more = len(set(due) - set(numbers)), len(numbers) - len(set(numbers))
                wrong.append(f"{topic} {partition}: {lost} lost, {more} doubled, or out of order")
            if topic == "numbers" and offsets != list(range(len(records))):
                wrong.append(f"{topic} {partition}: gaps between offsets")
    return wrong


def kill(cluster: Cluster, kills: int, minutes: float) -> int:
    """Kills nodes until there were so many, or the time is over. Returns how many there were."""
    until = time.monotonic() + 60 * minutes
    for done in range(kills):
        if time.monotonic() > until:
            return done
        node = random.choice(cluster.nodes)
        node.kill()
        time.sleep(random.random() / 2)
        node.start()
        time.sleep(random.random())
    return kills


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--kills", type=int, default=300)
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--dir", type=Path, default=ROOT / "target" / "kills")
    parser.add_argument("--program", default=str(ROOT / "target" / "release" / "sordini"))
    args = parser.parse_args()
    shutil.rmtree(args.dir, ignore_errors=True)
    args.dir.mkdir(parents=True)
    cluster = Cluster(args.dir, PORT, args.program)
    watch = None
    try:
        cluster.start()
        for topic in ("numbers", "copies"):
            many = str(PARTITIONS)
            cluster.ask("topic", "create", topic, "--partitions", many, "--replicas", "3")
        numbers = Numbers(cluster.addresses)
        members = [Member(n, cluster.addresses) for n in range(MEMBERS)]
        for thread in (numbers, *members):
            thread.start()
        watch = Watch(cluster, "--rate", "1000")
        kills = kill(cluster, args.kills, args.minutes)
        cluster.wait_until_whole()
        numbers.is_over = True
        numbers.join()
        is_kept = watch.is_kept()
        for member in members:
            member.is_over = True
        for member in members:
            member.join(2 * PATIENCE)
        hung = sum(member.is_alive() for member in members)
        wrong = judge(cluster.addresses, numbers.next)
        done, failed = (sum(getattr(m, what) for m in members) for what in ("committed", "failed"))
        print(f"{kills} kills, {numbers.next} records, {numbers.refused} refused", flush=True)
        print(f"{done} transactions; members began anew {failed} times, {hung} hang")
        print("\n".join(wrong) or "all stored once and in order", flush=True)
        sys.exit(0 if is_kept and not wrong else 1)
    finally:
        if watch:
            watch.process.kill()
        cluster.remove()


if __name__ == "__main__":
    main()
