"""producers.py BROKERS TOPIC COUNT BYTES: so many connections each produce one record at once.

All go to partition 0, and pause before their last byte, so that its leader has all requests partly
received. Unlike `sordini bench`, this ends only when every connection has its acknowledgement.
"""

import asyncio
import contextlib
import json
import resource
import socket
import struct
import sys
import time

# The node does not know the topic yet, is not its leader, has timed out, or lacks replicas.
RETRIABLE = {3, 5, 6, 7, 19, 20}
PAUSE_MAX = 10


def varint(number: int) -> bytes:
    """Of a number that is not negative."""
    rest, out = number << 1, bytearray()
    while rest > 0x7F:
        out.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*out, rest])


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def sized(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def produce_request(topic: bytes, size: int) -> bytes:
    """Version 3, with acks=all."""
    record = bytes(4) + varint(size) + bytes(size + 1)
    now = int(time.time() * 1000)
    body = struct.pack(">hiqqqhii", 0, 0, now, now, -1, -1, -1, 1) + varint(len(record)) + record
    batch = bytes(8) + sized(struct.pack(">ibI", -1, 2, crc32c(body)) + body)
    header = struct.pack(">hhih", 0, 3, 1, -1)
    fields = struct.pack(">hhiih", -1, -1, 120_000, 1, len(topic)) + topic
    return sized(header + fields + struct.pack(">ii", 1, 0) + sized(batch))


class Producers:
    def __init__(self, brokers: str, topic: str, size: int) -> None:
        pairs = [broker.split(":") for broker in brokers.split(",")]
        self.brokers = [(socket.gethostbyname(host), int(port)) for host, port in pairs]
        self.request = memoryview(produce_request(topic.encode(), size))
        self.error_at = 18 + len(topic) + 4
        self.leader = self.retries = 0

    async def send(self, broker: int, pause: asyncio.Barrier) -> tuple[int, int]:
        """The error code and the offset."""
        reader, writer = await asyncio.open_connection(*self.brokers[broker])
        with contextlib.closing(writer):
            writer.write(self.request[:-1])
            with contextlib.suppress(asyncio.BrokenBarrierError):
                await pause.wait()
            writer.write(self.request[-1:])
            response = await reader.readexactly(self.error_at + 22)
            return struct.unpack_from(">hq", response, self.error_at)

    async def attempt(self, pause: asyncio.Barrier) -> int | None:
        """The offset, or None if a client would retry. Fails if the broker is gone."""
        with contextlib.suppress(EOFError, ConnectionResetError, BrokenPipeError, TimeoutError):
            error, offset = await self.send(self.leader, pause)
            if error == 0:
                return offset
            assert error in RETRIABLE, f"error code {error}"
        self.retries += 1
        await asyncio.sleep(1)
        return None

    async def find_leader(self) -> None:
        while await self.attempt(asyncio.Barrier(1)) is None:
            self.leader = (self.leader + 1) % len(self.brokers)

    async def run(self, count: int) -> None:
        """Each round repeats what the last one has left, such as after a change of leader."""
        offsets: set[int | None] = set()
        while left := count - len(offsets):
            await self.find_leader()
            pause = asyncio.Barrier(1 if offsets else left)
            results = asyncio.gather(*(self.attempt(pause) for _ in range(left)))
            # A broker may hold back connections until others have finished.
            await asyncio.wait([results], timeout=PAUSE_MAX)
            await pause.abort()
            offsets |= set(await results) - {None}
        print(json.dumps({"acknowledged": len(offsets), "retries": self.retries}))


if __name__ == "__main__":
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    asyncio.run(Producers(sys.argv[1], sys.argv[2], int(sys.argv[4])).run(int(sys.argv[3])))
