"""The time from starting a process to its first Metadata response."""

import os
import time
from collections.abc import Callable
from functools import partial

from .. import client
from ..cluster import Cluster
from ..errors import BenchError
from ..kafka import Kafka
from ..options import Options
from ..results import KAFKA, SORDINI, Measurement, Sample
from ..run import Run
from ..sordini import Sordini
from ..workloads import SMALL

PARTITIONS = 1000
# Bounds the disk use. In 10 s it still fills the journal several times.
RATE = 20_000
CREATE_SECONDS = 180
CREATING = ("NOT_LEADER_OR_FOLLOWER", "UNKNOWN_TOPIC_OR_PARTITION")
EMPTY, KILLED = "empty data directory", f"after `kill -9` under load, {PARTITIONS:,} partitions"


def seconds(options: Options) -> float:
    return options.share(6)


def repeats(options: Options) -> int:
    return 3 if options.seconds >= 10 else 1


def empty(run: Run, cluster: Cluster) -> float:
    cluster.prepare()
    os.sync()
    return cluster.start()


def killed(run: Run, cluster: Cluster) -> float:
    empty(run, cluster)
    topic = client.create_topic(run, cluster, PARTITIONS)
    words = [*SMALL.arguments(), f"--rate={RATE}"]
    length = seconds(run.options)
    deadline = time.monotonic() + CREATE_SECONDS
    while True:
        try:
            run.execute(client.bench(run, cluster, topic, length, *words), length)
            break
        except BenchError as error:
            # Kafka can take longer to create the partitions than the client waits for them.
            if not any(name in str(error) for name in CREATING) or time.monotonic() > deadline:
                raise
    with run.job(client.bench(run, cluster, topic, 3600, *words)) as load:
        run.sleep(run.options.share(30))
        if load.poll() is not None:
            run.finish(load)
        cluster.kill()
    os.sync()
    return cluster.start(topics=1)


def timed(run: Run, name: str, start: Callable[[Run, Cluster], float]) -> Sample:
    # The long session timeout of a paused Kafka would delay its return after a kill.
    cluster = Kafka(run, 1, is_paused=False) if name == KAFKA else Sordini(run, 1)
    run.describe(cluster, f"{name}, startup")
    try:
        return Sample({"startup_us": 1e6 * start(run, cluster)})
    finally:
        cluster.remove()


def measure(run: Run) -> None:
    names = [SORDINI, KAFKA][: run.options.brokers]
    for case, start, count in ((EMPTY, empty, repeats(run.options)), (KILLED, killed, 1)):
        for name in names * count * run.options.rounds:
            run.measure(Measurement("startup", 1, case, name), partial(timed, run, name, start))
