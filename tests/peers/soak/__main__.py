"""Runs three real nodes through kills, link cuts and reassignments, and audits the result.

An idempotent producer writes numbers, a group copies them in transactions, and a consumer group and
a share group read both topics. Nothing may be lost, duplicated, reordered or wrongly visible, no
committed offset may go back, and no record may be delivered after its accept was confirmed. The
seed fixes the sequence of faults; the timing of real processes varies.

--everything runs five secured nodes and a standby instead, with tiering, balance.mode=full,
compaction and Kafka Streams, through kills, hung disks and lost nodes. From 30 minutes on, memory,
descriptors, local disk and metadata must be flat in the run's second half. It needs a JDK, Maven,
cc and a dynamically linked program.
"""

import argparse
import logging
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from failover import ROOT

from .audit import History
from .cluster import Cluster
from .everything.run import everything
from .faults import Cuts, Kills, Reassignments
from .run import WORK, Workloads, await_progress, endure
from .security import Security, secured

FAULTS = {"kills": Kills, "link cuts": Cuts, "reassignments": Reassignments}


def positive(text: str) -> float:
    if not 0 < float(text) < float("inf"):
        raise ValueError(text)
    return float(text)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "tests/peers/soak.sh",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--minutes", type=positive, default=10, help="how long faults go on (default: 10)")
    add("--seed", type=int, default=1, help="of the faults (default: 1)")
    add("--rate", type=positive, help="records per second (default: 200; with --everything, 50)")
    add("--everything", action="store_true", help="five secured nodes with every feature")
    add("--secure", action="store_true", help="SCRAM over TLS, ACLs, and TLS between nodes")
    add("--program", help="the sordini binary (default: build the release)")
    add("--dir", type=Path, default=ROOT / "target", help="parent of the run's directory")
    add("--keep", action="store_true", help="keep data and logs of a run that passes")
    args = parser.parse_args()
    args.rate = args.rate or (50 if args.everything else 200)
    for tool in ("java", "mvn", "cc") if args.everything else ():
        if not shutil.which(tool):
            parser.error(f"--everything needs {tool}")
    if args.program is None:
        subprocess.run(["cargo", "build", "--release", "--locked"], cwd=ROOT, check=True)
        args.program = str(ROOT / "target/release/sordini")
    if not shutil.which(args.program):
        parser.error(f"--program {args.program} is not an executable file")
    return args


def soak(args: argparse.Namespace, cluster: Cluster, history: History) -> None:
    cluster.start()
    cluster.wait_until_whole()
    cluster.provision()
    workloads = Workloads(cluster, history, args.rate, args.seed)
    workloads.start()
    await_progress(history, WORK)
    faults = [kind(name, cluster, history, args.seed) for name, kind in FAULTS.items()]
    endure(history, args.minutes, faults, list(FAULTS), WORK)

    print("waiting for the cluster and the clients to catch up", file=sys.stderr)
    cluster.check_alive()
    cluster.wait_until_whole()
    workloads.finish()
    workloads.audit()
    cluster.check_directories()


def main() -> int:
    args = arguments()
    args.dir.mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(prefix="soak-", dir=args.dir)).resolve()
    print(f"seed {args.seed}, data and logs in {directory}", flush=True)
    layout = "%(asctime)s %(threadName)s: %(message)s"
    logging.basicConfig(filename=directory / "soak.log", level=logging.INFO, format=layout)
    logging.getLogger("kafka").setLevel(logging.CRITICAL)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    security = secured(directory / "tls") if args.secure or args.everything else Security()
    history, cluster = History(), None
    try:
        if args.everything:
            everything(args, directory, security, history)
        else:
            cluster = Cluster(directory, args.program, security)
            soak(args, cluster, history)
    except subprocess.CalledProcessError as error:
        history.violations.append(f"{' '.join(error.cmd)}: {error.stdout}{error.stderr}")
    except (RuntimeError, TimeoutError, subprocess.TimeoutExpired) as error:
        history.violations.append(str(error))
    except KeyboardInterrupt:
        print("interrupted before the audit")
        return 130
    finally:
        if cluster:
            cluster.kill(*cluster.running)
    print(", ".join(f"{count} {what}" for what, count in sorted(history.counts.items())))
    if history.violations:
        print(
            f"FAILED with seed {args.seed}; see {directory}", *history.violations[:20], sep="\n  "
        )
        return 1
    print("passed: nothing lost, duplicated or wrongly visible, and no offset or accept was undone")
    if not args.keep:
        shutil.rmtree(directory)
    return 0


if __name__ == "__main__":
    code = main()
    sys.stdout.flush()
    os._exit(code)  # after a failure, clients may be blocked within librdkafka
