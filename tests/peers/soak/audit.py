"""What clients were told during the run, and its comparison with the final logs."""

import threading
from collections import Counter
from collections.abc import Iterable, Iterator

PARTITIONS = 3
NUMBERS, COPIES = TOPICS = ("numbers", "copies")

Partition = tuple[str, int]
# Values by offset. A number is `N`, and its copy `N TRANSACTION`.
Logs = dict[Partition, dict[int, str]]
Offsets = dict[Partition, int]
# A record, by its offset.
Place = tuple[Partition, int]

ALL: list[Partition] = [(topic, index) for topic in TOPICS for index in range(PARTITIONS)]


class History:
    """Written by all clients."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.violations: list[str] = []
        self.counts: Counter[str] = Counter()
        # Numbers from 0 on were sent, each to partition N % PARTITIONS.
        self.sent = 0
        # Records that were acknowledged, and those given to a read_committed consumer.
        self.acknowledged: Logs = {partition: {} for partition in ALL}
        self.consumed: Logs = {partition: {} for partition in ALL}
        # Record counts of the transactions whose commit was requested; those that succeeded.
        self.requested: dict[str, int] = {}
        self.committed: set[str] = set()
        # By group: the highest offsets known to be committed, and the highest that may be.
        self.floor: dict[str, Offsets] = {}
        self.ceiling: dict[str, Offsets] = {}
        # The share group: what it was given, what it tried to accept, and when that was confirmed.
        self.delivered: Logs = {partition: {} for partition in ALL}
        self.processed: set[Place] = set()
        self.accepted: dict[Place, float] = {}

    def count(self, what: str) -> None:
        with self.lock:
            self.counts[what] += 1

    def note(self, logs: Logs, partition: Partition, offset: int, value: str) -> None:
        if (before := logs[partition].setdefault(offset, value)) != value:
            self.violations.append(f"{partition} at {offset} was {before!r}, then {value!r}")

    def advance(self, bounds: dict[str, Offsets], group: str, offsets: Offsets) -> None:
        """Replaces the group's entry, so that one taken earlier remains a snapshot."""
        with self.lock:
            old = bounds.get(group, {})
            bounds[group] = old | {p: max(o, old.get(p, 0)) for p, o in offsets.items()}

    def fetched(self, group: str, floor: Offsets, offsets: Offsets) -> None:
        """Checks an OffsetFetch response against the floor from before its request."""
        for partition, offset in offsets.items():
            where = f"the offset of {group} in {partition}"
            if offset < floor.get(partition, 0):
                self.violations.append(f"{where} went back from {floor[partition]} to {offset}")
            if offset > self.ceiling.get(group, {}).get(partition, 0):
                self.violations.append(f"{where} is {offset}, which nobody committed")
        self.advance(self.floor, group, offsets)

    def acquired(self, place: Place, after: float) -> None:
        """Checks a delivery to the share group that began after a certain time."""
        if self.accepted.get(place, after) < after:
            self.violations.append(f"{place} was delivered after its accept was confirmed")

    def confirmed(self, place: Place, now: float) -> None:
        with self.lock:
            if place in self.accepted:
                self.violations.append(f"two accepts of {place} were confirmed")
            self.accepted[place] = now


def report(what: str, items: Iterable[object]) -> Iterator[str]:
    if found := list(items):
        yield f"{what}: {len(found)}, such as {found[:5]}"


def audit(history: History, logs: Logs) -> Iterator[str]:
    """The violations, given the committed records after all clients have finished."""
    for partition, log in logs.items():
        numbers = [int(value.split()[0]) for value in log.values()]
        times, due = Counter(numbers), range(partition[1], history.sent, PARTITIONS)
        yield from report(f"{partition} lost", (n for n in due if n not in times))
        yield from report(f"{partition} duplicated", (n for n in times if times[n] > 1))
        yield from report(f"{partition} never sent", (n for n in times if n not in due))
        if numbers != sorted(numbers):
            yield f"{partition} is out of order"
        consumed = history.consumed[partition]
        for verb, told in [
            ("acknowledged", history.acknowledged[partition]),
            ("read", consumed),
            ("delivered", history.delivered[partition]),
        ]:
            gone = sorted(told.items() - log.items())
            yield from report(f"{partition} {verb} but not committed at that offset", gone)
        yield from report(f"{partition} skipped by the group", sorted(log.keys() - consumed.keys()))
        left = (offset for offset in log if (partition, offset) not in history.processed)
        yield from report(f"{partition} lost by the share group", left)
    copies = (value for index in range(PARTITIONS) for value in logs[COPIES, index].values())
    visible = Counter(value.split()[1] for value in copies)
    torn = (name for name, size in history.requested.items() if visible[name] not in (0, size))
    yield from report("partly visible transactions", torn)
    yield from report("visible aborted transactions", visible.keys() - history.requested.keys())
    yield from report("missing committed transactions", history.committed - visible.keys())
