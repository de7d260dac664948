"""A release of the Helm chart on the test machine's Kubernetes."""

import json
import shlex
from subprocess import CompletedProcess
from typing import Any

from machine import IMAGE, NODE_IP, KubernetesTest

CHART = "/src/package/helm/sordini"
AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
RECORDS = 60
# Seconds for a whole rolling update on an overloaded host.
TIMEOUT = 600


def image(name: str) -> dict[str, str]:
    repository, tag = name.split(":")
    return {"repository": repository, "tag": tag, "pullPolicy": "Never"}


class Release:
    """It is called `sordini`, and has a namespace and a working directory of its own."""

    def __init__(self, test: KubernetesTest) -> None:
        self.test, self.machine, self.namespace = test, test.machine, test.namespace()
        self.domain = f"sordini-nodes.{self.namespace}.svc.cluster.local"
        self.directory = f"/data/{self.namespace}"
        self.prelude = f"""mkdir -p {self.directory}; cd {self.directory}
            export HELM_NAMESPACE={self.namespace}; k() {{ kubectl -n {self.namespace} "$@"; }}\n"""
        self.values: dict[str, Any] = {
            "image": image(IMAGE),
            "antiAffinity": "preferred",
            "resources": {"requests": {"cpu": "20m", "memory": "64Mi"}},
        }

    def attempt(self, script: str, stdin: str = "") -> CompletedProcess[str]:
        """Runs a script on the machine, in which `k` is kubectl for this namespace."""
        return self.machine.run(self.prelude + script, stdin, TIMEOUT + 30)

    def run(self, script: str, stdin: str = "") -> str:
        done = self.attempt(script, stdin)
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}\n{self.state()}"
        return done.stdout

    def until(self, script: str) -> None:
        self.run(f"until {{ {script}; }} &> last; do sleep 3; done")

    def state(self) -> str:
        logs = "k logs -l app.kubernetes.io/instance --all-containers --prefix --ignore-errors"
        return self.attempt(f"k get pods,pvc; tail last || true; {logs} --tail 15").stdout

    def get(self, what: str) -> dict[str, Any]:
        return json.loads(self.run(f"k get {what} -o json"))

    def sordini(self, words: str, stdin: str = "") -> str:
        return self.run(f"k exec -i sordini-0 -c sordini -- sordini {words}", stdin)

    def upgrade(self, options: str = "--wait --wait-for-jobs", **values: object) -> None:
        """Installs or upgrades, with these values on top of the earlier ones."""
        self.values |= values
        command = f"helm upgrade --install sordini {CHART} -f - --timeout {TIMEOUT}s {options}"
        self.run(command, json.dumps(self.values))

    def apply(self, **values: object) -> None:
        """The same without Helm's hooks, lookups and order."""
        self.values |= values
        self.run(
            f"""helm template sordini {CHART} -f - --set jobs.enabled=true > all.yaml
            k apply -f all.yaml -o name > applied
            k wait --for condition=Complete --timeout {TIMEOUT}s $(grep ^job applied | sort -r)
            k rollout status statefulset/sordini""",
            json.dumps(self.values),
        )

    def assert_refused(self, remedy: str, **values: object) -> None:
        specs = "k get statefulset,pvc -o jsonpath='{.items[*].spec}'"
        before = self.run(specs)
        done = self.attempt(f"helm upgrade sordini {CHART} -f -", json.dumps(self.values | values))
        self.test.assertNotEqual(done.returncode, 0, values)
        self.test.assertIn(remedy, done.stdout + done.stderr)
        self.test.assertEqual(self.run(specs), before)

    def assert_healthy(self, size: int) -> list[Any]:
        """Returns the nodes."""
        self.sordini(f"cluster check --wait {TIMEOUT}")
        nodes: list[Any] = json.loads(self.sordini("cluster --json"))["nodes"]
        self.test.assertEqual([node["id"] for node in nodes], list(range(size)))
        return nodes

    def processes(self) -> list[str]:
        """Changes if one of the first three nodes restarts."""
        pods = self.get("pods sordini-0 sordini-1 sordini-2")["items"]
        return [pod["status"]["containerStatuses"][0]["containerID"] for pod in pods]

    def produce(self) -> None:
        self.sordini("topic create kept --partitions 6")
        self.sordini("produce kept -k :", "".join(f"{n}:{n}\n" for n in range(RECORDS)))

    def assert_records_kept(self) -> None:
        found = sorted(map(int, self.sordini("consume kept").split()))
        self.test.assertEqual(found, list(range(RECORDS)))

    def unreachable_store(self) -> dict[str, str]:
        """The value of `tieredStorage`."""
        self.issue("store")
        self.secret("keys", {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"})
        store = {"url": "s3://bucket/prefix", "region": "test", "endpoint": "https://127.0.0.1:1"}
        return store | {"credentialsSecret": "keys", "caSecret": "store"}

    def secret(self, name: str, entries: dict[str, str]) -> None:
        metadata = {"name": name, "namespace": self.namespace}
        self.test.kubernetes.apply(
            {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": entries}
        )

    def issue(self, name: str, authority: str = "ca", hosts: str = "") -> None:
        """Writes NAME.crt, and the Secret that cert-manager would."""
        hosts = hosts or f"DNS:*.{self.domain},IP:{NODE_IP}"
        self.run(
            f"""create() {{
                openssl ecparam -genkey -name prime256v1 | openssl pkey -out $1.key
                openssl req -x509 -key $1.key -subj /CN=$1 -out $1.crt "${{@:2}}"
            }}
            test -e {authority}.crt || create {authority}
            create {name} -CA {authority}.crt -CAkey {authority}.key \
                -addext basicConstraints=critical,CA:FALSE -addext 'subjectAltName={hosts}'"""
        )
        files = {"ca.crt": f"{authority}.crt", "tls.crt": f"{name}.crt", "tls.key": f"{name}.key"}
        directory = self.machine.path(self.directory)
        self.secret(name, {key: (directory / file).read_text() for key, file in files.items()})


def login(address: str, user: str, password: str, authority: str = "ca") -> str:
    """The options of a command on the machine."""
    return (
        f"-b SASL_SSL://{address} -X ssl.ca.location={authority}.crt -X sasl.username={user} "
        f"-X sasl.mechanism=SCRAM-SHA-512 -X sasl.password={shlex.quote(password)}"
    )
