"""Producers at a fixed rate, alone and beside a consumer whose data is not in the page cache."""

import json
import os
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from .. import client, proc
from ..cluster import Cluster
from ..meter import Meter
from ..options import FULL_SECONDS, Options
from ..results import Sample
from ..run import Run
from ..workloads import BACKGROUND_RATE, MIB, SMALL

FULL_BYTES = 2048 * MIB
PARTITIONS = 4


def seconds(options: Options) -> float:
    return options.share(6)


def topic_bytes(options: Options) -> int:
    return int(FULL_BYTES * min(1, max(options.seconds / FULL_SECONDS, 1 / 8)))


def evict(cluster: Cluster, topic: str) -> None:
    """Drops the topic's segments from the page cache, and nothing else."""
    for segment in cluster.directory.glob(f"*/{topic}-*/*.log"):
        with suppress(FileNotFoundError), segment.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def beside_reader(run: Run, cluster: Cluster) -> Sample:
    length = seconds(run.options)
    with (
        client.topic(run, cluster, PARTITIONS, retention=False) as old,
        client.topic(run, cluster, SMALL.partitions) as new,
    ):
        # Reading it from the cache also warms up the broker's fetch path.
        fill = f"--fill-bytes={topic_bytes(run.options)}"
        run.execute(client.bench(run, cluster, old, run.options.share(60), "consume", fill))
        run.settle(cluster)
        evict(cluster, old)
        words = [*SMALL.arguments(), f"--rate={BACKGROUND_RATE}"]
        producers = client.bench(run, cluster, new, length, *words)
        meter = Meter(cluster)
        read_before = sum(map(proc.read_bytes, cluster.pids))
        with run.job(client.bench(run, cluster, old, length, "consume")) as reader:
            # The reader starts over at the end, so eviction must go on.
            sample = client.metered(run, meter, producers, length, partial(evict, cluster, old))
            read = json.loads(run.finish(reader))
        from_disk = sum(map(proc.read_bytes, cluster.pids)) - read_before
    values = sample.values | {
        "reader_bytes_per_second": client.figures(read)["bytes_per_second"],
        "read_per_byte": from_disk / max(1, read["total_bytes"]),
    }
    return Sample(values, {"producers": sample.raw, "reader": read})


def measure(run: Run, clusters: Sequence[Cluster]) -> None:
    length = seconds(run.options)
    alone = partial(client.produce, run, load=SMALL, seconds=length, rate=BACKGROUND_RATE)
    for cluster in run.order(clusters):
        run.turn("cold", "producers alone", cluster, alone)
        run.turn("cold", "beside a cold reader", cluster, partial(beside_reader, run))
