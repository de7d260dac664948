"""Base classes for tests on a machine. All tests of a process share one."""

import atexit
import functools
import os
import secrets
import unittest
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from . import builds
from .host import Machine, identity, prepare
from .kubernetes import Kubernetes
from .tree import HOME, UnavailableError


@contextmanager
def skipping() -> Iterator[None]:
    """Skips a test that this host cannot run, unless SORDINI_NO_SKIPS is set."""
    try:
        yield
    except UnavailableError as reason:
        if os.environ.get("SORDINI_NO_SKIPS"):
            raise
        raise unittest.SkipTest(str(reason)) from reason


@functools.cache
def shared_machine() -> Machine:
    """The machine that $SORDINI_MACHINE names, or a new one with the program $SORDINI."""
    if name := os.environ.get("SORDINI_MACHINE"):
        return Machine(name)
    prepare()
    # A killed run leaves its files and cgroups behind.
    for state in HOME.glob("machines/pid-*"):
        if identity(int(state.name.removeprefix("pid-"))) is None:
            Machine(state.name).remove()
    machine = Machine(f"pid-{os.getpid()}")
    atexit.register(machine.remove)
    machine.boot()
    builds.install_current(machine, Path(os.environ["SORDINI"]))
    return machine


class MachineTest(unittest.TestCase):
    machine: Machine

    @classmethod
    def setUpClass(cls) -> None:
        with skipping():
            cls.machine = shared_machine()

    def need_previous(self) -> None:
        """Provides the previous release, as `builds.PREVIOUS` describes it."""
        with skipping():
            builds.install_previous(self.machine)


class KubernetesTest(MachineTest):
    kubernetes: Kubernetes

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.kubernetes = Kubernetes(cls.machine)
        cls.kubernetes.start()
        cls.kubernetes.load(builds.IMAGE)

    def need_previous(self) -> None:
        super().need_previous()
        self.kubernetes.load(builds.PREVIOUS.image)

    def namespace(self) -> str:
        """A new namespace under the restricted Pod Security level, for the length of the test."""
        name = f"test-{secrets.token_hex(3)}"
        metadata = {"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}
        self.kubernetes.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
        # A namespace that is being deleted admits no new pods.
        self.addCleanup(
            self.machine.output,
            f"""kubectl delete namespace {name} --wait=false
            kubectl -n {name} delete pods --all --now --wait=false""",
        )
        self.kubernetes.add_volumes(8)
        self.machine.until(f"kubectl -n {name} get serviceaccount default")
        return name
