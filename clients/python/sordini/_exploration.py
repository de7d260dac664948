"""Reruns a pytest test for as long as the server asks, and turns the runs into one result."""

import contextlib
import shlex
import time
from typing import Any, cast

import pytest
from _pytest.runner import runtestprotocol

from . import _output, _server
from ._api import Refused, _ask

# The server limits the size of a request.
_MESSAGE_LENGTH = 4000


class Exploration:
    """The exploration of one test. It begins on the server when the test starts a broker."""

    def __init__(self, item: pytest.Item, spec: dict[str, object]) -> None:
        self._item = item
        self._spec = spec
        self._created: dict[str, Any] | None = None
        self._summary = ""
        self._progress = _output.Progress(item)
        self._properties = list(item.user_properties)
        # Reports that the current run has logged by itself, which subtests do.
        self.logged: list[pytest.TestReport] = []

    def id(self) -> object:
        """The ID with which a broker gets the faults of the current run."""
        if self._created is None:
            spec = {"name": self._item.nodeid, **self._spec}
            self._created = _ask("POST", f"{_server.api()}/v1/explorations", spec)
        return self._created["id"]

    def run(self, nextitem: pytest.Item | None) -> None:
        """Takes the place of pytest's protocol for the test."""
        item, hook = self._item, self._item.ihook
        hook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
        started = time.monotonic()
        try:
            reports = self._explore()
        finally:
            self._progress.clear()
            if self._created:
                with contextlib.suppress(Refused, OSError):
                    _ask("DELETE", self._created["url"])
        *earlier, teardown = reports
        if self._created:
            # As an attribute of a report, it reaches the controller of pytest-xdist.
            vars(earlier[0])["sordini_summary"] = self._summary
        earlier[-1].duration += time.monotonic() - started - sum(r.duration for r in reports)
        for report in earlier:
            hook.pytest_runtest_logreport(report=report)
        stopping = item.session.shouldfail or item.session.shouldstop
        wider = self._tear_down_wider_scopes(None if stopping else nextitem)
        if wider.failed and teardown.failed:
            _output.attach(teardown, wider.longreprtext)
        hook.pytest_runtest_logreport(report=teardown if teardown.failed else wider)
        hook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)

    def _explore(self) -> list[pytest.TestReport]:
        """Returns the reports of the run that stands for all: the last that failed, if any."""
        failing: list[pytest.TestReport] = []
        tolerated = 0
        while True:
            reports = self._run_once()
            failure = next(filter(_is_failure, reports + self.logged), None)
            skipped = any(report.skipped for report in reports)  # or failed as expected
            if self._created is None or (skipped and not failure and not failing):
                return reports
            result: dict[str, object] = {"passed": not failure}
            if failure:
                result |= {"message": _message(failure), "location": _location(failure)}
            try:
                answer = _ask("POST", f"{self._created['url']}/results", result)
            except (Refused, OSError) as error:
                return _fail(failing or reports, f"The exploration broke off: {error}")
            if answer.get("tolerated", 0) > tolerated:
                tolerated += 1
                for report in filter(_is_failure, reports):
                    report.outcome, report.longrepr = "passed", None
            elif failure:
                failing = reports
            if not answer["done"]:
                self._progress.show(answer["progress"])
            elif answer["passed"] and not failing:
                self._summary = answer["text"].rstrip()
                return reports
            else:
                return _fail(failing or reports, self._describe(answer))

    def _run_once(self) -> list[pytest.TestReport]:
        item = self._item
        self.logged.clear()
        item._report_sections.clear()
        item.user_properties[:] = self._properties
        if isinstance(item, pytest.Function) and item.cls:
            # Each run gets a new instance of the test's class.
            vars(item).pop("_instance", None)
            item._obj = None
        # With the parent as the next item, only function-scoped fixtures are torn down.
        return runtestprotocol(item, log=False, nextitem=cast("pytest.Item", item.parent))

    def _tear_down_wider_scopes(self, nextitem: pytest.Item | None) -> pytest.TestReport:
        item = self._item
        capture = item.config.pluginmanager.get_plugin("capturemanager")
        with capture.item_capture("teardown", item) if capture else contextlib.nullcontext():
            call = pytest.CallInfo.from_call(
                lambda: item.session._setupstate.teardown_exact(nextitem),
                when="teardown",
                reraise=(KeyboardInterrupt, pytest.exit.Exception),
            )
        return cast("pytest.TestReport", item.ihook.pytest_runtest_makereport(item=item, call=call))

    def _describe(self, answer: dict[str, Any]) -> str:
        lines = [answer["text"].rstrip(), ""]
        if len(failures := answer.get("failures", [])) < 2:
            return "\n".join(lines + self._save(answer, ""))
        for number, failure in enumerate(failures, 1):
            lines += [f"Failure {number}:", *self._save(failure, f".{number}")]
        return "\n".join(lines)

    def _save(self, answer: dict[str, Any], infix: str) -> list[str]:
        """Saves the files of one failure, and returns the lines about them."""
        item, config = self._item, self._item.config
        lines = []
        if timeline := answer.get("timeline"):
            path = _output.path_for(item, f"{infix}.html")
            lines.append(_output.save(config, "Timeline", path, timeline))
        if replayed := config.getoption("sordini_faults"):
            path = config.invocation_params.dir / replayed
        elif answer.get("faults"):
            path = _output.path_for(item, f"{infix}.toml")
            lines.append(_output.save(config, "Faults", path, answer["faults_file"]))
        else:
            return lines
        test = "::".join([_output.shown(config, item.path), *item.nodeid.split("::")[1:]])
        command = ["pytest", test, f"--sordini-faults={_output.shown(config, path)}"]
        return [*lines, f"Replay: {shlex.join(command)}"]


def _is_failure(report: pytest.TestReport) -> bool:
    # A strict xfail test may pass with some seeds; it fails only if it passes with all.
    return report.failed and not report.longreprtext.startswith("[XPASS(strict)]")


def _message(report: pytest.TestReport) -> str:
    crash = getattr(report.longrepr, "reprcrash", None)
    text = str(crash.message if crash else report.longreprtext)[:_MESSAGE_LENGTH]
    return text.encode(errors="replace").decode()  # JSON has no lone surrogates


def _location(report: pytest.TestReport) -> str | None:
    crash = getattr(report.longrepr, "reprcrash", None)
    return f"{crash.path!a}:{crash.lineno}" if crash else None


def _fail(reports: list[pytest.TestReport], text: str) -> list[pytest.TestReport]:
    report = next(filter(_is_failure, reports), reports[-2])
    report.outcome = "failed"
    vars(report).pop("wasxfail", None)
    _output.attach(report, text)
    return reports
