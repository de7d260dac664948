"""The parts that start no process: `python3 -m unittest bench.test_report`."""

import tempfile
import unittest
from pathlib import Path

from . import tables, targets, tool_output
from .errors import BenchError
from .flatness import Repeats, is_flat
from .paced.figures import Waits, figures
from .results import (
    BARE,
    FEW_IDLE,
    FIRST_COPY,
    INLINE,
    JAVA,
    JAVA_CONSUMER,
    KAFKA,
    MANY_IDLE,
    MIRROR_MAKER,
    OWN_CONSUMER,
    PRODUCERS,
    SORDINI,
    THREADED,
    Measurement,
    Results,
    Sample,
    median_of,
    spread_title,
)
from .steady import Length
from .workloads import MEDIUM, SINGLE, SMALL, Load


class FlatnessTest(unittest.TestCase):
    def test_a_steady_rate_is_flat_despite_one_outlier(self) -> None:
        self.assertTrue(is_flat([10, 100, 101, 99, 60, 102, 100], [0] * 7))

    def test_a_rising_or_falling_rate_is_not(self) -> None:
        rates = [100, 103, 106, 109, 112, 115]
        self.assertFalse(is_flat(rates, [0] * 6))
        self.assertFalse(is_flat(rates[::-1], [0] * 6))

    def test_a_plateau_with_busy_compilers_is_not(self) -> None:
        self.assertFalse(is_flat([100] * 6, [0.5] * 6))

    def test_too_few_windows_are_not(self) -> None:
        self.assertFalse(is_flat([100] * 5, [0] * 5))

    def test_a_turn_with_busy_compilers_is_repeated_within_limits(self) -> None:
        def kept(seconds: float, *cores: float) -> float:
            samples = (Sample({"compiler_cores": one}) for one in cores)
            return Repeats(seconds).measure(lambda: next(samples)).values["compiler_cores"]

        self.assertEqual(kept(1e9, 0.5, 0.05, 0), 0.05)
        self.assertEqual(kept(1e9, 0.5, 0.4, 0.3, 0), 0.3)
        self.assertEqual(kept(0, 0.5, 0), 0.5)


class ReportTest(unittest.TestCase):
    def setUp(self) -> None:
        self.results = Results(is_complete=True)
        self.results.measurements.append(
            Measurement("warm-up", 1, "plaintext", KAFKA, {"is_flat": True})
        )

    def add(self, part: str, load: Load, broker: str, nodes: int = 1, **values: float) -> None:
        self.results.measurements.append(Measurement(part, nodes, load.title, broker, values))

    def target(self, words: str) -> tuple[float | None, str]:
        (target,) = [one for one in targets.evaluate(self.results) if words in one.measure]
        return target.ratio, target.verdict

    def test_rounds_are_reduced_to_their_median_and_range(self) -> None:
        for rate in (10, 300, 900):
            self.add("loads", SMALL, SORDINI, requests_per_second=rate)
        self.add("loads", SMALL, KAFKA, requests_per_second=200)
        self.assertIn("| 64 x 4 KiB | 1.50 | | | | | |", tables.report(self.results))
        self.assertIn("| 300 (10 to 900) |", tables.report(self.results))

    def test_a_load_is_extended_until_it_spans_two_checkpoints(self) -> None:
        length = Length(10)
        sample = length.measure(lambda seconds: Sample({"checkpoints": seconds // 15}))
        self.assertEqual(sample.values, {"checkpoints": 2, "seconds": 40})
        self.assertEqual(length.measure(lambda _: Sample({})).values, {"seconds": 40})

    def test_three_replicas_share_a_disk_but_no_cloud_volume(self) -> None:
        self.add("loads", MEDIUM, SORDINI, 3, bytes_per_second=900)
        self.add(BARE, MEDIUM, "", 3, bytes_per_second=3000)
        self.assertEqual(self.target("100 KB, three nodes: rate / bare"), (0.9, "met"))
        self.results.is_cloud = True
        self.assertEqual(self.target("100 KB, three nodes: rate / bare"), (0.3, "missed"))

    def test_a_first_copy_is_compared_with_its_bottleneck(self) -> None:
        def add(case: str, **values: float) -> None:
            self.results.measurements.append(Measurement("mirror", 1, case, "", values))

        add(FIRST_COPY, bytes_per_second=400, cpu_per_gb=1)
        add(PRODUCERS, bytes_per_second=1000)
        self.assertEqual(self.target("copy, one node: rate"), (None, "not measured"))
        add(JAVA_CONSUMER, bytes_per_second=500)
        self.assertEqual(self.target("copy, one node: rate"), (0.8, "met"))
        add(OWN_CONSUMER, bytes_per_second=2000)
        self.assertEqual(self.target("copy, one node: rate"), (0.4, "missed"))
        add(MIRROR_MAKER, cpu_per_gb=4)
        self.assertEqual(self.target("copy, one node: CPU"), (0.25, "met"))

    def test_one_request_in_flight_is_compared_with_a_sync_and_an_exchange(self) -> None:
        self.add(BARE, SINGLE, "", sync_us=80, exchange_us=20)
        self.add("loads", SINGLE, SORDINI, p50_us=131)
        self.assertEqual(self.target("one in flight: p50"), (1.31, "missed"))

    def test_a_syncing_kafka_is_compared_with_the_sustained_load(self) -> None:
        self.add("loads", SMALL, SORDINI, requests_per_second=300)
        self.add("synced", SMALL, KAFKA, requests_per_second=50)
        self.assertIn("| 64 x 4 KiB | | | | | 6.00 | |", tables.report(self.results))

    def test_a_saturated_machine_gives_a_rate_but_no_latency(self) -> None:
        self.add("fixed", SMALL, SORDINI, p99_us=300, busy_share=0.5)
        self.add("fixed", SMALL, KAFKA, requests_per_second=555, p99_us=777, busy_share=0.95)
        self.assertEqual(self.target("requests/s, one"), (None, "undecided: Kafka was saturated"))
        self.assertIn("| Kafka | 555 | | saturated |", tables.report(self.results))

    def test_threaded_is_divided_by_inline(self) -> None:
        self.add("threads", SMALL, INLINE, machine_us=20)
        self.add("threads", SMALL, THREADED, machine_us=5)
        self.assertEqual(self.target("machine thread"), (0.25, "met"))

    def test_many_partitions_are_divided_by_few(self) -> None:
        for partitions, p99, cpu in ((30, 10, 100), (3000, 50, 200)):
            values: dict[str, float] = {"partitions": partitions, "p99_us": p99, "cpu_us": cpu}
            case = spread_title(JAVA, partitions > 30)
            self.results.measurements.append(Measurement("partitions", 3, case, SORDINI, values))
        self.assertEqual(self.target("Java, 3,000 partitions / 30: p99"), (5, "met"))
        self.assertEqual(self.target("Java, 3,000 partitions / 30: CPU"), (2, "missed"))
        self.assertIn("| Java, many partitions | Sordini | 3,000 |", tables.report(self.results))

    def test_one_pause_does_not_decide_repeated_runs(self) -> None:
        runs = [Sample({"p99_us": p99}, p99) for p99 in (300, 90_000, 320, 310, 290)]
        self.assertEqual(median_of(runs), Sample({"p99_us": 310}, [300, 90_000, 320, 310, 290]))

    def test_a_kafka_that_is_cold_or_compiles_again_is_not_reported(self) -> None:
        for nodes, title, compiling in ((3, "three nodes", 0), (1, "one node", 0.5)):
            self.add("loads", SMALL, SORDINI, nodes, cpu_us=100)
            self.add("loads", SMALL, KAFKA, nodes, cpu_us=777, compiler_cores=compiling)
            verdict = (None, "undecided: Kafka was not warm")
            self.assertEqual(self.target(f"4 KiB, {title}: CPU"), verdict)
        self.assertNotIn("777", tables.report(self.results))

    def test_a_failed_turn_is_reported_and_has_no_figure(self) -> None:
        self.results.measurements.append(Measurement("loads", 1, SMALL.title, KAFKA, error="died"))
        self.add("loads", SMALL, SORDINI, cpu_us=300)
        self.assertEqual(self.target("4 KiB, one node: CPU"), (None, "not measured"))
        self.assertIn("64 x 4 KiB, Kafka: died", tables.report(self.results))

    def test_each_cluster_size_lists_its_rates_in_order(self) -> None:
        for nodes, rate in ((1, 2), (3, 1), (3, 2)):
            one = Measurement("rates", nodes, f"{rate}/s", SORDINI, {"requests_per_second": rate})
            self.results.measurements.append(one)
        report = tables.report(self.results)
        self.assertLess(report.index("| 3 | 1/s"), report.index("| 3 | 2/s"))

    def test_a_saturated_load_has_no_latency(self) -> None:
        for name in (FEW_IDLE, MANY_IDLE):
            self.add("idle", SMALL, name, offered=100, requests_per_second=50, p99_us=777)
        self.assertEqual(self.target("idle"), (None, "undecided: the baseline is saturated"))
        self.assertNotIn("777", tables.report(self.results))

    def test_a_saved_run_keeps_its_warnings(self) -> None:
        self.results.invalid, self.results.is_complete = "busy", False
        self.add("warm-up", SMALL, KAFKA, is_flat=False)
        self.add("loads", SMALL, KAFKA, other_cores=1)
        with tempfile.TemporaryDirectory() as directory:
            file = Path(directory, "results.json")
            self.results.save(file)
            report = tables.report(Results.load(file))
        for warning in ("Not valid", "Incomplete", "Never flat", "Disturbed"):
            self.assertIn(f"**{warning}:**", report)


class PacedTest(unittest.TestCase):
    def test_the_lead_in_does_not_count(self) -> None:
        values = figures(Waits([900, 900, 10, 30], [[950, 950, 70, 50]], 2, 1, patience=5))
        self.assertEqual((values["longest_us"], values["read_p50_us"]), (30, 50))
        self.assertEqual((values["records_per_second"], values["unfinished"]), (2, 0))

    def test_an_unfinished_record_waits_until_the_end(self) -> None:
        values = figures(Waits([10, 10, -1, 10], [[20, 20, -1, -1]], 2, 0, patience=5))
        self.assertEqual((values["longest_us"], values["unfinished"]), (5.5e6, 2))
        self.assertEqual(values["records_per_second"], 1.5)


class ToolOutputTest(unittest.TestCase):
    def test_the_producers_summary_is_read_and_not_its_progress(self) -> None:
        output = (
            "5 records sent, 1.0 records/sec (0.01 MB/sec), 1.0 ms avg latency, 2.0 ms max.\n"
            "90 records sent, 35.5 records/sec (0.03 MB/sec), 6.15 ms avg latency, "
            "20.00 ms max latency, 6 ms 50th, 7 ms 95th, 8 ms 99th, 9 ms 99.9th.\n"
        )
        figures = {"produced_per_second": 35.5, "producer_p50_us": 6000, "producer_p99_us": 8000}
        self.assertEqual(tool_output.producer(output, 90), figures)
        self.assertRaises(BenchError, tool_output.producer, output, 91)

    def test_the_consumers_rate_excludes_the_rebalance(self) -> None:
        output = "2000-01-01 00:00:00:000, 2000-01-01 00:00:04:000, 1.0, 0.25, 800, 200.0, 3000, "
        output += "1000, 1.0, 800.0\n"
        self.assertEqual(tool_output.consumer(output, 800), {"consumed_per_second": 800})
        self.assertRaises(BenchError, tool_output.consumer, output, 801)

    def test_the_share_consumers_rate_precedes_their_count(self) -> None:
        output = "2000-01-01 00:00:00:000, 2000-01-01 00:00:04:000, 1.0, 0.25, 200.0, 800, 4000\n"
        self.assertEqual(tool_output.share_consumer(output, 800), {"consumed_per_second": 200})
        self.assertRaises(BenchError, tool_output.share_consumer, output, 801)

    def test_output_without_a_summary_is_an_error(self) -> None:
        self.assertRaises(BenchError, tool_output.end_to_end, "0\t413.4\n")
