"""Which seeds a mutant is run on."""

import unittest

from runs import Run
from search import Search


class SearchTest(unittest.TestCase):
    def test_only_passing_seeds_that_reach_the_mutant_are_run_each_once(self) -> None:
        baseline = [Run(seed, None, 1, 0, generated=[seed % 2]) for seed in range(8)]
        baseline[1].check = "a false alarm"
        tried = []

        def execute(seed: int, _: int) -> Run:
            tried.append(seed)
            return Run(seed, "agreement" if len(tried) == 3 else None, 1, 0, trace=len(tried) - 1)

        search = Search.begin(1, baseline)
        search.advance(execute, 2)
        self.assertEqual(search.verdict(), ("survived", "changed 1 of 2 runs"))
        search.advance(execute, 100)
        self.assertEqual((search.verdict()[0], sorted(tried)), ("found", [3, 5, 7]))
        self.assertEqual(Search.begin(2, baseline).verdict()[0], "not reached")
