"""Runs Totals.java, a Kafka Streams application with exactly-once processing."""

from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

from launcher import Processes

from .side import Side
from .source import APP, Source
from .steps import PATIENCE, expect, expect_equal, until

APPLICATION, INPUT, OUTPUT = "shop.streams", "shop.payments", "shop.totals"
REPARTITION = f"{APPLICATION}-accounts-repartition"
CHANGELOG = f"{APPLICATION}-sums-changelog"
SETTINGS = f"""\
application.id={APPLICATION}
processing.guarantee=exactly_once_v2
commit.interval.ms=500
repartition.purge.interval.ms=2000
consumer.session.timeout.ms=10000
"""


class Streams:
    def __init__(self, directory: Path, source: Source) -> None:
        self.directory, self.source = directory, source
        self.running = Processes(directory, "streams.log")

    def start(self, side: Side) -> None:
        """Its store is in memory, so each start restores it from the changelog."""
        file, state = self.directory / "streams.properties", self.directory / "state"
        own = f"bootstrap.servers={side.addresses}\nstate.dir={state}\n"
        file.write_text(SETTINGS + own + side.properties(APP))
        program = str(Path(__file__).with_name("Totals.java"))
        self.running.launch(0, self.source.java(program, str(file), INPUT, OUTPUT))

    def stop(self) -> None:
        """The fence may have ended it already."""
        self.running[0].terminate()
        self.running.pop(0).wait(PATIENCE)

    def kill(self) -> None:
        self.running.kill(*self.running)

    def await_progress(self, side: Side) -> None:
        def position() -> int:
            self.running.check_alive()
            offsets = side.committed(APPLICATION).items()
            return sum(offset for (topic, _), offset in offsets if topic == REPARTITION)

        [before] = until("the offsets of Streams are readable", lambda: [position()])
        until(f"Streams works on {side.name}", lambda: position() > before, pause=1)


def check_totals(side: Side, payments: Iterable[bytes]) -> int:
    """Waits for the result: each payment has counted once. Returns their number."""
    amounts: dict[bytes | None, list[int]] = defaultdict(list)
    for payment in payments:
        _, account, amount = payment.split()
        amounts[account].append(int(amount))
    count = sum(map(len, amounts.values()))

    def complete() -> dict[bytes | None, list[list[int]]] | None:
        totals = defaultdict(list)
        for log in side.read([OUTPUT]).values():
            for record in log:
                totals[record.key].append([int(word) for word in (record.value or b"").split()])
        found = sum(map(len, totals.values()))
        expect(found >= count, f"it has {found} of {count}")
        return totals

    totals = until("Streams has processed every payment", complete, pause=2)
    expect_equal("the accounts", set(totals), set(amounts))
    for key, own in amounts.items():
        counts = [total[0] for total in totals[key]]
        expect_equal(f"the counts of {key!r}", counts, list(range(1, len(own) + 1)))
        expect_equal(f"the sum of {key!r}", totals[key][-1][1], sum(own))
    return count
