#!/usr/bin/env python3
"""Makes the fixtures with mirrors and balancer marks, from format 5 on.

    mirrors.py PROGRAM NUMBER

writes `mirrors-NAME.tar.gz` for the four names of `make.py`. Each has the directory of the source
beside `data`, and the address at which the mirrors expect it. Every topic is named after its phase,
has the records 0 to 9, and a mirror of the same name. `tests/formats/mirrors.rs` checks them.

Only a cluster has `forcing`, which lasts while a replica is down. Its node 3 is marked as lost,
and node 2 is demoted.
"""

import atexit
import itertools
import json
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from make import JOURNAL, Broker, pack, reserve
from raw import until
from state import SETTINGS

RECORDS = "".join(f"{n}\n" for n in range(10))
JAAS = 'PlainLoginModule required username="copier" password="fixture";'
LOGIN = f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={JAAS}\n"
SOURCE = [
    *(setting for setting in SETTINGS if not setting.startswith("super.users")),
    "super.users=User:ANONYMOUS;User:copier",
    "sasl.enabled.mechanisms=PLAIN",
    'listener.name.sasl_plaintext.plain.sasl.jaas.config=Plain required user_copier="fixture";',
]
# Below the ephemeral range, so that it is free when the test needs it.
PORT = 19_095
UPDATE_FEATURES = (57).to_bytes(2)
CENTURY_S = 100 * 365 * 86_400


def start_proxy(host: str, target: str, drops: Callable[[bytes], bool]) -> None:
    """Forwards requests to `target`, but closes the connection at those that `drops` selects."""
    listener = socket.create_server((host, PORT))
    name, port = target.split(":")

    def forward(source: socket.socket, sink: socket.socket, has_requests: bool) -> None:
        with suppress(OSError), source.makefile("rb") as stream:
            while size := stream.read(4):
                frame = stream.read(int.from_bytes(size))
                if has_requests and drops(frame):
                    break
                sink.sendall(size + frame)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def accept() -> None:
        while True:
            client, server = listener.accept()[0], socket.create_connection((name, int(port)))
            for args in [(client, server, True), (server, client, False)]:
                threading.Thread(target=forward, args=args, daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()


class Fixture:
    """A source, and the cluster that copies from it."""

    def __init__(self, program: str, root: Path, nodes: int, host: str) -> None:
        self.program, self.root, self.address = program, root, f"{host}:{PORT}"
        self.plain, sasl = reserve(), reserve()
        settings = [
            *SOURCE,
            f"listeners=PLAINTEXT://{self.plain},SASL_PLAINTEXT://{sasl}",
            f"advertised.listeners=PLAINTEXT://{self.plain},SASL_PLAINTEXT://{self.address}",
        ]
        options = [*JOURNAL, *(f"--set={setting}" for setting in settings)]
        self.source = self.spawn("serve", "--log=error", f"--data={root / 'source'}", *options)
        assert self.source.stdout is not None
        self.source.stdout.readline()
        self.is_sealing = threading.Event()
        start_proxy(host, sasl, self.holds_cut_over)
        timers = ["balance.interval.ms=200", "balance.node.timeout.ms=6000"]
        self.target = Broker(program, root / "data", nodes, timers)
        self.commands: list[subprocess.Popen[bytes]] = []
        (root / "login").write_text(LOGIN)
        (root / "address").write_text(self.address)

    def spawn(self, *words: str) -> subprocess.Popen[bytes]:
        process = subprocess.Popen([self.program, *words], stdout=subprocess.PIPE)
        atexit.register(process.kill)
        return process

    def run(self, broker: str, words: str, stdin: str) -> str:
        command = [self.program, *words.split(), "--broker", broker]
        return subprocess.check_output(command, input=stdin, text=True)

    def here(self, words: str, stdin: str = "") -> str:
        return self.run(self.target.address, words, stdin)

    def there(self, words: str, stdin: str = "") -> str:
        return self.run(self.plain, words, stdin)

    def status(self, name: str) -> dict[str, Any]:
        return json.loads(self.here(f"mirror describe {name} --json"))["mirrors"][0]

    def await_state(self, name: str, state: str) -> None:
        until(f"{name} to be {state}", lambda: self.status(name)["topics"][0]["state"] == state)

    def holds_cut_over(self, request: bytes) -> bool:
        """`stopping` never gets its fence, and `sealing` never its last look at the source."""
        if not request.startswith(UPDATE_FEATURES):
            return False
        if b"sealing" in request and not self.is_sealing.is_set():
            time.sleep(2)
            if "once more" in str(self.status("sealing")["stop_progress"]):
                self.is_sealing.set()
            return self.is_sealing.is_set()
        return b"stopping" in request or b"sealing" in request

    def copy(self, name: str, without: str = "acls,quotas,schemas") -> None:
        self.there(f"topic create {name} --partitions 1 --config retention.ms=-1")
        self.there(f"produce {name}", RECORDS)
        login = f"--source-config {self.root / 'login'}"
        self.here(f"mirror create {name} --source {self.address} {login} --without {without}")
        self.here(f"mirror start {name} {name} --wait")

    def begin_cut_over(self, name: str, *options: str) -> None:
        words = ["--yes", f"--timeout={CENTURY_S}", f"--broker={self.target.address}", *options]
        self.commands.append(self.spawn("mirror", "stop", name, *words))
        self.await_state(name, "stopping")

    def write_copies(self) -> None:
        self.there("acl add reader read --topic mirroring")
        self.copy("mirroring", "schemas")
        self.there("group reset readers --topic mirroring --to 7 --execute")
        until("the copied group", lambda: "readers" in self.here("group list"))
        until("the copied ACL", lambda: "reader" in self.here("acl list"))
        for name in ["paused", "failed", "stopped", "forced", "stopping", "sealing"]:
            self.copy(name)
        self.here("mirror pause paused")
        self.here("mirror pause failed")
        time.sleep(2)
        self.there("produce failed", RECORDS)
        self.there("topic trim failed --before 15 --execute")
        self.here("mirror resume failed")
        self.await_state("failed", "failed")
        self.here("mirror stop stopped --yes")
        self.here("mirror stop forced --force --yes")
        self.begin_cut_over("stopping")
        self.begin_cut_over("sealing")
        until("the sealing", self.is_sealing.is_set)

    def write_fences(self) -> None:
        """The source takes over two topics."""
        for name in ["fenced", "unfenced"]:
            self.here(f"topic create {name} --partitions 1 --config retention.ms=-1")
            self.here(f"produce {name}", RECORDS)
        without = "--without acls,quotas,schemas,offsets"
        self.there(f"mirror create back --source {self.target.address} {without}")
        self.there("mirror start back .*fenced --wait")
        self.there("mirror stop back --yes")
        self.there("mirror delete back")
        self.here("mirror unfence unfenced")

    def lose_a_node(self, how: signal.Signals) -> None:
        self.copy("forcing")
        self.here("reassignment start forcing-0=3")
        until("the reassignment", lambda: "forcing" not in self.here("reassignment list"))
        self.here("cluster demote 2")
        lost = self.target.processes.pop()
        lost.send_signal(how)
        lost.wait()
        until("the mark", lambda: '"lost"' in self.here("cluster balance --json"))
        self.begin_cut_over("forcing", "--force")

    def end(self, how: signal.Signals) -> None:
        for command in self.commands:
            command.kill()
        self.target.end(how)
        self.source.terminate()
        self.source.wait()


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    program, number = sys.argv[1:]
    for index, (nodes, end) in enumerate(itertools.product([1, 3], ["stopped", "killed"]), 1):
        how = signal.SIGKILL if end == "killed" else signal.SIGTERM
        with tempfile.TemporaryDirectory() as scratch:
            fixture = Fixture(program, Path(scratch), nodes, f"127.70.{number}.{index}")
            fixture.write_fences()
            fixture.write_copies()
            if nodes > 1:
                fixture.lose_a_node(how)
            fixture.end(how)
            name = f"mirrors-{'cluster-' if nodes > 1 else ''}{end}.tar.gz"
            pack(Path(scratch) / "data", Path(__file__).parent / number / name, "source", "address")


if __name__ == "__main__":
    main()
