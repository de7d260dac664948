"""The Helm chart on Kubernetes. Pods are slow to start, so each test tells a long story."""

import json

from chart import AUTHORIZER, CHART, TIMEOUT, Release, image, login
from machine import IMAGE, NODE_IP, KubernetesTest
from machine.builds import PREVIOUS

SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"
JAAS = "KAFKA_LISTENER_NAME_CLIENT_SCRAM___SHA___512_SASL_JAAS_CONFIG"
WATCH = "watch --check all --rate 20 --partitions 5 --replicas 3 --stall 5 --timeout 120"


class Lifecycle(KubernetesTest):
    def test_a_secured_cluster_loses_nothing_from_the_previous_release_on(self) -> None:
        self.need_previous()
        release = Release(self)
        self.install_previous(release)
        release.produce()
        self.watch_inside(release)

        changes = {
            "image": image(IMAGE),
            "external": {"type": "NodePort", "nodePort": 30100},
            "http": {"tls": True},
        }
        release.values |= changes
        upgrade = f"helm upgrade sordini {CHART} --reuse-values -f - --wait --timeout {TIMEOUT}s"
        release.run(upgrade, json.dumps(changes))
        outside = login(f"{NODE_IP}:30100", "admin", "first")
        nodes = json.loads(release.run(f"sordini cluster --json {outside}"))["nodes"]
        addresses = [f"{NODE_IP}:{port}" for port in (30101, 30102, 30103)]
        self.assertEqual([node["address"] for node in nodes], addresses)

        script = f"echo $$ > watch.pid; exec sordini {WATCH} {outside} &> watch.log"
        watch = self.enterContext(self.machine.spawn(release.prelude + script))
        interrupt = "kill -INT $(cat watch.pid)"
        self.addCleanup(lambda: watch.poll() is None and release.run("kill -9 $(cat watch.pid)"))
        release.until(f'sordini topic list {outside} | grep "^watch-$(cat watch.pid)-"')
        release.attempt("k exec watch -- sh -c 'kill -INT 1'")
        release.until("k get pod watch -o json | grep exitCode")
        ended = release.get("pod watch")["status"]["containerStatuses"][0]["state"]["terminated"]
        self.assert_nothing_lost(ended["exitCode"], release.run("k logs watch"))
        release.sordini("cluster features --upgrade --yes")

        processes = release.processes()
        self.renew(release, addresses)
        release.upgrade(replicas=5)
        release.assert_healthy(5)
        release.sordini("cluster rebalance")
        self.assertTrue(all(node["replicas"] for node in release.assert_healthy(5)))
        self.assertEqual(release.get("jobs")["items"], [])
        release.assert_refused("jobs.enabled=true", replicas=3)
        release.upgrade(replicas=3, jobs={"enabled": True})
        release.assert_healthy(3)
        release.until("[ $(k get pvc -o name | wc -l) = 3 ]")
        self.assertEqual(release.processes(), processes)

        volume = release.get("pvc data-sordini-0")["spec"]["volumeName"]
        release.run("k delete pvc data-sordini-0 --wait=false; k delete pod sordini-0 --now")
        release.until("k wait pod/sordini-0 --for condition=Ready")
        self.assertNotEqual(release.get("pvc data-sordini-0")["spec"]["volumeName"], volume)
        release.assert_healthy(3)

        release.run(interrupt)
        self.assert_nothing_lost(watch.wait(TIMEOUT), release.run("cat watch.log"))
        release.assert_records_kept()

    def install_previous(self, release: Release) -> None:
        release.issue("tls")
        release.secret("users", {JAAS: f'{SCRAM} user_admin="first";'})
        properties = (
            "security.protocol=SASL_SSL\nssl.truststore.location=/etc/sordini/tls/ca.crt\n"
            "sasl.mechanism=SCRAM-SHA-512\n"
            f'sasl.jaas.config={SCRAM} username="admin" password="first";\n'
        )
        release.secret("admin", {"client.properties": properties})
        release.values |= {
            "image": image(PREVIOUS.image),
            "tls": {"secret": "tls"},
            "sasl": {"mechanisms": ["SCRAM-SHA-512"]},
            "configSecret": "users",
            "clientSecret": "admin",
            "config": AUTHORIZER | {"super.users": "User:admin"},
        }
        install = f"helm install sordini {PREVIOUS.directory}{CHART} -f - --wait"
        release.run(install, json.dumps(release.values))

    def watch_inside(self, release: Release) -> None:
        """The previous chart has no external listener, so this is a pod with a node's Secrets."""
        spec = release.get("statefulset sordini")["spec"]["template"]["spec"]
        [node] = spec["containers"]
        brokers = ",".join(f"sordini-{n}.{release.domain}:9092" for n in range(3))
        options = f"-b {brokers} --command-config /etc/sordini/client/client.properties"
        container = {key: node[key] for key in ("name", "imagePullPolicy", "securityContext")} | {
            "image": IMAGE,
            "command": f"sordini {WATCH} {options}".split(),
            "volumeMounts": [one for one in node["volumeMounts"] if one["name"] != "data"],
        }
        spec |= {"containers": [container], "restartPolicy": "Never"}
        metadata = {"name": "watch", "namespace": release.namespace}
        self.kubernetes.apply(
            {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        )
        release.until("k exec sordini-0 -- sordini topic list | grep ^watch-")

    def renew(self, release: Release, external: list[str]) -> None:
        release.issue("tls")
        release.secret("users", {JAAS: f'{SCRAM} user_admin="first" user_added="second";'})
        for node, outside in enumerate(external):
            inside = [f"sordini-{node}.{release.domain}:{port}" for port in (9092, 9093, 9080)]
            for address in [outside, *inside]:
                client = f"openssl s_client -cert tls.crt -key tls.key -connect {address}"
                release.until(f"diff tls.crt <({client} < /dev/null | openssl x509)")
            release.until(f"sordini health --timeout 0 {login(outside, 'added', 'second')}")

    def assert_nothing_lost(self, code: int, report: str) -> None:
        print(report)
        self.assertEqual(code, 130, "that is the exit code after an interrupt without a violation")
        for verdict in ("all stored once and in order", "all atomic", "none lost or rolled back"):
            self.assertRegex(report, rf"(?m)^[1-9].*{verdict}")


class Upgrades(KubernetesTest):
    def test_each_upgrade_ends_healthy_or_is_refused(self) -> None:
        release = Release(self)
        mistake = {"log.retention.ms": "7days"}
        release.upgrade("", config=mistake, antiAffinity="required", storage={"className": "none"})
        release.upgrade("", config={}, storage={})
        # One machine has room for one pod, which waits for the others.
        release.until("k get pods -l app.kubernetes.io/name=sordini | grep Running")
        release.upgrade(antiAffinity="preferred")
        release.assert_healthy(3)
        release.produce()

        processes = release.processes()
        release.assert_refused("log.retention.ms", config=mistake)
        release.assert_refused("set founders=3", founders=1, replicas=1)
        release.assert_refused("cannot shrink", storage={"size": "1Gi"})
        release.assert_refused("change podSecurityContext", podSecurityContext={"runAsUser": 7})
        release.assert_refused("create the Secret tls", tls={"secret": "tls"})
        release.issue("tls", hosts="DNS:sordini")
        release.assert_refused(f"name *.{release.domain}", tls={"secret": "tls"})
        release.upgrade(storage={"size": "30Gi"})
        sizes = [one["spec"]["resources"]["requests"] for one in release.get("pvc")["items"]]
        self.assertEqual(sizes, [{"storage": "30Gi"}] * 3)
        self.assertEqual(release.processes(), processes)

        release.issue("tls")
        release.upgrade(tls={"secret": "tls"}, config={"ssl.client.auth": "required"})
        release.assert_healthy(3)
        release.issue("foreign", authority="other")
        release.assert_refused("put both CAs", tls={"secret": "foreign"})
        self.assert_pods_stop_in_turn(release)

    def assert_pods_stop_in_turn(self, release: Release) -> None:
        self.addCleanup(release.run, "kubectl uncordon node")
        release.run("kubectl cordon node; k delete pod sordini-1 sordini-2 --wait=false")
        release.until("k get pods | grep Pending")
        release.until("{ k logs sordini-1; k logs sordini-2; } | grep 'waiting for the stop lease'")
        release.assert_records_kept()
        self.assertIn("Terminating", release.run("k get pods sordini-1 sordini-2"))
        release.run("kubectl uncordon node")
        release.until("! k get pods | grep Terminating")
        release.assert_healthy(3)

    def test_rendered_manifests_repair_grow_and_shrink_a_cluster(self) -> None:
        release = Release(self)
        release.values |= {"founders": 1, "replicas": 1}
        mistake = json.dumps(release.values | {"config": {"log.retention.ms": "7days"}})
        release.run(f"helm template sordini {CHART} -f - | k apply -f -", mistake)
        release.until("k logs sordini-0 | grep 7days")
        release.apply()
        release.produce()
        release.apply(replicas=5, topics={"declared": {"replicas": 3}})
        release.assert_healthy(5)
        release.sordini("topic alter kept --replicas 3")
        release.sordini("cluster rebalance")
        release.apply(replicas=3)
        release.assert_healthy(3)
        release.until("[ $(k get pvc -o name | wc -l) = 3 ]")
        release.assert_records_kept()
        self.assertRegex(release.sordini("topic list"), r"declared +1 +3")

    def test_no_upgrade_abandons_replicas_or_reuses_a_decommissioned_volume(self) -> None:
        release = Release(self)
        release.upgrade(replicas=4, safeStopSeconds=5, topics={"wide": {"replicas": 4}})
        release.values["topics"] = {}
        release.assert_refused("sordini topic alter wide --replicas 3", replicas=3)
        release.sordini("topic delete wide")
        release.sordini("cluster decommission 3")
        release.until("k logs sordini-3 | grep 'idle until it is stopped'")
        release.upgrade(replicas=3)
        release.assert_refused("kubectl delete pvc data-sordini-3", replicas=4)
        release.upgrade(replicas=0)
        release.assert_refused("start it with replicas=4", replicas=3)
        release.run("k delete pvc data-sordini-3")
        release.upgrade(replicas=4)
        release.assert_healthy(4)

    def test_the_claim_of_a_node_that_was_down_in_a_tiered_cluster_is_kept(self) -> None:
        release = Release(self)
        topics = {"tiered": {"configs": {"remote.storage.enable": True}}}
        release.upgrade(replicas=4, tieredStorage=release.unreachable_store(), topics=topics)
        release.run("k set image pod/sordini-3 sordini=localhost/absent:1")
        release.until("! k exec sordini-3 -c sordini -- sordini --version")
        release.upgrade(replicas=3)
        self.assertIn("sordini/keep", release.get("pvc data-sordini-3")["metadata"]["annotations"])
        release.assert_refused("data-sordini-3`. That volume may have the last copy", replicas=4)

    def test_a_release_of_the_previous_chart_needs_no_new_rights(self) -> None:
        self.need_previous()
        release = Release(self)
        # Only the API server takes part, so no node has to run.
        release.values |= {"replicas": 5, "replicaCount": 1, "nodeSelector": {"no": "machine"}}
        release.values["storage"] = {"size": "1.5Gi", "className": "none"}
        kinds = "statefulsets,services,secrets,networkpolicies,poddisruptionbudgets"
        user = "--kube-as-user deployer"
        release.run(
            f"""k create role deployer --verb '*' --resource {kinds}
            k create rolebinding deployer --role deployer --user deployer
            helm install sordini {PREVIOUS.directory}{CHART} -f - {user}
            helm upgrade sordini {CHART} --reuse-values {user}""",
            json.dumps(release.values),
        )
        release.upgrade(user)
        release.assert_refused("cluster decommission", replicas=3, decommissioned=[4])
        release.assert_refused("replicas=0", tls={"secret": "tls"})
        release.assert_refused("set founders=3", founders=5)
        release.assert_refused("restore storage.className", storage={"size": "1.5Gi"})
        larger = {"size": "2Gi", "className": "none"}
        release.assert_refused("--cascade=orphan", storage=larger)
        old_jobs = {"image": image(PREVIOUS.image), "jobs": {"enabled": True}, "nodeSelector": {}}
        release.assert_refused("cluster decommission", replicas=3, **old_jobs)

        release.run("k delete statefulset sordini --cascade=orphan")
        release.upgrade(user, storage=larger)
        release.upgrade(user, replicas=0)
        release.run("k wait statefulset/sordini --for jsonpath={.status.replicas}=0 --timeout 10m")
        release.assert_refused("cluster decommission", replicas=3)
        release.upgrade(user, replicas=3, decommissioned=[3, 4], tls={"secret": "tls"})

    def test_the_previous_image_works_and_an_unreachable_store_refuses_nothing(self) -> None:
        self.need_previous()
        release = Release(self)
        store = release.unreachable_store()
        release.upgrade(image=image(PREVIOUS.image), founders=1, replicas=1, tieredStorage=store)
        release.produce()
        release.upgrade(image=image(IMAGE))
        release.run("helm rollback sordini --wait")
        self.assertEqual(release.sordini("--version"), release.run("sordini-previous --version"))
        release.assert_records_kept()


class Features(KubernetesTest):
    def test_declared_users_work_through_load_balancers(self) -> None:
        release = Release(self)
        # kube-proxy serves a load balancer's address once the Service's status has it.
        balancers = {"": "10.200.0.20"} | {f"-{n}": f"10.200.0.{21 + n}" for n in range(3)}
        release.issue("tls")
        release.issue("public", "other", ",".join(f"IP:{ip}" for ip in balancers.values()))
        release.secret("admin", {"password": "first $ecret"})
        release.secret("alice", {"password": "hers"})
        release.secret("http", {"token": "all", "metrics-token": "old"})
        release.upgrade(
            "",
            tls={"secret": "tls"},
            http={"tls": True, "tokenSecret": "http"},
            sasl={"mechanisms": ["SCRAM-SHA-512"], "adminSecret": "admin"},
            config=AUTHORIZER,
            external={"type": "LoadBalancer", "tlsSecret": "public"},
            rackLabel="topology.kubernetes.io/zone",
            podSecurityContext={"runAsUser": 54321, "runAsGroup": 0, "fsGroup": 54321},
        )
        for suffix, ip in balancers.items():
            status = json.dumps({"status": {"loadBalancer": {"ingress": [{"ip": ip}]}}})
            release.run(f"k patch svc sordini-external{suffix} --subresource status -p '{status}'")
        acl = {"principal": "User:alice", "kind": "topic", "name": "ord", "prefix": True}
        release.upgrade(
            topics={"orders": {"partitions": 2, "configs": {"retention.ms": 86_400_000_000}}},
            users={"alice": {"secret": "alice"}},
            acls=[acl | {"operations": ["read", "write"]}],
            quotas=[{"entity": {"user": "alice"}, "quotas": {"producer_byte_rate": 1 << 20}}],
        )
        self.assertEqual({node["rack"] for node in release.assert_healthy(3)}, {"zone-a"})
        self.assertIn("86400000000", release.sordini("topic describe orders"))
        self.assertIn("alice", release.sordini("quota list"))
        alice = login(f"{balancers['']}:9094", "alice", "hers", "other")
        release.run(f"sordini produce orders {alice}", "hello\n")
        self.assertEqual(release.run(f"sordini consume orders {alice}"), "hello\n")
        self.assertIn("AUTHORIZATION", release.attempt(f"sordini topic create x {alice}").stderr)
        # The pods' network has only IPv4.
        release.run("for p in 9092 9093 9094 9080; do k exec sordini-0 -- nc -z ::1 $p; done")

        processes = release.processes()
        release.secret("admin", {"password": "second"})
        release.secret("http", {"token": "all", "metrics-token": "new"})
        curl = f"curl -sf --cacert ca.crt https://sordini-0.{release.domain}:9080"
        release.until(f"{curl}/metrics --oauth2-bearer new | grep sordini_ready")
        for denied in ("metrics --oauth2-bearer old", "subjects --oauth2-bearer new"):
            self.assertEqual(release.attempt(f"{curl}/{denied}").returncode, 22)
        for ip in balancers.values():
            release.until(f"sordini health {login(f'{ip}:9094', 'admin', 'second', 'other')}")
        release.upgrade(topics={"orders": {"partitions": 4}})
        release.until("k exec sordini-0 -- sordini topic list | grep -E 'orders +4 +3'")
        self.assertEqual(release.processes(), processes)
