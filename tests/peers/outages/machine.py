"""Faults of disks and of the network. They need root, and exist only in private namespaces."""

import ctypes
import errno
import os
import shutil
import subprocess
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

DISK_BYTES = 512 << 20
CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000


class UnavailableError(Exception):
    """This machine cannot provoke the fault."""


def run(*command: str | Path, stdin: str = "") -> str:
    return subprocess.run(command, input=stdin, text=True, check=True, capture_output=True).stdout


def attempt(*command: str | Path, stdin: str = "") -> None:
    """Runs a command that not every machine has or permits."""
    if not shutil.which(command[0]):
        raise UnavailableError(f"{command[0]} is not installed")
    try:
        run(*command, stdin=stdin)
    except subprocess.CalledProcessError as error:
        reason = error.stderr.strip().partition("\n")[0]
        raise UnavailableError(reason or f"{command[0]} failed") from error


def isolate() -> None:
    """Does for this process what `unshare -nm` does. It must not have threads yet."""
    if os.geteuid() != 0:
        raise UnavailableError("needs root")
    # A rehearsal in a child: this process could not return from a namespace without loopback.
    attempt("unshare", "-nm", "ip", "link", "set", "lo", "up")
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
        raise UnavailableError(f"unshare failed: {os.strerror(ctypes.get_errno())}")
    run("mount", "--no-mtab", "--make-rprivate", "/")
    run("ip", "link", "set", "lo", "up")


@contextmanager
def mounted(source: Path, target: Path, option: str) -> Iterator[None]:
    attempt("mount", "--no-mtab", "-o", option, source, target)
    try:
        yield
    finally:
        run("umount", "--no-mtab", "--lazy", target)


@contextmanager
def small_disk(directory: Path) -> Iterator[Path]:
    """An ext4 file system on a loop device."""
    image, disk = directory / "disk.img", directory / "disk"
    disk.mkdir()
    with image.open("wb") as file:
        file.truncate(DISK_BYTES)
    attempt("mkfs.ext4", "-q", "-m0", "-b4096", image)
    with mounted(image, disk, "loop"):
        yield disk


def check_own(disk: Path) -> None:
    if not disk.is_mount():
        raise RuntimeError(f"{disk} is not a file system of its own")


@contextmanager
def filled(disk: Path) -> Iterator[None]:
    """Another file takes all free space."""
    check_own(disk)
    ballast = disk / "ballast"
    try:
        with ballast.open("wb") as file:
            size, step = 0, DISK_BYTES
            while step >= 4096:
                try:
                    os.posix_fallocate(file.fileno(), size, step)
                    size += step
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise
                    step //= 2
        yield
    finally:
        ballast.unlink()


@contextmanager
def frozen(disk: Path) -> Iterator[None]:
    """Every write blocks."""
    check_own(disk)
    # Blocked writers cannot be killed, so the thaw must happen even if this process is killed:
    # it follows the end of a pipe.
    thaw = ["sh", "-c", 'read -r _; fsfreeze --unfreeze "$0"', str(disk)]
    with subprocess.Popen(thaw, stdin=subprocess.PIPE, start_new_session=True):
        attempt("fsfreeze", "--freeze", disk)
        yield


@contextmanager
def dropped(addresses: Iterable[str], ports: Iterable[int] = ()) -> Iterator[None]:
    """Packets from and to these vanish on arrival, so that their senders get no error."""
    rules = [f"ip {end} {address} drop" for address in addresses for end in ("saddr", "daddr")]
    rules += [f"tcp {end} {port} drop" for port in ports for end in ("sport", "dport")]
    chain = "; ".join(["type filter hook input priority 0", *rules])
    attempt("nft", "-f", "-", stdin=f"table ip outages {{ chain lost {{ {chain}; }}; }}\n")
    try:
        yield
    finally:
        run("nft", "delete", "table", "ip", "outages")


def dialled_from(pid: int, network: str) -> list[int]:
    """The local ports of the connections that a process has made into this network."""
    lines = run("ss", "-Htnp", "dst", network).splitlines()
    return [int(line.split()[3].rpartition(":")[2]) for line in lines if f"pid={pid}," in line]


def write_hosts(file: Path, addresses: Mapping[str, str]) -> None:
    """Writes in place, since a bind mount keeps showing the same inode."""
    names = {"localhost": "127.0.0.1", **addresses}
    file.write_text("".join(f"{address} {name}\n" for name, address in names.items()))
