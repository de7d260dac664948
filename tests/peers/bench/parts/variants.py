"""One node of Sordini against itself: in another configuration, or with more partitions."""

import os
from collections.abc import Mapping, Sequence
from functools import partial

from .. import client
from ..cluster import Cluster
from ..options import Options
from ..results import (
    BUDGETED,
    FEW_IDLE,
    INLINE,
    MANY_IDLE,
    THREADED,
    UNRESTRICTED,
    Measurement,
    Sample,
)
from ..run import Run
from ..sordini import Sordini, unsupported
from ..workloads import BACKGROUND_RATE, BUDGET_BYTES, FEW_PARTITIONS, SINGLE, SMALL, Load
from .warmup import warm_up

THREADS_KEY, BUDGET_KEY = "num.network.threads", "memory.budget.bytes"
# More than any machine has. The key's default depends on the cgroup, so it is no baseline.
NO_BUDGET_BYTES = 1 << 46
TOPIC_PARTITIONS_MAX = 5_000


def seconds(options: Options) -> float:
    return options.share(5)


def idle_seconds(options: Options) -> float:
    """Long enough for several checkpoints, whose work grows with the number of partitions."""
    return options.share(2)


def budget_loads(options: Options) -> list[Load]:
    """One request in flight is not a full load, so it runs only if no other is selected."""
    return [load for load in options.loads if load != SINGLE] or [SINGLE]


def compare(
    run: Run, part: str, key: str, values: Mapping[str, int], loads: Sequence[Load]
) -> None:
    """Runs the loads with each of the named values of a key."""
    for value in values.values():
        if reason := unsupported(run, key, str(value)):
            run.record(Measurement(part, 1, "", "", status="unavailable", note=reason))
            return
    clusters = [Sordini(run, 1, name, {key: str(value)}) for name, value in values.items()]
    with run.started(clusters):
        warm_up(run, clusters)
        for load in loads:
            produce = partial(client.produce, run, load=load, seconds=seconds(run.options))
            for cluster in run.order(clusters):
                run.turn(part, load.title, cluster, produce)


def threads(run: Run) -> None:
    # Kafka's default of three, but one core is left for the machine thread.
    count = max(1, min(3, len(os.sched_getaffinity(0)) - 1))
    compare(run, "threads", THREADS_KEY, {INLINE: 0, THREADED: count}, [SMALL])


def budget(run: Run) -> None:
    values = {BUDGETED: BUDGET_BYTES, UNRESTRICTED: NO_BUDGET_BYTES}
    compare(run, "budget", BUDGET_KEY, values, budget_loads(run.options))


def idle(run: Run) -> None:
    counts = {FEW_IDLE: FEW_PARTITIONS, MANY_IDLE: run.options.idle_partitions}
    clusters: list[Cluster] = [Sordini(run, 1, name) for name in counts]

    def beside(cluster: Cluster) -> Sample:
        length = idle_seconds(run.options)
        sample = client.produce(run, cluster, SMALL, length, rate=BACKGROUND_RATE)
        return Sample(sample.values | {"idle_partitions": counts[cluster.name]}, sample.raw)

    with run.started(clusters):
        for cluster in clusters:
            count = counts[cluster.name]
            run.progress.announce(f"creating {count:,} partitions")
            with run.active(cluster):
                for created in range(0, count, TOPIC_PARTITIONS_MAX):
                    client.create_topic(run, cluster, min(TOPIC_PARTITIONS_MAX, count - created))
        warm_up(run, clusters)
        for cluster in run.order(clusters):
            run.turn("idle", SMALL.title, cluster, beside)
