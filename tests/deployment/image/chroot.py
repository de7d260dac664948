"""Builds the Containerfile's last stage in a directory, and runs containers of it with chroot.

run.sh has put this process into namespaces of its own, so that mounts and ports are private.
"""

import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PROGRAM, TOOLS = Path(os.environ["SORDINI"]), Path(os.environ["TOOLS"])
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
DEADLINE = 120.0


def run(*command: str | Path) -> None:
    subprocess.run(command, check=True)


def unpack_debian(root: Path) -> None:
    """Unpacks the packages, and does the part of their maintainer scripts that matters here."""
    for name in ("bin", "sbin", "lib", "lib64"):
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    for package in (TOOLS / "debian").glob("*.deb"):
        files = subprocess.check_output(["dpkg-deb", "--fsys-tarfile", package])
        subprocess.run(["tar", "-x", "--keep-directory-symlink"], cwd=root, input=files, check=True)
    for name in ("passwd", "group"):
        shutil.copy(root / f"usr/share/base-passwd/{name}.master", root / "etc" / name)
    for name, alternative in {"awk": "mawk", "nc": "nc.openbsd"}.items():
        (root / "usr/bin" / name).symlink_to(alternative)
    (root / "var/lib/dpkg/status").touch()
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n127.0.0.2 kafka\n")


class Image:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.settings: dict[str, str] = {}
        unpack_debian(root)
        stage = (ROOT / "Containerfile").read_text().replace("\\\n", "").rpartition("\nFROM ")[2]
        for line in stage.splitlines()[1:]:
            instruction, _, rest = line.partition(" ")
            if instruction == "COPY" and rest.startswith("--from=build "):
                (root / rest.split()[-1][1:]).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(PROGRAM, root / rest.split()[-1][1:])
            elif instruction == "COPY" and rest.endswith("/"):
                *sources, target = rest.split()
                (root / target[1:]).mkdir(parents=True, exist_ok=True)
                for source in sources:
                    shutil.copy(ROOT / source, root / target[1:])
            elif instruction == "COPY":
                source, target = rest.split()
                shutil.copytree(ROOT / source, root / target[1:])
            elif instruction == "RUN" and not rest.startswith("apt-get"):
                run("env", "-i", f"PATH={PATH}", "chroot", root, "sh", "-c", rest)
            else:
                self.settings[instruction] = rest


class Container:
    """A writable layer over the image. `volumes` are mounted as new named volumes are."""

    def __init__(self, image: Image, env: dict[str, str], volumes: tuple[str, ...] = ()) -> None:
        self.image, self.env = image, env
        self.home = Path(tempfile.mkdtemp(dir="/run"))
        self.root, upper, work = (self.home / name for name in ("root", "upper", "work"))
        for directory in (self.root, upper, work):
            directory.mkdir()
        layers = f"lowerdir={image.root},upperdir={upper},workdir={work}"
        run("mount", "-t", "overlay", "-o", layers, "overlay", self.root)
        run("mount", "-t", "proc", "proc", self.root / "proc")
        for device in ("dev/null", "dev/urandom"):
            (self.root / device).touch()
            run("mount", "--bind", f"/{device}", self.root / device)
        for index, path in enumerate((image.settings["VOLUME"], *volumes)):
            volume = self.home / f"volume{index}"
            run("cp", "-a", self.root / path[1:], volume)
            run("mount", "--bind", volume, self.root / path[1:])
        self.process: subprocess.Popen[bytes] | None = None

    def inside(self, command: list[str], user: str | None = None) -> list[str]:
        user = user or "{0}:{0}".format(self.image.settings["USER"])
        variables = [f"{name}={value}" for name, value in ({"PATH": PATH} | self.env).items()]
        enter = ["chroot", f"--userspec={user}", str(self.root)]
        return [*enter, "env", "-i", "-C", self.image.settings["WORKDIR"], *variables, *command]

    def start(self, *command: str, entrypoint: list[str] | None = None) -> None:
        words = [*(entrypoint or json.loads(self.image.settings["ENTRYPOINT"])), *command]
        with (self.home / "log").open("wb") as log:
            as_first_process = ["unshare", "--pid", "--fork", *self.inside(words)]
            self.process = subprocess.Popen(as_first_process, stdout=log, stderr=log)

    def kill(self) -> None:
        """Kills the first process, which ends all others before it can be waited for."""
        if self.process and self.process.poll() is None:
            pid = self.process.pid
            for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
                os.kill(int(child), 9)
            self.process.wait()

    def remove(self) -> None:
        self.kill()
        run("umount", "--recursive", self.root)
        shutil.rmtree(self.home)

    def copy(self, path: str, content: bytes, mode: int) -> None:
        partial = self.root / f"{path[1:]}.partial"
        partial.write_bytes(content)
        partial.chmod(mode)
        partial.rename(self.root / path[1:])

    def log(self) -> str:
        return (self.home / "log").read_text()

    def until(self, what: str, holds: Callable[[], object]) -> None:
        deadline = time.monotonic() + DEADLINE
        while not holds():
            assert self.process and self.process.poll() is None, f"it has ended:\n{self.log()}"
            assert time.monotonic() < deadline, f"timed out waiting for {what}:\n{self.log()}"
            time.sleep(0.1)

    def exec(self, script: str, user: str | None = None) -> subprocess.CompletedProcess[str]:
        command = self.inside(["sh", "-c", script], user)
        return subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE)

    def output(self, script: str, user: str | None = None) -> str:
        done = self.exec(script, user)
        assert done.returncode == 0, f"{script}: {done.stdout}{done.stderr}"
        return done.stdout
