"""What all formats are made from: the checkout, the binaries, and the pages that one generates."""

import platform
import subprocess
import tomllib
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

from .archive import File, Files, copy, tree
from .binary import Binary, ReleaseError

ROOT = Path(__file__).resolve().parents[2]


def toml(file: str) -> dict[str, Any]:
    return tomllib.loads((ROOT / file).read_text("utf-8"))


VERSION: str = toml("Cargo.toml")["workspace"]["package"]["version"]
LICENSE = copy(ROOT / "LICENSE")
NOTICES = {"THIRD-PARTY-NOTICES": copy(ROOT / "package/THIRD-PARTY-NOTICES")}


@dataclass
class Release:
    binaries: list[Binary]
    host_binary: Path | None
    stage: Path

    def write(self, name: str, content: bytes) -> Path:
        (self.stage / name).write_bytes(content)
        return self.stage / name

    @cached_property
    def runnable(self) -> Path | None:
        """An executable copy of the binary for this machine."""
        system = {"Darwin": "macos"}.get(platform.system(), platform.system().lower())
        cpu = {"arm64": "aarch64"}.get(platform.machine(), platform.machine())
        own = (binary.path for binary in self.binaries if binary.platform == f"{system}-{cpu}")
        path = self.host_binary or next(own, None)
        if not path:
            return None
        program = self.write("sordini", path.read_bytes())
        program.chmod(0o755)
        return program

    def run(self, *arguments: str) -> bytes:
        if not self.runnable:
            raise ReleaseError("no binary runs here to write the manual pages; pass --host-binary")
        try:
            return subprocess.check_output([self.runnable, *arguments])
        except (OSError, subprocess.CalledProcessError) as error:
            raise ReleaseError(f"{error}; pass a --host-binary that runs here") from None

    def check_version(self) -> None:
        if self.runnable:
            said = self.run("--version").decode().partition("\n")[0]
            if said.split()[:2] != ["sordini", VERSION]:
                raise ReleaseError(f"the binary is {said!r}; build this checkout, {VERSION}")

    @cached_property
    def manual(self) -> Files:
        directory = self.stage / "man"
        directory.mkdir()
        self.run("man", str(directory))
        return tree(directory)

    def completion(self, shell: str) -> File:
        return File(self.run("completions", shell))


def monitoring() -> Files:
    paths = [ROOT / "docs/grafana.json", ROOT / "package/alerts.yml"]
    return {path.name: copy(path) for path in paths}
