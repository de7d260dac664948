#!/usr/bin/env python3
"""Runs a command while one Kafka with SASL, ACLs and delegation tokens is up.

KAFKA_PROPERTIES names the client properties of its super user. Needs Java 25, and Maven for the
first run.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from brokers import HERE, Kafka, fetch_kafka

MODULES = "org.apache.kafka.common.security"
AUTHORIZER = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"


class SmallKafka(Kafka):
    """Starts quickly, for tests that measure nothing."""

    def java(self, heap: str, *command: str) -> list[str]:
        words = [word for word in super().java("512m", *command) if word != "-XX:+UseG1GC"]
        return [words[0], "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", *words[1:]]


def settings(port: int) -> list[str]:
    clients = f"PLAINTEXT://127.0.0.1:{port},SASL://127.0.0.1:{port + 2}"
    return [
        f"listeners={clients},CONTROLLER://127.0.0.1:{port + 1}",
        f"advertised.listeners={clients}",
        "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,"
        "SASL:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512",
        f"listener.name.sasl.plain.sasl.jaas.config={MODULES}.plain.PlainLoginModule required "
        'user_admin="a";',
        f"listener.name.sasl.scram-sha-512.sasl.jaas.config={MODULES}.scram.ScramLoginModule "
        "required;",
        AUTHORIZER,
        "super.users=User:admin;User:ANONYMOUS",
        "delegation.token.secret.key=k",
        "offsets.topic.num.partitions=2",
        "transaction.state.log.num.partitions=2",
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
    ]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jars", type=Path, default=HERE.parents[1] / "target/peers/kafka-jars")
    parser.add_argument("--port", type=int, default=19410, help="the first of three ports")
    parser.add_argument("command", nargs="+")
    args = parser.parse_args()
    work = Path(tempfile.mkdtemp(prefix="with-kafka-"))
    print(f"Kafka's directory and log are in {work}, and stay there after a failure", flush=True)
    fetch_kafka(args.jars)
    client = work / "admin.properties"
    client.write_text(
        f"bootstrap.servers=127.0.0.1:{args.port + 2}\nsecurity.protocol=SASL_PLAINTEXT\n"
        f"sasl.mechanism=PLAIN\nsasl.jaas.config={MODULES}.plain.PlainLoginModule required "
        'username="admin" password="a";\n'
    )
    kafka = SmallKafka("Kafka", work / "kafka", args.port, args.jars, settings(args.port))
    kafka.prepare()
    try:
        kafka.start()
        code = subprocess.call(args.command, env=os.environ | {"KAFKA_PROPERTIES": str(client)})
    finally:
        kafka.kill()
    if code == 0:
        shutil.rmtree(work)
    return code


if __name__ == "__main__":
    sys.exit(main())
