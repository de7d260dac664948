"""ClickHouse stores "orders" in a table and copies it to "copies". Argument: HOST:PORT.

It keeps the table's rows in stored.txt.
"""

import importlib
import sys
import sysconfig
import time
from pathlib import Path

# `import chdb` starts and stops an engine to learn its version. No Kafka table can be created in
# the process after that ("Shutdown was called"), so this loads only the package's native module.
sys.path.append(f"{sysconfig.get_path('platlib')}/chdb")
chdb = importlib.import_module("_chdb")
session = chdb.connect(f"{Path('data').resolve()}?config-file={Path('clickhouse.xml').resolve()}")


def kafka(topic: str) -> str:
    return (
        f"Kafka('{sys.argv[1]}', '{topic}', 'clickhouse', 'JSONEachRow') "
        "SETTINGS kafka_flush_interval_ms = 500"
    )


for definition in (
    "DATABASE IF NOT EXISTS shop",
    "TABLE IF NOT EXISTS shop.orders (id UInt64) ENGINE = MergeTree ORDER BY id",
    f"TABLE IF NOT EXISTS shop.source (id UInt64) ENGINE = {kafka('orders')}",
    f"TABLE IF NOT EXISTS shop.sink (id UInt64) ENGINE = {kafka('copies')}",
    "MATERIALIZED VIEW IF NOT EXISTS shop.copy TO shop.sink AS SELECT id FROM shop.orders",
    "MATERIALIZED VIEW IF NOT EXISTS shop.store TO shop.orders AS SELECT id FROM shop.source",
):
    session.query(f"CREATE {definition}", "TSV")
while True:
    # A table that is loaded lazily consumes only after its first use.
    session.query("DESCRIBE shop.source", "TSV")
    new = Path("stored.new")
    new.write_bytes(session.query("SELECT id FROM shop.orders ORDER BY id", "TSV").bytes())
    new.rename("stored.txt")
    time.sleep(1)
