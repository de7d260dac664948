"""Measures how long clients cannot write when one of three real nodes fails.

Kafka's Java producer, set to retry at once, and librdkafka, with its defaults and idempotence, each
send a record to six partitions every 10 ms. A pause is a time in which some partition acknowledged
nothing. The exit status is 1 if a write failed or was lost, or if a part broke off; a missed target
is only marked. Needs a JDK and Maven. Disk and network faults need root, iproute2 and nftables.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from brokers import fetch_kafka
from confluent_kafka import KafkaException
from failover import ROOT
from tqdm import tqdm

from . import failures, machine, report, scale
from .cluster import PORTS, Setup, ports_in_use
from .failures import Outcome
from .load import compile_java
from .report import Heading, Result

JARS = ROOT / "target" / "kafka"
ERRORS = (RuntimeError, OSError, subprocess.SubprocessError, KafkaException)


class Part(NamedTuple):
    run: Callable[[Setup], Result]
    heading: Heading
    needs_root: bool = False
    runs_on_kafka: bool = False


PARTS = {
    "restart": Part(failures.restart, Heading("rolling restart", 0.1), runs_on_kafka=True),
    "kill": Part(failures.kill, Heading("`kill -9`", 0.5), runs_on_kafka=True),
    "full-disk": Part(failures.full_disk, Heading("full disk", 2), needs_root=True),
    "frozen-disk": Part(failures.frozen_disk, Heading("frozen disk", 10), needs_root=True),
    "network": Part(failures.network, Heading("healed network", 3), needs_root=True),
    "address": Part(failures.address, Heading("new address", 3), needs_root=True),
    "partitions": Part(scale.partitions, Heading("{:,} partitions", 3)),
    "starved": Part(scale.starved, Heading("{:,} partitions, 0.1 cores", None)),
}


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("tests/peers/failover.sh", description=__doc__)
    add = parser.add_argument
    add("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)} (default: all)")
    add("--kafka", action="store_true", help="also run restart and kill on Apache Kafka")
    add("--rounds", type=int, default=3, help="of kill, each node in turn (default: 3)")
    add("--partitions", type=int, default=10_000, help="of the last two parts (default: 10000)")
    add("--program", help="the sordini binary (default: build the release)")
    add("--port", type=int, default=29_400, help=f"the first of {PORTS} (default: 29400)")
    add("--dir", type=Path, default=ROOT / "target", help="parent of the run's directory")
    add("--keep", action="store_true", help="keep data and logs of a run that passes")
    args = parser.parse_args()
    args.parts = list(dict.fromkeys(args.parts or PARTS))
    if unknown := [name for name in args.parts if name not in PARTS]:
        parser.error(f"unknown part {unknown[0]}: choose from {', '.join(PARTS)}")
    if args.rounds < 1 or args.partitions < 3:
        parser.error("--rounds must be at least 1, and --partitions at least 3")
    if not 1024 <= args.port <= 65536 - PORTS:
        parser.error(f"--port must be between 1024 and {65536 - PORTS}")
    if used := ports_in_use(args.port):
        parser.error(f"port {used[0]} is in use: choose another range with --port")
    if missing := [tool for tool in ("java", "javac", "mvn") if not shutil.which(tool)]:
        parser.error(f"{missing[0]} is not installed")
    if args.program is None:
        subprocess.run(["cargo", "build", "--release", "--locked"], cwd=ROOT, check=True)
        args.program = str(ROOT / "target/release/sordini")
    if not shutil.which(args.program):
        parser.error(f"--program {args.program} is not an executable file")
    return args


def run(part: Part, setup: Setup, problems: list[str]) -> Result:
    setup.directory.mkdir()
    os.sync()  # what the previous part left must not be written back during this one
    try:
        result = part.run(setup)
    except machine.UnavailableError as reason:
        return f"skipped: {reason}"
    except ERRORS as error:
        problems.append(f"{setup.directory.name}: {error} {getattr(error, 'stderr', None) or ''}")
        return "broke off"
    if isinstance(result, Outcome):
        for tally in result.tallies.values():
            problems += [f"{setup.directory.name}: {problem}" for problem in tally.problems]
    return result


def benchmark(args: argparse.Namespace, directory: Path, problems: list[str]) -> str:
    """Runs the parts, and returns the table."""
    not_isolated = None
    if any(PARTS[name].needs_root for name in args.parts):
        try:
            machine.isolate()
        except machine.UnavailableError as reason:
            not_isolated = f"skipped: {reason}"
    runs = [(name, False) for name in args.parts]
    runs += [(name, True) for name in args.parts if args.kafka and PARTS[name].runs_on_kafka]
    headings = {
        name: Heading(part.heading.title.format(args.partitions), part.heading.target)
        for name, part in PARTS.items()
    }
    results: dict[tuple[str, bool], Result] = {}
    layout = "{desc} {n}/{total} |{bar:16}| {elapsed}{postfix}"
    with tqdm(total=len(runs), bar_format=layout, disable=None) as progress:
        for name, is_kafka in runs:
            part, label = PARTS[name], f"kafka-{name}" if is_kafka else name
            progress.set_description_str(label)
            setup = Setup(
                directory=directory / label,
                program=args.program,
                port=args.port,
                classes=directory,
                jars=JARS,
                rounds=args.rounds,
                partitions=args.partitions,
                is_kafka=is_kafka,
                announce=progress.set_postfix_str,
            )
            start = time.monotonic()
            if part.needs_root and not_isolated:
                results[name, is_kafka] = not_isolated
            else:
                results[name, is_kafka] = run(part, setup, problems)
            heading = headings[name]._replace(target=None) if is_kafka else headings[name]
            rows = report.rows(heading, results[name, is_kafka], None)
            figures = "; ".join(cell for row in rows for cell in row[2:] if cell)
            took = time.monotonic() - start
            line = f"[{len(results)}/{len(runs)}] {label} took {took:.0f} s: {figures}"
            progress.write(line, sys.stderr)
            progress.update()
    return report.table(
        [
            row
            for name in args.parts
            for row in report.rows(headings[name], results[name, False], results.get((name, True)))
        ]
    )


def main() -> int:
    args = arguments()
    fetch_kafka(JARS)
    args.dir.mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(prefix="failover-", dir=args.dir)).resolve()
    print(f"data and logs in {directory}", file=sys.stderr)
    compile_java(JARS, directory)
    for ending in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(ending, signal.default_int_handler)
    problems: list[str] = []
    load = os.getloadavg()[0]
    try:
        print(f"\n{benchmark(args, directory, problems)}\n")
    except KeyboardInterrupt:
        print("interrupted", *problems, sep="\n  ", file=sys.stderr)
        return 130
    print(f"{os.cpu_count()} cores, load average {load:.1f} before the run")
    if problems:
        print(f"FAILED; see {directory}", *problems, sep="\n  ")
        return 1
    print("passed: no part broke off, and no write failed or was lost")
    if not args.keep:
        shutil.rmtree(directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
