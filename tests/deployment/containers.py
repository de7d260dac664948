"""Runs a container's command as a local process, on a loopback address of its own.

Only what a container engine would provide is replaced: host names and wildcard addresses become
loopback addresses, and mount paths become directories. Everything else is as it was rendered.
"""

import os
import random
import re
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = Path(os.environ["SORDINI"])
ENTRYPOINT = "/etc/kafka/docker/run"
DEADLINE = 120.0


def until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + DEADLINE
    while not holds():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)


def network(names: list[str]) -> dict[str, str]:
    """An address for each name, in a random subnet so that runs can share the fixed ports."""
    subnet = f"127.{random.randrange(1, 255)}.{random.randrange(256)}"
    return {name: f"{subnet}.{number}" for number, name in enumerate(names, 1)}


@dataclass
class Container:
    """`mounts` are the paths that exist below `home`, with their files."""

    home: Path
    hosts: dict[str, str]
    host: str
    command: list[str]
    env: dict[str, str]
    mounts: dict[str, dict[str, str]]
    process: subprocess.Popen[bytes] | None = field(default=None, init=False)

    @property
    def address(self) -> str:
        return self.hosts[self.host]

    def local(self, text: str) -> str:
        """The text with the container's paths and hosts replaced."""
        paths = "|".join(re.escape(path) for path in self.mounts)
        text = re.sub(rf"(?<![\w/])({paths})\b", lambda found: f"{self.home}{found[0]}", text)
        # The chart's command leaves the pod's name to the shell.
        text = text.replace("$POD_NAME", self.env.get("POD_NAME", ""))
        # A published port on the host's localhost leads to this container.
        own = dict.fromkeys(["0.0.0.0", "localhost"], self.address)
        for name, address in (self.hosts | own).items():
            text = text.replace(f"{name}:", f"{address}:")
        return text.replace("://:", f"://{self.address}:")

    def environment(self) -> dict[str, str]:
        own = {"PATH": f"{self.home}/bin:{os.defpath}", "TMPDIR": f"{self.home}/tmp"}
        return own | {name: self.local(value) for name, value in self.env.items()}

    def start(self) -> None:
        for path, files in self.mounts.items():
            directory = Path(f"{self.home}{path}")
            directory.mkdir(parents=True, exist_ok=True)
            for name, content in files.items():
                (directory / name).write_text(self.local(content))
        if not (self.home / "bin").exists():
            (self.home / "bin").mkdir()
            (self.home / "bin/sordini").symlink_to(PROGRAM)
        script = str(ROOT / "src/image/run.sh")
        command = [self.local(word).replace(ENTRYPOINT, script) for word in self.command]
        with (self.home / "log").open("ab") as log:
            self.process = subprocess.Popen(command, env=self.environment(), stdout=log, stderr=log)

    def stop(self) -> None:
        """Sends SIGTERM, and expects a clean exit."""
        assert self.process
        self.process.terminate()
        assert self.process.wait(DEADLINE) == 0, self.log()

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def log(self) -> str:
        return (self.home / "log").read_text()

    def exec(self, *command: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Runs a command as `docker exec` or `kubectl exec` would."""
        words, env = [self.local(word) for word in command], self.environment()
        return subprocess.run(words, env=env, input=stdin, capture_output=True, text=True)

    def sordini(self, words: str, stdin: str = "") -> str:
        done = self.exec("sordini", *words.split(), stdin=stdin)
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}{self.log()}"
        return done.stdout

    def status(self, port: int, path: str, token: str = "") -> int:
        """The status of an HTTP response, or 0 if there is none."""
        assert self.process and self.process.poll() is None, self.log()
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        request = urllib.request.Request(f"http://{self.address}:{port}{path}", headers=headers)
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with direct.open(request, timeout=DEADLINE) as response:
                return int(response.status)
        except urllib.error.HTTPError as error:
            return error.code
        except OSError:
            return 0
