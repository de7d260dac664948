"""The image in place of Apache's and Confluent's, and the Debian package. Run it with run.sh."""

import re
import subprocess
import sys
import unittest
from pathlib import Path

import modules
from chroot import PROGRAM, ROOT, Container, Image, run

READY = "Transitioning from RECOVERY to RUNNING"
CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qk"
PROTOCOLS = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT"
# What a compose file for either image usually sets.
COMPOSE = {
    "CLUSTER_ID": CLUSTER_ID,
    "KAFKA_NODE_ID": "1",
    "KAFKA_PROCESS_ROLES": "broker,controller",
    "KAFKA_LISTENERS": "PLAINTEXT://kafka:29092,CONTROLLER://kafka:29093,HOST://0.0.0.0:9092",
    "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:29092,HOST://localhost:9092",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": PROTOCOLS,
    "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@kafka:29093",
    "KAFKA_INTER_BROKER_LISTENER_NAME": "PLAINTEXT",
    "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1",
    "KAFKA_JMX_PORT": "9101",
    "KAFKA_REST_LISTENERS": "http://0.0.0.0:8082",
}
HEALTH_CHECKS = [
    "/opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092",
    "/opt/kafka/bin/kafka-topics.sh --bootstrap-server=kafka:29092 --list",
    "/opt/kafka/bin/kafka-cluster.sh cluster-id --bootstrap-server :9092",
    "kafka-broker-api-versions --bootstrap-server HOST://localhost:9092",
    "kafka-topics --list --bootstrap-server kafka:29092",
    "kafka-topics.sh --list --bootstrap-server kafka:29092",
    "kafka-cluster cluster-id -b kafka:29092",
    "cub kafka-ready -b kafka:29092 1 20",
    "nc -z localhost 9092",
    "echo > /dev/tcp/localhost/9092",
]


class Tests(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.image = Image(Path("/run/image"))

    def container(self, env: dict[str, str], *volumes: str) -> Container:
        container = Container(self.image, env, volumes)
        self.addCleanup(container.remove)
        return container

    def start(self, container: Container, *command: str) -> Container:
        container.start(*command)
        container.until("readiness", lambda: READY in container.log())
        return container

    def produce_and_fetch(self, broker: str) -> None:
        """From outside the container."""
        topic = ["orders", "--broker", broker]
        subprocess.run([PROGRAM, "produce", "--quiet", *topic], input=b"order-1\n", check=True)
        self.assertEqual(subprocess.check_output([PROGRAM, "consume", *topic]), b"order-1\n")

    def follow(self, start: modules.Start) -> None:
        container = Container(self.image, start.env)
        try:
            container.start(*start.command, entrypoint=start.entrypoint)
            container.copy(start.path, start.script.encode(), start.mode)
            self.assertTrue(start.log or start.ports)
            container.until("the message", lambda: re.search(start.log or "", container.log()))
            for port in start.ports:
                probe = f"nc -z localhost {port}"
                container.until(probe, lambda probe=probe: container.exec(probe).returncode == 0)
            self.produce_and_fetch(start.bootstrap)
            self.assertNotRegex(container.log(), "Permission denied|No such file")
        finally:
            container.remove()

    def follow_all(self, starts: list[modules.Start]) -> None:
        for start in starts:
            with self.subTest(start.name):
                self.follow(start)

    def test_testcontainers_for_java(self) -> None:
        self.follow_all(modules.java())

    def test_testcontainers_for_python(self) -> None:
        self.follow_all(modules.python())

    def test_testcontainers_for_go(self) -> None:
        self.follow_all(modules.go())

    def test_testcontainers_for_node(self) -> None:
        self.follow_all(modules.node())

    def test_health_checks_pass_only_while_the_broker_runs(self) -> None:
        container = self.start(self.container(COMPOSE))
        for check in HEALTH_CHECKS:
            container.output(check)
        self.assertEqual(container.output(HEALTH_CHECKS[2]), f"Cluster ID: {CLUSTER_ID}\n")
        too_few = container.exec("cub kafka-ready -b kafka:29092 2 1")
        self.assertIn("expected 2 brokers", too_few.stderr)
        self.assertEqual(too_few.returncode, 1)
        container.kill()
        # All at once, because most retry for half a minute.
        script = "".join(f"({check} && echo PASSED '{check}') & " for check in HEALTH_CHECKS)
        self.assertEqual(container.output(script + "wait"), "")

    def test_kafka_topics_manages_topics_and_refuses_other_options(self) -> None:
        container = self.start(self.container({}))
        topics = "kafka-topics --bootstrap-server localhost:9092"
        create = f"{topics} --create --topic a --partitions 2 --replication-factor 1"
        container.output(f"{create} --config retention.ms=1234 --config=cleanup.policy=compact")
        self.assertEqual(container.exec(create).returncode, 1)
        container.output(f"{create} --if-not-exists && {topics} --create --topic -b")
        self.assertEqual(container.output(f"{topics} --list --exclude-internal"), "-b\na\n")
        container.output(f"{topics} --alter --topic a --partitions 3")
        self.assertRegex(container.output("sordini topic list"), r"\na +3 ")
        self.assertRegex(container.output(f"{topics} --describe"), r"compact\s+retention.ms +1234")
        self.assertEqual(container.exec(f"{topics} --describe --topic c").returncode, 1)
        for words in [
            f"{topics} --create --topic c --replica-assignment 1",
            f"{topics} --delete --topic a --partitions 1",
            f"{topics} --delete --topic a --topic c",
            f"{topics} --list --delete --topic a",
            f"{topics} --create --topic",
            "kafka-topics --zookeeper localhost:2181 --list",
            "kafka-cluster unregister -b localhost:9092",
            "kafka-storage format -t a -c /etc/kafka/kafka.properties --add-scram x",
            "cub zk-ready localhost:2181 1",
        ]:
            refused = container.exec(words)
            self.assertEqual(refused.returncode, 2, words)
            self.assertIn("which supports", refused.stderr)
        container.output(f"{topics} --delete --topic a && {topics} --delete --topic a --if-exists")
        self.assertEqual(container.output(f"{topics} --list --exclude-internal"), "-b\n")

    def test_data_is_on_the_volume_and_survives_a_restart(self) -> None:
        for volume, env in [
            ("/var/lib/kafka/data", {}),
            ("/var/lib/kafka/data", {"KAFKA_LOG_DIRS": "/var/lib/kafka/data"}),
            ("/tmp/kraft-combined-logs", {"KAFKA_LOG_DIR": "/tmp/kraft-combined-logs"}),
        ]:
            container = self.start(self.container(env, volume))
            self.produce_and_fetch("localhost:9092")
            container.kill()
            self.assertIn("journal", container.output(f"ls {volume}"))
            self.assertEqual(self.start(container).output("sordini consume orders"), "order-1\n")
            container.kill()

    def test_data_of_an_earlier_image_wins_over_an_unused_volume(self) -> None:
        container = self.container({"KAFKA_LOG_DIRS": "/var/lib/sordini"}, "/var/lib/kafka/data")
        self.start(container)
        self.produce_and_fetch("localhost:9092")
        container.kill()
        container.env = {}
        self.assertEqual(self.start(container).output("sordini consume orders"), "order-1\n")

    def test_format_names_only_a_new_cluster(self) -> None:
        container = self.container({})
        steps = "/etc/confluent/docker"
        format_ = "kafka-storage format -t $(cat /tmp/id) -c /etc/kafka/kafka.properties"
        container.output(f"echo '{format_} --ignore-formatted' >> {steps}/ensure")
        first = container.output("kafka-storage random-uuid | tee /tmp/id")
        self.assertRegex(first, r"^\w[\w-]{21}\n$")
        for _ in range(2):
            self.start(container, f"{steps}/run")
            named = container.output("kafka-cluster cluster-id -b :9092")
            self.assertEqual(named, f"Cluster ID: {first}")
            container.kill()
            container.output("kafka-storage random-uuid > /tmp/id")
        self.assertIn("pass --ignore-formatted", container.exec(format_).stderr)

    def test_mounted_configuration_and_secrets_are_read(self) -> None:
        jaas = 'org.apache.kafka.common.security.scram.ScramLoginModule required user_a="b";'
        env = {"KAFKA_LISTENER_NAME_IN_SCRAM-SHA-512_SASL_JAAS_CONFIG": jaas}
        container = self.container(env, "/etc/kafka/secrets", "/mnt/shared/config")
        broker = "advertised.listeners=IN://localhost:1234 sasl.enabled.mechanisms=SCRAM-SHA-512"
        broker += " listener.security.protocol.map=IN:SASL_PLAINTEXT"
        client = "security.protocol=SASL_PLAINTEXT sasl.mechanism=SCRAM-SHA-512"
        client += " 'sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule"
        client += ' required username="a" password="b";\''
        container.output(f"printf '%s\\n' {broker} > /mnt/shared/config/server.properties")
        container.output(f"printf '%s\\n' {client} > /etc/kafka/secrets/client")
        self.start(container)
        container.output(
            "kafka-topics --list --bootstrap-server :1234 --command-config "
            "/etc/kafka/secrets/client"
        )
        container.output("cub kafka-ready -b :1234 -c /etc/kafka/secrets/client 1 20")
        self.assertEqual(container.exec("cub kafka-ready -b :1234 1 1").returncode, 1)

    def test_the_debian_package_installs_upgrades_and_purges(self) -> None:
        container = self.container({})
        release = [sys.executable, ROOT / "package/release.py", "--fast", "--only", "deb"]
        run(*release, "--out", container.root / "tmp", PROGRAM)
        # The system's packages are unpacked, but dpkg has no record of them.
        install, root = "dpkg --force-depends --install /tmp/*.deb", "0:0"
        link = "/etc/systemd/system/multi-user.target.wants/sordini.service"
        config = "/etc/sordini/server.properties"
        container.output(f"{install} && test -e {link} && dpkg --verify sordini", root)
        owner = container.output(f"stat -c '%a %U %G' /etc/sordini {config}", root)
        self.assertEqual(owner, "2750 root sordini-config\n640 root sordini-config\n")
        container.output(f"rm {link} && echo num.partitions=2 >> {config} && {install}", root)
        container.output(f"test ! -L {link} && grep num.partitions=2 {config}", root)
        container.start("/usr/bin/sordini", "serve", "--data", "/var/lib/sordini")
        self.produce_and_fetch("localhost:9092")
        container.output("dpkg --purge sordini && test ! -e /etc/sordini", root)
        self.assertEqual(container.output("dpkg-statoverride --list || true", root), "")
        container.output("test -d /var/lib/sordini/journal")


if __name__ == "__main__":
    unittest.main()
