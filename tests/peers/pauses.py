#!/usr/bin/env python3
"""Whether frequent syncs make this machine pause. No broker takes part.

One process only sleeps, at a fixed rate, and measures how late it wakes. Its neighbor on another
core first does the same, and then also overwrites and syncs 8 KiB each time. Needs Linux.
"""

import argparse
import mmap
import os
import tempfile
import time
from collections.abc import Callable
from multiprocessing import get_context
from pathlib import Path

RATE = 5_000
SECONDS = 5
WRITE_BYTES = 8 << 10
FILE_BYTES = 16 << 20


def stolen_seconds() -> float:
    return int(Path("/proc/stat").read_text().split()[8]) / os.sysconf("SC_CLK_TCK")


def pace(core: int, work: Callable[[int], None] | None) -> list[float]:
    """Returns how late each step was. Late steps share their work, as requests share a sync."""
    os.sched_setaffinity(0, {core})
    start, delays = time.monotonic(), []
    for step in range(RATE * SECONDS):
        due = start + step / RATE
        if (left := due - time.monotonic()) > 0:
            time.sleep(left)
        if work and left > -1 / RATE:
            work(step)
        delays.append(time.monotonic() - due)
    return delays


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("dir", type=Path, help="a directory on the disk to measure")
    directory, cores = parser.parse_args().dir, sorted(os.sched_getaffinity(0))
    if len(cores) < 2:
        parser.error("two cores are needed")
    try:
        with tempfile.NamedTemporaryFile(dir=directory) as named:
            file = os.open(named.name, os.O_WRONLY | os.O_DIRECT)
        os.pwrite(file, mmap.mmap(-1, FILE_BYTES), 0)
        os.fsync(file)
    except OSError as error:
        parser.error(f"cannot write with O_DIRECT in {directory}: {error.strerror}")
    block = mmap.mmap(-1, WRITE_BYTES)

    def sync(step: int) -> None:
        os.pwrite(file, block, step * WRITE_BYTES % FILE_BYTES)
        os.fdatasync(file)

    for name, work in (("sleeps", None), ("syncs", sync)):
        stolen = stolen_seconds()
        neighbor = get_context("fork").Process(target=pace, args=(cores[1], work))
        neighbor.start()
        delays = sorted(pace(cores[0], None))
        neighbor.join()
        if neighbor.exitcode:
            raise SystemExit("the neighbor has failed")
        p99_ms, steal = 1000 * delays[len(delays) * 99 // 100], stolen_seconds() - stolen
        print(f"the neighbor {name}: p99 {p99_ms:.2f} ms, {steal / SECONDS:.2f} cores stolen")


if __name__ == "__main__":
    main()
