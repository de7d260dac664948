//! Mirrors between real brokers: copying, failures, the cut-over, and what is built on copies.

mod changes;
mod clients;
mod groups;
mod reports;
mod reverse;
mod secured;
mod sources;
mod verifying;

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, path};
use crate::cluster::PROGRAM;
use crate::http::{ask, ask_as};
use crate::metrics::{HTTP, page, shown};
use crate::process::{DEADLINE, spawn, until};
use crate::shell::{Shell, scratch, sordini, text};
use serde_json::{Value, json};
use sordini_client::producer::Transaction;
use sordini_client::{ClientConfig, Cluster, Producer, ProducerConfig, Record};
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const SMALL: [&str; 6] = [
    "--set",
    "group.initial.rebalance.delay.ms=0",
    "--set",
    "offsets.topic.num.partitions=2",
    "--set",
    "transaction.state.log.num.partitions=1",
];

fn broker(dir: &Path, name: &str, more: &[&str]) -> Shell {
    Shell { broker: Broker::start(&dir.join(name), &[&SMALL, more].concat()) }
}

/// Lines of `produce --json`, each with a key, a header and its own time.
fn lines(numbers: Range<i64>) -> String {
    let line = |n: i64| {
        let headers = [["h".to_owned(), n.to_string()]];
        let (key, value) = (n.to_string(), format!("v{n}"));
        let time = sordini_client::time::now_ms() - 1000 * n;
        format!(
            "{}\n",
            json!({ "key": key, "value": value, "headers": headers, "timestamp": time })
        )
    };
    numbers.map(line).collect()
}

/// The records that `consume --json` has printed, by partition and offset.
fn parsed(output: &str) -> Vec<Value> {
    let all = output.lines().map(|line| serde_json::from_str(line).expect("JSON"));
    let mut all: Vec<Value> = all.collect();
    all.sort_by_key(|record| (record["partition"].as_i64(), record["offset"].as_i64()));
    all
}

impl Shell {
    fn put(&self, topic: &str, numbers: Range<i64>) {
        self.fed(&format!("produce {topic} --json --timeout 60"), &lines(numbers));
    }

    fn records(&self, topic: &str) -> Vec<Value> {
        parsed(&self.ok(&format!("consume {topic} --json --committed")))
    }

    /// What a command says that exits with 3.
    #[track_caller]
    fn lacking(&self, words: &str) -> String {
        let out = self.run(words, "");
        let said = text(&out.stdout) + &text(&out.stderr);
        assert_eq!(out.status.code(), Some(3), "{said}");
        said
    }

    fn mirrors(&self) -> Value {
        serde_json::from_str(&self.ok("mirror describe --json")).expect("JSON")
    }

    /// The status of a topic of the first mirror.
    fn mirrored(&self, topic: &str) -> Value {
        let topics = self.mirrors()["mirrors"][0]["topics"].clone();
        let mut topics = topics.as_array().into_iter().flatten();
        topics.find(|one| one["topic"] == topic).cloned().unwrap_or_default()
    }

    fn mirror(&self, source: &Shell) {
        self.ok(&format!("mirror create old --source {}", source.broker.addr));
        self.ok("mirror start old --wait");
    }

    #[track_caller]
    fn await_copy(&self, source: &Shell, topic: &str) {
        let expected = source.records(topic);
        until("the copy", || self.records(topic) == expected);
    }

    fn offset_of(&self, group: &str) -> i64 {
        let json: Value = serde_json::from_str(&self.ok(&format!("group describe {group} --json")))
            .expect("JSON");
        let partitions = json[0]["partitions"].as_array().expect("an array").iter();
        partitions.filter_map(|partition| partition["committed"].as_i64()).sum()
    }

    /// Writes a record to partition 0 in a transaction that stays open.
    fn open_transaction(&self, topic: &str) -> (Cluster, Transaction) {
        let brokers = self.broker.addr.to_string().parse().expect("an address");
        let mut cluster = Cluster::connect(&brokers, ClientConfig::default()).expect("it connects");
        let begin =
            |cluster: &mut Cluster| Transaction::begin(cluster, "t", Duration::from_secs(900));
        let transaction = cluster.with_retries(DEADLINE, begin).expect("it begins");
        let config =
            ProducerConfig { transaction: Some(transaction.clone()), ..Default::default() };
        let mut producer = Producer::new(&mut cluster, topic, config).expect("a producer");
        producer.send(Record::new(b"open").with_partition(0)).expect("sent");
        producer.close().expect("stored");
        (cluster, transaction)
    }

    /// Waits until a partition 0 has the record of that transaction.
    fn await_open(&self, topic: &str) {
        let consume = format!("consume {topic}");
        until("the open record", || self.ok(&consume).contains("open"));
    }
}

/// A source with ten records in two partitions of `orders`, and its mirror `old`.
fn pair(dir: &Path, [of_old, of_new]: [&[&str]; 2]) -> (Shell, Shell) {
    let (old, new) = (broker(dir, "old", of_old), broker(dir, "new", of_new));
    old.ok("topic create orders --partitions 2");
    old.put("orders", 0..10);
    new.mirror(&old);
    (old, new)
}

#[track_caller]
fn has(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "no {part:?} in {text}"));
}

#[test]
fn an_overtaking_or_recreated_source_fails_the_partition_and_keeps_the_copy() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &HTTP]);
    old.put("clicks", 0..5);
    has(&new.ok("mirror start old clicks --wait"), &["1 topic (clicks)"]);
    has(&text(&new.run("mirror start old 'order'", "").stderr), &["no topic that matches"]);
    new.ok("mirror pause old clicks");
    has(&new.refused("mirror stop old clicks --yes"), &["clicks is paused"]);
    old.put("clicks", 5..9);
    old.ok("topic trim clicks --before 7 --execute");
    new.ok("mirror resume old");
    let copied = new.records("orders");
    old.ok("topic delete orders");
    old.put("orders", 0..30);
    let cause = |topic| new.mirrored(topic)["failures"][0]["cause"].clone();
    until("the failures", || cause("clicks") == "overtaken" && cause("orders") == "recreated");
    has(
        &new.ok("mirror describe old"),
        &["clicks-0 has failed", "resume old clicks --skip", "another ID"],
    );
    has(&page(&new.broker), &["sordini_mirror_topics{mirror=\"old\",state=\"failed\"} 2"]);
    has(&new.refused("mirror start old --wait"), &["incomplete: clicks-0 has failed"]);
    has(&new.refused("mirror delete old"), &["still read-only copies"]);
    assert_eq!((new.records("orders"), new.records("clicks").len()), (copied, 5));
    let remedies = |topic| new.mirrored(topic)["failures"][0]["remedies"].clone();
    assert_eq!(
        remedies("orders"),
        json!([
            { "action": "keep_copy", "command": "mirror stop old orders" },
            { "action": "copy_again", "command": "topic delete orders" },
        ])
    );
    new.ok(&format!("{} --skip", remedies("clicks")[0]["command"].as_str().expect("a command")));
    until("the skip", || {
        parsed(&text(&new.run("consume clicks --json", "").stdout)) == old.records("clicks")
    });
}

#[test]
fn a_copy_takes_only_local_changes_and_its_mirror_needs_acls() {
    let dir = scratch();
    let open = ["--set", AUTHORIZER, "--set", "allow.everyone.if.no.acl.found=true"];
    let (_old, new) = pair(dir.path(), [&[], &open]);
    has(&new.refused("topic trim orders --before end --execute"), &["POLICY_VIOLATION"]);
    for change in ["--partitions 3", "--set retention.ms=1"] {
        has(&new.refused(&format!("topic alter orders {change}")), &["read-only copy"]);
    }
    new.ok("topic alter orders --set min.insync.replicas=1");
    assert_eq!(new.records("orders").len(), 10);

    new.ok("mirror start old mistyped");
    for pattern in ["mistyped", ".*"] {
        new.ok(&format!("mirror update old --remove-pattern {pattern}"));
    }
    has(&new.refused("mirror update old --remove-pattern .*"), &["has no pattern"]);
    assert_eq!(new.mirrors()["mirrors"][0]["patterns"], json!([]));
    assert_eq!(new.mirrored("orders")["state"], "mirroring");

    // A resource's first ACL locks out everything else.
    new.ok("acl add alice read --topic orders");
    new.ok("acl add ANONYMOUS describe --cluster");
    let shown = new.ok("mirror describe");
    assert!(shown.contains("<hidden>") && !shown.contains("orders"), "{shown}");
    for command in ["pause old", "stop old --force --yes", "delete old", "unfence orders"] {
        has(&new.refused(&format!("mirror {command}")), &["CLUSTER_AUTHORIZATION_FAILED"]);
    }
}

#[test]
fn the_error_of_a_cut_over_names_no_hidden_topic() {
    let dir = scratch();
    let open = ["--set", AUTHORIZER, "--set", "allow.everyone.if.no.acl.found=true"];
    let (old, new) = pair(dir.path(), [&[], &open]);
    let _open = old.open_transaction("orders");
    new.await_open("orders");
    until("an error that names the topic", || {
        new.refused("mirror stop old --yes --timeout 1s");
        let shown = new.ok("mirror describe");
        shown.lines().any(|line| line.contains("was undone") && line.contains("orders"))
    });

    new.ok("acl add alice read --topic orders");
    let shown = new.mirrors().to_string() + &new.ok("mirror describe");
    assert!(shown.contains("needs Describe") && !shown.contains("orders"), "{shown}");
}

#[test]
fn a_group_that_moves_at_once_continues_at_its_last_commit() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[]]);
    let before = old.ok("consume orders --group g --count 4");
    let all = before + &new.ok("consume orders --group g");
    let mut all = Vec::from_iter(all.lines());
    all.sort_unstable();
    assert_eq!(all, Vec::from_iter((0..10).map(|n| format!("v{n}"))));
}

#[test]
fn a_stop_does_not_claim_offsets_that_the_source_has_denied() {
    let dir = scratch();
    let open = ["--set", AUTHORIZER, "--set", "allow.everyone.if.no.acl.found=true"];
    let (old, new) = pair(dir.path(), [&open, &[]]);
    old.ok("group reset secret --topic orders --to 1 --execute");
    old.ok("acl add alice read --group secret");
    let out = new.run("mirror stop old --yes", "");
    assert_eq!(out.status.code(), Some(3), "{}", text(&out.stderr));
    has(&text(&out.stderr), &["1 group (secret) are not copied"]);
    new.ok("mirror stop old --ignore-group sec.*");
}

#[test]
fn a_stop_that_cannot_finish_is_undone_and_a_killed_one_is_followed() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[]]);
    let (mut cluster, transaction) = old.open_transaction("orders");
    new.await_open("orders");
    assert!(!new.ok("transaction find-hanging --json").contains("orders"));
    has(&new.refused("mirror stop old"), &["add --yes"]);
    has(&new.ok("mirror stop old --dry-run"), &["it becomes read-only", "nothing was changed"]);
    // On a slow machine, the same timeout can end the command before the cut-over has begun.
    let mut said = String::new();
    until("an undone stop", || {
        said = new.refused("mirror stop old --yes --timeout 1s");
        said.contains("was undone")
    });
    has(&said, &["open transaction", "left no fence"]);
    old.put("orders", 10..12);

    let stop = format!("mirror stop old --yes --timeout 600 -b {}", new.broker.addr);
    let mut killed = spawn(Command::new(PROGRAM).args(stop.split(' ')));
    until("the cut-over", || new.mirrored("orders")["state"] == "stopping");
    killed.kill().and_then(|()| killed.wait()).expect("it is killed");
    let mut again = spawn(Command::new(PROGRAM).args(stop.split(' ')));
    let mut stdout = std::io::BufReader::new(again.stdout.take().expect("piped"));
    std::io::BufRead::read_line(&mut stdout, &mut said).expect("a line");
    has(&said, &["is under way"]);
    transaction.commit(&mut cluster).expect("it commits");
    assert!(again.wait().expect("it ends").success());
    has(&new.ok("mirror stop old"), &["done already", "writes paused for"]);
    assert_eq!((new.records("orders").len(), new.records("orders")), (13, old.records("orders")));
    has(&old.ok("mirror unfence orders"), &["lifted the fence"]);
    old.put("orders", 12..13);
    has(&new.ok("mirror delete old"), &["kept 1 topic (orders)"]);
}

#[test]
fn the_registry_and_the_proxy_serve_copies_and_say_why_they_take_no_writes() {
    let dir = scratch();
    let http = [&HTTP[..], &["--http-rest"]].concat();
    let (old, new) = (broker(dir.path(), "old", &http), broker(dir.path(), "new", &http));
    let get = |path: &str| ask(shown(&new.broker), &format!("GET {path}"), "", "");
    let register = |shell: &Shell, subject: &str, kind: &str| {
        let body = json!({ "schema": format!("\"{kind}\"") }).to_string();
        ask(shown(&shell.broker), &format!("POST /subjects/{subject}/versions"), "", &body)
    };
    assert_eq!(register(&old, "a", "int").0, 200);
    old.put("orders", 0..3);
    // Reading creates no topic that would block the copy.
    assert_eq!(get("/subjects"), (200, "[]".into()));
    new.mirror(&old);
    until("the schema", || get("/schemas/ids/1").1.contains("int"));
    assert_eq!(register(&new, "a", "int"), register(&old, "a", "int"));
    has(&register(&new, "b", "long").1, &["42205", "sordini mirror stop old _schemas"]);
    let kind = "Content-Type: application/vnd.kafka.json.v2+json\r\n";
    let post =
        || ask_as(shown(&new.broker), "POST /topics/orders", kind, r#"{"records":[{"value":1}]}"#);
    for said in [post().1, post().1, text(&new.run("produce orders", "x\n").stderr)] {
        has(&said, &["read-only copy"]);
        assert!(!said.contains("min.insync.replicas"), "{said}");
    }
    let view: Value = serde_json::from_str(&get("/console/mirrors?filter=ord").1).expect("JSON");
    assert_eq!((&view["mirrors"][0]["topics"], &view["paging"]["total"]), (&json!(2), &json!(1)));
    assert_eq!(
        (&view["topics"][0]["state"], &view["topics"][0]["copied"]),
        (&json!("mirroring"), &json!("3"))
    );
    let metrics = page(&new.broker);
    has(&metrics, &["sordini_mirror_source_up{mirror=\"old\"} 1", "sordini_mirror_bytes_total{"]);
    assert!(!metrics.contains("sordini_mirror_bytes_total{mirror=\"old\"} 0"));

    new.ok("mirror stop old --yes");
    has(&register(&new, "b", "long").1, &["\"id\":2"]);
    has(&post().1, &["\"offset\":3"]);
    has(&page(&old.broker), &["sordini_fenced_topics 2"]);
}

#[test]
fn a_backup_of_copies_with_transactions_is_incomplete() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[]]);
    let (mut cluster, transaction) = old.open_transaction("orders");
    transaction.commit(&mut cluster).expect("it commits");
    until("the commit is copied", || new.records("orders").len() == 11);
    let (data, address) = (path(dir.path(), "new"), new.broker.addr.to_string());
    for (name, from) in [("files", ["--data", &data]), ("network", ["--broker", &address])] {
        let backup = path(dir.path(), name);
        // A repetition copies nothing, and is no more complete.
        for (option, code) in [(None, 3), (None, 3), (Some("--allow-torn"), 0)] {
            let out = sordini(["backup", &backup].into_iter().chain(from).chain(option), "");
            assert_eq!(out.status.code(), Some(code), "{name}: {}", text(&out.stderr));
        }
    }
}

#[test]
fn a_restore_drops_the_mirror_and_aborts_its_open_transactions() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[]]);
    let _open = old.open_transaction("orders");
    new.await_open("orders");
    let (data, address) = (path(dir.path(), "new"), new.broker.addr.to_string());
    for (name, from) in [("files", ["--data", &data]), ("network", ["--broker", &address])] {
        let (backup, restored) =
            (path(dir.path(), &format!("{name}.backup")), path(dir.path(), name));
        let out = sordini(["backup", &backup].into_iter().chain(from), "");
        assert!(out.status.success(), "{}", text(&out.stderr));
        let out = sordini(["restore", &backup, "--data", &restored], "");
        has(
            &(text(&out.stdout) + &text(&out.stderr)),
            &["mirrors are not restored: old", "orders", "may be torn"],
        );
        let restored = broker(dir.path(), name, &[]);
        assert_eq!(restored.mirrors()["mirrors"], json!([]));
        // The producer is idempotent, so it must get an ID below those of copies.
        let (mut cluster, transaction) = restored.open_transaction("orders");
        assert!(transaction.producer_id < 1 << 62);
        transaction.commit(&mut cluster).expect("it commits");
        until("the abort", || restored.records("orders").len() == 11);
    }
}
