"""A TCP proxy that reads request headers, and loses a message by closing its connection."""

import asyncio
import contextlib
import re
import struct
import time
from collections import Counter
from pathlib import Path

# Losses of one client in one step of a cell.
LOSSES_MAX = 2
# Seconds that the retry of a lost message is delayed, so that the group can change meanwhile.
OUTAGE = 1.5

APIS = (Path(__file__).resolve().parents[3] / "core/wire/src/api.rs").read_text()
NAMES = {int(key): name for key, name in re.findall(r"(?m)^ +(\d+) (\w+) [A-Z_]+ \[", APIS)}


class Tap:
    """What happens to the clients of one cell. Without an API, nothing is lost."""

    def __init__(self, api: str | None, direction: str | None) -> None:
        self.target = (api, direction)
        self.apis: set[str] = set()
        self.trace: list[str] = []
        # The time and the client ID of each loss.
        self.losses: list[tuple[float, str]] = []
        self.in_step: Counter[str] = Counter()
        self.sizes: dict[str, int] = {}
        self.delayed_until: dict[str, float] = {}

    def note(self, line: str) -> None:
        self.trace.append(f"{time.time():.3f} {line}")

    def loses(self, client: str, api: str, direction: str, size: int) -> bool:
        """A client loses its first message, and those that are larger than the one before.

        Without parsing a body, that finds the few heartbeats that carry an assignment.
        """
        self.apis.add(api)
        is_lost = False
        if (api, direction) == self.target:
            is_lost = size > self.sizes.get(client, 0) and self.in_step[client] < LOSSES_MAX
            self.sizes[client] = size
        if is_lost:
            self.in_step[client] += 1
            self.losses.append((time.time(), client))
            self.delayed_until[client] = time.time() + OUTAGE
        self.note(f"{client} {api} {direction}, {size} bytes{' LOST' * is_lost}")
        return is_lost

    def delay(self, client: str, api: str) -> float:
        return self.delayed_until.get(client, 0) - time.time() if api == self.target[0] else 0


async def read_frame(reader: asyncio.StreamReader) -> bytes:
    head = await reader.readexactly(4)
    return head + await reader.readexactly(int.from_bytes(head, "big"))


class Proxy:
    """The broker must advertise the proxy's port. A client ID begins with its cell's name and -."""

    def __init__(self, broker_port: int) -> None:
        self.broker_port = broker_port
        self.taps: dict[str, Tap] = {}

    async def serve(self, reader: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        with (
            contextlib.suppress(OSError, EOFError, asyncio.CancelledError),
            contextlib.closing(client),
        ):
            responses, broker = await asyncio.open_connection("127.0.0.1", self.broker_port)
            # By correlation ID.
            pending: dict[bytes, tuple[Tap, str, str]] = {}
            pumps = [
                asyncio.create_task(self.forward_requests(reader, broker, pending)),
                asyncio.create_task(self.forward_responses(responses, client, pending)),
            ]
            try:
                await next(asyncio.as_completed(pumps))
            finally:
                broker.close()
                for pump in pumps:
                    pump.cancel()
                await asyncio.gather(*pumps, return_exceptions=True)

    async def forward_requests(
        self,
        reader: asyncio.StreamReader,
        broker: asyncio.StreamWriter,
        pending: dict[bytes, tuple[Tap, str, str]],
    ) -> None:
        while True:
            frame = await read_frame(reader)
            key, _, correlation, length = struct.unpack_from(">hh4sh", frame, 4)
            client = frame[14 : 14 + max(length, 0)].decode()
            if tap := self.taps.get(client.partition("-")[0]):
                api = NAMES[key]
                if (delay := tap.delay(client, api)) > 0:
                    await asyncio.sleep(delay)
                if tap.loses(client, api, "request", len(frame)):
                    return
                pending[correlation] = (tap, client, api)
            broker.write(frame)
            await broker.drain()

    async def forward_responses(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        pending: dict[bytes, tuple[Tap, str, str]],
    ) -> None:
        while True:
            frame = await read_frame(reader)
            if request := pending.pop(frame[4:8], None):
                tap, client, api = request
                if tap.loses(client, api, "response", len(frame)):
                    return
            writer.write(frame)
            await writer.drain()
