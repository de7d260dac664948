"""Latency at fixed rates, counted from when each request was due."""

import itertools
from collections.abc import Iterator, Sequence
from functools import partial

from .. import client
from ..cluster import Cluster
from ..meter import Meter
from ..options import Options
from ..refusals import BUSY_SHARE
from ..results import KAFKA_SYNCING, Sample, median_of
from ..run import Run
from ..workloads import BACKGROUND_RATE, FIXED_RUNS, SMALL, SYNCING
from .warmup import LEAD_IN

FIRST_RATE = {1: 500, 3: 250}  # requests per second, by the number of nodes
# Lower than the share that counts as saturated, so that one stall does not end a curve.
KEEPS_UP = 0.85
# How many rates the plan expects.
EXPECTED = {1: 10, 3: 9}
EXPECTED_SYNCING = 4


def seconds(options: Options) -> float:
    return max(options.share(10), min(options.seconds, 3))


def ladder(first: int) -> Iterator[int]:
    """1, 4, 8, 16, 24, 32, 48... times the first rate. Doubling would step over the knee."""
    yield from (first, 4 * first, 8 * first)
    for doublings in itertools.count(3):
        yield from (2 * first << doublings, 3 * first << doublings)


def climb(run: Run, clusters: Sequence[Cluster], *settings: str, name: str = "") -> None:
    """Raises the rate until no broker keeps up without saturating the machine."""
    rates, remaining = ladder(FIRST_RATE[clusters[0].nodes]), list(clusters)
    while remaining:
        rate, length = next(rates), seconds(run.options)
        produce = partial(
            client.produce, run, load=SMALL, seconds=length, rate=rate, settings=settings
        )
        kept_up = set()
        for cluster in run.order(remaining):
            sample = run.turn("rates", f"{rate:,}/s", cluster, produce, name)
            if sample and has_room(sample, rate):
                kept_up.add(cluster)
        remaining = [cluster for cluster in remaining if cluster in kept_up]


def has_room(sample: Sample, rate: int) -> bool:
    values = sample.values
    return values["requests_per_second"] >= KEEPS_UP * rate and values["busy_share"] <= BUSY_SHARE


def measure(run: Run, clusters: Sequence[Cluster]) -> None:
    climb(run, clusters)
    if "synced" in run.options.only:
        climb(run, [one for one in clusters if one.is_jvm], SYNCING, name=KAFKA_SYNCING)


def fixed_seconds(options: Options) -> float:
    """Of each run."""
    return options.share(12)


def repeated(run: Run, cluster: Cluster) -> Sample:
    """The host's pauses decide the p99 of a single run, so each figure is a median."""
    seconds, words = fixed_seconds(run.options), [*SMALL.arguments(), f"--rate={BACKGROUND_RATE}"]
    samples = []
    with client.topic(run, cluster, SMALL.partitions) as topic:
        for lead_in in [run.options.lead_in] + [LEAD_IN] * (FIXED_RUNS - 1):
            command = client.bench(run, cluster, topic, seconds, *words, lead_in=lead_in)
            samples.append(client.metered(run, Meter(cluster), command, seconds))
    return median_of(samples)


def fixed(run: Run, clusters: Sequence[Cluster]) -> None:
    for cluster in run.order(clusters):
        run.turn("fixed", SMALL.title, cluster, partial(repeated, run))
