"""One build of a copy of the tree, with generated mutants, planted bugs and line counters."""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from generate import Mutant, Rewriter, function_at
from tqdm import tqdm

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
SUBJECTS = ("core/log/src/", "core/raft/src/", "core/src/")
EXEMPT = re.compile(r"/(tests?|compat|fixture|invariants)\b|_tests?\b")
PROGRAM = "target/light/sordini"
Place = tuple[str, int]


class Tree:
    """The files of the working tree as they are now, and all their possible mutants."""

    def __init__(self) -> None:
        listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        names = sorted(subprocess.check_output(listing, cwd=ROOT, text=True).split("\0"))
        self.files = {name: (ROOT / name).read_bytes() for name in names if (ROOT / name).is_file()}
        switch = (HERE / "switch.rs").read_bytes()
        self.files["core/mutant/src/lib.rs"] += b"pub mod generated {\n" + switch + b"}\n"
        self.mutants: list[Mutant] = []
        self.first: dict[str, int] = {}
        for name, content in tqdm(self.files.items(), "parsing", disable=None):
            if name.startswith(SUBJECTS) and name.endswith(".rs") and not EXEMPT.search(name):
                self.first[name] = len(self.mutants)
                Rewriter(name, content, self.mutants, ()).rewrite()

    def write(self, copy: Path, chosen: set[int]) -> None:
        for file in copy.rglob("*.rs"):
            if str(file.relative_to(copy)) not in self.files:
                file.unlink()
        mutated = {self.mutants[number].path for number in chosen}
        for name, content in self.files.items():
            file, wanted = copy / name, content
            if name in mutated:
                earlier = self.mutants[: self.first[name]]
                wanted = Rewriter(name, content, earlier, chosen).rewrite().encode()
            # An unchanged file keeps its time, so that cargo does not rebuild it.
            if not file.exists() or file.read_bytes() != wanted:
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_bytes(wanted)

    def build(self, work: Path, chosen: list[int], jobs: int) -> list[int]:
        """Builds the program, and returns the chosen mutants that compile.

        A crate with an error fails before its code is generated, and no other crate changes.
        """
        left = set(chosen)
        while True:
            self.write(work / "source", left)
            errors = cargo(work, jobs)
            if not errors:
                return [number for number in chosen if number in left]
            blamed = {n for error in errors for at in places(error) for n in self.near(at, left)}
            if not blamed:
                sys.exit("".join(error["rendered"] for error in errors))
            print(f"mutants {sorted(blamed)} do not compile, and are left out")
            left -= blamed

    def near(self, place: Place, numbers: set[int]) -> list[int]:
        """Those of the mutants that share a function with a place."""
        path, line = place
        lines = function_at(self.files.get(path, b""), line)
        return [n for n in numbers if (m := self.mutants[n]).path == path and m.line in lines]


def cargo(work: Path, jobs: int) -> list[dict[str, Any]]:
    """Builds the copy, and returns the compiler's errors."""
    command = ["cargo", "build", "--profile=light", "--no-default-features", "--features=mutants"]
    command += [f"--target-dir={work / 'target'}", f"--jobs={jobs}", "--message-format=json"]
    env = os.environ | {"RUSTC_WORKSPACE_WRAPPER": str(HERE / "rustc.sh")}
    done = subprocess.run(
        command, cwd=work / "source", env=env, stdout=subprocess.PIPE, check=False
    )
    messages = (json.loads(line).get("message", {}) for line in done.stdout.splitlines())
    errors = [message for message in messages if message.get("level") == "error"]
    if not errors:
        done.check_returncode()
    return errors


def places(error: dict[str, Any]) -> Iterator[Place]:
    for first in error["spans"]:
        span = first
        while span["expansion"]:
            span = span["expansion"]["span"]
        yield span["file_name"], span["line_start"]
