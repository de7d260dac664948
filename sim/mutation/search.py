"""Looks for a seed that fails with a mutant, among the seeds that reach it."""

import random
from collections.abc import Callable
from dataclasses import dataclass

from runs import Run


@dataclass
class Search:
    """The state of the search for one mutant."""

    mutant: int
    # The baseline of the seeds that are left, the next one last.
    left: list[Run]
    runs: int = 0
    changed: int = 0
    cpu_s: float = 0
    failure: Run | None = None

    @staticmethod
    def begin(mutant: int, baseline: list[Run]) -> Search:
        """Cheap seeds tend to come first. The very cheapest alone would all be alike."""
        left = [run for run in baseline if mutant in run.generated and not run.check]
        left.sort(
            key=lambda run: -(run.cpu_s + 0.01) * random.Random(f"{mutant} {run.seed}").random()
        )
        return Search(mutant, left)

    def advance(self, execute: Callable[[int, int], Run], budget_s: float) -> None:
        """Goes on until it has used so much CPU time in all."""
        while self.left and not self.failure and self.cpu_s < budget_s:
            base = self.left.pop()
            run = execute(base.seed, self.mutant)
            self.runs += 1
            self.changed += run.trace != base.trace
            self.cpu_s += run.cpu_s
            self.failure = run if run.check else None

    def verdict(self) -> tuple[str, str]:
        """The verdict, and its details."""
        if self.failure:
            return "found", f"{self.failure.check}, seed {self.failure.seed}, {self.cpu_s:.1f} s"
        if not self.runs and not self.left:
            return "not reached", ""
        return "survived", f"changed {self.changed} of {self.runs} runs"
