#!/usr/bin/env python3
"""Moves groups with every kind of history to a real Kafka, as docs/moving.md describes.

It also compares the partition counts that both give to the internal topics of streams groups, and
moves a cluster with its definitions to two Kafka nodes.
Needs Java 25, and Maven for the first run.
"""

import argparse
import json
import os
import shutil
import struct
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from brokers import HERE, Broker, Kafka, Sordini, fetch_kafka
from with_kafka import AUTHORIZER, SmallKafka

sys.path.append(str(HERE.parent / "data" / "formats"))
from raw import Cluster, Reader, blob, i32, structs, subtopology, text, until

SETTINGS = [
    "offsets.topic.num.partitions=2",
    "transaction.state.log.num.partitions=1",
    "group.initial.rebalance.delay.ms=0",
]
KAFKA_SETTINGS = [
    "transaction.state.log.replication.factor=1",
    "transaction.state.log.min.isr=1",
    "share.coordinator.state.topic.num.partitions=1",
    "share.coordinator.state.topic.replication.factor=1",
    "share.coordinator.state.topic.min.isr=1",
]
WITH_ACLS = [AUTHORIZER, "super.users=User:ANONYMOUS"]
TYPES = ["classic", "consumer", "share", "streams"]
# Every group that survives is at this offset of `jobs`.
POSITION = 3
ODD_ID = "-it's $(odd)"


class Client(Cluster):
    """The requests of a history, and the commands of this build."""

    def __init__(self, program: Path, broker: Broker) -> None:
        super().__init__([broker.address])
        self.program, self.address = program, broker.address

    def run(self, command: str, *words: str, stdin: str = "") -> str:
        line = [str(self.program), *command.split(), "--broker", self.address, *words]
        done = subprocess.run(line, input=stdin, text=True, capture_output=True)
        assert done.returncode == 0, f"{line}: {done.stderr}"
        return done.stdout

    def json(self, command: str, *words: str) -> Any:  # noqa: ANN401
        return json.loads(self.run(f"{command} --json", *words))

    def groups(self) -> dict[str, str]:
        return {group["name"]: group["type"].lower() for group in self.json("group list")}

    def position(self, group: str) -> int | None:
        rows = self.json("group describe", "--", group)[0]["partitions"]
        return rows[0].get("committed", rows[0].get("start")) if rows else None

    def commit(self, group: str, topic: str, producer: tuple[str, bytes] | None = None) -> None:
        """With a leader epoch that the new Kafka has not reached."""

        def code(response: Reader) -> int:
            response.get("iB"), response.text()
            return response.get("Bih")

        partition = struct.pack(">iqi", 0, POSITION, 9) + text("")
        rest = i32(-1) + text("") + b"\0" + structs([text(topic) + structs([partition])])
        if producer is None:
            self.call(8, 8, text(group) + rest, code)
            return
        name, id_and_epoch = producer
        self.call(25, 3, text(name) + id_and_epoch + text(group))
        self.call(28, 3, text(name) + text(group) + id_and_epoch + rest, code)

    def producer(self, name: str) -> tuple[str, bytes]:
        self.find_coordinator(name, 1)
        return name, self.call(22, 2, text(name) + i32(900_000)).take(10)

    def end_transaction(self, producer: tuple[str, bytes], commits: bool) -> None:
        self.call(26, 3, text(producer[0]) + producer[1] + bytes([commits]))

    def start_at_position(self, kind: str, group: str, topic: str = "jobs") -> None:
        if kind == "share":
            options = [f"--topic={topic}", f"--to={POSITION}", "--execute"]
            self.run("group reset --share", *options, "--", group)
        else:
            self.commit(group, topic)

    def heartbeat_as(self, kind: str, group: str, epoch: int, topic: str = "jobs") -> None:
        """The member of that type joins with the epoch 0, and leaves with -1."""
        if kind == "consumer":
            self.consumer_heartbeat(group, kind, epoch, topic)
        elif kind == "share":
            self.share_heartbeat(group, kind, epoch, topic)
        elif kind == "streams":
            self.streams_heartbeat(group, kind, epoch, [subtopology("0", [topic])])
        elif epoch < 0:
            self.call(13, 4, text(group) + structs([text("") + text(kind)]))
        else:
            topics = struct.pack(">hih", 0, 1, len(topic)) + topic.encode()
            protocols = structs([text("range") + blob(topics + i32(-1))])
            head = text(group) + i32(600_000, 60_000) + text("") + text(kind)
            joined = self.call(11, 6, head + text("consumer") + protocols)
            generation, _, _, member = joined.get("i"), joined.text(), joined.text(), joined.text()
            assignments = structs([text(member) + blob(topics + i32(1, 0, -1))])
            self.call(
                14, 4, text(group) + i32(generation) + text(member) + text(kind) + assignments
            )


def write_history(client: Client) -> tuple[dict[str, str], tuple[str, bytes]]:
    """Returns the types of the groups that survive, and the producer of an open transaction."""
    client.find_coordinator("any")
    for topic in ["jobs", "brief"]:
        client.run(f"topic create {topic}")
        client.run(f"produce {topic}", stdin="0\n1\n2\n3\n4\n")
    survivors = {}
    for kind in TYPES:
        for fate in ["active", "empty", "deleted", "expired"]:
            group, topic = f"{kind}-{fate}", "brief" if fate == "expired" else "jobs"
            client.start_at_position(kind, group, topic)
            for epoch in [0] if fate == "active" else [0, -1]:
                client.heartbeat_as(kind, group, epoch, topic)
        client.run(f"group delete {kind}-deleted")
        survivors |= {f"{kind}-active": kind, f"{kind}-empty": kind}
    client.run("topic delete brief")
    until("the expiry", lambda: client.groups() == survivors)

    for group, steps, kind in [
        ("downgraded", [("classic", 0), ("consumer", 0), ("consumer", -1)], "classic"),
        ("converted", [("streams", 0), ("streams", -1), ("consumer", 0)], "consumer"),
    ]:
        client.commit(group, "jobs")
        for protocol, epoch in steps:
            client.heartbeat_as(protocol, group, epoch)
        survivors[group] = kind

    client.commit("reused", "jobs")
    client.run("group delete reused")
    producer = client.producer("teller")
    client.commit("aborted", "jobs", producer)
    client.end_transaction(producer, commits=False)
    # This waits for the abort.
    producer = client.producer("teller")
    for group in ["reused", "aborted", ODD_ID]:
        client.start_at_position("share", group)
        survivors[group] = "share"
    client.commit("pending", "jobs", producer)
    return survivors | {"pending": "classic"}, producer


def copy_segments(sources: list[Path], logs: Path) -> None:
    """The shell script of docs/moving.md."""
    for file in [*logs.glob(".kafka_cleanshutdown"), *logs.glob("*-checkpoint")]:
        file.unlink()
    for log in (log for source in sources for log in source.glob("*-[0-9]*/")):
        # A node of a cluster has only some of the partitions.
        if log.name == "__cluster_metadata-0" or not (logs / log.name).exists():
            continue
        for file in (logs / log.name).iterdir():
            if file.name != "partition.metadata":
                file.unlink()
        for file in log.glob("*.log"):
            shutil.copy(file, logs / log.name / f"{file.name[:20]}.log")


def finish(program: Path, groups: Path, kafka: Kafka) -> None:
    script = ["sh", groups / "finish.sh", "--broker", kafka.address]
    path = f"{program.parent}:{os.environ['PATH']}"
    subprocess.run(
        script, env=os.environ | {"PATH": path}, check=True, capture_output=True, timeout=120
    )


def has_created(client: Client, app: str, topology: list[bytes]) -> bool:
    """Only a heartbeat creates topics, and only once the coordinator knows the source topics."""
    client.streams_heartbeat(app, "a", 0, topology)
    return f"{app}-counts" in client.run("topic list")


def internal_counts(client: Client) -> dict[str, int]:
    """Has the topics of chains created, whose counts depend on the order of the subtopologies."""
    client.find_coordinator("any")
    client.run("topic create clicks --partitions 4")
    client.run("topic create users --partitions 2")
    counts = {}
    for size in [2, 10, 11, 21, 30]:
        app = f"chain{size}"
        topology = [subtopology("0", ["clicks"], writes=[f"{app}-0"])]
        # The others only pass the count on, through one topic each.
        for n in range(1, size + 1):
            sources, reads = ["users"] * (n == size), [f"{app}-{n - 1}"]
            topology.append(subtopology(str(n), sources, reads, [f"{app}-{n}"]))
        topology.append(subtopology(str(size + 1), [], [f"{app}-{size}"], [], [f"{app}-counts"]))
        name = f"{app}-counts"
        until(name, partial(has_created, client, app, topology))
        counts[name] = len(client.json("topic describe", name)["partitions"])
    return counts


@contextmanager
def running(program: Path, broker: Broker) -> Iterator[Client]:
    try:
        broker.start()
        yield Client(program, broker)
    finally:
        broker.stop()


def move(program: Path, writer: Path, kafka: Kafka, work: Path, exports: bool) -> None:
    """`writer` writes the history, this build opens it, and Kafka goes on with it."""
    work.mkdir()
    settings = [*SETTINGS, "offsets.retention.check.interval.ms=200"]
    sordini = Sordini("Sordini", work / "data", kafka.port + 2, str(writer), settings)
    with running(program, sordini) as client:
        survivors, producer = write_history(client)
    sordini.program = str(program)
    with running(program, sordini) as client:
        assert client.position("consumer-empty") == POSITION
        # After the restart, these get the IDs that Kafka would issue next.
        for n in range(3):
            client.run("produce jobs", stdin=f"old{n}\n")
    groups = work / "groups"
    if exports:
        command = "export-logs" if writer == program else "export-groups"
        subprocess.run([program, command, sordini.data, "--output", groups], check=True)
    copy_segments([sordini.data, groups], kafka.data / "logs")

    with running(program, kafka) as client:
        client.end_transaction(producer, commits=True)
        until("the committed transaction", lambda: client.position("pending") == POSITION)
        found = client.groups()
        assert found == survivors, f"Kafka has {found}, expected {survivors}"
        if exports:
            finish(program, groups, kafka)
        for group, kind in survivors.items():
            if exports or kind != "share":
                assert client.position(group) == POSITION, group
        if exports:
            assert client.run("consume jobs --share share-active --count 2") == "3\n4\n"
            assert java_consumer(kafka, "consumer-active") == f"{POSITION}\n"
            for n in range(3):
                client.run("produce jobs", stdin=f"new{n}\n")
            assert client.run("consume jobs").split()[-3:] == ["new0", "new1", "new2"]
            client.heartbeat_as("streams", "streams-active", 0)
            client.heartbeat_as("classic", "classic-active", 0)
    print(f"Kafka has the {len(survivors)} groups of {work.name}", flush=True)


def java_consumer(kafka: Kafka, group: str) -> str:
    """The first record of `jobs` that Kafka's own client gets. It fetches offsets by topic ID."""
    options = ["--bootstrap-server", kafka.address, "--topic", "jobs", "--group", group]
    options += ["--from-beginning", "--max-messages", "1", "--timeout-ms", "60000"]
    options += ["--command-property", "group.protocol=consumer"]
    command = kafka.java("256m", "org.apache.kafka.tools.consumer.ConsoleConsumer", *options)
    return subprocess.run(command, check=True, text=True, capture_output=True).stdout


class Node(Sordini):
    """One of three nodes, whose client ports are followed by their peer ports."""

    def __init__(self, program: Path, work: Path, port: int, node: int) -> None:
        keys = [*SETTINGS, *WITH_ACLS, "log.retention.ms=-1"]
        super().__init__(f"node {node}", work / str(node), port + node - 1, str(program), keys)
        peers = ",".join(f"{n}@127.0.0.1:{port + 2 + n}" for n in (1, 2, 3))
        self.membership = ["--node", str(node), "--peers", peers]

    def command(self) -> list[str]:
        return [*super().command(), *self.membership]


def kafka_nodes(jars: Path, work: Path, port: int) -> list[Kafka]:
    """Two brokers, of which the first is the controller. Retention acts at once."""
    keys = [*SETTINGS, *KAFKA_SETTINGS, *WITH_ACLS, "offsets.topic.replication.factor=2"]
    keys += ["log.retention.check.interval.ms=200", "log.initial.task.delay.ms=0"]
    second = ["process.roles=broker", "node.id=2", f"listeners=PLAINTEXT://127.0.0.1:{port + 2}"]
    second.append(f"controller.quorum.voters=1@127.0.0.1:{port + 1}")
    return [
        SmallKafka("Kafka 1", work / "kafka1", port, jars, keys),
        SmallKafka("Kafka 2", work / "kafka2", port + 2, jars, keys + second),
    ]


@contextmanager
def all_running(program: Path, nodes: list[Any]) -> Iterator[Client]:
    """The first node stops last."""
    with ExitStack() as stack, ThreadPoolExecutor() as pool:
        for node in nodes:
            stack.callback(node.stop)
        list(pool.map(lambda node: node.start(), nodes))
        client = Client(program, nodes[0])
        until("all nodes", lambda: client.json("health")["brokers"] == len(nodes))
        yield client


def rotate_leaders(client: Client, topic: str) -> None:
    """Makes each partition's second replica its leader."""

    def partitions() -> Any:  # noqa: ANN401
        return client.json("topic describe", topic)["partitions"]

    until("a full ISR", lambda: all(len(p["in_sync"]) == len(p["replicas"]) for p in partitions()))
    orders = [[*p["replicas"][1:], p["replicas"][0]] for p in partitions()]
    moves = [f"{topic}-{n}={','.join(map(str, order))}" for n, order in enumerate(orders)]
    client.run("reassignment start", *moves)
    until("the new order", lambda: [p["replicas"] for p in partitions()] == orders)
    client.run(f"cluster elect --topic {topic}")
    until("the new leaders", lambda: all(p["leader"] == p["replicas"][0] for p in partitions()))


def write_old(client: Client, topic: str, values: range) -> None:
    """Kafka's default retention would delete these."""
    records = ({"key": str(n), "value": str(n), "timestamp": 1_000_000_000_000} for n in values)
    client.run(f"produce {topic} --json", stdin="\n".join(map(json.dumps, records)))


def move_cluster(program: Path, jars: Path, work: Path, port: int) -> None:
    """Three nodes, of which one is behind, become two of Kafka's."""
    work.mkdir()
    nodes = [Node(program, work, port + 3, node) for node in (1, 2, 3)]
    kafkas, definitions = kafka_nodes(jars, work, port), work / "definitions.json"
    with all_running(program, nodes) as client:
        client.run("topic create archive -p 3 --config flush=relaxed")
        client.run("topic create state --config cleanup.policy=compact")
        client.run("topic create brief --config retention.ms=1h")
        client.run("acl add alice read --topic archive --group billing")
        client.run("quota set --user alice consumer_byte_rate=1MiB")
        client.run("group config billing --set consumer.session.timeout.ms=50s")
        client.run("group reset billing --topic archive --to 0 --execute")
        # The leader epochs in these logs are beyond those of the new Kafka.
        for first in range(0, 50, 10):
            write_old(client, "archive", range(first, first + 10))
            rotate_leaders(client, "archive")
        nodes[2].stop()
        write_old(client, "archive", range(50, 60))
        write_old(client, "state", range(3))
        write_old(client, "brief", range(3))
        client.run("group reset billing --to -1 --execute")
        records = sorted(client.run("consume archive state --json").splitlines())
        definitions.write_text(client.run("definitions export"))
    for kafka in kafkas:
        kafka.prepare()
    with all_running(program, kafkas) as client:
        client.run("definitions apply --internal-topics --replicas 2 --yes", str(definitions))
        until("the partitions", lambda: client.json("cluster")["partitions"]["incomplete"] == 0)
    logs = work / "logs"
    subprocess.run([program, "export-logs", *(n.data for n in nodes), "-o", logs], check=True)
    for kafka in kafkas:
        copy_segments([logs], kafka.data / "logs")

    with all_running(program, kafkas) as client:
        finish(program, logs, kafkas[0])
        until("Kafka's retention", lambda: client.run("consume brief") == "")
        ours, theirs = (
            json.loads(definitions.read_text()),
            json.loads(client.run("definitions export")),
        )
        del ours["topics"]["archive"]["configs"]["flush"]
        for topic in ours["topics"].values():
            topic["replicas"] = 2
        for part in ["topics", "group_configs", "acls", "quotas"]:
            assert ours[part] and ours[part] == theirs[part], f"Kafka has {theirs[part]}"
        assert client.json("group list")[0]["lag"] == 3
        # Each replica serves all records, and follows new ones.
        for first in (100, 110, 120):
            found = client.run("consume archive state --json").splitlines()
            assert set(records) <= set(found) and len(found) == len(records) + first - 100
            write_old(client, "archive", range(first, first + 10))
            rotate_leaders(client, "archive")
        # A move to a stopped broker stays in progress.
        client.run("reassignment start brief-0=1")
        kafkas[1].stop()
        client.run("reassignment start brief-0=1,2 --no-wait")
        assert client.json("reassignment list")[0]["adding"] == [2]
        client.run("reassignment cancel --yes")
        assert client.json("reassignment list") == []
    print(f"two Kafka nodes have the {len(records)} records and the definitions of a cluster")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, required=True, help="a binary named sordini")
    parser.add_argument("--previous", type=Path, help="also move a directory of this release")
    parser.add_argument("--jars", type=Path, default=HERE.parents[1] / "target/peers/kafka-jars")
    parser.add_argument("--port", type=int, default=19400, help="the first of nine ports")
    parser.add_argument("--only-cluster", action="store_true", help="skip the single brokers")
    args = parser.parse_args()
    program, work = args.program.resolve(), Path(tempfile.mkdtemp(prefix="way-back-"))
    print(f"directories and logs are in {work}, and stay there after a failure", flush=True)
    fetch_kafka(args.jars)
    move_cluster(program, args.jars, work / "cluster", args.port)
    if args.only_cluster:
        shutil.rmtree(work)
        return

    sordini = Sordini("Sordini", work / "counts", args.port + 2, str(program), SETTINGS)
    with running(program, sordini) as client:
        ours = internal_counts(client)
    kafka = Kafka("Kafka", work / "kafka", args.port, args.jars, SETTINGS + KAFKA_SETTINGS)
    kafka.prepare()
    with running(program, kafka) as client:
        client.run("topic create jobs")
        client.find_coordinator("any")
        client.producer("any")
    empty = shutil.copytree(kafka.data, work / "empty")

    # A plain copy must load too, but has no share offsets, and offsets with the old topic IDs.
    moves = {"a-copy": (program, False), "an-export": (program, True)}
    if args.previous:
        moves["the-previous-release"] = (args.previous.resolve(), True)
    for name, (writer, exports) in moves.items():
        shutil.rmtree(kafka.data)
        shutil.copytree(empty, kafka.data)
        move(program, writer, kafka, work / name, exports)

    with running(program, kafka) as client:
        theirs = internal_counts(client)
    assert ours == theirs, f"Kafka's partition counts are {theirs}, and ours {ours}"
    print(f"streams groups get Kafka's partition counts: {ours}")
    shutil.rmtree(work)


if __name__ == "__main__":
    main()
