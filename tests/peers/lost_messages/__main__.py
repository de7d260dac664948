"""Real clients against lost messages.

A cell is LIBRARY/WORKLOAD/API/DIRECTION, such as java/consumer/OffsetFetch/response. Its members
join and leave while a proxy loses requests or responses of that API, and work must resume within
30 s. A clean run of each workload shows which APIs it sends. Cells that fail are repeated on Apache
Kafka, unless expected.txt lists them as a client's own fault.
"""

import argparse
import asyncio
import shutil
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

from tqdm import tqdm

from .cell import Cell, Result
from .lab import make_broker, open_lab
from .libraries import INSTALLED, WORKLOADS

TARGET = INSTALLED.parent


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="lost_messages.sh",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("cells", nargs="*", default=["*"], help="such as java, '*/share' or '*/*/Fetch/request'")
    add("--program", type=Path, default=TARGET / "quick" / "sordini", help="default: %(default)s")
    add("--kafka", action="store_true", help="run the cells on Kafka instead")
    add("--no-repeat", action="store_true", help="do not repeat failed cells on Kafka")
    add("--jars", type=Path, default=INSTALLED / "kafka", help="Kafka's jars; fetched if missing")
    add("--attempts", type=int, default=1, help="runs of each cell, since some hangs are races")
    add("--jobs", type=int, default=16, help="cells at a time (default: %(default)s)")
    add("--port", type=int, default=19700, help="the first of three ports (default: %(default)s)")
    arguments = parser.parse_args()
    if min(arguments.jobs, arguments.attempts) < 1:
        parser.error("--jobs and --attempts must be at least 1")
    if not arguments.kafka and not arguments.program.is_file():
        parser.error(f"{arguments.program} does not exist; run `cargo build --profile quick`")
    return arguments


def report(logs: Path, broker: str, cell: Cell, result: Result) -> None:
    if result.failure:
        trace = logs / f"{broker}-{str(cell).replace('/', '-')}-{cell.attempt}.txt"
        trace.write_text("\n".join([*result.tap.trace, result.failure, ""]))
        verdict = "failed as expected" if cell.may_fail else "FAILED"
        tqdm.write(f"{cell} {verdict} on {broker}: {result.failure}")


def print_table(results: dict[Cell, Result]) -> None:
    heads = ["APIs", "cells", "losses", "passed", "lost leave", "no loss", "expected", "failed"]
    rows = [["library", "workload", *heads, "slowest"]]
    groups = sorted({(cell.library, cell.workload) for cell in results if cell.api})
    for group in [*groups, ("all", "")]:
        own = {
            cell: result
            for cell, result in results.items()
            if cell.api and group in [(cell.library, cell.workload), ("all", "")]
        }
        failed = [cell for cell, result in own.items() if result.failure]
        passed = [r for r in own.values() if not r.failure and r.tap.losses]
        counts = [
            len({cell.api for cell in own}),
            len(own),
            sum(len(result.tap.losses) for result in own.values()),
            len(passed),
            sum(result.has_lost_leave for result in passed),
            len(own) - len(passed) - len(failed),
            sum(cell.may_fail for cell in failed),
            sum(not cell.may_fail for cell in failed),
        ]
        slowest = max((result.seconds for result in passed), default=0)
        rows.append([*group, *map(str, counts), f"{slowest:.1f} s"])
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        aligned = [(str.ljust if n < 2 else str.rjust)(x, widths[n]) for n, x in enumerate(row)]
        print("  ".join(aligned))
    print("lost leave: passed after the session timeout of a member whose leave was lost")
    print("no loss: this time the clients did not send the API")


async def run_matrix(arguments: argparse.Namespace, scratch: Path, logs: Path) -> bool:
    clean = [Cell(name, workload) for name, own in WORKLOADS.items() for workload in own]
    clean = [cell for cell in clean if cell.matches(arguments.cells)]
    if not clean:
        sys.exit(f"no cell matches; the libraries and workloads are {WORKLOADS}")
    program = None if arguments.kafka else arguments.program.resolve()
    broker = make_broker(program, arguments.jars.resolve(), scratch, arguments.port)
    tell = partial(report, logs, broker.name)
    async with open_lab(broker, {cell.library for cell in clean}, logs, arguments.jobs) as lab:
        results = await lab.run("clean runs", clean, tell)
        cells = [
            Cell(cell.library, cell.workload, api, direction, attempt + 1)
            for cell, result in results.items()
            if not result.failure
            for api in result.tap.apis
            for direction in ("request", "response")
            for attempt in range(arguments.attempts)
        ]
        cells = [cell for cell in cells if cell.matches(arguments.cells)]
        # In this order, the expensive workloads do not all run at once.
        cells.sort(key=lambda cell: (cell.api, cell.direction, cell))
        results |= await lab.run(broker.name, cells, tell)
    print_table(results)
    failed = [cell for cell, result in results.items() if result.failure and not cell.may_fail]
    if not cells and not failed:
        sys.exit("no cell matches: these workloads do not send such an API")
    if failed and program and not arguments.no_repeat:
        kafka = make_broker(None, arguments.jars.resolve(), scratch, arguments.port)
        async with open_lab(kafka, {cell.library for cell in failed}, logs, arguments.jobs) as lab:
            repeated = await lab.run(kafka.name, failed, partial(report, logs, kafka.name))
        for cell, result in repeated.items():
            print(f"{cell} {'also fails' if result.failure else 'passes'} on Kafka")
    return not failed


def main() -> None:
    arguments, began, logs = parse_arguments(), time.monotonic(), INSTALLED / "logs"
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True)
    with tempfile.TemporaryDirectory(dir=logs) as scratch:
        try:
            has_passed = asyncio.run(run_matrix(arguments, Path(scratch), logs))
        finally:
            for log in Path(scratch).glob("*.log"):
                shutil.move(log, logs)
    took = tqdm.format_interval(time.monotonic() - began)
    print(f"{'passed' if has_passed else 'FAILED'} in {took}; logs and traces are in {logs}")
    sys.exit(not has_passed)


main()
