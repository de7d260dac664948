#!/usr/bin/env python3
"""Makes the data directories that a released program wrote, for every later version to open.

    make.py PROGRAM NUMBER RELEASE [NAME...]

runs the released PROGRAM (`sordini`) and writes, into the folder NUMBER beside this file,
`stopped.tar.gz` (a broker that was stopped in order) and `killed.tar.gz` (one that was killed with
`kill -9` under load), and the same of three nodes as `cluster-stopped` and `cluster-killed`. Each
has a `.json` that says what must be read back. RELEASE is the commit or version of the program. It
needs the Python clients of `tests/clients/setup.sh`; docs/internals/formats.md has the commands.
With NAMEs, such as `cluster-killed`, it writes only those.

The stopped directories begin at the highest feature level, the single one as an import from Kafka.
The killed ones begin at level 1, and are raised in their last run. Node 3 of the killed cluster has
also recovered from a damaged journal. Each archive has the object store, `bucket`, beside `data`.

The CRC-32 of a partition covers its records in order: offset, timestamp, key, value, the number of
headers, and key and value of each. Numbers are big-endian (8, 8 and 4 bytes); bytes follow their
length (4 bytes; -1 for null).
"""

# mypy: disable-error-code="import-untyped"

import atexit
import itertools
import json
import signal
import socket
import struct
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
import zlib
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import queues
from kafka import KafkaAdminClient, KafkaProducer, TopicPartition
from kafka.admin import NewPartitions, NewTopic
from kafka.errors import KafkaTimeoutError
from origins import damage_hard_state, damage_journal, kafka_directory
from raw import Cluster, until
from state import SETTINGS, TIMEOUT, TOKEN, State

# Small, so that a few megabytes make the journal go round.
JOURNAL = ["--set", "journal.bytes=4194304", "--set", "journal.file.bytes=1048576"]
KEPT = {"retention.ms": "-1"}
BULK_BYTES = 10 << 20
LOAD_SECONDS = 0.5

Header = tuple[str, bytes]


@dataclass
class Record:
    """A record as it was sent."""

    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[Header]

    def encode(self, offset: int) -> bytes:
        """The bytes that a partition's CRC covers."""

        def sized(data: bytes | None) -> bytes:
            return struct.pack(">i", -1) if data is None else struct.pack(">i", len(data)) + data

        head = struct.pack(">qq", offset, self.timestamp) + sized(self.key) + sized(self.value)
        headers = b"".join(sized(key.encode()) + sized(value) for key, value in self.headers)
        return head + struct.pack(">i", len(self.headers)) + headers


@dataclass
class Partition:
    """What was acknowledged, by offset."""

    records: dict[int, Record] = field(default_factory=dict)
    start: int = 0
    # Whether more may be there than was acknowledged.
    open_end: bool = False

    def manifest(self) -> dict[str, Any]:
        offsets = sorted(self.records)
        if offsets != list(range(len(offsets))):
            sys.exit(f"acknowledged offsets with holes: {offsets}")
        crc = 0
        for offset in offsets[self.start :]:
            crc = zlib.crc32(self.records[offset].encode(offset), crc)
        return {"start": self.start, "end": len(offsets), "crc": crc, "open_end": self.open_end}


@dataclass
class Topic:
    """What must be known of a topic."""

    partitions: list[Partition]
    settings: dict[str, str]


def reserve() -> str:
    """A loopback address that only a listener with SO_REUSEADDR can take."""
    held = socket.socket()
    held.bind(("127.0.0.1", 0))
    held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    atexit.register(held.close)
    return f"127.0.0.1:{held.getsockname()[1]}"


class Broker:
    """The released program on a data directory, or several nodes on directories below it."""

    def __init__(self, program: str, data: Path, nodes: int, settings: list[str]) -> None:
        listen = {node: reserve() for node in range(1, nodes + 1)}
        self.peer = {node: reserve() for node in listen}
        peers = ",".join(f"{node}@{address}" for node, address in self.peer.items())
        self.address, self.http = listen[1], reserve()
        self.cluster, self.sasl = Cluster(list(listen.values())), reserve()
        self.processes = []
        settings = [*settings, *queues.SETTINGS]
        settings.append(f"remote.log.storage.url=file://{data.with_name('bucket')}")
        self.serve = [program, "serve", *JOURNAL, *(f"--set={s}" for s in SETTINGS + settings)]
        for node, address in listen.items():
            sasl = self.sasl if node == 1 else reserve()
            listeners = f"--set=listeners=PLAINTEXT://{address},SASL_PLAINTEXT://{sasl}"
            command = [*self.serve, listeners, f"--set={queues.LOGIN}", "--log", "error"]
            command += ["--data", str(data / str(node) if nodes > 1 else data)]
            command += ["--node", str(node), "--peers", peers] if nodes > 1 else []
            command += ["--http", self.http, "--http-token", TOKEN] if node == 1 else []
            self.processes.append(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
            atexit.register(self.processes[-1].kill)
        for process in self.processes:
            assert process.stdout is not None
            said = process.stdout.readline()
            if "listening on " not in said:
                sys.exit(f"expected {program} to say where it listens, it said {said!r}")

    def end(self, how: signal.Signals) -> None:
        for process in self.processes:
            process.send_signal(how)
        for process in self.processes:
            if process.wait(60) != 0 and how != signal.SIGKILL:
                sys.exit(f"a broker exited with {process.returncode}")


class Writer:
    """Fills a data directory, and remembers what was acknowledged."""

    def __init__(self, program: str, data: Path, nodes: int) -> None:
        self.program, self.data, self.nodes = program, data, nodes
        self.state = State(program, nodes)
        self.topics: dict[str, Topic] = {}
        self.deleted: list[str] = []
        # The nodes that still lack something which the others have.
        self.damaged: list[int] = []
        self.level = 0
        self.queues: dict[str, Any] = {}

    def import_from_kafka(self) -> None:
        now, values = int(time.time() * 1000), [b"from", b"Kafka"]
        source = self.data.with_name("kafka")
        kafka_directory(source, "imported", now, values)
        subprocess.run([self.program, "import", source, "--data", self.data], check=True)
        records = {offset: Record(now, None, value, []) for offset, value in enumerate(values)}
        self.topics["imported"] = Topic([Partition(records)], dict(KEPT))

    def start(self, settings: list[str]) -> None:
        self.broker = Broker(self.program, self.data, self.nodes, settings)
        self.admin = KafkaAdminClient(bootstrap_servers=self.broker.address)

    def end(self, how: signal.Signals) -> None:
        self.admin.close()
        self.broker.end(how)

    def producer(self, **settings: Any) -> KafkaProducer:
        return KafkaProducer(bootstrap_servers=self.broker.address, **settings)

    def create(self, name: str, partitions: int, settings: dict[str, str] | None = None) -> None:
        settings = KEPT | (settings or {})
        self.admin.create_topics([NewTopic(name, partitions, self.nodes, topic_configs=settings)])
        self.topics[name] = Topic([Partition() for _ in range(partitions)], settings)

    def delete(self, name: str) -> None:
        self.admin.delete_topics([name])
        del self.topics[name]
        self.deleted.append(name)

    def add_partitions(self, name: str, total: int) -> None:
        self.admin.create_partitions({name: NewPartitions(total)})
        partitions = self.topics[name].partitions
        partitions.extend(Partition() for _ in range(total - len(partitions)))

    def alter(self, name: str, unset: str, settings: dict[str, str]) -> None:
        pairs = [f"--set={key}={value}" for key, value in settings.items()]
        command = [self.program, "topic", "alter", name, f"--unset={unset}", *pairs]
        subprocess.run([*command, "--broker", self.broker.address], check=True)
        topic = self.topics[name]
        del topic.settings[unset]
        topic.settings.update(settings)

    def trim(self, name: str, partition: int, start: int) -> None:
        self.admin.delete_records({TopicPartition(name, partition): start})
        self.topics[name].partitions[partition].start = start

    def produce(self, name: str, count: int, **settings: Any) -> None:
        """Writes records of every shape to each partition, in several batches."""
        has_keys = self.topics[name].settings.get("cleanup.policy") == "compact"
        producer = self.producer(**settings)
        for index, partition in enumerate(self.topics[name].partitions):
            sent = []
            for n in range(count):
                record = Record(
                    timestamp=int(time.time() * 1000) - count + n,
                    key=None if n % 4 == 0 and not has_keys else f"key {n % 7}".encode(),
                    value=None if n % 4 == 1 else f"{name} {index} {n} ".encode() * (1 + n % 9),
                    headers=[("source", b"make"), ("empty", b"")][: n % 3],
                )
                sent.append((send(producer, name, index, record), record))
                if n % 8 == 7:
                    producer.flush()
            for future, record in sent:
                partition.records[future.get(30).offset] = record
        producer.close()

    def go_round(self) -> None:
        """Sends more through the journal than fits, on a topic that is deleted afterwards."""
        self.create("bulk", 2)
        producer = self.producer(enable_idempotence=False)
        for n in range(BULK_BYTES >> 16):
            producer.send("bulk", b"bulk" * (1 << 14), partition=n % 2)
        producer.close()
        self.delete("bulk")
        while any(self.data.glob("*/bulk-*" if self.nodes > 1 else "bulk-*")):
            time.sleep(0.05)

    def tier(self) -> None:
        """The first records of two topics are only in the bucket, and `history` starts later."""
        for name, partitions, rounds in [("jobs", 1, 2), ("history", 2, 3)]:
            self.create(name, partitions, queues.TIERED)
            for _ in range(rounds):
                self.produce(name, 5)
                time.sleep(0.15)
        self.trim("history", 0, 2)
        first = f"{'*/' if self.nodes > 1 else ''}history-*/{0:020}*.log"
        until("the local retention", lambda: not any(self.data.glob(first)))

    def merge_chunks(self) -> None:
        """`trickle` uploads one record at a time, until the bucket has a chunk with several."""
        self.create("trickle", 1, {"remote.storage.enable": "true", "local.retention.bytes": "0"})
        producer, records = self.producer(), self.topics["trickle"].partitions[0].records
        chunks = self.data.with_name("bucket") / "topics"

        def most_in_a_chunk() -> int:
            try:
                return max(path.read_bytes().count(b"<drop>") for path in chunks.glob("*/*/[!.]*"))
            except FileNotFoundError:
                return 0

        def is_offloaded(offset: int) -> bool:
            topic = json.loads(self.state.run("topic", "describe", "trickle", "--json"))
            return bool(topic["partitions"][0].get("first_local_offset", 0) > offset)

        while most_in_a_chunk() < 2:
            record = Record(int(time.time() * 1000), None, b"<drop>", [])
            records[send(producer, "trickle", 0, record).get(30).offset] = record
            until("the upload", lambda: is_offloaded(max(records)))
        producer.close()

    def join_and_leave(self) -> None:
        """Node 4 joins the cluster and is decommissioned."""
        command = [*self.broker.serve, "--node", "4", "--peers", f"4@{reserve()}", "--log", "error"]
        command += ["--join", self.broker.peer[1], "--listen", reserve()]
        command += ["--data", str(self.data.with_name("joined"))]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as node:
            atexit.register(node.kill)
            assert node.stdout is not None
            node.stdout.readline()
            self.state.run("cluster", "decommission", "4")

    def remove_and_add_replicas(self) -> None:
        """Two replicas are emptied by a `Restart` frame, and then copy the log again."""
        self.create("moved", 1)
        self.produce("moved", 10)
        for replicas in ["1", "3"]:
            self.state.run("topic", "alter", "moved", "--replicas", replicas)
        self.produce("moved", 5)

    def recover_from_damage(self) -> None:
        """Node 3 loses the hard state of one replica and records of another, and runs alone."""
        data = self.data / "3"
        damage_hard_state(data, "damaged-0")
        damage_journal(data, b"damaged 1 2 ")
        peers = ",".join(f"{node}@{address}" for node, address in self.broker.peer.items())
        command = [*self.broker.serve, "--node", "3", "--peers", peers, "--listen", reserve()]
        with tempfile.NamedTemporaryFile() as log:
            node = subprocess.Popen([*command, "--data", data], stderr=log)
            atexit.register(node.kill)
            deadline = time.monotonic() + TIMEOUT
            while "damaged-0: the state of this node's" not in (said := Path(log.name).read_text()):
                if node.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"node 3 has not lost its hard state; run this again\n{said}")
                time.sleep(0.1)
            node.terminate()
            node.wait(TIMEOUT)
        self.damaged.append(3)

    def load(self) -> None:
        """Kills the broker while two producers write."""
        self.create("load", 2)
        threads = [
            threading.Thread(target=self.pour, args=(index, {"enable_idempotence": index == 0}))
            for index in range(2)
        ]
        for thread in threads:
            thread.start()
        time.sleep(LOAD_SECONDS)
        self.broker.end(signal.SIGKILL)
        for thread in threads:
            thread.join()

    def pour(self, index: int, settings: dict[str, Any]) -> None:
        """Writes until the broker is gone."""
        partition = self.topics["load"].partitions[index]
        partition.open_end = True
        producer = self.producer(request_timeout_ms=1000, delivery_timeout_ms=1500, **settings)
        sent: list[tuple[Any, Record]] = []
        while self.broker.processes[0].poll() is None:
            record = Record(int(time.time() * 1000), None, f"load {len(sent)}".encode(), [])
            sent.append((send(producer, "load", index, record), record))
            time.sleep(0.001)
        try:
            producer.close(3)
        except KafkaTimeoutError:
            pass  # Nobody will ever say what became of the last ones.
        for future, record in sent:
            if future.succeeded():
                partition.records[future.value.offset] = record


def send(producer: KafkaProducer, topic: str, partition: int, record: Record) -> Any:
    return producer.send(
        topic,
        record.value,
        key=record.key,
        headers=record.headers,
        partition=partition,
        timestamp_ms=record.timestamp,
    )


def fill(program: str, data: Path, nodes: int, killed: bool) -> Writer:
    """Two starts, so that the second finds a checkpoint and writes everything behind it again."""
    writer = Writer(program, data, nodes)
    if nodes == 1 and not killed:
        writer.import_from_kafka()
    writer.start(["feature.level.max=1"] if killed else [])
    writer.create("orders", 3)
    compact = {"cleanup.policy": "compact", "max.message.bytes": "2000000", "segment.ms": "9999999"}
    writer.create("settings", 1, compact)
    writer.create("trimmed", 1)
    writer.produce("orders", 30, compression_type="gzip")
    writer.produce("settings", 10, enable_idempotence=False)
    writer.produce("trimmed", 200)
    writer.trim("trimmed", 0, 20)
    writer.state.write(writer.broker.address, writer.broker.http)
    writer.go_round()
    writer.end(signal.SIGTERM)

    writer.start([])
    writer.create("late", 2, {"segment.ms": "86400000", "flush": "relaxed"})
    writer.create("brief", 1)
    writer.produce("brief", 8)
    writer.delete("brief")
    writer.add_partitions("orders", 4)
    writer.alter("settings", "segment.ms", {"max.message.bytes": "3000000"})
    writer.produce("orders", 20)
    writer.produce("late", 15, compression_type="lz4")
    writer.trim("trimmed", 0, 133)
    writer.state.write(writer.broker.address, writer.broker.http)
    if killed:
        writer.state.run("cluster", "features", "--upgrade")
    writer.tier()
    writer.merge_chunks()
    writer.queues = queues.write(writer.state, writer.broker.cluster, writer.broker.sasl)
    if nodes > 1:
        writer.join_and_leave()
        writer.remove_and_add_replicas()
        writer.create("damaged", 2)
        writer.produce("damaged", 10)
        writer.state.run("cluster", "check", "--wait", "60")
    writer.level = json.loads(writer.state.run("cluster", "features", "--json"))["level"]
    queues.await_recovery_point(writer.state, data.with_name("bucket"))
    writer.state.leave_transaction_open()
    if killed:
        writer.load()
    else:
        writer.end(signal.SIGTERM)
    if killed and nodes > 1:
        writer.recover_from_damage()
    return writer


def pack(data: Path, archive: Path, *siblings: str) -> None:
    """Packs the directory, its bucket and `siblings`, with neither owners nor times."""

    def plain(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        entry.uid = entry.gid = entry.mtime = 0
        entry.uname = entry.gname = ""
        return None if entry.name.endswith("/.lock") else entry

    with tarfile.open(archive, "w:gz", compresslevel=9) as tar:
        tar.add(data, "data", filter=plain)
        for name in ["bucket", *siblings]:
            tar.add(data.with_name(name), name, filter=plain)


def main() -> None:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    program, number, release, *names = sys.argv[1:]
    into = Path(__file__).parent / number
    into.mkdir(exist_ok=True)
    for nodes, end in itertools.product([1, 3], ["stopped", "killed"]):
        name = f"cluster-{end}" if nodes > 1 else end
        if names and name not in names:
            continue
        with tempfile.TemporaryDirectory() as scratch:
            data = Path(scratch) / "data"
            writer = fill(program, data, nodes, end == "killed")
            pack(data, into / f"{name}.tar.gz")
        topics = {
            name: {
                "settings": topic.settings,
                "partitions": [partition.manifest() for partition in topic.partitions],
            }
            for name, topic in writer.topics.items()
        }
        manifest = {"release": release, "topics": topics, "deleted": writer.deleted}
        manifest["state"] = writer.state.expected
        manifest |= {"level": writer.level, "damaged": writer.damaged, "queues": writer.queues}
        (into / f"{name}.json").write_text(json.dumps(manifest, indent=1) + "\n")


if __name__ == "__main__":
    main()
