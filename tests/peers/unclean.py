#!/usr/bin/env python3
"""`sordini watch` on Apache Kafka: no alarm for a clean failover, a loss for an unclean one.

Kafka has a controller and two brokers, min.insync.replicas=1 and unclean elections enabled. This
needs Java 25 and Maven, and writes the logs and both timeline pages to target/peers/unclean.
"""

import argparse
import json
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path

HERE = Path(__file__).resolve().parent
PEERS = HERE.parents[1] / "target/peers"
JARS, HOME = PEERS / "kafka-jars", PEERS / "unclean"
LOG4J = f"-Dlog4j2.configurationFile={HERE / 'kafka/log4j2.properties'}"
JAVA = [
    "java",
    "-Xmx512m",
    "-XX:TieredStopAtLevel=1",
    "-XX:+UseSerialGC",
    LOG4J,
    "-cp",
    f"{JARS}/*",
]
CONTROLLER, BROKERS = 0, (1, 2)
TIMEOUT_SECONDS = 300
PHASE_SECONDS = 6
SETTINGS = {
    "unclean.leader.election.enable": "true",
    "min.insync.replicas": 1,
    "offsets.topic.replication.factor": 2,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.replication.factor": 2,
    "transaction.state.log.min.isr": 1,
    "transaction.state.log.num.partitions": 1,
    "broker.heartbeat.interval.ms": 500,
    "broker.session.timeout.ms": 4000,
    "controller.listener.names": "CONTROLLER",
    "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
}


def until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not holds():
        assert time.monotonic() < deadline, f"timed out waiting for {what}; see {HOME}"
        time.sleep(1)


class Kafka:
    """The nodes, which are killed on `close`."""

    def __init__(self, program: str) -> None:
        self.program = program
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        # Bound, so that no other socket gets the port of a node that is down.
        self.sockets = [socket.socket() for _ in (CONTROLLER, *BROKERS)]
        for held in self.sockets:
            held.bind(("127.0.0.1", 0))
            held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.addresses = [f"127.0.0.1:{held.getsockname()[1]}" for held in self.sockets]
        self.bootstrap = ",".join(self.addresses[node] for node in BROKERS)

    def format(self, node: int, transaction_version: int) -> None:
        role, name = ("broker", "PLAINTEXT") if node in BROKERS else ("controller", "CONTROLLER")
        settings = SETTINGS | {
            "node.id": node,
            "process.roles": role,
            "listeners": f"{name}://{self.addresses[node]}",
            "controller.quorum.voters": f"{CONTROLLER}@{self.addresses[CONTROLLER]}",
            "log.dirs": HOME / f"data-{node}",
        }
        config = HOME / f"{node}.properties"
        config.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        command = [*JAVA, "kafka.tools.StorageTool", "format", "-t", "AAAAAAAAQACAAAAAAAAAAQ"]
        command += ["-c", str(config), "--feature", f"transaction.version={transaction_version}"]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def start(self, node: int) -> None:
        with (HOME / f"{node}.log").open("ab") as log:
            command = [*JAVA, "kafka.Kafka", str(HOME / f"{node}.properties")]
            self.processes[node] = subprocess.Popen(command, stdout=log, stderr=log, cwd=HOME)

    def kill(self, node: int) -> None:
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    def sordini(self, *words: str) -> str:
        """What a command prints; nothing if it fails."""
        command = [self.program, *words, "--broker", self.bootstrap, "--timeout", "2"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return "" if done.returncode else done.stdout

    def has_isr(self, topic: str, *nodes: int) -> bool:
        """Whether exactly these nodes are in sync."""
        shown = json.loads(self.sordini("topic", "describe", topic, "--json") or "null")
        return bool(shown) and all(set(p["in_sync"]) == set(nodes) for p in shown["partitions"])

    def all_have_isr(self, topic: str, *nodes: int) -> bool:
        """The same for both coordinators too."""
        topics = (topic, "__consumer_offsets", "__transaction_state")
        return all(self.has_isr(name, *nodes) for name in topics)

    def watch(self, name: str, faults: Callable[[Kafka, str], None]) -> tuple[int, str]:
        """Runs all checks during `faults`, and returns the exit code and the output."""
        command = [self.program, "watch", "--broker", self.bootstrap, "--replicas", "2"]
        command += ["--partitions", "2", "--check", "all", "--html", str(HOME / f"{name}.html")]
        command += ["--stall", "2", "--timeout", "120"]
        output = HOME / f"{name}.txt"
        with output.open("w") as log, ExitStack() as stack:
            watch = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
            stack.callback(watch.kill)
            topic = f"watch-{watch.pid}-0"
            until("both replicas", lambda: self.all_have_isr(topic, *BROKERS))
            time.sleep(PHASE_SECONDS)
            faults(self, topic)
            time.sleep(PHASE_SECONDS)
            watch.send_signal(signal.SIGINT)
            code = watch.wait(TIMEOUT_SECONDS)
        print(f"--- {name}\n{output.read_text()}", flush=True)
        return code, output.read_text()

    def close(self) -> None:
        for node in list(self.processes):
            self.kill(node)
        for held in self.sockets:
            held.close()


def clean_failovers(kafka: Kafka, topic: str) -> None:
    """Each broker is killed while the other is in sync."""
    for victim, survivor in (BROKERS, BROKERS[::-1]):
        kafka.kill(victim)
        until("the failover", lambda survivor=survivor: kafka.all_have_isr(topic, survivor))
        kafka.start(victim)
        until("both replicas", lambda: kafka.all_have_isr(topic, *BROKERS))


def unclean_election(kafka: Kafka, topic: str) -> None:
    """Broker 1 acknowledges writes alone and dies. Broker 2 returns without them, and leads."""
    kafka.kill(2)
    until("broker 1 to be alone", lambda: kafka.all_have_isr(topic, 1))
    time.sleep(PHASE_SECONDS)
    kafka.kill(1)
    kafka.start(2)
    until("the unclean election", lambda: kafka.has_isr(topic, 2))
    # __transaction_state allows no unclean election, so transactions wait for broker 1.
    kafka.start(1)
    until("both replicas", lambda: kafka.all_have_isr(topic, *BROKERS))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", default="target/release/sordini", help="the sordini binary")
    parser.add_argument(
        "--transaction-version",
        type=int,
        choices=(0, 1, 2),
        default=2,
        help="below 2, Kafka uses the transaction protocol of its releases before 4.0",
    )
    options = parser.parse_args()
    if not shutil.which(options.program):
        parser.error(f"{options.program} is no program; run `cargo build --release`")
    if not any(JARS.glob("kafka_2.13-*.jar")):
        goal = [
            "dependency:copy-dependencies",
            "-DincludeScope=runtime",
            f"-DoutputDirectory={JARS}",
        ]
        subprocess.run(["mvn", "-q", "-B", "-f", HERE / "kafka/pom.xml", *goal], check=True)
    shutil.rmtree(HOME, ignore_errors=True)
    HOME.mkdir(parents=True)
    with closing(Kafka(options.program)) as kafka:
        for node in (CONTROLLER, *BROKERS):
            kafka.format(node, options.transaction_version)
            kafka.start(node)
        create = ["topic", "create", "ready", "--replicas", "2", "--if-not-exists"]
        until("both brokers", lambda: kafka.sordini(*create))
        code, said = kafka.watch("unclean", unclean_election)
        for violation in ("  partition 0: lost", "transactions, partition 0: lost", "rolled back"):
            assert code == 1 and violation in said, f"not found: {violation}"
        _, said = kafka.watch("clean", clean_failovers)
        assert "all atomic" in said, "a false alarm"
    print(f"the loss was found; see {HOME / 'unclean.html'}")


if __name__ == "__main__":
    main()
