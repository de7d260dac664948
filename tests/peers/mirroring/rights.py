"""Each ACL of a mirror's principal is needed, and `describe` names the one that is missing."""

import confluent_kafka as kafka

from .side import Acl, on_cluster
from .source import APP, Source, acls_of_app, acls_of_mirror
from .steps import eventually, expect, expect_equal, say, until
from .target import Target

USER, PREFIX = "newcomer", "rights."
TOPIC, GROUP = f"{PREFIX}topic", f"{PREFIX}group"


def run(source: Source, target: Target) -> None:
    def grant_when_named(acl: Acl, words: str) -> None:
        until(f"describe says: {words}", lambda: words in target.mirror("describe"), pause=1)
        source.add_acls([acl])
        # Otherwise what was denied is asked for again only after a minute.
        target.mirror("start", TOPIC)
        say(f"the mirror {words}")

    read, configs, groups, quotas, alter = acls_of_mirror(USER, PREFIX)
    source.add_user(USER)
    # With an ACL on the cluster, allow.everyone.if.no.acl.found does not apply to it.
    source.add_acls([*acls_of_app(PREFIX), on_cluster(APP, "IDEMPOTENT_WRITE")])
    source.add_acls([read._replace(operation="DESCRIBE")])
    source.create(TOPIC, 1)
    source.write(APP, TOPIC, "abc")
    source.commit(APP, GROUP, kafka.TopicPartition(TOPIC, 0, 2))
    target.create_mirror(USER)
    target.mirror("start", TOPIC)
    grant_when_named(on_cluster(USER, "DESCRIBE"), "needs Describe on the source's cluster")
    grant_when_named(configs, "needs DescribeConfigs on it")
    grant_when_named(read, "needs Read on the source's topic")
    if source.has_quota_apis:
        grant_when_named(quotas, "needs DescribeConfigs on the source's cluster")
    until("describe names the group", lambda: GROUP in target.mirror("describe"), pause=1)
    source.add_acls([groups])

    def check_offsets() -> None:
        expect_equal("the offsets", target.committed(GROUP), {(TOPIC, 0): 2})

    eventually("the offsets are copied", check_offsets)
    say("the mirror needs Describe on the source's groups")

    def is_content() -> bool:
        users = {one["name"] for one in target.status()["not_copied"] if one["kind"] == "user"}
        return (USER in users) == source.has_user_apis and "needs" not in target.mirror("describe")

    until("describe lists the users, and needs nothing more", is_content, pause=1)
    target.await_caught_up(PREFIX)
    before = source.acls()
    said = target.refused("stop", "--yes")
    expect("needs Alter" in said, f"stop does not name the missing ACL: {said}")
    expect_equal("changed ACLs", source.acls() ^ before, set())
    source.add_acls([alter])
    target.mirror("stop", "--yes")
    expect(source.is_denied(APP, TOPIC), "Kafka is not fenced")
    say("the cut-over needs Alter on the source's cluster")
