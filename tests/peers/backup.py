#!/usr/bin/env python3
"""The speed and memory of a cluster backup, beside `cp -r` and `sync` of the same records.

    tests/peers/backup.py [--mib 2048] [--rounds 3] [--dir DIR] [--program FILE]

Three nodes on this machine hold a topic of twelve partitions with three replicas. Each round
backs it up into a new directory, and copies one node's directories of that topic. Both read from
the page cache and end with their data on disk. Fails if the backup has less than half the speed.
"""

import argparse
import contextlib
import os
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def free_address() -> str:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{probe.getsockname()[1]}"


@contextlib.contextmanager
def cluster(program: Path, directory: Path) -> Iterator[str]:
    """Three nodes; their addresses."""
    listen = {node: free_address() for node in (1, 2, 3)}
    peers = ",".join(f"{node}@{free_address()}" for node in listen)
    with contextlib.ExitStack() as stack:
        for node, address in listen.items():
            log = stack.enter_context(open(directory / f"{node}.log", "wb"))
            words = ["serve", "--node", str(node), "--peers", peers, "--listen", address]
            command = [program, *words, "--data", directory / str(node)]
            process = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
            stack.callback(process.kill)
        yield ",".join(listen.values())


def fill(program: Path, brokers: str, mib: int) -> None:
    create = ["topic", "create", "t", "--partitions", "12", "--replicas", "3"]
    subprocess.run([program, *create, "--broker", brokers], check=True, stdout=subprocess.DEVNULL)
    lines = b"".join(os.urandom(512).hex()[1:].encode() + b"\n" for _ in range(1024))
    produce = [program, "produce", "t", "--broker", brokers]
    with subprocess.Popen(produce, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as feed:
        assert feed.stdin
        for _ in range(mib):
            feed.stdin.write(lines)
    assert feed.returncode == 0, "the records were not written"


def measure(command: list[str | Path]) -> tuple[float, int]:
    """The seconds that a command takes, and its peak resident memory in MiB."""
    os.sync()
    began = time.monotonic()
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    assert process.returncode == 0, command
    return time.monotonic() - began, usage.ru_maxrss >> 10


def main() -> int:
    shape = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=shape)
    parser.add_argument("--mib", type=int, default=2048)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--dir", type=Path, default=ROOT / "target")
    parser.add_argument("--program", type=Path, default=ROOT / "target" / "release" / "sordini")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=args.dir) as name, cluster(args.program, Path(name)) as at:
        fill(args.program, at, args.mib)
        source, target = Path(name) / "1", Path(name) / "target"
        while sum(file.stat().st_size for file in source.glob("t-*/*.log")) < args.mib << 20:
            time.sleep(0.1)
        backup: list[str | Path] = [args.program, "backup", target, "--broker", at]
        script = 'mkdir "$0" && cp -r --reflink=never "$@" "$0" && sync -f "$0"'
        copy: list[str | Path] = ["sh", "-c", script, target, *source.glob("t-*")]
        copies, backups, updates = [], [], []
        for _ in range(args.rounds):
            copies.append(measure(copy))
            shutil.rmtree(target)
            backups.append(measure(backup))
            updates.append(measure(backup))
            shutil.rmtree(target)
    copied, backed_up, updated = (
        statistics.median(seconds for seconds, _ in runs) for runs in (copies, backups, updates)
    )
    memory = max(mib for _, mib in backups)
    print(f"cp -r and sync  {copied:6.2f} s  {args.mib / copied:6.0f} MiB/s")
    print(f"backup          {backed_up:6.2f} s  {args.mib / backed_up:6.0f} MiB/s  {memory} MiB")
    print(f"nothing new     {updated:6.2f} s")
    print(f"the backup has {copied / backed_up:.0%} of the speed of the copy; the goal is 50%")
    return int(copied / backed_up < 0.5)


if __name__ == "__main__":
    sys.exit(main())
