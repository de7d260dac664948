"""What can go wrong at the source, and the way back to it."""

from . import audit
from .side import Message, fence
from .source import APP, Source, acls_of_app, acls_of_mirror
from .steps import expect, expect_equal, say, until
from .target import Target

USER, PREFIX = "careful", "risk."
UNDONE, STRAY, BACK = (f"{PREFIX}{name}" for name in ("undone", "stray", "back"))
# By the cause of its failure.
LOST = {cause: f"{PREFIX}{cause}" for cause in ("recreated", "deleted", "overtaken")}
RECORDS = 20


def numbers(first: int) -> list[str]:
    return [str(number) for number in range(first, first + RECORDS)]


def undone_stop(source: Source, target: Target) -> None:
    before = source.acls()
    straggler = source.open_transaction(f"{PREFIX}open", Message(UNDONE, 0, b"", b"open"))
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
    source.delete(LOST["deleted"])
    source.delete(LOST["recreated"])
    source.create(LOST["recreated"], 1)
    for topic in (LOST["recreated"], LOST["overtaken"]):
        source.write(APP, topic, numbers(100) + numbers(200))
    source.trim(LOST["overtaken"], 0, 2 * RECORDS)
    target.mirror("resume", LOST["overtaken"])

    def causes() -> dict[str, str]:
        copies = target.copies(PREFIX).items()
        return {one["cause"]: topic for topic, copy in copies for one in copy["failures"]}

    until("each has failed with its cause", lambda: causes() == LOST, pause=1)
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


def way_back(source: Source, target: Target) -> None:
    target.mirror("stop", BACK, "--yes")
    target.write(APP, BACK, numbers(RECORDS))
    target.mirror("reverse", BACK, "--source-config", source.config_of("admin"), "--yes")
    expect_equal("the ends", [source.ends(BACK), target.ends(BACK)], [[2 * RECORDS]] * 2)
    audit.compare_records(source, target, [BACK])
    expect(fence(BACK) not in source.acls(), "Kafka is still fenced")
    source.write(APP, BACK, ["back on Kafka"])
    expect(target.is_denied(APP, BACK), "Sordini still takes records")
    say("reverse has given Kafka the new records at their offsets")


def run(source: Source, target: Target) -> None:
    source.add_user(USER)
    needed = acls_of_app(PREFIX) + acls_of_mirror(USER, PREFIX)
    # Where everyone is allowed, these topics have no ACL at all.
    source.add_acls(acl for acl in needed if acl.kind != "TOPIC" or not source.allows_everyone)
    for topic in (UNDONE, STRAY, BACK, *LOST.values()):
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
