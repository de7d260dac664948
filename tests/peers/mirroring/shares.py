"""A share group that leaves Kafka with work waiting, and continues on Sordini."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import confluent_kafka as kafka

from .side import Side
from .source import APP
from .steps import PATIENCE, expect, expect_equal, until

TOPIC, GROUP = "shop.jobs", "shop.workers"
WAITING = [f"waiting {number}" for number in range(5)]


@contextmanager
def member(side: Side) -> Iterator[Any]:
    keys = {"group.id": GROUP, "share.acknowledgement.mode": "explicit"}
    with kafka.ShareConsumer(side.client(APP, keys)) as consumer:
        consumer.subscribe([TOPIC])
        yield consumer


def accept(consumer: kafka.ShareConsumer, values: list[str]) -> list[str]:
    """Adds the values of one poll."""
    messages: Any = consumer.poll(1)
    for message in messages:
        values.append(message.value().decode())
        consumer.acknowledge(message, kafka.AcknowledgeType.ACCEPT)
    if len(messages):
        errors = consumer.commit_sync(PATIENCE)
        expect(not any(errors.values()), f"records were not accepted: {errors}")
    return values


def begin(source: Side) -> None:
    source.create(TOPIC, 1)
    values: list[str] = []
    with member(source) as consumer:

        def is_served() -> bool:
            source.write(APP, TOPIC, ["early"])
            return bool(accept(consumer, values))

        # A new group starts at the end of the log.
        until("a share group works on Kafka", is_served)
        source.write(APP, TOPIC, ["last"])
        until("it has accepted everything", lambda: "last" in accept(consumer, values))
    source.write(APP, TOPIC, WAITING)


def finish(source: Side, target: Side) -> int:
    """Returns how many records were delivered again.

    Only the start offset is copied, and Kafka stores it as it was before the last acknowledgement.
    """
    [group] = json.loads(source.run("group", "describe", GROUP, "--json"))
    [partition] = group["partitions"]
    rest = source.read([TOPIC])[TOPIC, 0][partition["start"] :]
    values: list[str] = []
    with member(target) as consumer:
        until("the share group works here", lambda: WAITING[-1] in accept(consumer, values))
    expect_equal("its records", [value.encode() for value in values], [one.value for one in rest])
    expect_equal("the last of them", values[-len(WAITING) :], WAITING)
    return len(values) - len(WAITING)
