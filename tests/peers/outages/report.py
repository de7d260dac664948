"""The table of results."""

from collections.abc import Iterator
from typing import NamedTuple

from .failures import Outcome
from .load import CLIENTS, JAVA, RDKAFKA, Span
from .scale import Convergence

# An outcome, or why there is none.
Result = Outcome | Convergence | str

HEAD = (
    "failure",
    "target",
    "Java, retrying at once",
    "librdkafka",
    "Kafka 4.3.1 (Java / librdkafka)",
)


class Heading(NamedTuple):
    title: str
    target: float | None  # seconds


def judged(span: Span | None, target: float | None) -> str:
    if span is None:
        return "not reached"
    is_missed = span.is_cut_short or (target is not None and span.seconds > target)
    return f"{span} (missed)" if is_missed else str(span)


def cell(outcome: Outcome, client: str, target: float | None = None) -> str:
    pause = outcome.pauses[client]
    figure = judged(pause, target) if target else str(pause)
    return f"{figure}, {outcome.tallies[client].failed} failed"


def rows(heading: Heading, ours: Result, kafka: Result | None) -> Iterator[list[str]]:
    title, target = heading
    goal = "converges" if target is None else str(Span(target))
    if isinstance(ours, Convergence):
        if ours.limited_by:
            title += f" (by {ours.limited_by})"
        leaderless = "not reached" if ours.most_leaderless is None else f"{ours.most_leaderless:,}"
        if target and ours.most_leaderless:
            leaderless += " (missed)"
        yield [f"{title}: all served after creation", "converges", judged(ours.created, None)]
        yield [f"{title}: all served after `kill -9`", goal, judged(ours.elected, target)]
        yield [f"{title}: preferred leaders back", "converges", judged(ours.returned, None)]
        yield [f"{title}: most without a leader meanwhile", "0" if target else "", leaderless]
        return
    if isinstance(kafka, Outcome):
        kafka = " / ".join(cell(kafka, client) for client in CLIENTS)
    theirs = str(kafka or "")
    if isinstance(ours, str):
        yield [title, goal, ours, "", theirs]
    elif ours.rejoined:
        yield [f"{title}: from its start until in every ISR", goal, judged(ours.rejoined, target)]
        yield [f"{title}: write pause meanwhile", "", cell(ours, JAVA), cell(ours, RDKAFKA)]
    else:
        yield [title, goal, cell(ours, JAVA, target), cell(ours, RDKAFKA), theirs]


def table(body: list[list[str]]) -> str:
    padded = [row + [""] * (len(HEAD) - len(row)) for row in body]
    lines = [f"| {' | '.join(row)} |" for row in [list(HEAD), *padded]]
    return "\n".join([lines[0], "|---" * len(HEAD) + "|", *lines[1:]])
