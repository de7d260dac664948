"""The five nodes and their standby. Each cluster tiers to a directory of its own."""

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

from launcher import Processes, reserve_address

from .. import cluster as soak
from ..audit import Partition
from ..run import RECOVERY
from ..security import Security

HUNG_DISK = Path(__file__).parents[2] / "hung_disk.c"
MIRROR = "standby"
# Every timer is short, so that an hour has many rounds of each kind of maintenance.
SETTINGS = [
    *soak.SETTINGS,
    "journal.bytes=4194304",
    "memory.budget.bytes=134217728",
    "balance.mode=full",
    "balance.interval.ms=1000",
    "balance.node.timeout.ms=15000",
    "balance.cooldown.ms=10000",
    "balance.window.ms=60000",
    "balance.min.rate=1000",
    # The nodes share a file system, which others may have filled.
    "balance.disk.max.percent=100",
    "log.cleaner.backoff.ms=5000",
    "log.cleaner.delete.retention.ms=300000",
    "log.retention.check.interval.ms=5000",
    "log.local.retention.ms=15000",
    "remote.log.storage.system.enable=true",
    "remote.log.manager.task.interval.ms=5000",
]
TIERING = [
    "remote.storage.enable=true",
    "retention.ms=-1",
    # A full index rolls the segments. A short segment.ms would also keep chunks from merging.
    "segment.ms=604800000",
    "segment.index.bytes=96",
    "index.interval.bytes=1024",
]


class Tiered(soak.Cluster):
    """Its nodes reach each other directly, and their disks can hang."""

    rest = 0.4

    def __init__(self, directory: Path, program: str, security: Security, size: int) -> None:
        directory.mkdir()
        self.directory, self.program, self.security = directory, program, security
        self.ids = range(1, size + 1)
        self.listen = {node: reserve_address() for node in self.ids}
        self.http = {node: reserve_address() for node in self.ids}
        self.peers = ",".join(f"{node}@{reserve_address()}" for node in self.ids)
        self.addresses = ",".join(self.listen.values())
        self.running = Processes(directory)
        self.library = directory / "hung_disk.so"
        compiler = ["cc", "-shared", "-fPIC", "-o", str(self.library), str(HUNG_DISK)]
        subprocess.run(compiler, check=True, capture_output=True, text=True)

    def client(self, more: dict[str, Any]) -> dict[str, Any]:
        # After a re-bootstrap, librdkafka 2.16 may never send a transaction's TxnOffsetCommit.
        return super().client({"metadata.recovery.strategy": "none", **more})

    def data(self, node: int) -> Path:
        return self.directory / str(node)

    def hang_file(self, node: int) -> Path:
        return self.directory / f"{node}.hangs"

    def launch(self, node: int) -> None:
        settings = [*SETTINGS, *self.security.broker]
        settings.append(f"remote.log.storage.url=file://{self.directory / 'store'}")
        settings.append(f"default.replication.factor={min(3, len(self.ids))}")
        command = [self.program, "serve", "--node", str(node)]
        command += ["--peers", self.peers] if len(self.ids) > 1 else []
        command += ["--listen", self.listen[node], "--data", str(self.data(node))]
        command += ["--http", self.http[node]]
        command += [f"--set={setting}" for setting in settings]
        preload = {"LD_PRELOAD": str(self.library), "HANG_FILE": str(self.hang_file(node))}
        self.running.launch(node, command, os.environ | preload)

    def start(self) -> None:
        for node in self.ids:
            if node not in self.running:
                self.launch(node)

    def lose(self, node: int) -> None:
        self.kill(node)
        shutil.rmtree(self.data(node))

    def wait_until_whole(self) -> None:
        self.check_alive()
        self.ask("cluster", "check", "--wait", str(RECOVERY))

    def query(self, *words: str) -> Any:  # noqa: ANN401 (an object or an array of JSON)
        return json.loads(self.ask(*words, "--json"))

    def is_replaced(self, node: int) -> bool:
        """False also while the command fails, as it may during a fault."""
        self.check_alive()
        try:
            status = self.query("cluster")
        except subprocess.CalledProcessError:
            return False
        replicas = {one["id"]: one["replicas"] for one in status["nodes"]}
        return bool(status["quorum"]) and replicas.get(node) == 0

    def tier(self, topic: str) -> None:
        self.ask("topic", "alter", topic, *(f"--set={key}" for key in TIERING))

    def local_start(self, partition: Partition) -> int:
        """The lowest offset on any node's disk. A read below it needs the object store."""
        segments = self.directory.glob("[1-9]/{}-{}/*.log".format(*partition))
        return min((int(file.name[:20]) for file in segments), default=0)


class Standby(Tiered):
    """A single broker."""

    def __init__(self, directory: Path, source: Tiered) -> None:
        super().__init__(directory, source.program, source.security, 1)
        self.source = source
        self.login = ["--source-config", self.security.command[-1]]

    def follow(self, topics: list[str]) -> None:
        """The mirror copies the user's ACLs, but not its password."""
        self.add_user()
        self.ask("mirror", "create", MIRROR, "--source", self.source.addresses, *self.login)
        self.ask("mirror", "start", MIRROR, "|".join(topics), "--wait")

    def check_mirror(self) -> None:
        [mirror] = self.query("mirror", "describe", MIRROR)["mirrors"]
        if failed := [topic for topic in mirror["topics"] if topic["state"] == "failed"]:
            raise RuntimeError(f"the standby's copies have failed: {failed}")

    def verify(self) -> None:
        """Waits until the copies have caught up, and compares records and group offsets."""
        self.ask("mirror", "verify", MIRROR, "--full", "--timeout", str(RECOVERY), *self.login)
