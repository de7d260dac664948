"""One node of Sordini against itself: in another configuration, or with more partitions."""

import os
from collections.abc import Mapping, Sequence
from functools import partial

from .. import client
from ..cluster import Cluster
from ..options import Options
from ..results import (
    BUDGETED,
    CHECKED,
    FEW_IDLE,
    INLINE,
    MANY_IDLE,
    THREADED,
    UNCHECKED,
    UNRESTRICTED,
    Sample,
)
from ..run import Run
from ..sordini import Sordini
from ..workloads import (
    BACKGROUND_RATE,
    BUDGET_BYTES,
    COMPRESSED,
    FEW_PARTITIONS,
    SINGLE,
    SMALL,
    Load,
)
from .warmup import warm_up

THREADS_KEY, BUDGET_KEY = "num.network.threads", "memory.budget.bytes"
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
    run: Run, part: str, settings: Mapping[str, Mapping[str, str]], loads: Sequence[Load]
) -> None:
    """Runs the loads with each of the named configurations."""
    clusters = [Sordini(run, 1, name, keys) for name, keys in settings.items()]
    with run.started(clusters):
        warm_up(run, clusters)
        for load in loads:
            produce = partial(client.produce, run, load=load, seconds=seconds(run.options))
            for cluster in run.order(clusters):
                run.turn(part, load.title, cluster, produce)


def threads(run: Run) -> None:
    # Kafka's default of three, but one core is left for the machine thread.
    count = max(1, min(3, len(os.sched_getaffinity(0)) - 1))
    settings = {INLINE: {THREADS_KEY: "0"}, THREADED: {THREADS_KEY: str(count)}}
    compare(run, "threads", settings, [SMALL])


def validation(run: Run) -> None:
    settings = {CHECKED: {}, UNCHECKED: {"log.batch.check": "header"}}
    compare(run, "validation", settings, [COMPRESSED])


def budget(run: Run) -> None:
    # A huge budget would be a slower baseline: its cache would keep faulting in new memory.
    settings = {BUDGETED: {BUDGET_KEY: str(BUDGET_BYTES)}, UNRESTRICTED: {}}
    compare(run, "budget", settings, budget_loads(run.options))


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
