"""A Kubernetes cluster whose only node is the machine. Each component is a unit `k8s-NAME`."""

import json
import secrets
from typing import Any

from .host import NODE_IP, Machine

DIRECTORY = "/data/kubernetes"
KEY, CERTIFICATE = f"{DIRECTORY}/server.key", f"{DIRECTORY}/server.crt"
KUBECONFIG = "/root/.kube/config"
SERVER = f"https://{NODE_IP}:6443"
PODS, SERVICES, API_SERVICE = "10.244.0.0/16", "10.96.0.0/16", "10.96.0.1"
PAUSE = "localhost/pause:latest"

KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "clusterDNS": [NODE_IP],
    "clusterDomain": "cluster.local",
    "authentication": {"x509": {"clientCAFile": CERTIFICATE}},
    # Changed Secrets reach their pods sooner.
    "syncFrequency": "15s",
    # The kernel's settings, the swap space and the disk are the host's.
    "featureGates": {"KubeletInUserNamespace": True},
    "oomScoreAdj": 0,
    "failSwapOn": False,
    "cgroupsPerQOS": False,
    "enforceNodeAllocatable": [],
    "localStorageCapacityIsolation": False,
    "evictionHard": {"memory.available": "1Mi"},
    "imageGCHighThresholdPercent": 100,
}
NETWORK = {
    "cniVersion": "1.0.0",
    "name": "pods",
    "type": "bridge",
    "isDefaultGateway": True,
    "hairpinMode": True,
    "ipam": {"type": "host-local", "ranges": [[{"subnet": PODS}]]},
}
CONTAINERD = f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
cni.bin_dir = "/usr/lib/cni"
cni.conf_dir = "{DIRECTORY}/cni"
sandbox_image = "{PAUSE}"
# What a user namespace does not permit.
restrict_oom_score_adj = true
disable_apparmor = true
"""
# It answers for all zones, so that other names fail at once.
COREFILE = f""". {{
    bind {NODE_IP}
    template ANY ANY . {{
        rcode NXDOMAIN
    }}
}}
cluster.local {{
    bind {NODE_IP}
    kubernetes {{
        kubeconfig {KUBECONFIG}
    }}
    cache
}}
"""
STORAGE_CLASS = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {
        "name": "local",
        "annotations": {"storageclass.kubernetes.io/is-default-class": "true"},
    },
    "provisioner": "kubernetes.io/no-provisioner",
    "volumeBindingMode": "WaitForFirstConsumer",
    "allowVolumeExpansion": True,
}

BASE = {
    "etcd": "--data-dir=etcd --unsafe-no-fsync --log-level=warn",
    "containerd": "--config=containerd.toml",
    "kube-apiserver": f"""--etcd-servers=http://localhost:2379
        --bind-address={NODE_IP} --advertise-address={NODE_IP} --service-cluster-ip-range={SERVICES}
        --tls-cert-file={CERTIFICATE} --tls-private-key-file={KEY}
        --client-ca-file={CERTIFICATE} --authorization-mode=RBAC
        --kubelet-client-certificate={CERTIFICATE} --kubelet-client-key={KEY}
        --service-account-issuer={SERVER}
        --service-account-key-file={KEY} --service-account-signing-key-file={KEY}""",
}
CONTROLLER = f"--kubeconfig={KUBECONFIG} --secure-port=0 --leader-elect=false"
API_CLIENTS = {
    "kube-scheduler": CONTROLLER,
    # On an overloaded host, a late heartbeat must not make all pods unready.
    "kube-controller-manager": f"""{CONTROLLER} --node-monitor-grace-period=1h
        --root-ca-file={CERTIFICATE} --service-account-private-key-file={KEY}""",
    "kubelet": f"""--kubeconfig={KUBECONFIG} --config=kubelet.json --node-ip={NODE_IP}
        --node-labels=topology.kubernetes.io/zone=zone-a""",
    # The zeros leave the kernel's settings alone.
    "kube-proxy": f"""--kubeconfig={KUBECONFIG} --cluster-cidr={PODS} --oom-score-adj=0
        --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0
        --conntrack-tcp-timeout-close-wait=0""",
    "coredns": "-conf=Corefile",
}


class Kubernetes:
    def __init__(self, machine: Machine) -> None:
        self.machine = machine

    @property
    def is_running(self) -> bool:
        return self.machine.path(f"{DIRECTORY}/started").exists()

    def start(self) -> None:
        if self.is_running:
            return
        self.configure()
        self.launch(BASE)
        self.machine.output(
            f"""tar --create --dereference /usr/bin/catatonit |
            podman import --change 'ENTRYPOINT ["/usr/bin/catatonit", "-P"]' - {PAUSE}"""
        )
        self.machine.until("ctr version")
        self.load(PAUSE)
        self.machine.until("kubectl get --raw /readyz")
        self.launch(API_CLIENTS)
        self.apply(STORAGE_CLASS)
        self.add_volumes(8)
        self.machine.until("kubectl wait node/node --for=condition=Ready; kubectl get sa/default")
        self.machine.until("getent hosts kubernetes.default.svc.cluster.local")
        self.machine.write(f"{DIRECTORY}/started", "")

    def configure(self) -> None:
        """One certificate is the authority, the server and the administrator."""
        server = {"server": SERVER, "certificate-authority": CERTIFICATE}
        user = {"client-certificate": CERTIFICATE, "client-key": KEY}
        kubeconfig = {
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": user}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.machine.write(KUBECONFIG, json.dumps(kubeconfig))
        for name, text in {
            "kubelet.json": json.dumps(KUBELET),
            "cni/pods.conf": json.dumps(NETWORK),
            "containerd.toml": CONTAINERD,
            "Corefile": COREFILE,
        }.items():
            self.machine.write(f"{DIRECTORY}/{name}", text)
        self.machine.output(
            f"""chmod 600 {KUBECONFIG}
            openssl ecparam -genkey -name prime256v1 -noout -out {KEY}
            openssl req -x509 -key {KEY} -out {CERTIFICATE} -subj /O=system:masters/CN=admin \
                -addext subjectAltName=IP:{NODE_IP},IP:{API_SERVICE},DNS:kubernetes.default.svc
            ip route replace {SERVICES} dev node0"""
        )

    def launch(self, programs: dict[str, str]) -> None:
        for name, options in programs.items():
            unit = f"--unit=k8s-{name} --working-directory={DIRECTORY} --setenv=PATH"
            unit += " -p Delegate=yes -p Restart=always -p RestartSec=3"
            self.machine.output(f"systemd-run {unit} {name} {' '.join(options.split())}")

    def load(self, image: str) -> None:
        """Copies an image from Podman to the kubelet's runtime, unless it is there already."""
        self.machine.output(
            f"""id=$(podman image inspect --format '{{{{.Id}}}}' {image})
            [[ $(ctr --namespace k8s.io images list --quiet) == *"$id"* ]] ||
                podman save {image} | ctr --namespace k8s.io images import -"""
        )

    def apply(self, *objects: dict[str, Any]) -> None:
        items = {"apiVersion": "v1", "kind": "List", "items": objects}
        self.machine.output("kubectl apply --validate=false -f -", json.dumps(items))

    def add_volumes(self, count: int) -> None:
        """Each is /data/volumes/NAME, has the lost+found of a new ext4, and serves one claim."""
        names = [f"volume-{secrets.token_hex(4)}" for _ in range(count)]
        paths = " ".join(f"/data/volumes/{name}/lost+found" for name in names)
        self.machine.output(f"install -d -m 700 {paths}")
        self.apply(*map(volume, names))


def volume(name: str) -> dict[str, Any]:
    here = {"key": "kubernetes.io/hostname", "operator": "In", "values": ["node"]}
    spec = {
        "storageClassName": "local",
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "20Gi"},
        "local": {"path": f"/data/volumes/{name}"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}},
    }
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name},
        "spec": spec,
    }
