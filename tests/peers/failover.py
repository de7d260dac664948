#!/usr/bin/env python3
"""How long a partition of three nodes takes no records after its leader was killed or stopped.

    tests/peers/failover.py [--trials 20] [--dir DIR] [--program FILE]

A record is written through each node, again and again, and 5 ms after each refusal: no backoff of a
client is in the figures. They run from the signal to the first acknowledgement of a record that was
sent after it. SIGKILL closes the connections of the leader, SIGSTOP leaves them open. `sordini
watch` is the load beside it, and says in the end whether all that was acknowledged is there.
"""

import argparse
import json
import os
import random
import shutil
import signal
import statistics
import struct
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parent))
from brokers import Sordini
from groups import PRODUCE, Link, text
from transactions import batch, data

ROOT = Path(__file__).resolve().parents[2]
PORT = 29_800
TOPIC = "failover"
AGAIN = 0.005  # seconds after a refusal
WHOLE_WITHIN = 60.0  # seconds until nothing is amiss any more
ACK_WITHIN = 30.0  # seconds until a record must be acknowledged


class Node(Sordini):
    """One of several that keep the same records."""

    def __init__(self, number: int, data: Path, port: int, program: str, peers: str) -> None:
        keys = ["group.initial.rebalance.delay.ms=0"]
        super().__init__(f"node {number}", data, port, program, keys)
        self.words = ["--node", str(number), "--peers", peers]

    def command(self) -> list[str]:
        return [*super().command(), *self.words]

    def send(self, how: signal.Signals) -> None:
        assert self.process
        self.process.send_signal(how)


class Cluster:
    """Three nodes on this machine."""

    def __init__(self, directory: Path, port: int, program: str) -> None:
        self.program = program
        numbers = (1, 2, 3)
        peers = ",".join(f"{n}@127.0.0.1:{port + 10 + n}" for n in numbers)
        data = [directory / str(n) for n in numbers]
        self.nodes = [Node(n, d, port + n, program, peers) for n, d in zip(numbers, data)]
        self.addresses = ",".join(node.address for node in self.nodes)

    def start(self) -> None:
        """Each waits for the others before it answers."""
        threads = [threading.Thread(target=node.start) for node in self.nodes]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    def command(self, *words: str) -> list[str]:
        return [self.program, *words, "--broker", self.addresses]

    def ask(self, *words: str) -> str:
        done = subprocess.run(self.command(*words), check=True, capture_output=True, text=True)
        return done.stdout

    def wait_until_whole(self) -> None:
        """Nothing is amiss, and no node is behind."""
        until = time.monotonic() + WHOLE_WITHIN
        while True:
            shown = json.loads(self.ask("cluster", "--json"))
            nodes = [node["behind"] == 0 and node["address"] for node in shown["nodes"]]
            if len(nodes) == 3 and all(nodes) and not any(shown["partitions"].values()):
                return
            if time.monotonic() > until:
                raise RuntimeError(f"still amiss: {shown}")
            time.sleep(0.1)

    def remove(self) -> None:
        for node in self.nodes:
            node.remove_all()


class Watch:
    """`sordini watch`, until it is asked what it has seen."""

    def __init__(self, cluster: Cluster, *words: str) -> None:
        command = cluster.command("watch", "--replicas", "3", *words)
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(command, stdout=pipe, stderr=pipe, text=True)
        assert self.process.stderr
        self.process.stderr.readline()  # it says that it watches

    def is_kept(self) -> bool:
        self.process.send_signal(signal.SIGINT)
        said, progress = self.process.communicate(timeout=120)
        print(said or progress, end="", flush=True)
        return "all stored once and in order" in said


class Ack(NamedTuple):
    """A record that was acknowledged."""

    sent: float
    come: float
    node: Node


class Writer(threading.Thread):
    """Writes one record after the other through one node."""

    def __init__(self, node: Node, acks: list[Ack]) -> None:
        super().__init__(daemon=True)
        self.node, self.acks, self.is_over = node, acks, False
        head = struct.pack(">hhii", -1, -1, 30_000, 1) + text(TOPIC)
        self.request = head + struct.pack(">ii", 1, 0) + data(batch(b"v" * 100))

    def run(self) -> None:
        while not self.is_over:
            try:
                link = Link(self.node.port)
                while not self.is_over:
                    self.write(link)
            except OSError:
                time.sleep(AGAIN)

    def write(self, link: Link) -> None:
        sent = time.monotonic()
        answer = link.ask(PRODUCE, 3, self.request)
        if struct.unpack_from(">h", answer, 4 + 2 + len(TOPIC) + 4 + 4)[0] == 0:
            self.acks.append(Ack(sent, time.monotonic(), self.node))
        else:
            time.sleep(AGAIN)


def first(acks: list[Ack], since: float) -> Ack:
    """The first acknowledgement of a record that was sent after this moment."""
    while time.monotonic() < since + ACK_WITHIN:
        found = [ack for ack in list(acks) if ack.sent > since]
        if found:
            return min(found, key=lambda ack: ack.come)
        time.sleep(0.01)
    raise RuntimeError(f"no record was acknowledged within {ACK_WITHIN} s")


def trial(cluster: Cluster, acks: list[Ack], how: signal.Signals) -> float:
    """Seconds from the signal until a record is acknowledged."""
    cluster.wait_until_whole()
    time.sleep(0.5 + random.random())  # at any moment between two heartbeats
    acks.clear()
    leader = first(acks, time.monotonic()).node
    since = time.monotonic()
    leader.send(how)
    took = first(acks, since).come - since
    if how == signal.SIGSTOP:
        leader.send(signal.SIGCONT)
    else:
        leader.kill()
        leader.start()
    return took


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--trials", type=int, default=20)
    parser.add_argument("--dir", type=Path, default=ROOT / "target" / "failover")
    parser.add_argument("--program", default=str(ROOT / "target" / "release" / "sordini"))
    args = parser.parse_args()
    shutil.rmtree(args.dir, ignore_errors=True)
    args.dir.mkdir(parents=True)
    cluster = Cluster(args.dir, PORT, args.program)
    watch = None
    acks: list[Ack] = []
    writers = [Writer(node, acks) for node in cluster.nodes]
    try:
        cluster.start()
        cluster.ask("topic", "create", TOPIC, "--partitions", "1", "--replicas", "3")
        watch = Watch(cluster, "--partitions", "12", "--rate", "3000")
        for writer in writers:
            writer.start()
        for how in (signal.SIGKILL, signal.SIGSTOP):
            took = sorted(trial(cluster, acks, how) for _ in range(args.trials))
            middle, least, most = (1000 * f(took) for f in (statistics.median, min, max))
            print(f"{how.name}: median {middle:.0f} ms, from {least:.0f} to {most:.0f}", flush=True)
        print(f"load of the machine: {os.getloadavg()[0]:.1f}", flush=True)
        sys.exit(0 if watch.is_kept() else 1)
    finally:
        for writer in writers:
            writer.is_over = True
        if watch:
            watch.process.kill()
        cluster.remove()


if __name__ == "__main__":
    main()
