"""The measurements of one run, and their JSON file."""

import json
import statistics
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, NamedTuple, Self

from .errors import BenchError

SORDINI, KAFKA, BARE = "Sordini", "Kafka", "bare"
KAFKA_SYNCING = "Kafka, syncing"
INLINE, THREADED = "inline", "threaded"
UNRESTRICTED, BUDGETED = "default budget", "128 MiB budget"
FEW_IDLE, MANY_IDLE = "few idle partitions", "many idle partitions"
CHECKED, UNCHECKED = "records validated", "only headers validated"
RDKAFKA, JAVA = "librdkafka", "Java"
RDKAFKA_PRODUCERS = 4
RDKAFKAS = f"{RDKAFKA_PRODUCERS} librdkafka producers"
LIBRARIES = (RDKAFKA, RDKAFKAS, JAVA)
OWN_CONSUMER, JAVA_CONSUMER = "`sordini bench consume` from Kafka", "Java's consumer from Kafka"
PRODUCERS, FIRST_COPY, MIRROR_MAKER = "producers to Sordini", "first copy", "MirrorMaker 2"


class Sample(NamedTuple):
    """The figures of one turn, and the output that they come from."""

    values: dict[str, float]
    raw: Any = None


def median_of(samples: Sequence[Sample]) -> Sample:
    keys = samples[0].values
    values = {key: statistics.median(one.values[key] for one in samples) for key in keys}
    return Sample(values, [one.raw for one in samples])


@dataclass
class Measurement:
    part: str
    nodes: int
    case: str
    broker: str
    values: dict[str, float] = field(default_factory=dict)
    raw: Any = None
    error: str = ""  # why it failed

    @property
    def title(self) -> str:
        words = [self.part, nodes_title(self.nodes), self.case, self.broker]
        return ", ".join(word for word in words if word)


def nodes_title(nodes: int) -> str:
    return {1: "one node", 3: "three nodes"}[nodes]


def spread_title(library: str, is_many: bool) -> str:
    return f"{library}, {'many' if is_many else 'few'} partitions"


@dataclass
class Results:
    environment: dict[str, str] = field(default_factory=dict)
    settings: dict[str, dict[str, str]] = field(default_factory=dict)
    invalid: str = ""  # why the figures must not be quoted
    caveats: list[str] = field(default_factory=list)
    is_complete: bool = False
    is_cloud: bool = False
    measurements: list[Measurement] = field(default_factory=list)

    def save(self, file: Path) -> None:
        """An interruption leaves the previous version."""
        partial = file.with_suffix(".partial")
        partial.write_text(json.dumps(asdict(self), indent=1) + "\n")
        partial.replace(file)

    @classmethod
    def load(cls, file: Path) -> Self:
        try:
            saved = json.loads(file.read_text())
            saved["measurements"] = [Measurement(**one) for one in saved["measurements"]]
            return cls(**saved)
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise BenchError(f"cannot read {file}: {error}; name a run's results.json") from error

    def of(self, part: str) -> list[Measurement]:
        return [one for one in self.measurements if one.part == part]

    def rounds(self, part: str, nodes: int, case: str, broker: str, key: str) -> list[float]:
        return [
            one.values[key]
            for one in self.of(part)
            if (one.nodes, one.case, one.broker) == (nodes, case, broker) and key in one.values
        ]

    def median(self, part: str, nodes: int, case: str, broker: str, key: str) -> float | None:
        found = self.rounds(part, nodes, case, broker, key)
        return statistics.median(found) if found else None


def ratio(dividend: float | None, divisor: float | None) -> float | None:
    return dividend / divisor if dividend is not None and divisor else None
