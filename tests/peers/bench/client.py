"""Topics and loads, through the `sordini` commands: one client for both brokers."""

import itertools
import json
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any

from . import certificates
from .cluster import Cluster
from .errors import BenchError
from .meter import Meter
from .results import Sample
from .run import Observer, Run
from .workloads import MIB, SEGMENT_BYTES, Load

DELETE_SECONDS = 120.0
_numbers = itertools.count()


def command(run: Run, cluster: Cluster, *words: str, tls: bool = False) -> list[str]:
    security = certificates.client_arguments(run.scratch) if tls else []
    return [str(run.client), *words, f"--broker={cluster.bootstrap(tls)}", *security]


def create_topic(run: Run, cluster: Cluster, partitions: int, *settings: str) -> str:
    name = f"bench{next(_numbers)}"
    shape = [f"--partitions={partitions}", f"--replicas={cluster.nodes}"]
    configs = [f"--config={setting}" for setting in settings]
    run.execute(command(run, cluster, "topic", "create", name, *shape, *configs))
    return name


def delete_topic(run: Run, cluster: Cluster, name: str) -> None:
    """Waits for the files to go, or their deletion would fall into the next turn."""
    run.execute(command(run, cluster, "topic", "delete", name))
    deadline = time.monotonic() + DELETE_SECONDS
    while any(any(cluster.data(node).glob(f"{name}-*")) for node in cluster.ports):
        if time.monotonic() > deadline:
            raise BenchError(f"{cluster.name} does not delete {name}; see {cluster.log(1)}")
        time.sleep(0.1)


@contextmanager
def topic(
    run: Run, cluster: Cluster, partitions: int, *extra: str, retention: bool = True
) -> Iterator[str]:
    settings = [f"segment.bytes={SEGMENT_BYTES}", *extra]
    if retention:
        settings.append(f"retention.bytes={run.options.retention_mib * MIB}")
    name = create_topic(run, cluster, partitions, *settings)
    try:
        # Kafka's followers back off for a second if they ask for a new partition too early. This
        # ends when all replicas of every partition have acknowledged a record.
        words = [f"--connections={partitions}", "--request-bytes=1024"]
        run.execute(bench(run, cluster, name, 0.01, *words, lead_in=0))
        yield name
    except BenchError:
        with suppress(BenchError):  # the first error is the cause
            cluster.check_alive()
            delete_topic(run, cluster, name)
        raise
    delete_topic(run, cluster, name)


def bench(
    run: Run,
    cluster: Cluster,
    name: str,
    seconds: float,
    *words: str,
    tls: bool = False,
    lead_in: float | None = None,
) -> list[str]:
    """The command of a load on the topic `name`."""
    lead_in = run.options.lead_in if lead_in is None else lead_in
    times = [f"--seconds={seconds}", f"--warm-up={lead_in}", f"--every={seconds / 12}"]
    return command(run, cluster, "bench", *words, f"--topic={name}", "--json", *times, tls=tls)


def figures(raw: dict[str, Any]) -> dict[str, float]:
    if raw["requests"] == 0:
        raise BenchError("no request was answered during the measurement; raise --seconds")
    latency = raw["latency_us"]
    return {
        "requests_per_second": raw["requests_per_second"],
        "bytes_per_second": raw["bytes_per_second"],
        **{f"{quantile}_us": latency[quantile] for quantile in ("p50", "p99", "p99.9")},
        **({"offered": raw["rate"]} if raw["rate"] else {}),
    }


def metered(
    run: Run, meter: Meter, load: list[str], seconds: float, observe: Observer | None = None
) -> Sample:
    """Runs a produce command of `bench`."""
    raw = json.loads(run.execute(load, seconds, observe))
    return Sample(figures(raw) | meter.stop(raw["total_requests"]), raw)


def produce(
    run: Run,
    cluster: Cluster,
    load: Load,
    seconds: float,
    tls: bool = False,
    rate: int = 0,
    settings: Sequence[str] = (),
) -> Sample:
    """A load on a new topic: at a fixed rate of requests, or else as fast as it is answered."""
    words = [*load.arguments(), *([f"--rate={rate}"] if rate else [])]

    def take() -> Sample:
        with topic(run, cluster, load.partitions, *settings) as name:
            meter, line = Meter(cluster), bench(run, cluster, name, seconds, *words, tls=tls)
            sample = metered(run, meter, line, seconds)
            written = meter.written_per_byte(run, sample.raw["total_bytes"])
        return Sample(sample.values | written, sample.raw)

    return cluster.repeats.measure(take)
