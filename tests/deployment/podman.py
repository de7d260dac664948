"""Containers of the image on the test machine."""

import secrets
import shlex
from subprocess import CompletedProcess

from machine import IMAGE, Machine, MachineTest
from machine.host import describe, wait_for

READY = "Transitioning from RECOVERY to RUNNING"
# The published ports of package/compose.yml.
COMPOSE_BROKERS = "localhost:19092,localhost:29092,localhost:39092"


class Container:
    def __init__(self, machine: Machine, name: str) -> None:
        self.machine, self.name = machine, name

    def inspect(self, field: str) -> str:
        return self.machine.output(f"podman inspect -f '{{{{.{field}}}}}' {self.name}").strip()

    def log(self) -> str:
        return self.machine.output(f"podman logs {self.name} 2>&1")

    def start(self, message: str = READY) -> Container:
        """Starts it, and waits until it logs the message once more."""
        before = self.log().count(message)
        self.machine.output(f"podman start {self.name}")

        def has_logged() -> bool:
            assert self.inspect("State.Running") == "true", f"it has ended:\n{self.log()}"
            return self.log().count(message) > before

        wait_for(message, has_logged)
        return self

    def stop(self, signal: str = "TERM") -> int:
        """The exit code after the signal."""
        kill = f"podman kill --signal {signal} {self.name} > /dev/null"
        return int(self.machine.output(f"{kill}; podman wait {self.name}"))

    def exec(self, script: str) -> CompletedProcess[str]:
        return self.machine.run(f"podman exec {self.name} sh -ec {shlex.quote(script)}")

    def output(self, script: str) -> str:
        done = self.exec(script)
        assert done.returncode == 0, describe(script, done)
        return done.stdout


class PodmanTest(MachineTest):
    def tearDown(self) -> None:
        self.machine.output("podman rm --all --force --time 0; podman volume prune --force")

    def create(
        self, options: str = "", command: str = "", image: str = IMAGE, **env: str
    ) -> Container:
        name = f"test-{secrets.token_hex(3)}"
        variables = shlex.join(f"--env={key}={value}" for key, value in env.items())
        self.machine.output(f"podman create --name {name} {options} {variables} {image} {command}")
        return Container(self.machine, name)

    def compose(self, *overrides: str) -> list[Container]:
        """Starts package/compose.yml, with these lines added to each service."""
        # Each health check costs Podman several processes.
        service = "{" + ", ".join([*overrides, "healthcheck: {interval: 15s}"]) + "}"
        services = ", ".join(f"kafka-{node}: {service}" for node in (1, 2, 3))
        command = "docker-compose -f /src/package/compose.yml -f - up --wait"
        self.machine.output(command, f"services: {{{services}}}")
        return [Container(self.machine, f"sordini-kafka-{node}-1") for node in (1, 2, 3)]

    def produce_and_fetch(self, broker: str = "localhost:9092") -> None:
        """From outside the container."""
        self.machine.output(f"echo order-1 | sordini produce orders -b {broker} --timeout 200")
        self.assertEqual(self.machine.output(f"sordini consume orders -b {broker}"), "order-1\n")
