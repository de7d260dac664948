"""Renders the Helm chart, and turns its StatefulSet into containers as a kubelet would."""

import base64
import json
import re
import socket
import subprocess
from pathlib import Path
from typing import Any

import yaml
from containers import ROOT, Container, network

NAMESPACE = "streaming"
Secrets = dict[str, dict[str, str]]


def render(values: dict[str, Any]) -> subprocess.CompletedProcess[str]:
    command = ["helm", "template", "orders", str(ROOT / "package/helm/sordini")]
    command += ["--namespace", NAMESPACE, "--values", "-"]
    given = json.dumps({"image": {"repository": "sordini"}} | values)
    return subprocess.run(command, input=given, capture_output=True, text=True)


class Ipv6Network:
    """Gives every pod the address ::1, and ports of its own in place of the chart's."""

    def __init__(self, hosts: list[str], ports: list[int]) -> None:
        self.reservations = {(host, port): self.reserve() for host in hosts for port in ports}

    @staticmethod
    def reserve() -> socket.socket:
        """Holds a port that a broker can still bind."""
        held = socket.socket(socket.AF_INET6)
        held.bind(("::", 0))
        held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return held

    def port(self, host: str, port: int) -> int:
        return int(self.reservations[host, port].getsockname()[1])

    def close(self) -> None:
        for held in self.reservations.values():
            held.close()


class Ipv6Pod(Container):
    """A pod that is reached only over IPv6. Its wildcard addresses stay as they were rendered."""

    network: Ipv6Network

    @property
    def address(self) -> str:
        return "[::1]"

    def local(self, text: str) -> str:
        for host, port in self.network.reservations:
            text = text.replace(f"{host}:{port}", f"[::1]:{self.network.port(host, port)}")

        def own(found: re.Match[str]) -> str:
            return f"{found[1]}:{self.network.port(self.host, int(found[2]))}"

        wildcard = re.compile(r"(://|0\.0\.0\.0):(\d+)")
        return wildcard.sub(own, text) if wildcard.search(text) else super().local(text)

    def status(self, port: int, path: str, token: str = "") -> int:
        return super().status(self.network.port(self.host, port), path, token)


class Release:
    """The rendered objects, and the Secrets that exist beside them."""

    def __init__(self, values: dict[str, Any]) -> None:
        rendered = render(values)
        assert rendered.returncode == 0, rendered.stderr
        self.objects = [one for one in yaml.safe_load_all(rendered.stdout) if one]
        [self.set] = self.all("StatefulSet")
        self.template = self.set["spec"]["template"]
        [self.container] = self.template["spec"]["containers"]
        self.secrets: Secrets = {}
        for secret in self.all("Secret"):
            data = {key: base64.b64decode(v).decode() for key, v in secret.get("data", {}).items()}
            self.secrets[secret["metadata"]["name"]] = data | secret.get("stringData", {})
        name, service = self.set["metadata"]["name"], self.set["spec"]["serviceName"]
        self.names = [f"{name}-{index}" for index in range(self.set["spec"]["replicas"])]
        self.ipv6: Ipv6Network | None = None
        self.hosts = network(
            [f"{pod}.{service}.{NAMESPACE}.svc.cluster.local" for pod in self.names]
        )

    def all(self, kind: str) -> list[Any]:
        return [one for one in self.objects if one["kind"] == kind]

    def pod(self, index: int, directory: Path) -> Container:
        volumes = {volume["name"]: volume for volume in self.template["spec"]["volumes"]}
        volumes |= {c["metadata"]["name"]: {} for c in self.set["spec"]["volumeClaimTemplates"]}
        mounts = {}
        for mount in self.container["volumeMounts"]:
            secret = volumes[mount["name"]].get("secret")
            mounts[mount["mountPath"]] = self.secrets[secret["secretName"]] if secret else {}
        home, host = directory / self.names[index], list(self.hosts)[index]
        command, env = self.container["command"], self.env(index)
        if self.ipv6 is None:
            return Container(home, self.hosts, host, command, env, mounts)
        pod = Ipv6Pod(home, self.hosts, host, command, env, mounts)
        pod.network = self.ipv6
        return pod

    def use_ipv6(self) -> Ipv6Network:
        ports = [one["containerPort"] for one in self.container["ports"]]
        self.ipv6 = Ipv6Network(list(self.hosts), ports)
        return self.ipv6

    def env(self, index: int) -> dict[str, str]:
        fields = {
            "metadata.name": self.names[index],
            "metadata.labels['apps.kubernetes.io/pod-index']": str(index),
        }
        env: dict[str, str] = {}
        for source in self.container.get("envFrom", []):
            env |= self.secrets[source["secretRef"]["name"]]
        for variable in self.container["env"]:
            match variable:
                case {"value": str(value)}:
                    value = re.sub(r"\$\((\w+)\)", lambda found: env[found[1]], value)
                case {"valueFrom": {"fieldRef": {"fieldPath": path}}}:
                    value = fields[path]
                case {"valueFrom": {"secretKeyRef": {"name": name, "key": key} as reference}}:
                    if reference.get("optional") and key not in self.secrets[name]:
                        continue
                    value = self.secrets[name][key]
                case _:
                    raise AssertionError(f"Kubernetes would reject {variable}")
            env[variable["name"]] = value
        return env

    def port(self, name: str) -> int:
        [port] = [one["containerPort"] for one in self.container["ports"] if one["name"] == name]
        return int(port)

    def probe(self, pod: Container, kind: str) -> bool:
        get = self.container[f"{kind}Probe"]["httpGet"]
        return pod.status(self.port(get["port"]), get["path"]) == 200

    def pre_stop(self, pod: Container) -> subprocess.CompletedProcess[str]:
        return pod.exec(*self.container["lifecycle"]["preStop"]["exec"]["command"])
