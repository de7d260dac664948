"""Settings of brokers and clients: plaintext, or SCRAM over TLS with ACLs and peer TLS."""

import secrets
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

MECHANISM = "SCRAM-SHA-512"
MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule required"
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
OPENSSL = [
    f"req -x509 {NEW_KEY} -subj /CN=authority -keyout ca.key -out ca.pem",
    f"req {NEW_KEY} -subj /CN=node -addext subjectAltName=IP:127.0.0.1 -keyout key -out csr",
    "x509 -req -in csr -CA ca.pem -CAkey ca.key -copy_extensions copy -out crt",
]


@dataclass
class Security:
    """The default is no security."""

    broker: list[str] = field(default_factory=list)
    # The super user, for the commands of sordini and for kafka-python.
    command: list[str] = field(default_factory=list)
    admin: dict[str, str] = field(default_factory=dict)
    # The workloads' user, for librdkafka. Its password and its ACLs are in the metadata log.
    client: dict[str, str] = field(default_factory=dict)

    def java(self) -> str:
        """The workloads' login, as the properties of a Java client."""
        user, password = self.client["sasl.username"], self.client["sasl.password"]
        return (
            f"security.protocol=SASL_SSL\nsasl.mechanism={MECHANISM}\nssl.truststore.type=PEM\n"
            f"ssl.truststore.location={self.client['ssl.ca.location']}\n"
            f'sasl.jaas.config={MODULE} username="{user}" password="{password}";\n'
        )


def secured(directory: Path) -> Security:
    """Makes certificates and passwords for one run, in a new directory."""
    directory.mkdir()
    for words in OPENSSL:
        subprocess.run(["openssl", *words.split()], cwd=directory, check=True, capture_output=True)
    keystore, authority = directory / "node.pem", directory / "ca.pem"
    keystore.write_text((directory / "key").read_text() + (directory / "crt").read_text())
    password, properties = secrets.token_hex(12), directory / "admin.properties"
    properties.write_text(
        f"security.protocol=SASL_SSL\nssl.truststore.location={authority}\n"
        f"sasl.mechanism={MECHANISM}\n"
        f'sasl.jaas.config={MODULE} username="admin" password="{password}";\n'
    )
    jaas = f"listener.name.sasl_ssl.{MECHANISM.lower()}.sasl.jaas.config"
    return Security(
        broker=[
            "listeners=SASL_SSL://127.0.0.1:0",
            "security.inter.broker.protocol=SSL",
            f"ssl.keystore.location={keystore}",
            f"ssl.truststore.location={authority}",
            f"sasl.enabled.mechanisms={MECHANISM}",
            f'{jaas}={MODULE} user_admin="{password}";',
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:admin",
        ],
        command=["--command-config", str(properties)],
        admin={
            "security_protocol": "SASL_SSL",
            "ssl_cafile": str(authority),
            "sasl_mechanism": MECHANISM,
            "sasl_plain_username": "admin",
            "sasl_plain_password": password,
        },
        client={
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(authority),
            "sasl.mechanism": MECHANISM,
            "sasl.username": "soak",
            "sasl.password": secrets.token_hex(12),
        },
    )
