"""The processes of one broker or cluster: started, paused, resumed and killed by their IDs."""

import itertools
import shutil
import signal
import socket
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import brokers

from . import proc, volume
from .children import spawn
from .errors import BenchError
from .flatness import Repeats

HOST = "127.0.0.1"
START_SECONDS = 180.0
# Below the ephemeral range, so that no client takes the port of a broker that restarts.
_ports = itertools.count(22_100)


class Ports(NamedTuple):
    plain: int
    tls: int
    peer: int


def free_port() -> int:
    while True:
        port = next(_ports)
        try:
            socket.create_server((HOST, port)).close()
        except OSError:
            if port > 30_000:
                raise
        else:
            return port


def write_properties(file: Path, settings: Mapping[str, str]) -> None:
    file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))


class Cluster(ABC):
    """`name` labels its results. Nodes are numbered from 1."""

    is_jvm = False

    def __init__(
        self, name: str, nodes: int, parent: Path, logs: Path, is_cloud: bool = False
    ) -> None:
        self.is_cloud, self.volumes = is_cloud, ExitStack()
        self.name, self.nodes, self.logs = name, nodes, logs
        self.ports = {n + 1: Ports(free_port(), free_port(), free_port()) for n in range(nodes)}
        self.directory = parent / f"{name}-{nodes}-{self.ports[1].plain}".replace(" ", "-").lower()
        self.processes: dict[int, subprocess.Popen[str]] = {}
        self.repeats = Repeats()

    @abstractmethod
    def settings(self, node: int) -> dict[str, str]:
        """Every key that is set."""

    @abstractmethod
    def command(self, node: int) -> list[str]: ...

    def config(self, node: int) -> Path:
        return self.directory / f"{node}.properties"

    def data(self, node: int) -> Path:
        return self.directory / str(node)

    def log(self, node: int) -> Path:
        return self.logs / f"{self.directory.name}-node-{node}.log"

    def bootstrap(self, tls: bool = False) -> str:
        return ",".join(f"{HOST}:{p.tls if tls else p.plain}" for p in self.ports.values())

    def listeners(self, node: int) -> str:
        ports = self.ports[node]
        return f"PLAINTEXT://{HOST}:{ports.plain},SSL://{HOST}:{ports.tls}"

    def voters(self) -> str:
        return ",".join(f"{node}@{HOST}:{ports.peer}" for node, ports in self.ports.items())

    @property
    def pids(self) -> list[int]:
        return [process.pid for process in self.processes.values()]

    def cpu(self) -> float:
        return sum(map(proc.cpu, self.pids))

    def resident(self) -> int:
        return sum(map(proc.resident, self.pids))

    def disks(self) -> list[Path]:
        """A directory on each."""
        return [*map(self.data, self.ports)] if self.is_cloud else [self.directory]

    def checkpoints(self) -> int | None:
        """How many node 1 has taken. Several between two calls count as one."""
        return None

    def prepare(self) -> None:
        """What precedes the first start, and does not count towards it."""
        self.directory.mkdir()
        for node in self.ports:
            write_properties(self.config(node), self.settings(node))
            if self.is_cloud:
                self.volumes.enter_context(volume.mounted(self.data(node)))

    def start(self, topics: int = 0) -> float:
        """Returns the seconds until Metadata lists all nodes, and so many topics."""
        since = time.monotonic()
        for node in self.ports:
            with self.log(node).open("ab") as log:
                self.processes[node] = spawn(self.command(node), log)
        self.wait_until_ready(topics)
        return time.monotonic() - since

    def wait_until_ready(self, topics: int = 0) -> None:
        since = time.monotonic()
        while not self.is_ready(topics):
            self.check_alive()
            waited = time.monotonic() - since
            if waited > START_SECONDS:
                raise BenchError(f"{self.name} does not respond; see {self.log(1)}")
            # Accurate to 1 %, without taking CPU from a slow start.
            time.sleep(max(0.0005, waited / 100))

    def is_ready(self, topics: int) -> bool:
        try:
            counts = [brokers.metadata(ports.plain) for ports in self.ports.values()]
        except OSError:
            return False
        return all(nodes == self.nodes and found >= topics for nodes, found in counts)

    def check_alive(self) -> None:
        for node, process in self.processes.items():
            if process.poll() is not None:
                raise BenchError(
                    f"node {node} of {self.name} exited with {process.returncode}; "
                    f"see {self.log(node)}"
                )

    def send(self, which: signal.Signals) -> None:
        for process in self.processes.values():
            process.send_signal(which)

    def pause(self) -> None:
        self.send(signal.SIGSTOP)

    def resume(self) -> None:
        self.send(signal.SIGCONT)
        self.wait_until_ready()

    def kill(self) -> None:
        self.send(signal.SIGKILL)
        for process in self.processes.values():
            process.wait()
        self.processes.clear()

    def kill_node(self, node: int) -> None:
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    def remove(self) -> None:
        self.kill()
        self.volumes.close()
        shutil.rmtree(self.directory, ignore_errors=True)
