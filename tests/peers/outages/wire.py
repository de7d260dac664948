"""Metadata and ListOffsets over plain sockets, cheap enough to poll 10,000 partitions."""

import socket
import struct
from collections.abc import Collection
from typing import NamedTuple

from brokers import receive
from groups import METADATA, data, text

TOPIC = "outages"
LIST_OFFSETS = 2
LATEST = -1
NO_LEADER = -1


class Partition(NamedTuple):
    leader: int
    preferred: int
    in_sync: int  # the size of the ISR


def ask(port: int, api: int, body: bytes, timeout: float) -> bytes:
    """Version 1 of a request. Returns the response without its correlation id."""
    with socket.create_connection(("127.0.0.1", port), timeout) as link:
        link.sendall(data(struct.pack(">hhi", api, 1, 1) + text(TOPIC) + body))
        return receive(link, int.from_bytes(receive(link, 4)))[4:]


def metadata(port: int, timeout: float) -> dict[int, Partition]:
    """The topic's partitions as one node sees them; none if it does not answer."""
    try:
        response = ask(port, METADATA, struct.pack(">i", 1) + text(TOPIC), timeout)
    except OSError:
        return {}
    at = 4
    for _ in range(struct.unpack_from(">i", response)[0]):
        at += 6 + struct.unpack_from(">h", response, at + 4)[0]  # node id and host
        at += 6 + max(struct.unpack_from(">h", response, at + 4)[0], 0)  # port and rack
    at += 4 + 4 + 2 + len(text(TOPIC)) + 1  # controller, topic count, error, name, is_internal
    (count,), at = struct.unpack_from(">i", response, at), at + 4
    partitions = {}
    for _ in range(count):
        index, leader, replicas, preferred = struct.unpack_from(">2xiiii", response, at)
        at += 14 + 4 * replicas
        (in_sync,) = struct.unpack_from(">i", response, at)
        at += 4 + 4 * in_sync
        partitions[index] = Partition(leader, preferred, in_sync)
    return partitions


def served(port: int, partitions: Collection[int], timeout: float) -> set[int]:
    """Those partitions whose end offset the node returns.

    Sordini first confirms its leadership with a majority, so Metadata alone cannot pass this.
    """
    body = struct.pack(">ii", -1, 1) + text(TOPIC) + struct.pack(">i", len(partitions))
    body += b"".join(struct.pack(">iq", index, LATEST) for index in partitions)
    try:
        response = ask(port, LIST_OFFSETS, body, timeout)
    except OSError:
        return set()
    entries = struct.iter_unpack(">ih16x", response[4 + len(text(TOPIC)) + 4 :])
    return {index for index, error in entries if error == 0}
