"""How Sordini is configured and started."""

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from . import certificates, proc
from .cluster import Cluster
from .results import SORDINI
from .run import Run

SETTINGS = {"log.retention.check.interval.ms": "1000"}


class Sordini(Cluster):
    def __init__(
        self, run: Run, nodes: int, name: str = SORDINI, extra: Mapping[str, str] | None = None
    ) -> None:
        super().__init__(name, nodes, run.scratch, run.logs, run.options.cloud)
        self.program = run.program
        self.checkpoint_times: set[int] = set()
        self.common = {
            "ssl.keystore.location": str(certificates.keystore(run.scratch)),
            **SETTINGS,
            **dict(run.options.sordini_settings),
            **(extra or {}),
        }

    def settings(self, node: int) -> dict[str, str]:
        return {"node.id": str(node), "listeners": self.listeners(node), **self.common}

    def command(self, node: int) -> list[str]:
        peers = [f"--peers={self.voters()}"] if self.nodes > 1 else []
        files = [f"--config={self.config(node)}", f"--data={self.data(node)}"]
        return [str(self.program), "serve", "--log=warn", *files, *peers]

    def checkpoints(self) -> int:
        with suppress(FileNotFoundError):
            self.checkpoint_times.add((self.data(1) / "checkpoint/current").stat().st_mtime_ns)
        return len(self.checkpoint_times)

    def machine_cpu(self) -> float:
        """CPU seconds of the event loops, which `sordini serve` runs on its main thread."""
        return sum(proc.task(Path(f"/proc/{pid}/task/{pid}")).cpu for pid in self.pids)
