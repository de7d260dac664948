"""The requests that no Python client sends, or not step by step. Only the standard library."""

import socket
import struct
import time
from collections.abc import Callable, Iterable
from contextlib import closing

TIMEOUT = 60.0
# Errors of a node that is not the leader or the coordinator, or not yet.
RETRIABLE = {3, 5, 6, 14, 15, 16, 41, 51}
ACCEPT, RELEASE, REJECT = 1, 2, 3


class Refused(Exception):
    """A response with an error code."""


def check(code: int) -> None:
    if code:
        raise Refused(code)


def until[T](what: str, look: Callable[[], T]) -> T:
    """The first true result of `look`."""
    deadline = time.monotonic() + TIMEOUT
    while not (found := look()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {TIMEOUT} s for {what}")
        time.sleep(0.1)
    return found


def length(count: int) -> bytes:
    """The length of a compact string or array."""
    count += 1
    return bytes([count]) if count < 128 else bytes([count & 127 | 128, count >> 7])


def blob(data: bytes) -> bytes:
    return length(len(data)) + data


def text(value: str | None) -> bytes:
    return b"\0" if value is None else blob(value.encode())


def array(items: Iterable[bytes]) -> bytes:
    encoded = list(items)
    return length(len(encoded)) + b"".join(encoded)


def structs(items: Iterable[bytes]) -> bytes:
    return array(item + b"\0" for item in items)


def i32(*values: int) -> bytes:
    return struct.pack(f">{len(values)}i", *values)


class Reader:
    """A flexible response."""

    def __init__(self, data: bytes) -> None:
        self.data = data

    def take(self, count: int) -> bytes:
        taken, self.data = self.data[:count], self.data[count:]
        return taken

    def get(self, form: str) -> int:
        """Numbers in a format of `struct`; returns the last."""
        return int(struct.unpack(f">{form}", self.take(struct.calcsize(f">{form}")))[-1])

    def count(self) -> int:
        value, shift = 0, 0
        while (byte := self.get("B")) >= 128:
            value, shift = value | (byte & 127) << shift, shift + 7
        return int(value | byte << shift) - 1

    def blob(self) -> bytes:
        return self.take(max(self.count(), 0))

    def text(self) -> str:
        return self.blob().decode()


class Connection:
    """One connection, for flexible versions."""

    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), TIMEOUT)
        self.responses = self.socket.makefile("rb")

    def close(self) -> None:
        self.responses.close()
        self.socket.close()

    def exchange(self, key: int, version: int, rest: bytes) -> Reader:
        request = struct.pack(">hhih", key, version, 0, 3) + b"raw" + rest
        self.socket.sendall(i32(len(request)) + request)
        size = Reader(self.responses.read(4)).get("i")
        return Reader(self.responses.read(size)[4:])

    def call(self, key: int, version: int, body: bytes) -> Reader:
        response = self.exchange(key, version, b"\0" + body + b"\0")
        response.take(1)
        return response

    def log_in(self, user: str, password: str) -> None:
        check(self.exchange(17, 1, b"\0\5PLAIN").get("h"))
        check(self.call(36, 2, text(f"\0{user}\0{password}")).get("h"))


class Cluster:
    """Sends each request to one node after the other, until one serves it."""

    def __init__(self, addresses: list[str]) -> None:
        self.addresses = addresses

    def ask[T](self, act: Callable[[Connection], T]) -> T:
        def attempt() -> list[T]:
            for address in self.addresses:
                with closing(Connection(address)) as connection:
                    try:
                        return [act(connection)]
                    except Refused as error:
                        if error.args[0] not in RETRIABLE:
                            raise
            return []

        return until("a node that serves the request", attempt)[0]

    def call(
        self, key: int, version: int, body: bytes, code: Callable[[Reader], int] | None = None
    ) -> Reader:
        """The response behind its error code, which by default follows the throttle time."""

        def act(connection: Connection) -> Reader:
            response = connection.call(key, version, body)
            check(code(response) if code else response.get("ih"))
            return response

        return self.ask(act)

    def find_coordinator(self, key: str, kind: int = 0) -> None:
        """Has the internal topic created."""
        self.call(10, 3, text(key) + bytes([kind]))

    def heartbeat(self, key: int, version: int, body: bytes) -> tuple[int, Reader]:
        """The member's epoch, and what follows the heartbeat interval."""
        response = self.call(key, version, body)
        response.text(), response.text()
        epoch = response.get("i")
        response.get("i")
        return epoch, response

    def consumer_heartbeat(self, group: str, member: str, epoch: int, topic: str) -> int:
        body = text(group) + text(member) + i32(epoch) + b"\0\0" + i32(60_000)
        return self.heartbeat(68, 1, body + array([text(topic)]) + b"\0\0" + array([]))[0]

    def share_heartbeat(self, group: str, member: str, epoch: int, topic: str) -> bytes:
        """The ID of the topic, if the member is assigned some of it."""
        body = text(group) + text(member) + i32(epoch) + b"\0" + array([text(topic)])
        _, response = self.heartbeat(76, 1, body)
        return response.take(16) if response.get("b") > 0 and response.count() > 0 else b""

    def streams_heartbeat(
        self, group: str, member: str, epoch: int, topology: list[bytes]
    ) -> tuple[int, list[str]]:
        """The epoch of a member that runs no tasks, and why it gets none."""
        body = text(group) + text(member) + i32(epoch, 0) + b"\0\0" + i32(60_000)
        body += b"\1" + i32(0) + structs(topology) + b"\0" if epoch == 0 else b"\xff"
        body += 3 * array([]) + text(member) + b"\xff" + array([]) + b"\0\0\0"
        epoch, response = self.heartbeat(88, 0, body)
        response.get("ii")
        status = [
            (response.take(1), response.text(), response.take(1)) for _ in range(response.count())
        ]
        return epoch, [detail for _, detail, _ in status]

    def acknowledge(self, group: str, member: str, topic_id: bytes, verdicts: list[int]) -> None:
        """Acquires the first records of partition 0, and gives each its verdict."""
        head, count = text(group) + text(member), len(verdicts)

        def topics(batches: list[bytes]) -> bytes:
            return structs([topic_id + structs([i32(0) + structs(batches)])])

        def has_partition(response: Reader) -> bool:
            check(response.get("ih"))
            response.text(), response.get("i")
            if response.count() < 1:
                return False
            response.take(16), response.count()
            check(response.get("ih"))
            return True

        def act(connection: Connection) -> None:
            last, epochs = -1, iter(range(int(TIMEOUT)))
            while last < count - 1:
                limits = i32(next(epochs), 1000, 1, 1 << 20, count - last - 1, count)
                response = connection.call(78, 1, head + limits + topics([]) + array([]))
                if has_partition(response):
                    response.text(), response.get("h"), response.text(), response.get("iiB")
                    response.blob()
                    for _ in range(response.count()):
                        last = response.get("qq")
                        response.get("hB")
            batch = struct.pack(">qq", 0, count - 1) + blob(bytes(verdicts))
            has_partition(connection.call(79, 2, head + i32(-1) + b"\0" + topics([batch])))

        self.ask(act)


def subtopology(
    name: str,
    sources: Iterable[str] = (),
    reads: Iterable[str] = (),
    writes: Iterable[str] = (),
    changelogs: Iterable[str] = (),
) -> bytes:
    """`reads` and `writes` are repartition topics."""

    def internal(topics: Iterable[str]) -> bytes:
        return structs(text(topic) + struct.pack(">ih", 0, 0) + array([]) for topic in topics)

    head = text(name) + array(map(text, sources)) + array([]) + internal(changelogs)
    return head + array(map(text, writes)) + internal(reads) + array([])
