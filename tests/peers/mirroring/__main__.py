"""Mirrors a real Apache Kafka with SCRAM over TLS and ACLs to three secured nodes.

parts:
  assumptions  the behaviour of Kafka that mirrors rely on
  rights       the ACLs that the mirror's principal needs
  failures     an undone stop, stray records, lost topics and records, and the way back
  migration    live producers, groups and Kafka Streams move, with kill -9 at each step
"""

import argparse
import shutil
import signal
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path

from . import assumptions, failures, rights
from .migration import Migration
from .source import Source
from .steps import say
from .target import Target

PARTS = ["assumptions", "rights", "failures", "migration"]


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "tests/peers/mirroring.sh",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--program", required=True, help="the sordini binary")
    add("--only", nargs="+", choices=PARTS, default=PARTS, metavar="PART", help="default: all")
    add("--kafka-version", default="4.4.0", metavar="V", help="from 3.9.0 on (default: 4.4.0)")
    add("--kafka-brokers", type=int, choices=(1, 2, 3), default=2, help="default: 2")
    text = "set allow.everyone.if.no.acl.found, and leave some topics without ACLs"
    add("--allow-everyone", action="store_true", help=text)
    add("--no-kills", action="store_true", help="a shorter migration, without faults")
    add("--dir", type=Path, help="parent of the run's directory")
    args = parser.parse_args()
    for program in (args.program, "openssl", "javac"):
        if not shutil.which(program):
            parser.error(f"{program} is not an executable file, or is not on the PATH")
    return args


def run_part(part: str, directory: Path, source: Source, kills: bool) -> None:
    if part == "assumptions":
        return assumptions.run(source)
    target = Target(directory / part, source)
    try:
        target.found()
        if part == "migration":
            Migration(directory / part, source, target, kills).run()
        else:
            {"rights": rights, "failures": failures}[part].run(source, target)
        target.nodes.check_directories()
        target.check_logs()
    except Exception:
        if target.nodes.running:
            shown = target.attempt("mirror", "describe")
            print(shown.stdout + shown.stderr, flush=True)
        raise
    finally:
        target.nodes.kill(*target.nodes.running)


def main() -> int:
    args, failed = parse(), []
    directory = Path(tempfile.mkdtemp(prefix="mirroring-", dir=args.dir)).resolve()
    say(f"data and logs in {directory}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    shape = args.kafka_version, args.kafka_brokers, args.allow_everyone
    source = Source(directory / "kafka", args.program, *shape)
    try:
        source.found()
        for part in (part for part in PARTS if part in args.only):
            say(f"== {part}")
            try:
                run_part(part, directory, source, not args.no_kills)
            except Exception:
                traceback.print_exc()
                failed.append(part)
    except subprocess.CalledProcessError as error:
        print(f"FAILED: {' '.join(error.cmd)}: {error.stdout or ''}{error.stderr or ''}")
        return 1
    finally:
        source.kill()
    if failed:
        print(f"FAILED: {', '.join(failed)}; see {directory}")
        return 1
    print("passed")
    shutil.rmtree(directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
