"""Progress messages, waits and checks."""

import time
from collections.abc import Callable

# Seconds for any one condition.
PATIENCE = 240
_began = time.monotonic()


class CheckError(Exception):
    """Something is not as a user would expect it."""


def say(text: str) -> None:
    print(f"{time.monotonic() - _began:5.0f} s  {text}", flush=True)


def expect(is_true: object, otherwise: str) -> None:
    if not is_true:
        raise CheckError(otherwise)


def expect_equal(what: str, found: object, expected: object) -> None:
    expect(found == expected, f"{what}: expected {expected!r}, found {found!r}")


def until[T](what: str, find: Callable[[], T | None], pause: float = 0.5) -> T:
    """Returns the first true result. A check that fails in `find` is repeated too."""
    deadline, last = time.monotonic() + PATIENCE, ""
    while time.monotonic() < deadline:
        try:
            if found := find():
                return found
        except CheckError as error:
            last = f" ({error})"
        time.sleep(pause)
    raise TimeoutError(f"timed out waiting until {what}{last}")


def eventually(what: str, check: Callable[[], None]) -> None:
    def passes() -> bool:
        check()
        return True

    until(what, passes, pause=2)
