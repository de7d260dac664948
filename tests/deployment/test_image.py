"""The image on Podman, in place of Apache's and Confluent's."""

import json
import shlex

from machine import IMAGE
from machine.builds import PREVIOUS
from podman import COMPOSE_BROKERS, Container, PodmanTest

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


class Tools(PodmanTest):
    def test_health_checks_pass_only_while_the_broker_runs(self) -> None:
        container = self.create("--hostname kafka", **COMPOSE).start()
        for check in HEALTH_CHECKS:
            container.output(check)
        self.assertEqual(container.output(HEALTH_CHECKS[2]), f"Cluster ID: {CLUSTER_ID}\n")
        too_few = container.exec("cub kafka-ready -b kafka:29092 2 1")
        self.assertIn("expected 2 brokers", too_few.stderr)
        self.assertEqual(too_few.returncode, 1)
        # All at once, because most retry for half a minute.
        script = "".join(f"({check} && echo PASSED '{check}') & " for check in HEALTH_CHECKS)
        alone = f"podman run --hostname kafka {IMAGE} sh -c {shlex.quote(script + 'wait')}"
        self.assertEqual(self.machine.output(alone), "")

    def test_kafka_topics_manages_topics_and_refuses_other_options(self) -> None:
        container = self.create().start()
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
            "kafka-console-producer --bootstrap-server :9092 --topic a --property null.marker=x",
            "kafka-configs --bootstrap-server :9092 --topic a --alter",
            "kafka-configs --bootstrap-server :9092 --topic a --alter --add-config a",
            "kafka-configs --bootstrap-server :9092 --topic a --user b --describe",
            "cub zk-ready localhost:2181 1",
        ]:
            refused = container.exec(words)
            self.assertEqual(refused.returncode, 2, words)
            self.assertIn("which supports", refused.stderr)
        container.output(f"{topics} --delete --topic a && {topics} --delete --topic a --if-exists")
        self.assertEqual(container.output(f"{topics} --list --exclude-internal"), "-b\n")

    def test_an_init_container_produces_and_configures(self) -> None:
        broker = self.create().start()
        script = r"""
            produce() { kafka-console-producer --bootstrap-server :9092 --topic a "$@"; }
            alter() { kafka-configs.sh --bootstrap-server :9092 --alter "$@"; }
            echo plain | produce --producer-property acks=1
            echo k:v | produce --property parse.key=true --property key.separator=:
            printf 't\tab\n' | produce --reader-property parse.key=true
            alter --entity-type topics --entity-name a \
                --add-config 'cleanup.policy=[compact,delete],retention.ms=7654321,segment.ms=98765'
            alter --topic a --delete-config segment.ms
            alter --entity-type brokers --entity-default --add-config message.max.bytes=123456
            alter --user alice --add-config 'SCRAM-SHA-512=[password=a b],producer_byte_rate=777'
        """
        self.machine.output(
            f"podman run --network container:{broker.name} {IMAGE} bash -ec {shlex.quote(script)}"
        )
        self.assertEqual(broker.output("sordini consume a --format '%k=%v '"), "=plain k=v t=ab ")
        describe = "kafka-configs --bootstrap-server :9092 --describe"
        topic = broker.output(f"{describe} --topic a")
        self.assertRegex(topic, r"compact,delete\s+retention.ms +7654321")
        self.assertNotIn("98765", topic)
        self.assertIn("123456", broker.output(f"{describe} --entity-type brokers --entity-default"))
        self.assertIn("777", broker.output(f"{describe} --user alice"))
        self.assertIn("alice", broker.output("sordini user list"))

    def test_format_names_only_a_new_cluster(self) -> None:
        steps = "/etc/confluent/docker"
        format_ = "kafka-storage format -t $(cat /tmp/id) -c /etc/kafka/kafka.properties"
        script = f"""kafka-storage random-uuid > /tmp/id
            echo '{format_} --ignore-formatted' >> {steps}/ensure
            exec {steps}/run"""
        container = self.create(command=f"sh -ec {shlex.quote(script)}").start()
        first = container.output("cat /tmp/id")
        self.assertRegex(first, r"^\w[\w-]{21}\n$")
        container.stop("KILL")
        self.assertNotEqual(container.start().output("cat /tmp/id"), first)
        named = container.output("kafka-cluster cluster-id -b :9092")
        self.assertEqual(named, f"Cluster ID: {first}")
        self.assertIn("pass --ignore-formatted", container.exec(format_).stderr)


class Starts(PodmanTest):
    def test_the_entry_point_takes_the_options_and_commands_of_sordini(self) -> None:
        for words in ("--version", "--help", "topic --help"):
            expected = self.machine.output(f"sordini {words}")
            self.assertEqual(self.machine.output(f"podman run {IMAGE} {words}"), expected)
        self.assertEqual(self.machine.run(f"podman run {IMAGE} no-such-thing").returncode, 127)
        self.assertIn("a1", self.create(command="--topic a1").start().output("sordini topic list"))
        self.create(command="dev").start("127.0.0.1:9092").output("sordini health")

    def test_any_user_runs_it_on_a_read_only_root_without_capabilities(self) -> None:
        options = "--read-only --read-only-tmpfs=false --cap-drop ALL --user 1000680000:0"
        listener = {"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:29092"}
        container = self.create(f"{options} -p 29092:9092", **listener).start()
        self.machine.output(f"podman kill --signal HUP {container.name}")
        self.produce_and_fetch("localhost:29092")
        container.output("kafka-topics --bootstrap-server :9092 --describe")
        self.assertNotIn(".config", container.output("ls -A /var/lib/sordini"))
        self.assertEqual(self.machine.output(f"podman top {container.name} pid").split()[1:], ["1"])
        self.assertEqual(container.stop(), 0)
        self.assertNotIn("/proc/self/fd", container.log())

    def test_a_node_that_waits_is_one_process_and_stops_cleanly(self) -> None:
        container = self.create(command="serve --peers 1@127.0.0.1:9093 --join 127.0.0.1:1")
        container.start("waiting to join")
        self.assertEqual(self.machine.output(f"podman top {container.name} pid").split()[1:], ["1"])
        self.assertEqual(container.stop(), 0)

    def test_data_is_on_the_volume_and_outlives_the_container(self) -> None:
        for volume, env in [
            ("a:/var/lib/kafka/data", {}),
            ("b:/var/lib/kafka/data", {"KAFKA_LOG_DIRS": "/var/lib/kafka/data"}),
            ("c:/tmp/kraft-combined-logs", {"KAFKA_LOG_DIR": "/tmp/kraft-combined-logs"}),
        ]:
            first = self.create(f"-p 9092:9092 -v {volume}", **env).start()
            self.produce_and_fetch()
            first.stop("KILL")
            second = self.create(f"-v {volume}", **env).start()
            self.assertEqual(second.output("sordini consume orders"), "order-1\n")

    def test_data_of_the_previous_image_wins_over_an_unused_volume(self) -> None:
        self.need_previous()
        first = self.create("-p 9092:9092 -v own:/var/lib/sordini", image=PREVIOUS.image).start()
        self.produce_and_fetch()
        first.stop("KILL")
        second = self.create("-v own:/var/lib/sordini -v unused:/var/lib/kafka/data").start()
        self.assertEqual(second.output("sordini consume orders"), "order-1\n")

    def test_mounted_configuration_and_secrets_are_read(self) -> None:
        module = "org.apache.kafka.common.security.scram.ScramLoginModule required"
        broker = "advertised.listeners=IN://localhost:1234 sasl.enabled.mechanisms=SCRAM-SHA-512"
        broker += " listener.security.protocol.map=IN:SASL_PLAINTEXT"
        client = "security.protocol=SASL_PLAINTEXT sasl.mechanism=SCRAM-SHA-512"
        client += f""" 'sasl.jaas.config={module} username="a" password="b";'"""
        volumes = "-v secrets:/etc/kafka/secrets -v config:/mnt/shared/config"
        login = "/etc/kafka/secrets/client"
        for lines, file in [(broker, "/mnt/shared/config/server.properties"), (client, login)]:
            write = f"podman run -i {volumes} {IMAGE} tee {file}"
            self.machine.output(f"printf '%s\\n' {lines} | {write}")
        env = {"KAFKA_LISTENER_NAME_IN_SCRAM-SHA-512_SASL_JAAS_CONFIG": f'{module} user_a="b";'}
        container = self.create(volumes, **env).start()
        container.output(f"kafka-topics --list --bootstrap-server :1234 --command-config {login}")
        container.output(f"cub kafka-ready -b :1234 -c {login} 1 20")
        self.assertEqual(container.exec("cub kafka-ready -b :1234 1 1").returncode, 1)


class Compose(PodmanTest):
    def test_the_cluster_survives_a_kill(self) -> None:
        nodes = self.compose()
        nodes[0].output("echo inside | sordini produce orders -b kafka-1:9092")
        nodes[0].output("sordini cluster check --can-stop 1 --wait 200 -b kafka-1:9092")
        nodes[0].stop("KILL")
        self.machine.output("echo host | sordini produce orders -b localhost:29092")
        fetched = self.machine.output("sordini consume orders -b localhost:39092")
        self.assertEqual(fetched, "inside\nhost\n")
        nodes[1].stop("KILL")
        self.machine.until(f"podman healthcheck run {nodes[2].name} && exit 1; [ $? = 1 ]")

    def test_a_decommissioned_node_can_idle(self) -> None:
        nodes = self.compose("environment: {SORDINI_IDLE_WHEN_DECOMMISSIONED: 'true'}")
        self.machine.output(f"sordini cluster check --wait 200 -b {COMPOSE_BROKERS}")
        self.machine.output(f"sordini cluster decommission 3 --yes -b {COMPOSE_BROKERS}")
        self.machine.until(f"podman logs {nodes[2].name} |& grep 'idle until it is stopped'")
        self.assertEqual(nodes[2].stop(), 0)


class MemoryLimit(PodmanTest):
    """5,000 producers at once, whose requests together are twice the limit."""

    def flood(self, brokers: str, nodes: list[Container]) -> None:
        self.machine.output(f"sordini topic create flood --replicas {len(nodes)} -b {brokers}")
        load = f"python3 /src/tests/deployment/producers.py {brokers} flood 5000 110000"
        done = self.machine.run(load, timeout=900)
        for node in nodes:
            fields = ("HostConfig.Memory", "State.OOMKilled", "State.Running")
            self.assertEqual([*map(node.inspect, fields)], [str(256 << 20), "false", "true"])
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(json.loads(done.stdout)["acknowledged"], 5000)

    def test_one_node(self) -> None:
        container = self.create("--memory 256m --memory-swap 256m -p 9092:9092").start()
        self.flood("localhost:9092", [container])

    def test_three_nodes(self) -> None:
        nodes = self.compose("mem_limit: 256m", "memswap_limit: 256m", "restart: 'no'")
        self.flood(COMPOSE_BROKERS, nodes)
