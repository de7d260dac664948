"""The figures in the output of Kafka's performance tools, which exit with 0 after some errors."""

import re

from .errors import BenchError

NUMBER = r"(\d+(?:\.\d+)?)"


def numbers(pattern: str, output: str) -> list[float]:
    found = re.search(pattern.replace("#", NUMBER), output, re.MULTILINE)
    if not found:
        raise BenchError(f"a tool printed no summary; its output ends with: {output[-500:]}")
    return [float(number) for number in found.groups()]


def check_count(what: str, count: float, expected: int) -> None:
    if count < expected:
        raise BenchError(f"only {count:.0f} of {expected} records were {what}; see the broker logs")


def producer(output: str, records: int) -> dict[str, float]:
    pattern = r"^# records sent, # records/sec .* # ms 50th, .* # ms 99th"
    sent, rate, p50, p99 = numbers(pattern, output)
    check_count("produced", sent, records)
    return {"produced_per_second": rate, "producer_p50_us": p50 * 1e3, "producer_p99_us": p99 * 1e3}


def consumer(output: str, records: int) -> dict[str, float]:
    """The rate excludes joining the group, which is mostly a configured delay."""
    consumed, rate = numbers(r"^(?:[^,\n]+, ){4}#, (?:[^,\n]+, ){4}#$", output)
    check_count("consumed", consumed, records)
    return {"consumed_per_second": rate}


def share_consumer(output: str, records: int) -> dict[str, float]:
    """The rate includes joining the group, which the tool does not report."""
    rate, consumed = numbers(r"^(?:[^,\n]+, ){4}#, #, \d+$", output)
    check_count("consumed", consumed, records)
    return {"consumed_per_second": rate}


def end_to_end(output: str) -> dict[str, float]:
    """The tool truncates its percentiles to whole milliseconds."""
    mean, p99 = numbers(r"^Avg latency: # ms\nPercentiles: 50th = \d+, 99th = #,", output)
    return {"end_to_end_mean_us": mean * 1e3, "end_to_end_p99_ms": p99}
