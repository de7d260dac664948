"""A disposable Debian machine with systemd, Podman and Kubernetes.

docs/internals/test-machine.md describes it.
"""

from .builds import IMAGE
from .cases import KubernetesTest, MachineTest
from .host import NODE_IP, Machine
from .kubernetes import Kubernetes
from .tree import ROOT

__all__ = ["IMAGE", "NODE_IP", "ROOT", "Kubernetes", "KubernetesTest", "Machine", "MachineTest"]
