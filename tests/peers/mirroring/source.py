"""Apache Kafka with SCRAM over TLS, and ACLs. Node 1 is also its controller."""

import subprocess
from pathlib import Path

from brokers import HERE, metadata
from confluent_kafka import admin
from launcher import HOST, Processes, reserve
from soak.security import MECHANISM, MODULE, secured
from with_kafka import AUTHORIZER

from .side import PASSWORD, Acl, Side, on_cluster
from .steps import say, until

CLUSTER_ID = "AAAAAAAAQACAAAAAAAAAAQ"
# Little of this code runs often enough to repay the optimizing compiler.
JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", "-Xmx512m"]
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
# The user of the applications, and one that logs in with PLAIN.
APP, PROBE = "app", "probe"


def install(version: str) -> Path:
    """Returns the directory of the jars."""
    jars = HERE.parents[1] / "target" / "peers" / f"kafka-{version}"
    if not jars.exists():
        say(f"fetching Apache Kafka {version} from Maven Central")
        partial, pom = Path(f"{jars}.partial"), Path(__file__).with_name("pom.xml")
        goal = ["dependency:copy-dependencies", "-DincludeScope=runtime"]
        values = [f"-Dkafka.version={version}", f"-DoutputDirectory={partial}"]
        subprocess.run(["mvn", "-q", "-B", "-f", str(pom), *goal, *values], check=True)
        # Kafka 3.9 brings a second logging library.
        for jar in partial.glob("*reload4j*"):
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
        self.jars = install(version)
        self.ports = {node: reserve() for node in range(1, brokers + 1)}
        self.internal = {node: reserve() for node in self.ports}
        self.controller = reserve()
        self.running = Processes(directory)
        addresses = ",".join(f"{HOST}:{port}" for port in self.ports.values())
        super().__init__("Kafka", addresses, secured(directory / "tls"), program)

    def is_at_least(self, major: int, minor: int) -> bool:
        return [int(part) for part in self.version.split(".")[:2]] >= [major, minor]

    def java(self, *words: str) -> list[str]:
        log4j = f"-Dlog4j2.configurationFile={HERE / 'kafka' / 'log4j2.properties'}"
        return ["java", *JVM, log4j, "-cp", f"{self.jars}/*", *words]

    def settings(self, node: int) -> list[str]:
        listeners = f"SASL_SSL://{HOST}:{self.ports[node]},PLAINTEXT://{HOST}:{self.internal[node]}"
        controller = f"{HOST}:{self.controller}"
        replicas = len(self.ports)
        return [
            f"node.id={node}",
            "process.roles=broker" + (",controller" if node == 1 else ""),
            f"listeners={listeners}" + (f",CONTROLLER://{controller}" if node == 1 else ""),
            f"advertised.listeners={listeners}",
            "listener.security.protocol.map=SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,"
            "CONTROLLER:PLAINTEXT",
            "controller.listener.names=CONTROLLER",
            f"controller.quorum.voters=1@{controller}",
            f"log.dirs={self.directory / str(node)}",
            f"ssl.keystore.location={self.directory / 'tls' / 'node.pem'}",
            "ssl.keystore.type=PEM",
            f"sasl.enabled.mechanisms={MECHANISM},PLAIN",
            f"listener.name.sasl_ssl.{MECHANISM.lower()}.sasl.jaas.config={MODULE};",
            f'listener.name.sasl_ssl.plain.sasl.jaas.config={PLAIN} user_{PROBE}="{PASSWORD}";',
            AUTHORIZER,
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
            words = ["kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", self.config(node)]
            subprocess.run(self.java(*words), check=True, capture_output=True, text=True)
        self.start()
        anonymous = admin.AdminClient(
            {"bootstrap.servers": f"{HOST}:{self.internal[1]}", "log_level": 0}
        )
        for user in ("admin", APP):
            self.add_user(user, anonymous)

    def start(self) -> None:
        for node in self.ports:
            self.running.launch(node, self.java("kafka.Kafka", self.config(node)))
        until("Kafka responds", self.is_up)

    def is_up(self) -> bool:
        self.running.check_alive()
        try:
            return all(metadata(port)[0] == len(self.ports) for port in self.internal.values())
        except OSError:
            return False

    def kill(self) -> None:
        self.running.kill(*self.running)

    def segments(self, topic: str) -> list[Path]:
        """The files of partition 0, on all brokers."""
        return sorted(self.directory.glob(f"*/{topic}-0/*.log"))

    def config_of(self, user: str) -> str:
        """A file for --source-config."""
        file = self.directory / f"{user}.properties"
        file.write_text(self.properties(user))
        return str(file)
