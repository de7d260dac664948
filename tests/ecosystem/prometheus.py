#!/usr/bin/env python3
"""Prometheus scrapes the broker: a group lags as far as Kafka's own tool says.

Needs `prometheus` on the PATH.
"""

from __future__ import annotations

import subprocess
from pathlib import Path
from urllib.parse import quote

from lab import Lab, ask, free_port, kafka

READ, BEHIND = 1000, 250
CONFIG = """global: {{scrape_interval: 1s}}
scrape_configs:
  - job_name: sordini
    static_configs: [{{targets: {}}}]
"""


def main() -> None:
    with Lab("prometheus") as lab:
        jars = lab.jars("tools", *kafka("kafka-tools"))
        broker, prometheus = lab.broker(), f"127.0.0.1:{free_port()}"
        lab.sordini(broker, "topic", "create", "orders")
        lab.sordini(broker, "produce", "orders", text="read\n" * READ)
        lab.sordini(broker, "consume", "orders", "--group", "billing")
        lab.sordini(broker, "produce", "orders", text="behind\n" * BEHIND)

        config = lab.home / "prometheus.yml"
        config.write_text(CONFIG.format(lab.pages))
        data = f"--storage.tsdb.path={lab.home / 'samples'}"
        lab.start("prometheus", ["prometheus", f"--config.file={config}", data, f"--web.listen-address={prometheus}"])
        query = quote('sum(kafka_consumergroup_lag{consumergroup="billing"})')
        url = f"http://{prometheus}/api/v1/query?query={query}"
        lab.until(f"Prometheus sees a lag of {BEHIND}", lambda: scraped(url) == BEHIND)
        behind = BEHIND
        if lab.replicas > 1:
            # The group's coordinator and the partition's leader are each killed once.
            for _ in range(3):
                lab.until_next_kill()
                lab.sordini(broker, "produce", "orders", text="more\n")
                behind += 1
                lab.until(f"it sees a lag of {behind}", lambda lag=behind: scraped(url) == lag)
        assert told(lab, jars, broker) == behind, "Kafka's tool sees another lag"


def scraped(url: str) -> int | None:
    """The only value that a query finds."""
    found = (ask(url) or {}).get("data", {}).get("result", [])
    return int(found[0]["value"][1]) if len(found) == 1 else None


def told(lab: Lab, jars: Path, broker: str) -> int:
    """The lag in the table of kafka-consumer-groups."""
    tool = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"
    command = lab.java(jars, tool, "--bootstrap-server", broker, "--describe", "--group", "billing")
    with lab.nodes.no_kill:
        said = subprocess.check_output([str(word) for word in command], text=True)
    table = [line.split() for line in said.splitlines() if "billing" in line or "LAG" in line]
    column = next(line for line in table if "LAG" in line).index("LAG")
    return sum(int(line[column]) for line in table if line[0] == "billing")


if __name__ == "__main__":
    main()
