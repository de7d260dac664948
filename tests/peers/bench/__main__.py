"""Runs the plan and writes the report, also after an error or an interruption."""

import shutil
import signal
import subprocess
import sys
import tempfile
from contextlib import nullcontext
from pathlib import Path
from types import FrameType

from . import certificates, machine, plan, preflight, tables, volume
from .errors import BenchError
from .options import Options, parse
from .plot import plot
from .progress import Progress
from .results import Results
from .run import Run

SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def interrupt(number: int, _: FrameType | None) -> None:
    """A second signal must not cut the cleanup short: gigabytes of data would stay."""
    for which in SIGNALS:
        signal.signal(which, signal.SIG_IGN)
    sys.exit(128 + number)


def render(results: Results, directory: Path) -> None:
    (directory / "tables.md").write_text(tables.report(results))
    plot(results, directory)
    for warning in tables.warnings(results):
        print(warning.replace("**", ""), file=sys.stderr)
    print(f"{tables.verdicts(results)}\n\nThe results are in {directory}")


def benchmark(options: Options) -> int:
    stages = plan.stages(options)
    seconds, space = plan.duration(stages), plan.disk_bytes(options, stages)
    minutes = max(1, round(seconds / 60))
    where = "memory" if options.cloud else options.directory
    estimate = f"about {minutes} min and up to {space / 1e9:.0f} GB in {where}"
    if options.plan:
        print(f"{plan.describe(stages)}\nThe run takes {estimate}")
        return 0
    if not options.directory.is_dir():
        raise BenchError(f"--dir {options.directory} is not a directory; create it")
    if (options.out / "results.json").exists():
        raise BenchError(f"{options.out} holds the results of another run; choose another --out")
    program, client = preflight.programs(options)
    if not options.cloud:
        machine.check_disk(options.directory, space)
    results = preflight.empty_results(options, program, client)
    (options.out / "logs").mkdir(parents=True, exist_ok=True)
    print(f"The run takes {estimate}; results go to {options.out}", file=sys.stderr)
    progress = Progress(seconds)
    scratch = Path(tempfile.mkdtemp(prefix="bench-data-", dir=options.directory))
    try:
        certificates.make(scratch)
        run = Run(options, program, client, scratch, results, progress)
        run.disk.mkdir()
        with volume.mounted(run.disk) if options.cloud else nullcontext():
            for stage in stages:
                plan.execute(run, stage)
        results.is_complete = True
    finally:
        shutil.rmtree(scratch, ignore_errors=True)
        progress.close()
        results.save(options.out / "results.json")
        render(results, options.out)
    return int(any(one.error for one in results.measurements))


def main() -> int:
    options = parse()
    for which in SIGNALS:
        # Under nohup, SIGHUP stays ignored.
        if which != signal.SIGHUP or signal.getsignal(which) != signal.SIG_IGN:
            signal.signal(which, interrupt)
    try:
        if options.render:
            render(Results.load(options.render), options.render.parent)
            return 0
        return benchmark(options)
    except (BenchError, OSError, subprocess.CalledProcessError) as error:
        print(f"bench.sh: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
