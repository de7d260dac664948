"""The command line, and the durations that follow from it."""

import argparse
import math
import time
from dataclasses import dataclass
from pathlib import Path

from . import volume
from .results import JAVA, RDKAFKA, RDKAFKAS
from .workloads import BULK, LOADS, SPREAD_FEW, Load

ROOT = Path(__file__).resolve().parents[3]
FULL_SECONDS = 60.0
DESCRIPTION = """\
Measures Sordini and Apache Kafka in turn, with the same clients, beside the bare disk and loopback.
Writes results.json, tables.md, latency.png and timeline.png. Leaves out the figures of a Kafka that
is not warm, and latencies from a saturated machine. The exit code is 1 if a measurement failed; a
missed target is not a failure. Needs openssl and util-linux, and for Kafka Java 25 and Maven."""
PARTS = {
    "startup": "start to the first response, also after kill -9",
    "loads": "the four loads, sustained with retention, beside the bare disk and loopback",
    "synced": "the four loads on Kafka with flush.messages=1, to compare with `loads`",
    "fixed": "latency at 5,000 requests/s, as the median of five runs",
    "compressed": "small batches of zstd",
    "tls": "the four loads over TLS",
    "rates": "latency at fixed rates; with `synced`, also of a Kafka that syncs",
    "cold": "producers beside a reader of uncached data (one node)",
    "tools": "Kafka's producer, consumer and end-to-end tools",
    "shares": "Kafka's share consumer tool, with 8 consumers",
    "groups": "ten consumer groups on one topic, with librdkafka (three nodes)",
    "partitions": "a trickle into few and many partitions, with librdkafka and Java (three nodes)",
    "failover": "how long a producer waits after kill -9 of a node (three nodes)",
    "mirror": "a mirror's first copy from one Kafka node, beside MirrorMaker 2",
    "validation": "the machine thread's CPU for validating zstd batches (Sordini, one node)",
    "threads": "the machine thread's CPU per request, inline and threaded (Sordini, one node)",
    "budget": "the loads within a memory budget (Sordini, one node)",
    "idle": "a small load beside many idle partitions (Sordini, one node)",
}
WITH_KAFKA = {"startup", "loads", "synced", "fixed", "tls", "rates", "cold", "tools", "shares"}
THREE_NODES = {"groups", "partitions", "failover"}
WITH_KAFKA |= {"compressed", "mirror", *THREE_NODES}
CLIENTS = {"rdkafka": RDKAFKA, "rdkafkas": RDKAFKAS, "java": JAVA}
# The defaults under --targets.
TARGETS = {"only": "loads,synced,fixed,tools", "seconds": 24.0}
ONE_NODE = {"startup", "cold", "validation", "threads", "budget", "idle"}
# The parts that an option affects, by its flag and its field.
AFFECTED = {
    ("--loads", "loads"): {"loads", "synced", "tls", "budget"},
    ("--warm-up", "warm_up"): WITH_KAFKA - {"startup", "failover", "mirror"},
    ("--kafka-set", "kafka_settings"): WITH_KAFKA,
    ("--retention-mib", "retention_mib"): set(PARTS)
    - {"startup", "partitions", "failover", "mirror"},
    ("--idle-partitions", "idle_partitions"): {"idle"},
    ("--partitions", "partitions"): {"partitions", "failover"},
    ("--libraries", "libraries"): {"partitions"},
}


@dataclass
class Options:
    """`parse` describes the fields."""

    targets: bool
    only: list[str]
    nodes: list[int]
    loads: list[Load]
    alone: bool
    cloud: bool
    seconds: float
    rounds: int
    warm_up: float
    retention_mib: int
    idle_partitions: int
    partitions: int
    libraries: list[str]
    program: Path | None
    client: Path | None
    sordini_settings: list[tuple[str, str]]
    kafka_settings: list[tuple[str, str]]
    directory: Path
    out: Path
    allow_busy: bool
    plan: bool
    render: Path | None

    def share(self, divisor: float) -> float:
        """A fraction of --seconds, but at least a second unless --seconds is less."""
        return max(self.seconds / divisor, min(self.seconds, 1.0))

    def load_seconds(self, load: Load) -> float:
        """Only the bulk loads need long to fill the page cache and to reach retention."""
        return self.share(4) if self.targets and load not in BULK else self.seconds

    @property
    def lead_in(self) -> float:
        """Unmeasured load at the start of each measurement."""
        return min(3.0, self.seconds / 4)

    @property
    def brokers(self) -> int:
        return 1 if self.alone else 2


def positive(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise argparse.ArgumentTypeError(f"expected a number above 0, got {text}")
    return float(text)


def whole(text: str) -> int:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f"expected a whole number, got {text}")
    return int(text)


def count(text: str) -> int:
    return int(positive(str(whole(text))))


def setting(text: str) -> tuple[str, str]:
    key, equals, value = text.partition("=")
    if not key or not equals:
        raise argparse.ArgumentTypeError(f"expected KEY=VALUE, got {text}")
    return key, value


def path(text: str) -> Path:
    return Path(text).absolute()


def parse() -> Options:
    parser = argparse.ArgumentParser(
        "tests/peers/bench.sh",
        description=DESCRIPTION,
        epilog="parts:\n" + "\n".join(f"  {name:12}{text}" for name, text in PARTS.items()),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    text = "only the targets for produce requests; other options override it"
    add("--targets", action="store_true", help=text)
    add("--only", metavar="PART,...", default=",".join(PARTS), help="default: all parts")
    add("--nodes", metavar="N,...", default="1,3", help="cluster sizes (default: 1,3)")
    names = ",".join(LOADS)
    add("--loads", metavar="LOAD,...", default=names, help=f"of the parts with loads ({names})")
    add("--alone", action="store_true", help="do not start Kafka's broker")
    add("--cloud", action="store_true", help=f"{volume.DESCRIPTION}; needs root")
    text = "of a sustained load; the other measurements scale with it (default: 60)"
    add("--seconds", type=positive, default=FULL_SECONDS, help=text)
    text = "repeat each measurement, and report medians with their range (default: 3)"
    add("--rounds", type=count, default=3, metavar="N", help=text)
    text = "limit of Kafka's warm-up, per node; TLS and repeats have shorter ones (default: 180)"
    add("--warm-up", type=whole, default=180, metavar="SECONDS", help=text)
    text = "retention.bytes of each partition, in MiB (default: 256)"
    add("--retention-mib", type=count, default=256, metavar="N", help=text)
    add("--idle-partitions", type=count, default=50_000, metavar="N", help="default: 50000")
    text = "how many count as many, in the part `partitions` (default: 3000)"
    add("--partitions", type=count, default=3000, metavar="N", help=text)
    names = ",".join(CLIENTS)
    text = f"of the part `partitions` ({names}); rdkafkas is {RDKAFKAS}"
    add("--libraries", metavar="NAME,...", default=names, help=text)
    add("--program", type=path, help="the sordini binary (default: build the release)")
    add("--client", type=path, help="the sordini binary that sends the load (default: --program)")
    for flag, broker in (("--set", "Sordini"), ("--kafka-set", "Kafka")):
        name, text = f"{broker.lower()}_settings", f"a broker key for {broker}; may be repeated"
        add(flag, dest=name, type=setting, action="append", default=[], metavar="K=V", help=text)
    text = "an existing directory on the disk to measure (default: target)"
    add("--dir", dest="directory", type=path, default=ROOT / "target", metavar="DIR", help=text)
    out = ROOT / "target" / "bench" / time.strftime("%Y%m%d-%H%M%S")
    text = "for the results and logs (default: target/bench/DATE-TIME)"
    add("--out", type=path, default=out, metavar="DIR", help=text)
    add("--allow-busy", action="store_true", help="run on a busy machine; marks output not valid")
    add("--plan", action="store_true", help="only print the steps, their duration and disk space")
    add("--render", type=path, metavar="JSON", help="only rewrite the tables and plot beside JSON")
    if parser.parse_args().targets:
        parser.set_defaults(**TARGETS)
    args = parser.parse_args()

    def chosen(flag: str, text: str, known: list[str]) -> list[str]:
        if unknown := [name for name in text.split(",") if name not in known]:
            parser.error(f"{flag}: expected some of {','.join(known)}, got {unknown[0]!r}")
        return [name for name in known if name in text.split(",")]

    if args.render:
        defaults = vars(parser.parse_args([])) | {"render": args.render}
        if vars(args) != defaults:
            parser.error("--render takes no other option")
    if args.alone and (args.kafka_settings or args.warm_up != parser.get_default("warm_up")):
        parser.error("--kafka-set and --warm-up apply to Kafka; leave them or --alone out")
    given = {name for name, value in vars(args).items() if value != parser.get_default(name)}
    args.only = chosen("--only", args.only, list(PARTS))
    args.nodes = [int(nodes) for nodes in chosen("--nodes", args.nodes, ["1", "3"])]
    if args.alone and (parts := {"synced", "mirror"} & set(args.only)):
        if "only" in given:
            parser.error(f"{min(parts)} applies to Kafka; leave it or --alone out")
        args.only = [part for part in args.only if part not in parts]
    if 1 not in args.nodes:
        if "only" in given and (parts := ONE_NODE & set(args.only)):
            parser.error(f"{min(parts)} runs only on one node; add 1 to --nodes")
        args.only = [part for part in args.only if part not in ONE_NODE]
    if 3 not in args.nodes:
        if "only" in given and (parts := THREE_NODES & set(args.only)):
            parser.error(f"{min(parts)} runs only on three nodes; add 3 to --nodes")
        args.only = [part for part in args.only if part not in THREE_NODES]
    if args.partitions <= SPREAD_FEW:
        parser.error(f"--partitions is compared with {SPREAD_FEW}; choose more")
    for (flag, name), parts in AFFECTED.items():
        if name in given and not parts & set(args.only):
            parser.error(f"{flag} affects only {', '.join(sorted(parts))}; add one or leave it out")
    args.loads = [LOADS[name] for name in chosen("--loads", args.loads, list(LOADS))]
    args.libraries = [CLIENTS[name] for name in chosen("--libraries", args.libraries, [*CLIENTS])]
    return Options(**vars(args))
