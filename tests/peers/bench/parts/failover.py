"""How long a producer waits when one of three nodes is killed."""

from dataclasses import replace
from functools import partial

from .. import client
from ..kafka import Kafka
from ..paced import driver
from ..paced.figures import figures
from ..results import KAFKA, RDKAFKA, SORDINI, Measurement, Sample, spread_title
from ..run import Run
from ..sordini import Sordini
from ..workloads import SPREAD_FEW

NODES, VICTIM = 3, 2
# Records for the dead node's partitions wait for the whole outage, even if the load ends before.
SHAPE = driver.Shape(RDKAFKA, SPREAD_FEW, groups=0, seconds=2, patience=60)


def killed(run: Run, name: str, partitions: int) -> Sample:
    # A paused Kafka's long timeouts would be the result.
    cluster = Kafka(run, NODES, is_paused=False) if name == KAFKA else Sordini(run, NODES)
    run.describe(cluster, f"{name}, failover")
    try:
        cluster.prepare()
        cluster.start()
        topic = client.create_topic(run, cluster, partitions)
        with driver.ready(run, cluster, topic, replace(SHAPE, partitions=partitions)) as load:
            run.settle(cluster)
            load.go()
            run.sleep(run.options.lead_in + SHAPE.seconds / 4)
            cluster.kill_node(VICTIM)
            waits = load.waits()
        cluster.check_alive()
        return Sample(figures(waits))
    finally:
        cluster.remove()


def measure(run: Run) -> None:
    turns = [(SORDINI, run.options.partitions), (SORDINI, SPREAD_FEW), (KAFKA, SPREAD_FEW)]
    for name, partitions in turns[: 1 + run.options.brokers] * run.options.rounds:
        case = "" if partitions == SPREAD_FEW else spread_title(RDKAFKA, is_many=True)
        take = partial(killed, run, name, partitions)
        run.measure(Measurement("failover", NODES, case, name), take)
