//! Who may do what, as an administrator says it and clients meet it.

use crate::broker::Broker;
use crate::shell::{Shell, scratch};
use serde_json::Value;

const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

#[test]
fn rights_are_given_listed_and_taken_back() {
    let dir = scratch();
    let args = ["--set", AUTHORIZER, "--set", "allow.everyone.if.no.acl.found=true"];
    let shell = Shell { broker: Broker::start(dir.path(), &args) };
    shell.ok("topic create plans");
    shell.fed("produce plans", "dawn\n");
    let said = shell.ok("acl add alice read,write --topic plans --group crew-*");
    assert!(said.contains("alice may read topic plans everywhere"), "{said}");
    let all: Value = serde_json::from_str(&shell.ok("acl list --json")).expect("JSON");
    assert_eq!(all.as_array().map(Vec::len), Some(4));
    let listed = shell.ok("acl list alice --group crew-*");
    assert!(listed.contains("group crew-*") && !listed.contains("plans"), "{listed}");

    // Nobody here is alice. Since something is said of the topic, it is not everybody's any more.
    let refused = shell.refused("consume plans --timeout 1");
    assert!(!refused.contains("dawn"), "{refused}");
    assert!(!shell.ok("topic list").contains("plans"));
    shell.ok("acl add * read --topic plans");
    assert_eq!(shell.ok("consume plans"), "dawn\n");
    let refused = shell.refused("topic alter plans --set retention.ms=1");
    assert!(refused.contains("TOPIC_AUTHORIZATION_FAILED 29"), "{refused}");

    let gone = shell.ok("acl delete alice read --topic plans");
    assert!(gone.ends_with("deleted 1 ACL\n"), "{gone}");
    drop(shell);
    let shell = Shell { broker: Broker::start(dir.path(), &args) };
    assert_eq!(shell.ok("acl list --topic plans").lines().count(), 3, "a restart keeps them");
    assert!(shell.refused("acl delete").contains("specify what to delete"));
    shell.ok("acl delete --all");
    shell.ok("topic delete plans");
}

#[test]
fn a_broker_without_an_authorizer_says_so_and_asks_nobody() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    let refused = shell.refused("acl add alice read --topic plans");
    assert!(refused.contains("SECURITY_DISABLED 54"), "{refused}");
    shell.ok("topic create plans");
}
