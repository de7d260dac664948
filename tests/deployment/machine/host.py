"""Boots a machine, runs scripts on it, and removes it.

A machine has its own namespaces of every kind, no network interface that leads out, and a root
user who has no privileges on the host.
"""

import os
import re
import secrets
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from subprocess import DEVNULL, PIPE, STDOUT, CompletedProcess, Popen

from . import cgroups, tree
from .tree import FIRST_ID, HOME, ID_COUNT, ROOT, UnavailableError

NODE_IP = "10.200.0.1"
# Seconds for any one step. It only ends hangs, so it allows for an overloaded host.
TIMEOUT = 300.0
GUEST = "/src/tests/deployment/machine/guest"
ENVIRONMENT = (
    "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/conda/bin",
    "HOME=/root",
    "DOCKER_HOST=unix:///run/podman/podman.sock",
    "PODMAN_IGNORE_CGROUPSV1_WARNING=1",
    "PYTHONDONTWRITEBYTECODE=1",
)
# Arguments: the Debian tree, the conda tree, the checkout and a command. The result is at /mnt,
# because the machine's users may not be able to enter the directories above the checkout.
MOUNT_ROOT = """
mount -t overlay -o "lowerdir=$1,upperdir=upper,workdir=work" machine root
mkdir -p root/{opt/conda,src,data}
mount -o bind,ro "$2" root/opt/conda
mount -o bind,ro "$3" root/src
mount -o bind data root/data
mount --rbind root /mnt
exec "${@:4}"
"""


def wait_for(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not holds():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.2)


@contextmanager
def user_namespace() -> Iterator[int]:
    """The ID of a process in a new user namespace, which has the machine's users."""
    command = ["unshare", "--user", "sh", "-c", "echo && read -r _"]
    with Popen(command, stdin=PIPE, stdout=PIPE) as holder:
        assert holder.stdout
        if not holder.stdout.readline():
            raise UnavailableError("the test machine needs user namespaces")
        try:
            for kind in ("uid", "gid"):
                Path(f"/proc/{holder.pid}/{kind}_map").write_text(f"0 {FIRST_ID} {ID_COUNT}")
        except OSError as error:
            raise UnavailableError(f"the test machine cannot map its users: {error}") from error
        yield holder.pid


def prepare() -> tuple[Path, Path]:
    """Installs the trees, or raises UnavailableError if this host cannot run a machine."""
    if sys.platform != "linux" or os.geteuid() != 0:
        raise UnavailableError("the test machine needs root on Linux")
    tree.need("unshare", "nsenter", "setpriv")
    cgroups.parents()
    with user_namespace() as holder:
        probe = f"nsenter --user --target {holder} unshare --net --pid --fork --mount-proc true"
        if said := subprocess.getoutput(probe):
            raise UnavailableError(f"the test machine needs namespaces of its own: {said}")
    HOME.mkdir(parents=True, exist_ok=True)
    if subprocess.check_output(["stat", "-fc%T", HOME]).startswith(b"overlay"):
        raise UnavailableError("the test machine needs a SORDINI_MACHINE_DIR that is on no overlay")
    return tree.debian(), tree.conda()


def identity(pid: int) -> str | None:
    """Tells a process from a later one with the same ID. None once it has ended."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return None
    return None if fields[0] == "Z" else f"{pid} {fields[19]}"


def within(groups: list[Path]) -> list[str]:
    """The prefix that runs a command in these cgroups."""
    joins = "".join(f"echo $$ > {shlex.quote(f'{group}/cgroup.procs')}\n" for group in groups)
    return ["sh", "-ec", f'{joins}exec "$@"', "-"]


class Machine:
    """Its state is a directory, so other processes reach it by its name."""

    def __init__(self, name: str) -> None:
        if not re.fullmatch(r"\w[\w-]*", name):
            raise ValueError(f"expected a name of letters, digits and hyphens, got {name!r}")
        self.name = name
        self.state = HOME / "machines" / name
        self.launcher: Popen[bytes] | None = None

    def lines(self, name: str) -> list[str]:
        file = self.state / name
        return file.read_text().splitlines() if file.exists() else []

    @property
    def pid(self) -> int | None:
        """The host's ID of the machine's first process, while that runs."""
        for line in self.lines("init"):
            if identity(pid := int(line.split()[0])) == line:
                return pid
        return None

    def boot(self, *, detached: bool = False) -> None:
        """Unless it is detached, the machine ends with this process."""
        trees = prepare()
        self.remove()
        for name in ("upper", "work", "root", "data"):
            (self.state / name).mkdir(parents=True)
            os.chown(self.state / name, FIRST_ID, FIRST_ID)
        unique = f"sordini-{self.name}-{secrets.token_hex(3)}"
        groups = [parent / unique for parent in cgroups.parents()]
        (self.state / "cgroups").write_text("".join(f"{group}\n" for group in groups))
        for group in groups:
            cgroups.create(group)

        log = self.state / "boot.log"
        with user_namespace() as holder, log.open("w") as out:
            command = [
                *within(groups),
                *("unshare", "--mount", "bash", "-ec", MOUNT_ROOT, "-", *map(str, (*trees, ROOT))),
                *("nsenter", "--user", f"--target={holder}"),
                *("setpriv", "--pdeathsig", "clear" if detached else "KILL"),
                *("unshare", "--mount", "--net", "--pid", "--cgroup", "--ipc", "--uts"),
                *("--kill-child", "env", "-i", *ENVIRONMENT, f"/mnt{GUEST}/boot.sh", NODE_IP),
            ]
            launcher = self.launcher = Popen(
                command, cwd=self.state, stdin=DEVNULL, stdout=out, stderr=out, process_group=0
            )

            def has_booted() -> bool:
                assert launcher.poll() is None, f"the machine did not boot:\n{log.read_text()}"
                return self.path("/data/console").exists()

            wait_for("the machine's first process", has_booted)
        child = Path(f"/proc/{launcher.pid}/task/{launcher.pid}/children").read_text()
        (self.state / "init").write_text(f"{identity(int(child))}\n")
        self.until("systemctl is-active multi-user.target")

    def remove(self) -> None:
        if pid := self.pid:
            os.kill(pid, signal.SIGKILL)
        if self.launcher:
            self.launcher.kill()
            self.launcher.wait()
        groups = [Path(line) for line in self.lines("cgroups")]
        wait_for("the machine's processes to end", lambda: all(map(cgroups.remove, groups)))
        tree.remove(self.state)

    def path(self, inside: str) -> Path:
        """Where the host sees a file below /data."""
        return self.state / "data" / Path(inside).relative_to("/data")

    def enter(self) -> list[str]:
        """The prefix that runs a command on the machine, as its root."""
        pid = self.pid
        assert pid, f"the machine {self.name} is not running"
        groups = [Path(line) for line in self.lines("cgroups")]
        leaves = [cgroups.leaf(group) for group in groups]
        return [*within(leaves), "nsenter", "-a", f"-t{pid}", "env", "-iC/root", *ENVIRONMENT]

    def spawn(self, script: str) -> Popen[str]:
        """Starts a script with both outputs in one pipe. Signal it with os.killpg."""
        command = [*self.enter(), "bash", "-eo", "pipefail", "-c", script]
        return Popen(command, stdin=DEVNULL, stdout=PIPE, stderr=STDOUT, text=True, process_group=0)

    def run(self, script: str, stdin: str = "", timeout: float = TIMEOUT) -> CompletedProcess[str]:
        """Runs a bash script up to its first failure. After the timeout, its exit code is 124."""
        limit = ["timeout", "--verbose", "--kill-after=5", str(timeout)]
        command = [*self.enter(), *limit, "bash", "-eo", "pipefail", "-c", script]
        return subprocess.run(command, input=stdin, capture_output=True, errors="replace")

    def output(self, script: str, stdin: str = "", timeout: float = TIMEOUT) -> str:
        """The standard output of a script that must succeed."""
        done = self.run(script, stdin, timeout)
        assert done.returncode == 0, describe(script, done)
        return done.stdout

    def until(self, script: str, timeout: float = TIMEOUT) -> str:
        """Repeats a script until it succeeds."""
        deadline, pause = time.monotonic() + timeout, 0.25
        while (done := self.run(script, timeout=timeout)).returncode != 0:
            assert time.monotonic() < deadline, f"after {timeout:g} s, {describe(script, done)}"
            time.sleep(pause)
            pause = min(2 * pause, 2)
        return done.stdout

    def write(self, path: str, text: str) -> None:
        directory, file = shlex.quote(os.path.dirname(path) or "."), shlex.quote(path)
        self.output(f"mkdir -p {directory}; cat > {file}", text)


def describe(script: str, done: CompletedProcess[str]) -> str:
    return f"exit code {done.returncode} of: {script}\n{done.stdout}{done.stderr}"
