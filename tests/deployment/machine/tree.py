"""Installs what machines boot from. Only this step uses the network, and it runs once.

Machines never write to the result, so any number of them can share it.
"""

import fcntl
import hashlib
import os
import re
import shutil
import stat
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
HOME = Path(os.environ.get("SORDINI_MACHINE_DIR", ROOT / "target/tools/machine")).resolve()
# The host's IDs of a machine's users. The range includes the UIDs that OpenShift assigns.
FIRST_ID, ID_COUNT = 2_000_000, 1_200_000_000

SUITE = "trixie"
DEBIAN = (
    "systemd libnss-systemd dbus procps iproute2 curl kcat python3 "
    "podman netavark aardvark-dns nftables catatonit runc "
    "containerd containernetworking-plugins iptables"
)
CONDA = (
    "kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 kubernetes-helm "
    "etcd coredns docker-compose"
)


class UnavailableError(Exception):
    """Says what this host lacks."""


def debian() -> Path:
    """The root file system. Its /base-image.tar takes the place of Debian's slim image."""
    return cached("debian", f"{SUITE} {DEBIAN} {image_packages()} {FIRST_ID}", install_debian)


def conda() -> Path:
    return cached("conda", CONDA, install_conda)


def cached(name: str, recipe: str, install: Callable[[Path], None]) -> Path:
    path = HOME / f"{name}-{hashlib.sha256(recipe.encode()).hexdigest()[:8]}"
    HOME.mkdir(parents=True, exist_ok=True)
    with path.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not path.with_suffix(".done").exists():
            print(f"installing {path}, which takes a few minutes", file=sys.stderr)
            remove(path)
            install(path)
            path.with_suffix(".done").touch()
    return path


def remove(path: Path) -> None:
    call("rm", "-rf", "--one-file-system", path)


def call(*command: str | Path) -> None:
    subprocess.run(command, check=True, stdin=subprocess.DEVNULL, stdout=sys.stderr)


def need(*programs: str) -> None:
    if missing := [name for name in programs if not shutil.which(name)]:
        raise UnavailableError(f"the test machine needs {' and '.join(missing)}")


def image_packages() -> list[str]:
    """What the Containerfile's last stage installs, which a machine cannot download."""
    text = (ROOT / "Containerfile").read_text()
    return str(re.findall(r"--no-install-recommends ([\w .+-]+)", text)[-1]).split()


def install_conda(path: Path) -> None:
    need("micromamba")
    call("micromamba", "create", "-qy", "-p", path, "-c", "conda-forge", *CONDA.split())


def install_debian(path: Path) -> None:
    need("debootstrap")
    # Mounts and daemons of the installation end with these namespaces.
    confined = ("unshare", "--mount", "--pid", "--fork", "--kill-child")
    call(*confined, "debootstrap", "--variant=minbase", SUITE, path)
    for name in ("hosts", "resolv.conf"):
        shutil.copy(f"/etc/{name}", path / "etc")
    script = (Path(__file__).parent / "guest/install.sh").read_text()
    call(*confined, "chroot", path, "bash", "-c", script, "-", " ".join(image_packages()), DEBIAN)
    shift_owners(path)


def shift_owners(path: Path) -> None:
    found = path.lstat()
    if found.st_uid >= FIRST_ID:
        return  # a hard link to a file that is done
    os.lchown(path, FIRST_ID + found.st_uid, FIRST_ID + found.st_gid)
    if stat.S_ISDIR(found.st_mode):
        for child in path.iterdir():
            shift_owners(child)
