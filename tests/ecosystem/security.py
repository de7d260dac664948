"""SASL over TLS for clients, mTLS between the nodes, and ACLs."""

import secrets
import subprocess
from pathlib import Path

MECHANISM = "SCRAM-SHA-512"
MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule required"
PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required"
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
OPENSSL = [
    f"req -x509 {NEW_KEY} -subj /CN=authority -keyout ca.key -out ca.pem",
    f"req {NEW_KEY} -subj /CN=node -addext subjectAltName=IP:127.0.0.1 -keyout key -out csr",
    "x509 -req -in csr -CA ca.pem -CAkey ca.key -copy_extensions copy -out crt",
]
# The program under test is no super user, and has no ACL on the cluster.
USER = "app"
# chDB's librdkafka has only PLAIN, and SCRAM is broken in that of Debian's kcat.
PLAIN_USER = "plain-app"
ACLS = [
    ["read,write,create,describe-configs", "--topic", "*"],
    ["read", "--group", "*"],
    ["write", "--transactional-id", "*"],
]


class Security:
    """Certificates and passwords for one run, in a new directory."""

    def __init__(self, home: Path) -> None:
        home.mkdir()
        for words in OPENSSL:
            subprocess.run(["openssl", *words.split()], cwd=home, check=True, capture_output=True)
        self.keystore, self.authority = home / "node.pem", home / "ca.pem"
        self.keystore.write_text((home / "key").read_text() + (home / "crt").read_text())
        self.passwords = {user: secrets.token_hex(12) for user in ("admin", USER, PLAIN_USER)}

    def node(self) -> dict[str, str]:
        jaas = "listener.name.sasl_ssl.{}.sasl.jaas.config"
        admin = f'user_admin="{self.passwords["admin"]}";'
        plain = f'user_{PLAIN_USER}="{self.passwords[PLAIN_USER]}";'
        return {
            "listeners": "SASL_SSL://127.0.0.1:0",
            "security.inter.broker.protocol": "SSL",
            "ssl.keystore.location": str(self.keystore),
            "ssl.truststore.location": str(self.authority),
            "sasl.enabled.mechanisms": f"{MECHANISM},PLAIN",
            jaas.format(MECHANISM.lower()): f"{MODULE} {admin}",
            jaas.format("plain"): f"{PLAIN_MODULE} {plain}",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:admin",
        }

    def java(self, user: str = USER) -> dict[str, str]:
        return {
            "security.protocol": "SASL_SSL",
            "ssl.truststore.location": str(self.authority),
            "ssl.truststore.type": "PEM",
            "sasl.mechanism": MECHANISM,
            "sasl.jaas.config": f'{MODULE} username="{user}" password="{self.passwords[user]}";',
        }

    def librdkafka(self) -> dict[str, str]:
        return {
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self.authority),
            "sasl.mechanism": "PLAIN",
            "sasl.username": PLAIN_USER,
            "sasl.password": self.passwords[PLAIN_USER],
        }
