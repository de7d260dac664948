"""Three nodes of Apache Kafka, for failover.sh."""

from pathlib import Path
from typing import Any

from brokers import Kafka
from failover import Cluster


class KafkaCluster(Cluster):
    """Three nodes of Kafka on this machine, each a broker and a controller."""

    def __init__(self, directory: Path, port: int, program: str, jars: Path, *more: str) -> None:
        self.program = program
        numbers = (1, 2, 3)
        ports = {n: port + 2 * n for n in numbers}
        voters = ",".join(f"{n}@127.0.0.1:{p + 1}" for n, p in ports.items())
        keys = [f"controller.quorum.voters={voters}", "offsets.topic.replication.factor=3", *more]
        nodes: list[Any] = [
            Kafka(f"Kafka {n}", directory / str(n), p, jars, [f"node.id={n}", *keys])
            for n, p in ports.items()
        ]
        self.nodes = nodes
        self.addresses = ",".join(node.address for node in self.nodes)
