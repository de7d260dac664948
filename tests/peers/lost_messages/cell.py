"""One cell of the matrix: a member joins, a second one joins, and a third replaces the second."""

import asyncio
import contextlib
import itertools
import time
from dataclasses import dataclass
from fnmatch import fnmatchcase

from .libraries import HERE, Library, Member
from .proxy import Proxy, Tap

PARTITIONS = 2
# Seconds after the last loss, join or leave within which work must resume.
LIMIT = 30
# The default session timeout. A member whose leave is lost keeps its partitions for so long.
SESSION = 45
# Longer than a heartbeat interval, and shorter than the proxy's outage: the partition of the
# second member is granted to the first, and is wanted back before that one can retry.
GAP = 0.7

LINES = (HERE / "expected.txt").read_text().splitlines()
EXPECTED = [line for line in LINES if line and not line.startswith("#")]

numbers = itertools.count()


@dataclass(frozen=True, order=True)
class Cell:
    library: str
    workload: str
    # Both are None in the clean run, which discovers the APIs.
    api: str | None = None
    direction: str | None = None
    attempt: int = 1

    def __str__(self) -> str:
        return "/".join(filter(None, [self.library, self.workload, self.api, self.direction]))

    def matches(self, patterns: list[str]) -> bool:
        """Compares the parts that both have, so a clean run matches the patterns of its cells."""
        parts = str(self).split("/")
        return any(
            all(map(fnmatchcase, parts, pattern.split("/"), strict=False)) for pattern in patterns
        )

    @property
    def may_fail(self) -> bool:
        return self.api is not None and self.matches(EXPECTED)


@dataclass
class Result:
    tap: Tap
    # The longest time until work resumed, apart from steps that had to await a session timeout.
    seconds: float = 0
    has_lost_leave: bool = False
    failure: str | None = None


class StuckError(Exception):
    pass


async def resume(result: Result, members: list[Member], left: Member | None = None) -> None:
    """Waits until each member and each partition has work that is newer than the last loss."""
    began, losses = time.time(), result.tap.losses
    while True:
        await asyncio.sleep(0.25)
        since = max([began, *(at for at, _ in losses)])
        fresh = {m.name: {p for p, at in m.newest.items() if at > since} for m in members}
        may_linger = left and any(client.startswith(left.name) for client in result.tap.in_step)
        waited = time.time() - since
        for member in members:
            if member.error:
                raise StuckError(f"{member.name} failed: {member.error}")
        if all(fresh.values()) and len(set().union(*fresh.values())) == PARTITIONS:
            if may_linger and waited > LIMIT:
                result.has_lost_leave = True
            else:
                result.seconds = max(result.seconds, waited)
            return
        if waited > LIMIT + (SESSION if may_linger else 0):
            work = ", ".join(f"{name} {sorted(parts)}" for name, parts in fresh.items())
            raise StuckError(f"partitions with work after {waited:.0f} s: {work}")


async def run(cell: Cell, library: Library, proxy: Proxy) -> Result:
    name = f"c{next(numbers)}"
    tap = proxy.taps[name] = Tap(cell.api, cell.direction)
    result, members = Result(tap), []

    def start(letter: str) -> Member:
        tap.note(f"{letter} starts")
        members.append(library.start(f"{name}-{letter}", cell.workload, name, not cell.may_fail))
        return members[-1]

    try:
        first = start("a")
        await resume(result, [first])
        tap.in_step.clear()
        second = start("b")
        await resume(result, [first, second])
        tap.in_step.clear()
        tap.note("b stops")
        library.stop(second)
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(second.stopped.wait(), 5)
        await asyncio.sleep(GAP)
        await resume(result, [first, start("c")], left=second)
    except StuckError as error:
        result.failure = str(error)
    del proxy.taps[name]
    for member in members:
        library.stop(member)
    return result
