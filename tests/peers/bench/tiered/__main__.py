"""Measures tiered storage against SeaweedFS on this machine, and prints a Markdown table."""

import sys
from argparse import ArgumentDefaultsHelpFormatter, ArgumentParser, Namespace
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from ..errors import BenchError
from .figures import Figures
from .store import Store

TARGET = Path(__file__).resolve().parents[4] / "target"
PARTS = {
    "producers": Figures.producers,
    "consumers": Figures.consumers,
    "replacement": Figures.replacement,
}


def parse() -> Namespace:
    parser = ArgumentParser(
        "bench.sh tiered", description=__doc__, formatter_class=ArgumentDefaultsHelpFormatter
    )
    add = parser.add_argument
    add("--program", type=Path, default=TARGET / "release/sordini", help="the build to measure")
    add("--only", nargs="+", choices=PARTS, default=list(PARTS), help="the parts to run")
    add("--seconds", type=float, default=4, help="of each measurement of a rate")
    add("--rounds", type=int, default=3, help="measurements, of which the median counts")
    add("--history", type=int, default=1024, metavar="MIB", help="for consumers and replacement")
    add("--budget", type=int, default=512, metavar="MIB", help="memory.budget.bytes")
    add("--dir", type=Path, default=TARGET, help="for the nodes' data")
    add("--store-dir", type=Path, default=TARGET, help="for the store's data; best another disk")
    add("--unsigned", action="store_true", help="upload without SHA-256, as over HTTPS")
    options = parser.parse_args()
    if min(options.seconds, options.rounds, options.history) <= 0:
        parser.error("--seconds, --rounds and --history must be positive")
    if not options.program.is_file():
        parser.error(f"{options.program} is missing: run `cargo build --release`, or use --program")
    options.program = options.program.resolve()
    return options


def measure(options: Namespace, stack: ExitStack) -> None:
    scratch, of_store = (
        Path(stack.enter_context(TemporaryDirectory(prefix="tiered-", dir=parent)))
        for parent in (options.dir, options.store_dir)
    )
    store = Store(of_store)
    stack.callback(store.kill)
    store.wait_until_ready()
    figures = Figures(options, scratch, store)
    print("| figure | median (rounds) |\n|---|---|")
    try:
        for part in [*(PARTS[name] for name in options.only), Figures.memory]:
            for what, value in part(figures):
                print(f"| {what} | {value} |", flush=True)
    except BenchError:
        for log in sorted(scratch.glob("*.log")):
            print(f"{log.name}: {log.read_text()[-1000:]}", file=sys.stderr)
        raise


if __name__ == "__main__":
    try:
        with ExitStack() as cleanup:
            measure(parse(), cleanup)
    except (BenchError, OSError) as error:
        sys.exit(f"error: {error}")
