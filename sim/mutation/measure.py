"""Measures the swarm with generated mutants (docs/internals/testing.md). Start it through run.sh.

One build has a random sample of mutants. A baseline notes which of them each seed reaches, and
counts the executed lines. Each mutant then runs only on seeds that reach it.
"""

import argparse
import json
import os
import random
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import astuple
from pathlib import Path

import lines
from generate import Mutant
from instrument import HERE, ROOT, Tree
from runs import Run, Runs
from search import Search
from survivors import Survivors
from tqdm import tqdm

# The build has so many times the sample, since not all mutants are reached.
SURPLUS = 1.6
STEP = 8


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("numbers", nargs="*", type=int, help="mutants to try; default: a sample")
    add("--sample", type=int, default=100, help="how many reached mutants to try")
    add("--survivors", action="store_true", help="try the work list again")
    add("--seed", type=int, default=0, help="first seed; also draws the sample")
    add("--seconds", type=float, default=180, help="CPU time of the baseline")
    add("--runs", type=int, help="seeds of the baseline, instead of --seconds")
    add("--limit", type=float, default=10, help="CPU time for each mutant")
    add("--coverage", action="store_true", help="print the line coverage of the baseline")
    add("--resume", action="store_true", help="keep the last build, though the source has changed")
    add("--jobs", type=int, default=os.cpu_count(), help="parallel runs")
    add("--work", type=Path, default=ROOT / "target/mutation", help="directory")
    return parser.parse_args()


def work_list(mutants: list[Mutant]) -> Survivors:
    return Survivors(HERE / "survivors.tsv", [(one.path, one.change) for one in mutants])


def build(args: argparse.Namespace, work: Path) -> tuple[list[Mutant], list[int]]:
    """Returns all possible mutants, and the numbers of those in the build, in random order."""
    saved = work / "build.json"
    if args.resume:
        if not saved.exists():
            sys.exit(f"{work} has no finished build: leave out --resume")
        rows, built = json.loads(saved.read_text())
        return [Mutant(*row) for row in rows], built
    tree = Tree()
    numbers = range(len(tree.mutants))
    if any(number not in numbers for number in args.numbers):
        sys.exit(f"mutants have the numbers 0 to {numbers[-1]}")
    size = min(int(args.sample * SURPLUS), len(numbers))
    chosen = args.numbers or random.Random(args.seed).sample(numbers, size)
    if args.survivors:
        listed = work_list(tree.mutants).entries
        chosen = [n for n, one in enumerate(tree.mutants) if (one.path, one.change) in listed]
    saved.unlink(missing_ok=True)
    built = tree.build(work, chosen, args.jobs)
    saved.write_text(json.dumps([[astuple(one) for one in tree.mutants], built]))
    return tree.mutants, built


def baseline(args: argparse.Namespace, runs: Runs, pool: ThreadPoolExecutor) -> list[Run]:
    done: list[Run] = []
    used, total = 0.0, args.runs or args.seconds
    with tqdm(desc="baseline", total=total, unit_scale=True, disable=None) as bar:
        while used < total:
            first, step = args.seed + len(done), max(STEP, 2 * args.jobs)
            count = args.runs or step
            for run in pool.map(runs.get, range(first, first + count)):
                if run.check:
                    tqdm.write(f"seed {run.seed} fails without a mutant ({run.check}): skipped")
                done.append(run)
                used += (cost := 1 if args.runs else run.cpu_s)
                bar.update(cost)
    return done


def sample(numbers: list[int], base: list[Run], size: int) -> list[Search]:
    """The first of these mutants, until so many of them are reached."""
    searches: list[Search] = []
    for number in numbers:
        if size > 0:
            searches.append(Search.begin(number, base))
            size -= bool(searches[-1].left)
    return searches


def main() -> None:
    args = arguments()
    work, tools = args.work.resolve(), lines.find_tools() if args.coverage else None
    mutants, built = build(args, work)
    runs, survivors = Runs(work), work_list(mutants)
    verdicts: Counter[str] = Counter()
    with ThreadPoolExecutor(args.jobs) as pool:
        base = baseline(args, runs, pool)
        print(f"{len(base)} seeds; the build has {len(built)} of {len(mutants)} mutants")
        if tools:
            lines.report(tools, work)
        numbers = [number for number in built if not args.numbers or number in args.numbers]
        size = len(numbers) if args.numbers or args.survivors else args.sample
        searches = sample(numbers, base, size)
        ended = pool.map(lambda search: search.advance(runs.get, args.limit), searches)
        for search, _ in zip(tqdm(searches, "mutants", disable=None), ended, strict=True):
            (verdict, how), one = search.verdict(), mutants[search.mutant]
            verdicts[verdict] += 1
            survivors.record((one.path, one.change), None if search.failure else how or verdict)
            tqdm.write(f"{search.mutant}\t{verdict}\t{how}\t{one.path}:{one.line}\t{one.change}")
    print(", ".join(f"{count} {verdict}" for verdict, count in verdicts.most_common()))
    if args.coverage and (failed := [run.seed for run in base if run.check]):
        sys.exit(f"these seeds fail without a mutant: {failed}")


if __name__ == "__main__":
    main()
