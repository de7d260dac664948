"""How the Kafka modules of Testcontainers start a container, taken from their current packages."""

import json
import re
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

from chroot import TOOLS

HERE = Path(__file__).parent


@dataclass
class Start:
    """A module creates a container, copies `script` to `path`, and waits for `log` or `ports`."""

    name: str
    env: dict[str, str]
    command: list[str]
    path: str
    mode: int
    script: str
    bootstrap: str
    entrypoint: list[str] | None = None
    log: str | None = None
    ports: list[int] = field(default_factory=list)


def captured(*command: str | Path) -> list[Start]:
    output = subprocess.check_output(command, text=True)
    starts = [Start(**json.loads(line)) for line in output.splitlines()]
    assert starts, f"{command} printed nothing"
    return starts


def java() -> list[Start]:
    return captured(
        "java", "-XX:TieredStopAtLevel=1", "-cp", f"{TOOLS}/java/*", HERE / "Capture.java"
    )


def python() -> list[Start]:
    return captured(TOOLS / "python/bin/python", HERE / "capture.py")


def node() -> list[Start]:
    return captured("node", HERE / "capture.js", TOOLS / "node")


def go() -> list[Start]:
    """Read from the module's constants, because its hooks cannot run without an engine."""
    directory = json.loads((TOOLS / "go.json").read_text())["Dir"]
    source = Path(directory, "kafka.go").read_text()

    def find(pattern: str) -> str:
        found = re.search(pattern, source, re.DOTALL)
        assert found, f"the Go module has changed: {pattern} is not in {directory}/kafka.go"
        return found[1]

    def evaluate(expression: str) -> str:
        known = {"starterScript": path, "strconv.Itoa(math.MaxInt)": str(2**63 - 1)}
        return "".join(known.get(part) or json.loads(part) for part in expression.split("+"))

    path, port = find(r'starterScript = "(.*?)"'), find(r'publicPort = \S*?"(\d+)/tcp"')
    variables = re.findall(r'^\s*"(KAFKA_\w+)": +(.*),$', source, re.MULTILINE)
    env = {name: evaluate(value) for name, value in variables}
    voters = find(r'req.Env\["KAFKA_CONTROLLER_QUORUM_VOTERS"\] = (.*?)\n')
    env["KAFKA_CONTROLLER_QUORUM_VOTERS"] = evaluate(voters.replace(" + host + ", '+"localhost"+'))
    start = Start(
        name="kafka.Run",
        env=env,
        entrypoint=[find(r'WithEntrypoint\("(.*?)"\)')],
        command=["-c", evaluate(find(r'WithCmd\("-c", (.*?)\),\n'))],
        path=path,
        mode=int(find(r"starterScript, (0o\d+)\)"), 8),
        script=find(r"starterScriptContent = `(.*?)`") % (f"PLAINTEXT://localhost:{port}", "kafka"),
        bootstrap=f"localhost:{port}",
        log=find(r'wait.ForLog\("(.*?)"\)'),
    )
    return [start]
