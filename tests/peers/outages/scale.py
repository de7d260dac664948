"""Many idle partitions: their creation, the kill of a node, and its return."""

import threading
import time
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from . import wire
from .cluster import NODES, Cluster, Setup
from .failures import VICTIM
from .load import Span
from .throttle import Throttle

# Seconds for a response, and for partitions to become quiescent before the kill.
TIMEOUT, REST = 20.0, 5.0


class Pace(NamedTuple):
    poll: float
    give_up: float


# Polling costs the nodes CPU, of which starved ones have little.
NORMAL, STARVED = Pace(0.1, 60), Pace(1.0, 180)


class Convergence(NamedTuple):
    """A step is missing if an earlier one did not converge."""

    created: Span
    elected: Span | None = None
    returned: Span | None = None
    most_leaderless: int | None = None
    limited_by: str = ""


class Prober:
    """Times how long partitions take to have a leader that serves them."""

    def __init__(self, cluster: Cluster, pace: Pace) -> None:
        self.cluster, self.pace = cluster, pace
        self.everything = range(cluster.setup.partitions)
        self.turn = 0

    def probe(self, pending: set[int]) -> bool:
        """Removes the partitions whose leader, according to Metadata, serves them.

        True if none is left, and none that passed earlier has lost its leader since.
        """
        live = sorted(self.cluster.running)
        self.turn += 1
        view = self.cluster.metadata(live[self.turn % len(live)], TIMEOUT)

        def ask(node: int) -> set[int]:
            led = [index for index in pending if index in view and view[index].leader == node]
            return wire.served(self.cluster.nodes[node].port, led, TIMEOUT) if led else set()

        with ThreadPoolExecutor() as pool:
            responses = list(pool.map(ask, live))
        pending.difference_update(*responses)
        self.cluster.setup.announce(f"{len(pending):,} partitions are not served")
        return not pending and bool(view) and all(p.leader in live for p in view.values())

    def time(self, start: float, done: Callable[[], bool]) -> Span:
        left = start + self.pace.give_up - time.monotonic()
        is_done = self.cluster.within(left, done, self.pace.poll)
        return Span(time.monotonic() - start, is_cut_short=not is_done)

    def until_served(self, start: float, affected: Collection[int]) -> Span:
        """Probing wakes a partition, so the unaffected ones follow, and count only if they fail."""
        pending = set(affected)
        took = self.time(start, lambda: self.probe(pending))
        pending = set(self.everything) - set(affected)
        if took.is_cut_short or not pending or self.probe(pending):
            return took
        return self.time(start, lambda: self.probe(pending))


class Watcher(threading.Thread):
    """Polls one node, so that a node that is slow to answer does not hide the others' views."""

    def __init__(self, cluster: Cluster, node: int, pace: Pace) -> None:
        super().__init__(daemon=True)
        self.cluster, self.node, self.pace = cluster, node, pace
        self.most_leaderless = 0
        self.is_balanced = False
        self.stopping = threading.Event()
        self.start()

    def run(self) -> None:
        # Three watchers together poll as often as the prober.
        while not self.stopping.wait(len(NODES) * self.pace.poll):
            view = self.cluster.metadata(self.node, TIMEOUT).values()
            leaderless = sum(p.leader == wire.NO_LEADER for p in view)
            self.most_leaderless = max(self.most_leaderless, leaderless)
            self.is_balanced = len(view) == self.cluster.setup.partitions and all(
                p.leader == p.preferred and p.in_sync == len(NODES) for p in view
            )


def until_balanced(prober: Prober, start: float) -> tuple[Span, int]:
    """Also returns the most partitions that one response showed without a leader."""
    watchers = [Watcher(prober.cluster, node, prober.pace) for node in NODES]
    try:
        took = prober.time(start, lambda: all(watcher.is_balanced for watcher in watchers))
        if not took.is_cut_short:
            took = prober.until_served(start, prober.everything)
    finally:
        for watcher in watchers:
            watcher.stopping.set()
    return took, max(watcher.most_leaderless for watcher in watchers)


def converge(cluster: Cluster, pace: Pace) -> Convergence:
    setup, prober = cluster.setup, Prober(cluster, pace)
    cluster.start()

    setup.announce(f"creating {setup.partitions:,} partitions")
    with cluster.creating(setup.partitions):
        created = prober.until_served(time.monotonic(), prober.everything)
    if created.is_cut_short:
        return Convergence(created)
    time.sleep(REST)

    view = cluster.metadata(VICTIM, TIMEOUT)
    if not (orphans := [index for index, p in view.items() if p.leader == VICTIM]):
        raise RuntimeError(f"node {VICTIM} leads no partition")
    setup.announce(f"killing node {VICTIM}, which leads {len(orphans):,} partitions")
    start = time.monotonic()
    cluster.kill(VICTIM)
    elected = prober.until_served(start, orphans)
    if elected.is_cut_short:
        return Convergence(created, elected)
    time.sleep(REST)

    setup.announce(f"waiting for node {VICTIM} to lead again")
    start = time.monotonic()
    cluster.launch(VICTIM)
    return Convergence(created, elected, *until_balanced(prober, start))


def partitions(setup: Setup) -> Convergence:
    with Cluster(setup) as cluster:
        return converge(cluster, NORMAL)


def starved(setup: Setup) -> Convergence:
    with Throttle() as throttle, Cluster(setup) as cluster:
        cluster.on_launch = throttle.limit
        return converge(cluster, STARVED)._replace(limited_by=throttle.method)
