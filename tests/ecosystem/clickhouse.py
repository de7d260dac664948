#!/usr/bin/env python3
"""ClickHouse's Kafka engine, in chDB: a topic goes to a table, and from there to another topic.

The program is killed. The engine promises at least once: no order may be missing.
"""

import time

from lab import HERE, Lab

# It has no build for Python 3.15. In 26.12.0, which has one, a Kafka table never sees its views.
CHDB = "26.11.1"
PYTHON = "python" + (HERE / ".python-version").read_text().strip()
ROUNDS = 3
ORDERS = 200  # at a time
CONFIG = """<clickhouse>
  <send_crash_reports><enabled>false</enabled></send_crash_reports>
  <logger><console>true</console><level>information</level></logger>
  <kafka>
    {}
    <consumer><session_timeout_ms>6000</session_timeout_ms></consumer>
  </kafka>
</clickhouse>
"""


def main() -> None:
    with Lab("clickhouse") as lab:
        python = lab.python("clickhouse", f"chdb-core=={CHDB}", interpreter=PYTHON) / "python"
        broker = lab.secured_broker()
        for topic in ("orders", "copies"):
            lab.sordini(broker, "topic", "create", topic, "--partitions", 3)
        login = {key.replace(".", "_"): value for key, value in lab.librdkafka_login.items()}
        tags = "".join(f"<{key}>{value}</{key}>" for key, value in login.items())
        (lab.home / "clickhouse.xml").write_text(CONFIG.format(tags))
        stored = lab.home / "stored.txt"
        stored.touch()
        orders: list[int] = []

        def start() -> None:
            command = [python, HERE / "clickhouse_job.py", broker]
            lab.start("clickhouse", command, AWS_EC2_METADATA_DISABLED="true")

        def place_orders() -> None:
            new = range(len(orders), len(orders) + ORDERS)
            orders.extend(new)
            lines = "".join(f'{n}={{"id":{n}}}\n' for n in new)
            lab.sordini(broker, "produce", "orders", "--key-separator", "=", text=lines)

        def rows() -> list[int]:
            return [int(line) for line in stored.read_text().split()]

        start()
        for _ in range(ROUNDS):
            kills = lab.nodes.kills
            place_orders()
            lab.until("the table has every order", lambda: set(rows()) == set(orders))
            # Orders keep coming until a node is killed, and during the election.
            while lab.replicas > 1 and lab.nodes.kills == kills:
                lab.nodes.raise_failure()
                place_orders()
                time.sleep(0.5)
            for _ in range(5):
                place_orders()
            lab.kill("clickhouse")
            lab.say("the program is killed")
            start()
        place_orders()
        lab.until("the table has every order", lambda: set(rows()) == set(orders))
        lab.until_all(broker, "copies", [f'{{"id":{n}}}' for n in orders])
        again = len(rows()) - len(orders)
        lab.say(f"{again} of {len(orders)} orders were stored again")
        assert again < len(orders) // 2, "it has not resumed from its committed offsets"


if __name__ == "__main__":
    main()
