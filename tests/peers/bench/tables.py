"""The report of a run, in Markdown."""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from . import targets
from .flatness import COMPILING_CORES
from .machine import BUSY_CORES
from .markdown import duration, megabytes, memory, number, percent, table, whole
from .refusals import refusal
from .results import BARE, KAFKA, Results, nodes_title, ratio
from .workloads import (
    BACKGROUND_RATE,
    FIXED_RUNS,
    GROUPS,
    LARGE,
    LOADS,
    MEDIUM,
    PACED_RATE,
    SMALL,
    SPREAD_FEW,
)

LISTED = 5  # measurements that a warning names
OTHERS_WRITTEN = 0.03  # the share that visibly changes the bytes written per byte
PREPARATION = ("warm-up", "rehearsal")  # parts whose figures are no results
Format = Callable[[float], str]


class Column(NamedTuple):
    heading: str
    key: str
    format: Format


class Section(NamedTuple):
    part: str
    heading: str
    text: str
    columns: list[Column]


REQUESTS = Column("requests/s", "requests_per_second", whole)
BYTES = Column("MB/s", "bytes_per_second", megabytes)
P50, P99, P999 = (Column(name, f"{name}_us", duration) for name in ("p50", "p99", "p99.9"))
CPU, CORES = Column("CPU per request", "cpu_us", duration), Column("cores", "cores", number)
PEAK = Column("peak memory", "peak_bytes", memory)
WRITTEN = Column("written per byte", "written_per_byte", number)
STORED = Column("MB/s until on disk", "stored_per_second", megabytes)
CHECKPOINTS = Column("checkpoints", "checkpoints", whole)
LOAD = [REQUESTS, BYTES, P50, P99, CPU, CORES, PEAK, WRITTEN]
FIXED = f"{SMALL.title} at {BACKGROUND_RATE:,} requests/s"
MACHINE = Column("machine thread's CPU per request", "machine_us", duration)
UNFINISHED = Column("unfinished records", "unfinished", whole)
PACED = f"{PACED_RATE:,} records of 1 KiB per second, each to a random partition"
PACED_COLUMNS = [
    *(Column("records/s", "records_per_second", whole), P50, P99),
    Column("until read, p99", "read_p99_us", duration),
    *(Column("CPU per record", "cpu_us", duration), PEAK, WRITTEN, UNFINISHED),
]
SECTIONS = [
    Section(
        "loads",
        "Sustained loads",
        "Each connection sends its next request when the last is answered. CPU and resident memory"
        " are sums over the nodes. Bytes written to the disk are per byte produced and per replica;"
        " below 1, retention deleted data before it was written. A short load can fit into the"
        " page cache, so the last column includes the time to write that back.",
        [*LOAD, CHECKPOINTS, Column("of the bare writer", "of_bare", percent), STORED],
    ),
    Section(
        BARE,
        "Bare hardware",
        "Medians of measurements before, between and after the rounds. The writer syncs"
        " each MiB for the two large loads, and otherwise one request of every connection at once."
        " It overwrites one file of 128 MiB for less than a second, so it creates and deletes none."
        " Three nodes that share a disk are compared with a third of its rate. The appending"
        " writer also syncs each MiB, but creates and deletes files of a segment's size.",
        [
            Column("synced writer, MB/s", "bytes_per_second", megabytes),
            Column("appending writer, MB/s", "appended_per_second", megabytes),
            Column("sync, p50", "sync_us", duration),
            Column("round trip, p50", "exchange_us", duration),
            Column("round trips/s", "exchanges_per_second", whole),
        ],
    ),
    Section(
        "synced",
        "Kafka with a sync for each request",
        "The sustained loads on topics with `flush.messages=1`. Kafka advises replication instead."
        " It syncs each partition by itself, and waits for all in-sync replicas, not a majority.",
        LOAD,
    ),
    Section(
        "fixed",
        "Latency below saturation",
        f"{FIXED}. Latency counts from when a request was due. Each figure is the median of"
        f" {FIXED_RUNS} runs.",
        [REQUESTS, P50, P99, P999, CORES],
    ),
    Section(
        "compressed",
        "Small compressed batches",
        "The size is before compression. Both brokers decompress each batch to validate it.",
        [REQUESTS, P50, P99, CPU, MACHINE, CORES],
    ),
    Section(
        "partitions",
        "Many partitions",
        f"{PACED}, from an idempotent producer to one consumer. Latency counts from when a record"
        " was due. A record that is unfinished at the end counts with its wait until then."
        " A librdkafka producer sends one partition per request, with five in flight per node; if"
        " more producers lower the latency, that limit decided it.",
        [Column("partitions", "partitions", whole), *PACED_COLUMNS, CHECKPOINTS],
    ),
    Section(
        "groups",
        "Consumer groups",
        f"{PACED}, read by {GROUPS} groups of one librdkafka consumer each.",
        PACED_COLUMNS,
    ),
    Section(
        "failover",
        "Failover",
        f"librdkafka sends {PACED} of {SPREAD_FEW} or of many, and node 2 gets `kill -9`. The"
        " clusters are new, and have their default timeouts.",
        [Column("longest wait for an acknowledgement", "longest_us", duration), UNFINISHED],
    ),
    Section(
        "mirror",
        "Mirroring",
        "A backlog of 1 KiB records is copied from one Kafka node, in plaintext. The first copy"
        " counts from its first record, and MirrorMaker 2 in its second half. CPU is that of"
        " Sordini's nodes, plus MirrorMaker's process.",
        [
            BYTES,
            Column("CPU seconds per GB", "cpu_per_gb", number),
            Column("first record after", "start_us", duration),
            Column("complete after", "total_us", duration),
        ],
    ),
    Section("tls", "TLS", "Clients use TLS; replication is in plaintext.", LOAD),
    Section(
        "rates",
        "Latency at a fixed rate",
        f"{SMALL.title}. Latency counts from when a request was due. A broker that does not reach"
        " the rate is saturated, and has no meaningful latency.",
        [REQUESTS, P50, P99, P999, CORES],
    ),
    Section(
        "cold",
        "Cold reader",
        f"{FIXED}, and one consumer whose topic is evicted from the page cache twice a second.",
        [
            *(REQUESTS, P50, P99, P999),
            Column("reader, MB/s", "reader_bytes_per_second", megabytes),
            Column("read from disk per byte", "read_per_byte", number),
        ],
    ),
    Section(
        "tools",
        "Kafka's tools",
        "`kafka-producer-perf-test` unthrottled, `kafka-consumer-perf-test` without the time to"
        " join the group, and `kafka-e2e-latency`, with records of 1 KiB and default settings.",
        [
            Column("records", "records", whole),
            Column("produced/s", "produced_per_second", whole),
            Column("producer p99", "producer_p99_us", duration),
            WRITTEN,
            Column("consumed/s", "consumed_per_second", whole),
            Column("end to end, mean", "end_to_end_mean_us", duration),
            Column("p99, whole ms", "end_to_end_p99_ms", whole),
        ],
    ),
    Section(
        "shares",
        "Share groups",
        "`kafka-share-consumer-perf-test` with 8 consumers and default settings, on records of"
        " 1 KiB that were produced before.",
        [
            Column("records", "records", whole),
            Column("consumed/s", "consumed_per_second", whole),
            CORES,
        ],
    ),
    Section(
        "rest",
        "At rest",
        "Sums over the nodes, with no clients.",
        [Column("resident memory", "resident_bytes", memory), CORES],
    ),
    Section(
        "startup",
        "Startup",
        "From starting the process to the first Metadata response that lists the broker and its"
        " topic. Formatting Kafka's directory is not included.",
        [Column("time", "startup_us", duration)],
    ),
    Section(
        "threads",
        "Network threads",
        "The machine thread runs the event loop. `CPU per request` covers all threads.",
        [REQUESTS, P99, MACHINE, CPU],
    ),
    Section(
        "validation",
        "Validation of compressed batches",
        "The default, and `log.batch.check=header`, which decompresses nothing.",
        [REQUESTS, P99, MACHINE, CPU],
    ),
    Section(
        "budget",
        "Memory budget",
        "Memory is the resident size of the process.",
        [REQUESTS, BYTES, P99, PEAK],
    ),
    Section(
        "idle",
        "Idle partitions",
        f"{FIXED}.",
        [Column("idle partitions", "idle_partitions", whole), REQUESTS, P50, P99, P999, PEAK],
    ),
    Section(
        "warm-up",
        "Kafka's warm-up",
        "It ends when the rate is flat and the JIT compilers are nearly idle, or at its limit."
        " A later load that makes them busy again is repeated.",
        [
            Column("seconds", "seconds", whole),
            Column("flat", "is_flat", lambda is_flat: "yes" if is_flat else "no"),
        ],
    ),
]


def warnings(results: Results) -> Iterator[str]:
    if results.invalid:
        yield f"**Not valid:** {results.invalid}."
    if not results.is_complete:
        yield "**Incomplete:** the run did not reach its end."
    yield from results.caveats
    for one in results.measurements:
        if one.error:
            yield f"**Failed:** {one.title}: {' '.join(one.error.split())}"
        if one.part == "warm-up" and not one.values.get("is_flat", True):
            yield f"**Never flat:** {one.title}. Its figures are left out; raise `--warm-up`."
    for key, limit, what in (
        ("other_cores", BUSY_CORES, "Other processes used more than {} cores"),
        ("others_written", OTHERS_WRITTEN, "Other processes caused more than {:.0%} of the writes"),
        ("stolen_cores", BUSY_CORES, "The hypervisor withheld more than {} cores"),
        ("compiler_cores", COMPILING_CORES, "Kafka's JIT compilers used more than {} cores"),
    ):
        measured = (one for one in results.measurements if one.part not in PREPARATION)
        disturbed = (one.title for one in measured if one.values.get(key, 0) > limit)
        if titles := list(dict.fromkeys(disturbed)):
            where = "; ".join(titles[:LISTED])
            if len(titles) > LISTED:
                where += f"; {len(titles) - LISTED} more (`{key}` in results.json)"
            yield f"**Disturbed:** {what.format(limit)} during: {where}."


def cell(results: Results, part: str, row: tuple[int, str, str], column: Column) -> str:
    def median(key: str) -> float | None:
        return results.median(part, *row, key)

    value = median(column.key)
    # The small loads are bound by latency, not by the disk's rate.
    if column.key == "of_bare" and row[1] in (MEDIUM.title, LARGE.title):
        value = ratio(median("bytes_per_second"), targets.bare_rate(results, row[0], row[1]))
    if value is None:
        return ""
    rounds = results.rounds(part, *row, column.key) or [value]
    low, high = column.format(min(rounds)), column.format(max(rounds))
    spread = f" ({low} to {high})" if low != high else ""
    return refusal(results, part, *row, column.key) or column.format(value) + spread


def figures(results: Results, section: Section) -> str | None:
    measurements = results.of(section.part)
    keys = {column.key for column in section.columns}
    rows = list(
        dict.fromkeys((m.nodes, m.case, m.broker) for m in measurements if keys & set(m.values))
    )
    if not rows:
        return None
    cases = [row[:2] for row in rows]
    # The brokers ran in alternating order.
    rows.sort(key=lambda row: (row[0], cases.index(row[:2]), row[2] == KAFKA, row[2]))
    labels = [("nodes", 0), ("case", 1), ("broker", 2)]
    labels = [(name, at) for name, at in labels if any(row[at] for row in rows)]
    headings = [name for name, _ in labels] + [column.heading for column in section.columns]
    lines = (
        [str(row[at]) for _, at in labels]
        + [cell(results, section.part, row, column) for column in section.columns]
        for row in rows
    )
    return f"{section.text}\n\n{table(headings, lines)}"


def summary(results: Results) -> str | None:
    suffixes = {"loads": "", "tls": ", TLS", "synced": ", Kafka syncing"}
    columns = [(part, nodes) for part in suffixes for nodes in (1, 3)]
    rows = []
    for load in LOADS.values():
        values = [targets.against_kafka(results, *c, load, "requests_per_second") for c in columns]
        if any(values):
            rows.append([load.title, *(number(value) if value else "" for value in values)])
    headings = [nodes_title(nodes) + suffixes[part] for part, nodes in columns]
    text = "Sordini's produce rate as a multiple of Kafka's. Above 1, Sordini is faster."
    return f"{text}\n\n{table(['load', *headings], rows)}" if rows else None


def verdicts(results: Results) -> str:
    rows = [
        [
            target.measure,
            "" if target.ratio is None else number(target.ratio),
            f"{'at least' if target.is_minimum else 'at most'} {target.bound:.3g}",
            target.verdict,
        ]
        for target in targets.evaluate(results)
    ]
    return table(["measure", "ratio", "target", "result"], rows)


def settings(results: Results) -> str:
    rows = [[name, text] for name, text in results.environment.items()]
    for name, keys in results.settings.items():
        rows.append([name, ", ".join(f"`{key}={value}`" for key, value in keys.items())])
    return f"All other keys have their defaults.\n\n{table(['of', 'value'], rows)}"


def report(results: Results) -> str:
    bodies = {
        "Throughput compared with Kafka": summary(results),
        "Targets": verdicts(results),
        **{section.heading: figures(results, section) for section in SECTIONS},
        "Machine and settings": settings(results),
    }
    blocks = ["# Benchmark results", "\n".join(f"- {line}" for line in warnings(results))]
    blocks += [f"## {heading}\n\n{body}" for heading, body in bodies.items() if body]
    return "\n\n".join(block for block in blocks if block) + "\n"
