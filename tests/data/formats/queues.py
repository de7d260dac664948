"""What a fixture has from format 4 on: share and streams groups, client metrics, tokens, a bucket.

`tests/formats/queues.rs` checks it.
"""

import base64
import json
import struct
import time
from contextlib import closing
from pathlib import Path
from typing import Any

from raw import (
    ACCEPT,
    REJECT,
    RELEASE,
    Cluster,
    Connection,
    array,
    blob,
    check,
    structs,
    subtopology,
    text,
    until,
)
from state import State

CENTURY_MS = 100 * 365 * 86_400_000
SETTINGS = [
    "sasl.enabled.mechanisms=PLAIN",
    "delegation.token.secret.key=fixture",
    f"delegation.token.expiry.time.ms={CENTURY_MS}",
    f"delegation.token.max.lifetime.ms={CENTURY_MS}",
    "group.streams.initial.rebalance.delay.ms=0",
    "remote.log.storage.system.enable=true",
    "remote.log.manager.task.interval.ms=200",
    "remote.log.recovery.point.interval.ms=1000",
    "log.retention.check.interval.ms=200",
]
LOGIN = 'listener.name.sasl_plaintext.plain.sasl.jaas.config=Plain required user_user1="1";'
TIERED = {"remote.storage.enable": "true", "local.retention.ms": "1", "segment.ms": "100"}
QUEUE = "errors.deadletterqueue.topic.name"
# 98035f40 gives app-merged one partition, and Kafka two.
TOPOLOGY = [
    subtopology("2", sources=["payments"], writes=["app-keyed"]),
    subtopology("10", sources=["refunds"], reads=["app-keyed"], writes=["app-merged"]),
    subtopology("11", reads=["app-merged"], changelogs=["app-counts"]),
]


def write(state: State, cluster: Cluster, sasl_address: str) -> dict[str, Any]:
    """Needs the topic `jobs` with ten records. Returns what is expected."""
    share_groups(state, cluster)
    streams_group(state, cluster)
    keys = structs([text("metrics") + b"\0" + text("org.apache.kafka.producer.")])
    request = structs([b"\x10" + text("producers") + keys]) + b"\0"
    cluster.call(44, 1, request, lambda response: response.get("iBh"))
    with closing(Connection(sasl_address)) as connection:
        connection.log_in("user1", "1")
        return {"token": token(connection, 40 * CENTURY_MS), "revoked": token(connection, -1)}


def share_groups(state: State, cluster: Cluster) -> None:
    """`workers` keeps its member, `blocked` waits for its queue, and `gone` is deleted."""
    options = ["--config=errors.deadletterqueue.group.enable=true", "--config=retention.ms=-1"]
    state.run("topic", "create", "dlq.jobs", f"--replicas={state.replicas}", *options)
    state.expected["topics"]["dlq.jobs"] = 1
    for group, queue, verdicts in [
        ("workers", "dlq.jobs", [*3 * [ACCEPT], REJECT, RELEASE, ACCEPT, *4 * [RELEASE]]),
        ("blocked", "dlq.later", [REJECT, *9 * [ACCEPT]]),
        ("gone", "", 10 * [ACCEPT]),
    ]:
        settings = ["--set=share.auto.offset.reset=earliest", f"--set={QUEUE}={queue}"]
        # From format 5 on, a window stores when the pause of a released record ends.
        settings.append("--set=share.redelivery.backoff.ms=1000")
        state.run("group", "config", group, *settings)
        topic_id = cluster.share_heartbeat(group, "member", 0, "jobs")
        cluster.acknowledge(group, "member", topic_id, verdicts)
        if group != "workers":
            cluster.share_heartbeat(group, "member", -1, "jobs")
    state.run("group", "delete", "gone")
    until("the dead letter", lambda: state.run("consume", "dlq.jobs", "--json"))


def streams_group(state: State, cluster: Cluster) -> None:
    """`app` has an offset, and keeps its member."""
    state.run("group", "reset", "app", "--to=1", "--topic=orders:0", "--execute")
    until("the internal topics", lambda: not cluster.streams_heartbeat("app", "a", 0, TOPOLOGY)[1])
    for topic in ["app-keyed", "app-merged", "app-counts"]:
        described = json.loads(state.run("topic", "describe", topic, "--json"))
        state.expected["topics"][topic] = len(described["partitions"])


def token(connection: Connection, period_ms: int) -> tuple[str, str]:
    """The ID and password of a new token, which is then renewed, or with -1 revoked."""
    response = connection.call(38, 2, array([]) + struct.pack(">q", -1))
    check(response.get("h"))
    response.text(), response.text(), response.get("qqq")
    name, hmac = response.text(), response.blob()
    key = 40 if period_ms < 0 else 39
    check(connection.call(key, 2, blob(hmac) + struct.pack(">q", period_ms)).get("h"))
    return name, base64.b64encode(hmac).decode()


def await_recovery_point(state: State, bucket: Path) -> None:
    """Waits for a point that was begun after this call. An idle cluster writes none."""

    def points() -> set[Path]:
        return set((bucket / "cuts" / "points").glob("[!.]*"))

    for offset in range(2):
        before = points()
        state.run("group", "reset", "clock", f"--to={offset}", "--topic=orders:0", "--execute")
        until("a recovery point", lambda before=before: points() - before)
        time.sleep(0.2)
