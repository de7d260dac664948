#!/usr/bin/env python3
"""Five secured nodes look after themselves, with short timers and no operator.

Each trial has a cluster of its own, under `sordini watch --check all`:

load      Skewed traffic evens out, a rolling restart copies nothing, a node that is paused most of
          the time loses its leaderships, and two nodes are lost, one after the other.
failures  With tiering on SeaweedFS, a node with a wrong secret leads no tiered partition, and a
          hung disk and a crash loop are replaced. The offloaded records stay readable.

Results are read from the partitions' leaders and replicas, and not from the balancer's reports. It
needs openssl, curl, cc and a dynamically linked program, and takes a few minutes for each trial.
"""

import argparse
import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from launcher import Processes, reserve, reserve_address
from soak.security import secured

NODES = (1, 2, 3, 4, 5)
TOPIC, PARTITIONS = "skewed", 40
# The traffic of a hot partition, as a multiple of another's; and that other's, in bytes per second.
# It dwarfs the traffic of `watch`, which the balancer counts and this script does not.
HEAT, UNIT = 3, 20_000
COOLDOWN = 6
SETTINGS = [
    "balance.interval.ms=500",
    "balance.node.timeout.ms=15000",
    f"balance.cooldown.ms={COOLDOWN * 1000}",
    "balance.window.ms=10000",
    # Below a node's share of the bytes, and above the requests of `watch`.
    "balance.min.rate=150000",
    # The nodes share a file system, which others may have filled.
    "balance.disk.max.percent=100",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "journal.bytes=33554432",
]
HERE = Path(__file__).resolve().parent
TIERING = [
    "balance.mode=repair",
    "remote.log.storage.system.enable=true",
    "remote.log.storage.url=s3://bucket/balancing",
    "remote.log.manager.task.interval.ms=1000",
    "log.retention.check.interval.ms=1000",
]
HISTORY = [f"{number:05}" * 200 for number in range(2000)]
# Seconds for any one condition.
PATIENCE = 240


class Cluster:
    def __init__(self, directory: Path, program: str) -> None:
        self.directory, self.program = directory, program
        self.security = secured(directory / "tls")
        self.listen = {node: reserve_address() for node in NODES}
        self.peers = ",".join(f"{node}@{reserve_address()}" for node in NODES)
        self.running = Processes(directory)
        # A node that commands should not bootstrap from.
        self.avoided: int | None = None
        self.settings = SETTINGS + self.security.broker
        self.variables = {k: v for k, v in os.environ.items() if not k.startswith("AWS_")}

    def start(self, node: int, **variables: str) -> None:
        command = [self.program, "serve", "--node", str(node), "--peers", self.peers]
        command += ["--listen", self.listen[node], "--data", str(self.directory / str(node))]
        command += [f"--set={setting}" for setting in self.settings]
        variables["HANG_FILE"] = str(self.hang_file(node))
        self.running.launch(node, command, self.variables | variables)

    def hang_file(self, node: int) -> Path:
        return self.directory / f"{node}.hangs"

    def command(self, *words: str) -> list[str]:
        brokers = ",".join(self.listen[node] for node in self.running if node != self.avoided)
        return [self.program, *words, "--broker", brokers, *self.security.command]

    def run(self, *words: str, check: bool = True) -> str:
        command = self.command(*words)
        done = subprocess.run(command, check=check, capture_output=True, text=True, timeout=600)
        return done.stdout

    def ask(self, *words: str) -> Any:  # noqa: ANN401 (an object or an array of JSON)
        return json.loads(self.run(*words, "--json"))

    def partitions(self) -> list[dict[str, Any]]:
        return list(self.ask("topic", "describe", TOPIC)["partitions"])

    def node(self, node: int) -> dict[str, Any]:
        return next(one for one in self.ask("cluster")["nodes"] if one["id"] == node)

    def await_health(self) -> None:
        self.run("cluster", "check", "--wait", str(PATIENCE))

    def until(self, what: str, is_met: Callable[[], bool], lasting: float = 0) -> None:
        """Waits until a condition has held for so many seconds."""
        began = since = time.monotonic()
        while True:
            self.running.check_alive()
            if not is_met():
                since = time.monotonic()
            elif time.monotonic() - since >= lasting:
                print(f"    {what} after {since - began:.0f} s", flush=True)
                return
            if since - began > PATIENCE:
                plan = self.run("cluster", "balance", "explain", check=False)
                raise RuntimeError(f"timed out waiting for: {what}\n{plan}")
            time.sleep(1)


@contextlib.contextmanager
def repeating(action: Callable[[], None]) -> Iterator[None]:
    """Repeats an action on another thread."""
    is_over = threading.Event()

    def repeat() -> None:
        while not is_over.is_set():
            action()

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join(PATIENCE)


@contextlib.contextmanager
def traffic(cluster: Cluster, weights: list[int]) -> Iterator[None]:
    """Gives each partition its multiple of UNIT, in five rounds a second."""
    records = [{"partition": p, "value": "x" * (UNIT * w // 5)} for p, w in enumerate(weights)]
    lines = "".join(json.dumps(record) + "\n" for record in records)
    command = cluster.command("produce", TOPIC, "--json", "--keep-partition", "--quiet")
    with subprocess.Popen(command, stdin=subprocess.PIPE, text=True) as producer:

        def send() -> None:
            print(lines, end="", file=producer.stdin, flush=True)
            time.sleep(0.2)

        with repeating(send):
            yield
    if producer.returncode:
        raise RuntimeError(f"the producer exited with {producer.returncode}")


def deviation(cluster: Cluster, weights: list[int]) -> float:
    """How far the traffic of any node is from the mean, as a share of it."""
    load: Counter[int] = Counter()
    for partition in cluster.partitions():
        load[partition["leader"]] += weights[partition["partition"]]
    mean = sum(weights) / len(NODES)
    return max(abs(load[node] - mean) for node in NODES) / mean


def even_out(cluster: Cluster, weights: list[int]) -> None:
    print(f"skewed traffic, {deviation(cluster, weights):.0%} off the mean", flush=True)

    def is_settled() -> bool:
        status = cluster.ask("cluster", "balance")
        is_deferred = any(one["obstacle"] in ("waiting", "budget") for one in status["blocked"])
        is_idle = status["running"] + status["planned"] == 0 and not is_deferred
        return is_idle and deviation(cluster, weights) <= 0.2

    cluster.until("it has settled", is_settled, lasting=2 * COOLDOWN)
    print(f"    {deviation(cluster, weights):.0%} off the mean", flush=True)


def copies(cluster: Cluster) -> list[Any]:
    moves = (event["move"] for event in cluster.ask("cluster", "balance", "history"))
    return [move for move in moves if move and set(move["to"]) - set(move["from"])]


def restart_in_turn(cluster: Cluster) -> None:
    print("a rolling restart", flush=True)

    def state() -> tuple[list[set[int]], list[Any]]:
        return [set(one["replicas"]) for one in cluster.partitions()], copies(cluster)

    # On a busy machine, a restart outlasts the short timeout.
    cluster.run("broker", "config", f"--set=balance.node.timeout.ms={PATIENCE * 1000}")
    before = state()
    for node in NODES:
        cluster.run("cluster", "check", "--can-stop", str(node), "--wait", str(PATIENCE))
        cluster.running.stop(node, timeout=PATIENCE)
        cluster.start(node)
        cluster.await_health()
    time.sleep(3 * COOLDOWN)
    if (after := state()) != before:
        raise RuntimeError(f"the restart has copied replicas: {after[1][len(before[1]) :]}")
    cluster.run("broker", "config", "--unset=balance.node.timeout.ms")
    print("    nothing was copied", flush=True)


def starve(cluster: Cluster) -> None:
    node = max(NODES, key=lambda node: int(cluster.node(node)["leads"]))
    print(f"node {node}, which leads {cluster.node(node)['leads']}, runs 3 % of the time")
    process, cluster.avoided = cluster.running[node], node

    def pause() -> None:
        # Too short for an election.
        process.send_signal(signal.SIGSTOP)
        time.sleep(0.3)
        process.send_signal(signal.SIGCONT)
        time.sleep(0.01)

    with repeating(pause):
        cluster.until("it leads nothing", lambda: cluster.node(node)["leads"] == 0, lasting=3)
        found = json.loads(cluster.run("cluster", "check", "--json", check=False))
        kinds = {one["kind"] for one in found["problems"] if one.get("node") == node}
        if not kinds & {"node_slow", "node_flapping"}:
            raise RuntimeError(f"the check does not name node {node}: {found}")
    cluster.avoided = None
    cluster.await_health()
    cluster.until("it leads again", lambda: cluster.node(node)["leads"] > 0)


def lose_the_controller(cluster: Cluster) -> None:
    node = cluster.ask("cluster")["controller"]
    print(f"node {node}, the controller, is lost with its disk", flush=True)
    cluster.running.kill(node)
    shutil.rmtree(cluster.directory / str(node))

    def is_replaced() -> bool:
        status = cluster.ask("cluster")
        lost = [one for one in status["nodes"] if one["id"] not in cluster.running]
        is_needed = any(one["replicas"] or one["metadata"] == "voter" for one in lost)
        return status["quorum"] and not is_needed and not any(status["partitions"].values())

    cluster.until("all is replicated, with a controller", is_replaced, lasting=2)


@contextlib.contextmanager
def object_store(directory: Path) -> Iterator[dict[str, str]]:
    """Runs SeaweedFS, and yields the variables for its clients."""
    command = [str(HERE.parent / "clients/seaweedfs.sh"), "run", str(directory)]
    command += [str(reserve()) for _ in range(8)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            line = server.stdout.readline() if server.stdout else ""
            variables = dict(re.findall(r"(AWS_\w+)=(\S+)", line))
            if "AWS_ENDPOINT_URL" not in variables:
                raise RuntimeError(f"SeaweedFS has not started: see {directory}")
            yield variables
        finally:
            server.kill()


def offload_history(cluster: Cluster) -> None:
    print("a tiered topic", flush=True)
    records = [{"partition": n % PARTITIONS, "value": value} for n, value in enumerate(HISTORY)]
    file = cluster.directory / "history.json"
    file.write_text("".join(json.dumps(record) + "\n" for record in records))
    cluster.run("produce", TOPIC, "--json", "--keep-partition", "--file", str(file))

    def is_offloaded() -> bool:
        return not any(cluster.directory.glob(f"[1-5]/{TOPIC}-*/{0:020}.log"))

    cluster.until("its records have left the disks", is_offloaded, lasting=5)


def read_history(cluster: Cluster) -> None:
    found = sorted(cluster.run("consume", TOPIC).splitlines())
    if found != HISTORY:
        raise RuntimeError(f"the {len(found)} records that were read are not the history")


def withhold_store(cluster: Cluster) -> None:
    node = cluster.partitions()[0]["replicas"][0]
    print(f"node {node} restarts with a wrong secret for the store", flush=True)
    cluster.running.stop(node, timeout=PATIENCE)
    cluster.start(node, AWS_SECRET_ACCESS_KEY="wrong")

    def follows() -> bool:
        return all(
            one["leader"] != node and len(one["in_sync"]) == 3 for one in cluster.partitions()
        )

    # A preferred leader returns after 10 s.
    cluster.until("it only follows", follows, lasting=20)
    read_history(cluster)
    cluster.running.stop(node, timeout=PATIENCE)
    cluster.start(node)
    cluster.until("it leads with the right one", lambda: cluster.partitions()[0]["leader"] == node)


def is_relieved(cluster: Cluster, node: int) -> bool:
    """Whether a node has neither replicas nor a vote, and the topic is fully replicated."""
    status = cluster.node(node)
    is_needed = status["replicas"] or status["metadata"] == "voter"
    return not is_needed and all(len(one["in_sync"]) == 3 for one in cluster.partitions())


def hang_disk(cluster: Cluster) -> None:
    node = cluster.avoided = cluster.ask("cluster")["controller"]
    print(f"the disk of node {node}, the controller, hangs", flush=True)
    cluster.hang_file(node).touch()
    cluster.until("it is replaced", lambda: is_relieved(cluster, node), lasting=2)
    read_history(cluster)
    cluster.hang_file(node).unlink()
    cluster.avoided = None


def crash_in_a_loop(cluster: Cluster) -> None:
    node = cluster.avoided = cluster.partitions()[0]["replicas"][0]
    print(f"node {node} crashes 2 s after each start", flush=True)

    def crash_and_look() -> bool:
        cluster.running.kill(node)
        time.sleep(5)
        is_done = is_relieved(cluster, node)
        cluster.start(node)
        time.sleep(1)
        return is_done

    cluster.until("it is replaced", crash_and_look)
    cluster.avoided = None
    read_history(cluster)


@contextlib.contextmanager
def watched(cluster: Cluster, *topic_options: str) -> Iterator[None]:
    """Starts the nodes and creates the topic. Afterwards, no record or replica may be missing."""
    for node in NODES:
        cluster.start(node)
    cluster.await_health()
    cluster.run(
        "topic", "create", TOPIC, f"--partitions={PARTITIONS}", "--replicas=3", *topic_options
    )
    command = cluster.command("watch", "--check=all", "--replicas=3", "--rate=10")
    with (
        (cluster.directory / "watch.log").open("w") as log,
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True) as watch,
    ):
        try:
            cluster.await_health()
            yield
        finally:
            watch.send_signal(signal.SIGINT)
            verdict = watch.communicate(timeout=PATIENCE)[0]
            print(verdict, end="", flush=True)
    # Ctrl-C is its exit code unless a check has failed.
    if watch.returncode != 128 + signal.SIGINT or "all stored once and in order" not in verdict:
        raise RuntimeError(f"sordini watch exited with {watch.returncode}")
    if any(len(one["replicas"]) < 3 for one in cluster.partitions()):
        raise RuntimeError(f"a partition lacks replicas: {cluster.partitions()}")
    # A node that has returned may still be getting its share back.
    cluster.until(
        "no replica moves", lambda: all(len(one["replicas"]) == 3 for one in cluster.partitions())
    )


def load(cluster: Cluster) -> None:
    cluster.settings.append("balance.mode=full")
    with watched(cluster):
        weights = [HEAT if one["leader"] == 1 else 1 for one in cluster.partitions()]
        with traffic(cluster, weights):
            even_out(cluster, weights)
            restart_in_turn(cluster)
        starve(cluster)
        lose_the_controller(cluster)
        lose_the_controller(cluster)


def failures(cluster: Cluster) -> None:
    library = str(cluster.directory / "hung_disk.so")
    compiler = ["cc", "-shared", "-fPIC", "-o", library, str(HERE / "hung_disk.c")]
    subprocess.run(compiler, check=True, capture_output=True, text=True)
    tiered = "--config=remote.storage.enable=true", "--config=local.retention.ms=1000"
    with object_store(cluster.directory / "store") as variables:
        cluster.settings += TIERING
        cluster.variables |= variables | {"LD_PRELOAD": library}
        with watched(cluster, *tiered):
            for step in offload_history, withhold_store, hang_disk, crash_in_a_loop:
                step(cluster)
                cluster.await_health()


TRIALS = {"load": load, "failures": failures}


def run_trial(name: str, directory: Path, program: str) -> None:
    directory.mkdir()
    cluster = Cluster(directory, program)
    try:
        TRIALS[name](cluster)
    finally:
        cluster.running.kill(*cluster.running)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", required=True, help="the sordini binary")
    parser.add_argument("--dir", type=Path, help="parent of the run's directory")
    parser.add_argument("--only", choices=TRIALS, help="run one trial")
    args = parser.parse_args()
    if not shutil.which(args.program):
        parser.error(f"--program {args.program} is not an executable file")
    directory = Path(tempfile.mkdtemp(prefix="balancing-", dir=args.dir)).resolve()
    print(f"data and logs in {directory}", flush=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        for name in [args.only] if args.only else TRIALS:
            run_trial(name, directory / name, args.program)
    except subprocess.CalledProcessError as error:
        print(f"FAILED: {' '.join(error.cmd)}: {error.stdout}{error.stderr}")
        return 1
    except (RuntimeError, subprocess.TimeoutExpired) as error:
        print(f"FAILED: {error}")
        return 1
    print("passed")
    shutil.rmtree(directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
