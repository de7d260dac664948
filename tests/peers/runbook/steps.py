"""The procedures of docs/runbook.md, each with what it must achieve."""

import json
import subprocess
import time

from soak.audit import TOPICS

from .cluster import TIMEOUT, Cluster
from .prometheus import Prometheus

# A topic that makes a throttled rebalance last long enough for its alert.
BALLAST, BALLAST_MIB, THROTTLE = "ballast", 24, "1M"


def replicas(cluster: Cluster) -> dict[int, int]:
    """The number of replicas on each node."""
    nodes = json.loads(cluster.ask("cluster", "--json"))["nodes"]
    return {node["id"]: node["replicas"] for node in nodes}


def require(holds: bool, what: str) -> None:
    if not holds:
        raise RuntimeError(what)


def watch_members(cluster: Cluster, prometheus: Prometheus) -> None:
    prometheus.watch(cluster.http[node] for node in cluster.options)


def await_nodes(cluster: Cluster) -> None:
    """Waits until all members are registered, and the topics have three replicas in sync."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        cluster.wait_until_whole()
        shown = [json.loads(cluster.ask("topic", "describe", topic, "--json")) for topic in TOPICS]
        in_sync = {len(p["in_sync"]) for topic in shown for p in topic["partitions"]}
        if replicas(cluster).keys() == cluster.options.keys() and in_sync == {3}:
            return
        require(time.monotonic() < deadline, f"nodes {replicas(cluster)}, ISR sizes {in_sync}")
        time.sleep(0.5)


def grow(cluster: Cluster, prometheus: Prometheus) -> None:
    """Grow from three nodes to five."""
    cluster.join(4, through=1)
    cluster.join(5, through=2)
    await_nodes(cluster)
    watch_members(cluster, prometheus)


def rebalance(cluster: Cluster, prometheus: Prometheus) -> None:
    """Rebalance."""
    cluster.ask("topic", "create", BALLAST, "--partitions=1", "--replicas=1")
    lines = ("x" * 1023 + "\n") * (BALLAST_MIB << 10)
    command = cluster.command("produce", BALLAST)
    subprocess.run(command, input=lines, text=True, check=True, capture_output=True)
    cluster.ask("topic", "alter", BALLAST, "--replicas=2", "--throttle", THROTTLE, "--no-wait")
    prometheus.fires("ReassignmentSlow")
    cluster.ask("topic", "delete", BALLAST)
    cluster.ask("cluster", "rebalance", "--throttle", "50M")
    counts = replicas(cluster).values()
    require(max(counts) - min(counts) <= 1, f"replicas are uneven: {replicas(cluster)}")
    prometheus.resolves("ReassignmentSlow")


def decommission(cluster: Cluster, prometheus: Prometheus) -> None:
    """Decommission node 2, through which node 5 has joined."""
    cluster.ask("cluster", "decommission", "2")
    cluster.await_exit(2)
    del cluster.options[2]
    await_nodes(cluster)
    watch_members(cluster, prometheus)


def restart_in_turn(cluster: Cluster, _: Prometheus) -> None:
    """Restart the nodes in turn."""
    for node in cluster.options:
        cluster.ask("cluster", "check", "--can-stop", str(node), "--wait", str(TIMEOUT))
        cluster.stop(node)
        cluster.start()
        cluster.wait_until_whole()


def lose_a_node(cluster: Cluster, prometheus: Prometheus) -> None:
    """A node is down."""
    alerts = ("NodeDown", "PeerUnreachable", "UnderReplicated", "UnderMinIsr")
    prometheus.resolves(*alerts)
    count = len(cluster.options)
    strict = [f"--replicas={count}", "--config", f"min.insync.replicas={count}"]
    cluster.ask("topic", "create", "strict", *strict)
    cluster.kill(3)
    prometheus.fires(*alerts)
    check = subprocess.run(cluster.command("cluster", "check"), capture_output=True, check=False)
    require(check.returncode == 1, "cluster check passes with a node down")
    cluster.start()
    cluster.wait_until_whole()
    prometheus.resolves(*alerts)
    cluster.ask("topic", "delete", "strict")


def lose_the_majority(cluster: Cluster, prometheus: Prometheus) -> None:
    """All nodes but one are down."""
    alerts = ("NoController", "OfflinePartitions", "NotReady")
    cluster.kill(*list(cluster.running)[1:])
    prometheus.fires(*alerts)
    cluster.start()
    cluster.wait_until_whole()
    prometheus.resolves(*alerts)


def back_up(cluster: Cluster, _: Prometheus) -> None:
    """Back up."""
    cluster.ask("backup", str(cluster.directory / "backup"))


def restore(cluster: Cluster, prometheus: Prometheus) -> None:
    """Destroy all disks, and restore the backup."""
    cluster.destroy()
    prometheus.fires("NodeDown")
    backup, first = str(cluster.directory / "backup"), cluster.data(1)
    command = [cluster.program, "restore", backup, "--node", "1", "--data", first]
    subprocess.run(command, text=True, check=True, capture_output=True)
    cluster.found(1)
    cluster.join(2, through=1)
    cluster.join(3, through=1)
    await_nodes(cluster)
    watch_members(cluster, prometheus)
    prometheus.resolves("NodeDown")
