"""A small order service: the checkout takes orders, and the billing process invoices them.

    Checkout -> topic orders -> billing (a process) -> topic invoices -> read_invoices

It is correct unless the variable ORDERS_BUG names one of BUGS. Each bug is marked BUG below.
"""

import logging
import os
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)

BUGS = (
    "commit-first",
    "no-idempotence",
    "stale-batch",
    "ignore-errors",
    "read-uncommitted",
    "reset-latest",
)
BUG = os.environ.get("ORDERS_BUG") or None
if BUG not in (None, *BUGS):
    sys.exit(f"ORDERS_BUG must be one of {', '.join(BUGS)}")

Config = dict[str, str | int | float | bool]

BATCH_SECONDS = 0.4
TIMEOUT_SECONDS = 10
WATCHDOG_SECONDS = 15


def client_config(bootstrap: str, client_id: str) -> Config:
    return {
        "bootstrap.servers": bootstrap,
        "client.id": client_id,
        "reconnect.backoff.max.ms": 500,
    }


class Checkout:
    """Takes orders from customers, and gives up on an order after two seconds."""

    def __init__(self, bootstrap: str) -> None:
        config = client_config(bootstrap, "checkout")
        config |= {"enable.idempotence": True, "delivery.timeout.ms": 2000}
        if BUG == "no-idempotence":  # BUG: librdkafka's default. A retry stores the order again.
            config["enable.idempotence"] = False
        self.producer = Producer(config)
        with suppress(KafkaException):  # connects before the first customer, if it can
            self.producer.list_topics("orders", TIMEOUT_SECONDS)

    def close(self) -> None:
        self.producer.close()

    def place(self, order: str) -> bool:
        """Whether the order is confirmed. An unconfirmed one may still have been stored."""
        is_confirmed = self.write("orders", order)
        if BUG == "ignore-errors":  # BUG: flush() also returns when the delivery has failed.
            return True
        # Sending it again could bill it twice, so the support team gets to look at it.
        while not is_confirmed and not self.write("unconfirmed", order):
            pass
        return is_confirmed

    def write(self, topic: str, order: str) -> bool:
        errors: list[KafkaError | None] = []
        self.producer.produce(
            topic, key=order, value=order, on_delivery=lambda error, _: errors.append(error)
        )
        self.producer.flush()
        return errors[0] is None


@contextmanager
def watchdog() -> Iterator[None]:
    """Restarts the process if it hangs, as a liveness probe would.

    send_offsets_to_transaction() can outlast its timeout if coordinator lookups keep failing.
    """
    timer = threading.Timer(WATCHDOG_SECONDS, os.execv, (sys.executable, sys.orig_argv))
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


class Billing:
    """Writes one invoice for each order, in batches. Each batch is one transaction."""

    def __init__(self, bootstrap: str) -> None:
        config = client_config(bootstrap, "billing")
        self.producer = Producer(config | {"transactional.id": "billing"})
        config |= {
            "group.id": "billing",
            "group.instance.id": "billing-1",  # a restart need not wait for the session timeout
            "heartbeat.interval.ms": 100,
            "session.timeout.ms": 6000,
            # Otherwise a disconnect during the Metadata request before a join stops the consumer.
            "topic.metadata.refresh.interval.ms": 2000,
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
        }
        if BUG == "reset-latest":  # BUG: the default. Before the first commit, a rejoin skips.
            config["auto.offset.reset"] = "latest"
        self.consumer = Consumer(config)
        self.batch: list[Message] = []

    def close(self) -> None:
        self.consumer.close()

    def run(self) -> None:
        self.producer.init_transactions(TIMEOUT_SECONDS)  # aborts what a predecessor left open
        self.consumer.subscribe(["orders"], on_revoke=self.on_revoke)
        while True:
            while not self.batch:
                self.collect(1)
            deadline = time.monotonic() + BATCH_SECONDS
            while (left := deadline - time.monotonic()) > 0:
                self.collect(left)
            if self.batch:
                with watchdog():
                    self.bill()

    def collect(self, timeout: float) -> None:
        order = self.consumer.poll(timeout)
        if order is None:
            return
        # After some errors, such as a failed OffsetFetch, librdkafka does not fetch any more.
        if error := order.error():
            raise KafkaException(error)
        self.batch.append(order)

    def on_revoke(self, _consumer: Consumer, _partitions: list[TopicPartition]) -> None:
        if BUG == "stale-batch":  # BUG: the next owner reads these orders again.
            return
        self.batch.clear()

    def bill(self) -> None:
        orders, self.batch = self.batch, []
        ends = {order.partition() or 0: (order.offset() or 0) + 1 for order in orders}
        offsets = [TopicPartition("orders", partition, end) for partition, end in ends.items()]
        if BUG == "commit-first":  # BUG: if anything below fails, the orders are never billed.
            self.consumer.commit(offsets=offsets, asynchronous=False)
        self.producer.begin_transaction()
        for order in orders:
            self.producer.produce("invoices", key=order.key(), value=order.value())
        if BUG != "commit-first":
            group = self.consumer.consumer_group_metadata()
            self.producer.send_offsets_to_transaction(offsets, group, TIMEOUT_SECONDS)
        self.producer.commit_transaction(TIMEOUT_SECONDS)


def read_invoices(bootstrap: str, partitions: int) -> list[str]:
    """The orders that customers are asked to pay, one entry for each invoice."""
    config = client_config(bootstrap, "accounts")
    config |= {"group.id": "accounts", "enable.auto.commit": False, "fetch.wait.max.ms": 10}
    config |= {"enable.partition.eof": True, "isolation.level": "read_committed"}
    if BUG == "read-uncommitted":  # BUG: Java's default. It shows aborted invoices too.
        config["isolation.level"] = "read_uncommitted"
    invoices, unread = [], set(range(partitions))
    with closing(Consumer(config)) as consumer:
        consumer.assign([TopicPartition("invoices", index, OFFSET_BEGINNING) for index in unread])
        while unread:
            invoice = consumer.poll(TIMEOUT_SECONDS)
            if invoice is None:
                raise TimeoutError("cannot read the invoices")
            if (error := invoice.error()) is None:
                invoices.append((invoice.value() or b"").decode())
            elif error.code() == KafkaError._PARTITION_EOF:
                unread.discard(invoice.partition() or 0)
    return invoices


def main(bootstrap: str) -> None:
    """Runs the billing process. After any error it starts over from the committed offsets."""
    while True:
        try:
            with closing(Billing(bootstrap)) as billing:
                billing.run()
        except KafkaException as error:
            logging.warning("billing starts over: %s", error)


if __name__ == "__main__":
    main(sys.argv[1])
