"""What can go wrong at the source, and the way back to it."""

import os

import confluent_kafka as kafka

from . import audit
from .side import Message
from .source import APP, Source, acls_of_app, acls_of_mirror
from .steps import eventually, expect, expect_equal, say, until
from .target import Target

USER, PREFIX = "careful", "risk."
UNDONE, STRAY, BACK = (f"{PREFIX}{name}" for name in ("undone", "stray", "back"))
# By the cause of its failure.
LOST = {cause: f"{PREFIX}{cause}" for cause in ("recreated", "deleted", "overtaken")}
CUT = {cause: f"{PREFIX}{cause}" for cause in ("truncated", "diverged")}
RECORDS = 20


def numbers(first: int) -> list[str]:
    return [str(number) for number in range(first, first + RECORDS)]


def await_failures(target: Target, topics: dict[str, str]) -> None:
    def check() -> None:
        copies = [copy for name, copy in target.copies(PREFIX).items() if name in topics.values()]
        found = {one["cause"]: copy["topic"] for copy in copies for one in copy["failures"]}
        expect_equal("the failures", found, topics)

    eventually("each has failed with its cause", check)


def undone_stop(source: Source, target: Target) -> None:
    before = source.acls()
    straggler = source.open_transaction(APP, f"{PREFIX}open", Message(UNDONE, 0, b"", b"open"))
    said = target.refused("stop", UNDONE, "--yes", "--timeout", "8")
    expect("transaction" in said, f"stop does not name the cause: {said}")
    expect_equal("ACLs that the undone stop has left", source.acls() ^ before, set())
    expect_equal("the state", target.copy(UNDONE)["state"], "mirroring")
    straggler.produce(UNDONE, "after the fence was lifted")
    straggler.commit_transaction()
    until("the copy goes on", lambda: target.ends(UNDONE) == [RECORDS + 3])
    audit.compare_records(source, target, [UNDONE])
    expect_equal("ACLs on the copy", {acl for acl in target.acls() if acl.name == UNDONE}, set())
    say("a stop that an open transaction has undone leaves no ACL, and the copy goes on")


def stray_record(source: Source, target: Target) -> None:
    target.mirror("stop", STRAY, "--yes")
    expect(source.is_denied(APP, STRAY), "Kafka is not fenced")
    read = source.read([STRAY], user=APP)[STRAY, 0]
    expect_equal("the records that readers still get from Kafka", len(read), RECORDS)
    source.write("admin", STRAY, ["stray"])
    until("the stray record is reported", lambda: target.copy(STRAY)["stray_offsets"] == 1, pause=1)
    expect_equal("the end of the copy", target.ends(STRAY), [RECORDS])
    say("a super user's record after the cut-over is reported")


def lost_topics(source: Source, target: Target) -> None:
    before = target.read(LOST.values())
    target.mirror("pause", LOST["overtaken"])
    until("the copy is paused", lambda: target.copy(LOST["overtaken"])["state"] == "paused")
    causes = dict(LOST)
    if not source.has_topic_ids:
        # Only its records show it. The pause hides the time when it has too few of them.
        causes["diverged"] = causes.pop("recreated")
        target.mirror("pause", LOST["recreated"])
    source.delete(LOST["deleted"])
    source.delete(LOST["recreated"])
    # With ZooKeeper, a topic leaves the metadata before its deletion is complete.
    eventually("its name is free", lambda: source.create(LOST["recreated"], 1))
    for topic in (LOST["recreated"], LOST["overtaken"]):
        source.write(APP, topic, numbers(100) + numbers(200))
    source.trim(LOST["overtaken"], 0, 2 * RECORDS)
    target.mirror("resume", LOST["overtaken"], LOST["recreated"])
    await_failures(target, causes)
    expect_equal("the copies", target.read(LOST.values()), before)
    said = target.refused("stop", LOST["recreated"], "--yes")
    expect("recreated" in said, f"stop does not name the failure: {said}")
    say("a recreated, a deleted and an overtaken topic fail with their causes, and stay")

    target.mirror("resume", LOST["overtaken"], "--skip")
    until("the copy goes on", lambda: target.starts(LOST["overtaken"]) == [2 * RECORDS])
    until("it is complete", lambda: target.ends(LOST["overtaken"]) == [3 * RECORDS])
    audit.compare_records(source, target, [LOST["overtaken"]])
    target.mirror("stop", LOST["deleted"], "--force", "--yes")
    target.write(APP, LOST["deleted"], ["more"])
    expect_equal("the end", target.ends(LOST["deleted"]), [RECORDS + 1])
    say("resume --skip and stop --force are the ways out")


def lost_tails(source: Source, target: Target) -> None:
    """Kafka does not sync, so a power loss can take acknowledged records from all its replicas."""
    sizes = {file: file.stat().st_size for topic in CUT.values() for file in source.segments(topic)}
    for topic in CUT.values():
        source.write(APP, topic, numbers(100))
    until("both are copied", lambda: all(target.ends(t) == [2 * RECORDS] for t in CUT.values()))
    before = target.read(CUT.values())
    target.mirror("pause", CUT["diverged"])
    source.kill()
    for file, size in sizes.items():
        os.truncate(file, size)
    source.start()
    # With ZooKeeper, a broker lists its peers before it knows the topics.
    ends = until("Kafka has its topics", lambda: source.ends(CUT["diverged"]))
    expect_equal("the end on Kafka", ends, [RECORDS])
    source.write(APP, CUT["diverged"], numbers(200) + numbers(300))
    target.mirror("resume", CUT["diverged"])
    await_failures(target, CUT)
    expect_equal("the copies", target.read(CUT.values()), before)
    say("topics that have lost their tails fail, also if the offsets were used again, and stay")


def way_back(source: Source, target: Target) -> None:
    words, group = ["--source-config", source.config_of("admin"), "--yes"], f"{PREFIX}readers"
    target.mirror("stop", BACK, UNDONE, "--yes")
    message = Message(UNDONE, 0, b"", b"in a transaction")
    target.open_transaction(APP, f"{PREFIX}here", message).commit_transaction()
    target.write(APP, UNDONE, ["after its marker"])
    for topic in (UNDONE, STRAY):
        ends, said = source.ends(topic), target.refused("reverse", topic, *words)
        expect("MirrorMaker 2" in said, f"reverse names no remedy: {said}")
        expect_equal("the ends on Kafka", source.ends(topic), ends)
        target.write(APP, topic, ["still here"])
    say("reverse refuses a topic with new transactions or stray records, and changes nothing")

    target.write(APP, BACK, numbers(RECORDS))
    target.commit(APP, group, kafka.TopicPartition(BACK, 0, RECORDS + 5))
    target.mirror("reverse", BACK, *words)
    expect_equal("the group's offsets", source.committed(group), {(BACK, 0): RECORDS + 5})
    expect_equal("the ends", [source.ends(BACK), target.ends(BACK)], [[2 * RECORDS]] * 2)
    audit.compare_records(source, target, [BACK])
    expect_equal("ACLs of the fence", {acl for acl in source.acls() if acl.name == BACK}, set())
    until("Kafka takes records again", lambda: not source.is_denied(APP, BACK))
    expect(target.is_denied(APP, BACK), "Sordini still takes records")
    say("reverse has given Kafka the new records at their offsets")


def run(source: Source, target: Target) -> None:
    source.add_user(USER)
    needed = acls_of_app(PREFIX) + acls_of_mirror(USER, PREFIX)
    # Where everyone is allowed, these topics have no ACL at all.
    source.add_acls(acl for acl in needed if acl.kind != "TOPIC" or not source.allows_everyone)
    for topic in (UNDONE, STRAY, BACK, *LOST.values(), *CUT.values()):
        source.create(topic, 1)
        source.write(APP, topic, numbers(0))
    target.add_user(APP)
    target.create_mirror(USER)
    target.mirror("start", r"risk\..*", "--wait")
    target.await_caught_up(PREFIX)
    undone_stop(source, target)
    stray_record(source, target)
    lost_topics(source, target)
    way_back(source, target)
    lost_tails(source, target)
