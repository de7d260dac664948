"""The progress bar, or one line per measurement where there is no terminal."""

import sys
import time

from tqdm import tqdm


class Progress:
    """Estimates the remaining time from the planned duration of the steps."""

    def __init__(self, planned: float) -> None:
        self.started = self.step_started = time.monotonic()
        self.later, self.step = planned, 0.0
        self.title = ""
        layout = "{percentage:3.0f}%|{bar:20}| {desc}"
        self.bar = tqdm(total=1, bar_format=layout, disable=None, leave=False, dynamic_ncols=True)

    def begin(self, planned: float) -> None:
        self.later, self.step = self.later - planned, planned
        self.step_started = time.monotonic()

    def remaining(self) -> float:
        return max(0.0, self.later) + max(0.0, self.step - (time.monotonic() - self.step_started))

    def status(self) -> str:
        elapsed = tqdm.format_interval(time.monotonic() - self.started)
        return f"{elapsed}, about {tqdm.format_interval(self.remaining())} left: {self.title}"

    def announce(self, title: str) -> None:
        self.title = title
        if self.bar.disable:
            self.write(self.status())
        self.refresh()

    def refresh(self) -> None:
        elapsed = time.monotonic() - self.started
        self.bar.n = elapsed / (elapsed + self.remaining())
        self.bar.set_description_str(self.status())

    def write(self, line: str) -> None:
        tqdm.write(line, file=sys.stderr)

    def close(self) -> None:
        self.bar.close()
