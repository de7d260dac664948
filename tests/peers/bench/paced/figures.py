"""Rates and percentiles from the waits of a paced load."""

from collections.abc import Sequence
from typing import NamedTuple


class Waits(NamedTuple):
    """By record, in microseconds from when it was due; -1 if the client gave up first."""

    acknowledged: list[int]
    read: list[list[int]]  # by each group
    rate: int
    lead_in: float  # seconds
    patience: float


def measured(waits: Waits, row: Sequence[int]) -> list[float]:
    """Those after the lead-in. An unfinished record counts with its wait until the end."""
    end = (len(row) - 1) / waits.rate + waits.patience
    return [
        row[number] if row[number] >= 0 else 1e6 * (end - number / waits.rate)
        for number in range(int(waits.lead_in * waits.rate), len(row))
    ]


def percentile(values: Sequence[float], share: float) -> float:
    return sorted(values)[int(share * (len(values) - 1))]


def course(waits: Waits) -> list[dict[str, float]]:
    """The p99 of the records that were due in each second, as in `sordini bench --json`."""
    row = measured(waits, waits.acknowledged)
    windows = (row[at : at + waits.rate] for at in range(0, len(row), waits.rate))
    return [
        {"until_seconds": second, "latency_p99_us": percentile(window, 0.99)}
        for second, window in enumerate(windows, 1)
    ]


def figures(waits: Waits) -> dict[str, float]:
    acknowledged = measured(waits, waits.acknowledged)
    end = len(waits.acknowledged) / waits.rate
    times = (n / waits.rate + wait / 1e6 for n, wait in enumerate(waits.acknowledged) if wait >= 0)
    values = {
        "records_per_second": sum(waits.lead_in <= at < end for at in times)
        / (end - waits.lead_in),
        "p50_us": percentile(acknowledged, 0.5),
        "p99_us": percentile(acknowledged, 0.99),
        "longest_us": max(acknowledged),
        "unfinished": sum(
            min(row) < 0 for row in zip(waits.acknowledged, *waits.read, strict=True)
        ),
    }
    if read := [wait for row in waits.read for wait in measured(waits, row)]:
        values |= {"read_p50_us": percentile(read, 0.5), "read_p99_us": percentile(read, 0.99)}
    return values
