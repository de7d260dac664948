"""Runs commands, and waits for conditions."""

import subprocess
import time
from collections.abc import Callable

from ..children import spawn
from ..errors import BenchError

PATIENCE_SECONDS = 60


def output(*command: str) -> str:
    child = spawn(command, subprocess.PIPE)
    printed, errors = child.communicate()
    if child.returncode:
        raise BenchError(f"{' '.join(command[:3])} has failed: {errors.strip()}")
    return printed


def until(what: str, holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not holds():
        if time.monotonic() > deadline:
            raise BenchError(f"waited {PATIENCE_SECONDS} s for {what}")
        time.sleep(0.02)
