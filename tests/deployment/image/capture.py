"""Prints what Testcontainers for Python would ask of a container engine, as modules.py reads it."""

import json
import shlex
from unittest.mock import patch

from testcontainers.community import kafka
from testcontainers.core import container


def capture(name: str, image: str, kraft: bool) -> None:
    with (
        patch.object(container, "DockerClient"),
        patch.object(container.DockerContainer, "start"),
        patch.object(kafka, "LogMessageWaitStrategy") as strategy,
        patch.object(kafka.KafkaContainer, "get_container_host_ip", return_value="localhost"),
        patch.object(kafka.KafkaContainer, "get_exposed_port", side_effect=lambda port: port),
        patch.object(kafka.KafkaContainer, "create_file") as create_file,
    ):
        module = kafka.KafkaContainer(image)
        (module.with_kraft() if kraft else module).start()
        script, path = create_file.call_args.args
        start = {
            "name": name,
            "env": {key: str(value) for key, value in module.env.items()},
            "command": shlex.split(module._command),
            "path": path,
            "mode": 0o644,
            "script": script.decode(),
            "log": strategy.call_args.args[0].pattern,
            "bootstrap": module.get_bootstrap_server(),
        }
        print(json.dumps(start))


capture("KafkaContainer", "sordini", kraft=False)
capture("KafkaContainer with KRaft", "sordini:8.0.0", kraft=True)
