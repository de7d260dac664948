//! The audit log, in the nodes' logs and in its topic.

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, path};
use crate::cluster::PROGRAM;
use crate::http;
use crate::nodes::{Layout, together};
use crate::ports::reserve;
use crate::process::{DEADLINE, until};
use crate::shell::{Shell, scratch, sordini, text};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use sordini_client::admin::mirror::{self, MirrorCommand};
use sordini_client::{ClientConfig, Cluster, ErrorCode, Security};
use sordini_wire::message::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use std::fs;
use std::path::Path;
use std::process::Command;

const TOPIC: &str = "__sordini_audit";

/// The program, with its log in a file.
fn logging_to(file: &Path) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", "exec \"$@\" 2> \"$0\""]).arg(file).arg(PROGRAM);
    shell
}

/// The outcome, principal, address, operation, resource and detail of each event, and its count.
fn events(lines: &str) -> Vec<(String, u64)> {
    let all = lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let fields = ["outcome", "principal", "address", "operation", "resource", "detail"];
    let row = |event: Value| {
        let words = fields.map(|field| event[field].as_str().expect(field)).join(" ");
        (words, event["count"].as_u64().expect("a count"))
    };
    all.filter(|event| event["outcome"].is_string()).map(row).collect()
}

#[test]
fn a_secured_cluster_with_a_node_down_reports_each_event_once() {
    let dir = scratch();
    let logins =
        [("admin", "admin", "s3cret-a"), ("eve", "eve", "s3cret-e"), ("bad", "eve", "s3cret")];
    for (file, user, password) in logins {
        let login = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=Plain \
             required username=\"{user}\" password=\"{password}\";\n"
        );
        fs::write(dir.path().join(file), login).unwrap();
    }
    let settings = [
        "listeners=SASL_PLAINTEXT://:0",
        "sasl.enabled.mechanisms=PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=Plain required \
         user_admin=\"s3cret-a\" user_eve=\"s3cret-e\";",
        AUTHORIZER,
        "super.users=User:admin",
        "audit.topic.enable=true",
        "offsets.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
    ];
    let (layout, log) = (Layout::new(3), |id: usize| dir.path().join(format!("{id}.log")));
    let [down, second, third] = together([1, 2, 3], |id| {
        let mut args = vec!["--log", "info", "--log-format", "json"];
        args.extend(["--http", "127.0.0.1:0", "--http-rest"]);
        args.extend(settings.iter().flat_map(|setting| ["--set", setting]));
        let mut command = logging_to(&log(id));
        command.env("SORDINI_COMMAND_CONFIG", path(dir.path(), "admin"));
        layout.start_by(command, id, &dir.path().join(id.to_string()), &args)
    });
    let run = |user: &str, words: &str, input: &str| {
        let (broker, config) = (layout.listen(2), path(dir.path(), user));
        sordini(words.split(' ').chain(["--broker", &broker, "--command-config", &config]), input)
    };
    let ok = |user: &str, words: &str| {
        let out = run(user, words, "");
        assert!(out.status.success(), "{words}: {}", text(&out.stderr));
        text(&out.stdout)
    };
    let read_topic = || text(&run("admin", &format!("consume {TOPIC}"), "").stdout);
    until("the audit topic", || read_topic().contains("created"));
    down.stop();

    ok("admin", "topic create orders --partitions 1 --replicas 2 --config retention.ms=3600000");
    ok("admin", "group reset billing --to 0 --topic orders --execute");
    ok("admin", "group delete billing");
    assert!(!run("eve", "topic delete orders", "").status.success());
    assert!(!run("bad", "topic list", "").status.success());
    let ask = |node: &Broker, login: &str, line: &str, body: &str| {
        let header = format!("Authorization: Basic {}\r\n", STANDARD.encode(login));
        http::ask(node.http.unwrap(), line, &header, body)
    };
    let schema = r#"{"schema":"\"int\""}"#;
    for _ in 0..2 {
        assert_eq!(ask(&third, "admin:s3cret-a", "POST /subjects/s/versions", schema).0, 200);
    }
    assert_eq!(ask(&third, "eve:s3cret-e", "DELETE /subjects/s", "").0, 403);
    let clusters: Value =
        serde_json::from_str(&ask(&third, "admin:s3cret-a", "GET /v3/clusters", "").1).unwrap();
    let id = clusters["data"][0]["cluster_id"].as_str().unwrap();
    let delete = format!("DELETE /v3/clusters/{id}/topics/orders");
    assert_eq!(ask(&third, "admin:s3cret-a", &delete, "").0, 204);
    ok("admin", "acl add eve all --topic *");
    assert!(!run("eve", &format!("topic delete {TOPIC}"), "").status.success());
    assert!(!run("admin", &format!("produce {TOPIC}"), "forged\n").status.success());

    let expected = [
        "accepted User:admin 127.0.0.1 CreateTopics topic:orders created; ",
        "accepted User:admin 127.0.0.1 OffsetCommit group:billing set orders-0=0",
        "accepted User:admin 127.0.0.1 DeleteGroups group:billing deleted",
        "denied User:eve 127.0.0.1 DeleteTopics topic:orders lacks",
        "login-failed User:eve 127.0.0.1 login listener:SASL_PLAINTEXT login as",
        "accepted User:admin 127.0.0.1 POST /subjects/s/versions subject:s registered version 1",
        "denied User:eve 127.0.0.1 DELETE /subjects/s topic:s no ACL",
        "accepted User:admin 127.0.0.1 DeleteTopics topic:orders deleted",
        "accepted User:admin 127.0.0.1 CreateAcls acl:User:eve added allow all on topic \"*\"",
        "denied User:eve 127.0.0.1 DeleteTopics topic:__sordini_audit lacks",
        "denied User:admin 127.0.0.1 Produce topic:__sordini_audit lacks",
    ];
    let counts = |lines: &str| {
        let all = events(lines);
        expected.map(|one| all.iter().filter(|(event, _)| event.starts_with(one)).count())
    };
    until("the events in the topic", || !counts(&read_topic()).contains(&0));
    let logs = [1, 2, 3].map(|id| fs::read_to_string(log(id)).unwrap()).concat();
    for lines in [&logs, &read_topic()] {
        assert_eq!(counts(lines), [1; 11], "{:#?}", events(lines));
        assert!(!lines.contains("s3cret") && !lines.contains("forged"));
        let deletion = lines.lines().find(|l| l.contains("\"deleted\"") && l.contains("orders"));
        assert!(deletion.unwrap().contains(r#""http":"127.0.0.1""#));
    }

    ok("admin", "acl add eve all --cluster");
    let client = |user: &str| {
        let security = Security::read(&dir.path().join(user)).unwrap();
        let config = ClientConfig { security, timeout: DEADLINE, ..Default::default() };
        Cluster::connect(&layout.listen(2).parse().unwrap(), config).unwrap()
    };
    let fence = MirrorCommand::Fence { topics: vec![TOPIC.into()], by: "x".into(), attempt: 1 };
    let refusal = mirror::command(&mut client("eve"), &fence, None).unwrap_err();
    assert!(format!("{refusal:#}").contains("is internal"), "{refusal:#}");
    let partitions = vec![ReassignablePartition { replicas: Some(vec![2]), ..Default::default() }];
    let topics = vec![ReassignableTopic { name: TOPIC.into(), partitions, ..Default::default() }];
    let shrink = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    for (user, code) in [("eve", ErrorCode::TOPIC_AUTHORIZATION_FAILED), ("admin", ErrorCode::NONE)]
    {
        let response = client(user).call_controller(&shrink).unwrap();
        assert_eq!(response.responses[0].partitions[0].error_code, code.0, "{user}");
    }
    drop(second);
}

#[test]
fn repeated_failures_are_counted_and_text_of_users_stays_text() {
    let dir = scratch();
    let (log, data) = (dir.path().join("log"), dir.path().join("data"));
    let mut command = logging_to(&log);
    command.env("SORDINI_HTTP_TOKEN", "s3cret");
    let args = ["--log", "info", "--http", "127.0.0.1:0", "--topic", "t"];
    let shell = Shell { broker: Broker::start_by(command, &reserve().to_string(), &data, &args) };
    for _ in 0..50 {
        let wrong = "Authorization: Bearer s3cret-guess\r\n";
        assert_eq!(http::ask(shell.broker.http.unwrap(), "GET /subjects", wrong, "").0, 401);
    }
    let (group, broker) = ("g\n\u{1b}[2J\" outcome=\"denied", shell.broker.addr.to_string());
    let reset = ["group", "reset", group, "--to", "0", "--topic", "t", "--execute"];
    assert!(sordini(reset.into_iter().chain(["--broker", &broker]), "").status.success());
    shell.broker.stop();

    let log = fs::read_to_string(log).unwrap();
    let failed = log.lines().filter(|line| line.contains(r#"outcome="login-failed""#));
    let count = |line: &str| line.split(" count=").nth(1)?.split(' ').next()?.parse::<u32>().ok();
    let counts: Vec<u32> = failed.filter_map(count).collect();
    assert!(counts.len() < 5 && counts.iter().sum::<u32>() == 50, "{log}");
    assert!(log.contains(r#"resource="group:g\n\u{1b}[2J\" outcome=\"denied""#), "{log}");
    assert!(!log.contains("s3cret") && !log.contains('\u{1b}'), "{log}");
}

#[test]
fn the_defaults_of_the_brokers_neither_block_nor_erase_the_topic() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &["--set", "audit.topic.enable=true"]) };
    until("the audit topic", || shell.ok("topic list").contains(TOPIC));
    shell.ok("broker config --set message.max.bytes=100 --set log.retention.bytes=1");
    let shown = shell.ok(&format!("topic describe {TOPIC} --all --json"));
    let shown: Value = serde_json::from_str(&shown).unwrap();
    assert_eq!(shown["configs"]["retention.bytes"], "-1");
    shell.ok("topic create later");
    until("the event", || shell.ok(&format!("consume {TOPIC}")).contains("topic:later"));
}

#[test]
fn events_say_what_each_command_did_and_permitted_work_is_not_denied() {
    let dir = scratch();
    for user in ["admin", "app"] {
        let login = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=Plain \
             required username=\"{user}\" password=\"s3cret\";\n"
        );
        fs::write(dir.path().join(user), login).unwrap();
    }
    let settings = [
        "listeners=SASL_PLAINTEXT://:0",
        "sasl.enabled.mechanisms=PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=Plain required \
         user_admin=\"s3cret\" user_app=\"s3cret\";",
        AUTHORIZER,
        "super.users=User:admin",
        "offsets.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
    ];
    let (layout, log) = (Layout::new(3), |id: usize| dir.path().join(format!("{id}.log")));
    let nodes = together([1, 2, 3], |id| {
        let mut args = vec!["--log", "info", "--log-format", "json"];
        args.extend(["--http", "127.0.0.1:0", "--http-rest"]);
        args.extend(settings.iter().flat_map(|setting| ["--set", setting]));
        let mut command = logging_to(&log(id));
        command.env("SORDINI_COMMAND_CONFIG", path(dir.path(), "admin"));
        command.env("SORDINI_HTTP_TOKEN", "s3cret");
        layout.start_by(command, id, &dir.path().join(id.to_string()), &args)
    });
    let run = |user: &str, words: &str| {
        let (broker, config) = (layout.listen(2), path(dir.path(), user));
        sordini(words.split(' ').chain(["--broker", &broker, "--command-config", &config]), "x\n")
    };
    let ok = |user: &str, words: &str| {
        let out = run(user, words);
        assert!(out.status.success(), "{words}: {}", text(&out.stderr));
    };
    for (n, node) in nodes.iter().enumerate() {
        ok("admin", &format!("topic create t{n}"));
        let token = "Authorization: Bearer s3cret\r\n";
        let ask = |line: &str| http::ask(node.http.unwrap(), line, token, "");
        let clusters: Value = serde_json::from_str(&ask("GET /v3/clusters").1).unwrap();
        let id = clusters["data"][0]["cluster_id"].as_str().unwrap();
        assert_eq!(ask(&format!("DELETE /v3/clusters/{id}/topics/t{n}")).0, 204);
    }
    ok("admin", "topic create t --partitions 1");
    ok("admin", "acl add app read --topic t --group g");
    ok("admin", "acl add app write --topic t");
    ["produce t", "consume t --group g", "group list"].iter().for_each(|words| ok("app", words));
    ok("admin", "definitions export");
    ok("admin", &format!("backup {}", path(dir.path(), "backup")));

    let client = |user: &str| {
        let security = Security::read(&dir.path().join(user)).unwrap();
        let config = ClientConfig { security, timeout: DEADLINE, ..Default::default() };
        Cluster::connect(&layout.listen(2).parse().unwrap(), config).unwrap()
    };
    let (name, source) = (|| "old".to_owned(), reserve().to_string());
    for command in [
        MirrorCommand::Create {
            name: name(),
            source,
            throttle_bytes: 0,
            without: Default::default(),
        },
        MirrorCommand::Pause { name: name(), patterns: Vec::new() },
        MirrorCommand::Update { name: name(), source: None, throttle_bytes: Some(7) },
    ] {
        client("admin").with_retries(DEADLINE, |c| mirror::command(c, &command, None)).unwrap();
    }
    mirror::command(&mut client("app"), &MirrorCommand::Delete { name: name() }, None).unwrap_err();

    let expected = [
        "accepted Program:sordini 127.0.0.1 DeleteTopics topic:t0 deleted",
        "accepted Program:sordini 127.0.0.1 DeleteTopics topic:t1 deleted",
        "accepted Program:sordini 127.0.0.1 DeleteTopics topic:t2 deleted",
        "accepted User:admin 127.0.0.1 DescribeCluster cluster:definitions exported",
        "accepted User:admin 127.0.0.1 Fetch cluster:backup exported the metadata, with password",
        "accepted User:admin 127.0.0.1 CreateMirror mirror:old created; source=",
        "accepted User:admin 127.0.0.1 PauseMirror mirror:old paused",
        "accepted User:admin 127.0.0.1 UpdateMirror mirror:old throttle=7",
        "denied User:app 127.0.0.1 DeleteMirror mirror:old lacks the permission to alter",
    ];
    let all = || events(&[1, 2, 3].map(|id| fs::read_to_string(log(id)).unwrap()).concat());
    for one in expected {
        until(one, || all().iter().any(|(event, _)| event.starts_with(one)));
    }
    let denied = Vec::from_iter(all().into_iter().filter(|(event, _)| event.starts_with("denied")));
    assert_eq!(denied.len(), 1, "{denied:#?}");
}
