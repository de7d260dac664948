"""Starts and ends the processes of a cluster's nodes, for every script that needs one."""

import atexit
import socket
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

HOST = "127.0.0.1"


def reserve() -> int:
    """A port that stays ours while its node is down: bound, but never listening."""
    held = socket.socket()
    held.bind((HOST, 0))
    held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    atexit.register(held.close)
    return int(held.getsockname()[1])


def reserve_address() -> str:
    return f"{HOST}:{reserve()}"


class Processes(dict[int, subprocess.Popen[bytes]]):
    """The nodes that should be running, by ID."""

    def __init__(self, directory: Path, log_name: str = "{}.log") -> None:
        super().__init__()
        self.directory, self.log_name = directory, log_name

    def log(self, node: int) -> Path:
        return self.directory / self.log_name.format(node)

    def launch(
        self, node: int, command: Sequence[object], env: Mapping[str, str] | None = None
    ) -> None:
        """Does not wait, since no node of a new cluster is ready before the others run."""
        with self.log(node).open("ab") as log:
            self[node] = subprocess.Popen([*map(str, command)], stdout=log, stderr=log, env=env)

    def kill(self, *nodes: int) -> None:
        """Kills all of them before it waits for any."""
        processes = [self.pop(node) for node in nodes]
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()

    def stop(self, *nodes: int, timeout: float) -> None:
        """Sends SIGTERM, and waits for successful exits."""
        for node in nodes:
            self[node].terminate()
        for node in nodes:
            self.await_exit(node, timeout)

    def await_exit(self, node: int, timeout: float) -> None:
        if self[node].wait(timeout):
            raise self.exit_error(node)
        del self[node]

    def check_alive(self) -> None:
        for node, process in self.items():
            if process.poll() is not None:
                raise self.exit_error(node)

    def exit_error(self, node: int) -> RuntimeError:
        code = self[node].returncode
        return RuntimeError(f"node {node} exited with {code}: see {self.log(node)}")
