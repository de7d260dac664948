"""The line coverage of the baseline."""

import os
import subprocess
import sys
from pathlib import Path

from instrument import PROGRAM, SUBJECTS


def find_tools() -> Path:
    """The directory of llvm-cov and llvm-profdata."""
    libraries = subprocess.check_output(["rustc", "--print", "target-libdir"], text=True).strip()
    tools = Path(os.environ.get("LLVM_BIN") or Path(libraries).parent / "bin").absolute()
    if not (tools / "llvm-cov").exists():
        print(
            f"{tools}/llvm-cov is missing: run `rustup component add llvm-tools`, or set LLVM_BIN "
            "to the tools of the LLVM version that `rustc -vV` shows",
            file=sys.stderr,
        )
        sys.exit(2)
    return tools


def report(tools: Path, work: Path) -> None:
    """Prints a row for each file, and writes the annotated source to `html`."""
    merged, cov = str(work / "swarm.profdata"), str(tools / "llvm-cov")
    subject = [str(work / PROGRAM), "--instr-profile", merged]
    subject += [str(work / "source" / folder) for folder in SUBJECTS]
    for command in (
        [str(tools / "llvm-profdata"), "merge", "--output", merged, str(work / "counts")],
        [cov, "show", "--format=html", f"--output-dir={work / 'html'}", *subject],
        [cov, "report", "--show-region-summary=false", "--show-branch-summary=false", *subject],
    ):
        subprocess.run(command, check=True)
