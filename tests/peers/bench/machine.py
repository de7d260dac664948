"""Whether this machine is fit for a benchmark, and its description."""

import os
import platform
import shutil
import subprocess
import time
from pathlib import Path

from . import proc
from .errors import BenchError

OBSERVE_SECONDS = 3.0
BUSY_CORES = 0.2
BUSY_DISK = 0.1  # share of the time


def busy(directory: Path) -> str | None:
    """Why the machine is not idle, if it is not."""
    os.sync()
    processes = {task.id: task.cpu for task in proc.others()}
    cpu, disk = proc.machine_cpu()[0], proc.disk_busy(directory)
    time.sleep(OBSERVE_SECONDS)
    cores = (proc.machine_cpu()[0] - cpu) / OBSERVE_SECONDS
    disk_share = (proc.disk_busy(directory) - disk) / OBSERVE_SECONDS
    causes = []
    if cores > BUSY_CORES:
        cause = f"{cores:.1f} cores are in use (the limit is {BUSY_CORES})"
        used = [(task.cpu - processes.get(task.id, 0), task) for task in proc.others()]
        top = sorted(used, reverse=True)[:3]
        names = [f"{task.name} (pid {task.id})" for seconds, task in top if seconds > 0.1]
        causes.append(f"{cause}, most by {', '.join(names)}" if names else cause)
    if disk_share > BUSY_DISK:
        causes.append(f"the disk is busy {disk_share:.0%} of the time (limit {BUSY_DISK:.0%})")
    return " and ".join(causes) or None


def check_disk(directory: Path, needed: float) -> None:
    if first_line("findmnt", "--noheadings", "-o", "FSTYPE", "--target", directory) == "tmpfs":
        raise BenchError(f"{directory} is in memory, where a sync is free; name a --dir on a disk")
    free = shutil.disk_usage(directory).free
    if free < needed:
        raise BenchError(
            f"{directory} has {free / 1e9:.1f} GB free, and the run needs {needed / 1e9:.1f} GB; "
            "free some space, choose another --dir, or lower --retention-mib"
        )


def first_line(*command: str | Path) -> str:
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return done.stdout.partition("\n")[0].strip()


def describe(directory: Path) -> dict[str, str]:
    lines = Path("/proc/cpuinfo").read_text().splitlines()
    models = (line.partition(":")[2].strip() for line in lines if line.startswith("model name"))
    mount = first_line("findmnt", "--noheadings", "-o", "FSTYPE,OPTIONS", "--target", directory)
    writeback = ("dirty_background_ratio", "dirty_ratio", "dirty_expire_centisecs")
    return {
        "CPU": f"{len(os.sched_getaffinity(0))} cores, {next(models, platform.machine())}",
        "memory": f"{proc.field('/proc/meminfo', 'MemTotal') / 2**20:.1f} GiB",
        "kernel": platform.release(),
        "file system": " ".join(mount.split()),
        "writeback": ", ".join(
            f"vm.{name}={Path('/proc/sys/vm', name).read_text().strip()}" for name in writeback
        ),
    }
