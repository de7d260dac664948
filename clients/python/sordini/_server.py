"""Finds the binary, and runs one `sordini test --attached` for this process."""

import atexit
import importlib.metadata
import json
import os
import selectors
import subprocess
import threading
from pathlib import Path

_START_SECONDS = 60
_EXIT_SECONDS = 5


def binary() -> Path:
    """The `sordini` program: `SORDINI_BINARY`, or else the one installed with this package."""
    if named := os.environ.get("SORDINI_BINARY"):
        if not (os.path.isfile(named) and os.access(named, os.X_OK)):
            raise FileNotFoundError(f"SORDINI_BINARY is {named}, which is not an executable file")
        return Path(named).absolute()
    site = Path(__file__).parent.parent
    # `pip install --target` moves scripts here, and leaves wrong paths in the list of files.
    candidates = [site / "bin" / "sordini"]
    for distribution in importlib.metadata.distributions(name="sordini", path=[str(site)]):
        files = distribution.files or []
        candidates += [Path(file.locate()) for file in files if file.name == "sordini"]
    for candidate in candidates:
        if candidate.is_file():
            return candidate.resolve()
    raise FileNotFoundError(
        "this copy of the sordini package has no binary; install the wheel, or set SORDINI_BINARY"
    )


class _Server:
    def __init__(self) -> None:
        self._owner = os.getpid()
        # The server exits when its stdin closes. In its own session it does not see Ctrl-C, so
        # that the teardown of an interrupted test still has its brokers.
        self._process = subprocess.Popen(
            [binary(), "test", "--attached"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
        )
        try:
            self.api = self._read_address()
        except BaseException:
            self.close()
            raise
        atexit.register(self.close)

    def _read_address(self) -> str:
        stdout = self._process.stdout
        assert stdout
        with selectors.DefaultSelector() as selector:
            selector.register(stdout, selectors.EVENT_READ)
            line = stdout.readline(4096) if selector.select(_START_SECONDS) else b""
        try:
            return str(json.loads(line)["api"])
        except ValueError, LookupError, TypeError:
            raise RuntimeError(
                f"`{binary()} test --attached` did not start: it printed {line!r} instead of its "
                "address; see its stderr, and check that it has the version of this package"
            ) from None

    def has_exited(self) -> bool:
        # A forked child shares its parent's server, but cannot wait for it.
        return os.getpid() == self._owner and self._process.poll() is not None

    def close(self) -> None:
        if os.getpid() != self._owner:
            return
        # A forked child may hold stdin open, so closing that is not enough.
        self._process.terminate()
        try:
            self._process.wait(_EXIT_SECONDS)
        except subprocess.TimeoutExpired:
            self._process.kill()
        with self._process:  # closes the pipes and waits
            pass


_lock = threading.Lock()
_server: _Server | None = None


def api() -> str:
    """The URL of the control API: `SORDINI_TEST_API`, or else that of this process's server."""
    global _server
    if shared := os.environ.get("SORDINI_TEST_API"):
        return shared.rstrip("/")
    with _lock:
        if _server is None or _server.has_exited():
            _server = _Server()
        return _server.api
