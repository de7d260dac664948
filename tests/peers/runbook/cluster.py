"""Up to five nodes, which are started and stopped one by one."""

import shutil
from pathlib import Path
from typing import Any

from launcher import Processes, reserve_address
from soak import cluster as soak
from soak.security import Security

NODES = (1, 2, 3, 4, 5)
# Seconds for a command, or for a node to stop.
TIMEOUT = 300


class Cluster(soak.Cluster):
    def __init__(self, directory: Path, program: str, security: Security) -> None:
        self.directory, self.program, self.security = directory, program, security
        self.listen = {node: reserve_address() for node in NODES}
        self.peer = {node: reserve_address() for node in NODES}
        self.http = {node: reserve_address() for node in NODES}
        self.addresses = ",".join(self.listen.values())
        self.running = Processes(directory)
        # The members, each with the options by which it finds the others.
        self.options: dict[int, list[str]] = {}

    def client(self, more: dict[str, Any]) -> dict[str, Any]:
        # After a re-bootstrap, librdkafka 2.16 may never send a transaction's TxnOffsetCommit.
        return super().client({"metadata.recovery.strategy": "none", **more})

    def data(self, node: int) -> str:
        return str(self.directory / str(node))

    def found(self, *nodes: int) -> None:
        peers = ",".join(f"{node}@{self.peer[node]}" for node in nodes)
        self.options = {node: ["--peers", peers] for node in nodes}
        self.start()

    def join(self, node: int, through: int) -> None:
        self.options[node] = ["--peers", f"{node}@{self.peer[node]}", "--join", self.peer[through]]
        self.start()

    def start(self) -> None:
        """Launches every member that is down."""
        for node in sorted(self.options.keys() - self.running.keys()):
            command = [self.program, "serve", "--node", str(node), *self.options[node]]
            command += ["--listen", self.listen[node], "--http", self.http[node]]
            command += ["--data", self.data(node)]
            command += [f"--set={setting}" for setting in soak.SETTINGS + self.security.broker]
            self.running.launch(node, command)

    def stop(self, node: int) -> None:
        self.running.stop(node, timeout=TIMEOUT)

    def await_exit(self, node: int) -> None:
        self.running.await_exit(node, TIMEOUT)

    def destroy(self) -> None:
        self.kill(*self.running)
        for node in NODES:
            shutil.rmtree(self.data(node))

    def wait_until_whole(self) -> None:
        self.ask("cluster", "check", "--wait", str(TIMEOUT))
        self.check_alive()
