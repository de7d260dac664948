"""One run: its commands, and the turns in which only one cluster is active."""

import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from . import proc
from .children import spawn
from .cluster import Cluster
from .errors import BenchError
from .options import Options
from .progress import Progress
from .results import Measurement, Results, Sample, nodes_title

TICK = 0.5  # seconds between two samples while a command runs
OVERRUN = 300.0  # seconds that a command may take beyond its planned duration
FREE_BYTES_MIN = 1 << 30
AT_REST = 0.1  # cores per node, and share of the time in which the disk is busy

Job = subprocess.Popen[str]
Observer = Callable[[], None]


@dataclass
class Run:
    options: Options
    program: Path
    client: Path
    scratch: Path
    results: Results
    progress: Progress
    turns: int = 0
    current: Cluster | None = None  # whose turn it is

    @property
    def disk(self) -> Path:
        """For measuring the bare disk."""
        return self.scratch / "bare"

    @property
    def logs(self) -> Path:
        return self.options.out / "logs"

    def record(self, measurement: Measurement) -> None:
        self.results.measurements.append(measurement)
        self.results.save(self.options.out / "results.json")
        if measurement.error:
            self.progress.write(f"failed: {measurement.title}: {measurement.error}")

    @contextmanager
    def job(self, command: Sequence[str]) -> Iterator[Job]:
        """A command that runs at most until the end of the block."""
        with spawn(command, subprocess.PIPE) as process:
            try:
                yield process
            finally:
                process.kill()

    def finish(self, job: Job, seconds: float = 0, observe: Observer | None = None) -> str:
        """Returns the output of a job that should take so long."""
        deadline = time.monotonic() + seconds + OVERRUN
        while True:
            try:
                output, errors = job.communicate(timeout=TICK)
                break
            except subprocess.TimeoutExpired:
                if time.monotonic() > deadline:
                    raise BenchError(f"{job.args!r} hangs; see the logs in {self.logs}") from None
                self.tick(observe)
        if job.returncode != 0:
            cause = (errors or output).strip()[-1000:]
            raise BenchError(f"{cause} (exit code {job.returncode}); see the logs in {self.logs}")
        return output

    def execute(
        self, command: Sequence[str], seconds: float = 0, observe: Observer | None = None
    ) -> str:
        with self.job(command) as job:
            return self.finish(job, seconds, observe)

    def tick(self, observe: Observer | None = None) -> None:
        if shutil.disk_usage(self.scratch).free < FREE_BYTES_MIN:
            raise BenchError("the disk is nearly full; lower --retention-mib or free some space")
        if self.current:
            self.current.checkpoints()
        if observe:
            observe()
        self.progress.refresh()

    def sleep(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        while (left := until - time.monotonic()) > 0:
            time.sleep(min(left, TICK))
            self.tick()

    def settle(self, cluster: Cluster) -> None:
        """Waits, for a bounded time, until a cluster and the disk have no work left."""
        deadline = time.monotonic() + self.options.share(4)
        while True:
            os.sync()
            cluster.check_alive()
            cpu, disk = cluster.cpu(), sum(map(proc.disk_busy, cluster.disks()))
            self.sleep(TICK)
            cores = (cluster.cpu() - cpu) / TICK / cluster.nodes
            disk_share = (sum(map(proc.disk_busy, cluster.disks())) - disk) / TICK
            if max(cores, disk_share) <= AT_REST or time.monotonic() > deadline:
                return

    def describe(self, cluster: Cluster, label: str) -> None:
        settings = cluster.settings(1).items()
        self.results.settings[label] = {
            key: value.replace(str(self.scratch), "DIR") for key, value in settings
        }

    @contextmanager
    def started(self, clusters: Sequence[Cluster]) -> Iterator[None]:
        """Starts the clusters and leaves them paused; removes them after the block."""
        with ExitStack() as stack:
            for cluster in clusters:
                stack.callback(cluster.remove)
                self.progress.announce(f"starting {cluster.name}, {nodes_title(cluster.nodes)}")
                self.describe(cluster, f"{cluster.name}, node 1 of {cluster.nodes}")
                cluster.prepare()
                cluster.start()
                self.settle(cluster)
                cluster.pause()
            yield

    @contextmanager
    def active(self, cluster: Cluster) -> Iterator[None]:
        """What the cluster leaves to write or delete is done before it is paused again."""
        try:
            self.current = cluster
            cluster.resume()
            self.settle(cluster)
            try:
                yield
            except BenchError:
                self.settle(cluster)  # reports a broker that has died, which is the better cause
                raise
            self.settle(cluster)
        finally:
            self.current = None
            cluster.pause()

    def measure(self, what: Measurement, take: Callable[[], Sample]) -> Sample | None:
        """Records a sample, or its failure: the rest of the run is still of use."""
        self.progress.announce(what.title)
        since, others = time.monotonic(), proc.others_cpu()
        try:
            sample = take()
        except (BenchError, OSError) as error:
            self.record(replace(what, error=str(error)))
            return None
        # A metered sample has its own figure, for just the time of its load.
        disturbance = {"other_cores": (proc.others_cpu() - others) / (time.monotonic() - since)}
        self.record(replace(what, values=disturbance | sample.values, raw=sample.raw))
        return sample

    def turn(
        self,
        part: str,
        case: str,
        cluster: Cluster,
        take: Callable[[Cluster], Sample],
        name: str = "",
    ) -> Sample | None:
        def resumed() -> Sample:
            with self.active(cluster):
                return take(cluster)

        return self.measure(Measurement(part, cluster.nodes, case, name or cluster.name), resumed)

    def order(self, clusters: Sequence[Cluster]) -> Iterator[Cluster]:
        """The clusters once per round. Each round reverses the order, so that drift cancels out."""
        for _ in range(self.options.rounds):
            self.turns += 1
            yield from clusters if self.turns % 2 else reversed(clusters)
