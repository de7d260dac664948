"""What the Helm chart renders and refuses. It needs only helm."""

import json
import subprocess
import unittest
from typing import Any

import yaml
from machine import ROOT

CHART = ROOT / "package/helm/sordini"


def helm(values: dict[str, Any], *command: str) -> subprocess.CompletedProcess[str]:
    words = ["helm", *command, "orders", str(CHART), "--namespace=streaming", "--values=-"]
    given = json.dumps({"image": {"repository": "sordini"}} | values)
    return subprocess.run(words, input=given, capture_output=True, text=True)


class Rendered:
    def __init__(self, **values: object) -> None:
        done = helm(values, "template")
        assert done.returncode == 0, done.stderr
        self.objects = [one for one in yaml.safe_load_all(done.stdout) if one]
        [self.set] = self.all("StatefulSet")
        self.template = self.set["spec"]["template"]
        self.pod = self.template["spec"]
        [self.container] = self.pod["containers"]
        self.env = {one["name"]: one.get("value") for one in self.container["env"]}

    def all(self, kind: str) -> list[Any]:
        return [one for one in self.objects if one["kind"] == kind]


def matches(selector: dict[str, str], labelled: dict[str, Any]) -> bool:
    return bool(selector.items() <= labelled["metadata"]["labels"].items())


class Chart(unittest.TestCase):
    def test_values_of_earlier_charts_render_and_need_no_role(self) -> None:
        ignored = {"replicaCount": 5, "persistence": {"size": "1Ti"}, "monitoring": {"on": True}}
        chart = Rendered(**ignored, tieredStorage=False)
        self.assertEqual(chart.template, Rendered().template)
        self.assertEqual(chart.all("Job") + chart.all("Role"), [])

    def test_jobs_get_no_sidecar_and_change_only_named_objects(self) -> None:
        chart = Rendered(topics={"a": {}}, jobs={"podAnnotations": {"linkerd.io/inject": "x"}})
        roles = {role["metadata"]["name"]: role["rules"] for role in chart.all("Role")}
        self.assertEqual(len(roles), 3)
        for pod in (job["spec"]["template"] for job in chart.all("Job")):
            self.assertTrue(matches({"sidecar.istio.io/inject": "false"}, pod))
            self.assertEqual(pod["metadata"]["annotations"]["linkerd.io/inject"], "x")
            for rule in roles.pop(pod["spec"]["serviceAccountName"]):
                if set(rule["verbs"]) - {"get", "list"}:
                    self.assertIn("resourceNames", rule)
                    self.assertFalse(matches({"sordini/job": "declare"}, pod))

    def test_the_check_looks_for_the_password_of_each_user(self) -> None:
        sasl = {"mechanisms": ["SCRAM-SHA-512"], "adminSecret": "admin"}
        done = helm({"sasl": sasl, "users": {"a": {"secret": "b", "key": "c"}}}, "template")
        self.assertIn("ls /etc/sordini/user-0/c ", done.stdout)

    def test_tags_digests_and_large_numbers_are_kept(self) -> None:
        digest = "sha256:" + "0a" * 32
        image = {"repository": "sordini", "tag": "1.10", "digest": digest}
        numbers = {"log.retention.ms": 2**63 - 1, "log.retention.bytes": 2**53 - 1}
        chart = Rendered(image=image, config=numbers)
        self.assertEqual(chart.container["image"], f"sordini:1.10@{digest}")
        found = [chart.env["KAFKA_LOG_RETENTION_MS"], chart.env["KAFKA_LOG_RETENTION_BYTES"]]
        self.assertEqual(found, [str(number) for number in numbers.values()])
        for tag in (3, 1.2, 20260131):
            numeric = Rendered(image={"repository": "sordini", "tag": tag})
            self.assertEqual(numeric.container["image"], f"sordini:{tag}")

    def test_scaling_and_declaring_restart_nothing(self) -> None:
        template = Rendered().template
        for values in ({"replicas": 0}, {"replicas": "5"}, {"topics": {"orders": {}}}):
            self.assertEqual(Rendered(**values).template, template)

    def test_azure_and_google_get_their_variables(self) -> None:
        endpoint = "http://127.0.0.1:0"
        for scheme, vendor, account in [("az", "AZURE", "logs"), ("gs", "GOOGLE", "")]:
            store = {"url": f"{scheme}://bucket", "endpoint": endpoint, "account": account}
            chart = Rendered(tieredStorage=store | {"caSecret": "ca"}, serviceAccountName="broker")
            env, labels = chart.env, chart.template["metadata"]["labels"]
            self.assertEqual(chart.pod["serviceAccountName"], "broker")
            self.assertEqual(env["KAFKA_REMOTE_LOG_STORAGE_URL"], store["url"])
            self.assertEqual(env[f"{vendor}_STORAGE_ENDPOINT"], endpoint)
            self.assertEqual(env[f"{vendor}_ALLOW_HTTP"], "true")
            self.assertIn(f"{vendor}_CA_BUNDLE", env)
            self.assertEqual(env.get("AZURE_STORAGE_ACCOUNT", ""), account)
            self.assertEqual("azure.workload.identity/use" in labels, scheme == "az")

    def test_selectors_match_the_nodes_and_policies_admit_the_jobs(self) -> None:
        labels = {"team": "data", "app.kubernetes.io/name": "other"}
        chart = Rendered(
            allowedClients=[{"podSelector": {}}], commonLabels=labels, topics={"a": {}}
        )
        self.assertTrue(all(matches({"team": "data"}, one) for one in chart.objects))
        [budget], policies = chart.all("PodDisruptionBudget"), chart.all("NetworkPolicy")
        self.assertEqual(budget["spec"]["maxUnavailable"], 1)
        selectors = [service["spec"]["selector"] for service in chart.all("Service")]
        selectors += [one["spec"]["selector"]["matchLabels"] for one in (budget, chart.set)]
        selectors += [one["spec"]["podSelector"]["matchLabels"] for one in policies]
        jobs = [job["spec"]["template"] for job in chart.all("Job")]
        for selector in selectors:
            self.assertEqual(selector["app.kubernetes.io/instance"], "orders")
            self.assertTrue(matches(selector, chart.template))
            self.assertFalse(any(matches(selector, job) for job in jobs))
        rules = {one["metadata"]["name"]: one["spec"]["ingress"] for one in policies}
        self.assertEqual([len(rule["from"]) for rule in rules["orders-sordini"]], [1, 2])
        for job in jobs:
            [rule] = rules[job["spec"]["serviceAccountName"]]
            self.assertEqual(rule["ports"], [{"port": 9092}])
            self.assertTrue(matches(rule["from"][0]["podSelector"]["matchLabels"], job))

    def test_the_usual_values_reach_the_pod(self) -> None:
        volume, mount = {"name": "x", "configMap": {"name": "x"}}, {"name": "x", "mountPath": "/x"}
        chart = Rendered(
            jobs={"enabled": True},
            platformAssignsUser=True,
            containerSecurityContext={"readOnlyRootFilesystem": False},
            affinity={"nodeAffinity": {}},
            priorityClassName="high",
            podLabels={"team": "data"},
            extraEnv=[{"name": "RUST_LOG", "value": "debug"}],
            extraVolumes=[volume],
            extraVolumeMounts=[mount],
            external={"type": "LoadBalancer", "annotations": {"dns": "kafka-{id}"}},
            tls={"secret": "tls", "keystore": "both.pem"},
        )
        self.assertNotRegex(json.dumps(chart.objects), r'"(runAsUser|runAsGroup|fsGroup)"')
        self.assertFalse(chart.container["securityContext"]["readOnlyRootFilesystem"])
        self.assertEqual(set(chart.pod["affinity"]), {"nodeAffinity", "podAntiAffinity"})
        self.assertEqual((chart.pod["priorityClassName"], chart.env["RUST_LOG"]), ("high", "debug"))
        self.assertEqual(chart.env["KAFKA_SSL_KEYSTORE_LOCATION"], "/etc/sordini/tls/both.pem")
        self.assertTrue(matches({"team": "data"}, chart.template))
        self.assertIn(volume, chart.pod["volumes"])
        self.assertIn(mount, chart.container["volumeMounts"])
        names = {one["metadata"].get("annotations", {}).get("dns") for one in chart.all("Service")}
        self.assertEqual(names, {None, "kafka-bootstrap", "kafka-0", "kafka-1", "kafka-2"})

    def test_prometheus_scrapes_each_node_once_and_has_all_alerts(self) -> None:
        monitoring = {"serviceMonitor": True, "rules": True}
        chart = Rendered(monitoring=monitoring, http={"tls": True}, tls={"secret": "tls"})
        [monitor], [rules] = chart.all("ServiceMonitor"), chart.all("PrometheusRule")
        selector = monitor["spec"]["selector"]["matchLabels"]
        [service] = [one for one in chart.all("Service") if matches(selector, one)]
        self.assertTrue(service["spec"]["publishNotReadyAddresses"])
        [endpoint] = monitor["spec"]["endpoints"]
        self.assertEqual(endpoint["scheme"], "https")
        token = endpoint["authorization"]["credentials"]
        [secret] = [one for one in chart.all("Secret") if one["metadata"]["name"] == token["name"]]
        self.assertIn(token["key"], secret["data"])
        self.assertEqual(rules["spec"], yaml.safe_load((ROOT / "package/alerts.yml").read_text()))

    def test_without_jobs_it_needs_no_role(self) -> None:
        chart = Rendered(jobs={"enabled": False})
        self.assertEqual(chart.all("Job") + chart.all("Role") + chart.all("ServiceAccount"), [])

    def test_every_value_has_a_schema_and_others_get_a_warning(self) -> None:
        schema = json.loads((CHART / "values.schema.json").read_text())
        defaults = yaml.safe_load((CHART / "values.yaml").read_text())
        self.assertEqual(set(schema["properties"]), set(defaults))
        done = helm({"anchors": {"a": 1}, "storage": {"sise": 1}}, "install", "--dry-run=client")
        self.assertIn("ignores them: anchors storage.sise\n", done.stdout, done.stderr)

    def test_values_that_would_not_work_are_refused(self) -> None:
        acl = {"principal": "User:a", "operations": ["alter"], "kind": "cluster"}
        for values, error in [
            ({"image": {"repository": ""}}, "set image.repository"),
            ({"config": {"listeners": "A://:1"}}, "sets listeners itself"),
            ({"config": {"log": {"retention": 1}}}, "expected one value"),
            ({"sasl": {"mechanisms": ["PLAIN"]}}, "needs clientSecret"),
            ({"sasl": {"adminSecret": "admin"}}, "needs SCRAM or PLAIN"),
            ({"replicas": 2}, "no more than replicas"),
            ({"image": {"repository": "sordini", "digest": "latest"}}, "expected sha256:"),
            ({"config": {"log.retention.ms": 2**53 + 1}}, "log.retention.ms: quote it"),
            ({"tieredStorage": {"region": "eu-west-1"}}, "tieredStorage.url: expected"),
            ({"tieredStorage": {"url": "az://bucket", "region": "west"}}, "only s3://"),
            ({"tieredStorage": {"url": "gs://bucket", "account": "logs"}}, "only az://"),
            ({"founders": 1, "replicas": 2}, "grows to at least 3"),
            ({"antiAffinity": "none"}, "expected required or preferred"),
            ({"replicaCount": 5, "strictValues": True}, "replicaCount (use replicas)"),
            ({"decommissioned": [3], "replicas": 4}, "delete node 3's claim"),
            ({"storage": {"size": "20GB"}}, "size"),
            ({"external": {"typ": "NodePort"}, "strictValues": True}, "external.typ"),
            ({"external": {"type": "LoadBalancer", "host": "kafka"}}, "needs {id}"),
            ({"http": {"tls": True}}, "needs tls.secret"),
            ({"users": {"a": {"secret": "a"}}}, "add SCRAM"),
            ({"acls": [acl], "configSecret": "any"}, "nothing enforces them"),
            ({"topics": {"a": {}}, "jobs": {"enabled": False}}, "need jobs.enabled"),
        ]:
            self.assertIn(error, helm(values, "template").stderr)
