"""Sordini with tiered storage, and its one topic."""

import json
import shutil
import time
from argparse import Namespace
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from ..children import spawn
from ..cluster import HOST, Cluster, free_port
from ..errors import BenchError
from .commands import output, until
from .store import Store

MIB = 2**20
TOPIC = "history"
PARTITIONS = 4
METRIC = "kafka_server_brokertopicmetrics_remote"


class Nodes(Cluster):
    """Without a store, tiered storage is disabled."""

    def __init__(self, options: Namespace, nodes: int, scratch: Path, store: Store | None) -> None:
        super().__init__("Sordini", nodes, scratch, scratch)
        self.options, self.store = options, store
        self.http = {node: free_port() for node in self.ports}
        self.prefix = self.directory.name

    def settings(self, node: int) -> dict[str, str]:
        tiering = {
            "remote.log.storage.system.enable": "true",
            "remote.log.storage.url": f"s3://bucket/{self.prefix}",
            "remote.log.manager.task.interval.ms": "500",
        }
        return {
            "node.id": str(node),
            "listeners": f"PLAINTEXT://{HOST}:{self.ports[node].plain}",
            "log.retention.check.interval.ms": "500",
            "memory.budget.bytes": str(self.options.budget * MIB),
            **(tiering if self.store else {}),
        }

    def command(self, node: int) -> list[str]:
        variables = [f"{k}={v}" for k, v in self.store.variables.items()] if self.store else []
        variables.append(f"AWS_UNSIGNED_PAYLOAD={str(self.options.unsigned).lower()}")
        peers = [f"--peers={self.voters()}"] if self.nodes > 1 else []
        files = [f"--config={self.config(node)}", f"--data={self.data(node)}"]
        serve = ["serve", "--log=warn", f"--http={HOST}:{self.http[node]}", *files, *peers]
        return ["env", "-i", *variables, str(self.options.program), *serve]

    def run(self, words: str) -> str:
        self.check_alive()
        broker = f"--broker={HOST}:{self.ports[1].plain}"
        return output(str(self.options.program), *words.split(), broker)

    def begin(self, segment: int, local: int) -> None:
        """Starts the nodes, with a topic that keeps `local` bytes of a partition on the disk."""
        self.prepare()
        self.start()
        until("a healthy cluster", self.is_healthy)
        tiered = ["remote.storage.enable=true", f"local.retention.bytes={local}"]
        keys = [
            f"segment.bytes={segment}",
            *(tiered if self.store else [f"retention.bytes={local}"]),
        ]
        configs = " ".join(f"--config {key}" for key in keys)
        self.run(f"topic create {TOPIC} -p {PARTITIONS} -r {self.nodes} {configs}")
        if self.store:
            until("the claim", lambda: self.metric("sordini_remote_owns_store") == self.nodes)

    def bench(self, load: str, seconds: float, more: str = "") -> dict[str, Any]:
        shape = f"--topic {TOPIC} --connections {PARTITIONS} --warm-up 0 --seconds {seconds}"
        before = self.cpu()
        result = json.loads(self.run(f"bench {load} {shape} {more} --json"))
        return {**result, "cpu_per_gb": (self.cpu() - before) / max(result["total_bytes"], 1) * 1e9}

    def fill(self, size: int, local_max: int) -> None:
        """Produces `size` bytes, and waits until a node has no more than `local_max`."""
        self.bench("consume", 0.5, f"--fill-bytes {size}")
        until("the uploads", lambda: self.metric(f"{METRIC}copylagbytes ") == 0)
        until("the local retention", lambda: self.local_bytes() <= local_max)

    def local_bytes(self) -> float:
        return self.metric(f'kafka_log_log_size{{topic="{TOPIC}"') / self.nodes

    def metric(self, start: str) -> float:
        """The sum of all nodes' samples whose lines have this start."""
        total = 0.0
        for port in self.http.values():
            connection = HTTPConnection(HOST, port, timeout=30)
            connection.request("GET", "/metrics")
            lines = connection.getresponse().read().decode().splitlines()
            connection.close()
            total += sum(float(line.split()[-1]) for line in lines if line.startswith(start))
        return total

    def is_healthy(self) -> bool:
        try:
            self.run("cluster check --timeout 1")
        except BenchError:
            self.check_alive()
            return False
        return True

    def replace_last(self) -> float:
        """Returns the seconds from an empty node's start until all its replicas are in sync."""
        node = self.nodes
        lost = self.processes.pop(node)
        lost.kill()
        lost.wait()
        shutil.rmtree(self.data(node))

        def has_left() -> bool:
            partitions = json.loads(self.run(f"topic describe {TOPIC} --json"))["partitions"]
            return all(node not in one["in_sync"] for one in partitions)

        until("the failover", lambda: not self.is_healthy() and has_left())
        since = time.monotonic()
        with self.log(node).open("ab") as log:
            self.processes[node] = spawn(self.command(node), log)
        until("the new node", self.is_healthy)
        return time.monotonic() - since
