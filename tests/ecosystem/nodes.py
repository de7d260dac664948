"""Three nodes of Sordini that are killed in turn while a check runs."""

import itertools
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "peers"))
from launcher import Processes, reserve_address

__all__ = ["Nodes", "reserve_address"]

DOWN_SECONDS = 5.0
# Long enough for leaderships to return, so that the next kill hits leaders again.
HEALTHY_SECONDS = 12.0
RECOVERY_SECONDS = 120


@dataclass
class Node:
    id: int
    client: str
    peer: str
    page: str


class Nodes:
    """Nothing runs before `start`."""

    def __init__(self, program: Path, home: Path, say: Callable[[str], None]) -> None:
        self.program, self.home, self.say = program, home, say
        self.all: list[Node] = []
        self.kills = 0
        # Properties of a secured cluster's nodes, and the options that its commands need.
        self.config: Path | None = None
        self.login: list[str] = []
        # Held by a check's own commands, so that only the program under test sees a kill midway.
        self.no_kill = threading.Lock()
        self.running = Processes(home, "node-{}.log")
        self.killer: threading.Thread | None = None
        self.is_closing = threading.Event()
        self.failure: Exception | None = None

    @property
    def bootstrap(self) -> str:
        return ",".join(node.client for node in self.all)

    def start(self) -> None:
        self.all = [Node(n, *(reserve_address() for _ in range(3))) for n in (1, 2, 3)]
        for node in self.all:
            self.launch(node)
        self.wait_until_healthy()
        self.say(f"three nodes are ready at {self.bootstrap}")

    def launch(self, node: Node) -> None:
        peers = ",".join(f"{one.id}@{one.peer}" for one in self.all)
        command = [str(self.program), "serve", "--node", str(node.id), "--peers", peers]
        command += ["--listen", node.client]
        command += ["--config", str(self.config)] if self.config else ["--http", node.page]
        command += ["--data", str(self.home / f"node-{node.id}-data")]
        self.running.launch(node.id, command)

    def wait_until_healthy(self) -> None:
        command = [str(self.program), "cluster", "check", "--wait", str(RECOVERY_SECONDS)]
        command += ["-b", self.bootstrap, *self.login]
        done = subprocess.run(command, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr

    @contextmanager
    def without(self, node: Node) -> Iterator[None]:
        """Kills a node, and afterwards restarts it and waits until it has caught up."""
        with self.no_kill:
            self.running.check_alive()
            self.running.kill(node.id)
            self.kills += 1
        self.say(f"node {node.id} is killed")
        yield
        self.launch(node)
        self.wait_until_healthy()

    def kill_in_turn(self) -> None:
        """From now on, in the background."""

        def run() -> None:
            try:
                for node in itertools.cycle(self.all):
                    if self.is_closing.wait(HEALTHY_SECONDS):
                        return
                    with self.without(node):
                        self.is_closing.wait(DOWN_SECONDS)
            except Exception as error:
                self.failure = error

        self.killer = threading.Thread(target=run)
        self.killer.start()

    def raise_failure(self) -> None:
        if self.failure:
            raise AssertionError("the cluster has not recovered from a kill") from self.failure

    def verify(self) -> None:
        """After a check has passed: every node was killed, and the cluster always recovered."""
        self.raise_failure()
        assert self.kills >= len(self.all), f"the check ended after only {self.kills} kills"

    def close(self) -> None:
        self.is_closing.set()
        if self.killer:
            self.killer.join()
        self.running.kill(*self.running)
