"""CPU and memory of an idle cluster, before and after the loads."""

from collections.abc import Sequence

from ..cluster import Cluster
from ..meter import Meter
from ..options import Options
from ..results import Sample
from ..run import Run

BEFORE, AFTER = "before the loads", "after the loads"
# Sordini keeps records in its cache for 30 s. Only smoke runs do not wait for that.
EXPIRY_SECONDS = 40.0


def seconds(options: Options, case: str) -> float:
    return EXPIRY_SECONDS if case == AFTER and options.seconds >= 10 else options.share(20)


def measure(case: str, run: Run, clusters: Sequence[Cluster]) -> None:
    def idle(cluster: Cluster) -> Sample:
        meter = Meter(cluster)
        run.sleep(seconds(run.options, case))
        return Sample({"cores": meter.stop()["cores"], "resident_bytes": cluster.resident()})

    for cluster in clusters:
        run.turn("rest", case, cluster, idle)
