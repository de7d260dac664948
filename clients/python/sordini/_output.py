"""What the pytest plugin shows and saves."""

import os
import re
import sys
import time
import zlib
from pathlib import Path

import pytest

_NAME_LENGTH = 150
_LINE_SECONDS = 10


def path_for(item: pytest.Item, suffix: str) -> Path:
    """The path of a file that is named after a test."""
    name = re.sub(r"[^\w.]+", "-", item.nodeid, flags=re.ASCII).strip("-.")
    if len(name) > _NAME_LENGTH or not re.fullmatch(r"[\w./:]+", item.nodeid, flags=re.ASCII):
        # Different parameters must not share a file.
        name = f"{name[-_NAME_LENGTH:]}-{zlib.crc32(item.nodeid.encode()):08x}"
    directory: Path | None = item.config.getoption("sordini_output")
    if directory is None:
        return item.config.rootpath / "sordini-failures" / f"{name}{suffix}"
    return item.config.invocation_params.dir / directory / f"{name}{suffix}"


def shown(config: pytest.Config, path: Path) -> str:
    """A path as the user would type it."""
    start = config.invocation_params.dir
    return os.path.relpath(path, start) if path.is_relative_to(start) else str(path)


def save(config: pytest.Config, label: str, path: Path, text: str) -> str:
    """Writes a file and returns a line about it. An I/O error must not hide the test's failure."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
    except OSError as error:
        return f"{label}: not saved ({error}); choose a directory with --sordini-output"
    return f"{label}: {shown(config, path)}"


def attach(report: pytest.TestReport, text: str) -> None:
    """Appends text to a failure. Unlike captured output, this also reaches JUnit XML."""
    if add_section := getattr(report.longrepr, "addsection", None):
        add_section("Sordini", text)
    else:
        report.longrepr = f"{report.longrepr or ''}\n\n{text}".lstrip("\n")


class Progress:
    """Shows the current run: in place on a terminal, and otherwise as occasional lines."""

    def __init__(self, item: pytest.Item) -> None:
        self._name = item.nodeid
        self._verbose = item.config.getoption("verbose", 0) > 0
        # The stdout of a pytest-xdist worker is discarded, but its stderr is the user's.
        self._worker = hasattr(item.config, "workerinput")
        self._terminal = item.config.pluginmanager.get_plugin("terminalreporter")
        captured = item.config.getoption("capture", "no") != "no"
        self._in_place = captured and not self._worker and sys.stdout.isatty()
        self._last_line = time.monotonic()
        self._width = 0

    def show(self, text: str) -> None:
        if self._terminal is None:
            return
        if self._in_place:
            self._overwrite(f" [{text}]")
        elif self._verbose or time.monotonic() - self._last_line >= _LINE_SECONDS:
            self._last_line = time.monotonic()
            if self._worker:
                print(f"{self._name}: {text}", file=sys.stderr, flush=True)
            else:
                self._terminal.write_line(f"{self._name}: {text}")
                self._terminal.flush()

    def clear(self) -> None:
        if self._width:
            self._overwrite("")

    def _overwrite(self, text: str) -> None:
        # Saves the cursor, erases the rest of the line, writes without wrapping, and goes back.
        sys.stdout.write(f"\x1b7\x1b[K\x1b[?7l{text}\x1b[?7h\x1b8")
        sys.stdout.flush()
        self._width = len(text)
