#!/usr/bin/env python3
"""Flink, exactly once: a copy of a topic goes on from its last checkpoint after the program is killed."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

from lab import HERE, Lab

FLINK, CONNECTOR, LOG4J = "2.2.1", "5.0.0-2.2", "2.26.1"
ARTIFACTS = (
    f"org.apache.flink:flink-streaming-java:{FLINK}",
    f"org.apache.flink:flink-clients:{FLINK}",
    f"org.apache.flink:flink-connector-base:{FLINK}",
    f"org.apache.flink:flink-connector-kafka:{CONNECTOR}",
    f"org.apache.logging.log4j:log4j-slf4j-impl:{LOG4J}",
    f"org.apache.logging.log4j:log4j-core:{LOG4J}",
)
# What Flink's own scripts open for it.
OPEN = [f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "util", "util.concurrent", "time")]
ROUNDS = 3
ORDERS = 5000  # in each round


def last(checkpoints: Path) -> Path | None:
    """The newest checkpoint that is whole."""
    whole = sorted(checkpoints.glob("*/chk-*/_metadata"), key=lambda file: file.stat().st_mtime)
    return whole[-1].parent if whole else None


def main() -> None:
    with Lab("flink") as lab:
        jars = lab.jars("flink", *ARTIFACTS)
        broker = lab.secured_broker()
        for topic in ("orders", "copies"):
            lab.sordini(broker, "topic", "create", topic, "--partitions", 2)
        checkpoints = lab.home / "checkpoints"
        java, *options = lab.java(jars, HERE / "Copy.java", broker, checkpoints, heap="1g")
        command = [java, *OPEN, f"-Djava.io.tmpdir={lab.home}", *options]
        lab.start("flink", command)

        orders: list[str] = []
        for number in range(ROUNDS):
            before = len(orders)
            new = [f"order {number} {n}" for n in range(ORDERS)]
            orders += new
            lab.sordini(broker, "produce", "orders", text="\n".join(new) + "\n")
            lab.until_more(broker, "copies", before)
            # Records that no checkpoint has yet.
            more = [f"late {number} {n}" for n in range(ORDERS)]
            orders += more
            lab.sordini(broker, "produce", "orders", text="\n".join(more) + "\n")
            lab.kill("flink")
            checkpoint = last(checkpoints)
            assert checkpoint, "there is no checkpoint"
            lab.say(f"Flink is killed, and goes on from {checkpoint.name}")
            lab.start("flink", [*command, checkpoint])
            lab.until_next_kill()
        lab.until_more(broker, "copies", len(orders) - 1)
        assert Counter(lab.values(broker, "copies")) == Counter(orders), "an order was copied twice, or never"


if __name__ == "__main__":
    main()
