"""Samples the nodes' resources during the faults, into samples.csv."""

import csv
import time
from pathlib import Path

from ..audit import History
from ..clients import Client
from .clusters import Standby, Tiered
from .faults import SURVIVOR
from .resources import JUDGED_MINUTES, SLACK, Sample, divide, epoch_kib, measure, table

INTERVAL = 5
ONE, ALL_NODES, STANDBY = SUBJECTS = [f"node {SURVIVOR}", "all nodes", "standby"]


def measure_all(cluster: Tiered) -> dict[int, dict[str, int]]:
    """Omits the nodes that are down."""
    measured = {}
    for node, process in cluster.running.copy().items():
        try:
            sizes = measure(process.pid, cluster.data(node))
            epochs = epoch_kib(cluster.program, cluster.data(node))
            measured[node] = sizes | {"metadata": sizes["metadata"] - epochs, "epochs": epochs}
        except OSError, LookupError:
            continue
    return measured


class Sampler(Client):
    def __init__(self, standby: Standby, history: History, file: Path) -> None:
        super().__init__("sampler", standby, history)
        self.standby, self.file = standby, file
        self.samples: list[Sample] = []

    def work(self) -> None:
        began = time.monotonic()
        with self.file.open("w", buffering=1, newline="") as file:
            writer = csv.writer(file)
            writer.writerow(Sample._fields)
            while not self.stopping.wait(INTERVAL):
                samples = self.take(round(time.monotonic() - began, 1))
                writer.writerows(samples)
                self.samples += samples

    def take(self, seconds: float) -> list[Sample]:
        nodes = measure_all(self.standby.source)
        subjects = {ONE: nodes.get(SURVIVOR, {}), STANDBY: measure_all(self.standby).get(1, {})}
        if len(nodes) == len(self.standby.source.ids):
            subjects[ALL_NODES] = {m: sum(node[m] for node in nodes.values()) for m in SLACK}
        return [Sample(seconds, s, *item) for s in subjects for item in subjects[s].items()]

    def judge(self, minutes: float) -> None:
        all_series = divide(self.samples, SUBJECTS, 60 * minutes)
        print(*table(all_series, 60 * minutes), sep="\n", flush=True)
        if minutes < JUDGED_MINUTES:
            print(f"growth does not fail a run of less than {JUDGED_MINUTES} minutes", flush=True)
            return
        for series in all_series:
            if fault := series.fault():
                self.history.violations.append(f"{series.measure} of {series.subject}: {fault}")
