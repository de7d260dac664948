//! Commands destroy only what was meant, and take nothing that is hidden for absent.

use super::damaged::open_transaction;
use super::operating::run_in;
use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, path};
use crate::cluster::PROGRAM;
use crate::http::{ask, exchange};
use crate::metrics::{HTTP, shown};
use crate::nodes::{Layout, together};
use crate::ports::reserve;
use crate::process::{DEADLINE, skip, until};
use crate::shell::{Shell, scratch, sordini, text};
use crate::wire::Wire;
use serde_json::{Value, json};
use sordini_client::admin::{delete_topic_by_id, describe_topic};
use sordini_client::{ClientConfig, Cluster, ErrorCode, error_code};
use sordini_wire::message::alter_configs::{
    AlterConfigsRequest, AlterConfigsResource, AlterConfigsResponse,
};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Everything is allowed, until a resource gets an ACL for somebody else.
const ACLS: [&str; 8] = [
    "--set",
    AUTHORIZER,
    "--set",
    "allow.everyone.if.no.acl.found=true",
    "--set",
    "transaction.state.log.num.partitions=2",
    "--set",
    "offsets.topic.num.partitions=2",
];

fn connect(shell: &Shell) -> Cluster {
    let brokers = shell.broker.addr.to_string().parse().unwrap();
    Cluster::connect(&brokers, ClientConfig::default()).unwrap()
}

/// Runs a command that must end with `code` and print `part`, and returns both of its outputs.
#[track_caller]
fn expect(shell: &Shell, words: &str, code: i32, part: &str) -> String {
    let out = shell.run(words, "");
    let said = text(&out.stdout) + &text(&out.stderr);
    assert!(out.status.code() == Some(code) && said.contains(part), "{words}: {said}");
    said
}

/// What a terminal shows when its user declines the question of a command.
fn declined(home: &Path, variables: &[(&str, &str)], words: &str) -> Option<String> {
    fs::write(home.join("answer"), "n\n").unwrap();
    let mut command = Command::new("script");
    command.args(["-qec", &format!("'{PROGRAM}' {words}"), "/dev/null"]);
    command.env("XDG_CONFIG_HOME", home).envs(variables.iter().copied());
    let out = command.stdin(fs::File::open(home.join("answer")).unwrap()).output();
    let out = out.inspect_err(|_| skip("a terminal needs script(1)")).ok()?;
    assert_eq!(out.status.code(), Some(1), "{words}: {}", text(&out.stdout));
    Some(text(&out.stdout))
}

#[test]
fn a_transaction_that_acls_hide_is_not_taken_for_a_hanging_one() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &ACLS) };
    open_transaction(&mut connect(&shell), "payments", "debits", 0);
    shell.ok("acl add alice all --transactional-id pay*");
    let abort = "transaction abort --topic debits -p 0 --start-offset 0 --yes";
    expect(&shell, "transaction find-hanging", 3, "unknown");
    expect(&shell, abort, 1, "that ACLs hide");
    // Now the broker does not even say that it hides something.
    shell.ok("acl add alice all --cluster --transactional-id *");
    expect(&shell, "transaction find-hanging", 3, "unknown");
    expect(&shell, abort, 1, "may be hidden");
}

#[test]
fn consent_covers_only_what_was_shown() {
    const CHANGED: &str = "what was shown no longer holds";
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &ACLS) };
    shell.ok("acl add bob read --topic public --deny");
    let deny = || _ = shell.ok("acl add bob read --topic secret --deny");
    shell.refused_after("acl delete bob", deny, CHANGED);
    assert!(shell.ok("acl list").contains("secret"));

    shell.fed("produce t", "a\nb\n");
    let commit = |offset| _ = shell.ok(&format!("group reset g --topic t --to {offset} --execute"));
    commit(1);
    shell.refused_after("group delete-offsets g --topic t", || commit(2), CHANGED);

    let open = || open_transaction(&mut connect(&shell), "payments", "t", 0);
    open();
    shell.refused_after("transaction abort payments", open, CHANGED);
    assert!(shell.ok("transaction list --open").contains("payments"));
}

#[test]
fn the_environment_neither_completes_a_profile_nor_overrides_it_silently() {
    let dir = scratch();
    let home = dir.path();
    let prod = Shell { broker: Broker::start(&home.join("data"), &HTTP) };
    let (at, url) = (prod.broker.addr.to_string(), format!("http://{}", prod.broker.http.unwrap()));
    let run = |variables: &[(&str, &str)], words: &str, succeeds: bool, part: &str| {
        let (is_ok, said) = run_in(home, variables, words);
        assert!(is_ok == succeeds && said.contains(part), "{words}: {said}");
    };
    fs::write(home.join("prod"), format!("bootstrap.servers={at}\n")).unwrap();
    fs::write(home.join("typo"), format!("bootstrap.server={}\n", reserve())).unwrap();
    fs::write(home.join("t.avsc"), "\"int\"").unwrap();
    let (broker, registry) = (("SORDINI_BROKER", &*at), ("SORDINI_REGISTRY", &*url));
    let (file, test) = (("SORDINI_COMMAND_CONFIG", "prod"), ("SORDINI_PROFILE", "test"));
    prod.ok("topic create t");
    run(&[registry], "schema register t-value t.avsc", true, "ID 1");

    run(&[], "profile set test --command-config typo", false, "instead of bootstrap.servers");
    run(&[], "profile set test -X security.protocol=PLAINTEXT", true, "has no brokers");
    run(&[broker], "topic delete t --profile test", false, "has no brokers");
    run(&[broker, test], "topic describe t", true, "has no brokers");
    run(&[], &format!("profile set test -b {}", reserve()), true, "saved");
    run(&[broker, test], "topic describe t", true, "warning: SORDINI_BROKER overrides");
    run(&[file, test], "topic describe t", true, "warning: SORDINI_COMMAND_CONFIG overrides");
    let delete = "schema delete t-value --permanent --yes";
    run(&[registry], &format!("{delete} --profile test"), false, "no schema registry");
    run(&[registry, test], "schema list", true, "warning: SORDINI_REGISTRY overrides");
    let login = format!("-X sasl.username=a -X sasl.password=b --registry http://{}", reserve());
    run(&[], &format!("profile set test {login}"), true, "saved");
    run(&[broker, test], "topic delete t --timeout 0", false, "must not get its login");
    run(&[registry, test], "schema list", true, "login is not sent");
    run(&[file, test], "schema list", false, "no schema registry");
    fs::write(home.join("login"), "sasl.username=c\nsasl.password=d\n").unwrap();
    run(&[broker, (file.0, "login"), test], "schema list", false, "no schema registry");
    // The profile's cluster confirms an address that the profile lacks.
    let port = prod.broker.addr.port();
    run(&[], &format!("profile set alias -b localhost:{port} {login}"), true, "saved");
    run(&[broker, ("SORDINI_PROFILE", "alias")], "topic describe t", true, "overrides");
    // Variables that agree with the profile are no conflict.
    run(&[], &format!("profile set prod --command-config prod --registry {url}"), true, "saved");
    let all = [broker, file, registry, ("SORDINI_PROFILE", "prod")];
    run(&all, "topic describe t", true, "topic t");
    run(&all, "schema list", true, "t-value");

    run(&[file], "profile use test", true, "warning: SORDINI_COMMAND_CONFIG is set");
    if let Some(shown) = declined(home, &[broker], "topic delete t") {
        assert!(shown.contains(&format!("{at}: delete t? [y/N]")), "{shown}");
    }
    run(&[file], "topic delete t", true, &format!("profile test, so this command uses {at}"));
}

#[test]
fn the_default_profiles_login_goes_only_to_its_own_servers() {
    let dir = scratch();
    let options = [&HTTP[..], &["--http-token", "secret-token"]].concat();
    let broker = Broker::start(&dir.path().join("data"), &options);
    let run = |words: &str| run_in(dir.path(), &[], words);
    // The same server, but the command cannot know that.
    let port = broker.http.unwrap().port();
    let [own, other] = ["127.0.0.1", "localhost"].map(|host| format!("http://{host}:{port}"));
    let login = "-X bearer.auth.token=secret-token";
    assert!(run(&format!("profile set p -b {} --registry {own} {login}", broker.addr)).0);
    assert!(run("profile use p").0);
    fs::write(dir.path().join("t.avsc"), "\"int\"").unwrap();
    let register = "schema register t t.avsc --registry";
    for words in [register, "diagnostics --http"] {
        for server in [own.clone(), format!("{other} --profile p")] {
            let (is_ok, said) = run(&format!("{words} {server}"));
            assert!(is_ok && !said.contains("warning"), "{said}");
        }
        let (is_ok, said) = run(&format!("{words} {other}"));
        assert!(said.contains("add --profile p") && !(is_ok && words == register), "{said}");
    }
}

#[test]
fn fewer_replicas_need_consent_and_a_lost_coordinator_is_reported_despite_acls() {
    let (dir, layout) = (scratch(), Layout::new(3));
    let keys = [&ACLS[..], &HTTP, &["--http-rest", "--http-token", "secret-token"]].concat();
    let [broker, _second, third] = together([1, 2, 3], |id| layout.start(id, dir.path(), &keys));
    let shell = Shell { broker };
    shell.ok("topic create t --partitions 1 --replicas 3");
    let start = "reassignment start t-0=2";
    if let Some(shown) = declined(dir.path(), &[], &format!("{start} -b {}", shell.broker.addr)) {
        assert!(shown.contains("delete these replicas? [y/N]"), "{shown}");
    }
    expect(&shell, start, 0, "warning: t-0 goes from 3 replicas to 1");
    shell.ok("group reset g --topic t --to 0 --execute");
    let meant = "reassignment start __consumer_offsets-0=3 --yes";
    assert!(!expect(&shell, meant, 0, "reassigned").contains("warning"));

    shell.ok("acl add alice all --topic __consumer_offsets");
    third.stop();
    until("the incomplete list", || {
        let out = shell.run("group list --timeout 1", "");
        out.status.code() == Some(3) && text(&out.stderr).contains("no coordinator for 1 of 2")
    });
    let http = shell.broker.http.unwrap();
    let get = |path: &str| {
        exchange(http, &format!("GET {path}"), "Authorization: Bearer secret-token\r\n", "")
    };
    let clusters: Value = serde_json::from_str(&get("/v3/clusters").2).unwrap();
    let id = clusters["data"][0]["cluster_id"].as_str().unwrap();
    let (status, warnings, _) = get(&format!("/v3/clusters/{id}/consumer-groups"));
    assert!(status == 200 && warnings.contains("may be incomplete"), "{status}: {warnings}");
    expect(&shell, "cluster skip-producer-ids 10", 0, "broker 3 was left out");
}

#[test]
fn a_protected_topic_keeps_its_records_until_the_key_is_named() {
    let dir = scratch();
    let keys = ["--set", AUTHORIZER, "--set", "super.users=User:ANONYMOUS"];
    let old = [&keys[..], &["--set", "feature.level.max=4"]].concat();
    let shell = Shell { broker: Broker::start(dir.path(), &old) };
    let protect = "topic alter t --set deletion.protection=TRUE";
    expect(&shell, "topic create t --config deletion.protection=true", 1, "feature level 5");
    shell.fed("produce t", "kept\n");
    expect(&shell, protect, 1, "feature level 5");
    shell.broker.stop();

    let shell = Shell { broker: Broker::start(dir.path(), &keys) };
    shell.ok("cluster features --upgrade");
    shell.ok(protect);
    // The older API resets every key that it does not name.
    let topic =
        AlterConfigsResource { resource_type: 2, resource_name: "t".into(), ..Default::default() };
    let request = AlterConfigsRequest { resources: vec![topic], ..Default::default() };
    let mut wire = Wire::connect(shell.broker.addr, DEADLINE).unwrap();
    let response: AlterConfigsResponse = wire.ask(&request, 2).unwrap();
    assert_eq!(response.responses[0].error_code, 0);
    expect(&shell, "topic delete t", 1, "--unset deletion.protection");
    expect(&shell, "topic trim t --before end --execute", 1, "deletion.protection");
    let mut client = connect(&shell);
    let id = describe_topic(&mut client, "t", false).unwrap().id;
    let refusal = delete_topic_by_id(&mut client, "t", id).unwrap_err();
    assert_eq!(error_code(&refusal), Some(ErrorCode::POLICY_VIOLATION));
    assert_eq!(shell.ok("consume t"), "kept\n");
    expect(&shell, "topic alter t --unset deletion.protecton", 0, "0 configs changed");
    expect(&shell, "topic alter t --unset deletion.protection", 0, "1 config changed");
    shell.ok("topic delete t");
}

#[test]
fn results_about_all_topics_say_that_some_are_hidden() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &ACLS) };
    shell.ok("topic create salaries");
    let commands = [
        "transaction find-hanging",
        "diagnostics -o -",
        "cluster recover",
        "cluster recover --execute",
        "definitions export",
        "cluster elect",
        "cluster rebalance --dry-run",
    ];
    for words in commands {
        assert!(!expect(&shell, words, 0, "").contains("hidden by"), "{words}");
    }
    shell.ok("acl add alice read --topic salaries");
    for words in commands {
        expect(&shell, words, 0, "1 topic hidden by ACLs");
    }
    expect(&shell, "diagnostics -o -", 0, "\"mirrors\": []");
    expect(&shell, "cluster --json", 0, "\"hidden_topics\": 1");
}

#[test]
fn definitions_are_checked_before_anything_is_changed() {
    let dir = scratch();
    let broker = Broker::start(&dir.path().join("data"), &ACLS);
    let (shell, file) = (Shell { broker }, path(dir.path(), "file"));
    let apply = |topics: &str, option: &str, code: i32, part: &str| {
        fs::write(&file, format!(r#"{{"topics": {{{topics}}}}}"#)).unwrap();
        expect(&shell, &format!("definitions apply {file} {option}"), code, part);
    };
    let good = r#""a": {"partitions": 1, "replicas": 1}"#;
    let typo = r#""b": {"partitions": 1, "replicas": 1, "configs": {"retension.ms": "-1"}}"#;
    let larger = r#""a": {"partitions": 1, "replicas": 3}"#;
    for option in ["--dry-run", "--yes"] {
        apply(&format!("{good}, {typo}"), option, 1, "retension.ms");
        apply(&format!("{good}, {good}"), option, 1, "defined twice");
        apply(larger, option, 1, "--replicas");
    }
    assert_eq!(shell.ok("topic list"), "");
    apply(good, "--yes", 0, "made 1 of");
    apply(larger, "--yes", 0, "a keeps its 1 replica");
    shell.ok("acl add ANONYMOUS describe,describe-configs --cluster --topic b");
    apply(typo, "--dry-run", 0, "not validated");
}

#[test]
fn a_decoded_copy_keeps_the_protobuf_message() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &HTTP) };
    let http = shell.broker.http.unwrap();
    let schema = "syntax = \"proto3\"; package shop; message Paid { int32 n = 1; } \
                  message Refunded { int32 n = 1; map<string, string> tags = 2; \
                  message Whole {} message Part { int32 n = 1; } }";
    let body = json!({ "schemaType": "PROTOBUF", "schema": schema }).to_string();
    assert_eq!(ask(http, "POST /subjects/t-value/versions", "", &body).0, 200);
    let registry = format!("--registry http://{http}");
    let produce = format!("produce t {registry} --value-schema latest --value-message");
    for name in ["Paid", "shop.Refunded", "Refunded.Part"] {
        shell.fed(&format!("{produce} {name}"), "{\"n\": 7}\n");
    }
    let refused = shell.run(&format!("{produce} Lost"), "{}\n");
    assert!(text(&refused.stderr).contains("declares no message Lost"));
    let stored = ["\0", "\x02\x02", "\x04\x02\x02"].map(|at| format!("\0\0\0\0\x01{at}\x08\x07\n"));
    assert_eq!(shell.ok("consume t"), stored.concat());
    let decoded = shell.ok(&format!("consume t --json {registry}"));
    let name = |line| serde_json::from_str::<Value>(line).unwrap()["value"]["message"].clone();
    let names = Value::from_iter(decoded.lines().map(name));
    assert_eq!(names, json!([null, "shop.Refunded", "shop.Refunded.Part"]));
    shell.fed(&format!("produce copy --json {registry}"), &decoded);
    assert_eq!(shell.ok("consume copy"), stored.concat());
}

#[test]
fn a_change_of_acls_does_not_lock_its_author_out_halfway() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &ACLS) };
    shell.ok("acl add ANONYMOUS describe,alter,create --cluster");
    expect(&shell, "acl delete ANONYMOUS alter,create --cluster --yes", 0, "deleted 2 ACLs");
    assert!(!shell.ok("acl list").contains("create"));
    expect(&shell, "acl add ANONYMOUS alter --cluster", 1, "CLUSTER_AUTHORIZATION_FAILED");
}

#[test]
fn a_dry_run_changes_nothing_and_yes_makes_the_change() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    shell.fed("produce t", "a\nb\n");
    shell.fed("user add alice", "secret\n");
    shell.ok("group reset g --topic t --to 1 --yes");
    shell.ok("quota set --user alice producer_byte_rate=1.5MiB");
    expect(&shell, "quota list", 0, "1572864");
    shell.ok("client-metrics set all --metrics *");
    expect(&shell, "topic delete t --dry-run --json", 0, &shell.broker.addr.to_string());
    expect(&shell, "topic delete other --dry-run", 1, "UNKNOWN_TOPIC");
    expect(&shell, "broker config 9 --set log.retention.ms=1d", 1, "there is no node 9");
    for (change, view) in [
        ("group reset g --topic t --to 0", "group describe g"),
        ("group delete g", "group list"),
        ("user delete alice", "user list"),
        ("quota delete --user alice", "quota list"),
        ("client-metrics delete all", "client-metrics list"),
        ("broker config --set log.retention.ms=1d", "broker config"),
        ("topic alter t --set retention.ms=1h --partitions 2", "topic describe t"),
        ("topic trim t --before end", "consume t"),
        ("topic delete t", "topic list"),
    ] {
        let before = shell.ok(view);
        shell.ok(&format!("{change} --dry-run"));
        assert_eq!(shell.ok(view), before, "{change}");
        shell.ok(&format!("{change} --yes"));
        assert_ne!(shell.ok(view), before, "{change}");
    }
}

#[test]
fn a_request_body_is_not_taken_for_a_schema_nor_a_blank_line_for_a_record() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(&dir.path().join("data"), &HTTP) };
    let url = format!("http://{}", shown(&shell.broker));
    let register = |name: &str, schema: &str| {
        let file = path(dir.path(), name);
        fs::write(&file, schema).unwrap();
        sordini(["schema", "register", "t-value", &file, "--registry", &url], "")
    };
    assert!(text(&register("a.json", r#"{"schema": "\"int\""}"#).stderr).contains("request body"));
    assert!(register("A.AVSC", r#""int""#).status.success());
    shell.fed(&format!("produce t --value-schema latest --registry {url}"), "1\n \n2\n\n");
    assert_eq!(shell.ok(&format!("consume t --registry {url}")), "1\n2\n");
}
