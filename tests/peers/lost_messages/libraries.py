"""One process for each client library, which runs the members of all cells.

It gets the bootstrap address as its argument, and these lines on standard input:

    start MEMBER WORKLOAD GROUP MODE    MEMBER also begins its client IDs
    stop MEMBER

It answers with:

    work MEMBER PARTITION MS        a record that was created at MS is processed and committed
    stopped MEMBER
    failed MEMBER WHY               the library has raised an error that is not retriable

Consumers read the topic `in` from its end, and producers write to `out`. Members have default
settings, except for a short heartbeat interval. In the MODE `workarounds` they also avoid the hangs
of expected.txt, which any closed connection can cause; in `defaults` they do not.
"""

import asyncio
import contextlib
import os
import shutil
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

HERE = Path(__file__).resolve().parent
INSTALLED = HERE.parents[2] / "target" / "lost-messages"
# Little of this code runs often enough to repay the optimizing compiler.
JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]

COMMON = ["produce", "transactions", "classic", "consumer", "share"]
WORKLOADS = {
    "java": [*COMMON, "streams-classic", "streams"],
    "librdkafka": COMMON,
    "franz-go": COMMON,
}


def install(library: str, scratch: Path) -> list[str]:
    """Returns the command of the library's process."""
    if library == "librdkafka":
        return [sys.executable, str(HERE / "members.py")]
    if library == "franz-go":
        program = str(INSTALLED / "franz")
        environment = os.environ | {"CGO_ENABLED": "0"}
        subprocess.run(
            ["go", "build", "-o", program], cwd=HERE / "franz", env=environment, check=True
        )
        return [program]
    jars, pom = INSTALLED / "java", HERE / "pom.xml"
    if not (jars / pom.name).exists() or (jars / pom.name).read_bytes() != pom.read_bytes():
        shutil.rmtree(jars, ignore_errors=True)
        goal = ["dependency:copy-dependencies", f"-DoutputDirectory={jars}"]
        subprocess.run(["mvn", "-q", "-B", "-f", str(pom), *goal], check=True)
        shutil.copy(pom, jars)
    properties = [f"-Djava.io.tmpdir={scratch}", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
    return ["java", *JVM, "-Xmx1g", *properties, "-cp", f"{jars}/*", str(HERE / "Members.java")]


@dataclass
class Member:
    name: str
    # By partition: the creation time of the newest record that it has processed.
    newest: dict[int, float] = field(default_factory=dict)
    error: str | None = None
    stopped: asyncio.Event = field(default_factory=asyncio.Event)


class Library:
    def __init__(self, process: asyncio.subprocess.Process, log: Path) -> None:
        self.process, self.log = process, log
        self.members: dict[str, Member] = {}
        self.reader = asyncio.create_task(self.read())

    @staticmethod
    async def launch(command: list[str], log: Path) -> Library:
        pipe = subprocess.PIPE
        with log.open("wb") as errors:
            process = await asyncio.create_subprocess_exec(
                *command, stdin=pipe, stdout=pipe, stderr=errors
            )
        return Library(process, log)

    def start(self, name: str, workload: str, group: str, has_workarounds: bool) -> Member:
        self.members[name] = Member(name)
        mode = "workarounds" if has_workarounds else "defaults"
        self.send(f"start {name} {workload} {group} {mode}")
        return self.members[name]

    def stop(self, member: Member) -> None:
        self.send(f"stop {member.name}")

    def send(self, line: str) -> None:
        if self.reader.done():
            raise SystemExit(f"a client process has ended; see {self.log}")
        assert self.process.stdin
        self.process.stdin.write(f"{line}\n".encode())

    async def read(self) -> None:
        assert self.process.stdout
        async for line in self.process.stdout:
            event, name, *rest = line.decode().split()
            member = self.members[name]
            if event == "work":
                member.newest[int(rest[0])] = int(rest[1]) / 1000
            elif event == "failed":
                member.error = " ".join(rest)
            else:
                member.stopped.set()

    async def close(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            self.process.kill()
        await self.process.wait()
