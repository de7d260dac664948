"""The current Kafka modules of Testcontainers start the image on Podman.

A program in modules/ prints each container's ID and address, and then waits for a line. It uses
the host's runtime for its language, but the machine's network and container engine.
"""

import datetime
import os
import subprocess
import sys
from pathlib import Path

from machine import IMAGE, tree
from machine.cases import skipping
from podman import Container, PodmanTest

MODULES = Path(__file__).resolve().with_name("modules")
# An empty /run hides the socket of any container engine on the host.
ISOLATE = 'mount -t tmpfs none /run; ln -s "$1" /run/docker.sock; exec timeout 900 "${@:2}"'


class Testcontainers(PodmanTest):
    def install(self, tool: str, script: str) -> Path:
        """A directory in which the script has run today."""
        with skipping():
            tree.need(tool)
        directory = tree.HOME / "testcontainers" / tool
        stamp = directory / str(datetime.date.today())
        if not stamp.exists():
            tree.remove(directory)
            directory.mkdir(parents=True)
            subprocess.run(["bash", "-ec", script, "-", MODULES], cwd=directory, check=True)
            stamp.touch()
        return directory

    def follow(self, count: int, *command: str | Path) -> None:
        pid = self.machine.pid
        enter = [
            "nsenter",
            "--net",
            f"--target={pid}",
            "unshare",
            "--mount",
            "bash",
            "-ec",
            ISOLATE,
        ]
        env = {
            "PATH": os.environ["PATH"],
            "HOME": "/run",
            "JAVA_TOOL_OPTIONS": "-Duser.home=/run -XX:TieredStopAtLevel=1",
            "DOCKER_HOST": "unix:///run/docker.sock",
            "TESTCONTAINERS_HOST_OVERRIDE": "localhost",
            "TESTCONTAINERS_CONNECTION_MODE": "docker_host",
            # Both need images of their own.
            "TESTCONTAINERS_RYUK_DISABLED": "true",
            "TESTCONTAINERS_CHECKS_DISABLE": "true",
        }
        words = [*enter, "-", f"/proc/{pid}/root/run/podman/podman.sock", *command]
        pipe, started = subprocess.PIPE, 0
        with subprocess.Popen(words, env=env, stdin=pipe, stdout=pipe, text=True) as program:
            assert program.stdout
            for line in program.stdout:
                started += 1
                with self.subTest(container=started):
                    name, bootstrap = line.split()
                    self.produce_and_fetch(bootstrap)
                    log = Container(self.machine, name).log()
                    self.assertNotRegex(log, "Permission denied|No such file")
                print(file=program.stdin, flush=True)
        self.assertEqual((program.returncode, started), (0, count))

    def test_java(self) -> None:
        script = 'mvn -q -B -f "$1/pom.xml" dependency:copy-dependencies "-DoutputDirectory=$PWD"'
        self.follow(5, "java", "-cp", self.install("mvn", script) / "*", MODULES / "Start.java")

    def test_python(self) -> None:
        # The module imports packaging without depending on it.
        script = "pip3 install -qq --target . --no-compile testcontainers packaging"
        packages = self.install("pip3", script)
        self.follow(2, "env", f"PYTHONPATH={packages}", sys.executable, MODULES / "start.py")

    def test_node(self) -> None:
        script = "npm install --prefix . -s --no-audit --ignore-scripts @testcontainers/kafka"
        packages = self.install("npm", script) / "node_modules"
        self.machine.output(f"podman tag {IMAGE} sordini:7.0.0")
        self.follow(2, "env", f"NODE_PATH={packages}", "node", MODULES / "start.js")

    def test_go(self) -> None:
        script = """cp "$1/start.go" . && go mod init start
            go get github.com/testcontainers/testcontainers-go/modules/kafka@latest
            go build -mod=mod -buildvcs=false"""
        self.follow(1, self.install("go", script) / "start")
