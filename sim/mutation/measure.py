"""Measures the swarm with generated mutants (docs/internals/testing.md). Start it through run.sh.

Each build has all mutants. A baseline notes which of them each seed reaches. A seed that does not
reach a mutant runs the same with it, so it is skipped, and only its CPU time is counted. Seeds run
in a release build, but for a share that has assertions, at half the speed.
"""

import argparse
import json
import os
import random
import re
import subprocess
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path

from generate import Mutant, Rewriter
from survivors import Survivors
from tqdm import tqdm

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
SUBJECTS = ["log/src", "raft/src", "src"]
OPTIMIZED = ["btree", "core", "log", "raft", "sim", "sim-disk", "wire"]
# One seed in so many runs with assertions.
ASSERTED_ONE_IN = 4


@dataclass
class Run:
    """One seed of the swarm."""

    seed: int
    cpu_s: float
    check: str | None
    trace: str
    reached: list[int]


def build(work: Path) -> list[Mutant]:
    """Builds a copy of the working tree with all mutants."""
    mutants: list[Mutant] = []
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    for name in sorted(subprocess.check_output(listing, cwd=ROOT, text=True).split("\0")):
        if not (ROOT / name).is_file():
            continue
        content = (ROOT / name).read_bytes()
        is_subject = any(name.startswith(f"core/{subject}/") for subject in SUBJECTS)
        if is_subject and name.endswith(".rs") and not re.search("test|/compat", name):
            content = Rewriter(name, content, mutants).rewrite().encode()
        elif name == "core/mutant/src/lib.rs":
            content += b"pub mod generated {\n" + (HERE / "switch.rs").read_bytes() + b"}\n"
        copy = work / "source" / name
        # An unchanged file keeps its time, so that cargo does not rebuild it.
        if not copy.exists() or copy.read_bytes() != content:
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(content)
    asserted = [f"--config=profile.dev.package.sordini-{name}.opt-level=2" for name in OPTIMIZED]
    options = ["--no-default-features", "--features=sim", f"--target-dir={work / 'target'}"]
    environment = os.environ | {"RUSTFLAGS": "--cap-lints=allow"}
    for profile in (["--release"], asserted):
        command = ["cargo", "build", *profile, *options]
        subprocess.run(command, cwd=work / "source", env=environment, check=True)
    return mutants


def program_for(work: Path, seed: int) -> Path:
    return work / "target" / ("release" if seed % ASSERTED_ONE_IN else "debug") / "sordini"


def run(work: Path, seed: int, mutant: int | None) -> Run:
    with tempfile.NamedTemporaryFile("r") as reached:
        switch = {"SORDINI_REACHED": reached.name}
        if mutant is not None:
            switch = {"SORDINI_GENERATED": str(mutant), "SORDINI_HANG_SECONDS": "5"}
        process = subprocess.Popen(
            [program_for(work, seed), "sim", "swarm", f"--seeds={seed}..{seed + 1}"],
            env=os.environ | switch,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        assert process.stdout is not None
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
        failure = re.search(r"FAILED seed \d+ at \d+ ms: (\w+)", output)
        check = failure[1] if failure else "an abnormal exit" if status else None
        trace = "".join(re.findall(r"hash (\w+)", output))
        return Run(seed, usage.ru_utime + usage.ru_stime, check, trace, [*map(int, reached)])


def baseline(work: Path, first: int, budget_s: float, pool: ThreadPoolExecutor) -> list[Run]:
    """The seeds that the swarm runs within the budget; cached until the build changes."""
    cache, program = work / f"baseline-{first}-{budget_s:g}.json", work / "target/debug/sordini"
    if cache.exists() and cache.stat().st_mtime > program.stat().st_mtime:
        return [Run(**fields) for fields in json.loads(cache.read_text())]
    runs: list[Run] = []
    with tqdm(desc="baseline", total=budget_s, unit="CPU s", unit_scale=True, disable=None) as bar:
        while sum(one.cpu_s for one in runs) < budget_s:
            seeds = range(first + len(runs), first + len(runs) + 8)
            for one in pool.map(lambda seed: run(work, seed, None), seeds):
                if one.check:
                    tqdm.write(f"seed {one.seed} fails without a mutant ({one.check}): skipped")
                    one.check, one.reached = None, []
                runs.append(one)
                bar.update(one.cpu_s)
    cache.write_text(json.dumps([asdict(one) for one in runs]))
    return runs


def hunt(work: Path, mutant: int, runs: list[Run], budget_s: float) -> tuple[str, str]:
    """The verdict on a mutant, and its details."""
    cpu_s, changed = 0.0, 0
    for base in runs:
        if cpu_s >= budget_s:
            break
        one = run(work, base.seed, mutant) if mutant in base.reached else base
        cpu_s += one.cpu_s
        changed += one.trace != base.trace
        if one.check:
            return "found", f"{one.check}, seed {one.seed}, {cpu_s:.1f} s"
    if not any(mutant in base.reached for base in runs):
        return "not reached", ""
    return "survived", f"changed {changed} runs in {cpu_s:.0f} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("numbers", nargs="*", type=int, help="mutants to try; default: a sample")
    parser.add_argument("--sample", type=int, default=100, help="size of the sample")
    parser.add_argument("--survivors", action="store_true", help="try the work list again")
    parser.add_argument("--seed", type=int, default=0, help="first seed; also draws the sample")
    parser.add_argument("--seconds", type=float, default=180, help="CPU time of the baseline")
    parser.add_argument("--limit", type=float, help="CPU time for each mutant; default: the same")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="parallel runs")
    parser.add_argument("--work", type=Path, default=ROOT / "target/mutation", help="directory")
    args = parser.parse_args()
    work, budget_s = args.work.resolve(), args.limit or args.seconds
    mutants = build(work)
    if any(not 0 <= number < len(mutants) for number in args.numbers):
        parser.error(f"mutants have the numbers 0 to {len(mutants) - 1}")
    keys = [(mutant.path, mutant.change) for mutant in mutants]
    survivors = Survivors(HERE / "survivors.tsv", keys)
    with ThreadPoolExecutor(args.jobs) as pool:
        runs = baseline(work, args.seed, args.seconds, pool)
        reached = sorted({number for one in runs for number in one.reached})
        print(f"{len(runs)} seeds reach {len(reached)} of {len(mutants)} mutants", flush=True)
        size = min(args.sample, len(reached))
        sample = args.numbers or sorted(random.Random(args.seed).sample(reached, size))
        if args.survivors:
            sample = [number for number, key in enumerate(keys) if key in survivors.entries]
        hunts = pool.map(lambda number: hunt(work, number, runs, budget_s), sample)
        verdicts: Counter[str] = Counter()
        for number, (verdict, how) in zip(tqdm(sample, disable=None), hunts, strict=True):
            mutant = mutants[number]
            verdicts[verdict] += 1
            survivors.record(keys[number], None if verdict == "found" else how or verdict)
            tqdm.write(f"{number}\t{verdict}\t{how}\t{mutant.path}:{mutant.line}\t{mutant.change}")
    print(", ".join(f"{count} {verdict}" for verdict, count in verdicts.most_common()))


if __name__ == "__main__":
    main()
