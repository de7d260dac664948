"""The phases of a run: the workloads begin, faults go on, and the audit follows."""

import sys
import time
from collections.abc import Callable, Sequence

from tqdm import tqdm

from .audit import History, Logs, audit
from .clients import COPIERS, READERS, Client, Copier, Numbers, OffsetMonitor, Reader, read_logs
from .cluster import Cluster
from .workers import Worker, configure

# Seconds for each step of a recovery.
RECOVERY = 120
WORK = [
    "records",
    "committed transactions",
    "aborted transactions",
    "offset commits",
    "offset checks",
    "accepts",
    "releases",
]


def wait(history: History, what: str, done: Callable[[], bool], pause: float = 0.1) -> bool:
    """A timeout is a violation, and returns False."""
    deadline = time.monotonic() + RECOVERY
    while not done():
        if time.monotonic() > deadline:
            history.violations.append(f"timed out after {RECOVERY} s waiting for {what}")
            return False
        time.sleep(pause)
    return True


def stop(history: History, clients: Sequence[Client]) -> None:
    for client in clients:
        client.stopping.set()
    for client in clients:
        if client.is_alive():
            client.join(RECOVERY)
        if client.is_alive():
            history.violations.append(f"{client.name} has not stopped after {RECOVERY} s")


def await_progress(history: History, work: Sequence[str], seconds: int = RECOVERY) -> None:
    """Waits until each of these counts has risen."""
    before, deadline = history.counts.copy(), time.monotonic() + seconds
    while idle := [what for what in work if history.counts[what] == before[what]]:
        if history.violations:
            raise RuntimeError("the workloads have failed")
        if time.monotonic() > deadline:
            raise TimeoutError(f"no {', '.join(idle)} for {seconds} s on a healthy cluster")
        time.sleep(0.1)


def endure(
    history: History,
    minutes: float,
    faults: Sequence[Client],
    kinds: Sequence[str],
    work: Sequence[str],
) -> None:
    """Runs the faults. Each of their kinds, and each kind of work, must be counted meanwhile."""
    before = history.counts.copy()
    try:
        for fault in faults:
            fault.start()
        layout = "{l_bar}{bar}| {elapsed}<{remaining}{postfix}"
        interval = 0.5 if sys.stderr.isatty() else 30
        seconds, began = range(1, round(60 * minutes) + 1), time.monotonic()
        with tqdm(seconds, bar_format=layout, mininterval=interval, miniters=1) as progress:
            for second in progress:
                if history.violations:
                    break
                time.sleep(max(0, began + second - time.monotonic()))
                shown = {what: history.counts[what] for what in [*kinds, "records"]}
                progress.set_postfix(shown, refresh=False)
    finally:
        stop(history, faults)
    if history.violations:
        raise RuntimeError("the run ended before its audit")
    idle = [what for what in [*kinds, *work] if history.counts[what] == before[what]]
    history.violations += [f"no {what} during the faults: the run proves nothing" for what in idle]


class Workloads:
    """The clients that WORK counts."""

    def __init__(
        self, cluster: Cluster, history: History, rate: float, seed: int, protocol: str = "classic"
    ) -> None:
        """`protocol` is that of the reader's group."""
        self.cluster, self.history = cluster, history
        self.producer = Numbers(cluster, history, rate)
        self.members: list[Client] = [Copier(n, cluster, history, seed) for n in range(2)]
        self.members.append(Reader(cluster, history, protocol))
        self.members += [Worker(n, cluster, history, seed) for n in range(3)]
        self.monitors = [OffsetMonitor(group, cluster, history) for group in (COPIERS, READERS)]

    def start(self) -> None:
        configure(self.cluster)
        for client in [self.producer, *self.members, *self.monitors]:
            client.start()

    def finish(self) -> None:
        """Stops the producer, and the others once they have caught up."""
        history = self.history
        stop(history, [self.producer])
        logs, due = history.consumed.values(), 2 * history.sent
        wait(history, "the groups to catch up", lambda: sum(map(len, logs)) >= due)
        wait(history, "the share group to catch up", lambda: len(history.processed) >= due)
        stop(history, self.members)
        stop(history, self.monitors)

    def audit(self) -> Logs:
        """Returns the committed records."""
        logs = read_logs(self.cluster, self.history)
        self.history.violations += audit(self.history, logs)
        return logs
