"""A machine's own control groups. No existing group is changed."""

import os
from pathlib import Path

from .tree import FIRST_ID, UnavailableError

MOUNTS = Path("/sys/fs/cgroup")
MEMORY_BYTES = 4 << 30
# What lets a group's owner make and fill subgroups, but not raise the group's own limits.
DELEGATED = (".", "tasks", "cgroup.procs", "cgroup.threads", "cgroup.subtree_control")


def parents() -> list[Path]:
    """The group below which a machine runs, in each hierarchy."""
    own = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    if (MOUNTS / "cgroup.controllers").exists():
        groups = [delegating_ancestor(Path(own[-1][2]))]
    else:
        groups = [
            MOUNTS / (controllers.removeprefix("name=") or "unified") / path[1:]
            for _, controllers, path in own
        ]
    for group in groups:
        if not os.access(group, os.W_OK):
            raise UnavailableError(f"the test machine needs to create a cgroup in {group}")
    return groups


def delegating_ancestor(own: Path) -> Path:
    """In cgroup v2, a group that has processes passes no controllers on."""
    for path in (own, *own.parents):
        group = MOUNTS / path.relative_to("/")
        enabled = (group / "cgroup.subtree_control").read_text().split()
        if {"cpu", "cpuset", "memory", "pids"} <= set(enabled):
            return group
    raise UnavailableError(
        "the test machine needs a cgroup that delegates cpu, cpuset, memory and pids"
    )


def create(group: Path) -> None:
    group.mkdir()
    settings = dict.fromkeys(["memory.limit_in_bytes", "memory.max"], str(MEMORY_BYTES))
    # By default, a group gets as much CPU time as one process.
    settings |= {"cpu.shares": "4096", "cpu.weight": "400"}
    for name in ("cpuset.cpus", "cpuset.mems"):
        if (group.parent / name).exists():
            settings[name] = (group.parent / name).read_text()
    for name, value in settings.items():
        if (group / name).exists():
            (group / name).write_text(value)
    for name in DELEGATED:
        if (group / name).exists():
            os.chown(group / name, FIRST_ID, FIRST_ID)


def leaf(group: Path) -> Path:
    """Where a process can join: in cgroup v2, not in a group that systemd has divided."""
    scope = group / "init.scope"
    return scope if (scope / "cgroup.controllers").exists() else group


def remove(group: Path) -> bool:
    """False while it still has a process."""
    try:
        for directory, _, _ in os.walk(group, topdown=False):
            os.rmdir(directory)
    except OSError:
        return False
    return True
