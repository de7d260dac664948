"""The measurements. Each yields the rows of its results."""

import os
import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from .. import proc
from ..markdown import megabytes, memory, number, percent
from .nodes import METRIC, MIB, PARTITIONS, Nodes
from .store import PARALLEL_GETS, Store

Rows = Iterator[tuple[str, str]]


def rates(values: list[float]) -> str:
    return f"{megabytes(median(values))} MB/s ({', '.join(map(megabytes, values))})"


def peak_memory(pid: int) -> tuple[int, int]:
    return proc.peak_resident(pid), 1024 * proc.field(f"/proc/{pid}/status", "RssFile")


@dataclass
class Figures:
    options: Namespace
    scratch: Path
    store: Store
    peak: tuple[int, int] = (0, 0)  # resident bytes, and the mapped files among them

    @contextmanager
    def nodes(self, count: int, segment: int, local: int, tiered: bool = True) -> Iterator[Nodes]:
        nodes = Nodes(self.options, count, self.scratch, self.store if tiered else None)
        try:
            nodes.begin(segment, local)
            yield nodes
            if tiered:
                self.peak = max(self.peak, *map(peak_memory, nodes.pids))
        finally:
            nodes.remove()

    def producers(self) -> Rows:
        plain, tiered, shares, uploaded, plain_cpu, tiered_cpu = [], [], [], [], [], []
        cores, store = len(os.sched_getaffinity(0)), self.store.process.pid
        for _ in range(self.options.rounds):
            # The store does not sync, and its writeback must not slow down the next run.
            os.sync()
            with self.nodes(1, 16 * MIB, 32 * MIB, tiered=False) as node:
                result = node.bench("large", self.options.seconds)
                plain.append(result["bytes_per_second"])
                plain_cpu.append(result["cpu_per_gb"])
            with self.nodes(1, 16 * MIB, 32 * MIB) as node:
                since, before = time.monotonic(), proc.cpu(store)
                result = node.bench("large", self.options.seconds)
                shares.append((proc.cpu(store) - before) / (time.monotonic() - since) / cores)
                tiered.append(result["bytes_per_second"])
                tiered_cpu.append(result["cpu_per_gb"])
                uploaded.append(node.metric(f"{METRIC}copybytes_total") / result["total_bytes"])
        ratio, share = median(tiered) / median(plain), median(shares)
        yield "producers, untiered", rates(plain)
        yield "producers, tiered", rates(tiered)
        yield "uploaded by the end of the run", percent(median(uploaded))
        yield "broker's CPU seconds per GB, untiered", number(median(plain_cpu))
        yield "broker's CPU seconds per GB, tiered", number(median(tiered_cpu))
        yield f"the store's share of {cores} cores", percent(share)
        yield "tiered / untiered", number(ratio)
        yield "the same, per core that the store leaves (target: 0.9)", number(ratio / (1 - share))

    def consumers(self) -> Rows:
        bare, cold, consumed = [], [], 0
        with self.nodes(1, 16 * MIB, 0) as node:
            node.fill(self.options.history * MIB, 0)
            os.sync()
            before = node.metric(f"{METRIC}fetchbytes_total")
            for _ in range(self.options.rounds):
                bare.append(self.store.get_rate(f"{node.prefix}/topics/", self.options.seconds))
                result = node.bench("consume", self.options.seconds)
                cold.append(result["bytes_per_second"])
                consumed += result["total_bytes"]
            ranged = self.store.get_rate(f"{node.prefix}/topics/", self.options.seconds, MIB)
            fetched = node.metric(f"{METRIC}fetchbytes_total") - before
        yield f"{PARALLEL_GETS} parallel GETs", rates(bare)
        yield "the same in ranges of 1 MiB", rates([ranged])
        yield f"{PARTITIONS} cold consumers", rates(cold)
        yield "bytes from the store / bytes consumed", number(fetched / consumed)
        yield "consumers / GETs (target: 0.8)", number(median(cold) / median(bare))

    def replacement(self) -> Rows:
        unit, medians = self.options.history * MIB // 10, []
        local = max(unit // PARTITIONS // 2, MIB)
        segment = max(local // 4, MIB)
        for size in (unit, 10 * unit):
            with self.nodes(3, segment, local) as nodes:
                nodes.fill(size, PARTITIONS * (local + segment + MIB))
                os.sync()
                what = f"replacing a node: {memory(size)}, {memory(nodes.local_bytes())} local"
                times = [nodes.replace_last() for _ in range(self.options.rounds)]
            medians.append(median(times))
            yield what, f"{number(median(times))} s ({', '.join(map(number, times))})"
        yield "with ten times the history (target: at most 1.2)", number(medians[1] / medians[0])

    def memory(self) -> Rows:
        what = f"peak resident memory of a tiering node (budget: {self.options.budget} MiB)"
        yield what, memory(self.peak[0])
        yield "the program's code in that", memory(self.peak[1])
