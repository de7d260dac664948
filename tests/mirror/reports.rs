//! Success means complete, and what a mirror cannot know is said.

use super::{broker, has, pair};
use crate::certificates::AUTHORIZER;
use crate::metrics::{HTTP, page};
use crate::process::until;
use crate::shell::{Shell, scratch};
use serde_json::{Value, json};

#[test]
fn a_topic_that_is_not_copied_fails_the_commands_that_concern_it() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &HTTP]);
    new.ok("topic create clicks");
    old.put("clicks", 0..3);
    let why = "lacks topic clicks: a topic of this name exists here";
    has(&new.lacking("mirror start old --wait"), &[why]);
    new.ok("mirror start old orders --wait");
    until("the metric", || page(&new.broker).contains("missing_topics{mirror=\"old\"} 1"));
    has(&new.lacking("mirror stop old --yes"), &[why, "stopped 1 topic (orders)"]);

    // Only the controller's memory has the missing topics.
    let restart = |shell: Shell| {
        shell.broker.stop();
        broker(dir.path(), "new", &[])
    };
    let new = restart(new);
    has(&new.lacking("mirror stop old"), &["done already", why]);
    new.ok("mirror stop old orders");
    new.ok("mirror update old --end-watch orders");
    old.broker.stop();
    has(&restart(new).lacking("mirror stop old --timeout 5"), &["cannot tell whether"]);
}

#[test]
fn a_super_users_fence_allows_reading_only_at_the_operators_word() {
    let dir = scratch();
    let keys = ["feature.level.max=3", AUTHORIZER, "super.users=User:ANONYMOUS"];
    let (old, new) = pair(dir.path(), [&keys.map(|key| ["--set", key]).concat(), &[]]);
    old.put("clicks", 0..3);
    new.ok("mirror start old --wait");
    new.ok("mirror stop old clicks --yes --source-allows-everyone");
    has(&new.ok("mirror stop old orders --yes"), &["LOCKS OUT", "are locked out"]);
    let acls = old.ok("acl list");
    assert_eq!(["orders", "clicks"].map(|topic| acls.matches(topic).count()), [1, 2], "{acls}");
}

#[test]
fn a_second_standby_learns_of_a_takeover_and_can_be_changed_while_paused() {
    let dir = scratch();
    let ((old, first), second) = (pair(dir.path(), [&[], &[]]), broker(dir.path(), "second", &[]));
    second.mirror(&old);
    first.ok("mirror stop old --yes");
    has(&second.ok("mirror start old"), &["warnings:\n  topic orders", "has taken it over"]);
    assert_eq!(second.mirrors()["mirrors"][0]["not_copied"], json!([]));
    // A default of this cluster must not compact it.
    has(&second.ok("topic describe orders"), &["cleanup.policy"]);

    second.ok("mirror pause old");
    second.ok("mirror update old --without acls,offsets");
    second.ok("mirror update old --with offsets");
    assert_eq!(second.mirrors()["mirrors"][0]["without"], json!(["acls"]));
    let wrong = format!("mirror update old --source {}", first.broker.addr);
    has(&second.refused(&wrong), &["cannot use its source", "belongs to the cluster"]);
}

#[test]
fn the_remedy_for_a_corrupt_copy_copies_it_again() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[]]);
    old.put("clicks", 0..3);
    new.ok("mirror start old clicks --wait");
    new.ok("topic alter clicks --set deletion.protection=true");
    new.broker.stop();
    let segment = dir.path().join("new/clicks-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&segment).expect("a segment");
    bytes[65] ^= 1;
    std::fs::write(&segment, bytes).expect("it is writable");

    let new = broker(dir.path(), "new", &[]);
    let remedy = || {
        let found = new.run("cluster check --json", "").stdout;
        serde_json::from_slice::<Value>(&found).expect("JSON")["problems"][0]["remedy"].clone()
    };
    until("the corruption to be found", || {
        new.run("consume clicks --timeout 1", "");
        remedy()["action"] == "copy_again"
    });
    let named = remedy();
    let step = |key: &str| named[key].as_str().expect("a command");
    new.ok(step("before"));
    new.ok(step("command"));
    until("the new copy", || new.run(step("after"), "").status.success());
    new.await_copy(&old, "clicks");
    new.ok("cluster check");
}
