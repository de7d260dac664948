"""Warm-up: Sordini's journal grows to its size, and Kafka's JVM compiles its code."""

import time
from collections.abc import Sequence
from functools import partial

from .. import client, kafka
from ..cluster import Cluster
from ..flatness import is_flat
from ..meter import Meter
from ..options import Options
from ..results import Sample
from ..run import Run
from ..workloads import COMPRESSED, LARGE, MEDIUM, PARTITIONS, SINGLE, SMALL, SYNCING

# The other loads come first, so that the JIT does not specialize the code for one of them.
FIRST = (LARGE, MEDIUM, SINGLE)
LEAD_IN = 0.2  # seconds before each window, for its new connections
REPEATS_SHARE = 0.5  # of the limit, in addition to it


def window(options: Options) -> float:
    return max(options.share(20), min(options.seconds, 3))


def limit(options: Options, nodes: int, tls: bool) -> float:
    """TLS comes second, and adds little code that is not yet compiled."""
    return options.warm_up * ((nodes + 1) / 4 if tls else nodes)


def warm_sordini(run: Run, tls: bool, cluster: Cluster) -> Sample:
    client.produce(run, cluster, MEDIUM, window(run.options), tls)
    return Sample({})


def warm_kafka(run: Run, tls: bool, cluster: Cluster) -> Sample:
    since, seconds = time.monotonic(), window(run.options)
    deadline = since + limit(run.options, cluster.nodes, tls)
    rates: list[float] = []
    compiler_cores: list[float] = []
    # Two topics, so that the JIT has also seen one come and go.
    with kafka.compiling_first(cluster), client.topic(run, cluster, PARTITIONS) as topic:
        for load in [COMPRESSED] * ("compressed" in run.options.only) + [*FIRST]:
            if time.monotonic() < deadline:
                words = load.arguments()
                run.execute(client.bench(run, cluster, topic, seconds, *words, tls=tls, lead_in=0))
        # On a slow disk, the deletion would otherwise race with the syncs of rolled segments.
        run.settle(cluster)
    if "synced" in run.options.only and not tls and time.monotonic() < deadline:
        with kafka.compiling_first(cluster):
            client.produce(run, cluster, SMALL, seconds, settings=[SYNCING])
    with kafka.compiling_first(cluster), client.topic(run, cluster, PARTITIONS) as topic:
        words = SMALL.arguments()
        command = client.bench(run, cluster, topic, seconds, *words, tls=tls, lead_in=LEAD_IN)
        while time.monotonic() < deadline and not is_flat(rates, compiler_cores):
            values = client.metered(run, Meter(cluster), command, seconds).values
            rates.append(values["requests_per_second"])
            compiler_cores.append(values["compiler_cores"])
        run.settle(cluster)
    if is_flat(rates, compiler_cores):
        cluster.repeats.seconds += REPEATS_SHARE * limit(run.options, cluster.nodes, tls)
    values = {"seconds": time.monotonic() - since, "is_flat": is_flat(rates, compiler_cores)}
    return Sample(values, {"requests_per_second": rates, "compiler_cores": compiler_cores})


def warm_up(run: Run, clusters: Sequence[Cluster], tls: bool = False) -> None:
    for cluster in clusters:
        warm = warm_kafka if cluster.is_jvm else warm_sordini
        run.turn("warm-up", "TLS" if tls else "plaintext", cluster, partial(warm, run, tls))
