"""Limits each node to a tenth of a core."""

import os
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from pathlib import Path

from .cluster import NODES

QUOTA, PERIOD = 0.01, 0.1
CGROUPS = Path("/sys/fs/cgroup")


class Throttle(ExitStack):
    """Must outlive the nodes, since only an empty cgroup can be removed."""

    method = "cgroup cpu.max"

    def limit(self, node: int, pid: int) -> None:
        try:
            self.confine(pid)
        except OSError:
            self.method = "SIGSTOP and SIGCONT"
            os.kill(pid, signal.SIGSTOP)
            # A process of its own keeps time better than a thread beside the Metadata parser.
            phase = PERIOD * NODES.index(node) / len(NODES)
            cycler = subprocess.Popen([sys.executable, "-m", __name__, str(pid), str(phase)])
            self.callback(cycler.wait)
            self.callback(cycler.kill)

    def confine(self, pid: int) -> None:
        # A cgroup with processes cannot have limited children, so the new one is a sibling.
        own = Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip()
        parent = CGROUPS / Path(own).parent.relative_to(Path(own).anchor)
        if "cpu" not in (parent / "cgroup.subtree_control").read_text().split():
            raise OSError("no cpu controller")
        group = parent / f"sordini-outages-{pid}"
        group.mkdir()
        self.callback(group.rmdir)
        (group / "cpu.max").write_text(f"{QUOTA * 1e6:.0f} {PERIOD * 1e6:.0f}")
        (group / "cgroup.procs").write_text(str(pid))


def cycle(pid: int, phase: float) -> None:
    """Lets a process run for the quota of each period, until it ends."""
    with suppress(ProcessLookupError, KeyboardInterrupt):
        process = os.pidfd_open(pid)  # never signals a later process with the same id
        while True:
            time.sleep((phase - time.monotonic()) % PERIOD)
            signal.pidfd_send_signal(process, signal.SIGCONT)
            time.sleep(QUOTA)
            signal.pidfd_send_signal(process, signal.SIGSTOP)


if __name__ == "__main__":
    cycle(int(sys.argv[1]), float(sys.argv[2]))
