"""The plot of latency against throughput."""

from pathlib import Path

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import LogLocator, NullFormatter, StrMethodFormatter

from .results import KAFKA, SORDINI, Results, nodes_title
from .workloads import SMALL, is_saturated

COLOURS = {SORDINI: "#0072b2", KAFKA: "#d55e00"}
QUANTILES = {"p99": "o-", "p50": ".--"}


def curves(axes: Axes, results: Results, nodes: int, broker: str) -> None:
    measured = (one for one in results.of("rates") if (one.nodes, one.broker) == (nodes, broker))
    cases = list(dict.fromkeys(one.case for one in measured if one.values))

    def median(case: str, key: str) -> float:
        return results.median("rates", nodes, case, broker, key) or 0

    rates = {case: median(case, "requests_per_second") for case in cases}
    kept_up = [case for case in cases if not is_saturated(median(case, "offered"), rates[case])]
    for quantile, style in QUANTILES.items() if kept_up else ():
        latencies = [median(case, f"{quantile}_us") / 1e3 for case in kept_up]
        label = f"{broker} {quantile}"
        axes.plot([rates[c] for c in kept_up], latencies, style, color=COLOURS[broker], label=label)
    if len(kept_up) < len(cases):
        label = f"{broker}, highest rate"
        axes.axvline(max(rates.values()), color=COLOURS[broker], linestyle=":", label=label)


def plot(results: Results, file: Path) -> None:
    """Writes nothing if no fixed rate was measured."""
    sizes = sorted({one.nodes for one in results.of("rates") if one.values})
    if not sizes:
        return
    figure = Figure(figsize=(1.5 + 4.5 * len(sizes), 4.8), layout="constrained")
    panels = figure.subplots(1, len(sizes), sharey=True, squeeze=False)[0]
    for nodes, axes in zip(sizes, panels, strict=True):
        for broker in COLOURS:
            curves(axes, results, nodes, broker)
        axes.set(title=nodes_title(nodes), xlabel="requests/s", yscale="log")
        axes.set_xlim(left=0)
        axes.xaxis.set_major_formatter(StrMethodFormatter("{x:,.0f}"))
        axes.yaxis.set_major_locator(LogLocator(subs=(1, 2, 5)))
        axes.yaxis.set_major_formatter(StrMethodFormatter("{x:g}"))
        axes.yaxis.set_minor_formatter(NullFormatter())
        axes.grid(alpha=0.3)
    panels[0].set_ylabel("latency from when due, ms")
    lines = {str(line.get_label()): line for axes in panels for line in axes.lines}
    figure.legend(lines.values(), lines, loc="outside lower center", ncols=2, fontsize="small")
    validity = "NOT VALID: " if results.invalid else ""
    figure.suptitle(f"{validity}Produce at a fixed rate, {SMALL.title}, acks=all")
    figure.savefig(file, dpi=130)
