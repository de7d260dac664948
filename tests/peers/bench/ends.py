"""A topic's end offsets, read cheaply enough to watch a copy every few milliseconds."""

import socket
import struct
from contextlib import ExitStack

import brokers

from .cluster import HOST, Cluster

LIST_OFFSETS = 2
# Index, error code, timestamp and offset.
PARTITION = struct.Struct(">ihqq")


class Ends(ExitStack):
    """Asks every node about every partition, so it needs no metadata."""

    def __init__(self, cluster: Cluster, topic: str, partitions: int) -> None:
        super().__init__()
        addresses = [(HOST, ports.plain) for ports in cluster.ports.values()]
        self.links = [self.enter_context(socket.create_connection(a, 60)) for a in addresses]
        body = struct.pack(">hhihiih", LIST_OFFSETS, 1, 0, -1, -1, 1, len(topic)) + topic.encode()
        body += struct.pack(">i", partitions)
        body += b"".join(struct.pack(">iq", index, -1) for index in range(partitions))
        self.request = struct.pack(">i", len(body)) + body
        self.ends = [0] * partitions

    def total(self) -> int:
        for link in self.links:
            link.sendall(self.request)
        for link in self.links:
            response = brokers.receive(link, struct.unpack(">i", brokers.receive(link, 4))[0])
            listed = response[-PARTITION.size * len(self.ends) :]
            for index, error, _, end in PARTITION.iter_unpack(listed):
                if error == 0:
                    self.ends[index] = end
        return sum(self.ends)
