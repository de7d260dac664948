"""One test of the order service. It names no fault; `pytest --sordini-seeds 50` adds them."""

import subprocess
import sys
import time
from collections import Counter

import orders
import pytest
from sordini import Factory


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


def test_each_order_is_billed_once(sordini: Factory, request: pytest.FixtureRequest) -> None:
    broker = sordini("orders:3:3", "invoices:3:3", "unconfirmed:1:3", nodes=3)
    billing = BillingProcess(broker.bootstrap)
    request.addfinalizer(billing.kill)
    broker.on_restart(billing.restart, client="billing")

    checkout = orders.Checkout(broker.bootstrap)
    request.addfinalizer(checkout.close)
    confirmed = set()
    for number in range(20):
        if checkout.place(order := f"order-{number}"):
            confirmed.add(order)
        if number == 0:  # billing has started once it has billed the first order
            broker.wait_for_group("billing", "orders", timeout=45)
        time.sleep(0.05)  # customers arrive while billing works
    broker.wait_for_group("billing", "orders", timeout=45)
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
