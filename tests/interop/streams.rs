//! A word count of Kafka Streams with `exactly_once_v2`, which lives through kill -9 of the broker
//! and of itself, and restores its counts from their changelog.
//!
//! `SORDINI_KAFKA_LIB` names a directory with Kafka's jars, those of Streams among them; `java`
//! must be there. `SORDINI_KILL_ROUNDS` says how often (default 3).

use crate::broker::Broker;
use crate::committed::Committed;
use crate::shell::{Shell, root, scratch};
use crate::wire::Wire;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(120);
const WORDS: [&str; 5] = ["ink", "seal", "file", "stair", "snow"];

/// The program, killed when it is dropped.
struct Streams(Child);

impl Streams {
    fn start(addr: SocketAddr, lib: &str, state: &Path, log: &Path) -> Streams {
        let log = File::options().create(true).append(true).open(log).expect("made");
        let child = Command::new("java")
            .args(["-Xmx256m", "-Dlog4j2.level=WARN", "-cp", &format!("{lib}/*")])
            .arg(root().join("tests/clients/streams/WordCount.java"))
            .arg(addr.to_string())
            .arg(state)
            .stdout(log.try_clone().expect("a second handle"))
            .stderr(log)
            .spawn();
        Streams(child.expect("java starts"))
    }
}

impl Drop for Streams {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Reads counts as they come: each word must count up by one.
struct Counts {
    readers: Vec<Committed>,
    counts: BTreeMap<String, u64>,
}

impl Counts {
    /// Words that were counted.
    fn total(&self) -> u64 {
        self.counts.values().sum()
    }

    /// Reads on until so many words were counted, or more.
    fn read_until(&mut self, addr: SocketAddr, total: u64, log: &Path) {
        let mut wire = Wire::connect(addr, PATIENCE).expect("a connection");
        let since = Instant::now();
        while self.total() < total {
            for reader in &mut self.readers {
                let (records, _) = reader.read(&mut wire).expect("records");
                for record in records {
                    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
                    let (word, count) = (text(&record.key), text(&record.value));
                    let known = self.counts.entry(word.clone()).or_default();
                    *known += 1;
                    assert_eq!(count, known.to_string(), "the next count of {word}");
                }
            }
            let said = || fs::read_to_string(log).unwrap_or_default();
            assert!(since.elapsed() < PATIENCE, "{:?} of {total}:\n{}", self.counts, said());
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

#[test]
#[ignore = "needs Java and Kafka's jars: SORDINI_KAFKA_LIB names their directory"]
fn a_word_count_counts_every_word_once_over_kill_9() {
    let lib = std::env::var("SORDINI_KAFKA_LIB").expect("SORDINI_KAFKA_LIB names a directory");
    let rounds = std::env::var("SORDINI_KILL_ROUNDS").map_or(3, |n| n.parse().expect("a number"));
    let dir = scratch();
    let (data, state) = (dir.path().join("data"), dir.path().join("state"));
    let log = dir.path().join("streams.log");
    let args = ["--set", "group.initial.rebalance.delay.ms=0", "--set", "num.partitions=2"];
    let mut shell = Shell { broker: Broker::start(&data, &args) };
    let addr = shell.broker.addr;
    shell.ok("topic create lines --partitions 2");
    shell.ok("topic create counted --partitions 2");
    let readers = (0..2).map(|partition| Committed::new("counted", partition)).collect();
    let mut counts = Counts { readers, counts: BTreeMap::new() };
    let mut total = 0;
    let mut streams = Streams::start(addr, &lib, &state, &log);
    for round in 0..=rounds {
        let lines: String =
            (0..2000).map(|n| format!("{} {}\n", WORDS[n % 5], WORDS[n % 3])).collect();
        let file = dir.path().join("lines");
        fs::write(&file, lines).expect("written");
        total += 4000;
        shell.ok(&format!("produce lines --batch-bytes 2000 --file {}", file.display()));
        if round < rounds {
            // In the middle of it, or at rest.
            counts.read_until(addr, total - [3000, 0][round % 2], &log);
            drop(streams);
            fs::remove_dir_all(&state).expect("what it had on its disk is gone");
            shell.broker.kill();
            shell.broker = Broker::start_at(&addr.to_string(), &data, &args);
            streams = Streams::start(addr, &lib, &state, &log);
        }
    }
    counts.read_until(addr, total, &log);
    assert_eq!(counts.total(), total, "each word was counted once");
    let said = fs::read_to_string(&log).expect("it has said something");
    let restored = said.lines().filter_map(|line| line.strip_prefix("restored ")).map(str::parse);
    let restored: u64 = restored.map(|n: Result<u64, _>| n.expect("a number")).sum();
    println!("{rounds} kills, {total} words, {restored} records restored from the changelog");
    assert!(restored > 0, "{said}");
}
