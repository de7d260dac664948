#!/usr/bin/env python3
"""Storm in a local cluster: a spout goes on where it was after the program is killed.

Storm promises that nothing is missing; what was under way comes again.
"""

from __future__ import annotations

import json

from lab import HERE, Lab

# Later releases lack the Kafka spout, or their parent POM, on Maven Central.
STORM = "2.8.3"
ROUNDS = 3
ORDERS = 3000  # in each round


def main() -> None:
    with Lab("storm") as lab:
        names = ("storm-client", "storm-server", "storm-kafka-client")
        artifacts = [f"org.apache.storm:{name}:{STORM}" for name in names]
        jars = lab.jars("storm", *artifacts, "org.apache.kafka:kafka-clients:3.9.1")
        broker = lab.secured_broker()
        for topic in ("orders", "copies"):
            lab.sordini(broker, "topic", "create", topic, "--partitions", 2)
        java, *options = lab.java(jars, HERE / "Spout.java", broker, heap="1g")
        command = [java, f"-Djava.io.tmpdir={lab.home}", *options]

        orders: list[str] = []
        for number in range(ROUNDS):
            lab.start("storm", command)
            new = [f"order {number} {n}" for n in range(ORDERS)]
            orders += new
            lab.sordini(broker, "produce", "orders", text="\n".join(new) + "\n")
            lab.until_all(broker, "copies", orders)
            lab.until_next_kill()
            lab.until("the spout has committed all", lambda: set(lags(lab, broker)) == {0})
            lab.kill("storm")
        again = len(lab.values(broker, "copies")) - len(orders)
        assert again < ORDERS, f"the spout has begun anew: {again} orders came again"


def lags(lab: Lab, broker: str) -> list[int]:
    """How far the spout's group lags, for each partition."""
    groups = json.loads(lab.sordini(broker, "group", "describe", "storm", "--json"))
    return [partition["lag"] for group in groups for partition in group["partitions"]]


if __name__ == "__main__":
    main()
