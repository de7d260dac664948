"""Kafka's own performance tools, with their default client settings."""

from collections.abc import Sequence
from functools import partial

from .. import client, kafka, tool_output
from ..cluster import Cluster
from ..meter import Meter
from ..options import FULL_SECONDS, Options
from ..results import Sample
from ..run import Run
from ..workloads import PARTITIONS

RECORD_BYTES = 1024
FULL_RECORDS, FULL_ROUND_TRIPS = 1_000_000, 10_000
# Kafka first gets an unmeasured pass of this relative size: the tools use code that the warm-up
# has not, such as idempotence and group coordination.
REHEARSAL = 0.3


def scale(options: Options) -> float:
    return min(1.0, options.seconds / FULL_SECONDS)


def rehearses(options: Options) -> bool:
    """The target for these tools counts bytes, which a cold JVM does not change."""
    return bool(options.warm_up) and not options.alone and not options.targets


def tools(run: Run, size: float, cluster: Cluster) -> Sample:
    records, trips = (max(100, int(size * full)) for full in (FULL_RECORDS, FULL_ROUND_TRIPS))
    record_size = f"--record-size={RECORD_BYTES}"
    raw: dict[str, str] = {}

    def tool(name: str, topic: str, count: int, *words: str) -> list[str]:
        target = ["--bootstrap-server", cluster.bootstrap(), "--topic", topic]
        return kafka.tool(name, *target, "--num-records", str(count), *words)

    with client.topic(run, cluster, PARTITIONS, retention=False) as topic:
        meter = Meter(cluster)
        producer = tool("ProducerPerformance", topic, records, record_size, "--throughput=-1")
        raw["producer"] = run.execute(producer)
        values = meter.stop() | meter.written_per_byte(run, records * RECORD_BYTES)
        values |= tool_output.producer(raw["producer"], records)
        raw["consumer"] = run.execute(tool("ConsumerPerformance", topic, records))
        values |= tool_output.consumer(raw["consumer"], records)
    with client.topic(run, cluster, 1) as topic:
        run.settle(cluster)
        end_to_end = tool("EndToEndLatency", topic, trips, record_size, "--producer-acks=all")
        raw["end to end"] = run.execute(end_to_end)
        values |= tool_output.end_to_end(raw["end to end"])
    return Sample(values | {"records": records, "round_trips": trips}, raw)


def measure(run: Run, clusters: Sequence[Cluster]) -> None:
    size = scale(run.options)
    for cluster in clusters:
        if cluster.is_jvm and rehearses(run.options):
            run.turn("rehearsal", "tools", cluster, partial(tools, run, REHEARSAL * size))
    for cluster in run.order(clusters):
        run.turn("tools", "", cluster, partial(tools, run, size))
