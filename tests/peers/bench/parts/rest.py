"""CPU and memory of an idle cluster, before and after the loads."""

from collections.abc import Sequence

from ..cluster import Cluster
from ..meter import Meter
from ..options import Options
from ..results import Sample
from ..run import Run

BEFORE, AFTER = "before the loads", "after the loads"


def seconds(options: Options, case: str) -> float:
    """After the loads, an allocator needs time to return memory."""
    return options.share(4 if case == AFTER else 20)


def measure(case: str, run: Run, clusters: Sequence[Cluster]) -> None:
    def idle(cluster: Cluster) -> Sample:
        meter = Meter(cluster)
        run.sleep(seconds(run.options, case))
        return Sample({"cores": meter.stop()["cores"], "resident_bytes": cluster.resident()})

    for cluster in clusters:
        run.turn("rest", case, cluster, idle)
