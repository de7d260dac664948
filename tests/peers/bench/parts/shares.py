"""A share group that drains a topic, with Kafka's tool and its default client settings."""

from collections.abc import Sequence
from functools import partial

from .. import client, kafka, tool_output
from ..cluster import Cluster
from ..meter import Meter
from ..results import Sample
from ..run import Run
from ..workloads import PARTITIONS
from .tools import FULL_RECORDS, RECORD_BYTES, scale

CONSUMERS = 8


def drain(run: Run, cluster: Cluster) -> Sample:
    records = max(100, int(scale(run.options) * FULL_RECORDS))
    with client.topic(run, cluster, PARTITIONS, retention=False) as topic:
        target = ["--bootstrap-server", cluster.bootstrap(), "--topic", topic]
        target += ["--num-records", str(records)]
        sizes = [f"--record-size={RECORD_BYTES}", "--throughput=-1"]
        tool_output.producer(
            run.execute(kafka.tool("ProducerPerformance", *target, *sizes)), records
        )
        # This also spares Kafka the wait for the group's state to be initialized.
        reset = ["group", "reset", topic, "--share", f"--topic={topic}", "--to=beginning"]
        run.execute(client.command(run, cluster, *reset, "--execute"))
        run.settle(cluster)
        meter = Meter(cluster)
        group = [f"--group={topic}", f"--threads={CONSUMERS}", "--timeout=60000"]
        raw = run.execute(kafka.tool("ShareConsumerPerformance", *target, *group))
        values = meter.stop() | tool_output.share_consumer(raw, records)
    return Sample(values | {"records": records}, raw)


def measure(run: Run, clusters: Sequence[Cluster]) -> None:
    for cluster in clusters:
        if cluster.is_jvm and run.options.warm_up:
            run.turn("rehearsal", "shares", cluster, partial(drain, run))
    for cluster in run.order(clusters):
        run.turn("shares", "", cluster, partial(drain, run))
