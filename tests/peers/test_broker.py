#!/usr/bin/env python3
"""Measures how fast a test cluster starts beside Apache Kafka, and what idle test brokers cost.

A cluster of three nodes counts as started once each partition of its topics has acknowledged a
record with acks=all. Kafka, one node, counts as started at its first Metadata response; formatting
its directory is not timed. The exit status is 1 if a target is missed.
"""

import argparse
import json
import os
import socket
import statistics
import struct
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from brokers import Kafka, fetch_kafka, receive

ROOT = Path(__file__).resolve().parents[2]
TOPICS = {"orders": 3, "payments": 3}
SPECS = [f"{name}:{partitions}:3" for name, partitions in TOPICS.items()]
SPEEDUP_MIN = 50
IDLE_BROKERS = 100
IDLE_CLUSTERS = 10
IDLE_BYTES_MAX = 1 << 30
IDLE_SECONDS = 10
PRODUCE, METADATA = 0, 3
# Requests go to loopback, whatever proxy the environment names.
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def record_batch() -> bytes:
    """A batch with one record, whose value is "v"."""
    now = int(time.time() * 1000)
    checked = struct.pack(">hiqqqhii", 0, 0, now, now, -1, -1, -1, 1) + b"\x0e\0\0\0\x01\x02v\0"
    rest = struct.pack(">ibI", -1, 2, crc32c(checked)) + checked
    return struct.pack(">qi", 0, len(rest)) + rest


BATCH = record_batch()


class Response:
    """Reads the fields of a Kafka response in order."""

    def __init__(self, data: bytes) -> None:
        self.data, self.at = data, 4

    def take(self, fields: str) -> tuple[Any, ...]:
        values = struct.unpack_from(">" + fields, self.data, self.at)
        self.at += struct.calcsize(">" + fields)
        return values

    def count(self) -> int:
        return int(self.take("i")[0])

    def text(self) -> str:
        return str(self.take(f"{max(self.take('h')[0], 0)}s")[0].decode())


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def call(address: tuple[str, int], key: int, version: int, body: bytes) -> Response:
    request = struct.pack(">hhi", key, version, 1) + string("benchmark") + body
    with socket.create_connection(address, timeout=30) as link:
        link.sendall(struct.pack(">i", len(request)) + request)
        return Response(receive(link, struct.unpack(">i", receive(link, 4))[0]))


def produce_everywhere(bootstrap: str) -> None:
    """Writes to every partition, without retries: the broker has said that it is ready."""
    host, port = bootstrap.split(",")[0].rsplit(":", 1)
    metadata = call((host, int(port)), METADATA, 1, struct.pack(">i", -1))
    nodes = {}
    for _ in range(metadata.count()):
        node = metadata.count()
        nodes[node] = (metadata.text(), metadata.count())
        metadata.text()  # rack
    metadata.take("i")  # controller
    written = 0
    for _ in range(metadata.count()):
        _, topic, _ = metadata.take("h"), metadata.text(), metadata.take("b")
        for _ in range(metadata.count()):
            _, partition, leader = metadata.take("hii")
            for _ in ("replicas", "in-sync replicas"):
                metadata.take(f"{metadata.count()}i")
            produce(nodes[leader], topic, partition)
            written += 1
    if written != sum(TOPICS.values()):
        raise RuntimeError(f"{bootstrap} has {written} partitions, not those of {SPECS}")


def produce(leader: tuple[str, int], topic: str, partition: int) -> None:
    body = struct.pack(">hhii", -1, -1, 30_000, 1) + string(topic)
    body += struct.pack(">iii", 1, partition, len(BATCH)) + BATCH
    response = call(leader, PRODUCE, 3, body)
    _, _, (_, _, error) = response.count(), response.text(), response.take("iih")
    if error:
        raise RuntimeError(f"Produce to {topic}-{partition} failed with error {error}")


def request(method: str, url: str, body: dict[str, Any] | None = None) -> dict[str, Any]:
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json"}
    with HTTP.open(urllib.request.Request(url, data, headers, method=method)) as response:
        return dict(json.loads(response.read() or "{}"))


@contextmanager
def sordini(program: Path, *options: str) -> Iterator[tuple[int, str]]:
    """Runs `sordini test`, and yields its process ID and its first line."""
    command = [str(program), "test", "--log", "warn", *options]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True) as process:
        try:
            assert process.stdout
            line = process.stdout.readline()
            if not line:
                raise RuntimeError(f"{program} ended with status {process.wait()}")
            yield process.pid, line
        finally:
            process.kill()


def new_process(program: Path) -> float:
    """Seconds from the start of a process until its cluster has taken records."""
    options = ["--nodes", "3", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]
    since = time.monotonic()
    with sordini(program, *options, *(f"--topic={spec}" for spec in SPECS)) as (_, line):
        produce_everywhere(line.split("listening on ")[1].split()[0])
        return time.monotonic() - since


def new_cluster(api: str) -> float:
    """The same from a request to a running process, which is what each test waits for."""
    since = time.monotonic()
    cluster = request("POST", f"{api}/v1/brokers", {"nodes": 3, "topics": SPECS})
    produce_everywhere(cluster["bootstrap"])
    seconds = time.monotonic() - since
    request("DELETE", cluster["url"])
    return seconds


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(") ", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def idle(program: Path, count: int, nodes: int) -> tuple[int, float]:
    """The peak resident bytes of a process with so many idle brokers, and its share of a core."""
    with sordini(program, "--attached") as (pid, line):
        for _ in range(count):
            spec = {"nodes": nodes, "topics": [f"{name}:{n}" for name, n in TOPICS.items()]}
            request("POST", json.loads(line)["api"] + "/v1/brokers", spec)
        before = cpu_seconds(pid)
        time.sleep(IDLE_SECONDS)
        share = (cpu_seconds(pid) - before) / IDLE_SECONDS
        status = Path(f"/proc/{pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) * 1024, share


def kafka_start(directory: Path, port: int) -> float:
    directory.mkdir(parents=True, exist_ok=True)
    fetch_kafka(directory / "kafka-jars")
    kafka = Kafka("Kafka", directory / "kafka-start", port, directory / "kafka-jars")
    try:
        return float(kafka.fresh())
    finally:
        kafka.remove_all()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default=ROOT / "target/release/sordini")
    parser.add_argument("--runs", type=int, default=21, help="starts of Sordini")
    parser.add_argument("--kafka-runs", type=int, default=3, help="starts of Kafka; 0 skips it")
    parser.add_argument("--dir", type=Path, default=ROOT / "target/peers", help="for Kafka")
    parser.add_argument("--port", type=int, default=22050, help="Kafka's, and the next")
    args = parser.parse_args()

    kafka = [kafka_start(args.dir, args.port) for _ in range(args.kafka_runs)]
    processes = [new_process(args.program) for _ in range(args.runs)]
    with sordini(args.program, "--attached") as (_, line):
        clusters = [new_cluster(json.loads(line)["api"]) for _ in range(args.runs)]
    print("| start | median, ms | fastest | slowest |\n|---|---|---|---|")
    for name, runs in [
        ("Kafka, one node", kafka),
        ("three nodes, new process", processes),
        ("three nodes, running process", clusters),
    ]:
        if runs:
            figures = (f"{1000 * pick(runs):.1f}" for pick in (statistics.median, min, max))
            print(f"| {name} | {' | '.join(figures)} |")

    missed = []
    if kafka:
        slower = max(statistics.median(processes), statistics.median(clusters))
        speedup = statistics.median(kafka) / slower
        print(f"\nKafka takes {speedup:.0f} times as long; the target is {SPEEDUP_MIN}.")
        if speedup < SPEEDUP_MIN:
            missed.append("start time")
    print("\n| idle | peak memory, MiB | CPU, % of a core |\n|---|---|---|")
    for count, nodes in [(IDLE_BROKERS, 1), (IDLE_CLUSTERS, 3)]:
        resident, share = idle(args.program, count, nodes)
        print(f"| {count} brokers, nodes={nodes} | {resident / 2**20:.0f} | {100 * share:.1f} |")
        if nodes == 1 and resident > IDLE_BYTES_MAX:
            missed.append("memory")
    if missed:
        print(f"missed targets: {', '.join(missed)}", file=sys.stderr)
    return int(bool(missed))


if __name__ == "__main__":
    sys.exit(main())
