#!/usr/bin/env python3
"""Kafka Connect, distributed: lines of a file go through a topic to another file while workers are killed.

The source is exactly-once: each line must be in the topic once, in its order. The sink promises less: no line may miss.
"""

from __future__ import annotations

from functools import partial
from pathlib import Path

from lab import Lab, ask, free_port, kafka, write_properties

TOPIC = "lines"
ROUNDS = 4
LINES = 5000  # in each round


class Worker:
    """One of the workers of the cluster."""

    def __init__(self, lab: Lab, jars: Path, broker: str, number: int) -> None:
        self.lab, self.jars, self.name = lab, jars, f"worker-{number}"
        self.url = f"http://127.0.0.1:{free_port()}"
        properties = {
            "bootstrap.servers": broker,
            "group.id": "connect",
            "listeners": self.url,
            "exactly.once.source.support": "enabled",
            "offset.flush.interval.ms": 1000,
            "scheduled.rebalance.max.delay.ms": 1000,
            "session.timeout.ms": 6000,
            # A new coordinator restarts a killed member's session, so 45 s would never pass.
            "consumer.session.timeout.ms": 6000,
            "consumer.heartbeat.interval.ms": 2000,
            "heartbeat.interval.ms": 1000,
            "key.converter": "org.apache.kafka.connect.storage.StringConverter",
            "value.converter": "org.apache.kafka.connect.storage.StringConverter",
        }
        for prefix in ("", "producer.", "consumer.", "admin."):
            properties |= {prefix + key: value for key, value in lab.java_login.items()}
        for kind in ("config", "offset", "status"):
            properties[f"{kind}.storage.topic"] = f"connect-{kind}"
            properties[f"{kind}.storage.replication.factor"] = lab.replicas
        self.config = write_properties(lab.home / f"{self.name}.properties", properties)

    def start(self) -> None:
        main = "org.apache.kafka.connect.cli.ConnectDistributed"
        self.lab.start(self.name, self.lab.java(self.jars, main, self.config))

    def state(self, connector: str) -> tuple[str, str] | None:
        """Of a connector's only task: how it is, and whose it is."""
        tasks = (ask(f"{self.url}/connectors/{connector}/status") or {}).get("tasks")
        return (tasks[0]["state"], tasks[0]["worker_id"]) if tasks else None


def main() -> None:
    with Lab("connect") as lab:
        jars = lab.jars("connect", *kafka("connect-runtime", "connect-file"))
        broker = lab.secured_broker()
        lab.sordini(broker, "topic", "create", TOPIC)
        workers = [Worker(lab, jars, broker, number) for number in (1, 2)]
        for worker in workers:
            worker.start()
        source, sink = lab.home / "source.txt", lab.home / "sink.txt"
        source.touch()
        connectors = {
            "source": {
                "connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector",
                "file": source,
                "topic": TOPIC,
                "batch.size": 100,
                "exactly.once.support": "required",
            },
            "sink": {
                "connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector",
                "file": sink,
                "topics": TOPIC,
            },
        }
        for name, config in connectors.items():
            url = f"{workers[0].url}/connectors/{name}/config"
            text = {key: str(value) for key, value in config.items()}
            lab.until(f"the {name} is known", partial(ask, url, "PUT", text))

        lines: list[str] = []
        for number in range(ROUNDS):
            new = [f"line {number} {n}" for n in range(LINES)]
            lines += new
            with open(source, "a") as file:
                file.writelines(f"{line}\n" for line in new)
            lab.until_more(broker, TOPIC, number * LINES)
            owner = next(state[1] for worker in workers if (state := worker.state("source")))
            victim = next(worker for worker in workers if worker.url.endswith(owner))
            lab.kill(victim.name)
            lab.say(f"{victim.name}, which had the source, is killed")
            victim.start()
            lab.until_next_kill()
        lab.until_more(broker, TOPIC, len(lines) - 1)
        assert lab.values(broker, TOPIC) == lines, "a line is there twice, or at the wrong place"
        lab.until("every line is in the file", lambda: set(lines) <= set(sink.read_text().splitlines()))


if __name__ == "__main__":
    main()
