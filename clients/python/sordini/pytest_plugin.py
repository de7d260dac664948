"""The pytest plugin: the fixture `sordini`, and the options that explore faults."""

import contextlib
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

from . import Broker, Factory, Refused, RestartFailed, _output
from ._exploration import Exploration

_SPEC = pytest.StashKey[dict[str, object]]()
_EXPLORATION = pytest.StashKey[Exploration]()
_BROKERS = pytest.StashKey["_Brokers"]()
# The server's limit for a request.
_FAULTS_BYTES = 1 << 20


class _Broker(Broker):
    """Keeps its report and timeline if the test deletes it, as the test may still fail."""

    _history: tuple[str, str] | None = None

    def history(self) -> tuple[str, str]:
        return self._history or (self.report()["text"], self.timeline())

    def end(self) -> None:
        with contextlib.suppress(Refused, OSError):
            self._history = self.history()
        super().end()


class _Brokers:
    """The brokers of one run of a test."""

    def __init__(self, exploration: Exploration | None) -> None:
        self._exploration = exploration
        self._brokers: list[_Broker] = []

    def __call__(self, *topics: str, **spec: object) -> Broker:
        if self._exploration:
            spec.setdefault("exploration", self._exploration.id())
        self._brokers.append(_Broker(*topics, api=None, **spec))
        return self._brokers[-1]

    def end_restarts(self) -> None:
        with contextlib.ExitStack() as stack:
            for broker in self._brokers:
                stack.callback(broker.end_restarts)

    def describe(self, item: pytest.Item) -> str:
        lines = []
        for number, broker in enumerate(self._brokers, 1):
            several = len(self._brokers) > 1
            if several:
                lines.append(f"Broker {number} ({broker.bootstrap}):")
            try:
                report, timeline = broker.history()
            except (Refused, OSError) as error:
                lines.append(f"No report: {error}")
                continue
            path = _output.path_for(item, f".{number}.html" if several else ".html")
            lines += [report.rstrip(), _output.save(item.config, "Timeline", path, timeline)]
        return "\n".join(lines)

    def delete(self) -> None:
        for broker in self._brokers:
            # The test has its result, and a broker that is already gone does not change it.
            with contextlib.suppress(Refused, RestartFailed, OSError):
                Broker.end(broker)


@pytest.fixture
def sordini(request: pytest.FixtureRequest) -> Iterator[Factory]:
    """Starts brokers that last until the end of the test: `sordini("orders:3:3", nodes=3)`."""
    exploration = request.config.stash.get(_EXPLORATION, None)
    if _SPEC in request.config.stash and exploration is None:
        pytest.fail(
            "this test cannot be explored: name `sordini` as an argument of the test or of a "
            "fixture instead of calling getfixturevalue(), and turn off plugins that rerun tests",
            pytrace=False,
        )
    brokers = request.config.stash[_BROKERS] = _Brokers(exploration)
    yield brokers
    # The brokers are deleted later, so that a failure in any teardown has their report.
    brokers.end_restarts()


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("sordini", "fault exploration for tests with the fixture `sordini`")
    group.addoption(
        "--sordini-seeds",
        type=int,
        metavar="N",
        help="Run each test with the faults of N seeds, and shrink the first failure",
    )
    group.addoption(
        "--sordini-seed",
        type=int,
        metavar="S",
        help="Run each test with the faults of seed S; with --sordini-seeds, the first seed",
    )
    group.addoption(
        "--sordini-keep-going",
        action="store_true",
        help="Go on through all seeds, and list each distinct failure with its own faults",
    )
    group.addoption(
        "--sordini-transient-only",
        action="store_true",
        help="Draw only faults that clients retry, so that no delivery fails for good",
    )
    group.addoption(
        "--sordini-faults",
        type=Path,
        metavar="FILE",
        help="Run each test once with the faults in this file",
    )
    group.addoption(
        "--sordini-output",
        type=Path,
        metavar="DIR",
        help="Where failing tests save timelines and faults (default: ROOTDIR/sordini-failures)",
    )


def pytest_configure(config: pytest.Config) -> None:
    seeds, seed, faults = (config.getoption(f"sordini_{n}") for n in ("seeds", "seed", "faults"))
    flags = [n for n in ("keep_going", "transient_only") if config.getoption(f"sordini_{n}")]
    spec: dict[str, object]
    if flags and seeds is None and seed is None:
        option = f"--sordini-{flags[0].replace('_', '-')}"
        raise pytest.UsageError(f"{option} needs --sordini-seeds or --sordini-seed")
    if seeds is not None and seeds < 1:
        raise pytest.UsageError("--sordini-seeds must be at least 1")
    if seed is not None and seed < 0:
        raise pytest.UsageError("--sordini-seed must not be negative")
    if faults is not None:
        if seeds is not None or seed is not None:
            raise pytest.UsageError("--sordini-faults cannot be combined with seeds")
        spec = {"faults": _read_faults(config.invocation_params.dir / faults)}
    elif seeds is not None:
        spec = {"seeds": seeds, "first": seed}
    elif seed is not None:
        spec = {"seed": seed}
    else:
        return
    config.stash[_SPEC] = spec | dict.fromkeys(flags, True)
    config.pluginmanager.register(_Explorer(config), "sordini-explorer")


def _read_faults(path: Path) -> str:
    try:
        with path.open(encoding="utf-8") as file:
            text = file.read(_FAULTS_BYTES + 1)
    except (OSError, UnicodeError) as error:
        raise pytest.UsageError(f"--sordini-faults: cannot read {path}: {error}") from None
    if len(text) > _FAULTS_BYTES:
        raise pytest.UsageError(f"--sordini-faults: {path} is larger than 1 MiB")
    return text


class _Explorer:
    """The hooks that exist only under exploration."""

    def __init__(self, config: pytest.Config) -> None:
        self._stash = config.stash
        self._summaries: list[str] = []
        self._explored = False

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_protocol(
        self, item: pytest.Item, nextitem: pytest.Item | None
    ) -> bool | None:
        if "sordini" not in getattr(item, "fixturenames", ()):
            return None
        exploration = self._stash[_EXPLORATION] = Exploration(item, self._stash[_SPEC])
        try:
            exploration.run(nextitem)
        finally:
            del self._stash[_EXPLORATION]
        return True

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if exploration := self._stash.get(_EXPLORATION, None):
            exploration.logged.append(report)
        self._explored |= hasattr(report, "sordini_summary")
        if summary := getattr(report, "sordini_summary", None):
            self._summaries.append(summary)

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        nothing = "Nothing was explored: no test started a broker with the fixture `sordini`."
        if lines := self._summaries if self._explored else [nothing]:
            terminalreporter.section("Sordini")
            terminalreporter.write_line("\n".join(lines))


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Keeps callbacks from restarting an application that its fixture is tearing down."""
    __tracebackhide__ = True
    try:
        return (yield)
    finally:
        if brokers := item.config.stash.get(_BROKERS, None):
            brokers.end_restarts()


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    stash = item.config.stash
    if brokers := stash.get(_BROKERS, None):
        if report.failed and _EXPLORATION not in stash and (text := brokers.describe(item)):
            _output.attach(report, text)
        if report.when == "teardown":
            del stash[_BROKERS]
            brokers.delete()
    return report


def pytest_unconfigure(config: pytest.Config) -> None:
    """Deletes the brokers of an interrupted test."""
    if brokers := config.stash.get(_BROKERS, None):
        brokers.delete()
