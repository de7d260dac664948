#!/usr/bin/env python3
"""Explores the order service with each bug and without any, and prints a table.

Exits with 1 unless each bug passes without faults, is found within 50 seeds and shrinks to at most
two faults, the report names the bugs that it knows, and the correct version passes all its seeds
without being accused of one. It uses the Python package of this checkout and the program in
SORDINI_BINARY.
"""

import argparse
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
# Each bug, and what the test must say about it.
BUGS = {
    "commit-first": "confirmed, but never billed",
    "no-idempotence": "billed twice",
    "stale-batch": "billed twice",
    "ignore-errors": "confirmed, but never billed",
    "read-uncommitted": "billed twice",
    "reset-latest": "confirmed, but never billed",
}
# The bugs that the report must name.
KINDS = {
    "commit-first": "offsets committed past unprocessed records",
    "no-idempotence": "duplicates from a producer without idempotence",
    "stale-batch": "records processed twice despite transactions",
    "ignore-errors": "a failed write was never retried",
    "read-uncommitted": "read_uncommitted on a transactional topic",
    "reset-latest": "records skipped by auto.offset.reset=latest",
}
BUG_SEEDS = 50
FAULTS_MAX = 2
SEEDS_PER_JOB = 25
ROW = "{:<18}{:<16}{:<12}{:<8}{:<12}{}"


def pytest(output: Path, name: str, bug: str, *options: str) -> tuple[bool, str]:
    """Runs the test. Returns whether it passed, and its output, which is also saved."""
    environment = os.environ | {
        "ORDERS_BUG": bug,
        "PYTHONPATH": str(ROOT / "clients/python"),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }
    command = [sys.executable, "-m", "pytest", "-p", "sordini.pytest_plugin"]
    command += ["-p", "no:cacheprovider", f"--sordini-output={output / name}", *options]
    done = subprocess.run(
        command, cwd=HERE, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    )
    (output / f"{name}.log").write_bytes(done.stdout)
    return done.returncode == 0, done.stdout.decode(errors="replace")


def find_bug(output: Path, bug: str) -> tuple[bool, str]:
    """Whether exploration, and only exploration, finds the bug, and its row of the table."""
    is_hidden, _ = pytest(output, f"{bug}-plain", bug)
    _, text = pytest(output, bug, bug, f"--sordini-seeds={BUG_SEEDS}")
    pattern = r"seed (\d+), shrunk to (\d+) fault.*?Reproduced in (\d+ of \d+).*?AssertionError: "
    found = re.search(pattern + BUGS[bug], text, re.DOTALL)
    columns = found.groups() if found else ("not found", "", "")
    is_expected = is_hidden and found is not None and int(found[2]) <= FAULTS_MAX
    is_named = bug in KINDS and f"Likely bug: {KINDS[bug]}" in text
    row = ROW.format(bug, "passes" if is_hidden else "FAILS", *columns, "yes" if is_named else "no")
    return is_expected and is_named == (bug in KINDS), row


def check_correct(output: Path, seeds: range) -> tuple[bool, str]:
    """Whether the correct version passes these seeds, and a line that says so."""
    options = f"--sordini-seed={seeds[0]}", f"--sordini-seeds={len(seeds)}"
    passed, text = pytest(output, f"correct-{seeds[0]}", "", *options)
    summary = re.search(r"passed \d+ runs?, in which .*", text)
    result = summary[0] if passed and summary else "FAILED"
    return passed, f"correct version, seeds {seeds[0]} to {seeds[-1]}: {result}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bugs", nargs="*", choices=BUGS, default=list(BUGS), help="default: all")
    parser.add_argument("--seeds", type=int, default=200, help="seeds for the correct version")
    parser.add_argument("--first", type=int, default=1, help="the first of these seeds")
    parser.add_argument("--jobs", type=int, default=4, help="explorations at a time")
    parser.add_argument("--output", type=Path, default=ROOT / "target/orders", help="for the logs")
    args = parser.parse_args()
    output = args.output.resolve()
    output.mkdir(parents=True, exist_ok=True)
    binary = os.environ.get("SORDINI_BINARY") or ROOT / "target/release/sordini"
    os.environ["SORDINI_BINARY"] = str(Path(binary).resolve())

    seeds = range(args.first, args.first + args.seeds)
    shares = [seeds[at : at + SEEDS_PER_JOB] for at in range(0, len(seeds), SEEDS_PER_JOB)]
    with ThreadPoolExecutor(args.jobs) as pool:
        jobs = [pool.submit(find_bug, output, bug) for bug in args.bugs]
        jobs += [pool.submit(check_correct, output, share) for share in shares]
        print(ROW.format("bug", "without faults", "first seed", "faults", "reproduced", "named"))
        for job in jobs:
            print(job.result()[1], flush=True)
    print(f"Logs, faults files and timelines: {output}")
    return 0 if all(job.result()[0] for job in jobs) else 1


if __name__ == "__main__":
    sys.exit(main())
