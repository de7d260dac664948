"""Runs of single seeds. Each is logged and never repeated, so a measurement can be resumed."""

import json
import os
import resource
import shutil
import signal
import subprocess
import tempfile
import threading
from dataclasses import asdict, dataclass, field
from pathlib import Path

from instrument import PROGRAM

# A mutant that allocates without end must not take the machine with it.
LIMITED = ["sh", "-c", 'ulimit -c 0; ulimit -d 4000000; exec "$0" "$@"']
# A mutant that only makes a run this many times slower is given up, and counts as not found.
SLOWER_MAX = 20


@dataclass
class Run:
    """What `sordini sim hunt` prints, and the generated mutants that were active or reached."""

    seed: int
    check: str | None
    cpu_s: float
    build: int
    events: int = 0
    trace: int = 0
    reached: list[str] = field(default_factory=list)
    active: list[int] = field(default_factory=list)
    generated: list[int] = field(default_factory=list)


class Runs:
    """Those of the current build. `sordini sim mutants --baseline` can use `baseline.jsonl`."""

    def __init__(self, work: Path) -> None:
        self.work, self.lock = work, threading.Lock()
        self.build = int((work / PROGRAM).stat().st_mtime)
        self.known: dict[tuple[int, ...], Run] = {}
        for log in (work / "baseline.jsonl", work / "mutated.jsonl"):
            for fields in map(json.loads, log.read_text().splitlines() if log.exists() else []):
                if fields["build"] == self.build and "generated" in fields:
                    self.known[fields["seed"], *fields["active"]] = Run(**fields)
        if not self.known:
            shutil.rmtree(work / "counts", ignore_errors=True)

    def get(self, seed: int, *active: int) -> Run:
        if (seed, *active) not in self.known:
            run = self.known[seed, *active] = self.execute(seed, active)
            log = self.work / ("mutated.jsonl" if active else "baseline.jsonl")
            with self.lock, log.open("a") as out:
                print(json.dumps(asdict(run)), file=out)
        return self.known[seed, *active]

    def execute(self, seed: int, active: tuple[int, ...]) -> Run:
        with tempfile.NamedTemporaryFile("r") as reached, tempfile.TemporaryFile("r") as output:
            counts = str(self.work / "counts/%m.profraw")
            env = {"SORDINI_REACHED": reached.name, "LLVM_PROFILE_FILE": counts}
            if active:
                env = {"SORDINI_HANG_SECONDS": "3", "LLVM_PROFILE_FILE": os.devnull}
                env["SORDINI_GENERATED"] = ",".join(map(str, active))
            command = [str(self.work / PROGRAM), "sim", "hunt", "swarm", f"{seed}..{seed + 1}"]
            # In its own process group, Ctrl-C cannot pass for a crash.
            process = subprocess.Popen(
                LIMITED + command, env=os.environ | env, stdout=output, process_group=0
            )
            if active:
                seconds = int(SLOWER_MAX * (self.known[seed,].cpu_s + 0.5))
                resource.prlimit(process.pid, resource.RLIMIT_CPU, (seconds, 2 * seconds))
            _, process.returncode, usage = os.wait4(process.pid, 0)
            output.seek(0)
            is_slow = os.WTERMSIG(process.returncode) == signal.SIGXCPU
            check = None if is_slow else "an abnormal exit"
            crash = Run(seed, check, usage.ru_utime + usage.ru_stime, self.build)
            run = Run(**json.loads(printed)) if (printed := output.read()) else crash
            run.active, run.generated = list(active), [*map(int, reached)]
            return run
