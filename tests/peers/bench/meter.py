"""What a cluster and the rest of the machine consume during a measurement."""

import os
import time

from . import kafka, proc
from .cluster import Cluster
from .run import Run
from .sordini import Sordini


class Meter:
    """Counts from its creation. CPU and memory are sums over the nodes."""

    def __init__(self, cluster: Cluster) -> None:
        os.sync()
        self.cluster = cluster
        cluster.check_alive()
        for pid in cluster.pids:
            proc.reset_peak_resident(pid)
        self.written_before, self.others_before = self.written(), proc.others_written()
        self.before = self.counters()

    def counters(self) -> dict[str, float]:
        cluster = self.cluster
        cluster.check_alive()
        return {
            "seconds": time.monotonic(),
            "cpu": cluster.cpu(),
            "machine": cluster.machine_cpu() if isinstance(cluster, Sordini) else 0,
            "compiler": kafka.compiler_cpu(cluster),
            "others": proc.others_cpu(),
            "checkpoints": cluster.checkpoints() or 0,
            "busy": sum(proc.machine_cpu()),
            "stolen": proc.machine_cpu()[1],
        }

    def written(self) -> int:
        """The device's count includes the file system's own writes, so it is preferred."""
        devices = [device.written for device in map(proc.disk, self.cluster.disks()) if device]
        return sum(devices) if devices else sum(map(proc.written_bytes, self.cluster.pids))

    def stop(self, requests: int = 0) -> dict[str, float]:
        """`requests` is the total since the meter's creation."""
        used = {key: value - self.before[key] for key, value in self.counters().items()}
        values = {
            "cores": used["cpu"] / used["seconds"],
            # A compiler thread that exits takes its time out of the sum.
            "compiler_cores": max(0, used["compiler"]) / used["seconds"],
            "other_cores": used["others"] / used["seconds"],
            "stolen_cores": used["stolen"] / used["seconds"],
            "busy_share": used["busy"] / used["seconds"] / len(os.sched_getaffinity(0)),
            "peak_bytes": sum(map(proc.peak_resident, self.cluster.pids)),
        }
        if requests:
            values["cpu_us"] = 1e6 * used["cpu"] / requests
        if requests and isinstance(self.cluster, Sordini):
            values["machine_us"] = 1e6 * used["machine"] / requests
            values["checkpoints"] = used["checkpoints"]
        return values

    def written_per_byte(self, run: Run, produced: int) -> dict[str, float]:
        """Per replica. What the broker or the page cache writes after the load counts too."""
        os.sync()
        seconds = time.monotonic() - self.before["seconds"]
        run.settle(self.cluster)
        os.sync()
        written = self.written() - self.written_before
        return {
            "stored_per_second": produced / seconds,
            "written_per_byte": written / produced / self.cluster.nodes,
            "others_written": (proc.others_written() - self.others_before) / max(1, written),
        }
