"""Follows docs/runbook.md on real nodes, while a real Prometheus evaluates package/alerts.yml.

The load is that of the soak test: an idempotent producer, a group that copies its records in
transactions, and a consumer group and a share group that read both topics. Until the disks are
destroyed, nothing may be lost or duplicated. After the restore, all that was acknowledged before
the backup must be there, and the copiers must complete their work exactly once.
"""

import argparse
import logging
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from failover import ROOT
from soak.audit import COPIES, NUMBERS, PARTITIONS, History, Logs, report
from soak.clients import Copier, read_logs
from soak.run import WORK, Workloads, await_progress, stop, wait
from soak.security import Security, secured

from . import steps
from .cluster import Cluster
from .prometheus import Prometheus

RATE = 100
Step = Callable[[Cluster, Prometheus], None]
BEFORE_THE_LAST_BACKUP: list[Step] = [
    steps.grow,
    steps.rebalance,
    steps.back_up,
    steps.decommission,
    steps.restart_in_turn,
    steps.lose_a_node,
    steps.lose_the_majority,
]


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("tests/peers/runbook.sh", description=__doc__)
    add = parser.add_argument
    add("--secure", action="store_true", help="SCRAM over TLS, ACLs, and TLS between nodes")
    add("--program", help="the sordini binary (default: build the release)")
    add("--prometheus", default="prometheus", help="its binary (default: on the PATH)")
    add("--dir", type=Path, default=ROOT / "target", help="parent of the run's directory")
    args = parser.parse_args()
    if not shutil.which(args.prometheus):
        parser.error(f"{args.prometheus} is not installed: install the package prometheus")
    if args.program is None:
        subprocess.run(["cargo", "build", "--release", "--locked"], cwd=ROOT, check=True)
        args.program = str(ROOT / "target/release/sordini")
    if not shutil.which(args.program):
        parser.error(f"--program {args.program} is not an executable file")
    return args


def take(step: Step, cluster: Cluster, prometheus: Prometheus) -> None:
    print(time.strftime("%X"), step.__doc__, flush=True)
    step(cluster, prometheus)


def operate(cluster: Cluster, prometheus: Prometheus, history: History) -> tuple[Logs, set[str]]:
    """Returns the records and the transactions that were acknowledged before the last backup."""
    cluster.found(1, 2, 3)
    steps.watch_members(cluster, prometheus)
    cluster.wait_until_whole()
    cluster.provision()
    workloads = Workloads(cluster, history, RATE, seed=1)
    workloads.start()
    await_progress(history, WORK)
    for step in BEFORE_THE_LAST_BACKUP:
        take(step, cluster, prometheus)
        # Otherwise the step would prove nothing.
        await_progress(history, WORK)
    owed = {p: log.copy() for p, log in history.acknowledged.items()}, history.committed.copy()
    take(steps.back_up, cluster, prometheus)
    await_progress(history, WORK)

    workloads.finish()
    workloads.audit()
    return owed


def numbers(logs: Logs, topic: str) -> list[list[int]]:
    return [[int(v.split()[0]) for v in logs[topic, p].values()] for p in range(PARTITIONS)]


def audit_restore(cluster: Cluster, history: History, owed: tuple[Logs, set[str]]) -> Iterator[str]:
    records, transactions = owed
    restored = read_logs(cluster, History())
    for partition, log in restored.items():
        yield from report(f"{partition} lost", sorted(records[partition].items() - log.items()))
        invented = log.items() - history.consumed[partition].items()
        yield from report(f"{partition} was never committed", sorted(invented))
    copies = {v.split()[1] for p in range(PARTITIONS) for v in restored[COPIES, p].values()}
    yield from report("committed transactions lost", transactions - copies)

    resumed = History()
    copier = Copier(2, cluster, resumed, 1)
    copier.start()
    wanted = numbers(restored, NUMBERS)

    def copied() -> list[list[int]]:
        return numbers(read_logs(cluster, History()), COPIES)

    wait(resumed, "the copier", lambda: sum(map(len, copied())) >= sum(map(len, wanted)))
    stop(resumed, [copier])
    yield from resumed.violations
    if copied() != wanted:
        yield "the restored records were not copied exactly once"
    counts = (sum(map(len, logs)) for logs in (records.values(), wanted, numbers(restored, COPIES)))
    print("    {} records were owed, {} restored, and {} of them already copied".format(*counts))


def main() -> int:
    args = arguments()
    args.dir.mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(prefix="runbook-", dir=args.dir)).resolve()
    print(f"data and logs in {directory}", flush=True)
    layout = "%(asctime)s %(threadName)s: %(message)s"
    logging.basicConfig(filename=directory / "clients.log", level=logging.INFO, format=layout)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    security = secured(directory / "tls") if args.secure else Security()
    cluster, history = Cluster(directory, args.program, security), History()
    prometheus = Prometheus(directory / "prometheus", args.prometheus)
    try:
        owed = operate(cluster, prometheus, history)
        take(steps.restore, cluster, prometheus)
        history.violations += audit_restore(cluster, history, owed)
    except subprocess.CalledProcessError as error:
        history.violations.append(f"{' '.join(error.cmd)}: {error.stdout}{error.stderr}")
    except (RuntimeError, TimeoutError, subprocess.TimeoutExpired) as error:
        history.violations.append(str(error))
    except KeyboardInterrupt:
        print("interrupted before the audit")
        return 130
    finally:
        cluster.kill(*cluster.running)
        prometheus.close()
    print(", ".join(f"{count} {what}" for what, count in sorted(history.counts.items())))
    if history.violations:
        print(f"FAILED; see {directory}", *history.violations[:20], sep="\n  ")
        return 1
    print("passed: nothing acknowledged before the backup was lost, and every alert fired")
    shutil.rmtree(directory)
    return 0


if __name__ == "__main__":
    code = main()
    sys.stdout.flush()
    os._exit(code)  # after a failure, clients may be blocked within librdkafka
