"""Latency at fixed rates, counted from when each request was due."""

from collections.abc import Sequence
from functools import partial

from .. import client
from ..cluster import Cluster
from ..options import Options
from ..run import Run
from ..workloads import SMALL

FIRST_RATE = {1: 4_000, 3: 2_000}  # requests per second, by the number of nodes
# Lower than the share that counts as saturated, so that one stall does not end a curve.
KEEPS_UP = 0.85
# How many rates the plan expects.
EXPECTED = {1: 6, 3: 4}


def seconds(options: Options) -> float:
    return options.share(10)


def measure(run: Run, clusters: Sequence[Cluster]) -> None:
    """Doubles the rate until no broker keeps up."""
    rate, remaining = FIRST_RATE[clusters[0].nodes], list(clusters)
    while remaining:
        produce = partial(client.produce, run, load=SMALL, seconds=seconds(run.options), rate=rate)
        kept_up = set()
        for cluster in run.order(remaining):
            sample = run.turn("rates", f"{rate:,}/s", cluster, produce)
            if sample and sample.values["requests_per_second"] >= KEEPS_UP * rate:
                kept_up.add(cluster)
        rate, remaining = 2 * rate, [cluster for cluster in remaining if cluster in kept_up]
