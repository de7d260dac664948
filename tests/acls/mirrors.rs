//! The ACLs that mirrors copy. Each `mirror start` waits for a new survey of the source.

use super::{ADMIN, OPEN, rows, start};
use crate::shell::{Shell, scratch, text};

fn follow(target: &Shell, source: &Shell, pattern: &str) -> String {
    target.ok(&format!("mirror create m --source {}", source.broker.addr));
    target.ok(&format!("mirror start m {pattern} --wait"))
}

#[test]
fn mirrors_in_both_directions_keep_to_their_topics_and_bring_no_revoked_acl_back() {
    let dir = scratch();
    let [a, b] = ["a", "b"].map(|name| start(&dir.path().join(name), &[ADMIN]));
    a.ok("topic create east");
    b.ok("topic create west");
    a.ok("acl add app read --topic * --topic west --group g");
    let said = follow(&b, &a, "east");
    assert!(said.contains("copied only for them"), "{said}");
    assert_eq!(rows(&b), ["app may read group g everywhere", "app may read topic east everywhere"]);

    b.ok("mirror pause m");
    a.ok("acl delete app");
    follow(&a, &b, "west");
    b.ok("mirror start m east");
    assert_eq!([rows(&a), rows(&b)].concat(), [""; 0]);
}

#[test]
fn a_copy_that_would_be_open_waits_for_its_acls_and_for_their_feature_level() {
    let dir = scratch();
    let (a, data) = (start(&dir.path().join("a"), &[OPEN]), dir.path().join("b"));
    let b = start(&data, &[OPEN, ADMIN, "feature.level.max=4"]);
    a.ok("topic create cards");
    a.ok("acl add * all --topic cards --cluster");
    a.ok("acl add app read --topic cards --deny --host 10.0.0.0/8");
    a.ok("acl add * describe --cluster --deny");
    b.ok(&format!("mirror create m --source {}", a.broker.addr));
    for why in ["waits for the source's ACLs", "denies a subnet"] {
        let out = b.run("mirror start m --wait", "");
        assert!(out.status.code() == Some(3) && text(&out.stderr).contains(why), "{out:?}");
        let shown = b.ok("mirror describe m");
        assert!(shown.contains(why) && !b.ok("topic list").contains("cards"), "{shown}");
        a.ok("acl delete --cluster --deny");
    }
    b.broker.stop();
    let b = start(&data, &[OPEN, ADMIN]);
    let plan = b.ok("cluster features --upgrade --json");
    assert!(plan.contains("activated_acls") && plan.contains("10.0.0.0/8"), "{plan}");
    assert!(b.ok("mirror start m --wait").contains("(cards)"));
}

#[test]
fn diverged_records_get_the_acls_of_their_topic_and_no_wider_one() {
    let dir = scratch();
    let [a, b] = ["a", "b"].map(|name| start(&dir.path().join(name), &[OPEN, ADMIN]));
    a.fed("produce cards", "one\n");
    a.ok("acl add app read --topic cards");
    a.ok("acl add other read --topic cards.*");
    follow(&b, &a, "cards");
    b.ok("mirror stop m --force --yes");
    a.fed("produce cards", "two\n");
    let refused = b.refused("mirror reverse m --yes");
    assert!(refused.contains("would reveal records of cards"), "{refused}");
    assert_eq!(a.ok("consume cards.diverged"), "");
    a.ok("acl delete other");
    b.ok("mirror reverse m --yes");
    assert_eq!(a.ok("consume cards.diverged"), "two\n");
    assert!(rows(&a).contains(&"app may read topic cards.diverged everywhere".into()));
}
