"""The run with everything on, from the first node to the last audit."""

import argparse
import sys
from contextlib import ExitStack
from pathlib import Path

from mirroring.source import LATEST, install

from .. import audit as numbers
from ..audit import PARTITIONS, History, report
from ..clients import COPIERS, READERS, read_logs
from ..run import WORK, Workloads, await_progress, endure, stop, wait
from ..security import Security
from ..workers import WORKERS
from . import clients
from .audit import PAYMENTS, TABLE, TOPICS, TOTALS, audit
from .clients import APPLICATION, Historian, Payer, Streams, read_entries
from .clusters import Standby, Tiered
from .faults import KINDS, Failures
from .sampler import Sampler

# Seconds until all clients work. On a busy machine, the JVM alone takes over a minute.
STARTUP = 600
TIERED = [*numbers.TOPICS, PAYMENTS, TOTALS]
GROUPS = {COPIERS: "classic", READERS: "consumer", WORKERS: "share", APPLICATION: "streams"}


def found(cluster: Tiered, standby: Standby) -> None:
    for one in cluster, standby:
        one.start()
    for one in cluster, standby:
        one.wait_until_whole()
    cluster.provision()
    for topic in TOPICS:
        policy = f"--config=cleanup.policy={'compact' if topic == TABLE else 'delete'}"
        cluster.ask("topic", "create", topic, f"--partitions={PARTITIONS}", "--replicas=3", policy)
    resources = [f"--topic={topic}" for topic in [*TOPICS, f"{APPLICATION}-*"]]
    cluster.ask("acl", "add", cluster.security.client["sasl.username"], "all", *resources)
    for topic in TIERED:
        cluster.tier(topic)
    standby.follow([*TIERED, TABLE])
    for topic in TIERED:
        standby.ask("topic", "alter", topic, "--set=remote.storage.enable=true")


def check_setup(cluster: Tiered) -> None:
    groups = {group["name"]: group["type"].lower() for group in cluster.query("group", "list")}
    if not GROUPS.items() <= groups.items():
        raise RuntimeError(f"the groups are {groups} instead of {GROUPS}")
    if (mode := cluster.query("cluster", "balance")["mode"]) != "full":
        raise RuntimeError(f"the balancer's mode is {mode}")


def await_offload(cluster: Tiered, history: History) -> None:
    """Ensures that an audit of this cluster reads from its object store."""
    partitions = [(topic, index) for topic in TIERED for index in range(PARTITIONS)]
    what = f"each tiered partition to leave the {cluster.directory.name}'s disks in part"
    wait(history, what, lambda: all(map(cluster.local_start, partitions)), pause=1)
    offsets = sum(map(cluster.local_start, partitions))
    history.counts[f"offsets only in the {cluster.directory.name}'s store"] = offsets


def everything(
    args: argparse.Namespace, directory: Path, security: Security, history: History
) -> None:
    jars, seconds, work = install(LATEST), 60 * args.minutes, [*WORK, *clients.WORK]
    cluster = Tiered(directory / "cluster", args.program, security, 5)
    standby = Standby(directory / "standby", cluster)
    workloads = Workloads(cluster, history, args.rate, args.seed, protocol="consumer")
    payer = Payer(cluster, history, args.seed, seconds)
    streams = Streams(cluster, history, directory, jars)
    historian = Historian(cluster, history, args.seed)
    sampler = Sampler(standby, history, directory / "samples.csv")
    with ExitStack() as processes:
        processes.callback(lambda: cluster.kill(*cluster.running))
        processes.callback(lambda: standby.kill(*standby.running))
        processes.callback(streams.kill)
        found(cluster, standby)
        for client in workloads, payer, streams, historian:
            client.start()
        await_progress(history, work, STARTUP)
        check_setup(cluster)
        faults = Failures(standby, history, args.seed, seconds, work)
        endure(history, args.minutes, [faults, sampler], KINDS, work)
        sampler.judge(args.minutes)

        print("waiting for the clients to catch up", file=sys.stderr)
        stop(history, [payer, historian])
        workloads.finish()
        wait(history, "Streams to catch up", lambda: history.counts["totals"] >= payer.payments)
        stop(history, [streams])
        streams.kill()

        print("auditing the cluster", file=sys.stderr)
        await_offload(cluster, history)
        logs = workloads.audit()
        history.violations += audit(payer.written, read_entries(cluster))

        print("auditing the standby", file=sys.stderr)
        standby.verify()
        await_offload(standby, history)
        for partition, copy in read_logs(standby, history).items():
            different = sorted(copy.items() ^ logs[partition].items())
            history.violations += report(f"standby: {partition} differs", different)
        history.violations += (f"standby: {v}" for v in audit(payer.written, read_entries(standby)))
        for one in standby, cluster:
            one.wait_until_whole()
            one.check_directories()
