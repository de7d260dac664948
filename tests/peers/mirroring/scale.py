"""The rate and the memory of a first copy of many partitions.

It uses Kafka's plaintext listener, since TLS would make this JVM the limit.
"""

import json
import subprocess
import time
from pathlib import Path

from launcher import HOST

from .source import Source
from .steps import PATIENCE, expect, say, until
from .target import Target

TOPIC, OWN = "scale.copied", "scale.produced"
MIB = 1 << 20
# What the backlog has for each partition.
PARTITION_BYTES = MIB // 2
BUDGET_BYTES = 512 * MIB
# Of the rate of producers that write the same batches.
RATE_MIN = 0.8
LOAD = ["bench", "spread", "--connections=16", "--request-bytes=100000", "--record-bytes=1024"]


def fill(source: Source, address: str, partitions: int) -> int:
    """Returns the size of the backlog."""

    def sordini(*words: str) -> None:
        command = [source.program, *words, "--broker", address, "--timeout", str(PATIENCE)]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def size() -> int:
        return sum(file.stat().st_size for file in source.directory.glob(f"*/{TOPIC}-*/*.log"))

    shape = [f"--partitions={partitions}", "--replicas=1", "--config=segment.index.bytes=65536"]
    sordini("topic", "create", TOPIC, *shape)
    source.ends(TOPIC)
    while size() < partitions * PARTITION_BYTES:
        sordini(*LOAD, f"--topic={TOPIC}", "--seconds=3")
    return size()


def peak_bytes(target: Target) -> int:
    """The highest resident size that any node has had."""
    pages = (Path(f"/proc/{one.pid}/status").read_text() for one in target.nodes.running.values())
    return max(int(page.partition("VmHWM:")[2].split()[0]) * 1024 for page in pages)


def run(source: Source, target: Target, partitions: int) -> None:
    address = f"{HOST}:{source.internal[1]}"
    size, records = fill(source, address, partitions), sum(source.ends(TOPIC))
    # The throttle holds the copy back until its partitions have leaders.
    target.mirror("create", "--source", address, "--throttle", "1000")
    target.mirror("start", TOPIC)
    until("the copy has begun", lambda: target.copy(TOPIC)["offsets_copied"])
    target.await_health()
    idle, began = peak_bytes(target), time.monotonic()
    target.mirror("update", "--throttle", "0")
    until("the copy is complete", lambda: target.copy(TOPIC)["offsets_copied"] == records)
    seconds, peak = time.monotonic() - began, peak_bytes(target)
    say(f"{size // MIB} MiB in {partitions} partitions took {seconds:.1f} s")
    say(f"peak memory of a node: {idle // MIB} MiB before the copy, {peak // MIB} MiB during it")
    target.verify("--source", source.addresses)
    target.mirror("pause")
    target.delete(TOPIC)
    target.create(OWN, partitions)
    target.await_health()
    shown = target.run(*LOAD, f"--topic={OWN}", f"--seconds={min(seconds, 10):.1f}", "--json")
    copied, produced = size / seconds / 1e6, json.loads(shown)["bytes_per_second"] / 1e6
    say(f"first copy {copied:.0f} MB/s, producers {produced:.0f} MB/s: {copied / produced:.0%}")
    expect(peak <= BUDGET_BYTES, "a node has exceeded the default memory budget")
    expect(copied >= RATE_MIN * produced, f"the first copy is below {RATE_MIN:.0%} of that rate")
