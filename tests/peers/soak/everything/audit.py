"""Compares the payments, their totals and the compacted table with what was written."""

from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from ..audit import PARTITIONS, Partition, report

PAYMENTS, TOTALS, TABLE = TOPICS = ("payments", "totals", "table")
ALL: list[Partition] = [(topic, index) for topic in TOPICS for index in range(PARTITIONS)]


class Entry(NamedTuple):
    key: str
    # None is a tombstone.
    value: str | None


# Entries by offset.
Logs = dict[Partition, dict[int, Entry]]
# The entries that a producer without transactions has written. An index is thus an offset.
Written = dict[Partition, list[Entry]]


def totals_of(written: Written) -> dict[str, list[str | None]]:
    """What Totals.java must write for each account. An account is in only one partition."""
    totals: dict[str, list[str | None]] = defaultdict(list)
    sums: dict[str, int] = defaultdict(int)
    for index in range(PARTITIONS):
        for account, payment in written[PAYMENTS, index]:
            sums[account] += int(str(payment).split()[2])
            totals[account].append(f"{len(totals[account]) + 1} {sums[account]}")
    return totals


def audit_table(partition: Partition, due: list[Entry], log: dict[int, Entry]) -> Iterator[str]:
    yield from report(f"{partition} never written", sorted(log.items() - set(enumerate(due))))
    last, found = dict(due), dict(log[offset] for offset in sorted(log))
    wrong = ((key, value, found.get(key)) for key, value in last.items() if found.get(key) != value)
    yield from report(f"{partition} has wrong last values (key, written, found)", wrong)
    if len(log) >= len(due):
        yield f"{partition} was never compacted: the run proves nothing"


def audit(written: Written, logs: Logs) -> Iterator[str]:
    totals: dict[str, list[str | None]] = defaultdict(list)
    for index in range(PARTITIONS):
        partition = (PAYMENTS, index)
        due, found = set(enumerate(written[partition])), set(logs[partition].items())
        yield from report(f"{partition} lost", sorted(due - found))
        yield from report(f"{partition} duplicated or never written", sorted(found - due))
        yield from audit_table((TABLE, index), written[TABLE, index], logs[TABLE, index])
        for account, total in logs[TOTALS, index].values():
            totals[account].append(total)
    expected = totals_of(written)
    wrong = sorted(key for key in totals.keys() | expected.keys() if totals[key] != expected[key])
    yield from report("accounts whose payments were not counted exactly once", wrong)
