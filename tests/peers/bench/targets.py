"""The performance targets, each a ratio of figures from one run."""

from collections.abc import Iterator
from typing import NamedTuple

from .refusals import SATURATED, refusal, reported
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
    RDKAFKA,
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
    LOADS,
    MEDIUM,
    SINGLE,
    SMALL,
    SPREAD_FEW,
    Load,
    is_saturated,
)


class Target(NamedTuple):
    measure: str
    ratio: float | None
    bound: float
    is_minimum: bool
    undecided: str = ""  # why the ratio does not decide it

    @property
    def verdict(self) -> str:
        if self.undecided:
            return f"undecided: {self.undecided}"
        if self.ratio is None:
            return "not measured"
        is_met = self.ratio >= self.bound if self.is_minimum else self.ratio <= self.bound
        return "met" if is_met else "missed"


def own_part(part: str) -> str:
    """Sordini always syncs, so it has no turn in `synced`."""
    return "loads" if part == "synced" else part


def against_kafka(results: Results, part: str, nodes: int, load: Load, key: str) -> float | None:
    own = reported(results, own_part(part), nodes, load.title, SORDINI, key)
    return ratio(own, reported(results, part, nodes, load.title, KAFKA, key))


def bare_rate(results: Results, nodes: int, title: str) -> float | None:
    """Bytes per second. Replicas that share one disk each have their share of the rate."""
    rate = results.median(BARE, nodes, title, "", "bytes_per_second")
    return ratio(rate, 1 if results.is_cloud else nodes)


def versus(results: Results, part: str, nodes: int, load: Load, key: str) -> Target:
    """Sordini's figure divided by Kafka's, with the target of being better."""
    figures = [(own_part(part), nodes, load.title, SORDINI), (part, nodes, load.title, KAFKA)]
    refused = (
        (row[-1], refusal(results, *row, key)) for row in figures if results.rounds(*row, key)
    )
    undecided = ", ".join(f"{who} was {why}" for who, why in refused if why)
    value = against_kafka(results, part, nodes, load, key)
    what = {"p99_us": "p99", "cpu_us": "CPU per request"}.get(key, "rate")
    name = f"{BACKGROUND_RATE:,} requests/s" if part == "fixed" else load.title
    whose = "a syncing Kafka's" if part == "synced" else "Kafka's"
    measure = f"{name}, {nodes_title(nodes)}: {what} / {whose}"
    return Target(measure, value, 1, what == "rate", undecided)


def bulk(results: Results, nodes: int, load: Load) -> Target:
    rate = results.median("loads", nodes, load.title, SORDINI, "bytes_per_second")
    measure = f"{load.title}, {nodes_title(nodes)}: rate / bare synced writes"
    return Target(measure, ratio(rate, bare_rate(results, nodes, load.title)), 0.85, True)


def single(results: Results) -> Target:
    sync = results.median(BARE, 1, SINGLE.title, "", "sync_us")
    exchange = results.median(BARE, 1, SINGLE.title, "", "exchange_us")
    floor = sync + exchange if sync and exchange else None
    p50 = reported(results, "loads", 1, SINGLE.title, SORDINI, "p50_us")
    measure = f"{SINGLE.title}: p50 / (bare sync + bare round trip)"
    return Target(measure, ratio(p50, floor), 1.3, False)


def failover(results: Results) -> Target:
    cases = (spread_title(RDKAFKA, is_many=True), "")
    waits = (results.median("failover", 3, case, SORDINI, "longest_us") for case in cases)
    measure = f"longest wait after `kill -9`, many partitions / {SPREAD_FEW}"
    return Target(measure, ratio(*waits), 2, False)


def idle(results: Results) -> Target:
    def median(name: str, key: str) -> float | None:
        return reported(results, "idle", 1, SMALL.title, name, key)

    many = median(MANY_IDLE, "idle_partitions")
    beside = f"{many:,.0f}" if many else "many"
    measure = f"p99 beside {beside} idle partitions / beside {FEW_PARTITIONS}"
    value = ratio(median(MANY_IDLE, "p99_us"), median(FEW_IDLE, "p99_us"))
    offered, achieved = median(FEW_IDLE, "offered"), median(FEW_IDLE, "requests_per_second")
    is_open = offered and achieved and is_saturated(offered, achieved)
    return Target(measure, value, 1.5, False, "the baseline is saturated" if is_open else "")


def spread(results: Results, library: str) -> Iterator[Target]:
    def median(is_many: bool, key: str) -> float | None:
        return reported(results, "partitions", 3, spread_title(library, is_many), SORDINI, key)

    many = median(True, "partitions")
    name = f"{library}, {f'{many:,.0f}' if many else 'many'} partitions / {SPREAD_FEW}"
    undecided = "records were unfinished" if median(True, "unfinished") else ""
    for what, key, bound in (("p99", "p99_us", 10), ("CPU per record", "cpu_us", 1.25)):
        value = ratio(median(True, key), median(False, key))
        why = SATURATED if many and value is None and median(False, "partitions") else undecided
        yield Target(f"{name}: {what}", value, bound, False, why)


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
        yield versus(results, "loads", nodes, SMALL, "cpu_us")._replace(bound=1 / 2.5)
        for load in LOADS.values():
            yield versus(results, "synced", nodes, load, "requests_per_second")
        for load in (MEDIUM, LARGE):
            yield bulk(results, nodes, load)
            yield versus(results, "loads", nodes, load, "p99_us")
        yield versus(results, "fixed", nodes, SMALL, "p99_us")
    yield failover(results)
    yield single(results)
    for nodes in (1, 3):
        value = results.median("tools", nodes, "", SORDINI, "written_per_byte")
        measure = f"the Java producer, {nodes_title(nodes)}: bytes written per byte and replica"
        yield Target(measure, value, 1.25, False)
    for nodes in (1, 3):
        key = "consumed_per_second"
        rates = (reported(results, "shares", nodes, "", who, key) for who in (SORDINI, KAFKA))
        measure = f"8 share consumers, {nodes_title(nodes)}: rate / Kafka's"
        yield Target(measure, ratio(*rates), 1.5, True)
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
