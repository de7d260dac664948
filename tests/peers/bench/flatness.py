"""When a JVM counts as warm."""

import statistics
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from .results import Sample

WINDOWS = 3
TOLERANCE = 0.05
COMPILING_CORES = 0.1
REPEATS_MAX = 2  # of one turn


def is_flat(rates: Sequence[float], compiler_cores: Sequence[float]) -> bool:
    """The rate of the last windows equals that of those before, and the JIT has little to do.

    The rate alone is not enough: on few cores it has plateaus while the compilers are still busy.
    """
    if len(rates) < 2 * WINDOWS:
        return False
    earlier = statistics.median(rates[-2 * WINDOWS : -WINDOWS])
    later = statistics.median(rates[-WINDOWS:])
    is_compiling = statistics.mean(compiler_cores[-WINDOWS:]) > COMPILING_CORES
    return abs(later - earlier) <= TOLERANCE * earlier and not is_compiling


@dataclass
class Repeats:
    """A new kind of load makes a warm JVM compile again. Such a turn counts as more warm-up."""

    seconds: float = 0  # that are left for this

    def measure(self, take: Callable[[], Sample]) -> Sample:
        sample = take()
        for _ in range(REPEATS_MAX):
            if self.seconds <= 0 or sample.values["compiler_cores"] <= COMPILING_CORES:
                break
            since = time.monotonic()
            sample = take()
            self.seconds -= time.monotonic() - since
        return sample
