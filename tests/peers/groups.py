#!/usr/bin/env python3
"""Consumer groups of Sordini beside those of Apache Kafka 4.3.1: one table, all of it from one run.

    tests/peers/groups.py [--runs 3] [--dir DIR] [--program FILE]

The client is the same for both: plain sockets, with every request that a consumer sends. Both brokers keep their data
in `--dir`, and Kafka does not sync it. Each figure is a median. Needs Java 25 and Maven (Kafka comes from Maven
Central, once). The machine should have nothing else to do.
"""

import argparse
import os
import shutil
import socket
import statistics
import struct
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent))
from brokers import Kafka, Sordini, fetch_kafka, receive  # noqa: E402

ROOT = Path(__file__).resolve().parents[2]
MEMBERS = 50
IDLE = 10_000
COMMITS = 1_000_000
WIDE = 1000  # partitions that one request commits
REBALANCING = 27
NOT_READY = (14, 15, 16)  # a coordinator that loads, or is made
NO_LEADER = (3, 5, 6)  # a partition that is being made

PRODUCE, FETCH, METADATA, COMMIT, COMMITTED, COORDINATOR = 0, 1, 3, 8, 9, 10
JOIN, HEARTBEAT, LEAVE, SYNC, VERSIONS, CREATE = 11, 12, 13, 14, 18, 19


def text(value):
    return struct.pack(">h", len(value)) + value.encode()


def data(value):
    return struct.pack(">i", len(value)) + value


class Link:
    """A connection that speaks the protocol's old, plain versions."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def send(self, api, version, body):
        frame = struct.pack(">hhi", api, version, 1) + text("figures") + body
        self.socket.sendall(data(frame))

    def answer(self):
        return receive(self.socket, struct.unpack(">i", receive(self.socket, 4))[0])[4:]

    def ask(self, api, version, body):
        self.send(api, version, body)
        return self.answer()


def create(link, topic, partitions):
    body = struct.pack(">i", 1) + text(topic) + struct.pack(">ihiiib", partitions, 1, 0, 0, 30_000, 0)
    answer = link.ask(CREATE, 2, body)
    code = struct.unpack_from(">h", answer, 4 + 4 + 2 + len(topic))[0]
    assert code == 0, f"CreateTopics: {code}"


def coordinator(link, group):
    """Asks until there is one."""
    while struct.unpack_from(">h", link.ask(COORDINATOR, 1, text(group) + b"\0"), 4)[0] != 0:
        time.sleep(0.001)


def join(link, group, member):
    subscription = struct.pack(">hi", 0, 1) + text("one") + struct.pack(">i", -1)
    protocols = struct.pack(">i", 1) + text("range") + data(subscription)
    body = text(group) + struct.pack(">ii", 60_000, 60_000) + text(member) + text("consumer") + protocols
    link.send(JOIN, 3, body)


def joined(answer):
    """Generation, own id and whether it leads."""
    code, generation = struct.unpack_from(">hi", answer, 4)
    at, names = 10, []
    for _ in range(3):
        length = struct.unpack_from(">h", answer, at)[0]
        names.append(answer[at + 2 : at + 2 + length].decode())
        at += 2 + length
    return code, generation, names[2], names[1] == names[2]


def sync(link, group, generation, member, members):
    given = struct.pack(">hi", 0, 1) + text("one") + struct.pack(">iii", 1, 0, -1)
    body = text(group) + struct.pack(">i", generation) + text(member) + struct.pack(">i", len(members))
    link.send(SYNC, 1, body + b"".join(text(name) + data(given) for name in members))


def commit(link, group, topic, partitions, offset):
    head = text(group) + struct.pack(">i", -1) + text("") + struct.pack(">qi", -1, 1) + text(topic)
    each = b"".join(struct.pack(">iq", p, offset) + text("") for p in range(partitions))
    answer = link.ask(COMMIT, 2, head + struct.pack(">i", partitions) + each)
    return struct.unpack_from(">h", answer, len(answer) - 2)[0]


def fetch(link, topic):
    body = struct.pack(">iiiibi", -1, 500, 1, 1 << 20, 0, 1) + text(topic)
    answer = link.ask(FETCH, 4, body + struct.pack(">iiqi", 1, 0, 0, 1 << 20))
    return len(answer) > 100


def first_record(port, group):
    """Seconds in which a consumer of a group that nobody knew has its first record."""
    since = time.perf_counter()
    link = Link(port)
    link.ask(VERSIONS, 0, b"")
    link.ask(METADATA, 1, struct.pack(">i", 1) + text("one"))
    coordinator(link, group)
    code = NOT_READY[0]
    while code in NOT_READY:
        join(link, group, "")
        code, generation, member, leads = joined(link.answer())
    assert (code, leads) == (0, True), code
    sync(link, group, generation, member, [member])
    assert link.answer()[4:6] == b"\0\0"
    link.ask(COMMITTED, 2, text(group) + struct.pack(">i", 1) + text("one") + struct.pack(">ii", 1, 0))
    assert fetch(link, "one")
    return time.perf_counter() - since


def round_of(links, names, group):
    """All of them join, and are told what to read."""
    for link, name in zip(links, names, strict=True):
        join(link, group, name)
    return settled(links, group)


def settled(links, group):
    """All of them have asked to join: they are told what to read. Returns their ids."""
    told = [joined(link.answer()) for link in links]
    names = [member for _, _, member, _ in told]
    for link, (code, generation, member, leads) in zip(links, told, strict=True):
        assert code == 0, f"JoinGroup: {code}"
        sync(link, group, generation, member, names if leads else [])
    for link in links:
        code = struct.unpack_from(">h", link.answer(), 4)[0]
        assert code == 0, f"SyncGroup: {code}"
    return names


def rebalance(port, group):
    """One of many members leaves: after so many seconds all others have their partitions again."""
    links = [Link(port)]
    coordinator(links[0], group)
    names = round_of(links, [""], group)
    for generation in range(1, MEMBERS):
        links.append(Link(port))
        join(links[-1], group, "")
        beat = text(group) + struct.pack(">i", generation) + text(names[0])
        while struct.unpack_from(">h", links[0].ask(HEARTBEAT, 1, beat), 4)[0] != REBALANCING:
            pass  # a member that joins before the group knows of the new one is told what it knows
        for link, name in zip(links, names, strict=False):
            join(link, group, name)
        names = settled(links, group)
    since = time.perf_counter()
    links[-1].ask(LEAVE, 1, text(group) + text(names[-1]))
    round_of(links[:-1], names[:-1], group)
    return time.perf_counter() - since


def bare_sync(folder):
    """Seconds of one synced write of a block, as the journal does it: into a file that is there already."""
    path = Path(folder) / "bare"
    took = []
    with open(path, "wb", buffering=0) as file:
        file.write(bytes(4 << 20))
        os.fsync(file.fileno())
        for n in range(1000):
            since = time.perf_counter()
            os.pwrite(file.fileno(), bytes([n % 256]) * 4096, 4096 * n)
            os.fdatasync(file.fileno())
            took.append(time.perf_counter() - since)
    path.unlink()
    return statistics.median(took)


def times(count, act):
    took = []
    for n in range(count):
        since = time.perf_counter()
        act(n)
        took.append(time.perf_counter() - since)
    return statistics.median(took)


def from_nothing(broker):
    """Seconds from the start of the process until a test has read the record that it wrote, through a group. Sordini
    makes the topic as it starts; Kafka has to be asked for it."""
    broker.put_aside()
    broker.prepare()
    since = time.perf_counter()
    broker.start(topics=len(broker.topics))
    link = Link(broker.port)
    if not broker.topics:
        create(link, "one", 1)
    write(link)
    first_record(broker.port, "first")
    took = time.perf_counter() - since
    broker.stop()
    return took


def write(link):
    """One record, as soon as its partition has a leader."""
    value = b"\0\0\0\1\2v\0"
    record = bytes([2 * len(value)]) + value
    now = int(1000 * time.time())
    batch = struct.pack(">hiqqqhii", 0, 0, now, now, -1, -1, -1, 1) + record
    batch = struct.pack(">ib", 0, 2) + struct.pack(">I", crc32c(batch)) + batch
    batch = struct.pack(">q", 0) + data(batch)
    produce = struct.pack(">hhii", -1, -1, 30_000, 1) + text("one") + struct.pack(">ii", 1, 0) + data(batch)
    code = NO_LEADER[0]
    while code in NO_LEADER:
        code = struct.unpack_from(">h", link.ask(PRODUCE, 3, produce), 4 + 2 + 3 + 4 + 4)[0]
    assert code == 0, f"Produce: {code}"


def measure(broker, folder, runs):
    took = [from_nothing(broker) for _ in range(5)]
    found = {"start to the first record, read through a group, ms": 1000 * statistics.median(took)}
    broker.fresh()
    port = broker.port
    link = Link(port)
    if not broker.topics:
        create(link, "one", 1)
    create(link, "wide", WIDE)
    write(link)
    coordinator(link, "warm")
    for n in range(300):
        first_record(port, f"warm-{n}")
    took = [first_record(port, f"new-{n}") for n in range(100 * runs)]
    print(f"{broker.name}: has groups", file=sys.stderr, flush=True)
    found["first record of a new group, ms"] = 1000 * statistics.median(took)
    took = [rebalance(port, f"many-{n}") for n in range(10 * runs)]
    found[f"rebalance of {MEMBERS} members, ms"] = 1000 * statistics.median(took[5:])
    print(f"{broker.name}: has rebalanced", file=sys.stderr, flush=True)
    times(1000, lambda n: commit(link, "warm", "one", 1, n))
    alone = bare_sync(folder)
    exchange = times(2000, lambda n: link.ask(VERSIONS, 0, b""))
    whole = times(2000, lambda n: commit(link, "warm", "one", 1, n))
    found["a commit, us"] = 1e6 * whole
    found["a bare sync and a bare exchange, us"] = 1e6 * (alone + exchange)
    for n in range(IDLE):
        assert commit(link, f"idle-{n}", "one", 1, 1) == 0
    broker.settle()
    before = broker.processor_seconds()
    time.sleep(10)
    found[f"processor at rest, {IDLE:,} groups, %"] = 10 * (broker.processor_seconds() - before)
    print(f"{broker.name}: has rested", file=sys.stderr, flush=True)
    for share in (2, 1):
        for n in range(COMMITS // 2 // WIDE):
            assert commit(link, "wide", "wide", WIDE, n) == 0
        broker.stop()
        since = time.perf_counter()
        broker.start()
        link = Link(port)
        body = text("wide") + struct.pack(">i", 1) + text("wide") + struct.pack(">ii", 1, 0)
        while struct.unpack(">h", link.ask(COMMITTED, 2, body)[-2:])[0] in NOT_READY:
            time.sleep(0.001)
        name = f"start to the first answer of a group, {COMMITS // share:,} commits, s"
        found[name] = time.perf_counter() - since
    return found


def crc32c(content):
    """Castagnoli's, bit by bit: it is needed once."""
    crc = 0xFFFFFFFF
    for byte in content:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--dir", type=Path, default=ROOT / "target" / "groups")
    parser.add_argument("--jars", type=Path, default=ROOT / "target" / "kafka")
    parser.add_argument("--program", type=Path, default=ROOT / "target" / "release" / "sordini")
    args = parser.parse_args()
    args.dir.mkdir(parents=True, exist_ok=True)
    fetch_kafka(args.jars)
    overrides = ["group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=50"]
    brokers = [
        Sordini("Sordini", args.dir / "sordini", 19392, str(args.program), overrides, ["one:1"]),
        Kafka("Kafka", args.dir / "kafka", 19492, args.jars, overrides),
    ]
    print(f"load before: {os.getloadavg()[0]:.2f}", flush=True)
    found = []
    for broker in brokers:
        try:
            found.append(measure(broker, args.dir, args.runs))
        finally:
            broker.remove_all()
    print(f"{'':64}{'Sordini':>10}{'Kafka':>10}{'ratio':>8}")
    for name, ours in found[0].items():
        theirs = found[1][name]
        ratio = f"{ours / theirs:8.2f}" if theirs else ""
        print(f"{name:64}{ours:10.3g}{theirs:10.3g}{ratio}")
    shutil.rmtree(args.dir, ignore_errors=True)


if __name__ == "__main__":
    main()
