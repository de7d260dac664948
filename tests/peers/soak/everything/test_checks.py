"""The checks notice each kind of violation: `python3 -m unittest soak.everything.test_checks`."""

import os
import tempfile
import unittest
from collections.abc import Callable
from pathlib import Path

from ..audit import PARTITIONS
from .audit import ALL, PAYMENTS, TABLE, TOTALS, Entry, Logs, Written, audit
from .resources import SLACK, Sample, divide, measure, table

HOURS = 2 * 3600


class AuditTest(unittest.TestCase):
    def setUp(self) -> None:
        self.written: Written = {partition: [] for partition in ALL}
        self.logs: Logs = {partition: {} for partition in ALL}
        for index in range(PARTITIONS):
            key = str(index)
            payments = [Entry(key, f"0 {key} 5"), Entry(key, f"1 {key} 7")]
            changes = [Entry("a", "1"), Entry("b", "2"), Entry("a", "3"), Entry("b", None)]
            self.written |= {(PAYMENTS, index): payments, (TABLE, index): changes}
            self.logs[PAYMENTS, index] = dict(enumerate(payments))
            self.logs[TOTALS, index] = {0: Entry(key, "1 5"), 2: Entry(key, "2 12")}
            self.logs[TABLE, index] = {2: changes[2], 3: changes[3]}

    def test_correct_logs_pass(self) -> None:
        self.assertEqual(list(audit(self.written, self.logs)), [])
        del self.logs[TABLE, 0][3]  # a tombstone may expire
        self.assertEqual(list(audit(self.written, self.logs)), [])

    def test_wrong_logs_fail(self) -> None:
        payments, changes = self.written[PAYMENTS, 0], self.written[TABLE, 0]
        first, second = self.logs[TOTALS, 0].values()
        for topic, log, expected in [
            (PAYMENTS, {0: payments[0]}, "lost"),
            (PAYMENTS, dict(enumerate([*payments, payments[1]])), "duplicated"),
            (TOTALS, {}, "exactly once"),
            (TOTALS, {0: first}, "exactly once"),
            (TOTALS, {0: first, 1: first, 2: second}, "exactly once"),
            (TOTALS, {0: first, 1: Entry("0", "2 10")}, "exactly once"),
            (TABLE, {3: changes[3]}, "('a', '3', None)"),
            (TABLE, {0: changes[0]}, "('a', '3', '1')"),
            (TABLE, {1: changes[1], 2: changes[2]}, "('b', None, '2')"),
            (TABLE, {1: changes[2]}, "never written"),
            (TABLE, dict(enumerate(changes)), "never compacted"),
        ]:
            with self.subTest(topic=topic, log=log):
                found = audit(self.written, self.logs | {(topic, 0): log})
                self.assertIn(expected, " ".join(found))


class ResourcesTest(unittest.TestCase):
    def verdict(self, value: Callable[[int], int], name: str = "memory") -> str:
        samples = [Sample(second, "n", name, value(second)) for second in range(0, HOURS, 5)]
        [series] = (one for one in divide(samples, ["n"], HOURS) if one.measure == name)
        verdict = list(table([series], HOURS))[-1].rsplit("  ", 1)[1]
        self.assertEqual(series.fault(), verdict if "grows" in verdict else None)
        return verdict

    def test_a_warm_up_a_sawtooth_and_spikes_are_flat(self) -> None:
        self.assertEqual(self.verdict(lambda second: 30 * min(second, 3000)), "flat")
        self.assertEqual(self.verdict(lambda second: 100 * (second % 700)), "flat")
        self.assertEqual(self.verdict(lambda second: 1000 if second % 60 else second**2), "flat")

    def test_a_leak_grows(self) -> None:
        self.assertIn("grows", self.verdict(lambda second: 20_000 + 5 * second))
        self.assertIn("grows", self.verdict(lambda second: 10 * second + 20 * (second % 300)))
        self.assertIn("grows", self.verdict(lambda second: 20_000 if second < 6000 else 30_000))

    def test_noise_does_not_hide_a_slow_rise(self) -> None:
        self.assertIn("grows", self.verdict(lambda second: 9000 + 2 * second + 30 * (second % 300)))

    def test_only_leader_epochs_may_grow_with_time(self) -> None:
        self.assertEqual(self.verdict(lambda second: second // 10, "epochs"), "at most linear")
        self.assertIn("grows", self.verdict(lambda second: second // 10, "metadata"))
        self.assertIn("grows", self.verdict(lambda second: second**2 // 50_000, "epochs"))

    def test_a_series_without_samples_is_not_flat(self) -> None:
        faults = [series.fault() for series in divide([], ["n"], HOURS)]
        self.assertEqual(faults, ["too few samples"] * len(SLACK))

    @unittest.skipUnless(Path("/proc/self/status").exists(), "needs Linux")
    def test_each_measure_sees_its_resource(self) -> None:
        with tempfile.TemporaryDirectory() as name:
            data = Path(name)
            before = measure(os.getpid(), data)
            for kib, directory in enumerate(["a-0", "journal", "checkpoint"], 1):
                (data / directory).mkdir()
                (data / directory / "file").write_bytes(bytes(kib << 10))
            ballast = b"x" * (64 << 20)
            with (data / "a-0" / "file").open():
                after = measure(os.getpid(), data)
        self.assertGreater(after.pop("memory") - before["memory"], len(ballast) >> 11)
        sizes = {"logs": 1, "journal": 2, "metadata": 3}
        self.assertEqual(after, {"descriptors": before["descriptors"] + 1, **sizes})
