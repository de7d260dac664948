"""The plugin's behaviour, in nested runs of pytest."""

import json
import urllib.request
from pathlib import Path
from xml.etree import ElementTree

import pytest
from sordini import Factory

FAULTS = '[[fault]]\nmatch = { api = "ApiVersions" }\ndo = "disconnect"\n'
HEAD = """
import pytest, unittest
from requests_by_hand import api_versions

def note(text):
    with open("notes", "a") as file:
        file.write(text + " ")
"""


def run(pytester: pytest.Pytester, source: str, *args: str) -> pytest.RunResult:
    pytester.makepyfile(test_it=HEAD + source)
    pytester.makefile(".toml", faults=FAULTS)
    return pytester.runpytest_inprocess("-p", "no:cacheprovider", *args, no_reraise_ctrlc=True)


def notes(pytester: pytest.Pytester) -> list[str]:
    return (pytester.path / "notes").read_text().split()


def brokers_beside(sordini: Factory) -> int:
    """How many other brokers this process's server has."""
    url = sordini().url.rsplit("/", 1)[0]
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url) as response:
        return len(json.load(response)["brokers"]) - 1


def test_each_run_has_fresh_fixtures_and_all_yield_one_result(pytester: pytest.Pytester) -> None:
    source = """
@pytest.fixture(scope="module")
def wide():
    note("wide(")
    yield
    note(")wide")

@pytest.fixture
def app(sordini, wide, tmp_path):
    assert not list(tmp_path.iterdir())
    (tmp_path / "used").touch()
    note("app(")
    yield sordini("orders:1")
    note(")app")

def test_plain(wide):
    note("plain")

class TestIt:
    def test_explored(self, app, record_property):
        assert not vars(self)
        self.used = True
        record_property("key", "value")
        print("output of a run")
        app.calm()
        note("run")
"""
    # Since `calm` removes the faults, the runs are quick, and the verdict is that none fired.
    result = run(
        pytester, source, "--sordini-seeds=3", "--sordini-seed=4", "-v", "--junitxml=junit.xml"
    )
    assert notes(pytester) == ["wide(", "plain", *["app(", "run", ")app"] * 3, ")wide"]
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["*test_explored: seed 5 of 4 to 6", "*: seed 6 of*", "*o fault*"])
    assert result.stdout.lines.count("output of a run") == 1
    plain, explored = ElementTree.parse(pytester.path / "junit.xml").iter("testcase")
    assert len(plain) == 0
    assert len(explored.findall("properties/property")) == 1
    assert "o fault" in explored.findtext("failure", "")


def test_a_failure_is_shrunk_to_the_fault_that_causes_it(pytester: pytest.Pytester) -> None:
    # What a seed draws may change, so the exploration starts from a file instead.
    pytester.makeconftest(f"""
        from sordini import pytest_plugin

        def pytest_sessionstart(session):
            harmless = {FAULTS!r}.replace('"disconnect"', '{{ delay = "1ms" }}\\nnth = 2')
            spec = {{"faults": harmless + {FAULTS!r}, "shrink": True}}
            session.config.stash[pytest_plugin._SPEC] = spec
    """)
    source = """
def test_it(sordini):
    broker = sordini()
    answered = [api_versions(broker.bootstrap) for _ in range(2)]
    assert answered == [True, True]
"""
    result = run(pytester, source, "--sordini-seed=1", "-v")
    result.assert_outcomes(failed=1)
    saved = "sordini-failures/test_it.py-test_it.toml"
    replay = f"Replay: pytest test_it.py::test_it --sordini-faults={saved}"
    result.stdout.fnmatch_lines(["*shrinking*", "*5 of 5*", replay])
    assert (pytester.path / saved).read_text().count("[[fault]]") == 1
    result = run(pytester, source, f"--sordini-faults={saved}")
    result.stdout.fnmatch_lines(["E *assert ?False, True? == ?True, True?"])


def test_the_manuals_example_of_a_likely_bug_fails_as_it_says(pytester: pytest.Pytester) -> None:
    page = (Path(__file__).parents[3] / "docs/test-reports.md").read_text()
    result = run(pytester, page.split("```python\n")[1].split("```")[0])
    result.assert_outcomes(failed=1)
    named = "Likely bug: a failed write was never retried"
    result.stdout.fnmatch_lines(["E *assert ?'write_not_retried'? == ??", named, "*Remedy: *"])


def test_keep_going_saves_the_faults_of_each_failure(pytester: pytest.Pytester) -> None:
    pytester.makeconftest(f"""
        from sordini import pytest_plugin

        def pytest_sessionstart(session):
            faults = [{FAULTS!r}.replace("api =", "client = %r, api =" % c) for c in "ab"]
            spec = session.config.stash[pytest_plugin._SPEC]
            del spec["seed"]
            spec.update(faults="".join(faults), shrink=True)
    """)
    source = """
def test_it(sordini):
    broker = sordini()
    a, b = (api_versions(broker.bootstrap, client) for client in "ab")
    assert b
    assert a
"""
    result = run(pytester, source, "--sordini-seed=1", "--sordini-keep-going")
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["*has 2 distinct failures*", "Replay: *1.toml", "Replay: *2.toml"])
    saved = sorted((pytester.path / "sordini-failures").glob("*.toml"))
    assert [file.read_text().count('client = "a"') for file in saved] == [1, 0]


def test_a_final_error_that_reaches_the_test_is_no_failure(pytester: pytest.Pytester) -> None:
    source = """
from confluent_kafka import KafkaException, Producer

def test_it(sordini):
    errors = []
    producer = Producer({"bootstrap.servers": sordini("orders").bootstrap})
    producer.produce("orders", "a", on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    producer.close()
    if errors[0]:
        raise KafkaException(errors[0])
"""
    result = run(pytester, source, "--sordini-seed=33")
    result.assert_outcomes(passed=1)
    result.stdout.fnmatch_lines(["In 1 run, a request failed for good*"])


@pytest.mark.parametrize("options", [(), ("--sordini-faults=faults.toml",)])
def test_failures_in_every_phase_show_the_report(
    pytester: pytest.Pytester, sordini: Factory, options: tuple[str, ...]
) -> None:
    source = """
@pytest.fixture
def broker(sordini):
    broker = sordini()
    broker.fault("disconnect", api="ApiVersions", client="own")
    api_versions(broker.bootstrap)
    api_versions(broker.bootstrap, "own")
    api_versions(broker.bootstrap, "own")
    return broker

@pytest.fixture
def bad_setup(broker):
    raise KeyError("in setup")

@pytest.fixture
def bad_teardown():
    yield
    raise KeyError("in teardown")

def test_setup(bad_setup): pass

def test_teardown(bad_teardown, broker): pass

@pytest.mark.parametrize("text", ["a/b", "a b"])
def test_deleted(broker, text):
    with broker:
        raise KeyError("in call \\ud800")

def test_callback(broker):
    broker.on_restart(lambda: pytest.fail("in callback"), client="restarted")
    broker.fault("restart", api="ApiVersions", times=0)
    api_versions(broker.bootstrap, "restarted")
    api_versions(broker.bootstrap, "restarted")
"""
    result = run(pytester, source, "--junitxml=junit.xml", "--sordini-output=out", *options)
    result.assert_outcomes(passed=1, failed=3, errors=2)
    junit = ElementTree.parse(pytester.path / "junit.xml")
    texts = [problem.text for tag in ("error", "failure") for problem in junit.iter(tag)]
    causes = ["in setup", "in teardown", "in call", "in call", "in callback"]
    for text, cause in zip(texts, causes, strict=True):
        assert cause in text and "client=own" in text and "Timeline: out/test_it" in text
    assert len(list(pytester.path.glob("out/*.html"))) == 5
    assert brokers_beside(sordini) == 0


def test_skips_and_xfails_keep_their_meaning(pytester: pytest.Pytester) -> None:
    source = """
@pytest.mark.skip
def test_marked(sordini): note("marked")

def test_skips(sordini):
    sordini()
    note("skips")
    pytest.skip()

@pytest.mark.xfail(strict=True)
def test_fails_with_the_second_seed(sordini):
    sordini()
    note("xfail")
    assert open("notes").read().count("xfail") < 2

def test_starts_no_broker(sordini): note("idle")

@pytest.fixture
def broken(): note("broken"); raise KeyError

def test_setup_fails_before_any_broker(sordini, broken): pass
"""
    result = run(pytester, source, "--sordini-seeds=5")
    result.assert_outcomes(skipped=2, xfailed=1, passed=1, errors=1)
    assert notes(pytester) == ["skips", "xfail", "xfail", "idle", "broken"]
    assert not (pytester.path / "sordini-failures").exists()


def test_xfail_tests_that_pass_every_run_are_xpass(pytester: pytest.Pytester) -> None:
    source = """
@pytest.mark.parametrize("_", [pytest.param(0, marks=pytest.mark.xfail(strict=s)) for s in (0, 1)])
def test_it(sordini, _): assert not api_versions(sordini().bootstrap)
"""
    result = run(pytester, source, "--sordini-faults=faults.toml")
    result.assert_outcomes(xpassed=1, failed=1)
    result.stdout.fnmatch_lines(["*XPASS(strict)*"])


def test_unittest_cases_and_subtests_are_explored(pytester: pytest.Pytester) -> None:
    source = """
class TestOld(unittest.TestCase):
    @pytest.fixture(autouse=True)
    def broker(self, sordini): sordini()
    def setUp(self): note("setUp")
    def test_it(self): self.assertLess(open("notes").read().count("setUp"), 3)

def test_subtests(sordini, subtests):
    sordini()
    note("subtests")
    with subtests.test():
        assert False
"""
    result = run(pytester, source, "--sordini-seeds=5")
    assert notes(pytester) == ["setUp"] * 3 + ["subtests"]
    result.stdout.fnmatch_lines(["FAILED*TestOld::test_it*", "FAILED*test_subtests*"])


def test_exitfirst_stops_and_reports_errors_of_wider_fixtures(pytester: pytest.Pytester) -> None:
    source = """
@pytest.fixture(scope="session")
def wide():
    yield
    raise KeyError("in the session's teardown")

def test_first(sordini, wide): assert api_versions(sordini().bootstrap)

def test_second(sordini): pass
"""
    result = run(pytester, source, "-x", "--sordini-faults=faults.toml")
    result.assert_outcomes(failed=1, errors=1)
    result.stdout.fnmatch_lines(
        ["Replay: pytest test_it.py::test_first --sordini-faults=faults.toml"]
    )
    assert (pytester.path / "faults.toml").read_text() == FAULTS.strip()


def test_an_interrupt_ends_the_session_after_the_teardown(
    pytester: pytest.Pytester, sordini: Factory
) -> None:
    source = """
@pytest.fixture
def app(sordini):
    broker = sordini()
    yield
    broker.log()
    note("teardown")

def test_it(app):
    note("run")
    if open("notes").read().count("run") == 2:
        raise KeyboardInterrupt

def test_later(): note("later")
"""
    assert run(pytester, source, "--sordini-seeds=5").ret == pytest.ExitCode.INTERRUPTED
    assert notes(pytester) == ["run", "teardown"] * 2
    assert brokers_beside(sordini) == 0


def test_options_are_never_ignored_silently(pytester: pytest.Pytester) -> None:
    result = run(pytester, "def test_it(): pass", "--sordini-seed=1")
    result.stdout.fnmatch_lines(["Nothing was explored*"])
    result = run(
        pytester, "def test_it(request): request.getfixturevalue('sordini')", "--sordini-seed=1"
    )
    result.stdout.fnmatch_lines(["*cannot be explored*"])
    pytester.makefile(".toml", bad="[[fault]]\ndo = 'explode'")
    result = run(pytester, "def test_it(sordini): sordini()", "--sordini-faults=bad.toml")
    result.stdout.fnmatch_lines(["*Refused*", "*explode*"])
    for options, message in [
        ("--sordini-seeds=0", "at least 1"),
        ("--sordini-seed=-1", "negative"),
        ("--sordini-keep-going", "needs --sordini-seeds"),
        ("--sordini-faults=missing.toml", "cannot read"),
        ("--sordini-faults=faults.toml --sordini-seed=1", "cannot be combined"),
    ]:
        result = run(pytester, "", *options.split())
        assert result.ret == pytest.ExitCode.USAGE_ERROR
        assert message in result.stderr.str()
