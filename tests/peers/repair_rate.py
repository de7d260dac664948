#!/usr/bin/env python3
"""Measures how fast a lost node's small partitions are replaced, and what producers notice.

Four nodes share one topic with three replicas, and a paced producer writes to all its partitions
with acks=all. The balancer is paused while a node is killed, so the failover is not measured. The
run fails if the p99 during the repair exceeds three times that of the healthy cluster, or if the
rate is below ten times that of --baseline. It needs confluent-kafka, and optimized binaries.
"""

import argparse
import itertools
import json
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaError, Message, Producer
from launcher import Processes, reserve_address

NODES, LOST = (1, 2, 3, 4), 4
TOPIC, VALUE = "small", b"x" * 1000
SPEEDUP_MIN, SLOWDOWN_MAX = 10, 3
# Seconds for any one condition.
PATIENCE = 300
SETTINGS = [
    "balance.mode=repair",
    "balance.node.timeout.ms=5000",
    # The nodes share a file system, which others may have filled.
    "balance.disk.max.percent=100",
]


@dataclass
class Result:
    replaced: int
    seconds: float
    usual_p99_ms: float
    repair_p99_ms: float

    @property
    def rate(self) -> float:
        return self.replaced / self.seconds


class Cluster:
    def __init__(self, directory: Path, program: str) -> None:
        self.program, self.running = program, Processes(directory)
        listen = {node: reserve_address() for node in NODES}
        peers = ",".join(f"{node}@{reserve_address()}" for node in NODES)
        self.brokers = ",".join(listen[node] for node in NODES if node != LOST)
        for node in NODES:
            command = [program, "serve", "--node", str(node), "--peers", peers]
            command += ["--listen", listen[node], "--data", str(directory / str(node))]
            self.running.launch(node, command + [f"--set={setting}" for setting in SETTINGS])

    def run(self, words: str) -> str:
        self.running.check_alive()
        command = [self.program, *words.split(), "--broker", self.brokers]
        return subprocess.check_output(command, text=True, timeout=2 * PATIENCE)

    def ask(self, words: str) -> dict[str, Any]:
        return dict(json.loads(self.run(f"{words} --json")))

    def replicas_left(self) -> int:
        partitions = self.ask(f"topic describe {TOPIC}")["partitions"]
        return sum(LOST in one["replicas"] for one in partitions)

    def is_repaired(self) -> bool:
        # The status comes first, since describing the topic would disturb the measurement.
        status = self.ask("cluster balance")
        return bool(status["running"] + status["planned"] == 0 and self.replicas_left() == 0)


class Traffic:
    """Writes to each partition in turn, starting with one record for all."""

    def __init__(self, brokers: str, partitions: int, rate: int) -> None:
        self.producer = Producer({"bootstrap.servers": brokers, "acks": "all", "log_level": 0})
        self.partitions, self.rate = partitions, rate
        self.errors: list[KafkaError] = []
        for partition in range(partitions):
            self.producer.produce(TOPIC, VALUE, partition=partition, on_delivery=self.note)
        self.flush()

    def note(self, error: KafkaError | None, _: Message) -> None:
        if error:
            self.errors.append(error)

    def flush(self) -> None:
        if self.producer.flush(PATIENCE) or self.errors:
            raise RuntimeError(f"records were not acknowledged: {self.errors[:3]}")

    def during(self, work: Callable[[], object]) -> tuple[float, float]:
        """How long the work took, and the p99 in ms of the records that were sent meanwhile."""
        latencies: list[float] = []
        is_over, began = threading.Event(), time.monotonic()

        def note(error: KafkaError | None, message: Message) -> None:
            self.note(error, message)
            latencies.append(1000 * (message.latency() or 0))

        def send() -> None:
            for n in itertools.count():
                self.producer.produce(TOPIC, VALUE, partition=n % self.partitions, on_delivery=note)
                while (left := began + (n + 1) / self.rate - time.monotonic()) > 0:
                    self.producer.poll(max(left, 0.001))
                if is_over.is_set():
                    return

        sender = threading.Thread(target=send, daemon=True)
        sender.start()
        try:
            work()
        finally:
            is_over.set()
            sender.join()
        seconds = time.monotonic() - began
        self.flush()
        return seconds, sorted(latencies)[len(latencies) * 99 // 100]


def wait(is_met: Callable[[], bool], seconds: float) -> bool:
    end = time.monotonic() + seconds
    while not is_met():
        if time.monotonic() > end:
            return False
        time.sleep(0.5)
    return True


def measure(cluster: Cluster, args: argparse.Namespace) -> Result:
    partitions = args.partitions * len(NODES) // 3
    cluster.run(f"cluster check --wait {PATIENCE}")
    # Before the topic, whose creation could get a busy node marked as slow.
    cluster.run("cluster balance pause")
    cluster.run(f"topic create {TOPIC} --partitions {partitions} --replicas 3 --timeout {PATIENCE}")
    cluster.run(f"cluster check --wait {PATIENCE}")
    traffic, before = Traffic(cluster.brokers, partitions, args.rate), cluster.replicas_left()
    print(f"    node {LOST} has {before} replicas; measuring the usual latency", flush=True)
    traffic.during(lambda: time.sleep(args.seconds))
    _, usual = traffic.during(lambda: time.sleep(args.seconds))

    cluster.running.kill(LOST)
    if not wait(lambda: cluster.ask("cluster balance")["planned"] >= before, PATIENCE):
        raise RuntimeError(f"no repair is planned:\n{cluster.run('cluster balance explain')}")
    traffic.during(lambda: time.sleep(args.seconds / 2))
    print(f"    node {LOST} is lost; repairing for up to {args.limit} s", flush=True)
    cluster.run("cluster balance resume")
    seconds, repair = traffic.during(lambda: wait(cluster.is_repaired, args.limit))
    return Result(before - cluster.replicas_left(), seconds, usual, repair)


def trial(program: str, args: argparse.Namespace) -> Result:
    directory = Path(tempfile.mkdtemp(prefix="repair-rate-", dir=args.dir)).resolve()
    print(f"{program}, with data and logs in {directory}", flush=True)
    cluster = Cluster(directory, program)
    try:
        result = measure(cluster, args)
    finally:
        cluster.running.kill(*cluster.running)
    print(
        f"    {result.replaced} replaced in {result.seconds:.1f} s, {result.rate:.1f} a second; "
        f"p99 {result.repair_p99_ms:.1f} ms, usually {result.usual_p99_ms:.1f} ms"
    )
    if result.replaced == 0:
        raise RuntimeError("nothing was replaced")
    shutil.rmtree(directory)
    return result


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("expected a number above 0")
    return int(text)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", required=True, help="the sordini binary")
    parser.add_argument("--baseline", help="a release that copies two partitions at a time")
    parser.add_argument("--partitions", type=positive, default=3000, help="on the lost node")
    parser.add_argument("--rate", type=positive, default=200, help="records per second")
    parser.add_argument("--seconds", type=positive, default=20, help="for the usual latency")
    parser.add_argument("--limit", type=positive, default=60, help="longest repair, in seconds")
    parser.add_argument("--dir", type=Path, help="parent of the runs' directories")
    args = parser.parse_args()
    for program in filter(None, (args.program, args.baseline)):
        if not shutil.which(program):
            parser.error(f"{program} is not an executable file")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        result = trial(args.program, args)
        baseline = trial(args.baseline, args) if args.baseline else None
    except (RuntimeError, subprocess.SubprocessError) as error:
        print(f"FAILED: {error}")
        return 1
    slowdown = result.repair_p99_ms / result.usual_p99_ms
    print(f"p99: {slowdown:.1f} times the usual one, of at most {SLOWDOWN_MAX}")
    passes = slowdown <= SLOWDOWN_MAX
    if baseline:
        speedup = result.rate / baseline.rate
        print(f"rate: {speedup:.1f} times the baseline's, of at least {SPEEDUP_MIN}")
        passes &= speedup >= SPEEDUP_MIN
    print("passed" if passes else "FAILED")
    return int(not passes)


if __name__ == "__main__":
    sys.exit(main())
