"""Three nodes of Sordini or of Kafka, started without blocking and observed through Metadata."""

import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple, Self

import brokers
import failover
from launcher import Processes

from . import wire

NODES = (1, 2, 3)
# Offsets from the first port. Sordini's clients use 1 to 3.
PEER_PORTS, KAFKA_PORTS, PORTS = 10, 20, 30
# Seconds for a step that a healthy cluster must complete.
PATIENCE = 90.0
SORDINI_SETTINGS = ["auto.create.topics.enable=false"]
KAFKA_SETTINGS = [
    *SORDINI_SETTINGS,
    "min.insync.replicas=2",  # a majority, as in Sordini
    "leader.imbalance.check.interval.seconds=10",  # the default of 300 s outlasts the run
]


class Setup(NamedTuple):
    """What one part of the benchmark runs with."""

    directory: Path
    program: str
    port: int
    classes: Path  # of the Java writer
    jars: Path
    rounds: int
    partitions: int
    is_kafka: bool
    announce: Callable[[str], None]


def ports_in_use(first: int) -> list[int]:
    used = []
    for port in range(first, first + PORTS):
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            used.append(port)
    return used


def kafka_nodes(setup: Setup) -> dict[int, brokers.Broker]:
    """Each is a broker and a controller."""
    ports = {n: setup.port + KAFKA_PORTS + 2 * n for n in NODES}
    voters = ",".join(f"{n}@127.0.0.1:{port + 1}" for n, port in ports.items())
    keys = [f"controller.quorum.voters={voters}", "offsets.topic.replication.factor=3"]
    keys += KAFKA_SETTINGS
    return {
        n: brokers.Kafka(
            f"Kafka {n}", setup.directory / str(n), port, setup.jars, [f"node.id={n}", *keys]
        )
        for n, port in ports.items()
    }


class Cluster:
    """Kills its nodes on leaving a `with` block."""

    def __init__(self, setup: Setup, hosts: Mapping[int, str] | None = None) -> None:
        """`hosts` are where the nodes listen to each other. Clients always use 127.0.0.1."""
        self.setup = setup
        directory, program, port = setup.directory, setup.program, setup.port
        if setup.is_kafka:
            self.nodes = kafka_nodes(setup)
        else:
            hosts = hosts or dict.fromkeys(NODES, "127.0.0.1")
            peers = ",".join(f"{n}@{hosts[n]}:{port + PEER_PORTS + n}" for n in NODES)
            self.nodes = {
                n: failover.Node(n, directory / str(n), port + n, program, peers) for n in NODES
            }
            for node in self.nodes.values():
                node.overrides = SORDINI_SETTINGS
        self.addresses = ",".join(node.address for node in self.nodes.values())
        self.running = Processes(directory)
        self.on_launch: Callable[[int, int], None] = lambda node, pid: None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.running.kill(*self.running)

    def launch(self, node: int) -> None:
        self.running.launch(node, self.nodes[node].command())
        self.on_launch(node, self.running[node].pid)

    def start(self) -> None:
        self.setup.announce("starting the nodes")
        for broker in self.nodes.values():
            broker.prepare()
        for node in NODES:
            self.launch(node)
        self.wait("the nodes", self.has_met)

    @contextmanager
    def creating(self, partitions: int) -> Iterator[None]:
        """Creates the topic in the background. The block waits for what it needs of it."""
        command = [self.setup.program, "topic", "create", wire.TOPIC, "--if-not-exists"]
        command += [f"--partitions={partitions}", "--replicas=3", f"--timeout={PATIENCE:.0f}"]
        with (self.setup.directory / "create.log").open("ab") as log:
            creation = subprocess.Popen(
                [*command, "--broker", self.addresses], stdout=log, stderr=log
            )
        try:
            yield
        finally:
            creation.kill()
            creation.wait()

    def kill(self, node: int) -> None:
        self.running.kill(node)

    def terminate(self, node: int) -> None:
        self.running[node].terminate()
        self.running[node].wait(PATIENCE)
        del self.running[node]

    def metadata(self, node: int, timeout: float = 1.0) -> dict[int, wire.Partition]:
        return wire.metadata(self.nodes[node].port, timeout)

    def has_met(self) -> bool:
        try:
            return all(brokers.metadata(n.port)[0] == len(NODES) for n in self.nodes.values())
        except OSError:
            return False

    def all_agree(self, holds: Callable[[wire.Partition], bool]) -> bool:
        """Every node answers, and says so of every partition."""
        views = (self.metadata(node) for node in NODES)
        return all(view and all(map(holds, view.values())) for view in views)

    def is_in_sync(self) -> bool:
        return self.all_agree(lambda p: p.in_sync == len(NODES) and p.leader != wire.NO_LEADER)

    def is_balanced(self) -> bool:
        return self.all_agree(lambda p: p.in_sync == len(NODES) and p.leader == p.preferred)

    def within(self, seconds: float, done: Callable[[], bool], poll: float = 0.05) -> bool:
        """Waits until `done`, or for so long. A node that exits unasked is an error."""
        deadline = time.monotonic() + seconds
        while not done():
            self.running.check_alive()
            if time.monotonic() > deadline:
                return False
            time.sleep(poll)
        return True

    def wait(self, what: str, done: Callable[[], bool]) -> None:
        self.setup.announce(f"waiting for {what}")
        if not self.within(PATIENCE, done, 0.1):
            raise TimeoutError(f"waited {PATIENCE:.0f} s for {what}")
