//! `sordini consume --share` and `sordini group`.

use super::library::filled;
use super::{configure, connect, join, settle, streams_member, take};
use crate::members::{Member, described, lines};
use crate::process::{DEADLINE, spawn, until};
use crate::shell::scratch;
use serde_json::{Value, json};
use sordini_client::producer::Transaction;
use sordini_client::{Acknowledgement, Producer, ProducerConfig, Record};
use std::io::Read;
use std::process::Command;
use std::time::{Duration, Instant};

#[test]
fn a_share_group_is_consumed_shown_reset_and_deleted() {
    let dir = scratch();
    let shell = filled(dir.path());
    assert_eq!(shell.ok("consume jobs --share workers"), "", "it starts at the end");
    let plan = shell.ok("group reset workers --to beginning --execute");
    assert!(plan.contains("jobs   0          10          0"), "{plan}");
    assert_eq!(shell.ok("consume jobs --share workers --count 3"), lines(0..3));
    assert_eq!(shell.ok("consume jobs --share workers -n 1 --format %o:%v;"), "3:3;");
    let record: Value =
        serde_json::from_str(&shell.ok("consume jobs --share workers -n 1 --json")).unwrap();
    assert_eq!((&record["offset"], &record["value"]), (&json!(4), &json!("4")));

    let mut consumer = join(connect(shell.broker.addr), "workers");
    let held = take(&mut consumer, 3);
    assert_eq!(held[0].delivery_count, 1, "--count acquires no more than it prints");
    settle(&mut consumer, &held[..1], Acknowledgement::Release);
    let expected = json!([{
        "topic": "jobs", "partition": 0, "start": 5, "end": 10, "lag": 5,
        "in_flight": 2, "redelivering": 1, "members": [consumer.member_id()],
    }]);
    assert_eq!(described(&shell, "workers")["partitions"], expected);
    assert!(shell.ok("group list").contains("workers  Stable  share"));
    let shown = shell.ok("group describe");
    assert!(shown.contains("jobs   0          5      10   5    2          1"), "{shown}");
    assert!(shell.refused("group reset workers --to 0 --execute").contains("in use by 1 member"));
    assert!(shell.refused("group delete workers").contains("NON_EMPTY_GROUP"));
    assert_eq!(shell.ok("consume jobs --share workers"), "5\n8\n9\n", "the rest is locked");
    consumer.close().unwrap();

    shell.ok("group reset workers --shift -4 --execute");
    assert_eq!(shell.ok("consume jobs --share workers"), lines(2..10));
    // A marker at the end must not keep the command waiting.
    let mut cluster = connect(shell.broker.addr);
    let begin = |cluster: &mut _| Transaction::begin(cluster, "t", DEADLINE);
    let transaction = cluster.with_retries(DEADLINE, begin).unwrap();
    let config = ProducerConfig { transaction: Some(transaction.clone()), ..Default::default() };
    Producer::new(&mut cluster, "jobs", config)
        .unwrap()
        .send_batch(0, [Record::new(b"t")])
        .unwrap();
    transaction.commit(&mut cluster).unwrap();
    until("the marker", || described(&shell, "workers")["partitions"][0]["end"] == 12);
    assert_eq!(shell.ok("consume jobs --share workers"), "t\n");
    assert_eq!(shell.ok("group delete workers"), "deleted group workers\n");
    assert!(shell.refused("group describe workers").contains("GROUP_ID_NOT_FOUND"));
}

#[test]
fn options_that_the_group_decides_are_refused() {
    let dir = scratch();
    let shell = filled(dir.path());
    for (options, remedy) in [
        ("--group g", "--share, which names the group"),
        ("--partition 0", "the group assigns the partitions"),
        ("--from-beginning", "sordini group reset workers --share"),
        ("-X auto.offset.reset=earliest", "sordini group reset workers --share"),
        ("--committed", "share.isolation.level"),
        ("-X isolation.level=read_uncommitted", "share.isolation.level"),
    ] {
        let error = shell.refused(&format!("consume jobs --share workers {options}"));
        assert!(error.contains(remedy), "{options}: {error}");
    }
    shell.ok("group reset billing --topic jobs --to 0 --execute");
    let error = shell.refused("group reset billing --share --to 0");
    assert!(error.contains("not a share group; remove --share"), "{error}");
}

#[test]
fn only_written_records_are_accepted_and_the_others_stay_locked() {
    let dir = scratch();
    let shell = filled(&dir.path().join("data"));
    shell.ok("group reset workers --share --topic jobs --to end --execute");
    configure(
        &mut connect(shell.broker.addr),
        "workers",
        &[("share.record.lock.duration.ms", "6000")],
    );
    // Far more than a pipe holds.
    shell.fed("produce jobs", &format!("{}\n", "x".repeat(9999)).repeat(300));
    let mut command = Command::new(env!("CARGO_BIN_EXE_sordini"));
    let broker = shell.broker.addr.to_string();
    let mut child = spawn(command.args(["consume", "jobs", "--share", "workers", "-b", &broker]));
    let partition = || described(&shell, "workers")["partitions"][0].clone();
    until("accepted records", || partition()["start"].as_i64() > Some(10));
    let since = Instant::now();
    until("the first locks to be over", || since.elapsed() > Duration::from_secs(7));
    let blocked = partition();
    assert!(blocked["in_flight"].as_i64() > Some(0) && blocked["redelivering"] == 0, "{blocked}");
    child.kill().unwrap();
    child.wait().unwrap();
    let mut written = String::new();
    child.stdout.take().unwrap().read_to_string(&mut written).unwrap();
    let accepted = partition()["start"].as_i64().unwrap() as usize - 10;
    assert!(accepted <= written.matches('\n').count(), "{accepted}");
    until("released records", || partition()["in_flight"] == 0);
    assert_eq!(shell.ok("consume jobs --share workers").lines().count(), 300 - accepted);

    let mut member =
        Member::begin(&shell, "consume jobs --share workers -f", dir.path().join("out"));
    shell.fed("produce jobs", &lines(0..3));
    until("new records", || member.printed() == [0, 1, 2]);
    member.interrupt();
    assert_eq!(partition()["lag"], 0);
}

#[test]
fn a_streams_group_is_shown_reset_and_deleted() {
    let dir = scratch();
    let shell = filled(dir.path());
    let mut cluster = connect(shell.broker.addr);
    let mut heartbeat = streams_member(&mut cluster);
    assert!(shell.ok("group list").contains("app    Stable  streams"));
    let app = described(&shell, "app");
    assert_eq!(app["topology"]["subtopologies"][0]["changelogs"], json!(["app-counts-changelog"]));
    assert_eq!(
        app["members"][0]["tasks"]["active"],
        json!([{ "subtopology": "0", "partition": 0 }])
    );
    assert_eq!(app["partitions"][0]["member"], "m");
    let shown = shell.ok("group describe");
    assert!(shown.contains("0            jobs") && shown.contains("p        0:0"), "{shown}");
    assert!(shell.refused("group reset app --topic jobs --to 4 --execute").contains("in use"));

    heartbeat.member_epoch = -1;
    assert_eq!(cluster.call(&heartbeat).unwrap().error_code, 0);
    shell.ok("group reset app --topic jobs --to 4 --execute");
    let app = described(&shell, "app");
    assert_eq!((&app["type"], &app["partitions"][0]["lag"]), (&json!("streams"), &json!(6)));
    assert_eq!(shell.ok("group delete app"), "deleted group app\n");
}

#[test]
fn a_group_is_configured_before_it_exists() {
    let dir = scratch();
    let shell = filled(dir.path());
    let key = "share.auto.offset.reset";
    let shown = || serde_json::from_str::<Value>(&shell.ok("group config workers --json")).unwrap();
    assert!(shell.refused(&format!("group config workers --set {key}=first")).contains("earliest"));
    shell.ok(&format!("group config workers --set {key}=earliest"));
    assert_eq!(shown()[key], json!({ "value": "earliest", "source": "group" }));
    assert_eq!(shell.ok("consume jobs --share workers"), lines(0..10));
    shell.ok(&format!("group config workers --unset {key}"));
    assert_eq!(shown()[key], json!({ "value": "latest", "source": "broker" }));
}
