"""Runs three real nodes through kills, link cuts and reassignments, and audits the result.

An idempotent producer writes numbers, a group copies them in transactions, and a consumer group and
a share group read both topics. Nothing may be lost, duplicated, reordered or wrongly visible, no
committed offset may go back, and no record may be delivered after its accept was confirmed. The
seed fixes the sequence of faults; the timing of real processes varies.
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
from collections.abc import Callable, Sequence
from pathlib import Path

from failover import ROOT
from tqdm import tqdm

from .audit import History, audit
from .clients import COPIERS, READERS, Client, Copier, Numbers, OffsetMonitor, Reader, read_logs
from .cluster import Cluster
from .faults import Cuts, Kills, Reassignments
from .security import Security, secured
from .workers import Worker, configure

# Seconds for each step of the recovery, once the faults have ended.
RECOVERY = 120
FAULTS = {"kills": Kills, "link cuts": Cuts, "reassignments": Reassignments}
WORK = [
    "records",
    "committed transactions",
    "aborted transactions",
    "offset commits",
    "offset checks",
    "accepts",
    "releases",
]


def positive(text: str) -> float:
    if not 0 < float(text) < float("inf"):
        raise ValueError(text)
    return float(text)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("tests/peers/soak.sh", description=__doc__)
    add = parser.add_argument
    add("--minutes", type=positive, default=10, help="how long faults go on (default: 10)")
    add("--seed", type=int, default=1, help="of the faults (default: 1)")
    add("--rate", type=positive, default=200, help="records per second (default: 200)")
    add("--secure", action="store_true", help="SCRAM over TLS, ACLs, and TLS between nodes")
    add("--program", help="the sordini binary (default: build the release)")
    add("--dir", type=Path, default=ROOT / "target", help="parent of the run's directory")
    add("--keep", action="store_true", help="keep data and logs of a run that passes")
    args = parser.parse_args()
    if args.program is None:
        subprocess.run(["cargo", "build", "--release", "--locked"], cwd=ROOT, check=True)
        args.program = str(ROOT / "target/release/sordini")
    if not shutil.which(args.program):
        parser.error(f"--program {args.program} is not an executable file")
    return args


def wait(history: History, what: str, done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + RECOVERY
    while not done():
        if time.monotonic() > deadline:
            history.violations.append(f"timed out after {RECOVERY} s waiting for {what}")
            return
        time.sleep(0.1)


def stop(history: History, clients: Sequence[Client]) -> None:
    for client in clients:
        client.stopping.set()
    for client in clients:
        if client.is_alive():
            client.join(RECOVERY)
        if client.is_alive():
            history.violations.append(f"{client.name} has not stopped after {RECOVERY} s")


def soak(args: argparse.Namespace, cluster: Cluster, history: History) -> None:
    cluster.start()
    cluster.wait_until_whole()
    cluster.provision()
    configure(cluster)
    producer = Numbers(cluster, history, args.rate)
    members: list[Client] = [Copier(n, cluster, history, args.seed) for n in range(2)]
    members.append(Reader("reader", cluster, history))
    members += [Worker(n, cluster, history, args.seed) for n in range(3)]
    monitors = [OffsetMonitor(group, cluster, history) for group in (COPIERS, READERS)]
    for client in [producer, *members, *monitors]:
        client.start()
    wait(history, "the workloads to begin", lambda: all(history.counts[what] for what in WORK))
    before = history.counts.copy()
    faults = [kind(name, cluster, history, args.seed) for name, kind in FAULTS.items()]
    try:
        for fault in faults:
            fault.start()
        layout = "{l_bar}{bar}| {elapsed}<{remaining}{postfix}"
        interval = 0.5 if sys.stderr.isatty() else 30
        seconds = range(round(60 * args.minutes))
        with tqdm(seconds, bar_format=layout, mininterval=interval, miniters=1) as progress:
            for _ in progress:
                if history.violations:
                    return
                time.sleep(1)
                shown = {what: history.counts[what] for what in [*FAULTS, "records"]}
                progress.set_postfix(shown, refresh=False)
    finally:
        stop(history, faults)
    idle = [what for what in [*FAULTS, *WORK] if history.counts[what] == before[what]]
    history.violations += [f"no {what} during the faults: the run proves nothing" for what in idle]

    print("waiting for the cluster and the clients to catch up", file=sys.stderr)
    cluster.check_alive()
    cluster.wait_until_whole()
    stop(history, [producer])
    logs = history.consumed.values()
    wait(history, "the groups to catch up", lambda: sum(map(len, logs)) >= 2 * history.sent)
    wait(history, "the share group to catch up", lambda: len(history.processed) >= 2 * history.sent)
    stop(history, members)
    stop(history, monitors)
    history.violations += audit(history, read_logs(cluster, history))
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
    security = secured(directory / "tls") if args.secure else Security()
    cluster, history = Cluster(directory, args.program, security), History()
    try:
        soak(args, cluster, history)
    except subprocess.CalledProcessError as error:
        history.violations.append(f"{' '.join(error.cmd)}: {error.stdout}{error.stderr}")
    except (RuntimeError, TimeoutError, subprocess.TimeoutExpired) as error:
        history.violations.append(str(error))
    except KeyboardInterrupt:
        print("interrupted before the audit")
        return 130
    finally:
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
