"""The failures under load. Node 1, the first controller, is the one with a fault."""

import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from . import machine
from .cluster import NODES, Cluster, Setup
from .load import PARTITIONS, Burst, Load, Span, Tally

VICTIM = 1
PEER_NETWORK = "127.0.36.0/24"
PEER_ADDRESSES = {node: f"127.0.36.{node}" for node in NODES}
NEW_ADDRESS = "127.0.36.101"
# Seconds for which the network is down, and for which a vanished node is away.
SILENCE, ABSENCE = 15.0, 5.0
# Seconds for which a disk fault lasts at least. It goes on while clients are waiting.
FULL_FOR, FROZEN_FOR = 8.0, 15.0
# Seconds after which a pause is reported as unfinished. librdkafka's requests time out after 30.
GIVE_UP = 40.0


class Outcome(NamedTuple):
    pauses: dict[str, Span]
    tallies: dict[str, Tally]
    rejoined: Span | None = None


@contextmanager
def loaded(cluster: Cluster) -> Iterator[Load]:
    with cluster:
        cluster.start()
        with cluster.creating(PARTITIONS):
            cluster.wait("the preferred leaders", cluster.is_balanced)
        if {p.preferred for p in cluster.metadata(VICTIM).values()} != set(NODES):
            raise RuntimeError("not every node leads a partition")
        with Load(cluster) as load:
            load.warm_up()
            yield load


def conclude(load: Load, rejoined: Span | None = None) -> Outcome:
    load.cluster.wait("the full ISR", load.cluster.is_in_sync)
    return Outcome(load.pauses, load.audit(), rejoined)


def restart(setup: Setup) -> Outcome:
    cluster = Cluster(setup)
    with loaded(cluster) as load:
        start = time.monotonic()
        for node in NODES:
            setup.announce(f"stopping node {node}")
            cluster.terminate(node)
            cluster.launch(node)
            cluster.wait(f"node {node} in the ISR", cluster.is_in_sync)
        # Their return is a consequence of the restart, so its pauses count.
        cluster.wait("the preferred leaders", cluster.is_balanced)
        load.measure(start, 1, GIVE_UP)
        return conclude(load)


def kill(setup: Setup) -> Outcome:
    cluster = Cluster(setup)
    with loaded(cluster) as load:
        for number in range(setup.rounds):
            node = NODES[number % len(NODES)]
            if all(p.leader != node for p in cluster.metadata(node).values()):
                cluster.wait("the preferred leaders", cluster.is_balanced)
            setup.announce(f"killing node {node}")
            start = time.monotonic()
            cluster.kill(node)
            load.measure(start, 2, GIVE_UP)
            cluster.launch(node)
            cluster.wait(f"node {node} in the ISR", cluster.is_in_sync)
            time.sleep(1)
        return conclude(load)


@contextmanager
def loaded_on_small_disk(setup: Setup) -> Iterator[tuple[Load, Path]]:
    with machine.small_disk(setup.directory) as disk:
        cluster = Cluster(setup)
        cluster.nodes[VICTIM].data = disk / "data"
        with loaded(cluster) as load:
            yield load, disk


def full_disk(setup: Setup) -> Outcome:
    with loaded_on_small_disk(setup) as (load, disk):
        setup.announce(f"the disk of node {VICTIM} is full")
        start = time.monotonic()
        with machine.filled(disk):
            load.measure(start, FULL_FOR, 2 * FULL_FOR)
        return conclude(load)


def frozen_disk(setup: Setup) -> Outcome:
    with loaded_on_small_disk(setup) as (load, disk):
        # Two followers are a majority, so the leader stalls only once its write buffers are full.
        burst = Burst(load.cluster, spare=VICTIM)
        setup.announce(f"the disk of node {VICTIM} is frozen")
        start = time.monotonic()
        with machine.frozen(disk):
            burst.send()
            load.measure(start, FROZEN_FOR, GIVE_UP)
        return conclude(load)


def network(setup: Setup) -> Outcome:
    with loaded(Cluster(setup, PEER_ADDRESSES)) as load:
        setup.announce("dropping all packets between the nodes")
        with machine.dropped([PEER_NETWORK]):
            time.sleep(SILENCE)
            if any(writer.is_flowing(time.monotonic() - SILENCE / 2) for writer in load.writers):
                raise RuntimeError("writes are acknowledged although the nodes are cut off")
        setup.announce("the network has healed")
        load.measure(time.monotonic(), 3, GIVE_UP)
        return conclude(load)


def address(setup: Setup) -> Outcome:
    names = {node: f"node{node}.test" for node in NODES}
    addresses = {names[node]: PEER_ADDRESSES[node] for node in NODES}
    hosts = setup.directory / "hosts"
    machine.write_hosts(hosts, addresses)
    cluster = Cluster(setup, names)
    with machine.mounted(hosts, Path("/etc/hosts"), "bind"), loaded(cluster) as load:
        setup.announce(f"node {VICTIM} has vanished")
        # The connections that it dialled come from 127.0.0.1, and must end unannounced as well.
        # It is stopped so that it dials no more of them.
        process = cluster.running[VICTIM]
        process.send_signal(signal.SIGSTOP)
        ports = machine.dialled_from(process.pid, PEER_NETWORK)
        with machine.dropped([PEER_ADDRESSES[VICTIM]], ports):
            cluster.kill(VICTIM)
            time.sleep(ABSENCE)
            machine.write_hosts(hosts, addresses | {names[VICTIM]: NEW_ADDRESS})
            setup.announce(f"node {VICTIM} is starting at a new address")
            start = time.monotonic()
            cluster.launch(VICTIM)
            is_back = cluster.within(GIVE_UP, cluster.is_in_sync)
            rejoined = Span(time.monotonic() - start, is_cut_short=not is_back)
            load.measure(start, 1, 2)
        return conclude(load, rejoined)
