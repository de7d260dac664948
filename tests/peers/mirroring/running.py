"""Java and librdkafka clients that are never restarted follow their bootstrap address."""

import json
import re
import select
import socket
import socketserver
import sys
import threading
from collections import Counter
from contextlib import suppress
from pathlib import Path

from launcher import HOST, Processes

from .source import APP, Source, acls_of_app, acls_of_mirror
from .steps import expect, expect_equal, say, until
from .target import Target

USER, PREFIX = "mover", "running."
TOPICS = (f"{PREFIX}java", f"{PREFIX}librdkafka")


class Bootstrap(socketserver.ThreadingTCPServer):
    """Stands in for a DNS name: it leads each new connection to `port`."""

    daemon_threads = True

    def __init__(self, port: int) -> None:
        super().__init__((HOST, 0), socketserver.BaseRequestHandler)
        self.port, self.address = port, f"{HOST}:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: object, _address: object) -> None:
        assert isinstance(request, socket.socket)
        with suppress(OSError), socket.create_connection((HOST, self.port)) as broker:
            other = {request: broker, broker: request}
            while True:
                for ready in select.select(list(other), [], [])[0]:
                    if not (data := ready.recv(1 << 16)):
                        return
                    other[ready].sendall(data)


def launch(clients: Processes, source: Source, target: Target, address: str) -> None:
    trusted, java, rdkafka = (clients.directory / n for n in ("both.pem", "java", "rdkafka"))
    authorities = (Path(side.security.client["ssl.ca.location"]) for side in (source, target))
    trusted.write_text("".join(file.read_text() for file in authorities))
    own = f"bootstrap.servers={address}\nssl.truststore.location={trusted}\n"
    java.write_text(source.properties(APP) + own)
    keys = source.client(APP, {"bootstrap.servers": address, "ssl.ca.location": str(trusted)})
    del keys["metadata.recovery.strategy"]
    rdkafka.write_text(json.dumps(keys))
    here = Path(__file__).parent
    clients.launch(0, source.java(str(here / "Echo.java"), str(java), TOPICS[0]))
    clients.launch(1, [sys.executable, "-uP", here / "echo.py", rdkafka, TOPICS[1]])


def events(clients: Processes, index: int) -> list[tuple[str, int]]:
    text = clients.log(index).read_text()
    found = re.findall(r"^(acknowledged|read|committed) (\d+)\n", text, re.MULTILINE)
    return [(kind, int(number)) for kind, number in found]


def await_commit(clients: Processes, index: int, offset: int) -> None:
    def is_reached() -> bool:
        clients.check_alive()
        return any(kind == "committed" and at >= offset for kind, at in events(clients, index))

    until(f"{TOPICS[index]} is written and read up to {offset}", is_reached)


def audit(target: Target, topic: str, history: list[tuple[str, int]]) -> None:
    stored = Counter(int(one.value or b"") for one in target.read([topic])[topic, 0])
    position = committed = 0
    for kind, number in history:
        if kind == "acknowledged":
            expect_equal(f"the copies of record {number} in {topic}", stored[number], 1)
        elif kind == "committed":
            committed = number
        else:
            expect(committed <= number <= position, f"{topic} jumps from {position} to {number}")
            position = max(position, number + 1)
    say(f"{topic}: {len(stored)} records; none is lost, skipped, or repeated after its commit")


def run(source: Source, target: Target) -> None:
    source.add_user(USER)
    source.add_acls(acls_of_app(PREFIX) + acls_of_mirror(USER, PREFIX))
    target.add_user(APP)
    for topic in TOPICS:
        source.create(topic, 1)
    clients = Processes(target.nodes.directory, "client-{}.log")
    with Bootstrap(source.ports[1]) as bootstrap:
        try:
            launch(clients, source, target, bootstrap.address)
            target.create_mirror(USER)
            target.mirror("start", r"running\..*", "--wait")
            for index in clients:
                await_commit(clients, index, 20)
            target.await_caught_up(PREFIX)
            target.mirror("stop", "--yes")
            ends = [source.ends(topic)[0] for topic in TOPICS]
            until(
                "the last commits are copied",
                lambda: all(target.committed(t) == source.committed(t) for t in TOPICS),
            )
            say("the bootstrap address moves, and Kafka ends")
            bootstrap.port = int(target.nodes.listen[1].rpartition(":")[2])
            source.kill()
            for index, end in enumerate(ends):
                await_commit(clients, index, end + 20)
        finally:
            clients.kill(*clients)
            bootstrap.shutdown()
            if not source.running:
                source.start()
    for index, topic in enumerate(TOPICS):
        audit(target, topic, events(clients, index))
    target.verify()
