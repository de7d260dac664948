"""Three nodes that reach each other only through relays."""

import itertools
import subprocess
from pathlib import Path
from typing import Any

import failover
from launcher import HOST, Processes, reserve, reserve_address

from .audit import PARTITIONS, TOPICS
from .network import Relay
from .security import Security

NODES = (1, 2, 3)
SETTINGS = [
    "auto.create.topics.enable=false",
    "group.initial.rebalance.delay.ms=0",
    # Few, so that reassignments move the coordinators in use.
    f"offsets.topic.num.partitions={PARTITIONS}",
    f"transaction.state.log.num.partitions={PARTITIONS}",
    # Small, so that segments roll and the journal wraps.
    "log.roll.ms=30000",
    "journal.bytes=33554432",
]


class Cluster(failover.Cluster):
    """Nodes are launched without waiting for them, since one that is cut off is never ready."""

    # Seconds that clients add to each round of their work, for a lighter load.
    rest = 0.0

    def __init__(self, directory: Path, program: str, security: Security) -> None:
        self.directory, self.program, self.security = directory, program, security
        self.listen = {node: reserve_address() for node in NODES}
        self.addresses = ",".join(self.listen.values())
        self.ports = {node: reserve() for node in NODES}
        self.relays = {(a, b): Relay(self.ports[b]) for a, b in itertools.permutations(NODES, 2)}
        self.running = Processes(directory)

    def command(self, *words: str) -> list[str]:
        return [*super().command(*words), *self.security.command]

    def client(self, more: dict[str, Any]) -> dict[str, Any]:
        """The configuration of a librdkafka client."""
        return {
            "bootstrap.servers": self.addresses,
            "log_level": 0,
            "reconnect.backoff.max.ms": 500,
            "topic.metadata.refresh.interval.ms": 5000,
            **self.security.client,
            **more,
        }

    def start(self) -> None:
        """Launches every node that is down."""
        for node in sorted(set(NODES) - set(self.running)):
            ports = {n: self.ports[n] if n == node else self.relays[node, n].port for n in NODES}
            peers = ",".join(f"{n}@{HOST}:{port}" for n, port in ports.items())
            command = [self.program, "serve", "--node", str(node), "--peers", peers]
            command += ["--listen", self.listen[node], "--data", str(self.directory / str(node))]
            command += [f"--set={setting}" for setting in SETTINGS + self.security.broker]
            self.running.launch(node, command)

    def provision(self) -> None:
        """Creates the topics, and the user of a secured cluster."""
        for topic in TOPICS:
            self.ask("topic", "create", topic, f"--partitions={PARTITIONS}", "--replicas=3")
        if self.security.client:
            user = self.add_user()
            resources = [f"--topic={topic}" for topic in TOPICS]
            resources += ["--group=soak-*", "--transactional-id=soak-*"]
            self.ask("acl", "add", user, "read,write", *resources)
            self.ask("acl", "add", user, "alter-configs", "--group=soak-*")

    def add_user(self) -> str:
        """Adds the workloads' user, and returns its name."""
        user, password = (self.security.client[f"sasl.{key}"] for key in ("username", "password"))
        command = self.command("user", "add", user)
        subprocess.run(command, input=password, text=True, check=True, capture_output=True)
        return user

    def check_alive(self) -> None:
        self.running.check_alive()

    def kill(self, *nodes: int) -> None:
        self.running.kill(*nodes)

    def check_directories(self) -> None:
        """Stops the nodes in order, and runs `sordini check` on what they leave."""
        self.check_alive()
        nodes = list(self.running)
        self.running.stop(*nodes, timeout=60)
        for node in nodes:
            command = [self.program, "check", str(self.directory / str(node))]
            subprocess.run(command, text=True, check=True, capture_output=True)
