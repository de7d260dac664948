"""Records at a fixed rate through a real client library, to random partitions of one topic.

`rdkafka.py` and `Paced.java` take the same arguments and report through files in DIRECTORY:

    BOOTSTRAP TOPIC PARTITIONS GROUPS RATE RECORDS PATIENCE_SECONDS DIRECTORY

`rdkafka.py` takes its number of producers before them.

A client writes to every partition, waits until each group has read that, and creates `ready`. Once
`go` exists, it sends the records. It ends when all are acknowledged and read, or PATIENCE_SECONDS
after the last was due. `waits` then has one line for the producer and one for each group: for every
record, the microseconds from when it was due, or -1.
"""

import math
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from .. import kafka
from ..children import spawn
from ..cluster import Cluster
from ..errors import BenchError
from ..meter import Meter
from ..results import JAVA, RDKAFKA_PRODUCERS, RDKAFKAS, Sample
from ..run import OVERRUN, Job, Run
from ..workloads import PACED_RATE, PACED_RECORD_BYTES
from .figures import Waits, course, figures

HERE = Path(__file__).resolve().parent
POLL = 0.05  # seconds


@dataclass(frozen=True)
class Shape:
    library: str
    partitions: int
    groups: int
    seconds: float  # after the lead-in
    patience: float


@dataclass
class Client:
    run: Run
    shape: Shape
    job: Job
    directory: Path
    log: Path

    def wait_for(self, name: str, seconds: float = 0) -> None:
        deadline = time.monotonic() + seconds + OVERRUN
        while True:
            has_exited = self.job.poll() is not None
            if (self.directory / name).exists():
                return
            if has_exited or time.monotonic() > deadline:
                what = "failed" if has_exited else "hangs"
                raise BenchError(f"the {self.shape.library} client {what}; see {self.log}")
            time.sleep(POLL)
            self.run.tick()

    def go(self) -> None:
        (self.directory / "go").touch()

    def waits(self) -> Waits:
        """Waits for the end of the load."""
        lead_in = self.run.options.lead_in
        self.wait_for("waits", lead_in + self.shape.seconds + self.shape.patience)
        lines = (self.directory / "waits").read_text().splitlines()
        acknowledged, *read = ([int(word) for word in line.split()] for line in lines)
        return Waits(acknowledged, read, PACED_RATE, lead_in, self.shape.patience)


def program(run: Run, library: str) -> list[str]:
    if library != JAVA:
        producers = RDKAFKA_PRODUCERS if library == RDKAFKAS else 1
        return [sys.executable, "-P", str(HERE / "rdkafka.py"), str(producers)]
    classes = run.scratch / "classes"
    if not (classes / "Paced.class").exists():
        source = str(HERE / "Paced.java")
        run.execute(["javac", "-proc:none", "-cp", f"{kafka.JARS}/*", "-d", str(classes), source])
    return kafka.java(kafka.TOOL_HEAP, "Paced", classes=classes)


@contextmanager
def ready(run: Run, cluster: Cluster, topic: str, shape: Shape) -> Iterator[Client]:
    """A client that is connected and waits for `go`."""
    directory = Path(tempfile.mkdtemp(prefix="paced-", dir=run.scratch))
    records = math.ceil(PACED_RATE * (run.options.lead_in + shape.seconds))
    numbers = (shape.partitions, shape.groups, PACED_RATE, records, shape.patience)
    arguments = [cluster.bootstrap(), topic, *map(str, numbers), str(directory)]
    log = run.logs / f"{cluster.directory.name}-{shape.library.lower()}.log"
    with log.open("ab") as file:
        job = spawn([*program(run, shape.library), *arguments], file)
    with job:
        try:
            client = Client(run, shape, job, directory, log)
            client.wait_for("ready")
            yield client
        finally:
            job.kill()


def measure(run: Run, cluster: Cluster, topic: str, shape: Shape) -> Sample:
    with ready(run, cluster, topic, shape) as client:
        run.settle(cluster)
        meter = Meter(cluster)
        client.go()
        waits = client.waits()
        stored = sum(wait >= 0 for wait in waits.acknowledged)
        if not stored:
            raise BenchError(f"no record was acknowledged; see {client.log}")
        used = meter.stop(stored)
    written = meter.written_per_byte(run, stored * PACED_RECORD_BYTES)
    return Sample(figures(waits) | used | written, {"course": course(waits)})
