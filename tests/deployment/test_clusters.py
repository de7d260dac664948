"""The compose file and the Helm chart, with real brokers but no container engine or Kubernetes."""

import json
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

from chart import Release, render
from containers import ENTRYPOINT, ROOT, Container, network, until

NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
LOGIN = "org.apache.kafka.common.security.scram.ScramLoginModule required"


class Clusters(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def start(self, container: Container) -> Container:
        self.addCleanup(container.kill)
        container.start()
        return container

    def tls_secret(self, release: Release) -> dict[str, str]:
        """What cert-manager would write."""
        names = ",".join(f"IP:{address}" for address in release.hosts.values())
        for words in [
            f"req -x509 {NEW_KEY} -subj /CN=authority -keyout ca.key -out ca.crt",
            f"req {NEW_KEY} -subj /CN=node -addext subjectAltName={names} -keyout tls.key -out csr",
            "x509 -req -in csr -CA ca.crt -CAkey ca.key -copy_extensions copy -out tls.crt",
        ]:
            command = ["openssl", *words.split()]
            subprocess.run(command, cwd=self.directory, check=True, capture_output=True)
        files = {n: (self.directory / n).read_text() for n in ("ca.crt", "tls.crt", "tls.key")}
        return files | {"tls-combined.pem": files["tls.key"] + files["tls.crt"]}

    def install(self, release: Release) -> list[Container]:
        pods = [self.start(release.pod(n, self.directory)) for n in range(len(release.names))]
        until("readiness", lambda: all(release.probe(pod, "readiness") for pod in pods))
        return pods

    def roll(self, release: Release, pods: list[Container]) -> None:
        """A rolling update, with a record written while each pod is down."""
        pods[0].sordini("topic create orders --replicas 3")
        for index, pod in reversed(list(enumerate(pods))):
            hook = release.pre_stop(pod)
            self.assertIn(f"node {index} can be stopped", hook.stdout, hook.stderr)
            pod.stop()
            pods[index - 1].sordini("produce orders", f"without {index}\n")
            pod.start()
            until("readiness", lambda pod=pod: release.probe(pod, "readiness"))
        self.assertEqual(pods[0].sordini("consume orders"), "without 2\nwithout 1\nwithout 0\n")

    def test_compose_forms_a_cluster_that_survives_a_kill(self) -> None:
        command = ["docker-compose", "-f", str(ROOT / "package/compose.yml"), "config"]
        services = json.loads(subprocess.check_output([*command, "--format=json"]))["services"]
        hosts, nodes, checks, published = network(list(services)), [], [], []
        for name, service in services.items():
            mounts = {"/tmp": {}} | {volume["target"]: {} for volume in service["volumes"]}
            home, args = self.directory / name, [ENTRYPOINT, *(service.get("command") or [])]
            node = Container(home, hosts, service["hostname"], args, service["environment"], mounts)
            nodes.append(self.start(node))
            checks.append(service["healthcheck"]["test"][1:])
            [port] = service["ports"]
            advertised = service["environment"]["KAFKA_ADVERTISED_LISTENERS"]
            self.assertIn(f"HOST://localhost:{port['published']}", advertised)
            published.append(f"{node.address}:{port['target']}")

        def is_healthy(index: int) -> bool:
            return nodes[index].exec(*checks[index]).returncode == 0

        until("the health checks", lambda: all(map(is_healthy, range(3))))
        nodes[0].sordini("produce orders -b kafka-1:9092", "inside\n")
        nodes[0].sordini("cluster check --can-stop 1 --wait 60 -b kafka-1:9092")
        nodes[0].kill()
        nodes[1].sordini(f"produce orders -b {published[1]}", "host\n")
        self.assertEqual(nodes[2].sordini(f"consume orders -b {published[2]}"), "inside\nhost\n")
        nodes[1].kill()
        until("the health check to fail without a quorum", lambda: not is_healthy(2))

    def test_chart_starts_without_a_deadlock_and_rolls(self) -> None:
        release = Release({"config": {"log.retention.ms": 86_400_000_000}})
        first = self.start(release.pod(0, self.directory))
        until("the startup probe", lambda: release.probe(first, "startup"))
        self.assertTrue(release.probe(first, "liveness"))
        # So Kubernetes must start and publish pods that are not ready.
        self.assertFalse(release.probe(first, "readiness"))
        self.assertEqual(release.set["spec"]["podManagementPolicy"], "Parallel")
        services = {one["metadata"]["name"]: one["spec"] for one in release.all("Service")}
        headless = services[release.set["spec"]["serviceName"]]
        self.assertTrue(headless["publishNotReadyAddresses"] and headless["clusterIP"] == "None")
        first.stop()

        pods = self.install(release)
        self.roll(release, pods)
        self.assertIn("86400000000", pods[0].sordini("topic describe orders --all"))
        http, token = release.port("http"), pods[0].env["SORDINI_HTTP_TOKEN"]
        self.assertEqual([pods[0].status(http, "/metrics", one) for one in ("", token)], [401, 200])
        token = pods[0].env["SORDINI_HTTP_METRICS_TOKEN"]
        statuses = [pods[0].status(http, path, token) for path in ("/metrics", "/subjects")]
        self.assertEqual(statuses, [200, 403])

    def test_chart_works_on_ipv6(self) -> None:
        release = Release({})
        try:
            self.addCleanup(release.use_ipv6().close)
        except OSError as error:
            self.skipTest(f"no IPv6 here: {error}")
        self.roll(release, self.install(release))

    def test_chart_keeps_tags_digests_and_large_numbers_and_scales_to_zero(self) -> None:
        digest = "sha256:" + "0a" * 32
        image = {"repository": "sordini", "tag": "1.10", "digest": digest}
        numbers = {"log.retention.ms": 2**63 - 1, "log.retention.bytes": 2**53 - 1}
        release = Release({"image": image, "config": numbers})
        self.assertEqual(release.container["image"], f"sordini:1.10@{digest}")
        env = release.env(0)
        rendered = [env["KAFKA_LOG_RETENTION_MS"], env["KAFKA_LOG_RETENTION_BYTES"]]
        self.assertEqual(rendered, [str(number) for number in numbers.values()])
        for tag in (3, 1.2, 20260131):
            numeric = Release({"image": {"repository": "sordini", "tag": tag}})
            self.assertEqual(numeric.container["image"], f"sordini:{tag}")
        stopped = Release({"replicas": 0})
        self.assertEqual((stopped.names, stopped.template), ([], Release({}).template))

    def test_chart_holds_back_a_pod_while_another_is_down(self) -> None:
        release = Release({"safeStopSeconds": 2, "tls": {"secret": "certificate"}})
        release.secrets["certificate"] = self.tls_secret(release)
        pods = self.install(release)
        pods[0].sordini("cluster check --wait 60")
        pods[2].kill()
        until("the refusal", lambda: "node 1 cannot be stopped" in release.pre_stop(pods[1]).stderr)
        self.assertNotIn("the peer port", pods[0].log())

    def test_chart_rolls_with_tls_sasl_and_acls(self) -> None:
        authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        values = {
            "tls": {"secret": "certificate", "keystore": "tls-combined.pem"},
            "sasl": {"mechanisms": ["SCRAM-SHA-512"]},
            "config": {"authorizer.class.name": authorizer, "super.users": "User:admin"},
            "configSecret": "users",
            "clientSecret": "admin",
        }
        release = Release(values)
        jaas = "KAFKA_LISTENER_NAME_CLIENT_SCRAM___SHA___512_SASL_JAAS_CONFIG"
        login = (
            "security.protocol=SASL_SSL\nssl.truststore.location=/etc/sordini/tls/ca.crt\n"
            "sasl.mechanism=SCRAM-SHA-512\n"
            f'sasl.jaas.config={LOGIN} username="admin" password="secret";\n'
        )
        release.secrets |= {
            "certificate": self.tls_secret(release),
            "users": {jaas: f'{LOGIN} user_admin="secret";'},
            "admin": {"client.properties": login},
        }
        pods = self.install(release)
        self.roll(release, pods)
        self.assertNotIn("without authentication", pods[0].log())

    def test_chart_scales_with_tls_and_without_a_restart(self) -> None:
        values = {"tls": {"secret": "certificate"}, "http": {"tokenSecret": "http"}}
        release = Release(values | {"replicas": 4})
        self.assertEqual(release.template, Release(values).template)
        release.secrets |= {"certificate": self.tls_secret(release), "http": {"token": "t"}}
        pods = [self.start(release.pod(index, self.directory)) for index in range(3)]
        pods[0].sordini("cluster check --wait 60")
        pods[0].sordini("topic create orders --partitions 4")
        added = release.pod(3, self.directory)
        pods[0].sordini(f"cluster allow {added.address}")
        self.start(added)
        until("the new pod", lambda: release.probe(added, "readiness"))
        pods[0].sordini("cluster check --wait 60")
        pods[0].sordini("cluster rebalance")
        nodes = json.loads(added.sordini("cluster --json"))["nodes"]
        self.assertEqual([node["replicas"] for node in nodes], [3, 3, 3, 3])
        pods[0].sordini("cluster decommission 3")
        pods[0].sordini("cluster check --wait 60")

    def test_chart_starts_with_tiered_storage_while_the_store_is_down(self) -> None:
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        store = {
            "url": "s3://bucket/prefix",
            "region": "eu-west-1",
            "endpoint": f"https://127.0.0.1:{closed.getsockname()[1]}",
            "credentialsSecret": "keys",
            "caSecret": "authority",
        }
        release = Release({"tieredStorage": store, "serviceAccountName": "broker"})
        release.secrets["keys"] = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}
        release.secrets["authority"] = self.tls_secret(release)
        self.assertEqual(release.template["spec"]["serviceAccountName"], "broker")
        names = ["KAFKA_REMOTE_LOG_STORAGE_URL", "AWS_REGION", "AWS_ENDPOINT_URL"]
        self.assertEqual([release.env(0)[name] for name in names], list(store.values())[:3])
        self.assertEqual(release.env(0)["KAFKA_REMOTE_LOG_STORAGE_SYSTEM_ENABLE"], "true")
        self.install(release)

    def test_chart_names_the_variables_of_azure_and_google(self) -> None:
        endpoint = "http://127.0.0.1:0"
        for scheme, vendor, account in [("az", "AZURE", "logs"), ("gs", "GOOGLE", "")]:
            store = {"url": f"{scheme}://bucket", "endpoint": endpoint, "account": account}
            store["caSecret"] = "authority"
            release = Release({"tieredStorage": store, "serviceAccountName": "broker"})
            env, labels = release.env(0), release.template["metadata"]["labels"]
            self.assertEqual(env["KAFKA_REMOTE_LOG_STORAGE_URL"], store["url"])
            self.assertEqual(env[f"{vendor}_STORAGE_ENDPOINT"], endpoint)
            self.assertEqual(env[f"{vendor}_ALLOW_HTTP"], "true")
            self.assertIn(f"{vendor}_CA_BUNDLE", env)
            self.assertEqual(env.get("AZURE_STORAGE_ACCOUNT", ""), account)
            self.assertEqual("azure.workload.identity/use" in labels, scheme == "az")

    def test_chart_selects_its_own_pods(self) -> None:
        release = Release({"antiAffinity": "preferred", "allowedClients": [{"podSelector": {}}]})
        [budget], [policy] = release.all("PodDisruptionBudget"), release.all("NetworkPolicy")
        self.assertEqual(budget["spec"]["maxUnavailable"], 1)
        self.assertEqual([len(rule["from"]) for rule in policy["spec"]["ingress"]], [1, 2])
        selectors = [service["spec"]["selector"] for service in release.all("Service")]
        selectors += [one["spec"]["selector"]["matchLabels"] for one in (budget, release.set)]
        for selector in [*selectors, policy["spec"]["podSelector"]["matchLabels"]]:
            self.assertEqual(selector["app.kubernetes.io/instance"], "orders")
            self.assertLessEqual(selector.items(), release.template["metadata"]["labels"].items())

    def test_chart_rejects_values_that_would_not_work(self) -> None:
        for values, error in [
            ({"image": {"repository": ""}}, "set image.repository"),
            ({"config": {"listeners": "A://:1"}}, "sets listeners itself"),
            ({"config": {"log": {"retention": 1}}}, "expected one value"),
            ({"sasl": {"mechanisms": ["PLAIN"]}}, "needs clientSecret"),
            ({"replicas": 2}, "no more than replicas"),
            ({"image": {"repository": "sordini", "digest": "latest"}}, "expected sha256:"),
            ({"config": {"log.retention.ms": 2**53 + 1}}, "log.retention.ms: quote it"),
            ({"tieredStorage": {"region": "eu-west-1"}}, "tieredStorage.url: expected"),
            ({"tieredStorage": {"url": "az://bucket", "region": "west"}}, "only s3://"),
            ({"tieredStorage": {"url": "gs://bucket", "account": "logs"}}, "only az://"),
            ({"founders": 1}, "no node can join"),
            ({"antiAffinity": "none"}, "expected required or preferred"),
        ]:
            self.assertIn(error, render(values).stderr)


if __name__ == "__main__":
    unittest.main()
