"""Starts child processes so that they cannot outlive the benchmark."""

import os
import subprocess
from collections.abc import Sequence
from typing import IO


def spawn(command: Sequence[str], output: int | IO[bytes]) -> subprocess.Popen[str]:
    """The kernel kills the child if this process dies, even by SIGKILL."""
    return subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", *command],
        stdin=subprocess.DEVNULL,
        stdout=output,
        stderr=output,
        text=True,
        # Such variables would name other brokers, or change settings that the report lists.
        env={k: v for k, v in os.environ.items() if not k.startswith(("SORDINI_", "KAFKA_"))},
        # The terminal's `fg` must not resume a paused broker.
        start_new_session=True,
    )
