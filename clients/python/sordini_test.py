"""A client of the control API of `sordini test`. It needs only the standard library.

A copy of this file is enough for tests against a running `sordini test`. The package `sordini`
contains the same file, and adds the binary and a pytest plugin.
"""

from __future__ import annotations

import base64
import contextlib
import ipaddress
import json
import os
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from typing import Self

API = os.environ.get("SORDINI_TEST_API", "http://127.0.0.1:9080")

# Longer than any wait that the server grants.
_REQUEST_SECONDS = 660
# How long the end of a test waits for a restart callback that is still running.
_CALLBACK_SECONDS = 60


class Refused(Exception):
    """`sordini test` rejected a request. The text is the body of its response."""

    status = 0
    """The HTTP status."""
    message = ""
    """The cause, without the JSON around it."""


class RestartFailed(Exception):
    """A restart callback raised the exception in `__cause__`, or did not return."""


def _is_local(host: str) -> bool:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host == "localhost"
    return address.is_loopback or address.is_unspecified


def _text(method: str, url: str, fields: Mapping[str, Any] | None = None) -> str:
    body = None if fields is None else json.dumps(_given(fields)).encode()
    headers = {"Content-Type": "application/json"}
    if token := os.environ.get("SORDINI_TEST_TOKEN"):
        headers["Authorization"] = f"Bearer {token}"
    local = _is_local(urllib.parse.urlsplit(url).hostname or "")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({} if local else None))
    request = urllib.request.Request(url, body, headers, method=method)
    try:
        with opener.open(request, timeout=_REQUEST_SECONDS) as response:
            return str(response.read().decode())
    except urllib.error.HTTPError as error:
        with error:
            why = error.read().decode(errors="replace").strip()
        refused = Refused(why or f"{method} {url}: {error}")
        refused.status, refused.message = error.code, str(refused)
        with contextlib.suppress(ValueError, LookupError, TypeError):
            refused.message = json.loads(why)["error"]
        raise refused from None
    except urllib.error.URLError as error:
        why = f"{method} {url}: {error.reason}; is `sordini test` running there?"
        raise urllib.error.URLError(why) from None


def _ask(method: str, url: str, fields: Mapping[str, Any] | None = None) -> Any:  # noqa: ANN401
    return json.loads(_text(method, url, fields) or "null")


def _given(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Omits None, so that the server's defaults apply, and turns `for_` into `for`."""
    return {name.rstrip("_"): value for name, value in fields.items() if value is not None}


def _quote(name: str) -> str:
    return urllib.parse.quote(name, safe="")


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _encode(fields: Mapping[str, Any]) -> dict[str, Any]:
    encoded = _given(fields)
    for name in ("key", "value"):
        if isinstance(encoded.get(name), bytes):
            encoded[f"{name}_base64"] = _base64(encoded.pop(name))
    for name, value in dict(encoded.pop("headers", {})).items():
        if isinstance(value, bytes):
            encoded.setdefault("headers_base64", {})[name] = _base64(value)
        else:
            encoded.setdefault("headers", {})[name] = value
    return encoded


def _decode(fields: Mapping[str, Any]) -> Record:
    key, value = (
        base64.b64decode(encoded) if (encoded := fields.get(f"{name}_base64")) else fields[name]
        for name in ("key", "value")
    )
    binary = fields.get("headers_base64", {})
    headers = {**fields["headers"], **{name: base64.b64decode(binary[name]) for name in binary}}
    return Record(fields["partition"], fields["offset"], fields["timestamp"], key, value, headers)


class Record(NamedTuple):
    """A stored record. Keys and values are `str` if they are UTF-8, and otherwise `bytes`."""

    partition: int
    offset: int
    timestamp: int
    key: str | bytes | None
    value: str | bytes | None
    headers: dict[str, str | bytes | None]


class Node(NamedTuple):
    """A node of a broker; `listeners` maps each listener's name to its address."""

    id: int
    bootstrap: str
    listeners: dict[str, str]
    running: bool


class Fault:
    """An installed fault."""

    def __init__(self, url: str) -> None:
        self.url = url

    def hits(self, wait: str = "0s") -> int:
        """How often it has hit; waits up to `wait` for the first hit."""
        return int(_ask("GET", f"{self.url}?wait={_quote(wait)}")["hits"])

    def end(self) -> None:
        """Removes the fault."""
        _ask("DELETE", self.url)


class _Application:
    """Runs a restart callback, on its own thread, whenever a `restart` fault asks for it."""

    def __init__(self, url: str, callback: Callable[[], object]) -> None:
        self.failure: RestartFailed | None = None
        self._url = url
        self._callback = callback
        self._closed = False
        self._running = threading.RLock()
        threading.Thread(target=self._serve, name="sordini-restart", daemon=True).start()

    def _serve(self) -> None:
        try:
            while True:
                if restart := _ask("GET", f"{self._url}/restart?wait=10s"):
                    self._restart()
                    self._release(restart["url"])
        except Exception as error:
            if not self._closed and not (isinstance(error, Refused) and error.status == 404):
                self._fail("cannot wait for restarts", error)

    def _restart(self) -> None:
        with self._running:
            if self._closed or self.failure:
                return
            try:
                self._callback()
            except BaseException as error:  # pytest.fail() does not raise an Exception
                self._fail("the restart callback failed", error)

    def _release(self, url: str) -> None:
        try:
            _ask("DELETE", url)
        except Refused as error:
            if error.status != 404:  # `calm` may have released the request already
                raise

    def _fail(self, what: str, cause: BaseException) -> None:
        failure = RestartFailed(f"{what}: {cause!r}")
        failure.__cause__ = cause
        self.failure = self.failure or failure

    def close(self) -> None:
        self._closed = True
        if self._running.acquire(timeout=_CALLBACK_SECONDS):
            self._running.release()
        else:
            self.failure = RestartFailed(f"the restart callback took over {_CALLBACK_SECONDS} s")
        with contextlib.suppress(Refused, OSError):  # the broker may be gone
            _ask("DELETE", self._url)


class Broker:
    """A broker or cluster for one test, with these topics; deleted at the end of `with`.

    `spec` takes all fields of `POST /v1/brokers`, such as `nodes`, `config` and `seed`.
    Durations are strings such as "500ms" or "2s".
    """

    def __init__(self, *topics: str, api: str = API, **spec: object) -> None:
        made = _ask("POST", f"{api}/v1/brokers", {"topics": topics, "ttl": "10m", **spec})
        self.url: str = made["url"]
        self.bootstrap: str = made["bootstrap"]
        self.console: str | None = made.get("console")
        self._applications: list[_Application] = []
        self._ended = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.end()

    def end(self) -> None:
        """Deletes the broker. Raises `RestartFailed` if a restart callback has failed."""
        try:
            self.end_restarts()
        finally:
            if not self._ended:
                self._ended = True
                _ask("DELETE", self.url)

    def reset(self) -> None:
        """Returns the broker to its initial state, without restart callbacks."""
        self.end_restarts()
        _ask("POST", f"{self.url}/reset")

    @property
    def nodes(self) -> list[Node]:
        """The nodes as they are now."""
        nodes = _ask("GET", self.url)["nodes"]
        return [Node(*(node[field] for field in Node._fields)) for node in nodes]

    def fault(
        self,
        do: str | Mapping[str, Any],
        *,
        when: str | None = None,
        times: int | None = None,
        nth: int | None = None,
        chance: float | None = None,
        total: int | None = None,
        for_: str | None = None,
        note: str | None = None,
        **match: str | int | Sequence[str],
    ) -> Fault:
        """Installs a fault for the requests that match, such as api="Produce"."""
        fault = {"do": do, "match": match, "when": when, "for": for_, "note": note}
        counts = {"times": times, "nth": nth, "chance": chance, "total": total}
        return Fault(_ask("POST", f"{self.url}/faults", {**fault, **counts})["url"])

    def act(self, do: str, **fields: object) -> dict[str, Any]:
        """Performs an action and returns the server's account of it. Write `for` as `for_`."""
        return dict(_ask("POST", f"{self.url}/actions", {"do": do, **fields}))

    def stop(self, node: int, *, for_: str | None = None) -> dict[str, Any]:
        """Shuts a node down in an orderly way."""
        return self.act("stop", node=node, for_=for_)

    def start(self, node: int) -> dict[str, Any]:
        """Starts a node that is down."""
        return self.act("start", node=node)

    def crash(self, node: int | None = None, *, for_: str | None = None) -> dict[str, Any]:
        """Cuts the power of a node, or of all. Without `for_`, it restarts at once."""
        return self.act("crash", node=node, for_=for_)

    def cut(self, node: int, peer: int | None = None, *, for_: str | None = None) -> dict[str, Any]:
        """Cuts a node off from one peer, or from all. Clients still reach it."""
        if peer is None:
            return self.act("cut", node=node, for_=for_)
        return self.act("cut", between=[node, peer], for_=for_)

    def heal(self, node: int | None = None, peer: int | None = None) -> dict[str, Any]:
        """Restores one link, the links of a node, or all."""
        if peer is None:
            return self.act("heal", node=node)
        return self.act("heal", between=[node, peer])

    def move_leader(self, topic: str, partition: int, *, to: int | None = None) -> dict[str, Any]:
        """Moves a partition's leadership to another replica."""
        return self.act("move_leader", topic=topic, partition=partition, to=to)

    def move_coordinator(
        self,
        group: str | None = None,
        *,
        transactional_id: str | None = None,
        to: int | None = None,
    ) -> dict[str, Any]:
        """Moves the coordinator of a group or of a transactional ID to another node."""
        return self.act("move_coordinator", group=group, transactional_id=transactional_id, to=to)

    def calm(self) -> dict[str, Any]:
        """Removes all faults, repairs the cluster and waits until every partition has a leader."""
        return self.act("calm")

    def produce(
        self, topic: str, *records: str | bytes | Mapping[str, Any] | None, **common: object
    ) -> None:
        """Stores records, untouched by faults.

        Each is a value, or a dict with `key`, `value`, `partition` and `headers`. The keyword
        arguments give these fields for all records.
        """
        if not records:
            raise TypeError("produce() needs at least one value or record after the topic")
        fields = [{"value": r} if r is None or isinstance(r, (str, bytes)) else r for r in records]
        encoded = [_encode({**common, **record}) for record in fields]
        _ask("POST", f"{self.url}/topics/{_quote(topic)}/records", {"records": encoded})

    def records(self, topic: str, *, isolation: str = "read_committed") -> list[Record]:
        """All records of a topic, untouched by faults."""
        url = f"{self.url}/topics/{_quote(topic)}/records?isolation={_quote(isolation)}"
        return [_decode(record) for record in _ask("GET", url)["records"]]

    def wait_for_group(self, group: str, *topics: str, timeout: float = 30) -> None:
        """Waits until the group has committed all records, or raises `TimeoutError`.

        `topics` defaults to those that the group has subscribed to or committed.
        """
        deadline = time.monotonic() + timeout
        url = f"{self.url}/groups/{_quote(group)}/lag"
        only = f"&topics={_quote(','.join(topics))}" if topics else ""
        while True:
            # Short waits, so that a failed restart does not cost the whole timeout.
            begin = time.monotonic()
            wait = int(1000 * min(max(deadline - begin, 0), 1))
            try:
                lag = _ask("GET", f"{url}?wait={wait}ms{only}")["lag"]
                problem = lag and f"group {group} still has a lag of {lag}"
            except Refused as error:
                # A group that has not subscribed yet is refused at the end of the wait.
                if error.status != 400 or 1000 * (time.monotonic() - begin) < wait:
                    raise
                problem = str(error)
            _raise_failure(self._applications)
            if not problem:
                return
            if time.monotonic() >= deadline:
                raise TimeoutError(f"after {timeout} s: {problem}")

    def on_restart(self, callback: Callable[[], object], client: str = "*") -> None:
        """Lets `restart` faults hit the client IDs that match `client`.

        `callback` runs on another thread. It must kill the application and start it again.
        """
        url = _ask("POST", f"{self.url}/applications", {"client": client})["url"]
        self._applications.append(_Application(url, callback))

    def end_restarts(self) -> None:
        """Waits for running restart callbacks and prevents further calls.

        Raises `RestartFailed` if one has failed.
        """
        applications, self._applications = self._applications, []
        for application in applications:
            application.close()
        _raise_failure(applications)

    def log(self, after: int = 0) -> list[dict[str, Any]]:
        """The request log after line `after`."""
        lines = _text("GET", f"{self.url}/log?after={after}").split("\n")
        return [json.loads(line) for line in lines if line]

    def report(self) -> dict[str, Any]:
        """Likely `bugs`, duplicates, lost records and faults; `text` has the same for people."""
        return dict(_ask("GET", f"{self.url}/report"))

    def timeline(self) -> str:
        """The request log as a self-contained HTML page."""
        return _text("GET", f"{self.url}/timeline")


def _raise_failure(applications: Sequence[_Application]) -> None:
    for application in applications:
        if application.failure:
            raise application.failure
