#!/usr/bin/env python3
"""Transactions and compaction of Sordini beside those of Apache Kafka 4.3.1: one table, one run.

    tests/peers/transactions.py [--transactions 1000] [--records 10000000] [--keys 1000000]
                                [--windows 5] [--window-records 2000000]
                                [--dir DIR] [--program FILE]

The client is the same for both: plain sockets, and `sordini produce` to fill topics. Both brokers
keep their data in `--dir`, and Kafka does not sync it. A topic is filled first and becomes a
compacted one then. Sordini's time runs from that moment until a reader finds the old records gone;
Kafka's is what its cleaner logs, without the time in which it waits. Needs Java 25 and Maven (Kafka
comes from Maven Central, once), and about 5 GB of disk. The machine should have nothing else to do.
"""

import argparse
import os
import re
import shutil
import statistics
import struct
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent))
from brokers import Kafka, Sordini, fetch_kafka  # noqa: E402
from groups import Link, crc32c, data, text  # noqa: E402

ROOT = Path(__file__).resolve().parents[2]
PRODUCE, OFFSETS, COORDINATOR, CREATE, INIT_PRODUCER, END, ALTER = 0, 2, 10, 19, 22, 26, 44
# A coordinator that loads or is made, or a transaction that still ends.
AGAIN = (14, 15, 16, 19, 51)
SEGMENT = 64 << 20
LOOK_EVERY = 50  # requests between two looks at whether a log is clean
CLEAN_WITHIN = 1800.0  # seconds
CLEANED = re.compile(r"cleaned log (\S+) .*?processed in ([\d.,]+) seconds", re.S)


def varint(value):
    """Seven bits a byte."""
    out = bytearray()
    while value > 127:
        out.append(value & 127 | 128)
        value >>= 7
    return bytes(out + bytes([value]))


def compact_text(value):
    """As flexible versions have it."""
    return varint(len(value) + 1) + value.encode()


def batch(value, producer=None):
    """One record; of a transaction, if it has a producer. Lengths are zigzag."""
    body = b"\0\0\0\1" + varint(2 * len(value)) + value + b"\0"
    now, (attributes, sequence) = int(1000 * time.time()), (16, 0) if producer else (0, -1)
    head = struct.pack(">hiqqqhii", attributes, 0, now, now, *(producer or (-1, -1)), sequence, 1)
    rest = head + varint(2 * len(body)) + body
    checked = struct.pack(">ib", 0, 2) + struct.pack(">I", crc32c(rest)) + rest
    return struct.pack(">q", 0) + data(checked)


def create(link, topic):
    """A topic with one partition that keeps everything."""
    configs = {"cleanup.policy": "delete", "retention.ms": "-1", "segment.bytes": str(SEGMENT)}
    named = b"".join(text(key) + text(value) for key, value in configs.items())
    head = struct.pack(">i", 1) + text(topic) + struct.pack(">ihii", 1, 1, 0, len(configs))
    answer = link.ask(CREATE, 2, head + named + struct.pack(">ib", 30_000, 0))
    code = struct.unpack_from(">h", answer, 4 + 4 + 2 + len(topic))[0]
    assert code == 0, f"CreateTopics: {code}"


def compact(link, topic):
    """From now on the topic may be cleaned."""
    config = text("cleanup.policy") + b"\0" + text("compact")
    body = struct.pack(">ib", 1, 2) + text(topic) + struct.pack(">i", 1) + config + b"\0"
    code = struct.unpack_from(">h", link.ask(ALTER, 0, body), 8)[0]
    assert code == 0, f"IncrementalAlterConfigs: {code}"


def cleaner_seconds(broker, topic):
    """How long Kafka's cleaner has worked on a topic, as it says when it is done; 0 before."""
    log = Path(f"{broker.data}.log").read_text(errors="replace")
    found = [took for name, took in CLEANED.findall(log) if name == f"{topic}-0"]
    return sum(float(took.replace(",", "")) for took in found)


def is_clean(broker, link, topic):
    """Kafka replaces one segment after the other, and says when it is done. Sordini replaces all at
    once: then the first record is gone, of whose key there are newer ones."""
    if isinstance(broker, Kafka):
        return cleaner_seconds(broker, topic) > 0
    body = struct.pack(">ii", -1, 1) + text(topic) + struct.pack(">iiq", 1, 0, 1)
    answer = link.ask(OFFSETS, 1, body)
    code, _, offset = struct.unpack_from(">hqq", answer, len(answer) - 18)
    assert code == 0, f"ListOffsets: {code}"
    return offset != 0


def fill(broker, program, topic, records, keys):
    """Every key has its turn, again and again."""
    command = [program, "produce", topic, "--key-separator", ":", "--quiet"]
    command += ["--broker", broker.address]
    filler = subprocess.Popen(command, stdin=subprocess.PIPE)
    names, pad = [f"{n * 7919 % keys:08}:" for n in range(keys)], "v" * 90
    for begin in range(0, records, keys):
        count = min(keys, records - begin)
        for at in range(0, count, 100_000):
            lines = (f"{name}{begin:010}{pad}\n" for name in names[at : min(at + 100_000, count)])
            filler.stdin.write("".join(lines).encode())
    filler.stdin.close()
    assert filler.wait() == 0, "the topic could not be filled"


class Transactor:
    """A transactional producer of the new protocol: the broker adds partitions by itself."""

    def __init__(self, link, topic):
        self.link, self.topic, self.id = link, compact_text(topic), compact_text("transactor")
        find = text("transactor") + b"\1"
        while struct.unpack_from(">h", link.ask(COORDINATOR, 1, find), 4)[0] != 0:
            time.sleep(0.001)
        code = AGAIN[0]
        while code in AGAIN:
            answer = self.ask(INIT_PRODUCER, 4, self.id + struct.pack(">iqh", 60_000, -1, -1))
            code, self.producer, self.epoch = struct.unpack_from(">hqh", answer, 4)
        assert code == 0, f"InitProducerId: {code}"

    def ask(self, api, version, body):
        """In flexible versions headers and bodies end with tagged fields: there are none."""
        return self.link.ask(api, version, b"\0" + body + b"\0")[1:]

    def run(self, count):
        """So many transactions with one record of 100 bytes, in turn; how long they took."""
        batches = [batch(b"v" * 100, (self.producer, self.epoch + n)) for n in range(count)]
        since = time.perf_counter()
        for records in batches:
            part = b"\2" + struct.pack(">i", 0) + varint(len(records) + 1) + records + b"\0"
            body = self.id + struct.pack(">hi", -1, 30_000) + b"\2" + self.topic + part + b"\0"
            self.insist(PRODUCE, 12, body, 1 + len(self.topic) + 1 + 4)
            body = self.id + struct.pack(">qhb", self.producer, self.epoch, 1)
            self.producer, self.epoch = struct.unpack_from(">qh", self.insist(END, 5, body, 4), 6)
        return time.perf_counter() - since

    def insist(self, api, version, body, at):
        """Asks until the transaction before is over. The answer's code is at this place."""
        while True:
            answer = self.ask(api, version, body)
            code = struct.unpack_from(">h", answer, at)[0]
            if code == 0:
                return answer
            assert code in AGAIN, f"API {api}: {code}"
            time.sleep(0.001)


def cleaning(broker, link, topic):
    """A topic that was filled may be cleaned from now on: seconds until it is."""
    broker.settle()
    compact(link, topic)
    since = time.perf_counter()
    while not is_clean(broker, link, topic):
        assert time.perf_counter() - since < CLEAN_WITHIN, f"{topic} is not cleaned"
        time.sleep(0.01)
    return time.perf_counter() - since


def latencies(link, request, is_over):
    """One request after the other until it is over, which is asked now and then: their times."""
    took = []
    while len(took) % LOOK_EVERY or not took or not is_over():
        since = time.perf_counter()
        answer = link.ask(PRODUCE, 3, request)
        took.append(time.perf_counter() - since)
        assert struct.unpack_from(">h", answer, len(answer) - 22)[0] == 0, answer
    return took


def after(seconds):
    """Whether so much time has passed since now."""
    until = time.perf_counter() + seconds
    return lambda: time.perf_counter() > until


def percentile(took):
    return 1e6 * statistics.quantiles(took, n=100)[98]


def beside_cleanings(broker, link, topics):
    """The 99th percentile of a small request while a log is cleaned, and without, in turn; us."""
    one = data(batch(b"v" * 1024))
    request = struct.pack(">hhii", -1, -1, 30_000, 1) + text("small")
    request += struct.pack(">ii", 1, 0) + one
    create(link, "small")
    latencies(link, request, after(2))
    busy, calm = [], []
    for topic in topics:
        broker.settle()
        compact(link, topic)
        since = time.perf_counter()
        took = latencies(link, request, lambda topic=topic: is_clean(broker, link, topic))
        busy.append(percentile(took))
        seconds = time.perf_counter() - since
        broker.settle()
        calm.append(percentile(latencies(link, request, after(seconds))))
    return statistics.median(busy), statistics.median(calm)


def measure(broker, args):
    broker.fresh()
    link, found = Link(broker.port), {}
    create(link, "small-transactions")
    transactor = Transactor(link, "small-transactions")
    transactor.run(args.transactions)
    took = statistics.median(transactor.run(args.transactions) for _ in range(3))
    found[f"{args.transactions:,} small transactions, one after the other, s"] = took
    print(f"{broker.name}: has had transactions", file=sys.stderr, flush=True)
    create(link, "big")
    fill(broker, args.program, "big", args.records, args.keys)
    took = cleaning(broker, link, "big")
    name = f"{args.records:,} records of {args.keys:,} keys until they are clean"
    is_kafka = isinstance(broker, Kafka)
    found[f"{name}, s"] = cleaner_seconds(broker, "big") if is_kafka else took
    found["the same with all waiting, s"] = took
    print(f"{broker.name}: has cleaned", file=sys.stderr, flush=True)
    topics = [f"window-{n}" for n in range(args.windows)]
    for topic in topics:
        create(link, topic)
        fill(broker, args.program, topic, args.window_records, args.window_records // 10)
    busy, calm = beside_cleanings(broker, link, topics)
    found["1 KiB, one request in flight, p99 while a log is cleaned, us"] = busy
    found["the same without, us"] = calm
    found["ratio of the two"] = busy / calm
    return found


def main():
    shape = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=shape)
    parser.add_argument("--transactions", type=int, default=1000)
    parser.add_argument("--records", type=int, default=10_000_000)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--windows", type=int, default=5)
    parser.add_argument("--window-records", type=int, default=2_000_000)
    parser.add_argument("--dir", type=Path, default=ROOT / "target" / "transactions")
    parser.add_argument("--jars", type=Path, default=ROOT / "target" / "kafka")
    parser.add_argument("--program", type=Path, default=ROOT / "target" / "release" / "sordini")
    args = parser.parse_args()
    args.dir.mkdir(parents=True, exist_ok=True)
    fetch_kafka(args.jars)
    overrides = ["log.cleaner.backoff.ms=100"]
    alone = ["transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1"]
    brokers = [
        Sordini("Sordini", args.dir / "sordini", 19393, str(args.program), overrides),
        Kafka("Kafka", args.dir / "kafka", 19493, args.jars, overrides + alone),
    ]
    print(f"load before: {os.getloadavg()[0]:.2f}", flush=True)
    found = []
    for broker in brokers:
        try:
            found.append(measure(broker, args))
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
