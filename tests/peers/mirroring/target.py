"""Three secured Sordini nodes with one mirror."""

import json
from pathlib import Path
from typing import Any

from runbook.cluster import Cluster
from soak.security import secured

from .side import PASSWORD, Side
from .source import Source
from .steps import PATIENCE, expect, say, until

NODES = (1, 2, 3)
MIRROR = "old"
Json = dict[str, Any]


class Target(Side):
    def __init__(self, directory: Path, source: Source) -> None:
        directory.mkdir()
        security = secured(directory / "tls")
        if source.allows_everyone:
            security.broker.append("allow.everyone.if.no.acl.found=true")
        self.source, self.nodes = source, Cluster(directory, source.program, security)
        super().__init__("Sordini", self.nodes.addresses, security, source.program)

    def found(self) -> None:
        self.nodes.found(*NODES)
        self.await_health()

    def await_health(self) -> None:
        self.run("cluster", "check", "--wait", str(PATIENCE))
        self.nodes.check_alive()

    def controller(self) -> int:
        def running() -> int | None:
            node = json.loads(self.run("cluster", "--json"))["controller"]
            return int(node) if node in self.nodes.running else None

        return until("there is a controller", running)

    def kill(self, is_controller: bool) -> None:
        controller = self.controller()
        node = controller if is_controller else controller % len(NODES) + 1
        say(f"kill -9 of node {node}" + (", the controller" if is_controller else ""))
        self.nodes.kill(node)

    def restart(self) -> None:
        self.nodes.start()
        self.await_health()

    def mirror(self, verb: str, *words: str) -> str:
        return self.run("mirror", verb, MIRROR, *words)

    def refused(self, verb: str, *words: str) -> str:
        """The output of a command that must fail."""
        done = self.attempt("mirror", verb, MIRROR, *words)
        said = f"{done.stdout}{done.stderr}"
        expect(done.returncode == 1, f"mirror {verb} exits with {done.returncode}: {said}")
        return said

    def create_mirror(self, user: str, *words: str) -> None:
        config = self.source.config_of(user)
        self.mirror("create", "--source", self.source.addresses, "--source-config", config, *words)

    def verify(self, *words: str) -> None:
        login = ["--source-config", self.source.config_of("admin")]
        self.mirror("verify", "--full", "--timeout", str(PATIENCE), *login, *words)
        say("mirror verify --full finds no difference")

    def status(self) -> Json:
        self.nodes.check_alive()
        shown = self.mirror("describe", "--json")
        if PASSWORD in shown:
            raise RuntimeError("describe shows the source's password")
        [status] = json.loads(shown)["mirrors"]
        return dict(status)

    def copies(self, prefix: str) -> dict[str, Json]:
        topics = self.status()["topics"]
        return {one["topic"]: one for one in topics if one["topic"].startswith(prefix)}

    def copy(self, topic: str) -> Json:
        copies = self.copies(topic)
        expect(topic in copies, f"{topic} is not mirrored")
        return copies[topic]

    def await_caught_up(self, prefix: str) -> None:
        def is_caught_up() -> bool:
            copies = self.copies(prefix)
            if failed := [one for one in copies.values() if one["state"] == "failed"]:
                raise RuntimeError(f"copies have failed: {failed}")
            lags = [one["lag_ms"] for one in copies.values() if not one["first_copy"]]
            current = [lag for lag in lags if lag is not None and lag < 3000]
            return len(current) == len(self.source.topics(prefix))

        until(f"the copies of {prefix}* have caught up", is_caught_up, pause=1)

    def check_logs(self) -> None:
        for log in map(self.nodes.running.log, NODES):
            expect(PASSWORD not in log.read_text(), f"{log} has the source's password")
