"""The same paced records in few and in many partitions, with one consumer group."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from .. import client
from ..cluster import Cluster
from ..options import Options
from ..paced import driver
from ..results import Sample, spread_title
from ..run import Run
from ..steady import Length
from ..workloads import SPREAD_FEW


def seconds(options: Options) -> float:
    return options.share(2)


def has_turn(options: Options, partitions: int, is_jvm: bool) -> bool:
    """No target is about Kafka with few partitions."""
    return not (options.targets and is_jvm and partitions == SPREAD_FEW)


def measure(run: Run, clusters: Sequence[Cluster]) -> None:
    """The topics stay, since Kafka takes long to delete them: this is the clusters' last step."""
    patience, length = seconds(run.options), Length(seconds(run.options))
    topics: dict[tuple[Cluster, int], str] = {}

    def take(shape: driver.Shape, cluster: Cluster) -> Sample:
        key = (cluster, shape.partitions)
        if key not in topics:
            topics[key] = client.create_topic(run, cluster, shape.partitions)

        def lasting(time: float) -> Sample:
            return driver.measure(run, cluster, topics[key], replace(shape, seconds=time))

        # Few logs are written as their records arrive, so nothing waits for a checkpoint.
        is_few = shape.partitions == SPREAD_FEW
        sample = lasting(patience) if is_few else length.measure(lasting)
        return Sample(sample.values | {"partitions": shape.partitions}, sample.raw)

    for partitions in (SPREAD_FEW, run.options.partitions):
        chosen = [one for one in clusters if has_turn(run.options, partitions, one.is_jvm)]
        for library in run.options.libraries:
            shape = driver.Shape(library, partitions, 1, length.seconds, patience)
            case = spread_title(library, is_many=partitions != SPREAD_FEW)
            for cluster in run.order(chosen):
                run.turn("partitions", case, cluster, partial(take, shape))
