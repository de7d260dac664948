"""The additional workloads: Kafka Streams, a compacted table, and reads of tiered history."""

import itertools
import random
import time
from contextlib import closing
from pathlib import Path

import confluent_kafka as kafka
from brokers import HERE
from kills import take
from launcher import Processes
from mirroring.source import JVM

from ..audit import ALL as NUMBERED
from ..audit import PARTITIONS, History, Partition
from ..clients import READERS, TIMEOUT, Client, consumer, listed, persistent_producer, read_all
from ..cluster import Cluster
from .audit import ALL, PAYMENTS, TABLE, TOTALS, Entry, Logs, Written
from .clusters import Tiered

WORK = ["payments", "totals", "old reads"]
# Payments per second, and as many changes of the table.
RATE = 10
ACCOUNTS, KEYS, TOMBSTONE_SHARE = 30, 300, 0.1
# The offsets that a read of history covers.
OLD_READ = 100
APPLICATION = "soak-streams"
STREAMS = f"""\
application.id={APPLICATION}
group.protocol=streams
processing.guarantee=exactly_once_v2
commit.interval.ms=1000
poll.ms=500
"""


class Payer(Client):
    """Writes the payments and the table."""

    def __init__(self, cluster: Cluster, history: History, seed: int, seconds: float) -> None:
        super().__init__("payer", cluster, history)
        self.random, self.seconds = random.Random(f"{seed} {self.name}"), seconds
        self.written: Written = {partition: [] for partition in ALL}
        self.payments = 0

    def work(self) -> None:
        producer, began = persistent_producer(self.cluster), time.monotonic()
        while not self.stopping.wait(0.5):
            for number in range(self.payments, int((time.monotonic() - began) * RATE)):
                account, amount = self.random.randrange(ACCOUNTS), self.random.randrange(1000)
                self.write(producer, PAYMENTS, account, f"{number} {account} {amount}")
                # Keys retire one by one, so that last values come from all parts of the run.
                retired = int(0.9 * KEYS * min(1, number / RATE / self.seconds))
                value = None if self.random.random() < TOMBSTONE_SHARE else str(number)
                self.write(producer, TABLE, self.random.randrange(retired, KEYS), value)
                self.payments = number + 1
            producer.poll(0)
        if left := producer.flush(TIMEOUT):
            raise TimeoutError(f"{left} records are unacknowledged on a healthy cluster")

    def write(self, producer: kafka.Producer, topic: str, key: int, value: str | None) -> None:
        index = key % PARTITIONS
        self.written[topic, index].append(Entry(str(key), value))
        producer.produce(topic, value, str(key), partition=index, on_delivery=self.done)

    def done(self, error: kafka.KafkaError | None, message: kafka.Message) -> None:
        if error:
            self.history.violations.append(f"a record for {message.topic()} was refused: {error}")
        elif message.topic() == PAYMENTS:
            self.history.count("payments")


class Streams(Client):
    """Runs Totals.java in a streams group, and counts its committed output."""

    def __init__(self, cluster: Cluster, history: History, directory: Path, jars: Path) -> None:
        super().__init__("streams", cluster, history)
        self.running = Processes(directory, "streams.log")
        file = directory / "streams.properties"
        own = f"bootstrap.servers={cluster.addresses}\nstate.dir={directory / 'state'}\n"
        file.write_text(STREAMS + own + cluster.security.java())
        log4j = f"-Dlog4j2.configurationFile={HERE / 'kafka' / 'log4j2.properties'}"
        program = HERE / "mirroring" / "Totals.java"
        self.command = ["java", *JVM, log4j, "-cp", f"{jars}/*", program, file, PAYMENTS, TOTALS]

    def start(self) -> None:
        self.running.launch(0, self.command)
        super().start()

    def work(self) -> None:
        with closing(consumer(self.cluster, "soak-totals")) as reader:
            reader.assign(listed({(TOTALS, index): 0 for index in range(PARTITIONS)}))
            while not self.stopping.is_set():
                self.running.check_alive()
                if (message := reader.poll(0.5)) is not None and not message.error():
                    self.history.count("totals")

    def kill(self) -> None:
        self.stopping.set()
        self.running.kill(*self.running)


class Historian(Client):
    """Reads again what the reader has seen, mostly from the object store."""

    def __init__(self, cluster: Tiered, history: History, seed: int) -> None:
        super().__init__("historian", cluster, history)
        self.random = random.Random(f"{seed} {self.name}")

    def work(self) -> None:
        keys = {"max.partition.fetch.bytes": 1 << 14, "queued.min.messages": OLD_READ}
        with closing(consumer(self.cluster, "soak-history", keys)) as reader:
            while not self.stopping.wait(2):
                partition = self.random.choice(NUMBERED)
                if end := self.history.ceiling.get(READERS, {}).get(partition):
                    self.read(reader, partition, self.random.randrange(end), end)

    def read(self, reader: kafka.Consumer, partition: Partition, start: int, end: int) -> None:
        seen = self.history.consumed[partition]
        offsets = itertools.islice((o for o in range(start, end) if o in seen), OLD_READ)
        reader.assign(listed({partition: start}))
        for offset in offsets:
            while (message := reader.poll(0.5)) is None or message.error():
                if self.stopping.is_set():
                    return
            record = take(message)
            if (found := (record.offset, record.value.decode())) != (offset, seen[offset]):
                raise RuntimeError(f"{partition} had {(offset, seen[offset])}, and now {found}")
        reader.unassign()
        self.history.count("old reads")


def read_entries(cluster: Cluster) -> Logs:
    logs: Logs = {partition: {} for partition in ALL}
    for message in read_all(cluster, ALL):
        key, value = message.key(), message.value()
        topic, index, offset = message.topic(), message.partition(), message.offset()
        assert topic is not None and index is not None and offset is not None
        entry = Entry((key or b"").decode(), None if value is None else value.decode())
        logs[topic, index][offset] = entry
    return logs
