"""The smallest Kafka client: a request that a fault can hit, with no retries or start-up time."""

import socket
import struct


def api_versions(bootstrap: str, client: str = "app") -> bool:
    """Whether an ApiVersions request gets a response."""
    host, port = bootstrap.split(",")[0].rsplit(":", 1)
    request = struct.pack(">hhih", 18, 0, 1, len(client)) + client.encode()
    with socket.create_connection((host, int(port)), timeout=60) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        try:
            return bool(connection.recv(4))
        except ConnectionResetError:
            return False
