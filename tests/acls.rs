//! Who may do what, as an administrator says it and clients meet it.

mod mirrors;

use crate::broker::Broker;
use crate::certificates::path;
use crate::shell::{Shell, scratch, sordini, text};
use serde_json::Value;
use std::path::Path;

const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const ADMIN: &str = "super.users=User:ANONYMOUS";
const OPEN: &str = "allow.everyone.if.no.acl.found=true";

fn start(data: &Path, settings: &[&str]) -> Shell {
    let settings = [&[AUTHORIZER, "offsets.topic.num.partitions=1"], settings].concat();
    let args = Vec::from_iter(settings.into_iter().flat_map(|setting| ["--set", setting]));
    Shell { broker: Broker::start(data, &args) }
}

/// The lines of `acl list`, with single spaces.
fn rows(shell: &Shell) -> Vec<String> {
    let row = |line: &str| Vec::from_iter(line.split_whitespace()).join(" ");
    shell.ok("acl list").lines().skip(1).map(row).collect()
}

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

#[test]
fn a_subnet_is_denied_from_its_feature_level_on_and_a_restore_names_it() {
    let dir = scratch();
    let [data, backup, restored] = ["data", "backup", "restored"].map(|one| path(dir.path(), one));
    let deny = "acl add * read --topic t --deny --host 127.0.0.0/8";
    let shell = start(data.as_ref(), &[OPEN, "feature.level.max=4"]);
    shell.fed("produce t", "private\n");
    shell.ok("acl add * read --topic t");
    assert!(shell.refused(deny).contains("feature level 5"));
    shell.broker.stop();
    let shell = start(data.as_ref(), &[OPEN]);
    shell.ok("cluster features --upgrade");
    shell.ok(&deny.replace("127", "10"));
    assert_eq!(shell.ok("consume t"), "private\n");
    shell.ok(deny);
    assert!(shell.refused("consume t").contains("AUTHORIZATION_FAILED"));
    assert!(sordini(["backup", &backup, "--data", &data], "").status.success());
    shell.broker.stop();
    let out = sordini(["restore", &backup, "--data", &restored], "");
    let said = text(&out.stdout) + &text(&out.stderr);
    assert!(said.contains("127.0.0.0/8` applies here"), "{said}");
    for data in [data, restored] {
        assert!(
            start(data.as_ref(), &[OPEN]).refused("consume t").contains("AUTHORIZATION_FAILED")
        );
    }
}

#[test]
fn an_entry_that_cannot_apply_is_refused_or_reported() {
    let dir = scratch();
    let shell = start(&dir.path().join("data"), &[ADMIN]);
    let add = "acl add app read --topic t --host gateway";
    assert!(shell.refused(&format!("{add} --deny")).contains("must be an IP address"));
    for words in [add, "acl list"] {
        let out = shell.run(words, "");
        assert!(out.status.success() && text(&out.stderr).contains("matches no client"), "{words}");
    }
    shell.ok("acl add app read --topic t --deny --host 10.9.8.7");
    let file = path(dir.path(), "definitions");
    std::fs::write(&file, shell.ok("definitions export").replace("10.9.8.7", "10.*")).unwrap();
    shell.ok("acl delete --all");
    let refused = shell.refused(&format!("definitions apply {file} --yes"));
    assert!(refused.contains("would match no request") && rows(&shell).is_empty(), "{refused}");
}

#[test]
fn deny_entries_are_not_deleted_silently() {
    let dir = scratch();
    let shell = start(dir.path(), &[ADMIN]);
    for more in ["", "--deny", "--deny --host ::1"] {
        shell.ok(&format!("acl add app read --topic t {more}"));
    }
    assert!(shell.ok("acl delete app --dry-run").ends_with("would delete 3 ACLs\n"));
    for (more, warns) in [("--allow", false), ("--deny --host ::1", false), ("", true)] {
        let delete = format!("acl delete app read --topic t {more}");
        assert!(shell.ok(&format!("{delete} --dry-run")).ends_with("would delete 1 ACL\n"));
        let out = shell.run(&delete, "");
        assert!(text(&out.stdout).ends_with("deleted 1 ACL\n"), "{more}");
        assert_eq!(text(&out.stderr).contains("can give access"), warns, "{more}");
    }
    shell.ok("acl add app read --topic t");
    let json = |line: &str| serde_json::from_str::<serde_json::Value>(&shell.ok(line)).unwrap();
    let acls = json("acl list --json");
    for (more, executed) in [(" --dry-run", false), ("", true)] {
        let expected = serde_json::json!({ "acls": acls, "executed": executed });
        assert_eq!(json(&format!("acl delete app --json{more}")), expected);
    }
}

#[test]
fn commands_warn_of_what_would_have_no_effect() {
    let dir = scratch();
    let shell = start(dir.path(), &[OPEN]);
    shell.ok("topic create orders");
    shell.ok("acl add * read --topic orders");
    for (line, warning) in [
        ("acl add group:interns read --topic orders --deny", "taken as a user's name"),
        ("acl add Group: read --topic orders --deny", "taken as a user's name"),
        ("quota set --user Group:ops producer_byte_rate=1000", "taken as a user's name"),
        ("acl check bob read --topic orders --member-of ops,interns", "taken as one group"),
        ("topic delete orders --dry-run", "lack the delete permission"),
    ] {
        let out = shell.run(line, "");
        let said = text(&out.stderr);
        assert!(out.status.success() && said.contains(warning), "{line}: {said}");
    }
}

#[test]
fn a_check_names_what_decides() {
    let dir = scratch();
    let shell = start(dir.path(), &[ADMIN, OPEN]);
    shell.ok("acl add app read --topic orders-*");
    shell.ok("acl add * all --topic orders-eu --deny --host 10.0.0.0/8");
    let added = shell.run("acl add Group:ops write --topic orders-*", "");
    assert!(added.status.success() && text(&added.stderr).contains("matches nobody until"));
    for (asked, code, why) in [
        ("app describe --topic orders-us", 0, "allow User:app read on topic prefix \"orders-\""),
        ("app read --topic orders-eu --host 10.1.2.3", 1, "deny User:* all"),
        ("app read --topic orders-eu --host 192.0.2.1", 0, "allow User:app"),
        ("app read --topic orders-eu", 1, "add --host"),
        ("app write --topic orders-us --member-of ops", 1, "groups do not count here"),
        ("app write --topic other", 0, "allow.everyone.if.no.acl.found"),
        ("ANONYMOUS all --topic orders-eu", 0, "is in super.users"),
    ] {
        let out = shell.run(&format!("acl check {asked}"), "");
        let said = text(&out.stdout) + &text(&out.stderr);
        assert!(out.status.code() == Some(code) && said.contains(why), "{asked}: {said}");
    }
}
