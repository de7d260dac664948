"""The plots of latency: against the offered load, and over time."""

import math
import statistics
from pathlib import Path

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import LogLocator, NullFormatter, StrMethodFormatter

from .refusals import reported
from .results import KAFKA, KAFKA_SYNCING, SORDINI, Results, nodes_title
from .workloads import SMALL

COLOURS = {SORDINI: "#0072b2", KAFKA: "#d55e00", KAFKA_SYNCING: "#009e73"}


def curve(axes: Axes, results: Results, nodes: int, broker: str) -> None:
    """Medians, in a band from the lowest to the highest round."""
    rows = [("rates", nodes, case, broker) for case in {one.case for one in results.of("rates")}]
    points = sorted(
        (results.rounds(*row, "offered")[0], [us / 1e3 for us in results.rounds(*row, "p99_us")])
        for row in rows
        if reported(results, *row, "p99_us")
    )
    if points:
        rates, rounds = zip(*points, strict=True)
        colour = COLOURS[broker]
        axes.plot(rates, [*map(statistics.median, rounds)], "o-", color=colour, label=broker)
        axes.fill_between(rates, [*map(min, rounds)], [*map(max, rounds)], color=colour, alpha=0.15)


def save(figure: Figure, results: Results, title: str, file: Path) -> None:
    lines = {str(line.get_label()): line for axes in figure.axes for line in axes.lines}
    if not lines:
        return
    for axes in figure.axes:
        axes.set(yscale="log", ylabel="p99, ms")
        axes.set_xlim(left=0)
        axes.yaxis.set_major_locator(LogLocator(subs=(1, 2, 5)))
        axes.yaxis.set_major_formatter(StrMethodFormatter("{x:g}"))
        axes.yaxis.set_minor_formatter(NullFormatter())
        axes.grid(alpha=0.3)
    figure.legend(lines.values(), lines, loc="outside lower center", ncols=3)
    validity = "NOT VALID: " if results.invalid else ""
    figure.suptitle(validity + title + ", cloud volume" * results.is_cloud)
    figure.savefig(file, dpi=110)


def against_load(results: Results, file: Path) -> None:
    sizes = sorted({one.nodes for one in results.of("rates") if one.values})
    figure = Figure(figsize=(2 + 4.5 * len(sizes), 4.2), layout="constrained")
    for index, nodes in enumerate(sizes, 1):
        axes = figure.add_subplot(1, len(sizes), index)
        for broker in COLOURS:
            curve(axes, results, nodes, broker)
        axes.set(title=nodes_title(nodes), xlabel="offered requests/s, up to saturation")
        axes.xaxis.set_major_formatter(StrMethodFormatter("{x:,.0f}"))
    save(figure, results, f"Produce latency, {SMALL.title}, acks=all", file)


def over_time(results: Results, file: Path) -> None:
    """One panel for each load, with a line for each round."""
    shown = [
        one
        for one in results.of("loads") + results.of("synced") + results.of("partitions")
        if one.raw and reported(results, one.part, one.nodes, one.case, one.broker, "p99_us")
    ]
    cases = list(dict.fromkeys((one.nodes, one.case) for one in shown))
    figure = Figure(figsize=(8, 1 + 2.2 * len(cases)), layout="constrained")
    for index, (nodes, case) in enumerate(cases, 1):
        axes = figure.add_subplot(len(cases), 1, index)
        axes.set(title=f"{case}, {nodes_title(nodes)}", xlabel="seconds")
        for one in (one for one in shown if (one.nodes, one.case) == (nodes, case)):
            broker = KAFKA_SYNCING if one.part == "synced" else one.broker
            seconds = [window["until_seconds"] for window in one.raw["course"]]
            # A window without a response is a gap, not a latency of 0.
            p99 = [window["latency_p99_us"] / 1e3 or math.nan for window in one.raw["course"]]
            axes.plot(seconds, p99, color=COLOURS[broker], label=broker)
    save(figure, results, "Produce latency over time", file)


def plot(results: Results, directory: Path) -> None:
    """Writes only the plots that have a line."""
    against_load(results, directory / "latency.png")
    over_time(results, directory / "timeline.png")
