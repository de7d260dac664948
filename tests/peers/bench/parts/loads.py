"""The four loads, with the bare hardware measured before, between and after the rounds."""

import json
from collections.abc import Sequence
from functools import partial

from .. import appender, client
from ..cluster import Cluster
from ..options import Options
from ..results import BARE, Measurement, Sample
from ..run import Run
from ..steady import Length
from ..workloads import COMPRESSED, LARGE, MEDIUM, MIB, SINGLE, SMALL, SYNCING, Load

LIMITS = 4  # that `sordini bench --limits-only` measures


def bare_seconds(options: Options) -> float:
    return min(0.75, options.seconds / 8)


def append_seconds(options: Options) -> float:
    return options.share(30)


def bare(run: Run, load: Load) -> Sample:
    """Bulk loads are compared with one writer that syncs each MiB, others with their own shape."""
    connections, size = load.connections, load.request_bytes
    if load in (MEDIUM, LARGE):
        connections, size = 1, MIB
    words = [f"--connections={connections}", f"--request-bytes={size}", "--json"]
    words += [f"--limits={run.disk}", f"--seconds={bare_seconds(run.options)}"]
    limits = json.loads(run.execute([str(run.client), "bench", "--limits-only", *words]))["limits"]
    values = {"bytes_per_second": limits["synced_write_requests_per_second"] * size}
    if load in (MEDIUM, LARGE):
        seconds = append_seconds(run.options)
        values["appended_per_second"] = appender.bytes_per_second(run.disk, seconds)
    if load == SINGLE:
        values |= {"sync_us": limits["sync_us_p50"], "exchange_us": limits["exchange_us_p50"]}
    if load == SMALL:
        values["exchanges_per_second"] = limits["exchange_requests_per_second"]
    return Sample(values, limits)


def plaintext(load: Load, run: Run, clusters: Sequence[Cluster]) -> None:
    hardware = Measurement(BARE, clusters[0].nodes, load.title, "")
    length = Length(run.options.load_seconds(load))

    def produce(cluster: Cluster) -> Sample:
        take = partial(client.produce, run, cluster, load)
        # Large batches bypass the journal, and one request in flight takes minutes to fill it.
        return length.measure(take) if load == SMALL else take(length.seconds)

    run.measure(hardware, partial(bare, run, load))
    if load == SMALL:
        run.turns = 0  # Sordini goes first, since it decides the length
    for turn, cluster in enumerate(run.order(clusters), 1):
        run.turn("loads", load.title, cluster, produce)
        if turn % len(clusters) == 0:
            run.measure(hardware, partial(bare, run, load))


def synced_seconds(options: Options) -> float:
    """Kafka builds up no backlog in the page cache when it syncs, so a short load is steady."""
    return max(options.share(4), min(options.seconds, 5))


def synced(load: Load, run: Run, clusters: Sequence[Cluster]) -> None:
    seconds, settings = synced_seconds(run.options), [SYNCING]
    produce = partial(client.produce, run, load=load, seconds=seconds, settings=settings)
    for cluster in run.order([cluster for cluster in clusters if cluster.is_jvm]):
        run.turn("synced", load.title, cluster, produce)


def compressed_seconds(options: Options) -> float:
    return options.share(4)


def compressed(run: Run, clusters: Sequence[Cluster]) -> None:
    seconds = compressed_seconds(run.options)
    produce = partial(client.produce, run, load=COMPRESSED, seconds=seconds)
    for cluster in run.order(clusters):
        run.turn("compressed", COMPRESSED.title, cluster, produce)


def tls(load: Load, run: Run, clusters: Sequence[Cluster]) -> None:
    produce = partial(client.produce, run, load=load, seconds=run.options.seconds, tls=True)
    for cluster in run.order(clusters):
        run.turn("tls", load.title, cluster, produce)
