"""How .ci/nightly records, resumes and reports, with trivial parts in a scratch repository."""

import hashlib
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

HARNESS = Path(__file__).resolve().parents[2] / ".ci/parts.sh"
SCRIPT = """
set -euo pipefail
step() { :; }
source "$0"
all=(good bad seeds lacking both edits)
settings=(LENGTH)
good() { echo RAN-good; [[ -z ${SIGNAL:-} ]] || kill "-$SIGNAL" $$; }
bad() { false; echo RAN-on; }
seeds() { try false 1; try echo RAN-second; }
lacking() { need sh no-such-program; echo RAN-on; }
both() { try false; not_run "needs more"; }
edits() { echo >> source; }
main "$@"
"""


class Nightly(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.env = {"PATH": os.environ["PATH"]}
        (self.root / ".gitignore").write_text("target\n")
        self.git("init", "-q")
        self.commit()

    def git(self, *words: str) -> str:
        command = ["git", "-c", "user.name=test", "-c", "user.email=", *words]
        return subprocess.check_output(command, cwd=self.root, env=self.env, text=True)

    def commit(self) -> None:
        self.git("add", ".")
        self.git("commit", "-q", "--allow-empty", "-m", "change")

    def nightly(self, status: int, words: str, **env: str) -> list[str]:
        """Returns what ran, and keeps the table in `rows`."""
        command = ["bash", "-c", SCRIPT, HARNESS, *words.split()]
        env = self.env | env
        done = subprocess.run(command, cwd=self.root, env=env, capture_output=True, text=True)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        lines = done.stdout.splitlines()
        rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines]
        self.rows = {row[0]: row[1:] for row in rows if row}
        return [line[4:] for line in lines if line.startswith("RAN-")]

    def test_failures_stop_neither_other_parts_nor_other_seeds(self) -> None:
        self.assertEqual(self.nightly(1, "bad seeds both good", SEED="7"), ["second", "good"])
        self.assertEqual({self.rows[part][0] for part in ("bad", "seeds", "both")}, {"FAILED"})
        self.assertEqual(self.rows["good"][:3], ["passed", self.git("rev-parse", "HEAD")[:8], "7"])
        self.assertEqual(self.nightly(1, "--resume good seeds"), ["second"])
        self.assertEqual(self.nightly(0, "--report good"), [])

    def test_a_part_that_cannot_run_has_not_passed(self) -> None:
        self.assertEqual(self.nightly(3, "lacking"), [])
        self.assertEqual(self.rows["lacking"][::4], ["not run", "needs no-such-program"])
        self.assertEqual(self.rows["good"][::4], ["not run", "never started"])
        self.assertEqual(self.nightly(2, "good misspelt"), [])

    def test_a_pass_counts_only_for_its_sources_and_settings(self) -> None:
        self.nightly(0, "good", LENGTH="1s")
        self.assertEqual(self.nightly(0, "--resume good"), ["good"])
        self.assertEqual(self.nightly(0, "--resume good", SEED="1"), ["good"])
        write = (self.root / "source").write_text
        for change in (lambda: write("a"), lambda: write("b"), self.commit, lambda: write("c")):
            change()
            self.nightly(3, "--report good")
            self.assertEqual(self.nightly(0, "--resume good"), ["good"])
            self.assertEqual(self.nightly(0, "--resume good"), [])
        self.nightly(3, "edits")
        self.assertEqual(self.rows["edits"][0], "unfinished")

    def test_a_pass_counts_only_for_the_content_of_the_file_that_a_setting_names(self) -> None:
        program = self.root / "target/program"
        program.parent.mkdir()
        for content in (b"one", b"another"):
            program.write_bytes(content)
            self.assertEqual(self.nightly(0, "--resume good", LENGTH=str(program)), ["good"])
            self.assertEqual(self.nightly(0, "--resume good", LENGTH=str(program)), [])
            setting = f"LENGTH={program}@{hashlib.sha256(content).hexdigest()[:8]}"
            self.assertEqual(self.rows["good"][4], setting)
        self.nightly(1, "bad", LENGTH="1s")
        self.assertEqual(self.rows["bad"][4], "exit code 1; LENGTH=1s")

    def test_an_interrupted_part_loses_its_earlier_pass(self) -> None:
        for signal, status in (("TERM", 130), ("KILL", -9)):
            self.assertEqual(self.nightly(0, "--resume good"), ["good"])
            self.nightly(status, "good", SIGNAL=signal)
            self.nightly(3, "--report good")
            self.assertEqual(self.rows["good"][0], "unfinished")


if __name__ == "__main__":
    unittest.main()
