"""The performance targets, each a ratio of figures from one run."""

from collections.abc import Iterator
from typing import NamedTuple

from .results import (
    BARE,
    BUDGETED,
    CHECKED,
    FEW_IDLE,
    FIRST_COPY,
    INLINE,
    JAVA_CONSUMER,
    KAFKA,
    LIBRARIES,
    MANY_IDLE,
    MIRROR_MAKER,
    OWN_CONSUMER,
    PRODUCERS,
    SORDINI,
    THREADED,
    UNCHECKED,
    UNRESTRICTED,
    Results,
    nodes_title,
    ratio,
    spread_title,
)
from .workloads import (
    BACKGROUND_RATE,
    BUDGET_BYTES,
    COMPRESSED,
    FEW_PARTITIONS,
    LARGE,
    MEDIUM,
    SINGLE,
    SMALL,
    SPREAD_FEW,
    Load,
    is_saturated,
)

DISK_SHARE, KAFKA_FACTOR = 0.85, 1.1
OVERHEAD_US = 25


class Target(NamedTuple):
    measure: str
    ratio: float | None
    bound: float
    is_minimum: bool
    undecided: str = ""  # why the ratio does not decide it

    @property
    def verdict(self) -> str:
        if self.ratio is None:
            return "not measured"
        if self.undecided:
            return f"undecided: {self.undecided}"
        is_met = self.ratio >= self.bound if self.is_minimum else self.ratio <= self.bound
        return "met" if is_met else "missed"


def against_kafka(results: Results, part: str, nodes: int, load: Load, key: str) -> float | None:
    # Sordini always syncs, so it has no turn of its own in that part.
    own = results.median("loads" if part == "synced" else part, nodes, load.title, SORDINI, key)
    return ratio(own, results.median(part, nodes, load.title, KAFKA, key))


def doubt_about_kafka(results: Results, nodes: int) -> str:
    is_warm = results.median("warm-up", nodes, "plaintext", KAFKA, "is_flat")
    return "" if is_warm else "Kafka was not warm"


def bare_rate(
    results: Results, nodes: int, title: str, key: str = "bytes_per_second"
) -> float | None:
    """Bytes per second. All replicas share one disk, so each has its share of the rate."""
    return ratio(results.median(BARE, nodes, title, "", key), nodes)


def bulk(results: Results, nodes: int, load: Load) -> Iterator[Target]:
    def rate(broker: str) -> float | None:
        return results.median("loads", nodes, load.title, broker, "bytes_per_second")

    disk, kafka = bare_rate(results, nodes, load.title, "appended_per_second"), rate(KAFKA)
    of_disk, of_kafka = disk and DISK_SHARE * disk, kafka and KAFKA_FACTOR * kafka
    baselines = [x for x in (of_disk, of_kafka) if x]
    value = ratio(rate(SORDINI), min(baselines, default=None))
    name = f"{load.title}, {nodes_title(nodes)}"
    writer = "the appending writer" if nodes == 1 else "a third of the appending writer"
    measure = f"{name}: rate / the lower of 85 % of {writer} and 1.1 times Kafka's rate"
    cold = doubt_about_kafka(results, nodes)
    if len(baselines) < 2 and value is not None and value < 1:
        undecided = "a baseline is missing"
    else:
        undecided = cold if min(baselines, default=None) == of_kafka else ""
    yield Target(measure, value, 1, True, undecided)
    p99 = against_kafka(results, "loads", nodes, load, "p99_us")
    yield Target(f"{name}: p99 / Kafka's", p99, 1, False, cold)


def single(results: Results) -> Target:
    sync = results.median(BARE, 1, SINGLE.title, "", "sync_us")
    exchange = results.median(BARE, 1, SINGLE.title, "", "exchange_us")
    floor = sync + exchange + OVERHEAD_US if sync and exchange else None
    p50 = results.median("loads", 1, SINGLE.title, SORDINI, "p50_us")
    measure = f"{SINGLE.title}: p50 / (bare sync + bare round trip + {OVERHEAD_US} us)"
    return Target(measure, ratio(p50, floor), 1, False)


def tail(results: Results, nodes: int) -> Target:
    def saturates(broker: str) -> bool:
        achieved = results.median("fixed", nodes, SMALL.title, broker, "requests_per_second")
        return achieved is not None and is_saturated(BACKGROUND_RATE, achieved)

    measure = f"p99 at {BACKGROUND_RATE:,} requests/s, {nodes_title(nodes)}: Sordini's / Kafka's"
    undecided = "Kafka is saturated" if saturates(KAFKA) else doubt_about_kafka(results, nodes)
    value = against_kafka(results, "fixed", nodes, SMALL, "p99_us")
    return Target(measure, value, 1, False, undecided)


def idle(results: Results) -> Target:
    def median(name: str, key: str) -> float | None:
        return results.median("idle", 1, SMALL.title, name, key)

    many = median(MANY_IDLE, "idle_partitions")
    beside = f"{many:,.0f}" if many else "many"
    measure = f"p99 beside {beside} idle partitions / beside {FEW_PARTITIONS}"
    value = ratio(median(MANY_IDLE, "p99_us"), median(FEW_IDLE, "p99_us"))
    offered, achieved = median(FEW_IDLE, "offered"), median(FEW_IDLE, "requests_per_second")
    is_open = offered and achieved and is_saturated(offered, achieved)
    return Target(measure, value, 1.5, False, "the baseline is saturated" if is_open else "")


def spread(results: Results, library: str) -> Iterator[Target]:
    def median(is_many: bool, key: str) -> float | None:
        return results.median("partitions", 3, spread_title(library, is_many), SORDINI, key)

    many = median(True, "partitions")
    name = f"{library}, {f'{many:,.0f}' if many else 'many'} partitions / {SPREAD_FEW}"
    undecided = "records were unfinished" if median(True, "unfinished") else ""
    for what, key, bound in (("p99", "p99_us", 10), ("CPU per record", "cpu_us", 1.25)):
        value = ratio(median(True, key), median(False, key))
        yield Target(f"{name}: {what}", value, bound, False, undecided)


def first_copy(results: Results, nodes: int) -> Iterator[Target]:
    def median(case: str, key: str = "bytes_per_second") -> float | None:
        return results.median("mirror", nodes, case, "", key)

    read, written = max(median(c) or 0 for c in (OWN_CONSUMER, JAVA_CONSUMER)), median(PRODUCERS)
    name = f"a mirror's first copy, {nodes_title(nodes)}"
    measure = f"{name}: rate / the lower of the faster consumer's and the producers'"
    yield Target(measure, ratio(median(FIRST_COPY), min(read, written or 0)), 0.8, True)
    value = ratio(median(FIRST_COPY, "cpu_per_gb"), median(MIRROR_MAKER, "cpu_per_gb"))
    yield Target(f"{name}: CPU per byte / MirrorMaker 2's", value, 1, False)


def evaluate(results: Results) -> Iterator[Target]:
    def variant(part: str, load: Load, key: str, *names: str) -> float | None:
        return ratio(*(results.median(part, 1, load.title, name, key) for name in names))

    for nodes in (1, 3):
        value = against_kafka(results, "loads", nodes, SMALL, "requests_per_second")
        measure = f"{SMALL.title}, {nodes_title(nodes)}: rate / Kafka's"
        yield Target(measure, value, 2.5, True, doubt_about_kafka(results, nodes))
        value = ratio(1, against_kafka(results, "loads", nodes, SMALL, "cpu_us"))
        measure = f"{SMALL.title} on {nodes_title(nodes)}: Kafka's CPU per request / Sordini's"
        yield Target(measure, value, 2.5, True, doubt_about_kafka(results, nodes))
    for nodes in (1, 3):
        for load in (MEDIUM, LARGE):
            yield from bulk(results, nodes, load)
    yield from (tail(results, nodes) for nodes in (1, 3))
    yield single(results)
    for nodes in (1, 3):
        value = results.median("tools", nodes, "", SORDINI, "written_per_byte")
        measure = f"the Java producer, {nodes_title(nodes)}: bytes written per byte and replica"
        yield Target(measure, value, 1.25, False)
    for nodes in (1, 3):
        key = "consumed_per_second"
        rates = (results.median("shares", nodes, "", who, key) for who in (SORDINI, KAFKA))
        measure = f"8 share consumers, {nodes_title(nodes)}: rate / Kafka's"
        yield Target(measure, ratio(*rates), 1.5, True, doubt_about_kafka(results, nodes))
    for nodes in (1, 3):
        value = results.median("loads", nodes, MEDIUM.title, SORDINI, "written_per_byte")
        measure = f"{MEDIUM.title}, {nodes_title(nodes)}: bytes written per byte and replica"
        yield Target(measure, value, 1.2, False)
    value = variant("threads", SMALL, "machine_us", THREADED, INLINE)
    measure = f"{SMALL.title}: machine thread's CPU per request, threaded / inline"
    yield Target(measure, value, 1 / 3, False)
    value = variant("validation", COMPRESSED, "machine_us", CHECKED, UNCHECKED)
    yield Target(f"{COMPRESSED.title}: event loop's CPU, validated / not", value, 1.3, False)
    for library in LIBRARIES:
        yield from spread(results, library)
    yield idle(results)
    for nodes in (1, 3):
        yield from first_copy(results, nodes)
    for load in (SMALL, MEDIUM, LARGE):
        value = variant("budget", load, "bytes_per_second", BUDGETED, UNRESTRICTED)
        measure = f"{load.title}: rate with a {BUDGETED} / with the {UNRESTRICTED}"
        yield Target(measure, value, 0.8, True)
    # A rate within a budget means little if the broker exceeds the budget.
    budgeted = (one.values for one in results.of("budget") if one.broker == BUDGETED)
    peak = max((values["peak_bytes"] for values in budgeted if values), default=None)
    measure = f"peak resident memory with a {BUDGETED} / the budget"
    yield Target(measure, ratio(peak, BUDGET_BYTES), 1, False)
