"""Counters of processes and of the machine, from /proc and /sys."""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

TICKS = os.sysconf("SC_CLK_TCK")
KERNEL_THREAD = 0x0020_0000  # PF_KTHREAD
SECTOR = 512


class Task(NamedTuple):
    """A process or a thread."""

    id: int
    name: str
    parent: int
    is_kernel: bool
    cpu: float  # seconds
    children_cpu: float  # of those that it has waited for


def task(directory: Path) -> Task:
    head, _, tail = (directory / "stat").read_text(errors="replace").rpartition(") ")
    number, _, name = head.partition(" (")
    fields = tail.split()
    user, system, children_user, children_system = (int(n) / TICKS for n in fields[11:15])
    is_kernel = bool(int(fields[6]) & KERNEL_THREAD)
    children = children_user + children_system
    return Task(int(number), name, int(fields[1]), is_kernel, user + system, children)


def tasks(parent: Path) -> Iterator[Task]:
    for directory in parent.glob("[0-9]*"):
        with suppress(FileNotFoundError, ProcessLookupError):  # it has just exited
            yield task(directory)


def cpu(pid: int) -> float:
    return task(Path(f"/proc/{pid}")).cpu


def threads(pid: int) -> list[Task]:
    return list(tasks(Path(f"/proc/{pid}/task")))


def others() -> list[Task]:
    """All user processes except this one and its children."""
    me = os.getpid()
    return [t for t in tasks(Path("/proc")) if not t.is_kernel and me not in (t.id, t.parent)]


def others_cpu() -> float:
    """A process that exits moves its time to its parent, so short-lived ones count too."""
    return sum(t.cpu + t.children_cpu for t in others())


def field(file: str, name: str) -> int:
    """The number in a line `name: number`, or 0 if there is none."""
    lines = (line.split() for line in Path(file).read_text().splitlines())
    return next((int(words[1]) for words in lines if words[:1] == [f"{name}:"]), 0)


def resident(pid: int) -> int:
    return 1024 * field(f"/proc/{pid}/status", "VmRSS")


def peak_resident(pid: int) -> int:
    return 1024 * field(f"/proc/{pid}/status", "VmHWM")


def reset_peak_resident(pid: int) -> None:
    Path(f"/proc/{pid}/clear_refs").write_text("5")


def read_bytes(pid: int) -> int:
    return field(f"/proc/{pid}/io", "read_bytes")


def written_bytes(pid: int) -> int:
    io = f"/proc/{pid}/io"
    return field(io, "write_bytes") - field(io, "cancelled_write_bytes")


def others_written() -> int:
    """Of the other processes whose counters this user may read, and of their exited children."""
    total = 0
    for other in others():
        with suppress(OSError):
            total += field(f"/proc/{other.id}/io", "write_bytes")
    return total


def machine_cpu() -> tuple[float, float]:
    """Seconds in which the cores were busy, and seconds that the hypervisor withheld."""
    ticks = [int(n) for n in Path("/proc/stat").read_text().split()[1:9]]
    user, nice, system, _idle, _iowait, irq, softirq, steal = ticks
    return (user + nice + system + irq + softirq) / TICKS, steal / TICKS


class Disk(NamedTuple):
    written: int  # bytes
    busy: float  # seconds


def disk(directory: Path) -> Disk | None:
    """The block device of a directory. Overlays, Btrfs and tmpfs name none."""
    device = directory.stat().st_dev
    stat = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    if not stat.exists():
        return None
    fields = stat.read_text().split()
    return Disk(int(fields[6]) * SECTOR, int(fields[9]) / 1000)


def disk_busy(directory: Path) -> float:
    counters = disk(directory)
    return counters.busy if counters else 0.0
