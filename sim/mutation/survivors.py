"""The work list of mutants that the swarm has not found.

An entry is identified by its file and change, since lines and numbers shift with every commit.
Its note is written by hand, and stays until the mutant is found or its code is gone.
"""

import csv
from collections.abc import Iterable
from pathlib import Path

COLUMNS = ["path", "change", "result", "note"]
Key = tuple[str, str]


class Survivors:
    """The entries of a file, without those whose mutant no longer exists."""

    def __init__(self, file: Path, existing: Iterable[Key]) -> None:
        self.file, known = file, set(existing)
        rows = list(csv.reader(file.read_text().splitlines(), "excel-tab")) if file.exists() else []
        self.entries = {(row[0], row[1]): row[2:] for row in rows[1:] if (row[0], row[1]) in known}
        self.missed: set[Key] = set()

    def record(self, key: Key, result: str | None) -> None:
        """Saves how a mutant has survived, or with None that it was found."""
        if result is not None:
            self.missed.add(key)
            self.entries[key] = [result, *self.entries.get(key, [])[1:]]
        elif key not in self.missed:  # the same change may survive elsewhere in its file
            self.entries.pop(key, None)
        with self.file.open("w", newline="") as out:
            rows = ([*name, *rest] for name, rest in sorted(self.entries.items()))
            csv.writer(out, "excel-tab", lineterminator="\n").writerows([COLUMNS, *rows])
