"""Kills, link cuts and reassignments. Each kind has its own seeded schedule, so they overlap."""

import logging
import random
from contextlib import closing

from kafka import KafkaAdminClient, TopicPartition
from kafka.errors import KafkaError

from .audit import PARTITIONS, TOPICS, History
from .clients import Client
from .cluster import NODES, Cluster

MOVED = [*TOPICS, "__consumer_offsets", "__transaction_state"]

log = logging.getLogger(__name__)


class Fault(Client):
    """Strikes again and again, and leaves the cluster healthy when it stops."""

    interval = (4.0, 14.0)

    def __init__(self, name: str, cluster: Cluster, history: History, seed: int) -> None:
        super().__init__(name, cluster, history)
        self.random = random.Random(f"{seed} {name}")

    def work(self) -> None:
        while not self.pause(*self.interval):
            self.strike()

    def pause(self, shortest: float, longest: float) -> bool:
        return self.stopping.wait(self.random.uniform(shortest, longest))

    def strike(self) -> None:
        raise NotImplementedError


class Kills(Fault):
    """SIGKILL, mostly of one node, sometimes of two or of all."""

    def strike(self) -> None:
        self.cluster.check_alive()
        nodes = self.random.sample(NODES, self.random.choice([1] * 6 + [2, 3]))
        log.info("kill %s", nodes)
        self.cluster.kill(*nodes)
        self.history.count(self.name)
        self.pause(0, 3)
        log.info("start %s", nodes)
        self.cluster.start()


class Cuts(Fault):
    """Cuts links between nodes. Clients still reach every node."""

    def strike(self) -> None:
        a, b, c = self.random.sample(NODES, 3)
        outgoing, incoming = [(a, b), (a, c)], [(b, a), (c, a)]
        shapes = [outgoing + incoming] * 3 + [outgoing, incoming, [(a, b), (b, a)], [(a, b)]]
        links, how = self.random.choice(shapes), self.random.choice(["close", "stall", "drop"])
        log.info("%s %s", how, links)
        relays = [self.cluster.relays[link] for link in links]
        for relay in relays:
            if how == "close":
                relay.close()
            else:
                relay.stall()
        self.history.count(self.name)
        self.pause(0.5, 5)
        log.info("heal %s", links)
        for relay in relays:
            if how == "drop":
                relay.close()
            relay.heal()


class Reassignments(Fault):
    """Gives a partition one to three replicas, those of the coordinators included."""

    interval = (1.0, 5.0)

    def strike(self) -> None:
        partition = TopicPartition(self.random.choice(MOVED), self.random.randrange(PARTITIONS))
        replicas = self.random.sample(NODES, self.random.choice([1, 2, 2, 3, 3, 3, 3]))
        keys = {"bootstrap_servers": self.cluster.addresses, "request_timeout_ms": 5000}
        try:
            with closing(KafkaAdminClient(**keys, **self.cluster.security.admin)) as admin:
                error = admin.alter_partition_reassignments({partition: replicas})[partition]
        except (KafkaError, OSError) as failure:
            error = failure
        log.info("%s to %s: %s", partition, replicas, error or "accepted")
        if error is None:
            self.history.count(self.name)
