#!/usr/bin/env python3
"""Spring Kafka, exactly once: a transactional listener writes each order to two topics.

The listener fails for some orders, and the program is killed. No order may be lost or doubled.
"""

from collections import Counter

from lab import HERE, Lab, kafka

SPRING_KAFKA = "4.2.1"
ROUNDS = 3
ORDERS = 500  # in each round


def main() -> None:
    with Lab("spring") as lab:
        spring = f"org.springframework.kafka:spring-kafka:{SPRING_KAFKA}"
        jars = lab.jars("spring", spring, *kafka("kafka-clients"))
        broker = lab.secured_broker()
        for topic in ("orders", "invoices", "parcels"):
            lab.sordini(broker, "topic", "create", topic, "--partitions", 3)
        command = lab.java(jars, HERE / "Billing.java", broker)
        lab.start("billing", command)

        orders = [f"order {n}" for n in range(ROUNDS * ORDERS)]
        lines = "".join(f"{order}:{order}\n" for order in orders)
        lab.sordini(broker, "produce", "orders", "--key-separator", ":", text=lines)
        for number in range(ROUNDS):
            lab.until_next_kill()
            lab.until_more(broker, "parcels", number * ORDERS + ORDERS // 2)
            lab.kill("billing")
            lab.say("the program is killed")
            lab.start("billing", command)
        for topic in ("invoices", "parcels"):
            lab.until_all(broker, topic, orders)
            assert Counter(lab.values(broker, topic)) == Counter(orders), f"duplicates in {topic}"
        written = lab.values(broker, "invoices", "-Xisolation.level=read_uncommitted")
        assert len(written) > len(orders), "no transaction was aborted"
        lab.say(f"{len(written) - len(orders)} aborted invoices are hidden")


if __name__ == "__main__":
    main()
