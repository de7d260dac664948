"""Two real producers, the pauses that they see, and the audit of what they were told.

A writer is a process with the arguments ADDRESSES TOPIC PARTITIONS TICK NAME. Every TICK seconds it
sends `NAME NUMBER` to each partition, without waiting for earlier records. Input on stdin makes it
flush and exit. It prints these lines:

    acked PARTITION NUMBER NANOSECONDS   by CLOCK_MONOTONIC, which all processes share
    failed PARTITION NUMBER ERROR
    sent COUNT                           for each partition so far
"""

import itertools
import subprocess
import sys
import threading
import time
from collections import Counter
from contextlib import closing, suppress
from pathlib import Path
from typing import NamedTuple, Self

import confluent_kafka as kafka
from brokers import HERE
from confluent_kafka.admin import AdminClient, NewTopic
from kills import take

from .cluster import NODES, PATIENCE, Cluster
from .wire import TOPIC

JAVA, RDKAFKA = CLIENTS = ("Java", "librdkafka")
PARTITIONS = 6
TICK = 0.01
WARM_UP, KAFKA_WARM_UP = 3.0, 15.0  # seconds; a JVM compiles itself first
BURST_TOPIC, BURST_BYTES, BURST_RECORD = "burst", 48 << 20, 64 << 10
# Seconds after which a writer has certainly printed an acknowledgement.
REPORT_DELAY = 0.3


class Span(NamedTuple):
    seconds: float
    is_cut_short: bool = False  # it had not ended when the measurement did

    def __str__(self) -> str:
        figure = f"{1000 * self.seconds:.0f} ms" if self.seconds < 1 else f"{self.seconds:.1f} s"
        return f"> {figure}" if self.is_cut_short else figure


class Tally(NamedTuple):
    failed: int
    problems: list[str]


def compile_java(jars: Path, classes: Path) -> None:
    source = Path(__file__).with_name("Writer.java")
    command = ["javac", "-proc:none", "-cp", f"{jars}/*", "-d", str(classes), str(source)]
    subprocess.run(command, check=True)


class Writer:
    def __init__(self, name: str, command: list[str], cluster: Cluster) -> None:
        self.name = name
        self.sent = 0
        self.errors: Counter[str] = Counter()
        # By partition: when each record was acknowledged, and its number.
        self.acks: list[list[tuple[float, int]]] = [[] for _ in range(PARTITIONS)]
        command = [*command, cluster.addresses, TOPIC, str(PARTITIONS), str(TICK), name]
        pipe = subprocess.PIPE
        with (cluster.setup.directory / f"{name}.log").open("ab") as log:
            self.process = subprocess.Popen(
                command, stdin=pipe, stdout=pipe, stderr=log, bufsize=-1
            )
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            match line.decode().split():
                case ["acked", partition, number, nanoseconds] if line.endswith(b"\n"):
                    self.acks[int(partition)].append((int(nanoseconds) / 1e9, int(number)))
                case ["failed", _, _, error]:
                    self.errors[error] += 1
                case ["sent", count]:
                    self.sent = int(count)

    def is_flowing(self, since: float) -> bool:
        """Every partition has acknowledged a record after this moment."""
        if self.process.poll() is not None:
            raise RuntimeError(f"the {self.name} writer exited with {self.process.returncode}")
        return all(acks and acks[-1][0] > since for acks in self.acks)

    def longest_pause(self, start: float, end: float) -> Span:
        pauses = []
        for acks in self.acks:
            times = [start, *(at for at, _ in acks if start < at < end)]
            pauses.append(Span(max((b - a for a, b in itertools.pairwise(times)), default=0)))
            pauses.append(Span(end - times[-1], is_cut_short=True))
        return max(pauses)

    def finish(self) -> None:
        """What is still unacknowledged after the wait counts as failed."""
        assert self.process.stdin
        with suppress(BrokenPipeError), self.process.stdin as stdin:
            stdin.write(b"\n")
        with suppress(subprocess.TimeoutExpired):
            if code := self.process.wait(PATIENCE):
                raise RuntimeError(f"the {self.name} writer exited with {code}")
        self.kill()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        self.reader.join()

    def audit(self, logs: list[list[int]]) -> Tally:
        """Compares the acknowledgements with the numbers that each partition holds."""
        failed = max(self.sent * PARTITIONS - sum(map(len, self.acks)), self.errors.total())
        problems = [f"{failed} writes failed, with errors {dict(self.errors)}"] if failed else []
        for partition, (acks, log) in enumerate(zip(self.acks, logs, strict=True)):
            if lost := {number for _, number in acks} - set(log):
                problems.append(f"partition {partition} lost {len(lost)} acknowledged records")
            if any(a >= b for a, b in itertools.pairwise(log)):
                problems.append(f"partition {partition} has duplicated or reordered records")
        return Tally(failed, [f"{self.name}: {problem}" for problem in problems])


class Load:
    """Both writers. They are killed on leaving a `with` block."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        setup = cluster.setup
        # The optimizing compiler and a parallel collector would take CPU from the nodes.
        java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xms128m", "-Xmn16m"]
        java += [f"-Dlog4j2.configurationFile={HERE / 'kafka' / 'log4j2.properties'}"]
        java += ["-cp", f"{setup.classes}:{setup.jars}/*", "Writer"]
        python = [sys.executable, "-m", f"{__package__}.rdkafka_writer"]
        self.writers = [Writer(JAVA, java, cluster), Writer(RDKAFKA, python, cluster)]
        self.pauses = dict.fromkeys(CLIENTS, Span(0))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for writer in self.writers:
            writer.kill()

    def is_flowing(self) -> bool:
        since = time.monotonic() - REPORT_DELAY
        return all(writer.is_flowing(since) for writer in self.writers)

    def warm_up(self) -> None:
        self.cluster.wait("the writers", self.is_flowing)
        time.sleep(KAFKA_WARM_UP if self.cluster.setup.is_kafka else WARM_UP)

    def measure(self, start: float, at_least: float, at_most: float) -> None:
        """Records the longest pause from `start` until both clients write again.

        A fault may take effect late, so the measurement goes on for `at_least` more seconds.
        """
        time.sleep(at_least)
        self.cluster.within(at_most - at_least, self.is_flowing)
        end = time.monotonic()
        time.sleep(REPORT_DELAY)
        for writer in self.writers:
            pause = writer.longest_pause(start, end)
            self.pauses[writer.name] = max(self.pauses[writer.name], pause)

    def audit(self) -> dict[str, Tally]:
        self.cluster.setup.announce("reading the records back")
        for writer in self.writers:
            writer.finish()
        logs = read_logs(self.cluster)
        return {writer.name: writer.audit(logs[writer.name]) for writer in self.writers}


class Burst:
    """Unmeasured records for a topic of their own, which one node only replicates."""

    def __init__(self, cluster: Cluster, spare: int) -> None:
        admin = AdminClient({"bootstrap.servers": cluster.addresses, "log_level": 0})
        replicas = [*(node for node in NODES if node != spare), spare]
        topic = NewTopic(BURST_TOPIC, 1, replica_assignment=[replicas])
        admin.create_topics([topic])[BURST_TOPIC].result(PATIENCE)
        self.producer = kafka.Producer({"bootstrap.servers": cluster.addresses, "log_level": 0})
        # Finds the leader before the fault.
        self.producer.produce(BURST_TOPIC, b"")
        self.producer.flush(PATIENCE)

    def send(self) -> None:
        for _ in range(BURST_BYTES // BURST_RECORD):
            self.producer.produce(BURST_TOPIC, bytes(BURST_RECORD))


def read_logs(cluster: Cluster) -> dict[str, list[list[int]]]:
    """The numbers in the topic, by writer and partition."""
    logs: dict[str, list[list[int]]] = {name: [[] for _ in range(PARTITIONS)] for name in CLIENTS}
    settings = {
        "bootstrap.servers": cluster.addresses,
        "group.id": TOPIC,
        "enable.auto.commit": False,
        "enable.partition.eof": True,
        "check.crcs": True,
        "log_level": 0,
    }
    with closing(kafka.Consumer(settings)) as consumer:
        consumer.assign([kafka.TopicPartition(TOPIC, index, 0) for index in range(PARTITIONS)])
        ended: set[int | None] = set()
        deadline = time.monotonic() + PATIENCE
        while len(ended) < PARTITIONS:
            if time.monotonic() > deadline:
                raise TimeoutError(f"the audit reached the end only of partitions {ended}")
            if (message := consumer.poll(1)) is None:
                continue
            if (error := message.error()) is None:
                record = take(message)
                name, number = record.value.decode().split()
                logs[name][record.partition].append(int(number))
            elif error.code() == kafka.KafkaError._PARTITION_EOF:
                ended.add(message.partition())
    return logs
