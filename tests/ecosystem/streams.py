#!/usr/bin/env python3
"""Kafka Streams, exactly once: a join and a count go on after the program is killed and its state is gone."""

from __future__ import annotations

import shutil
from collections import Counter

from lab import HERE, Lab, kafka

CUSTOMERS = {"1": "ada", "2": "bob", "3": "cleo"}
ROUNDS = 3
ORDERS = 3000  # in each round


def main() -> None:
    with Lab("streams") as lab:
        jars = lab.jars("streams", *kafka("kafka-streams"))
        broker = lab.broker()
        for topic in ("customers", "orders", "counted"):
            lab.sordini(broker, "topic", "create", topic, "--partitions", 2)
        lines = "".join(f"{number}:{name}\n" for number, name in CUSTOMERS.items())
        lab.sordini(broker, "produce", "customers", "--key-separator", ":", text=lines)
        state = lab.home / "state"
        command = lab.java(jars, HERE / "Join.java", broker, state)
        lab.start("join", command)
        log = lab.home / "join.log"
        lab.until("the program runs", lambda: "state RUNNING" in log.read_text())

        total = 0
        for _ in range(ROUNDS):
            orders = "".join(f"{1 + n % len(CUSTOMERS)}:order {n}\n" for n in range(ORDERS))
            lab.sordini(broker, "produce", "orders", "--key-separator", ":", text=orders)
            lab.until_more(broker, "counted", total + ORDERS // 10)
            total += ORDERS
            lab.kill("join")
            shutil.rmtree(state)
            lab.say("the program is killed, and its state is gone")
            lab.start("join", command)
            lab.until_next_kill()
        lab.until_more(broker, "counted", total - 1)
        each = range(1, total // len(CUSTOMERS) + 1)
        expected = Counter(f"{name} {n}" for name in CUSTOMERS.values() for n in each)
        assert Counter(lab.values(broker, "counted")) == expected, "an order was counted twice, or never"


if __name__ == "__main__":
    main()
