"""One test of the order service. It names no fault; `pytest --sordini-seeds 50` adds them."""

import itertools
import subprocess
import sys
import time
from collections import Counter
from contextlib import suppress

import orders
import pytest
from sordini import Broker, Factory


class BillingProcess:
    def __init__(self, bootstrap: str) -> None:
        self.command = [sys.executable, orders.__file__, bootstrap]
        self.process = subprocess.Popen(self.command)

    def restart(self) -> None:
        self.kill()
        self.process = subprocess.Popen(self.command)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


def wait_until_billing_reads(broker: Broker, partitions: int) -> None:
    deadline = time.monotonic() + 45
    while True:
        fetches = (line for line in broker.log() if line["api"] == "Fetch")
        read = {at["partition"] for line in fetches for at in line.get("partitions", [])}
        if len(read) == partitions:
            return
        assert time.monotonic() < deadline, "billing has not started"
        time.sleep(0.1)


def test_each_order_is_billed_once(sordini: Factory, request: pytest.FixtureRequest) -> None:
    broker = sordini("orders:3:3", "invoices:3:3", "unconfirmed:1:3", nodes=3)
    billing = BillingProcess(broker.bootstrap)
    request.addfinalizer(billing.kill)
    broker.on_restart(billing.restart, client="billing")
    wait_until_billing_reads(broker, partitions=3)

    checkout = orders.Checkout(broker.bootstrap)
    request.addfinalizer(checkout.close)
    confirmed, numbers = set(), itertools.count()

    def place_orders(count: int) -> None:
        for number in itertools.islice(numbers, count):
            if checkout.place(order := f"order-{number}"):
                confirmed.add(order)
            time.sleep(0.05)  # customers arrive while billing works

    def wait_for_billing() -> None:
        # A group that has skipped an order catches up only with a later one.
        for _ in range(8):
            with suppress(TimeoutError):
                return broker.wait_for_group("billing", "orders", timeout=4)
            place_orders(5)
        broker.wait_for_group("billing", "orders", timeout=15)

    for count in (1, 19):
        place_orders(count)
        wait_for_billing()
    broker.calm()

    # A transaction's records can become visible a moment after its offsets.
    deadline = time.monotonic() + 3
    while True:
        invoices = Counter(orders.read_invoices(broker.bootstrap, partitions=3))
        lost = sorted(confirmed - invoices.keys())
        if not lost or time.monotonic() > deadline:
            break
        time.sleep(0.5)

    doubled = sorted(order for order in invoices if invoices[order] > 1)
    assert confirmed, "no order was confirmed"
    assert not lost, f"confirmed, but never billed: {lost}"
    assert not doubled, f"billed twice: {doubled}"
    if not orders.BUG:
        assert broker.report()["bugs"] == [], "the report names a bug"
