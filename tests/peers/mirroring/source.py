"""Apache Kafka with SCRAM over TLS, and ACLs. With KRaft, node 1 is also its controller."""

import subprocess
import time
from pathlib import Path

from brokers import HERE, metadata
from confluent_kafka import admin
from launcher import HOST, Processes, reserve
from soak.security import MECHANISM, MODULE, secured
from with_kafka import AUTHORIZER

from .side import PASSWORD, Acl, Side, on_cluster
from .steps import PATIENCE, say, until

LATEST = "4.4.0"
# Earlier releases run with ZooKeeper.
KRAFT = [3, 9]
ZOOKEEPER_SESSION = 18
CLUSTER_ID = "AAAAAAAAQACAAAAAAAAAAQ"
# Little of this code runs often enough to repay the optimizing compiler.
JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", "-Xmx512m"]
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
# The user of the applications, and one that logs in with PLAIN.
APP, PROBE = "app", "probe"


def release(version: str) -> list[int]:
    return [int(part) for part in version.split(".")[:2]]


def install(version: str) -> Path:
    """Returns the directory of the jars."""
    jars = HERE.parents[1] / "target" / "peers" / f"kafka-{version}"
    if not jars.exists():
        say(f"fetching Apache Kafka {version} from Maven Central")
        partial, is_old = Path(f"{jars}.partial"), release(version) < KRAFT
        pom = Path(__file__).with_name("zookeeper.xml" if is_old else "pom.xml")
        goal = ["dependency:copy-dependencies", "-DincludeScope=runtime"]
        values = [f"-Dkafka.version={version}", f"-DoutputDirectory={partial}"]
        subprocess.run(["mvn", "-q", "-B", "-f", str(pom), *goal, *values], check=True)
        # Kafka 3.9 brings a second logging library.
        for jar in [] if is_old else partial.glob("*reload4j*"):
            jar.unlink()
        partial.rename(jars)
    return jars


def acls_of_app(prefix: str) -> list[Acl]:
    return [Acl(APP, "ALL", kind, prefix) for kind in ("TOPIC", "GROUP", "TRANSACTIONAL_ID")]


def acls_of_mirror(user: str, prefix: str) -> list[Acl]:
    """All that a mirror needs. Alter, which is for the cut-over, implies Describe."""
    return [
        Acl(user, "READ", "TOPIC", prefix),
        Acl(user, "DESCRIBE_CONFIGS", "TOPIC", prefix),
        # `stop` reports each group that it cannot read, since that may consume the topics.
        Acl(user, "DESCRIBE", "GROUP", "*"),
        on_cluster(user, "DESCRIBE_CONFIGS"),
        on_cluster(user, "ALTER"),
    ]


class Source(Side):
    def __init__(
        self, directory: Path, program: str, version: str, brokers: int, allows_everyone: bool
    ) -> None:
        directory.mkdir()
        self.directory, self.version, self.allows_everyone = directory, version, allows_everyone
        self.has_zookeeper = release(version) < KRAFT
        self.jars = install(version)
        self.client_jars = install(LATEST) if self.has_zookeeper else self.jars
        self.has_quota_apis, self.has_user_apis = self.is_at_least(2, 6), self.is_at_least(2, 7)
        self.has_topic_ids = self.is_at_least(2, 8)
        self.zookeeper, self.may_start_at = Processes(directory, "zookeeper.log"), 0.0
        self.ports = {node: reserve() for node in range(1, brokers + 1)}
        self.internal = {node: reserve() for node in self.ports}
        self.controller = reserve()
        self.running = Processes(directory)
        addresses = ",".join(f"{HOST}:{port}" for port in self.ports.values())
        super().__init__("Kafka", addresses, secured(directory / "tls"), program)

    def is_at_least(self, major: int, minor: int) -> bool:
        return release(self.version) >= [major, minor]

    def java(self, *words: str, jars: Path | None = None) -> list[str]:
        """The default is the clients' jars."""
        log4j = f"-Dlog4j2.configurationFile={HERE / 'kafka' / 'log4j2.properties'}"
        if jars and self.has_zookeeper:
            log4j = f"-Dlog4j.configuration=file:{Path(__file__).with_name('log4j.properties')}"
        return ["java", *JVM, log4j, "-cp", f"{jars or self.client_jars}/*", *words]

    def tool(self, *words: str) -> None:
        subprocess.run(
            self.java(*words, jars=self.jars), check=True, capture_output=True, text=True
        )

    def roles(self, node: int, listeners: str) -> list[str]:
        controller = f"{HOST}:{self.controller}"
        if self.has_zookeeper:
            return [
                f"broker.id={node}",
                f"listeners={listeners}",
                f"zookeeper.connect={controller}",
                f"zookeeper.connection.timeout.ms={PATIENCE * 1000}",
                f"zookeeper.session.timeout.ms={ZOOKEEPER_SESSION * 1000}",
                "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
            ]
        return [
            f"node.id={node}",
            "process.roles=broker" + (",controller" if node == 1 else ""),
            f"listeners={listeners}" + (f",CONTROLLER://{controller}" if node == 1 else ""),
            "controller.listener.names=CONTROLLER",
            f"controller.quorum.voters=1@{controller}",
            AUTHORIZER,
        ]

    def settings(self, node: int) -> list[str]:
        listeners = f"SASL_SSL://{HOST}:{self.ports[node]},PLAINTEXT://{HOST}:{self.internal[node]}"
        replicas = len(self.ports)
        return [
            *self.roles(node, listeners),
            f"advertised.listeners={listeners}",
            "listener.security.protocol.map=SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,"
            "CONTROLLER:PLAINTEXT",
            f"log.dirs={self.directory / str(node)}",
            f"ssl.keystore.location={self.directory / 'tls' / 'node.p12'}",
            "ssl.keystore.type=PKCS12",
            f"ssl.keystore.password={PASSWORD}",
            f"sasl.enabled.mechanisms={MECHANISM},PLAIN",
            f"listener.name.sasl_ssl.{MECHANISM.lower()}.sasl.jaas.config={MODULE};",
            f'listener.name.sasl_ssl.plain.sasl.jaas.config={PLAIN} user_{PROBE}="{PASSWORD}";',
            # The brokers themselves are anonymous.
            "super.users=User:admin;User:ANONYMOUS",
            f"allow.everyone.if.no.acl.found={str(self.allows_everyone).lower()}",
            "auto.create.topics.enable=false",
            f"default.replication.factor={replicas}",
            f"offsets.topic.replication.factor={replicas}",
            f"transaction.state.log.replication.factor={replicas}",
            "transaction.state.log.min.isr=1",
            f"share.coordinator.state.topic.replication.factor={replicas}",
            "share.coordinator.state.topic.min.isr=1",
            "share.coordinator.state.topic.num.partitions=2",
            "offsets.topic.num.partitions=2",
            "transaction.state.log.num.partitions=2",
            "group.initial.rebalance.delay.ms=0",
            "log.cleaner.backoff.ms=1000",
            "log.cleaner.dedupe.buffer.size=8388608",
            # A default that copies must get, although no topic sets it.
            "log.retention.hours=100",
        ]

    def config(self, node: int) -> str:
        return str(self.directory / f"{node}.properties")

    def found(self) -> None:
        say(f"starting Kafka {self.version}")
        for node in self.ports:
            Path(self.config(node)).write_text("\n".join(self.settings(node)) + "\n")
            if not self.has_zookeeper:
                self.tool(
                    "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", self.config(node)
                )
        export = f"openssl pkcs12 -export -in node.pem -out node.p12 -passout pass:{PASSWORD}"
        subprocess.run(export.split(), cwd=self.directory / "tls", check=True)
        if self.has_zookeeper:
            self.start_zookeeper()
        self.start()
        anonymous = admin.AdminClient(
            {"bootstrap.servers": f"{HOST}:{self.internal[1]}", "log_level": 0}
        )
        for user in ("admin", APP):
            self.add_user(user, anonymous)
        if not self.is_at_least(2, 8):
            self.add_acls([on_cluster(APP, "IDEMPOTENT_WRITE")])

    def start_zookeeper(self) -> None:
        file = self.directory / "zookeeper.properties"
        file.write_text(
            f"dataDir={self.directory / 'zookeeper'}\nclientPort={self.controller}\n"
            f"clientPortAddress={HOST}\nadmin.enableServer=false\nforceSync=no\ntickTime=1000\n"
        )
        main = "org.apache.zookeeper.server.ZooKeeperServerMain"
        self.zookeeper.launch(0, self.java(main, str(file), jars=self.jars))

    def add_user(self, user: str, by: admin.AdminClient | None = None) -> None:
        if self.has_user_apis:
            return super().add_user(user, by)
        words = ["--zookeeper", f"{HOST}:{self.controller}", "--alter", "--entity-type", "users"]
        secret = f"{MECHANISM}=[password={self.password(user)}]"
        self.tool(
            "kafka.admin.ConfigCommand", *words, "--entity-name", user, "--add-config", secret
        )

    def set_quota(self, *words: str) -> None:
        if self.has_quota_apis:
            self.run("quota", "set", *words)

    def quotas(self) -> list[str]:
        return super().quotas() if self.has_quota_apis else []

    def start(self) -> None:
        time.sleep(max(0, self.may_start_at - time.monotonic()))
        for node in self.ports:
            self.running.launch(node, self.java("kafka.Kafka", self.config(node), jars=self.jars))
        until("Kafka responds", self.is_up)

    def is_up(self) -> bool:
        self.running.check_alive()
        try:
            return all(metadata(port)[0] == len(self.ports) for port in self.internal.values())
        except OSError:
            return False

    def kill(self) -> None:
        self.running.kill(*self.running)
        if self.has_zookeeper:
            # A broker exits if ZooKeeper still has the session of its last process.
            self.may_start_at = time.monotonic() + ZOOKEEPER_SESSION + 2

    def close(self) -> None:
        self.kill()
        self.zookeeper.kill(*self.zookeeper)

    def segments(self, topic: str) -> list[Path]:
        """The files of partition 0, on all brokers."""
        return sorted(self.directory.glob(f"*/{topic}-0/*.log"))

    def config_of(self, user: str) -> str:
        """A file for --source-config."""
        file = self.directory / f"{user}.properties"
        file.write_text(self.properties(user))
        return str(file)
