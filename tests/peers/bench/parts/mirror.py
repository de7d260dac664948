"""A mirror's first copy from one Kafka node, beside what limits it and beside MirrorMaker 2."""

import json
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import NamedTuple

from .. import client, kafka, mirror_maker, proc, tool_output
from ..cluster import Cluster
from ..ends import Ends
from ..errors import BenchError
from ..kafka import Kafka
from ..options import Options
from ..results import (
    FIRST_COPY,
    JAVA_CONSUMER,
    MIRROR_MAKER,
    OWN_CONSUMER,
    PRODUCERS,
    Measurement,
    Sample,
)
from ..run import OVERRUN, Run
from ..sordini import Sordini
from ..workloads import BULK, LARGE, MIB, PARTITIONS, SEGMENT_BYTES, Load
from .tools import scale

FULL_BYTES = 1024 * MIB
MIRROR = "bench"
# Seconds between two looks at a copy.
POLL = 0.01


class Backlog(NamedTuple):
    source: Cluster
    topic: str
    records: int
    size: int


class Point(NamedTuple):
    time: float
    records: int
    cpu: float


def seconds(options: Options) -> float:
    """Of a producer or consumer. A copy takes about as long."""
    return options.share(60)


def fill(run: Run, source: Cluster) -> Backlog:
    """Reading it warms Kafka up."""
    topic = client.create_topic(run, source, PARTITIONS, f"segment.bytes={SEGMENT_BYTES}")
    words = ["consume", f"--fill-bytes={int(FULL_BYTES * scale(run.options))}"]
    run.execute(client.bench(run, source, topic, seconds(run.options), *words))
    with Ends(source, topic, PARTITIONS) as ends:
        size = sum(file.stat().st_size for file in source.data(1).glob(f"{topic}-*/*.log"))
        return Backlog(source, topic, ends.total(), size)


def own_consumer(run: Run, backlog: Backlog) -> Sample:
    words = ["consume", f"--request-bytes={8 * MIB}"]
    load = client.bench(run, backlog.source, backlog.topic, seconds(run.options), *words, lead_in=0)
    raw = json.loads(run.execute(load))
    return Sample({"bytes_per_second": raw["bytes_per_second"]}, raw)


def java_consumer(run: Run, backlog: Backlog) -> Sample:
    words = ["--bootstrap-server", backlog.source.bootstrap(), "--topic", backlog.topic]
    words += ["--num-records", str(backlog.records)]
    raw = run.execute(kafka.tool("ConsumerPerformance", *words))
    rate = tool_output.consumer(raw, backlog.records)["consumed_per_second"]
    return Sample({"bytes_per_second": rate * backlog.size / backlog.records}, raw)


def produce(run: Run, target: Cluster, load: Load) -> Sample:
    """Like the copy, on a new topic without retention."""
    with client.topic(run, target, PARTITIONS, retention=False) as topic:
        words, each, cpu = load.arguments(), seconds(run.options), target.cpu()
        command = client.bench(run, target, topic, each, *words, lead_in=each / 2)
        raw = json.loads(run.execute(command))
        cost = 1e9 * (target.cpu() - cpu) / raw["total_bytes"]
    return Sample({"bytes_per_second": raw["bytes_per_second"], "cpu_per_gb": cost}, raw)


def producers(run: Run, target: Cluster) -> Sample:
    """The faster bulk load."""
    samples = [produce(run, target, load) for load in BULK]
    return max(samples, key=lambda sample: sample.values["bytes_per_second"])


def watch(
    run: Run, backlog: Backlog, target: Cluster, cpu: Callable[[], float], skipped: float = 0
) -> Sample:
    """Measures a copy from when more than the share `skipped` of it is committed."""
    points = [Point(time.monotonic(), 0, cpu())]
    with Ends(target, backlog.topic, PARTITIONS) as ends:
        while points[-1].records < backlog.records:
            time.sleep(POLL)
            if (records := ends.total()) > points[-1].records:
                points.append(Point(time.monotonic(), records, cpu()))
            elif time.monotonic() > points[-1].time + OVERRUN:
                raise BenchError(f"the copy stands still; see the logs in {run.logs}")
            run.tick(target.check_alive)
    first, last = next(p for p in points if p.records > skipped * backlog.records), points[-1]
    if first == last:
        raise BenchError("the copy was too short to measure; raise --seconds")
    size = backlog.size * (last.records - first.records) / backlog.records
    values = {
        "bytes_per_second": size / (last.time - first.time),
        "cpu_per_gb": 1e9 * (last.cpu - first.cpu) / size,
        "start_us": 1e6 * (points[1].time - points[0].time),
        "total_us": 1e6 * (last.time - points[0].time),
    }
    return Sample(values)


def first_copy(run: Run, backlog: Backlog, target: Cluster) -> Sample:
    def mirror(verb: str, *words: str) -> list[str]:
        return client.command(run, target, "mirror", verb, MIRROR, *words)

    run.execute(mirror("create", f"--source={backlog.source.bootstrap()}"))
    with run.job(mirror("start", backlog.topic)) as start:
        sample = watch(run, backlog, target, target.cpu)
        run.finish(start)
    run.execute(mirror("pause"))
    client.delete_topic(run, target, backlog.topic)
    run.execute(mirror("delete"))
    return sample


def by_mirror_maker(run: Run, backlog: Backlog, target: Cluster) -> Sample:
    """The first half of the copy is its warm-up."""
    with mirror_maker.running(run, backlog.source, target, backlog.topic) as process:
        return watch(run, backlog, target, lambda: target.cpu() + proc.cpu(process.pid), 0.5)


def compare(run: Run, backlog: Backlog, target: Cluster) -> None:
    def take(case: str, sample: Callable[[], Sample]) -> None:
        run.settle(target)
        run.measure(Measurement("mirror", target.nodes, case, ""), sample)

    # The journal grows to its size.
    produce(run, target, LARGE)
    for _ in range(run.options.rounds):
        take(OWN_CONSUMER, partial(own_consumer, run, backlog))
        take(PRODUCERS, partial(producers, run, target))
        take(FIRST_COPY, partial(first_copy, run, backlog, target))
    take(JAVA_CONSUMER, partial(java_consumer, run, backlog))
    # Only once, since it remembers what it has copied.
    take(MIRROR_MAKER, partial(by_mirror_maker, run, backlog, target))


def start(run: Run, cluster: Cluster, stack: ExitStack) -> Cluster:
    run.progress.announce(f"starting {cluster.name}")
    stack.callback(cluster.remove)
    cluster.prepare()
    cluster.start()
    return cluster


def measure(run: Run) -> None:
    with ExitStack() as outer:
        backlog = fill(run, start(run, Kafka(run, 1, is_paused=False), outer))
        run.settle(backlog.source)
        for nodes in run.options.nodes:
            with ExitStack() as inner:
                compare(run, backlog, start(run, Sordini(run, nodes), inner))
