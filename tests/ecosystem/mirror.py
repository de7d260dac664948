#!/usr/bin/env python3
"""MirrorMaker 2 between Apache Kafka and Sordini, both ways: a consumer moves over and goes on about where it was.

MirrorMaker translates a group's offset to just behind the last offset sync before it. Once it has
copied a partition, the newest sync is at most offset.lag.max records from the end. So a consumer
that has read everything reads at most so many records of each partition again. Older syncs are
dropped or thinned out depending on timing, so no setting bounds that for a consumer that lags.
"""

from __future__ import annotations

import json

from lab import Lab, kafka, write_properties

RECORDS = 3000
LATER = 100  # records that the consumer has not read when it moves
PARTITIONS = 3
OFFSET_LAG_MAX = 10


def main() -> None:
    with Lab("mirror") as lab:
        jars = lab.jars("mirror", *kafka("connect-mirror"))
        ours, theirs = lab.broker(), lab.kafka()
        records = [f"order {n}" for n in range(RECORDS)]
        for address, topic in ((theirs, "orders"), (ours, "returns")):
            lab.sordini(address, "topic", "create", topic, "--partitions", PARTITIONS)
            lab.sordini(address, "produce", topic, text="\n".join(records) + "\n")
        consume = ("consume", "orders", "--group", "billing")
        before = lab.sordini(theirs, *consume, "--count", RECORDS).splitlines()

        properties = {
            "clusters": "kafka, sordini",
            "kafka.bootstrap.servers": theirs,
            "sordini.bootstrap.servers": ours,
            "kafka->sordini.enabled": "true",
            "kafka->sordini.topics": "orders",
            "kafka->sordini.sync.group.offsets.enabled": "true",
            "sordini->kafka.enabled": "true",
            "sordini->kafka.topics": "returns",
            "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
            "replication.factor": 1,
            "kafka->sordini.replication.factor": lab.replicas,
            "offset.lag.max": OFFSET_LAG_MAX,
            # A sync that could not be sent at once leaves with the next flush.
            "offset.flush.interval.ms": 1000,
            # Otherwise a retry after the loss of a leader may copy records twice.
            "sordini.producer.enable.idempotence": "true",
            "dedicated.mode.enable.internal.rest": "false",
        }
        for kind in ("checkpoints", "heartbeats", "offset-syncs"):
            properties[f"{kind}.topic.replication.factor"] = 1
        # These are on the target of a flow, and offset syncs on its source.
        properties["kafka->sordini.checkpoints.topic.replication.factor"] = lab.replicas
        properties["kafka->sordini.heartbeats.topic.replication.factor"] = lab.replicas
        properties["sordini->kafka.offset-syncs.topic.replication.factor"] = lab.replicas
        for kind in ("config", "offset", "status"):
            properties[f"kafka.{kind}.storage.replication.factor"] = 1
            properties[f"sordini.{kind}.storage.replication.factor"] = lab.replicas
        for what in (
            "refresh.topics",
            "refresh.groups",
            "sync.group.offsets",
            "emit.checkpoints",
            "sync.topic.configs",
        ):
            properties[f"{what}.interval.seconds"] = 2
        config = write_properties(lab.home / "mirror.properties", properties)
        lab.start("mirror", lab.java(jars, "org.apache.kafka.connect.mirror.MirrorMaker", config))

        for address, topic in ((ours, "orders"), (theirs, "returns")):
            have = lambda address=address, topic=topic: copied(lab, address, topic) >= RECORDS  # noqa: E731
            lab.until(f"all {topic} are copied", have)
            assert sorted(lab.values(address, topic)) == sorted(records), f"{topic} are others than they were"

        lab.until("the group's offsets are copied", lambda: is_near_end(lab, ours, "billing"))
        later = [f"later {n}" for n in range(LATER)]
        for third in range(3):
            lab.until_next_kill()
            lab.sordini(theirs, "produce", "orders", text="\n".join(later[third::3]) + "\n")
        lab.until_all(ours, "orders", later)
        after = lab.sordini(ours, *consume).splitlines()
        again = len(before) + len(after) - RECORDS - LATER
        assert set(before) | set(after) == set(records + later), "the consumer has missed some"
        lab.say(f"the consumer has read {again} of {RECORDS} records again, and the others once")
        assert again <= PARTITIONS * OFFSET_LAG_MAX, "the consumer has gone back too far"


def copied(lab: Lab, address: str, topic: str) -> int:
    """How many records there are, or none if there is no such topic yet."""
    if topic not in lab.sordini(address, "topic", "list").split():
        return 0
    return len(lab.values(address, topic))


def is_near_end(lab: Lab, address: str, group: str) -> bool:
    """Whether a group is within offset.lag.max of the end of every partition that has records."""
    if group not in lab.sordini(address, "group", "list").split():
        return False
    [described] = json.loads(lab.sordini(address, "group", "describe", group, "--json"))
    offsets = [one for one in described["partitions"] if one["lag"] is not None]
    is_all = sum(one["committed"] + one["lag"] for one in offsets) == RECORDS
    return is_all and all(one["lag"] <= OFFSET_LAG_MAX for one in offsets)


if __name__ == "__main__":
    main()
