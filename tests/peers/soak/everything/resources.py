"""Measures the nodes' resources, and judges whether they are flat in the second half of a run."""

import os
import re
import statistics
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import NamedTuple

# A shorter run is still warming up in its second half.
JUDGED_MINUTES = 30
# Growth must exceed this share, and the measure's slack.
GROWTH = 0.1
SLACK = {
    "memory": 4096,
    "descriptors": 10,
    "logs": 1024,
    "journal": 1024,
    "metadata": 64,
    "epochs": 64,
}
EPOCH_BYTES = 12
PARTS = 6
# The entries of a data directory that are no logs of partitions.
MEASURE_OF = {"journal": "journal", "checkpoint": "metadata", "__cluster_metadata-0": "metadata"}


class Sample(NamedTuple):
    seconds: float
    subject: str
    measure: str
    # KiB, or a number of descriptors.
    value: int


def measure(pid: int, data: Path) -> dict[str, int]:
    """Raises an OSError or a LookupError if the process has ended."""
    sizes = dict.fromkeys(("logs", "journal", "metadata"), 0)
    for directory, _, names in os.walk(data):
        kind = MEASURE_OF.get(os.path.basename(directory), "logs")
        for name in names:
            with suppress(FileNotFoundError):
                sizes[kind] += os.stat(os.path.join(directory, name)).st_size
    descriptors = len(os.listdir(f"/proc/{pid}/fd"))
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    status = dict(line.split(":", 1) for line in lines)
    # Without the program's own pages, which the kernel loads and drops at will.
    memory = int(status["RssAnon"].split()[0]) + int(status["VmSwap"].split()[0])
    return {"memory": memory, "descriptors": descriptors} | {k: v >> 10 for k, v in sizes.items()}


def epoch_kib(program: str, data: Path) -> int:
    """The size of the leader epochs in a node's checkpoints, which stay as long as their records.

    Raises an OSError or a LookupError while a checkpoint is being replaced.
    """
    files = (data / "checkpoint").iterdir()
    return sum(EPOCH_BYTES * count_epochs(program, f, f.stat().st_mtime_ns) for f in files) >> 10


@cache
def count_epochs(program: str, checkpoint: Path, _modified: int) -> int:
    dump = subprocess.run([program, "dump", checkpoint], capture_output=True, check=False).stdout
    return int(re.findall(rb"^leader epochs .*: (\d+)$", dump, re.MULTILINE)[0])


class Series(NamedTuple):
    subject: str
    measure: str
    # The values in each sixth of the run.
    parts: list[list[int]]

    def fault(self) -> str | None:
        """Compares the ends of the second half. Quartiles ignore a sawtooth and spikes."""
        first, last = self.parts[PARTS // 2], self.parts[-1]
        if min(len(first), len(last)) < 2:
            return "too few samples"
        before, after = statistics.quantiles(first)[-1], statistics.quantiles(last)[0]
        # Noise hides a slow rise from the quartiles, but not from the medians.
        medians = [statistics.median(part) for part in self.parts[PARTS // 2 - 1 :] if part]
        if min(medians[-2:]) > max(medians[:2]):
            before, after = medians[0], medians[-1]
        # The soak keeps records for ever, so epochs may grow as fast as in the first half.
        factor = (PARTS - 0.5) / (PARTS // 2 - 0.5) if self.measure == "epochs" else 1
        if after > factor * before * (1 + GROWTH) + SLACK[self.measure]:
            return f"grows from {before:.0f} to {after:.0f}"
        return None


def divide(samples: list[Sample], subjects: list[str], seconds: float) -> list[Series]:
    series = {(s, m): Series(s, m, [[] for _ in range(PARTS)]) for m in SLACK for s in subjects}
    for sample in samples:
        if sample.seconds < seconds:
            part = int(PARTS * sample.seconds / seconds)
            series[sample.subject, sample.measure].parts[part].append(sample.value)
    return list(series.values())


def table(all_series: list[Series], seconds: float) -> Iterator[str]:
    yield "medians in KiB or descriptors, in the sixth of the run that ends at each minute"
    ends = "".join(f"{seconds / 60 * part / PARTS:>9.4g}" for part in range(1, PARTS + 1))
    yield f"{'':<23}{ends}  second half"
    for series in all_series:
        cells = (f"{statistics.median(part):.0f}" if part else "-" for part in series.parts)
        row = "".join(f"{cell:>9}" for cell in cells)
        verdict = series.fault() or ("at most linear" if series.measure == "epochs" else "flat")
        yield f"{series.measure:<12}{series.subject:<11}{row}  {verdict}"
