"""Latency at fixed rates, counted from when each request was due."""

import itertools
from collections.abc import Iterator, Sequence
from functools import partial

from .. import client
from ..cluster import Cluster
from ..options import Options
from ..run import Run
from ..workloads import BACKGROUND_RATE, SMALL

FIRST_RATE = {1: 2_000, 3: 1_000}  # requests per second, by the number of nodes
# Lower than the share that counts as saturated, so that one stall does not end a curve.
KEEPS_UP = 0.85
# How many rates the plan expects.
EXPECTED = {1: 10, 3: 9}


def seconds(options: Options) -> float:
    return options.share(10)


def ladder(first: int) -> Iterator[int]:
    """1, 2, 3, 4, 6, 8, 12... times the first rate. Doubling would step over the curve's knee."""
    yield first
    for doublings in itertools.count():
        yield from (2 * first << doublings, 3 * first << doublings)


def measure(run: Run, clusters: Sequence[Cluster]) -> None:
    """Raises the rate until no broker keeps up."""
    rates, remaining = ladder(FIRST_RATE[clusters[0].nodes]), list(clusters)
    while remaining:
        rate = next(rates)
        produce = partial(client.produce, run, load=SMALL, seconds=seconds(run.options), rate=rate)
        kept_up = set()
        for cluster in run.order(remaining):
            sample = run.turn("rates", f"{rate:,}/s", cluster, produce)
            if sample and sample.values["requests_per_second"] >= KEEPS_UP * rate:
                kept_up.add(cluster)
        remaining = [cluster for cluster in remaining if cluster in kept_up]


def fixed_seconds(options: Options) -> float:
    return options.share(4)


def fixed(run: Run, clusters: Sequence[Cluster]) -> None:
    seconds = fixed_seconds(run.options)
    produce = partial(client.produce, run, load=SMALL, seconds=seconds, rate=BACKGROUND_RATE)
    for cluster in run.order(clusters):
        run.turn("fixed", SMALL.title, cluster, produce)
