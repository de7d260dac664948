"""A bare writer that, like a log with retention, appends to new files and deletes old ones."""

import mmap
import os
import time
from collections import deque
from contextlib import suppress
from fcntl import F_SETFL, fcntl
from pathlib import Path
from tempfile import TemporaryDirectory

from .workloads import MIB, SEGMENT_BYTES

RETAINED = 2  # files


def bytes_per_second(parent: Path, seconds: float) -> float:
    """Syncs each MiB, and writes at least one whole file."""
    files: deque[Path] = deque()
    written = 0
    # Direct I/O needs an aligned buffer.
    with TemporaryDirectory(dir=parent) as directory, mmap.mmap(-1, MIB) as block:
        block.write(os.urandom(MIB))
        since = time.monotonic()
        while not written or time.monotonic() - since < seconds:
            files.append(Path(directory, str(written)))
            with files[-1].open("wb", buffering=0) as file:
                with suppress(OSError):  # the broker also falls back to the page cache
                    fcntl(file, F_SETFL, os.O_DIRECT)
                for _ in range(SEGMENT_BYTES // MIB):
                    written += file.write(block)
                    os.fdatasync(file)
            if len(files) > RETAINED:
                files.popleft().unlink()
        return written / (time.monotonic() - since)
