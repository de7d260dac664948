"""A real Prometheus with the shipped alert rules, whose waiting times are shortened."""

import json
import re
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterable
from pathlib import Path

from failover import ROOT
from launcher import reserve_address

TIMEOUT = 120
CONFIG = """global: {scrape_interval: 3s, evaluation_interval: 1s}
rule_files: [alerts.yml]
scrape_configs:
  - job_name: sordini
    file_sd_configs: [{files: [targets.json], refresh_interval: 1s}]
"""


class Prometheus:
    def __init__(self, directory: Path, program: str) -> None:
        self.directory, self.address = directory, reserve_address()
        directory.mkdir()
        rules = (ROOT / "package/alerts.yml").read_text()
        (directory / "alerts.yml").write_text(re.sub(r"(?m)^( +for): .*", r"\1: 4s", rules))
        (directory / "prometheus.yml").write_text(CONFIG)
        self.watch([])
        with (directory / "log").open("wb") as log:
            command = [program, "--config.file=prometheus.yml", "--storage.tsdb.path=samples"]
            command.append(f"--web.listen-address={self.address}")
            self.process = subprocess.Popen(command, cwd=directory, stdout=log, stderr=log)

    def watch(self, targets: Iterable[str]) -> None:
        new = self.directory / "targets.new"
        new.write_text(json.dumps([{"targets": list(targets)}]))
        new.replace(self.directory / "targets.json")

    def firing(self) -> set[str] | None:
        """The names of the alerts, without their prefix; none while Prometheus is starting."""
        try:
            with urllib.request.urlopen(f"http://{self.address}/api/v1/alerts", timeout=10) as page:
                alerts = json.load(page)["data"]["alerts"]
        except OSError:
            return None
        names = (alert["labels"]["alertname"] for alert in alerts if alert["state"] == "firing")
        return {name.removeprefix("Sordini") for name in names}

    def until(self, what: str, holds: Callable[[set[str]], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT
        while (firing := self.firing()) is None or not holds(firing):
            if time.monotonic() > deadline:
                raise TimeoutError(f"expected that {what}, but these alerts fire: {firing}")
            time.sleep(0.2)
        print(f"    {what}", flush=True)

    def fires(self, *names: str) -> None:
        self.until(f"alerts fire: {', '.join(names)}", lambda firing: firing >= set(names))

    def resolves(self, *names: str) -> None:
        self.until("they are resolved", lambda firing: firing.isdisjoint(names))

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
