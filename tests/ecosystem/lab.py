"""What the checks of this folder have in common: a broker, Kafka's jars, and processes that end with the check.

Each check is one command and needs Java 25, Maven and kcat. The broker is `target/release/sordini`, which is built
first, or what the environment variable SORDINI names. Everything lies below `target/ecosystem`, jars are fetched once.
With SORDINI_NODES=3 the broker is a cluster whose nodes are killed in turn; see nodes.py.
A secured cluster needs OpenSSL 3, debezium.py PostgreSQL, clickhouse.py Python 3.14, and prometheus.py Prometheus.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from types import TracebackType
from typing import Any

from nodes import Nodes, reserve_address
from security import ACLS, PLAIN_USER, USER, Security

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
KAFKA = "4.4.0"
PATIENCE = 300.0  # seconds for anything that has to happen at last
# These JVMs are killed before the optimizing compiler pays off.
SHORT_LIVED = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]

POM = """<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>sordini</groupId><artifactId>ecosystem</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>{}</dependencies>
</project>"""
DEPENDENCY = "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency>"


class Lab:
    """A folder of its own, and what runs in it."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.home = ROOT / "target/ecosystem" / name
        shutil.rmtree(self.home, ignore_errors=True)
        self.home.mkdir(parents=True)
        self.program = program()
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.since = time.monotonic()
        self.replicas = int(os.environ.get("SORDINI_NODES", "1"))
        assert self.replicas in (1, 3), "SORDINI_NODES must be 1 or 3"
        self.nodes = Nodes(self.program, self.home, self.say)
        # The address of each node's HTTP port.
        self.pages: list[str] = []
        # What the program under test needs to log in, by Java's names and by librdkafka's.
        self.java_login: dict[str, str] = {}
        self.librdkafka_login: dict[str, str] = {}

    def __enter__(self) -> Lab:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            for name in reversed(list(self.processes)):
                self.end(name, signal.SIGKILL if error else signal.SIGTERM)
        finally:
            self.nodes.close()
        if error:
            print(f"{self.name} failed; logs are in {self.home}", file=sys.stderr)
        else:
            self.nodes.verify()
            self.say("all is as it should be")

    def say(self, what: str) -> None:
        print(f"{time.monotonic() - self.since:6.1f} s  {what}", flush=True)

    # Processes

    def start(self, name: str, command: Iterable[object], **environment: str) -> None:
        """Starts a process, which writes to NAME.log."""
        with open(self.home / f"{name}.log", "ab") as log:
            self.processes[name] = subprocess.Popen(
                [str(word) for word in command],
                stdout=log,
                stderr=log,
                cwd=self.home,
                env={**os.environ, **environment},
            )

    def end(self, name: str, how: signal.Signals = signal.SIGTERM) -> None:
        process = self.processes.pop(name)
        process.send_signal(how)
        try:
            process.wait(30)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()

    def kill(self, name: str) -> None:
        """As a crash would."""
        self.end(name, signal.SIGKILL)

    def until(self, what: str, holds: Callable[[], Any], patience: float = PATIENCE) -> Any:
        """Waits for something to be there, and returns it."""
        until = time.monotonic() + patience
        while True:
            self.nodes.raise_failure()
            asked = time.monotonic()
            found = holds()
            if found:
                self.say(what)
                return found
            ended = [name for name, process in self.processes.items() if process.poll() is not None]
            if ended or time.monotonic() > until:
                raise AssertionError(f"it never came to this: {what}" + (f"; {ended} has ended" if ended else ""))
            # An expensive probe must leave the CPU to the program under test.
            time.sleep(min(max(0.2, 2 * (time.monotonic() - asked)), 3))

    # The broker

    def broker(self, name: str = "broker") -> str:
        """Starts a broker, or three nodes. Returns the value for bootstrap.servers."""
        if self.replicas > 1:
            self.nodes.start()
            self.nodes.kill_in_turn()
            self.pages = [node.page for node in self.nodes.all]
            return self.nodes.bootstrap
        address = f"127.0.0.1:{free_port()}"
        self.pages = [f"127.0.0.1:{free_port()}"]
        ready = self.home / f"{name}.ready"
        data = self.home / f"{name}-data"
        command = [self.program, "serve", "--listen", address, "--data", data, "--ready-file", ready]
        self.start(name, [*command, "--http", *self.pages])
        self.until(f"{name} is ready at {address}", ready.exists)
        return address

    def secured_broker(self) -> str:
        """Like `broker`, but a cluster is secured and has no HTTP port.

        Java programs find their login in client.properties, in their working directory.
        """
        if self.replicas == 1:
            address = self.broker()
        else:
            security = Security(self.home / "security")
            self.nodes.config = write_properties(self.home / "node.properties", security.node())
            admin = write_properties(self.home / "admin.properties", security.java("admin"))
            self.nodes.login = ["--command-config", str(admin)]
            self.nodes.start()
            address = self.nodes.bootstrap
            self.sordini(address, "user", "add", USER, text=security.passwords[USER])
            for acl in ACLS:
                for user in (USER, PLAIN_USER):
                    self.sordini(address, "acl", "add", user, *acl)
            self.java_login, self.librdkafka_login = security.java(), security.librdkafka()
            self.nodes.kill_in_turn()
        write_properties(self.home / "client.properties", self.java_login)
        return address

    def until_next_kill(self) -> None:
        """In a cluster, waits until a node has just been killed."""
        before = self.nodes.kills
        if self.replicas > 1:
            self.until("the check goes on without that node", lambda: self.nodes.kills > before)

    def sordini(self, address: str, *words: object, text: str = "") -> str:
        """What a command of the broker's program prints."""
        command = [str(word) for word in (self.program, *words, "--broker", address)]
        command += self.nodes.login
        with self.nodes.no_kill:
            done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
        if done.returncode:
            raise AssertionError(f"{' '.join(command)}: {done.stderr}")
        return done.stdout

    def values(self, address: str, topic: str, *options: str) -> list[str]:
        """All values of a topic that count: none of transactions that were aborted."""
        command = ["kcat", "-b", address, "-C", "-t", topic, "-e", "-q", *options]
        command += [f"-X{key}={value}" for key, value in self.librdkafka_login.items()]
        with self.nodes.no_kill:
            done = subprocess.run(command, capture_output=True, text=True, check=True)
        return done.stdout.splitlines()

    def kafka(self, name: str = "kafka") -> str:
        """Starts Apache Kafka beside it. Returns its address."""
        jars = self.jars("kafka", *kafka("kafka_2.13"))
        address, controller = reserve_address(), reserve_address()
        properties = {
            "process.roles": "broker,controller",
            "node.id": 1,
            "controller.quorum.voters": f"1@{controller}",
            "listeners": f"PLAINTEXT://{address},CONTROLLER://{controller}",
            "controller.listener.names": "CONTROLLER",
            "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
            "log.dirs": self.home / f"{name}-data",
            "offsets.topic.replication.factor": 1,
            "transaction.state.log.replication.factor": 1,
            "transaction.state.log.min.isr": 1,
            "group.initial.rebalance.delay.ms": 0,
        }
        config = write_properties(self.home / f"{name}.properties", properties)
        storage = self.java(jars, "kafka.tools.StorageTool", "format", "-t", "AAAAAAAAQACAAAAAAAAAAQ", "-c", config)
        subprocess.run([str(word) for word in storage], check=True, capture_output=True)
        self.start(name, self.java(jars, "kafka.Kafka", config))
        listed = ["kcat", "-b", address, "-L", "-m", "2"]
        answers = lambda: subprocess.run(listed, capture_output=True, check=False).returncode == 0  # noqa: E731
        self.until(f"{name} is ready at {address}", answers)
        return address

    def until_more(self, address: str, topic: str, number: int) -> None:
        """Waits until a topic has more than so many records that count."""
        what = f"more than {number} records are in {topic}"
        self.until(what, lambda: len(self.values(address, topic)) > number)

    def until_all(self, address: str, topic: str, values: Iterable[str]) -> None:
        """Waits until a topic has each of these values."""
        wanted = set(values)
        self.until(f"all is in {topic}", lambda: wanted <= set(self.values(address, topic)))

    # Java

    def java(self, jars: Path, *command: object, heap: str = "512m") -> list[object]:
        """The words that start a class, or a source file."""
        log4j = f"-Dlog4j2.configurationFile={HERE / 'log4j2.properties'}"
        return ["java", f"-Xmx{heap}", *SHORT_LIVED, log4j, "-cp", f"{jars}/*", *command]

    def jars(self, name: str, *coordinates: str) -> Path:
        """A folder with artifacts (GROUP:NAME:VERSION) of Maven Central and all that they need."""
        folder = ROOT / "target/ecosystem/jars" / name
        pom = folder.with_suffix(".xml")
        text = POM.format("".join(DEPENDENCY.format(*one.split(":")) for one in coordinates))
        if folder.exists() and pom.exists() and pom.read_text() == text:
            return folder
        self.say(f"fetching {', '.join(coordinates)}")
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        pom.unlink(missing_ok=True)
        new = folder.with_suffix(".new.xml")
        new.write_text(text)
        goal = ["dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={folder}"]
        subprocess.run(["mvn", "-q", "-B", "-Dstyle.color=never", "-f", str(new), *goal], check=True)
        new.rename(pom)
        return folder

    # Python

    def python(self, name: str, *requirements: str, interpreter: str = sys.executable) -> Path:
        """The folder of the programs that packages of PyPI bring."""
        folder = ROOT / "target/ecosystem/python" / name
        done = folder / "installed.txt"
        if not done.exists() or done.read_text().split() != list(requirements):
            self.say(f"installing {', '.join(requirements)}")
            subprocess.run([interpreter, "-m", "venv", "--clear", folder], check=True)
            subprocess.run([folder / "bin/pip", "install", "--quiet", *requirements], check=True)
            done.write_text("\n".join(requirements))
        return folder / "bin"


def kafka(*names: str) -> list[str]:
    """Artifacts of Apache Kafka, and what they write their log with."""
    log4j = ("log4j-api", "log4j-core", "log4j-slf4j-impl")
    return [
        *(f"org.apache.kafka:{name}:{KAFKA}" for name in names),
        *(f"org.apache.logging.log4j:{name}:2.26.1" for name in log4j),
    ]


def program() -> Path:
    """The program under test."""
    if named := os.environ.get("SORDINI"):
        return Path(named).resolve()
    subprocess.run(["cargo", "build", "--release", "--quiet", "--bin", "sordini"], cwd=ROOT, check=True)
    return ROOT / "target/release/sordini"


def free_port() -> int:
    """A port where nobody listens now."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        port: int = held.getsockname()[1]
        return port


def ask(url: str, method: str = "GET", body: object = None) -> Any:
    """What somebody answers over HTTP in JSON, or None if he does not."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=30) as answer:
            return json.loads(answer.read() or "null")
    except (urllib.error.URLError, ConnectionError, TimeoutError):
        return None


def write_properties(path: Path, properties: Mapping[str, object]) -> Path:
    """A configuration file as Java programs read it."""
    path.write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
    return path
