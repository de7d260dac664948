"""The work list across two measurements."""

import tempfile
import unittest
from pathlib import Path

from survivors import Survivors


class SurvivorsTest(unittest.TestCase):
    def test_an_entry_and_its_note_stay_until_the_mutant_is_found_or_gone(self) -> None:
        stays, found, gone = [("a.rs", f'`{name} == "x"` is false') for name in "abc"]
        with tempfile.TemporaryDirectory() as directory:
            file = Path(directory, "survivors.tsv")
            first = Survivors(file, [stays, found, gone])
            for key in (stays, found, gone):
                first.record(key, "not reached")
            file.write_text(file.read_text().replace("not reached", "not reached\tharmless"))
            second = Survivors(file, [stays, found])
            second.record(found, None)
            second.record(stays, "survived")
            second.record(stays, None)
            entries = Survivors(file, [stays, found, gone]).entries
        self.assertEqual(entries, {stays: ["survived", "harmless"]})
