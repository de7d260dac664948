"""When a JVM counts as warm."""

import statistics
from collections.abc import Sequence

WINDOWS = 3
TOLERANCE = 0.05
COMPILING_CORES = 0.1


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
