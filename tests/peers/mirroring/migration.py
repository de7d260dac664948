"""Moves live applications from Kafka, with kill -9 at each step, and audits the result."""

import random
import subprocess
import time
from pathlib import Path

from . import audit, shares, streams
from .clients import Writer
from .side import COMMITTED, UNCOMMITTED, Acl, Message, fence
from .source import APP, Source, acls_of_app, acls_of_mirror
from .steps import PATIENCE, eventually, expect, expect_equal, say, until
from .target import MIRROR, Target
from .workload import (
    ARCHIVE,
    EVENTS,
    IDLE,
    IDLE_OFFSETS,
    LEDGER,
    ORDERS,
    PRICES,
    SHOP,
    TILL,
    Workload,
)

USER = "mirror"
LATE = "shop.late"
# Bytes per second. The backlog then outlasts the kills.
THROTTLE = 20_000
PAUSE_MAX = 3.0
# Of the transaction that holds the cut-over open.
STRAGGLER = Message(LEDGER, 0, b"straggler", b"before the fence")


class Migration:
    def __init__(self, directory: Path, source: Source, target: Target, kills: bool) -> None:
        self.source, self.target, self.kills = source, target, kills
        self.load = Workload(source, target)
        self.streams = streams.Streams(directory, source)
        # Its exactly-once processing needs KIP-447.
        self.has_streams = source.is_at_least(2, 5)

    def run(self) -> None:
        try:
            self.begin()
            self.copy_first()
            self.follow()
            pause = self.cut_over_undisturbed()
            self.cut_over_shop()
            self.audit()
        finally:
            self.streams.kill()
            for client in self.load.clients:
                client.stopping.set()
        expect(pause < PAUSE_MAX, f"the pause was {pause:.2f} s, which exceeds {PAUSE_MAX} s")

    def begin(self) -> None:
        source = self.source
        source.add_user(USER)
        # Where everyone is allowed, the till has no ACL at all.
        for prefix in [SHOP] if source.allows_everyone else [SHOP, TILL]:
            source.add_acls(acls_of_app(prefix) + acls_of_mirror(USER, prefix))
        source.set_quota("--user", APP, "producer_byte_rate=50000000")
        # Kafka throttles the first copy with empty responses.
        source.set_quota("--user", USER, "consumer_byte_rate=100000")
        self.load.prepare()
        if source.is_at_least(4, 2):
            shares.begin(source)
        if self.has_streams:
            self.streams.start(source)
        for client in self.load.clients:
            client.start()
        self.load.freeze_compaction()
        self.await_progress_on_source()
        say("the applications work on Kafka")

    def await_progress_on_source(self) -> None:
        for client in self.load.clients:
            client.await_progress(self.source)
        if self.has_streams:
            self.streams.await_progress(self.source)

    def copy_first(self) -> None:
        target = self.target
        target.create_mirror(USER, *(["--throttle", str(THROTTLE)] if self.kills else []))
        target.mirror("start", r"shop\..*", r"till\..*")
        if self.kills:
            for is_controller in (True, False):
                self.await_first_copy_progress()
                target.kill(is_controller)
                self.await_first_copy_progress()
                target.restart()
            target.mirror("update", "--throttle", "0")
        target.await_caught_up(SHOP)
        say("the first copy is complete")

    def await_first_copy_progress(self) -> None:
        [before] = until("the copy is readable", lambda: [sum(self.target.ends(ORDERS))])
        until("the first copy advances", lambda: sum(self.target.ends(ORDERS)) > before)
        expect(self.target.copy(ORDERS)["first_copy"], "the throttle has not held the first copy")

    def follow(self) -> None:
        source, target = self.source, self.target
        eventually("everything is copied", self.compare_metadata)
        missing = {one["name"] for one in target.status()["not_copied"] if one["kind"] == "user"}
        if source.has_user_apis:
            expect({APP, USER} <= missing, f"describe lists only these users as missing: {missing}")
        target.add_user(APP)
        if self.kills and len(source.ports) > 1:
            say("kill -9 of one Kafka broker")
            source.running.kill(2)
            self.await_progress_on_source()
            target.await_caught_up(SHOP)
        if self.kills:
            target.kill(is_controller=True)
            say("kill -9 of Kafka")
            source.kill()
            until("describe shows the outage", lambda: target.status()["problem"])
            source.start()
            self.await_progress_on_source()
        self.change_source()
        eventually("the changes are copied", self.compare_metadata)
        say("a new topic and partition, configs, ACLs, quotas and a log start have followed")
        target.restart()
        self.load.early.move()
        self.load.early.await_progress(target)
        say("a group has moved ahead of the producers")
        if self.kills:
            target.kill(is_controller=False)
            self.load.early.await_progress(target)
            target.restart()

    def change_source(self) -> None:
        source, passing = self.source, Acl("intern", "READ", "TOPIC", ORDERS)
        source.add_acls([passing])
        until("an ACL is copied", lambda: passing in self.target.acls(), pause=1)
        source.delete_acl(passing)
        source.add_acls([Acl("auditor", "READ", "TOPIC", LEDGER, "DENY")])
        source.create(LATE, 1)
        source.write(APP, LATE, map(str, range(50)))
        source.grow(EVENTS, 3)
        source.configure(ORDERS, {"retention.bytes": "1000000000"})
        source.trim(ARCHIVE, 0, 60)
        source.set_quota("--user", APP, "producer_byte_rate=60000000")
        source.set_quota("--default-client-id", "consumer_byte_rate=70000000")

    def compare_metadata(self) -> None:
        source, target = self.source, self.target
        for prefix in (SHOP, TILL):
            audit.compare_topics(source, target, prefix)
        audit.compare_access(source, target, (SHOP, TILL), TILL)
        expect_equal("an idle log's start", target.starts(ARCHIVE), source.starts(ARCHIVE))
        commits = source.commits(IDLE)
        expect_equal("the idle group's partitions", set(commits), set(IDLE_OFFSETS))
        expect_equal("its offsets", target.commits(IDLE), commits)

    def ready(self, prefix: str, writers: list[Writer]) -> None:
        self.target.await_caught_up(prefix)
        for writer in writers:
            writer.connect(self.target)

    def cut_over_undisturbed(self) -> float:
        """Returns the longest pause that a producer has seen."""
        self.ready(TILL, self.load.till)
        # The third topic shares transactions with the second.
        self.target.mirror("stop", r"till\.(sales|cash)", "--yes")
        return self.report_pause(TILL, self.load.till)

    def report_pause(self, prefix: str, writers: list[Writer]) -> float:
        for writer in writers:
            writer.await_progress(self.target)
        seen = ", ".join(f"{writer.pause():.2f} s for {writer.name}" for writer in writers)
        reported = self.target.status()["pause_ms"] / 1000
        say(f"{prefix}* is cut over. The pause: {seen}; describe reports {reported:.2f} s")
        return max(writer.pause() for writer in writers)

    def cut_over_shop(self) -> None:
        """Streams and one group run on Kafka until the end."""
        target = self.target
        self.ready(SHOP, self.load.shop)
        words = [r"shop\..*", "--yes", "--timeout", str(PATIENCE)]
        if self.kills:
            self.stop_with_kills(words)
        else:
            target.mirror("stop", *words)
        self.load.late.move()
        if self.has_streams:
            self.streams.stop()
            self.streams.start(target)
        self.report_pause(SHOP, self.load.shop)
        self.load.late.await_progress(target)
        if self.has_streams:
            self.streams.await_progress(target)
        target.restart()

    def stop_with_kills(self, words: list[str]) -> None:
        """Leaves a node down."""
        source, target = self.source, self.target
        straggler = source.open_transaction(APP, "shop.straggler", STRAGGLER)
        self.load.payments.acknowledged.append((STRAGGLER, None))
        command = target.command("mirror", "stop", MIRROR, *words)
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as stop:
            try:
                until("Kafka is fenced", lambda: stop.poll() or fence(ORDERS) in source.acls(), 0.1)
                expect(stop.poll() is None, "mirror stop has not waited for a transaction")
            finally:
                say("kill -9 of mirror stop")
                stop.kill()
        for is_controller in (True, False):
            target.kill(is_controller)
            until("the cut-over goes on", lambda: target.status()["stop_progress"])
            target.restart()
        expect_equal("the state", target.copy(ORDERS)["state"], "stopping")
        controller = target.controller()
        straggler.commit_transaction()
        # The logs must rest for a second, so this is about when the topics open.
        time.sleep(delay := random.uniform(0.9, 1.4))
        say(f"kill -9 of node {controller}, the controller, {delay:.2f} s after the last commit")
        target.nodes.kill(controller)

        def is_over() -> bool:
            return all(one["state"] != "stopping" for one in target.copies(SHOP).values())

        until("the cut-over ends", is_over)
        expect_equal("its error", target.status()["stop_error"] or "", "")

    def audit_streams(self) -> None:
        payments = [one for one, _ in self.load.payments.acknowledged if one.topic == streams.INPUT]
        count = streams.check_totals(self.target, [one.value for one in payments if one.value])
        self.streams.stop()
        say(f"Streams has counted each of {count} payments once")
        topics = set(self.source.topics(SHOP))
        expect({streams.CHANGELOG, streams.REPARTITION} <= topics, "Streams has no state")

    def audit(self) -> None:
        source, target, load = self.source, self.target, self.load
        for writer in load.shop + load.till:
            writer.finish()
        for group in (load.early, load.late):
            audit.finish_group(target, group)
            say(
                f"{group.name} read {group.done[source]} records on Kafka and {group.done[target]} "
                f"here; {group.uncommitted_repeats} again, after a failed commit"
            )
        if source.is_at_least(4, 2):
            count = shares.finish(source, target)
            say(f"a share group has continued at Kafka's start offset, with {count} repeats")
        if self.has_streams:
            self.audit_streams()
        topics = source.topics(SHOP) | source.topics(TILL)
        for topic in topics:
            copy = target.copy(topic)
            ends = [one["end_offset"] for one in copy["final"]]
            expect_equal(f"the final offsets of {topic}", ends, source.ends(topic))
            expect_equal(f"the stray records of {topic}", copy["stray_offsets"], 0)
        counts = audit.compare_records(source, target, topics)
        expect(counts[COMMITTED] < counts[UNCOMMITTED], "no transaction was aborted")
        table = [record for log in target.read([PRICES]).values() for record in log]
        expect(any(record.value is None for record in table), "the table has no tombstone")
        gaps = sum(target.ends(PRICES)) - len(table)
        say(f"{len(topics)} topics are equal: {counts} records, {gaps} offsets compacted")

        written = {one.topic for w in load.shop + load.till for one in w.messages(0)} - {PRICES}
        count = audit.check_acknowledged(target, load.shop + load.till, written)
        audit.check_table(target, load.orders, PRICES)
        say(f"each of {count} acknowledged records is stored once, and the table is right")
        self.compare_metadata()
        target.verify()
        target.mirror("delete")
