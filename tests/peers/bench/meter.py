"""What a cluster and the rest of the machine consume during a measurement."""

import os
import time

from . import kafka, proc
from .cluster import Cluster
from .sordini import Sordini


class Meter:
    """Counts from its creation. CPU and memory are sums over the nodes."""

    def __init__(self, cluster: Cluster) -> None:
        os.sync()
        self.cluster = cluster
        self.peak = cluster.resident()
        self.written_before = self.written()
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
            "stolen": proc.machine_cpu()[1],
        }

    def written(self) -> int:
        """The device's count includes the file system's own writes, so it is preferred."""
        device = proc.disk(self.cluster.directory)
        return device.written if device else sum(map(proc.written_bytes, self.cluster.pids))

    def observe(self) -> None:
        self.cluster.check_alive()
        self.peak = max(self.peak, self.cluster.resident())

    def stop(self, requests: int = 0, produced: int = 0) -> dict[str, float]:
        """`requests` and the bytes `produced` are totals since the meter's creation."""
        self.observe()
        used = {key: value - self.before[key] for key, value in self.counters().items()}
        values = {
            "cores": used["cpu"] / used["seconds"],
            # A compiler thread that exits takes its time out of the sum.
            "compiler_cores": max(0, used["compiler"]) / used["seconds"],
            "other_cores": used["others"] / used["seconds"],
            "stolen_cores": used["stolen"] / used["seconds"],
            "peak_bytes": self.peak,
        }
        if requests:
            values["cpu_us"] = 1e6 * used["cpu"] / requests
        if requests and isinstance(self.cluster, Sordini):
            values["machine_us"] = 1e6 * used["machine"] / requests
        if produced:
            os.sync()  # what is still in the page cache counts too
            written = self.written() - self.written_before
            values["written_per_byte"] = written / produced / self.cluster.nodes
        return values
