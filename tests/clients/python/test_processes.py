"""The server's life: one per runner process, on free ports, and never longer than its runner."""

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest


def is_running(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(") ", 1)[1][0] != "Z"
    except OSError:
        return False


def wait_for_exit(pid: int) -> None:
    deadline = time.monotonic() + 60
    while is_running(pid):
        assert time.monotonic() < deadline, f"process {pid} was left behind"
        time.sleep(0.01)


@pytest.mark.parametrize("forks", [False, True])
def test_sigkill_leaves_no_server(pytester: pytest.Pytester, forks: bool) -> None:
    # A forked child keeps the server's stdin open.
    test = pytester.makepyfile(f"""
        import os, sys
        from sordini import _server

        def test_it(sordini):
            sordini("orders:1")
            if not {forks} or os.fork():
                print("server", _server._server._process.pid, flush=True)
            sys.stdin.read()
            os._exit(0)
    """)
    command = [sys.executable, "-m", "pytest", "-qs", test]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as runner:
        server = int(next(line for line in runner.stdout if b"server" in line).split()[-1])
        assert is_running(server)
        os.kill(runner.pid, signal.SIGKILL)
        runner.wait()
        wait_for_exit(server)


def test_parallel_workers_have_their_own_servers(pytester: pytest.Pytester) -> None:
    pytester.makefile(".toml", faults='[[fault]]\nmatch = {api = "ApiVersions"}\ndo = "disconnect"')
    pytester.makepyfile("""
        import pathlib, time, pytest
        from requests_by_hand import api_versions
        from sordini import _server

        @pytest.mark.parametrize("name", ["passes", "fails"])
        def test_it(sordini, name):
            broker = sordini("orders:1")
            broker.produce("orders", name)
            pathlib.Path(f"{_server._server._process.pid}.server").write_text(broker.bootstrap)
            deadline = time.monotonic() + 60
            while len(list(pathlib.Path().glob("*.server"))) < 2:
                assert time.monotonic() < deadline
                time.sleep(0.01)
            assert [record.value for record in broker.records("orders")] == [name]
            assert api_versions(broker.bootstrap) == (name == "fails")
    """)
    result = pytester.runpytest_subprocess("-n2", "--sordini-faults=faults.toml")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["Replay: *fails*", "*= Sordini =*", "*test_it?passes?*"])
    result.stdout.no_fnmatch_line("*test_it?passes?*test_it?passes?*")
    servers = {int(file.stem): file.read_text() for file in pytester.path.glob("*.server")}
    assert len(set(servers.values())) == 2
    for server in servers:
        wait_for_exit(server)


def test_threads_share_a_server_that_outlives_them_and_is_replaced_if_it_dies() -> None:
    program = """
from concurrent.futures import ThreadPoolExecutor
from sordini import Broker, _server

with ThreadPoolExecutor(4) as pool:
    brokers = list(pool.map(Broker, ["orders:1"] * 4))
assert len({broker.bootstrap for broker in brokers}) == 4
assert len({broker.url.rsplit("/", 1)[0] for broker in brokers}) == 1
assert all(broker.records("orders") == [] for broker in brokers)
_server._server._process.kill()
_server._server._process.wait()
Broker().on_restart(print)
print(_server._server._process.pid)
"""
    assert not is_running(int(subprocess.check_output([sys.executable, "-c", program], timeout=60)))


@pytest.mark.parametrize(
    ("binary", "message"),
    [("", "has no binary"), ("/missing", "not an executable file"), ("/bin/true", "did not start")],
)
def test_a_wrong_binary_is_explained(binary: str, message: str) -> None:
    command = [sys.executable, "-c", "import sordini; sordini.Broker()"]
    done = subprocess.run(command, env=os.environ | {"SORDINI_BINARY": binary}, capture_output=True)
    assert message in done.stderr.decode()
