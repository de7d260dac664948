"""The certificate that both brokers present to TLS clients."""

import subprocess
from pathlib import Path

from soak.security import OPENSSL


def keystore(directory: Path) -> Path:
    return directory / "node.pem"


def client_arguments(directory: Path) -> list[str]:
    return ["-X", "security.protocol=SSL", "-X", f"ssl.ca.location={directory / 'ca.pem'}"]


def make(directory: Path) -> None:
    for words in OPENSSL:
        subprocess.run(["openssl", *words.split()], cwd=directory, check=True, capture_output=True)
    parts = [(directory / name).read_text() for name in ("key", "crt")]
    keystore(directory).write_text("".join(parts))
