"""A broker behind the proxy, the client processes, and the records that they consume."""

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import brokers
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from tqdm import tqdm

from . import cell, libraries
from .cell import PARTITIONS, Cell, Result
from .libraries import Library
from .proxy import Proxy

SETTINGS = [
    "group.initial.rebalance.delay.ms=0",
    "group.streams.initial.rebalance.delay.ms=0",
    "offsets.topic.num.partitions=2",
    "transaction.state.log.num.partitions=2",
    *(
        f"group.{kind}.{bound}heartbeat.interval.ms=500"
        for kind in ("consumer", "share", "streams")
        for bound in ("", "min.")
    ),
]
KAFKA_SETTINGS = [
    "share.coordinator.state.topic.min.isr=1",
    "share.coordinator.state.topic.num.partitions=2",
    "share.coordinator.state.topic.replication.factor=1",
    "transaction.state.log.min.isr=1",
    "transaction.state.log.replication.factor=1",
]
# Seconds between two records of a partition.
PACE = 0.5


class Kafka(brokers.Kafka):
    def java(self, heap: str, *command: str) -> list[str]:
        java, *arguments = super().java(heap, *command)
        return [java, *libraries.JVM, *(word for word in arguments if word != "-XX:+UseG1GC")]


def make_broker(program: Path | None, jars: Path, scratch: Path, port: int) -> brokers.Broker:
    """Sordini, or Kafka if there is no program. Kafka's controller has the next port."""
    settings = [*SETTINGS, f"advertised.listeners=PLAINTEXT://127.0.0.1:{port + 2}"]
    if program:
        return brokers.Sordini("Sordini", scratch / "sordini", port, program, settings)
    brokers.fetch_kafka(jars)
    return Kafka("Kafka", scratch / "kafka", port, jars, settings + KAFKA_SETTINGS)


def create_topics(address: str) -> None:
    admin = AdminClient({"bootstrap.servers": address})
    topics = [NewTopic(name, PARTITIONS, 1) for name in ("in", "out")]
    for created in admin.create_topics(topics).values():
        created.result(60)


async def feed(address: str) -> None:
    """Each record's value is its creation time, so that all cells can share the topic."""
    producer = Producer({"bootstrap.servers": address, "log_level": 0})
    while True:
        for index in range(PARTITIONS):
            producer.produce("in", str(time.time_ns() // 10**6), str(index), partition=index)
        producer.poll(0)
        await asyncio.sleep(PACE)


class Lab:
    def __init__(self, proxy: Proxy, processes: dict[str, Library], jobs: int) -> None:
        self.proxy, self.processes = proxy, processes
        self.slots = asyncio.Semaphore(jobs)

    async def run(
        self, title: str, cells: list[Cell], report: Callable[[Cell, Result], None]
    ) -> dict[Cell, Result]:
        async def one(which: Cell) -> Result:
            async with self.slots:
                result = await cell.run(which, self.processes[which.library], self.proxy)
            report(which, result)
            bar.update()
            return result

        with tqdm(desc=title, total=len(cells), unit="cell", disable=None, leave=False) as bar:
            return dict(zip(cells, await asyncio.gather(*map(one, cells)), strict=True))


@contextlib.asynccontextmanager
async def open_lab(
    broker: brokers.Broker, names: set[str], logs: Path, jobs: int
) -> AsyncIterator[Lab]:
    proxy, address = Proxy(broker.port), f"127.0.0.1:{broker.port + 2}"
    commands = {name: libraries.install(name, broker.data.parent) for name in sorted(names)}
    async with contextlib.AsyncExitStack() as stack:
        server = await asyncio.start_server(proxy.serve, "127.0.0.1", broker.port + 2)
        stack.callback(server.close)
        stack.callback(broker.kill)
        await asyncio.to_thread(broker.fresh)
        await asyncio.to_thread(create_topics, address)
        stack.callback(asyncio.create_task(feed(address)).cancel)
        processes = {}
        for name, command in commands.items():
            log = logs / f"{broker.name}-{name}.log"
            processes[name] = await Library.launch([*command, address], log)
            stack.push_async_callback(processes[name].close)
        yield Lab(proxy, processes, jobs)
