"""Makes a load long enough to include the work that Sordini defers to its checkpoints."""

from collections.abc import Callable
from dataclasses import dataclass

from .results import Sample

CHECKPOINTS = 2
SECONDS_MAX = 600.0


@dataclass
class Length:
    """Shared by the turns of one load, so that later ones need no trial."""

    seconds: float

    def measure(self, take: Callable[[float], Sample]) -> Sample:
        while True:
            sample = take(self.seconds)
            is_steady = sample.values.get("checkpoints", CHECKPOINTS) >= CHECKPOINTS
            if is_steady or self.seconds >= SECONDS_MAX:
                return Sample(sample.values | {"seconds": self.seconds}, sample.raw)
            self.seconds = min(2 * self.seconds, SECONDS_MAX)
