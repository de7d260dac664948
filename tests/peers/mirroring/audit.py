"""Compares what clients read from the two clusters, and with what they were told."""

from collections import Counter
from collections.abc import Collection, Iterable
from itertools import zip_longest

from .clients import Group, Writer
from .side import COMMITTED, UNCOMMITTED, Acl, Side, fence
from .source import Source
from .steps import expect, expect_equal, until

# Keys that each cluster has for itself, by their beginnings.
LOCAL_KEYS = ("flush.", "local.", "remote.", "min.insync.", "unclean.", "leader.", "follower.")


def compare_records(source: Side, target: Side, topics: Collection[str]) -> dict[str, int]:
    """The source must be at rest. Returns the number of records by isolation level."""
    counts = {}
    ends = {topic: source.ends(topic) for topic in topics}
    for isolation in (UNCOMMITTED, COMMITTED):
        theirs, ours = source.read(topics, isolation), target.read(topics, isolation)
        expect_equal("the partitions", set(ours), set(theirs))
        for (topic, index), log in theirs.items():
            copy = [record for record in ours[topic, index] if record.offset < ends[topic][index]]
            # Streams deletes what it has consumed.
            if topic.endswith("-repartition"):
                start = max(side.starts(topic)[index] for side in (source, target))
                log, copy = ([one for one in some if one.offset >= start] for some in (log, copy))
            for original, copied in zip_longest(log, copy):
                if copied != original:
                    expect_equal(f"{topic}-{index} under {isolation}", copied, original)
        counts[isolation] = sum(map(len, theirs.values()))
    return counts


def check_acknowledged(target: Side, writers: Iterable[Writer], topics: Collection[str]) -> int:
    """These topics have each acknowledged record once, at its offset, and no other."""
    logs = target.read(topics)
    stored = Counter((*place, one.key, one.value) for place, log in logs.items() for one in log)
    at = {(*place, one.offset): (one.key, one.value) for place, log in logs.items() for one in log}
    sent = [one for writer in writers for one in writer.acknowledged if one[0].topic in topics]
    for message, offset in sent:
        if offset is not None and offset >= 0:
            place = (message.topic, message.partition, offset)
            expect_equal(f"the record at {place}", at.get(place), (message.key, message.value))
    expected = Counter((one.topic, one.partition, one.key, one.value) for one, _ in sent)
    expect_equal("lost records", list(expected - stored)[:5], [])
    expect_equal("doubled or aborted records", list(stored - expected)[:5], [])
    return len(sent)


def check_table(target: Side, writer: Writer, topic: str) -> None:
    """Each key of a compacted topic has its last acknowledged value."""
    logs = target.read([topic]).items()
    stored = {(index, one.key): one.value for (_, index), log in logs for one in log}
    sent = (message for message, _ in writer.acknowledged if message.topic == topic)
    expected = {(message.partition, message.key): message.value for message in sent}
    expect_equal(f"wrong keys of {topic}", list(stored.items() ^ expected.items())[:5], [])


def finish_group(target: Side, group: Group) -> None:
    """It reads its topic to the end."""
    ends = {(group.topic, index): end for index, end in enumerate(target.ends(group.topic))}

    def is_at_end() -> bool:
        group.check()
        return group.committed == ends

    until(f"{group.name} has read everything", is_at_end)
    group.finish()
    expect_equal(f"the offsets of {group.name}", target.committed(group.name), ends)


def compare_topics(source: Source, target: Side, prefix: str) -> None:
    topics = source.topics(prefix)
    expect_equal("the topics and their partitions", target.topics(prefix), topics)
    for topic in topics:
        if source.has_topic_ids:
            expect_equal(f"the ID of {topic}", target.topic_id(topic), source.topic_id(topic))
        theirs, ours = source.configs(topic), target.configs(topic)
        expect({"retention.ms", "cleanup.policy"} <= theirs.keys() & ours.keys(), "no configs")
        for key in theirs.keys() & ours.keys():
            if not key.startswith(LOCAL_KEYS):
                expect_equal(f"{key} of {topic}", ours[key], theirs[key])


def compare_access(source: Side, target: Side, mirrored: tuple[str, ...], unguarded: str) -> None:
    """Sordini has Kafka's quotas, and its ACLs except for those of fences and other topics.

    Topics with the prefix `unguarded` may have had no ACL, so that their fences consist of two.
    """
    theirs = {acl for acl in source.acls() if acl != fence(acl.name)}
    theirs -= {Acl("*", "ALL", "TOPIC", topic) for topic in source.topics(unguarded)}
    theirs = {acl for acl in theirs if acl.kind != "TOPIC" or acl.name.startswith(mirrored)}
    expect_equal("ACLs that only one cluster has", target.acls() ^ theirs, set())
    expect_equal("the quotas", target.quotas(), source.quotas())
