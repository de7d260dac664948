//! A test broker's report on real clients, and its timeline in Chromium.

use crate::clients::{installed, python};
use crate::process::DEADLINE;
use crate::shell::{root, text};
use crate::tester::Tester;
use crate::wire::Wire;
use serde_json::{Value, json};
use sordini_broker::testing::{BugKind, Finding, Report};
use sordini_broker::{Builder, parse_topic};
use sordini_wire::message::fetch::{FetchRequest, FetchResponse};
use sordini_wire::message::offset_commit::*;
use std::process::Command;

/// A JVM that starts quickly.
const JAVA: [&str; 4] = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp"];

fn succeed(command: &mut Command) {
    let out = command.output().expect("it starts");
    assert!(out.status.success(), "{}{}", text(&out.stdout), text(&out.stderr));
}

/// Runs a step of a client's program against three nodes.
fn report_on(client: &str, step: &str, faults: &[Value]) -> Report {
    let builder = Builder::ephemeral().topic(parse_topic("orders:3:3").unwrap());
    let broker = builder.start_cluster_in_memory(3, 0).unwrap();
    for fault in faults {
        broker.faults().inject(serde_json::from_value(fault.clone()).unwrap()).unwrap();
    }
    let mut command = Command::new("timeout");
    command.arg("120").current_dir(root().join("tests/clients"));
    match client {
        "java" => command.args(JAVA).arg(installed("java").join("*")).arg("Report.java"),
        _ => command.arg(python()).arg("report.py"),
    };
    succeed(command.args([client, &broker.bootstrap_servers(), step]));
    broker.report()
}

fn check(client: &str) {
    let report = report_on(client, "clean", &[]);
    assert!(report.is_clean() && report.incomplete.is_empty(), "{report}");
    assert!(report.bugs.is_empty(), "{report}");

    let lost = json!({ "match": { "api": "Produce", "records": true }, "when": "after",
                       "do": "disconnect", "total": 1 });
    let rejected = json!({ "match": { "api": "OffsetCommit" }, "total": 1,
                           "do": { "error": "OFFSET_METADATA_TOO_LARGE" } });
    let report = report_on(client, "faulty", &[lost, rejected]);
    let found = |findings: &[Finding]| -> Value {
        findings.iter().map(|one| json!([one.reason, one.group, one.offsets])).collect()
    };
    assert_eq!(found(&report.stored_twice), json!([["retry", null, [[1, 1]]]]), "{report}");
    let bugs: Vec<_> = report.bugs.iter().map(|bug| bug.kind).collect();
    assert_eq!(bugs, [BugKind::NoIdempotence], "{report}");
    let twice = json!([["processed", "billing", [[0, 1]]]]);
    assert_eq!(found(&report.delivered_twice), twice, "{report}");
    assert_eq!(report.rejected_commits[0].reason, Some("OFFSET_METADATA_TOO_LARGE"), "{report}");
    assert!(report.never_stored.is_empty() && report.committed_undelivered.is_empty(), "{report}");
}

#[test]
fn confluent_kafka_has_findings_only_under_faults() {
    check("confluent-classic");
    check("confluent-consumer");
}

#[test]
fn kafka_python_has_findings_only_under_faults() {
    check("kafka-python");
}

#[test]
fn the_java_client_has_findings_only_under_faults() {
    check("java");
}

#[test]
fn the_timeline_opens_with_a_token_and_text_of_users_stays_text() {
    let tester = Tester::start(&["--token", "secret"]);
    let post = |path: &str, body: Value| {
        let (path, token) =
            (format!("/v1/brokers/main/{path}"), "Authorization: Bearer secret\r\n");
        let (status, response) = tester.http("POST", &path, token, &body.to_string());
        assert!(status < 300, "{response}");
    };
    let group = "</script><!--<img src=x onerror=alert(1)>/*DATA*/";
    let error = json!({ "error": "UNKNOWN_MEMBER_ID" });
    post("faults", json!({ "match": { "api": "OffsetCommit" }, "do": error }));
    let mut wire = Wire::connect(tester.main, DEADLINE).unwrap();
    for _ in 0..3 {
        wire.ask::<_, FetchResponse>(&FetchRequest::default(), 12).unwrap();
    }
    let (name, partitions) = ("orders".into(), vec![Default::default()]);
    let topics = vec![OffsetCommitRequestTopic { name, partitions, ..Default::default() }];
    let request = OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
    wire.ask::<_, OffsetCommitResponse>(&request, 8).unwrap();
    post("actions", json!({ "do": "disk" }));

    let mut node = Command::new("node");
    node.env("NODE_PATH", installed("node/node_modules"));
    let url = format!("http://{}/v1/brokers/main/timeline", tester.http);
    succeed(node.arg(root().join("tests/clients/timeline.js")).args([&url, "secret", group]));
}
