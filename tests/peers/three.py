#!/usr/bin/env python3
"""Three nodes of Sordini beside three of Apache Kafka: 64 connections write 4 KiB each, acks=all.

    tests/peers/three.py [--rounds 3] [--seconds 8] [--dir DIR] [--program FILE]

Every record has three replicas. Sordini acknowledges it when it is on the disks of a majority, Kafka
from the page cache, or once it is synced (log.flush.interval.messages=1). All take turns on one disk,
and so do three bare writers, each of which syncs, over and over, what all connections have under way.
Needs Java 17 and Maven. Prints the medians as a table, and whether Sordini has reached what it must.
"""

import argparse
import json
import mmap
import os
import shutil
import statistics
import sys
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parent))
from brokers import Broker, Kafka, fetch_kafka, flush_disk, metadata
from failover import ROOT, Cluster

PORT = 29_600
CONNECTIONS = 64
REQUEST = 4 << 10
WARM_UP = {"Sordini": 3, "Kafka": 15}  # seconds: a JVM compiles itself first
WHOLE_WITHIN = 60.0  # seconds until each node knows all others
BARE = "three bare synced writers"
BARE_FILE = 64 << 20  # bytes, written from the front again at the end


class KafkaCluster(Cluster):
    """Three nodes of Kafka on this machine, each a broker and a controller."""

    def __init__(self, directory: Path, port: int, program: str, jars: Path, *more: str) -> None:
        self.program = program
        numbers = (1, 2, 3)
        ports = {n: port + 2 * n for n in numbers}
        voters = ",".join(f"{n}@127.0.0.1:{p + 1}" for n, p in ports.items())
        keys = [f"controller.quorum.voters={voters}", "offsets.topic.replication.factor=3", *more]
        nodes: list[Any] = [
            Kafka(f"Kafka {n}", directory / str(n), p, jars, [f"node.id={n}", *keys])
            for n, p in ports.items()
        ]
        self.nodes = nodes
        self.addresses = ",".join(node.address for node in self.nodes)


class Figures(NamedTuple):
    """What one run came to."""

    rate: float  # requests a second
    median: float  # ms
    slow: float  # ms, the 99th of 100
    spent: float  # us of all nodes for a request


def wait_until_met(nodes: Sequence[Broker]) -> None:
    until = time.monotonic() + WHOLE_WITHIN
    while any(metadata(node.port)[0] < len(nodes) for node in nodes):
        if time.monotonic() > until:
            raise RuntimeError("the nodes do not find each other")
        time.sleep(0.1)


def run(cluster: Cluster, seconds: float, warm_up: float) -> Figures:
    """One load on a new cluster."""
    for node in cluster.nodes:
        node.put_aside()
        node.prepare()
    flush_disk()
    try:
        cluster.start()
        wait_until_met(cluster.nodes)
        times = ["--seconds", str(seconds), "--warm-up", str(warm_up)]
        sizes = ["--connections", str(CONNECTIONS), "--request-bytes", str(REQUEST)]
        said = json.loads(
            cluster.ask("bench", "small", "--replicas", "3", "--json", *sizes, *times)
        )
    finally:
        for node in cluster.nodes:
            node.kill()
    latency = said["latency_us"]
    rate, spent = said["requests_per_second"], said["broker_cpu_us_per_request"]
    return Figures(rate, latency["p50"] / 1000, latency["p99"] / 1000, spent)


def bare(directory: Path, seconds: float) -> Figures:
    """Three writers that do nothing else than write and sync what is under way."""
    took: list[list[float]] = [[], [], []]
    begin = threading.Barrier(len(took))

    def write(number: int) -> None:
        piece = mmap.mmap(-1, CONNECTIONS * REQUEST)  # as O_DIRECT wants it
        piece.write(os.urandom(len(piece)))
        path = directory / f"bare-{number}"
        file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_DIRECT)
        path.unlink()
        for at in range(0, BARE_FILE, len(piece)):
            os.pwrite(file, piece, at)
        os.fsync(file)
        begin.wait()
        until, at = time.monotonic() + seconds, 0
        while (since := time.monotonic()) < until:
            os.pwrite(file, piece, at)
            os.fdatasync(file)
            took[number].append(time.monotonic() - since)
            at = (at + len(piece)) % BARE_FILE
        os.close(file)

    threads = [threading.Thread(target=write, args=(number,)) for number in range(len(took))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    rate = CONNECTIONS * statistics.mean(len(one) for one in took) / seconds
    every = sorted(1000 * one for writer in took for one in writer)
    return Figures(rate, statistics.median(every), every[len(every) * 99 // 100], 0)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=8)
    parser.add_argument("--dir", type=Path, default=ROOT / "target" / "three")
    parser.add_argument("--program", default=str(ROOT / "target" / "release" / "sordini"))
    args = parser.parse_args()
    shutil.rmtree(args.dir, ignore_errors=True)
    args.dir.mkdir(parents=True)
    jars = ROOT / "target" / "kafka"
    fetch_kafka(jars)
    cached, synced = args.dir / "cached", args.dir / "synced"
    flush = "log.flush.interval.messages=1"
    clusters = {
        "Sordini, synced": Cluster(args.dir / "sordini", PORT, args.program),
        "Kafka, page cache": KafkaCluster(cached, PORT + 20, args.program, jars),
        "Kafka, synced": KafkaCluster(synced, PORT + 30, args.program, jars, flush),
    }
    found: dict[str, list[Figures]] = {name: [] for name in (*clusters, BARE)}
    try:
        for _ in range(args.rounds):
            for name, cluster in clusters.items():
                cluster.nodes[0].data.parent.mkdir(exist_ok=True)
                found[name].append(run(cluster, args.seconds, WARM_UP[name.split(",")[0]]))
                print(f"{name}: {found[name][-1]}", flush=True)
            found[BARE].append(bare(args.dir, args.seconds / 2))
            print(f"{BARE}: {found[BARE][-1]}", flush=True)
    finally:
        for cluster in clusters.values():
            cluster.remove()
    middle = {
        name: Figures(*(statistics.median(column) for column in zip(*runs)))
        for name, runs in found.items()
    }
    print("\n| | requests/s | p50 | p99 | CPU of all nodes for a request |\n|---|---|---|---|---|")
    for name, (rate, median, slow, spent) in middle.items():
        cost = f"{spent:.0f} us" if spent else ""
        print(f"| {name} | {rate:,.0f} | {median:.1f} ms | {slow:.1f} ms | {cost} |")
    print(f"\nload of the machine: {os.getloadavg()[0]:.1f}")
    ours, cache, sync, _ = middle.values()
    is_met = ours.rate >= max(cache.rate, 3 * sync.rate) and ours.median <= cache.median
    print("reached" if is_met else "MISSED", "what is required", flush=True)
    sys.exit(0 if is_met else 1)


if __name__ == "__main__":
    main()
