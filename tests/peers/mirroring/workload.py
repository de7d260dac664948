"""The topics and applications that are moved: `shop.*`, and `till.*` with fewer of them."""

import random

import confluent_kafka as kafka

from .clients import Client, Group, Transactor, Writer
from .side import Message, Side
from .source import APP, Source
from .steps import until
from .streams import INPUT, OUTPUT

SHOP, TILL = "shop.", "till."
ORDERS, LEDGER, PRICES, EVENTS = "shop.orders", "shop.ledger", "shop.prices", "shop.events"
# Nobody writes to it.
ARCHIVE = "shop.archive"
SALES, CASH, RECEIPTS = "till.sales", "till.cash", "till.receipts"
PARTITIONS = 2
# A group without members, and its offsets.
IDLE = "shop.idle"
IDLE_OFFSETS = {(ORDERS, 0): (0, "zero"), (ORDERS, 1): (17, "metadata")}
BACKLOG_ROUNDS, BACKLOG_BYTES = 100, 20_000
COMPACTED = {"cleanup.policy": "compact", "segment.ms": "500", "min.cleanable.dirty.ratio": "0.01"}


def to_each(number: int, *topics: str) -> list[Message]:
    """A record for each partition, with a value that Streams can read."""
    return [
        Message(topic, index, b"%d" % index, b"%d a%d %d" % (number, (number + index) % 7, number))
        for topic in topics
        for index in range(PARTITIONS)
    ]


def prices(number: int) -> list[Message]:
    """Compaction removes records from the start, the middle and the end of these batches."""
    keys = [b"hot", b"once %d" % number, b"warm %d" % (number % 5), b"gone %d" % number]
    messages = [Message(PRICES, number % PARTITIONS, key, b"%d" % number) for key in keys]
    return [*messages, messages[-1]._replace(value=None), messages[0]._replace(value=b"last")]


class Workload:
    def __init__(self, source: Source, target: Side) -> None:
        self.source, sides = source, (source, target)
        self.orders = Writer("orders", *sides, lambda n: to_each(n, ORDERS, EVENTS) + prices(n))
        self.payments = Transactor("shop.payer", *sides, lambda n: to_each(n, INPUT, LEDGER))
        self.shop = [self.orders, self.payments]
        self.till = [
            Writer("sales", *sides, lambda n: to_each(n, SALES)),
            Transactor("till.cashier", *sides, lambda n: to_each(n, CASH, RECEIPTS)),
        ]
        protocol = "consumer" if source.is_at_least(4, 0) else "classic"
        self.early = Group("shop.billing", *sides, ORDERS, "classic")
        self.late = Group("shop.shipping", *sides, ORDERS, protocol)
        self.clients: list[Client] = [*self.shop, *self.till, self.early, self.late]

    def prepare(self) -> None:
        source = self.source
        for topic in (ORDERS, INPUT, LEDGER, OUTPUT, SALES, CASH, RECEIPTS):
            source.create(topic, PARTITIONS)
        source.create(EVENTS, PARTITIONS, {"message.timestamp.type": "LogAppendTime"})
        source.create(PRICES, PARTITIONS, COMPACTED)
        source.create(ARCHIVE, 1, {"retention.ms": "-1", "max.message.bytes": "2000000"})
        source.write(APP, ARCHIVE, map(str, range(100)))
        source.trim(ARCHIVE, 0, 10)
        self.orders.connect(source)
        for number in range(BACKLOG_ROUNDS):
            large = [
                one._replace(value=random.randbytes(BACKLOG_BYTES)) for one in to_each(0, ORDERS)
            ]
            self.orders.round(source, large + prices(-1 - number))
        offsets = [kafka.TopicPartition(*place, *value) for place, value in IDLE_OFFSETS.items()]
        source.commit(APP, IDLE, *offsets)

    def freeze_compaction(self) -> None:
        """Waits for gaps. Further compaction would rightly differ between the clusters."""

        def has_gaps() -> bool:
            logs = self.source.read([PRICES]).values()
            return all(log and log[-1].offset - len(log) > BACKLOG_ROUNDS for log in logs)

        until("Kafka has compacted the table", has_gaps, pause=2)
        self.source.configure(PRICES, {"min.compaction.lag.ms": "86400000", "segment.ms": "60000"})
