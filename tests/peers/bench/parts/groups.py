"""Ten consumer groups that read one topic while it is written."""

from collections.abc import Sequence
from functools import partial

from .. import client
from ..cluster import Cluster
from ..options import Options
from ..paced import driver
from ..results import RDKAFKA, Sample
from ..run import Run
from ..workloads import GROUPS, PARTITIONS


def seconds(options: Options) -> float:
    return options.share(4)


def fan_out(run: Run, cluster: Cluster) -> Sample:
    length = seconds(run.options)
    shape = driver.Shape(RDKAFKA, PARTITIONS, GROUPS, length, patience=length)
    with client.topic(run, cluster, PARTITIONS) as topic:
        return driver.measure(run, cluster, topic, shape)


def measure(run: Run, clusters: Sequence[Cluster]) -> None:
    for cluster in run.order(clusters):
        run.turn("groups", "", cluster, partial(fan_out, run))
