#!/usr/bin/env python3
"""Debezium in Kafka Connect, exactly once: changes of a PostgreSQL table go to a topic.

The worker is killed while the table changes. Each change must be in the topic once, in its order.
"""

import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from connect import Worker
from lab import Lab, ask, free_port, kafka

DEBEZIUM = "3.8.0.Final"
TOPIC = "shop.public.orders"
ROUNDS = 3
ORDERS = 400  # in each round
# Each order is a transaction of its own, and they are spread out so that kills hit the stream.
CHANGES = """
INSERT INTO orders VALUES ({id}, 'placed');
UPDATE orders SET state = 'paid' WHERE id = {id};
SELECT pg_sleep(0.05);
"""


def postgres_programs() -> Path:
    """Debian keeps the server's programs off the PATH."""
    found = shutil.which("initdb") or max(
        Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=0
    )
    assert found, "this check needs PostgreSQL: apt-get install postgresql"
    return Path(found).resolve().parent


@contextmanager
def postgres(lab: Lab, port: int) -> Iterator[list[str]]:
    """Runs a server with logical decoding, and yields the command that reads SQL."""
    programs = postgres_programs()
    # It refuses to run as root, and another user may not reach the lab's directory.
    user = "nobody" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory() as home, (lab.home / "postgres.log").open("wb") as log:
        if user:
            shutil.chown(home, user)

        def run(name: str, *words: str) -> None:
            command = [str(programs / name), "-D", "data", *words]
            subprocess.run(command, user=user, cwd=home, stdout=log, stderr=log, check=True)

        run("initdb", "--username=shop", "--auth=trust", "--encoding=UTF8", "--no-sync")
        run("pg_ctl", "start", "-o", f"-h 127.0.0.1 -p {port} -k {home} -c wal_level=logical")
        try:
            url = f"postgresql://shop@127.0.0.1:{port}/postgres"
            yield [str(programs / "psql"), "-XAtq", "-vON_ERROR_STOP=1", url]
        finally:
            run("pg_ctl", "stop", "--mode=immediate")


def main() -> None:
    port = free_port()
    with Lab("debezium") as lab, postgres(lab, port) as psql:
        debezium = f"io.debezium:debezium-connector-postgres:{DEBEZIUM}"
        jars = lab.jars("debezium", *kafka("connect-runtime"), debezium)
        broker = lab.secured_broker()
        table = "CREATE TABLE orders (id int PRIMARY KEY, state text)"
        subprocess.run(
            [*psql, "-c", table, "-c", "INSERT INTO orders VALUES (0, 'old')"], check=True
        )
        lab.sordini(broker, "topic", "create", TOPIC)
        worker = Worker(lab, jars, broker, 1)
        worker.start()
        config = {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.hostname": "127.0.0.1",
            "database.port": str(port),
            "database.user": "shop",
            "database.dbname": "postgres",
            "plugin.name": "pgoutput",
            "topic.prefix": "shop",
            "exactly.once.support": "required",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter.schemas.enable": "false",
        }
        url = f"{worker.url}/connectors/shop/config"
        lab.until("the connector is known", lambda: ask(url, "PUT", config))
        lab.until_more(broker, TOPIC, 0)

        expected = [("r", 0, "old")]
        for number in range(ROUNDS):
            before = len(expected)
            ids = range(1 + number * ORDERS, 1 + (number + 1) * ORDERS)
            expected += [one for n in ids for one in (("c", n, "placed"), ("u", n, "paid"))]
            script = lab.home / "changes.sql"
            script.write_text("".join(CHANGES.format(id=n) for n in ids))
            with subprocess.Popen([*psql, "-f", str(script)], stdout=subprocess.DEVNULL) as writer:
                lab.until_next_kill()
                lab.until_more(broker, TOPIC, before)
                lab.kill(worker.name)
                lab.say("the worker is killed")
                worker.start()
            assert writer.returncode == 0, "the table was not changed"
            lab.until_more(broker, TOPIC, len(expected) - 1)
        events = map(json.loads, lab.values(broker, TOPIC))
        found = [(event["op"], event["after"]["id"], event["after"]["state"]) for event in events]
        assert found == expected, "a change is missing, duplicated or out of order"


if __name__ == "__main__":
    main()
