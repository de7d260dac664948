"""Puts a build of Sordini on a machine, by way of the packages that a release has."""

import os
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from . import tree
from .host import Machine
from .tree import ROOT, UnavailableError

# Testcontainers reads the tag as a version of Confluent Platform.
IMAGE = "localhost/sordini:8.0.0"


@dataclass(frozen=True)
class Build:
    """On the machine, `directory` has its Debian package, and `command` is its program."""

    directory: str
    command: str
    image: str


CURRENT = Build("/data/release", "sordini", IMAGE)
PREVIOUS = Build("/data/previous", "sordini-previous", "localhost/sordini:previous")


def install(machine: Machine, build: Build, source: Path, program: Path) -> None:
    machine.output(f"mkdir -p {build.directory}; cd {build.directory}; rm -rf context sordini*")
    release = [sys.executable, "-B", str(source / "package/release.py"), "--fast"]
    tree.call(
        *release, "--only=deb", "--only=image", "--out", machine.path(build.directory), program
    )
    machine.output(
        f"""cd {build.directory}
        tar -xf ./*-image-context.tar.gz --one-top-level=context
        base=$(sed -n 's/^FROM //p' context/Dockerfile)
        path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
        podman image exists "$base" ||
            podman import --change "ENV PATH=$path" --change 'CMD ["bash"]' /base-image.tar "$base"
        podman build --network=none --pull=never --layers=false --tag {build.image} context
        ln -sf "$PWD"/context/bin/*/sordini /usr/local/bin/{build.command}""",
        timeout=900,
    )


def install_current(machine: Machine, program: Path) -> None:
    install(machine, CURRENT, ROOT, program)
    machine.output(f"podman tag {IMAGE} sordini")


def install_previous(machine: Machine) -> None:
    """Packages $SORDINI_PREVIOUS with its own sources, which stay in /data/previous/src."""
    if machine.run(f"command -v {PREVIOUS.command}").returncode == 0:
        return
    [commit] = re.findall(r"^previous=(\w+)", (ROOT / ".ci/nightly").read_text(), re.MULTILINE)
    if not (program := os.environ.get("SORDINI_PREVIOUS")):
        raise UnavailableError(f"needs SORDINI_PREVIOUS, a binary of commit {commit}")
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True)
    if archive.returncode != 0:
        raise UnavailableError(f"needs commit {commit}: git fetch --unshallow")
    source = f"{PREVIOUS.directory}/src"
    machine.output(f"mkdir -p {source}")
    subprocess.run([*machine.enter(), "tar", "-xC", source], input=archive.stdout, check=True)
    install(machine, PREVIOUS, machine.path(source), Path(program))
