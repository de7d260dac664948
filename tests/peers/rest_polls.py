#!/usr/bin/env python3
"""What waiting REST consumers cost a broker, beside the same broker when it is idle.

    tests/peers/rest_polls.py [--consumers 1000] [--groups 1000] [--seconds 10] [--program FILE]

Each consumer subscribes and keeps a long poll open. Each member of a group has a partition of its
own. Fails if the median latency of /health is more than twice that of the idle broker.
"""

import argparse
import asyncio
import json
import os
import resource
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
RATIO_MAX = 2
DEADLINE_SECONDS = 120


class Link:
    """One HTTP connection."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def ask(self, line: str, body: object = None) -> Any:  # noqa: ANN401
        """The JSON of a response, which must be a success."""
        self.streams = self.streams or await asyncio.open_connection("127.0.0.1", self.port)
        reader, writer = self.streams
        sent = "" if body is None else json.dumps(body)
        writer.write(
            f"{line} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {len(sent)}\r\n"
            f"Content-Type: application/vnd.kafka.json.v2+json\r\n\r\n{sent}".encode()
        )
        head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
        length = head.partition("content-length:")[2].partition("\r")[0]
        text = await reader.readexactly(int(length or 0))
        if not head.startswith("http/1.1 2"):
            raise RuntimeError(f"{line}: {head.splitlines()[0]} {text.decode()}")
        return json.loads(text) if "json" in head else None


@dataclass
class Sample:
    """The broker during some seconds."""

    median_ms: float
    p99_ms: float
    cpu_percent: float
    threads: int
    resident_mib: int

    def __str__(self) -> str:
        return (
            f"/health {self.median_ms:.2f} ms (p99 {self.p99_ms:.2f}), "
            f"CPU {self.cpu_percent:.1f} %, {self.threads} threads, {self.resident_mib} MiB"
        )


def stat(pid: int) -> tuple[float, int, int]:
    """The CPU seconds, threads and resident MiB of a process."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    seconds = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    return seconds, int(fields[17]), int(fields[21]) * resource.getpagesize() >> 20


async def measure(port: int, pid: int, seconds: float) -> Sample:
    link, times = Link(port), []
    start, cpu_before = time.perf_counter(), stat(pid)[0]
    while (asked := time.perf_counter()) < start + seconds:
        await link.ask("GET /health")
        times.append((time.perf_counter() - asked) * 1000)
        await asyncio.sleep(0.02)
    cpu, threads, resident = stat(pid)
    percent = 100 * (cpu - cpu_before) / (time.perf_counter() - start)
    p99 = statistics.quantiles(times, n=100)[-1]
    return Sample(statistics.median(times), p99, percent, threads, resident)


async def consume(link: Link, path: str, arrivals: asyncio.Queue[float]) -> None:
    while True:
        if await link.ask(f"GET {path}/records?timeout=30000"):
            arrivals.put_nowait(time.perf_counter())


async def wake(port: int, partitions: int, count: int, arrivals: asyncio.Queue[float]) -> str:
    """Writes to some partitions, and times the `count` polls that return."""
    records = [{"value": 1, "partition": n} for n in range(partitions)]
    start = time.perf_counter()
    await Link(port).ask("POST /topics/t", {"records": records})
    async with asyncio.timeout(DEADLINE_SECONDS):
        times = [(await arrivals.get() - start) * 1000 for _ in range(count)]
    return f"first {times[0]:.0f} ms, median {statistics.median(times):.0f}, last {times[-1]:.0f}"


async def run(args: argparse.Namespace, port: int, pid: int) -> float:
    idle = await measure(port, pid, args.seconds)
    print(f"idle: {idle}", flush=True)
    link, paths = Link(port), []
    arrivals: asyncio.Queue[float] = asyncio.Queue()
    for n in range(args.consumers):
        group = f"/consumers/g{n % args.groups}"
        settings = {"name": f"c{n}", "format": "json", "auto.offset.reset": "earliest"}
        await link.ask(f"POST {group}", settings)
        paths.append(f"{group}/instances/c{n}")
        await link.ask(f"POST {paths[-1]}/subscription", {"topics": ["t"]})
    async with asyncio.TaskGroup() as tasks:
        polls = [tasks.create_task(consume(Link(port), path, arrivals)) for path in paths]
        async with asyncio.timeout(DEADLINE_SECONDS):
            for path in paths:
                while len((await link.ask(f"GET {path}/assignments"))["partitions"]) != 1:
                    await asyncio.sleep(0.1)
        # Lets the first auto-commit pass, and the threads of the joins end.
        await asyncio.sleep(12)
        busy = await measure(port, pid, args.seconds)
        print(f"{args.consumers} consumers in {args.groups} groups: {busy}")
        print(f"waking one of each group: {await wake(port, 1, args.groups, arrivals)}")
        partitions = args.consumers // args.groups
        print(f"waking all: {await wake(port, partitions, args.consumers, arrivals)}")
        for poll in polls:
            poll.cancel()
    return busy.median_ms / idle.median_ms


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--consumers", type=int, default=1000)
    parser.add_argument("--groups", type=int, default=1000, help="must divide --consumers")
    parser.add_argument("--seconds", type=float, default=10)
    parser.add_argument("--program", default=str(ROOT / "target/release/sordini"))
    parser.add_argument("--port", type=int, help="the first of two ports; default: any")
    args = parser.parse_args()
    if args.groups < 1 or args.consumers % args.groups:
        parser.error("--groups must divide --consumers")
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    kafka, port = (args.port, args.port + 1) if args.port else (free_port(), free_port())
    address, partitions = f"127.0.0.1:{kafka}", str(args.consumers // args.groups)
    with tempfile.TemporaryDirectory() as data:
        serve = [args.program, "serve", "--data", data, "--listen", address]
        serve += ["--http", f"127.0.0.1:{port}", "--http-rest"]
        env = {**os.environ, "RUST_LOG": "warn"}
        with subprocess.Popen(serve, stdout=subprocess.DEVNULL, env=env) as broker:
            try:
                create = [args.program, "topic", "create", "t", "--partitions", partitions]
                subprocess.run([*create, "--broker", address], check=True, capture_output=True)
                ratio = asyncio.run(run(args, port, broker.pid))
            finally:
                broker.kill()
    print(f"/health, waiting against idle: {ratio:.2f} (target: at most {RATIO_MAX})")
    return int(ratio > RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main())
