"""Mirrors a real Apache Kafka with SCRAM over TLS and ACLs to three secured nodes.

parts:
  assumptions  the behaviour of Kafka that mirrors rely on
  rights       the ACLs that the mirror's principal needs
  failures     an undone stop, stray records, lost topics and records, and the way back
  migration    live producers, groups and Kafka Streams move, with kill -9 at each step
  running      Java and librdkafka clients move without a restart
  scale        the rate and memory of a first copy; needs an optimized build and 8 GB of disk
"""

import argparse
import shutil
import signal
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path

from . import assumptions, failures, rights, running, scale
from .migration import Migration
from .source import LATEST, Source
from .steps import say
from .target import Target

PARTS = ["assumptions", "rights", "failures", "migration", "running", "scale"]


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "tests/peers/mirroring.sh",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--program", required=True, help="the sordini binary")
    text = "default: all but scale"
    add("--only", nargs="+", choices=PARTS, default=PARTS[:-1], metavar="PART", help=text)
    text = f"from 2.4.0 on, with ZooKeeper before 3.9 (default: {LATEST})"
    add("--kafka-version", default=LATEST, metavar="V", help=text)
    add("--kafka-brokers", type=int, choices=(1, 2, 3), default=2, help="default: 2")
    text = "set allow.everyone.if.no.acl.found, and leave some topics without ACLs"
    add("--allow-everyone", action="store_true", help=text)
    add("--no-kills", action="store_true", help="a shorter migration, without faults")
    add("--partitions", type=int, default=2000, help="of the part scale (default: 2000)")
    add("--dir", type=Path, help="parent of the run's directory")
    args = parser.parse_args()
    for program in (args.program, "openssl", "javac"):
        if not shutil.which(program):
            parser.error(f"{program} is not an executable file, or is not on the PATH")
    return args


def run_part(part: str, directory: Path, source: Source, args: argparse.Namespace) -> None:
    if part == "assumptions":
        return assumptions.run(source)
    target = Target(directory / part, source)
    try:
        target.found()
        if part == "migration":
            Migration(directory / part, source, target, not args.no_kills).run()
        elif part == "scale":
            scale.run(source, target, args.partitions)
        else:
            {"rights": rights, "failures": failures, "running": running}[part].run(source, target)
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
                run_part(part, directory, source, args)
            except Exception:
                traceback.print_exc()
                failed.append(part)
    except subprocess.CalledProcessError as error:
        print(f"FAILED: {' '.join(error.cmd)}: {error.stdout or ''}{error.stderr or ''}")
        return 1
    finally:
        source.close()
    if failed:
        print(f"FAILED: {', '.join(failed)}; see {directory}")
        return 1
    print("passed")
    shutil.rmtree(directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
