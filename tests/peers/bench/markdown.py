"""Tables and numbers in Markdown."""

from collections.abc import Iterable, Sequence


def table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    def line(cells: Sequence[str]) -> str:
        return "".join(f"| {cell} " if cell else "| " for cell in cells) + "|"

    return "\n".join([line(headings), "|---" * len(headings) + "|", *map(line, rows)])


def number(value: float) -> str:
    """With three significant digits, or as a whole number."""
    digits = 0 if value >= 99.95 else 1 if value >= 9.995 else 2
    return f"{value:,.{digits}f}"


def whole(value: float) -> str:
    return f"{value:,.0f}"


def duration(us: float) -> str:
    if us < 1e3:
        return f"{us:.1f} us" if 0 < us < 100 else f"{us:.0f} us"
    return f"{number(us / 1e3)} ms" if us < 1e6 else f"{number(us / 1e6)} s"


def megabytes(count: float) -> str:
    return number(count / 1e6)


def memory(count: float) -> str:
    return f"{number(count / 2**20)} MiB"


def percent(share: float) -> str:
    return f"{100 * share:.0f} %"
