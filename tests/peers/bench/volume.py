"""A cloud volume: ext4 on a loop device, whose requests volume.c limits and delays.

The limits apply below the file system, so they count write-back and ext4's journal for any broker.
A cgroup of version 1 would count neither, and no cgroup adds latency.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from .children import spawn
from .errors import BenchError
from .workloads import MIB

OPERATIONS, BYTES_PER_SECOND, LATENCY = 3000, 125 * MIB, 0.001
SIZE = 64 << 30  # only the used part takes memory
DESCRIPTION = (
    f"ext4 on an emulated volume for each node: {OPERATIONS:,} operations and "
    f"{BYTES_PER_SECOND // MIB} MiB a second, {LATENCY * 1e3:g} ms for a durable write"
)
NEEDS = "--cloud needs root, /dev/fuse, loop devices, e2fsprogs, cc, pkg-config and libfuse3-dev"


def call(*command: str | Path) -> str:
    try:
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()
    except FileNotFoundError as error:
        raise BenchError(f"{command[0]} is not on the PATH; {NEEDS}") from error
    except subprocess.CalledProcessError as error:
        raise BenchError(f"{command[0]} failed: {error.stderr.strip()}; {NEEDS}") from error


@contextmanager
def mounted(directory: Path) -> Iterator[None]:
    """Mounts a new volume, and creates the directory if necessary."""
    if os.geteuid() != 0:
        raise BenchError(NEEDS)
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(TemporaryDirectory(dir=directory.parent)))
        program, image = scratch / "volume", scratch / "image"
        flags = call("pkg-config", "--cflags", "--libs", "fuse3").split()
        source = Path(__file__).with_suffix(".c")
        call("cc", "-O2", "-std=gnu2x", "-o", program, source, "-lm", *flags)
        image.touch()
        words = [program, image, SIZE, OPERATIONS, BYTES_PER_SECOND, LATENCY]
        server = stack.enter_context(spawn([*map(str, words)], subprocess.PIPE))
        stack.callback(server.terminate)
        if not server.stdout or server.stdout.readline() != "ready\n":
            raise BenchError(f"{server.communicate()[1].strip()}; {NEEDS}")
        stack.callback(call, "umount", "--lazy", image)
        device = call("losetup", "--find", "--show", "--direct-io=on", "--sector-size=4096", image)
        try:
            # Lazy initialization would use the volume during the measurements.
            call("mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", device)
            directory.mkdir(exist_ok=True)
            call("mount", "-o", "discard", device, directory)
        finally:
            call("losetup", "--detach", device)  # takes effect when it is unmounted
        stack.callback(call, "umount", directory)
        (directory / "lost+found").rmdir()  # Kafka refuses it
        yield
