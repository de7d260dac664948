"""The audit notices each kind of violation: `python3 -m unittest soak.test_audit`."""

import copy
import unittest

from .audit import COPIES, NUMBERS, PARTITIONS, History, audit


class AuditTest(unittest.TestCase):
    def setUp(self) -> None:
        self.history = history = History()
        history.sent, history.requested, history.committed = 6, {"t": 6}, {"t"}
        for number in range(history.sent):
            offset, index = divmod(number, PARTITIONS)
            history.note(history.acknowledged, (NUMBERS, index), offset, str(number))
            history.note(history.consumed, (NUMBERS, index), offset, str(number))
            history.note(history.consumed, (COPIES, index), offset, f"{number} t")
        self.logs = copy.deepcopy(history.consumed)
        history.delivered = copy.deepcopy(history.consumed)
        history.processed = {(p, offset) for p, log in self.logs.items() for offset in log}

    def test_a_correct_history_passes(self) -> None:
        self.assertEqual(list(audit(self.history, self.logs)), [])

    def test_wrong_logs_fail(self) -> None:
        for topic, log, expected in [
            (NUMBERS, {0: "0"}, "lost"),
            (NUMBERS, {0: "0", 1: "3", 2: "3"}, "duplicated"),
            (NUMBERS, {0: "0", 1: "3", 2: "6"}, "never sent"),
            (NUMBERS, {0: "3", 1: "0"}, "out of order"),
            (NUMBERS, {0: "0", 2: "3"}, "acknowledged but not"),
            (COPIES, {0: "0 t", 2: "3 t"}, "read but not"),
            (COPIES, {0: "0 t", 2: "3 t"}, "skipped"),
            (COPIES, {0: "0 t", 2: "3 t"}, "delivered but not"),
            (COPIES, {0: "0 t", 2: "3 t"}, "lost by the share group"),
            (COPIES, {0: "0 t"}, "partly visible"),
            (COPIES, {0: "0 t", 1: "3 u"}, "visible aborted"),
        ]:
            with self.subTest(expected):
                found = audit(self.history, self.logs | {(topic, 0): log})
                self.assertIn(expected, " ".join(found))

    def test_a_missing_transaction_fails(self) -> None:
        self.history.committed.add("u")
        self.assertIn("missing committed", " ".join(audit(self.history, self.logs)))

    def test_offsets_stay_within_their_bounds(self) -> None:
        history, partition = self.history, (NUMBERS, 0)
        history.advance(history.ceiling, "g", {partition: 5})
        for offset in [4, 5, 4, 6]:
            history.fetched("g", history.floor.get("g", {}), {partition: offset})
        back, ahead = history.violations
        self.assertIn("went back from 5 to 4", back)
        self.assertIn("6, which nobody committed", ahead)

    def test_a_confirmed_accept_is_final(self) -> None:
        history, place = self.history, ((NUMBERS, 0), 1)
        history.acquired(place, 1.0)
        history.confirmed(place, 2.0)
        history.acquired(place, 1.5)
        self.assertEqual(history.violations, [])
        history.acquired(place, 3.0)
        history.confirmed(place, 4.0)
        delivered, twice = history.violations
        self.assertIn("delivered after its accept", delivered)
        self.assertIn("two accepts", twice)
