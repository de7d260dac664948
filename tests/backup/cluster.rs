//! The backup of a cluster, and a new cluster from the last directory that is left of one.

use super::losses::{connect, transfer};
use super::{OnDrop, check, ok, run};
use crate::broker::Broker;
use crate::certificates::AUTHORIZER;
use crate::cluster::{PROGRAM, client};
use crate::nodes::{Layout, together};
use crate::process::{DEADLINE, signal, until};
use crate::shell::{Shell, scratch, sordini, text};
use crate::wire::Wire;
use sordini_client::Cluster;
use sordini_core::api::fetch::backup::{self, Coordinator};
use sordini_wire::message::alter_client_quotas::*;
use sordini_wire::message::describe_client_quotas::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse,
};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

/// The addresses of three nodes.
struct Trio {
    layout: Layout,
    brokers: String,
}

impl Trio {
    fn new() -> Trio {
        let layout = Layout::new(3);
        Trio { brokers: layout.brokers(), layout }
    }

    /// Starts these nodes together, on the directories that are named after them.
    fn start<const N: usize>(&self, dir: &Path, nodes: [usize; N]) -> [Broker; N] {
        let settings = [
            ["--set", "offsets.topic.num.partitions=3"],
            ["--set", "transaction.state.log.num.partitions=3"],
            ["--set", "group.initial.rebalance.delay.ms=0"],
            ["--set", "log.cleaner.backoff.ms=50"],
        ];
        together(nodes, |id| self.layout.start(id, dir, settings.as_flattened()))
    }

    fn fed(&self, words: &str, input: &str) -> String {
        client(&words.split(' ').chain(["--broker", &self.brokers]).collect::<Vec<_>>(), input)
    }

    fn ok(&self, words: &str) -> String {
        self.fed(words, "")
    }

    fn wait_for_replicas(&self, topic: &str) {
        let mut cluster = connect(&self.brokers);
        until("three replicas in sync", || {
            let found = cluster.topic(topic, false, Default::default());
            found.is_ok_and(|topic| topic.partitions.iter().all(|p| p.in_sync.len() == 3))
        });
    }
}

fn sorted(lines: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = lines.lines().collect();
    lines.sort_unstable();
    lines
}

pub fn partition_dir(backup: &Path, topic: &str) -> PathBuf {
    let manifest = fs::read(backup.join("backup.json")).expect("read");
    let manifest: serde_json::Value = serde_json::from_slice(&manifest).expect("JSON");
    let log = manifest["logs"].as_array().expect("logs").iter().find(|log| log["topic"] == topic);
    backup.join(format!("{}-0", log.expect("the topic")["topic_id"].as_str().expect("an ID")))
}

#[test]
fn a_cluster_is_backed_up_under_load_with_a_node_down_and_regains_its_replicas() {
    let (dir, trio) = (scratch(), Trio::new());
    let (backup, new) = (dir.path().join("backup"), dir.path().join("new"));
    let back_up = format!("backup {}", backup.display());
    let [_one, _two, three] = trio.start(dir.path(), [1, 2, 3]);
    let compacted = "--config cleanup.policy=compact --config segment.ms=50 --config \
                     delete.retention.ms=0 --config min.cleanable.dirty.ratio=0.01";
    trio.ok(&format!("topic create prices --replicas 3 {compacted}"));
    for topic in ["debit --partitions 3", "credit --partitions 3", "t", "gone"] {
        trio.ok(&format!("topic create {topic} --replicas 3"));
    }
    trio.fed("produce t", "one\ntwo\n");
    trio.fed("produce gone", "old\n");
    trio.fed("produce prices -k :", "kept:1\ndeleted:1\n");
    assert_eq!(trio.ok("consume t -g readers -c 1"), "one\n");
    trio.ok(&back_up);
    let through_disk = run("backup", &dir.path().join("x"), &dir.path().join("1"), &[]);
    assert!(text(&through_disk.stderr).contains("--broker"), "{}", text(&through_disk.stderr));

    // The tombstone comes and goes between two backups.
    trio.fed("produce prices -k : --empty-is-null", "deleted:\n");
    until("the tombstone to go", || {
        trio.fed("produce prices -k :", "other:1\n");
        !trio.ok("consume prices --format %k,").contains("deleted")
    });
    let gone = partition_dir(&backup, "gone");
    trio.ok("topic delete gone");
    trio.fed("produce t", "three\n");
    // What an interrupted backup leaves.
    let part = partition_dir(&backup, "t").join("00000000000000000000.1.log");
    fs::write(&part, [fs::read(&part).expect("read"), vec![7; 500]].concat()).expect("written");
    check(&backup);
    three.kill();

    let (acknowledged, is_over) = (AtomicUsize::new(0), AtomicBool::new(false));
    let expected = thread::scope(|scope| {
        scope.spawn(|| {
            let cluster = &mut connect(&trio.layout.listen(1));
            for number in (0..).take_while(|_| !is_over.load(SeqCst)) {
                match transfer(cluster, &number.to_string(), None).and_then(|t| t.commit(cluster)) {
                    Ok(()) => _ = acknowledged.fetch_add(1, SeqCst),
                    Err(_) => _ = cluster.reconnect(),
                }
            }
        });
        let _end = OnDrop(&is_over);
        until("transactions", || acknowledged.load(SeqCst) >= 5);
        let expected = acknowledged.load(SeqCst);
        trio.ok(&back_up);
        expected
    });
    assert!(!gone.exists() && part.exists(), "the backup follows deletions, and is incremental");
    check(&backup);

    fs::create_dir(&new).expect("made");
    let said = ok(&run("restore", &backup, &new.join("1"), &[]));
    assert!(said.contains("the cluster ID was") && said.contains("debit (3)"), "{said}");
    check(&new.join("1"));
    let restored = Trio::new();
    let _nodes = restored.start(&new, [1, 2, 3]);
    let [debit, credit] =
        ["debit", "credit"].map(|t| restored.ok(&format!("consume {t} --committed")));
    assert_eq!(sorted(&debit), sorted(&credit));
    assert!(debit.lines().count() >= expected, "{expected} were acknowledged: {debit}");
    assert_eq!(restored.ok("consume t -g readers"), "two\nthree\n");
    let keys = restored.ok("consume prices --format %k,");
    assert!(keys.contains("kept") && !keys.contains("deleted"), "{keys}");
    restored.wait_for_replicas("debit");
    let other = sordini(back_up.split(' ').chain(["--broker", &restored.brokers]), "");
    assert!(text(&other.stderr).contains("another cluster"), "{}", text(&other.stderr));
}

#[test]
fn a_pause_holds_commits_until_it_lapses_and_the_coordinator_then_reports_them() {
    let dir = scratch();
    let shell = Shell::new(&dir.path().join("data"));
    shell.ok("topic create debit");
    shell.ok("topic create credit");
    let cluster = &mut connect(&shell.broker.addr.to_string());
    let open = transfer(cluster, "held", None).expect("written");
    let id = cluster.metadata(None, false).expect("metadata").cluster_id.expect("an ID");
    let pause = |cluster: &mut Cluster, ms| {
        let response = cluster.call(&backup::request(&id, backup::PAUSE, ms)).expect("a response");
        Coordinator::read(&response.responses[0].partitions[0]).commits
    };
    let since = Instant::now();
    assert_eq!(pause(cluster, 500), 0);
    open.commit(cluster).expect("committed");
    assert!(since.elapsed() >= Duration::from_millis(490), "the commit was not held");
    assert_eq!(pause(cluster, 0), 1);
}

#[test]
fn secrets_are_sent_only_where_an_authorizer_allows_it() {
    let dir = scratch();
    let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
    let back_up = format!("backup {}", backup.display());
    let users = |name: &str| {
        let said = ok(&run("restore", &backup, &dir.path().join(name), &[]));
        (said, Shell::new(&dir.path().join(name)).ok("user list"))
    };
    let shell = Shell::new(&data);
    shell.fed("user add alice", "secret\n");
    shell.fed("produce t", "one\n");
    let entity =
        vec![EntityData { entity_type: "user".into(), entity_name: None, ..Default::default() }];
    let ops = vec![OpData { key: "producer_byte_rate".into(), value: 1e9, ..Default::default() }];
    let entries = vec![EntryData { entity, ops, ..Default::default() }];
    let mut wire = Wire::connect(shell.broker.addr, DEADLINE).expect("it listens");
    let request = AlterClientQuotasRequest { entries, ..Default::default() };
    let _: AlterClientQuotasResponse = wire.ask(&request, 1).expect("a response");
    assert!(text(&shell.run(&back_up, "").stderr).contains("user alice"));
    let (said, listed) = users("open");
    assert!(said.contains("user alice") && !listed.contains("alice"), "{said}{listed}");
    shell.broker.stop();

    let as_admin = ["--set", AUTHORIZER, "--set", "super.users=User:ANONYMOUS"];
    Shell { broker: Broker::start(&data, &as_admin) }.ok("acl add ANONYMOUS alter --cluster");
    let shell = Shell { broker: Broker::start(&data, &["--set", AUTHORIZER]) };
    assert!(shell.refused(&back_up).contains("ClusterAction"));
    shell.ok("acl add ANONYMOUS cluster-action --cluster");
    assert!(shell.refused(&back_up).contains("back up the topic t"));
    shell.ok("acl add ANONYMOUS read --topic *");
    shell.ok(&back_up);
    assert!(users("guarded").1.contains("alice"));
    let restored = Broker::start(&dir.path().join("guarded"), &as_admin);
    let mut wire = Wire::connect(restored.addr, DEADLINE).expect("it listens");
    let quotas: DescribeClientQuotasResponse =
        wire.ask(&DescribeClientQuotasRequest::default(), 1).expect("a response");
    assert_eq!(quotas.entries.expect("entries")[0].values[0].value, 1e9);
}

#[test]
fn the_last_directory_founds_a_cluster_that_refuses_the_old_replicas() {
    let (dir, trio) = (scratch(), Trio::new());
    let new = dir.path().join("new");
    let nodes = trio.start(dir.path(), [1, 2, 3]);
    for topic in ["debit --replicas 3", "credit --replicas 3", "single --partitions 3 --replicas 1"]
    {
        trio.ok(&format!("topic create {topic}"));
    }
    let cluster = &mut connect(&trio.brokers);
    transfer(cluster, "kept", None).and_then(|t| t.commit(cluster)).expect("committed");
    let open = transfer(cluster, "open", None).expect("written");
    // Node 3 may lag, so its directory is read until it has everything.
    let [one, two, mut three] = nodes;
    fs::create_dir(&new).expect("made");
    let said = loop {
        three.kill();
        let said = ok(&run("restore", &dir.path().join("3"), &new.join("3"), &[]));
        if said.matches("at offset 2 was aborted").count() == 2 {
            break said;
        }
        fs::remove_dir_all(new.join("3")).expect("removed");
        [three] = trio.start(dir.path(), [3]);
        trio.wait_for_replicas("credit");
    };
    one.kill();
    two.kill();
    let lost = said.lines().find(|line| line.contains("LOST")).expect(&said);
    assert_eq!(lost.matches("single-").count(), 2, "{said}");
    assert!(said.contains("node 3 in cluster") && said.contains("debit: 0=3"), "{said}");

    let [_one, two, _three] = trio.start(&new, [1, 2, 3]);
    trio.wait_for_replicas("debit");
    trio.wait_for_replicas("credit");
    two.stop();
    let log = dir.path().join("log");
    let mut old = Command::new(PROGRAM)
        .arg("serve")
        .args(trio.layout.membership(2))
        .args(["--listen", "127.0.0.1:0", "--data"])
        .arg(dir.path().join("2"))
        .stdout(Stdio::null())
        .stderr(fs::File::create(&log).expect("a log file"))
        .spawn()
        .expect("the program starts");
    let exits = || until("the old node to exit", || old.try_wait().expect("waited").is_some());
    let waited = std::panic::catch_unwind(std::panic::AssertUnwindSafe(exits));
    let _ = (old.kill(), old.wait());
    let log = fs::read_to_string(&log).expect("read");
    assert!(waited.is_ok() && log.contains("belongs to cluster"), "{log}");

    let cluster = &mut connect(&trio.layout.listen(1));
    let next = transfer(cluster, "new", None).expect("written");
    next.commit(cluster).expect("committed");
    assert!(next.producer_id > open.producer_id + 1_000_000, "{next:?}");
    until("the new transaction", || trio.ok("consume credit --committed") == "kept\nnew\n");
}

#[test]
fn a_restore_takes_what_is_damaged_from_the_other_directory() {
    let (dir, trio) = (scratch(), Trio::new());
    let nodes = trio.start(dir.path(), [1, 2, 3]);
    trio.ok("topic create t --replicas 3");
    // Large batches go straight to their segment, so the journal cannot repair them.
    let lines = ["a", "b"].map(|letter| letter.repeat(700_000) + "\n");
    lines.iter().for_each(|line| drop(trio.fed("produce t", line)));
    let segment = |node: &str| dir.path().join(node).join("t-0/00000000000000000000.log");
    let is_written = |node| fs::metadata(segment(node)).is_ok_and(|file| file.len() > 1_400_000);
    until("all replicas to be written", || ["1", "2", "3"].into_iter().all(is_written));
    // A clean stop ends with a checkpoint, which makes the journal's copy obsolete.
    nodes.into_iter().for_each(Broker::stop);
    for (node, at) in [("1", 5_000), ("2", 1_000_000)] {
        let mut bytes = fs::read(segment(node)).expect("read");
        bytes[at] ^= 1;
        fs::write(segment(node), bytes).expect("written");
    }
    let alone = run("restore", &dir.path().join("1"), &dir.path().join("alone"), &[]);
    assert!(text(&alone.stderr).contains("--skip-damaged"), "{}", text(&alone.stderr));
    for (first, second) in [("1", "3"), ("3", "1"), ("1", "2")] {
        let [new, second] = [&format!("{first}-{second}"), second].map(|n| dir.path().join(n));
        ok(&run("restore", &dir.path().join(first), &new, &[second.to_str().expect("UTF-8")]));
        let copied = fs::read_dir(new.join("t-0")).expect("listed").flatten();
        let logs = copied.filter(|file| file.path().extension().is_some_and(|kind| kind == "log"));
        let mut logs: Vec<PathBuf> = logs.map(|file| file.path()).collect();
        logs.sort_unstable();
        let bytes: Vec<u8> = logs.iter().flat_map(|log| fs::read(log).expect("read")).collect();
        assert!(bytes == fs::read(segment("3")).expect("read"), "{}", new.display());
    }
}

#[test]
fn a_backup_that_deletions_outrun_exits_with_3_and_can_be_restored() {
    let dir = scratch();
    let [backup, restored] = ["backup", "restored"].map(|name| dir.path().join(name));
    let shell = Shell::new(&dir.path().join("data"));
    let line = "x".repeat(100_000) + "\n";
    shell.ok("topic create t --partitions 1");
    shell.fed("produce t", &line.repeat(130));
    // The backup is throttled after its first fetch, which has a third of the records.
    shell.ok("quota set --user ANONYMOUS consumer_byte_rate=300KiB");
    let mut command = Command::new(PROGRAM);
    command.arg("backup").arg(&backup).args(["-b", &shell.broker.addr.to_string()]);
    let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("started");
    let entries = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten().map(|e| e.path());
    until("the first fetch", || entries(&backup).any(|log| entries(&log).next().is_some()));
    signal(child.id(), "-STOP");
    shell.fed("produce t", &"later\n".repeat(200));
    shell.ok("topic trim t --before 125 --execute");
    // After a quicker pass, it would move on to the new end offset.
    thread::sleep(Duration::from_secs(2));
    signal(child.id(), "-CONT");
    let out = child.wait_with_output().expect("it ends");
    let said = text(&out.stderr);
    assert!(out.status.code() == Some(3) && said.contains("t-0 (offsets 0 to 124)"), "{said}");
    let [from, to] = [&backup, &restored].map(|path| path.to_str().expect("UTF-8"));
    assert!(sordini(["restore", from, "--data", to], "").status.success());
    assert!(Shell::new(&restored).ok("consume t") == line.repeat(5));

    // Damage fails a check whose output nobody reads.
    for file in entries(&partition_dir(&backup, "t")) {
        fs::write(file, "damaged").expect("written");
    }
    let closed = std::io::pipe().expect("a pipe").1;
    let out = Command::new(PROGRAM).args(["check", from]).stdout(closed).output().expect("it ran");
    assert!(text(&out.stderr).contains("corrupt location") && !out.status.success());
}
