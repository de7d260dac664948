"""Compares the cost of registering subject 10,000 with that of subject 100.

    python3 tests/peers/registry_scale.py target/release/sordini

It starts one broker and registers one new Avro schema per subject. Each figure covers the 50
registrations up to that subject: the median latency, and the mean CPU time of the broker without
its schema workers. The exit status is 1 if a ratio is above 2.

With --versions, the schemas are compatible versions of one subject instead.
"""

import argparse
import json
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path

WINDOW = 50
EARLY = 100
RATIO_MAX = 2.0
TIMEOUT = 60.0


@dataclass
class Cost:
    """Milliseconds per registration."""

    latency: float
    cpu: float


def cpu_ms(pid: int) -> float:
    """The CPU time of a process, in all its threads."""
    clock = (~pid << 3) | 2  # what clock_getcpuclockid(3) returns on Linux
    return time.clock_gettime(clock) * 1000


def connect(port: int, broker: "subprocess.Popen[bytes]") -> HTTPConnection:
    deadline = time.monotonic() + TIMEOUT
    while broker.poll() is None and time.monotonic() < deadline:
        link = HTTPConnection("127.0.0.1", port, timeout=TIMEOUT)
        try:
            link.request("GET", "/subjects")
            if link.getresponse().read() == b"[]":
                return link
        except ConnectionError:
            pass
        link.close()
        time.sleep(0.05)
    sys.exit(f"the broker serves no empty registry on port {port}")


def register(link: HTTPConnection, number: int, is_version: bool) -> float:
    """Returns the latency in milliseconds."""
    subject = 0 if is_version else number
    field = {"name": f"a{number}", "type": "int", "default": 0}
    schema = {"type": "record", "name": f"R{subject}", "fields": [field]}
    body = json.dumps({"schema": json.dumps(schema)}).encode()
    began = time.perf_counter()
    path = f"/subjects/s{subject}-value/versions"
    link.request("POST", path, body, {"Content-Type": "application/json"})
    response = json.load(link.getresponse())
    if response != {"id": number}:
        sys.exit(f"schema {number}: {response}")
    return (time.perf_counter() - began) * 1000


def measure(link: HTTPConnection, pid: int, first: int, last: int, is_version: bool) -> Cost:
    """Registers the subjects `first` to `last`, and measures the last of them."""
    for number in range(first, last - WINDOW + 1):
        register(link, number, is_version)
    before = cpu_ms(pid)
    window = range(last - WINDOW + 1, last + 1)
    latencies = [register(link, number, is_version) for number in window]
    return Cost(statistics.median(latencies), (cpu_ms(pid) - before) / WINDOW)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the sordini binary")
    parser.add_argument("--subjects", type=int, default=10_000)
    parser.add_argument("--versions", action="store_true", help="register them in one subject")
    parser.add_argument("--port", type=int, default=23081, help="the HTTP port")
    args = parser.parse_args()
    if args.subjects < EARLY + WINDOW:
        parser.error(f"--subjects must be at least {EARLY + WINDOW}")
    with tempfile.TemporaryDirectory() as data:
        listen = ["--listen", "127.0.0.1:0", "--http", f"127.0.0.1:{args.port}"]
        command = [args.program.resolve(), "serve", "--data", data, *listen]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as broker:
            try:
                link = connect(args.port, broker)
                early = measure(link, broker.pid, 1, EARLY, args.versions)
                late = measure(link, broker.pid, EARLY + 1, args.subjects, args.versions)
            finally:
                broker.kill()
    for number, cost in ((EARLY, early), (args.subjects, late)):
        print(f"schema {number}: latency {cost.latency:.2f} ms, CPU {cost.cpu:.2f} ms")
    latency, cpu = late.latency / early.latency, late.cpu / early.cpu
    print(f"ratio: latency {latency:.2f}, CPU {cpu:.2f}")
    return int(max(latency, cpu) > RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main())
