"""The order of the measurements, and the time and disk space that they need."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from .cluster import Cluster
from .errors import BenchError
from .kafka import Kafka
from .options import Options
from .parts import (
    cold,
    failover,
    groups,
    loads,
    mirror,
    partitions,
    rates,
    rest,
    shares,
    startup,
    tools,
    variants,
    warmup,
)
from .results import Measurement, nodes_title
from .run import FREE_BYTES_MIN, Run
from .sordini import Sordini
from .workloads import FIXED_RUNS, LARGE, MEDIUM, MIB, PARTITIONS, SEGMENT_BYTES, SINGLE, SPREAD_FEW

# Estimates for two cores, in seconds.
TURN = 4  # resuming, creating and deleting a topic, and settling
KAFKA_START, KAFKA_RECOVERY, TOOLS_START, TOOLS_FULL = 7, 25, 15, 25
CLIENT_START, KAFKA_FAILOVER, MIRROR_MAKER = 4, 12, 45
KAFKA_PARTITIONS = 60  # that it creates in a second
# Estimates of disk use, in bytes.
JOURNAL_BYTES = 512 * MIB
OVERSHOOT_BYTES = 3e9  # written between a retention check and the deletion, over all nodes


class Step(NamedTuple):
    title: str
    seconds: float
    run: Callable[[Run, Sequence[Cluster]], None]
    nodes: int = 1  # if it starts its own brokers


class Stage(NamedTuple):
    """Steps that share a Sordini and a Kafka cluster. With 0 nodes, each starts its own brokers."""

    nodes: int
    steps: list[Step]
    start_seconds: float = 0


def turns(options: Options, seconds: float, count: int) -> float:
    return count * options.rounds * (seconds + options.lead_in + TURN)


def warm_up(options: Options, nodes: int, tls: bool) -> Step:
    seconds = warmup.window(options) + options.lead_in + TURN
    if not options.alone:
        seconds += warmup.limit(options, nodes, tls) + TURN
    title = "warm-up" + " over TLS" * tls + ("" if options.alone else ", at most")
    return Step(title, seconds, partial(warmup.warm_up, tls=tls))


def many_partitions(options: Options) -> Step:
    count = len(options.libraries) * sum(
        partitions.has_turn(options, size, is_jvm)
        for size in (SPREAD_FEW, options.partitions)
        for is_jvm in (False, True)[: options.brokers]
    )
    seconds = turns(options, CLIENT_START + partitions.seconds(options), count)
    seconds += 0 if options.alone else options.partitions / KAFKA_PARTITIONS
    return Step("partitions", seconds, partitions.measure)


def shared_steps(options: Options, nodes: int) -> list[Step]:
    brokers, only = options.brokers, options.only
    steps = []
    # No target is about one request in flight on three nodes.
    chosen = [x for x in options.loads if not (options.targets and x == SINGLE and nodes > 1)]
    for load in chosen if "loads" in only else []:
        probe = loads.LIMITS * loads.bare_seconds(options) + 1
        probe += loads.append_seconds(options) if load in (MEDIUM, LARGE) else 0
        seconds = turns(options, options.load_seconds(load), brokers) + probe * (options.rounds + 1)
        steps.append(Step(f"loads: {load.title}", seconds, partial(loads.plaintext, load)))
    if "synced" in only:
        seconds = turns(options, loads.synced_seconds(options), 1)
        steps += [Step(f"synced: {x.title}", seconds, partial(loads.synced, x)) for x in chosen]
    if "fixed" in only:
        each = FIXED_RUNS * (rates.fixed_seconds(options) + warmup.LEAD_IN)
        steps.append(Step("fixed", turns(options, each, brokers), rates.fixed))
    if "compressed" in only:
        seconds = turns(options, loads.compressed_seconds(options), brokers)
        steps.append(Step("compressed", seconds, loads.compressed))
    if "rates" in only:
        count = brokers * rates.EXPECTED[nodes] + rates.EXPECTED_SYNCING * ("synced" in only)
        seconds = turns(options, rates.seconds(options), count)
        steps.append(Step("rates", seconds, rates.measure))
    if "cold" in only and nodes == 1:
        seconds = turns(options, cold.seconds(options) + 5, 2 * brokers)
        steps.append(Step("cold", seconds, cold.measure))
    if "tls" in only:
        steps.append(warm_up(options, nodes, tls=True))
        seconds = turns(options, options.seconds, brokers)
        steps += [Step(f"tls: {x.title}", seconds, partial(loads.tls, x)) for x in options.loads]
    # Last, because consumers leave __consumer_offsets behind.
    if "tools" in only:
        seconds = turns(options, TOOLS_START + TOOLS_FULL * tools.scale(options), brokers)
        rehearsal = TOOLS_START + TURN + 5 if tools.rehearses(options) else 0
        steps.append(Step("tools", seconds + rehearsal, tools.measure))
    if "shares" in only:
        each = TOOLS_START + TOOLS_FULL * tools.scale(options)
        first = 0 if options.alone or not options.warm_up else each + TURN
        steps.append(Step("shares", turns(options, each, brokers) + first, shares.measure))
    if "groups" in only and nodes == 3:
        seconds = turns(options, CLIENT_START + groups.seconds(options), brokers)
        steps.append(Step("groups", seconds, groups.measure))
    last = [many_partitions(options)] if "partitions" in only and nodes == 3 else []
    if not steps and not last:
        return []
    if options.targets:
        return [warm_up(options, nodes, tls=False), *steps, *last]
    before, after = (
        Step(f"at rest {c}", brokers * (rest.seconds(options, c) + 1), partial(rest.measure, c))
        for c in (rest.BEFORE, rest.AFTER)
    )
    return [before, warm_up(options, nodes, tls=False), *steps, after, *last]


def separate_steps(options: Options) -> list[Step]:
    def alone(measure: Callable[[Run], None]) -> Callable[[Run, Sequence[Cluster]], None]:
        return lambda run, _: measure(run)

    kafka = (startup.repeats(options) + 1) * KAFKA_START + KAFKA_RECOVERY
    start = turns(options, startup.seconds(options), options.brokers)
    start += 0 if options.alone else options.rounds * kafka
    pair = 2 * (warmup.window(options) + options.lead_in + TURN + 1)
    variant = turns(options, variants.seconds(options), 2)
    idle = turns(options, variants.idle_seconds(options), 2) + options.idle_partitions / 2500
    steps = [
        Step("validation", pair + variant, alone(variants.validation)),
        Step("threads", pair + variant, alone(variants.threads)),
        Step(
            "budget", pair + variant * len(variants.budget_loads(options)), alone(variants.budget)
        ),
        # These two come last: after many deletions, ext4 is slow to create files for minutes.
        Step("startup", start, alone(startup.measure)),
        Step("idle", pair + idle, alone(variants.idle)),
    ]
    return [step for step in steps if step.title in options.only]


def failover_steps(options: Options) -> list[Step]:
    seconds = turns(options, CLIENT_START + failover.SHAPE.seconds, 1 + options.brokers)
    seconds += 0 if options.alone else options.rounds * (3 * KAFKA_START + KAFKA_FAILOVER)
    step = Step("failover", seconds, lambda run, _: failover.measure(run), failover.NODES)
    return [step] if "failover" in options.only else []


def mirror_steps(options: Options) -> list[Step]:
    each = turns(options, mirror.seconds(options), 4) + TOOLS_START + MIRROR_MAKER
    seconds = KAFKA_START + TURN + len(options.nodes) * each
    step = Step("mirror", seconds, lambda run, _: mirror.measure(run), max(options.nodes))
    return [step] if "mirror" in options.only else []


def stages(options: Options) -> list[Stage]:
    planned = [
        Stage(nodes, shared_steps(options, nodes), 1 if options.alone else nodes * KAFKA_START)
        for nodes in options.nodes
    ]
    # Before the many partitions, whose deletion makes ext4 slow to create files.
    planned.insert(0, Stage(0, failover_steps(options) + mirror_steps(options)))
    planned.append(Stage(0, separate_steps(options)))
    return [stage for stage in planned if stage.steps]


def duration(planned: Sequence[Stage]) -> float:
    return sum(stage.start_seconds + sum(step.seconds for step in stage.steps) for stage in planned)


def disk_bytes(options: Options, planned: Sequence[Stage]) -> float:
    """Only one cluster has topics at a time."""
    retained = PARTITIONS * (options.retention_mib * MIB + SEGMENT_BYTES)
    unretained = tools.FULL_RECORDS * tools.RECORD_BYTES
    nodes = max(1, *(stage.nodes or step.nodes for stage in planned for step in stage.steps))
    per_node = max(retained, unretained) + JOURNAL_BYTES
    return nodes * per_node + cold.topic_bytes(options) + OVERSHOOT_BYTES + FREE_BYTES_MIN


def describe(planned: Sequence[Stage]) -> str:
    return "\n".join(
        f"{step.seconds:5.0f} s  {nodes_title(stage.nodes or step.nodes)}, {step.title}"
        for stage in planned
        for step in stage.steps
    )


def execute(run: Run, stage: Stage) -> None:
    clusters: list[Cluster] = []
    if stage.nodes:
        clusters.append(Sordini(run, stage.nodes))
    if stage.nodes and not run.options.alone:
        clusters.append(Kafka(run, stage.nodes))
    run.progress.begin(stage.start_seconds)
    # A cluster that does not start ends the run, since the cause would apply to the next one too.
    with run.started(clusters):
        for step in stage.steps:
            run.progress.begin(step.seconds)
            try:
                step.run(run, clusters)
            except BenchError as error:
                nodes = stage.nodes or step.nodes
                run.record(Measurement(step.title, nodes, "", "", error=str(error)))
