//! Records that are longer than a journal file, on their way through a cluster and its tools.

use crate::broker::Broker;
use crate::cluster::{client, wait_until_whole};
use crate::nodes::{Layout, together};
use crate::process::until;
use crate::shell::{Shell, scratch, sordini, text};
use std::fs;

/// Small files, chunks and caches, so that 5 MB exceed them all.
const SMALL: [&str; 6] = [
    "--set",
    "journal.file.bytes=1048576",
    "--set",
    "message.max.bytes=6000000",
    "--set",
    "memory.budget.bytes=33554432",
];

fn line(letter: &str) -> String {
    letter.repeat(5_000_000) + "\n"
}

#[test]
fn they_survive_replication_a_kill_and_a_backup() {
    let (dir, layout) = (scratch(), Layout::new(3));
    let path = |name: &str| dir.path().join(name).display().to_string();
    // Node 3 has the default settings, and only follows.
    let start = |id| layout.start(id, dir.path(), if id < 3 { &SMALL } else { &[] });
    let [one, two, three] = together([1, 2, 3], start);
    let brokers = layout.brokers();
    let run = |words: &str, input: &str| {
        client(&Vec::from_iter(words.split(' ').chain(["--broker", &brokers])), input)
    };
    run("topic create t --partitions 1 --replicas 3 --config max.message.bytes=6000000", "");
    run("produce t", &line("a"));
    one.kill();
    run("produce t --idempotent", &line("b"));
    let one = start(1);
    wait_until_whole(&brokers);
    two.kill();
    three.kill();
    let (_nodes, all) = ((one, start(2)), line("a") + &line("b"));
    assert!(run("consume t", "") == all);

    run(&format!("backup {}", path("backup")), "");
    client(&["restore", &path("backup"), "--data", &path("restored")], "");
    let restored = Shell { broker: Broker::start(&dir.path().join("restored"), &SMALL) };
    assert!(restored.ok("consume t") == all);
}

#[test]
fn they_are_compacted_and_tiered() {
    let dir = scratch();
    let keys = [
        "remote.log.storage.system.enable=true",
        "log.retention.check.interval.ms=100",
        "log.cleaner.backoff.ms=100",
        "log.segment.bytes=1048576",
    ];
    let args = [&SMALL[..], &keys.map(|key| ["--set", key]).concat()].concat();
    let shell = Shell { broker: Broker::start(dir.path(), &args) };
    shell.ok(
        "topic create table --config cleanup.policy=compact --config min.cleanable.dirty.ratio=0",
    );
    shell.ok(
        "topic create tiered --config remote.storage.enable=true --config local.retention.bytes=1",
    );
    shell.fed("produce table -k :", &format!("k:{}k:{}last:c\n", line("a"), line("b")));
    let all = line("a") + &line("b") + "c\n";
    shell.fed("produce tiered", &all);
    until("the compaction", || shell.ok("consume table") == line("b") + "c\n");
    until("the upload", || !dir.path().join(format!("tiered-0/{:020}.log", 0)).exists());
    assert!(shell.ok("consume tiered") == all);
}

#[test]
fn config_check_warns_of_a_size_that_cannot_work() {
    let dir = scratch();
    let file = dir.path().join("server.properties");
    let check = |bytes: u32| {
        let keys = format!("message.max.bytes={bytes}\nmemory.budget.bytes=536870912\n");
        fs::write(&file, keys).expect("written");
        text(&sordini(["config", "check", file.to_str().expect("text")], "").stdout)
    };
    assert!(!check(50 << 20).contains("Set memory.budget.bytes"));
    let said = check(200 << 20);
    assert!(
        said.contains("socket.request.max.bytes") && said.contains("memory.budget.bytes=763363328"),
        "{said}"
    );
}
