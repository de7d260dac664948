//! kill -9 under load with groups: no acknowledged commit is lost, and members skip no record.
//!
//! `SORDINI_KILL_ROUNDS` says how often (default 8).

use crate::broker::Broker;
use crate::wire::Wire;
use sordini_wire::message::offset_commit::*;
use sordini_wire::message::offset_fetch::*;
use sordini_wire::primitive::Str;
use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(30);
const TOPIC: Str = Str::of("jobs");
const COMMITTERS: i32 = 4;
const MEMBERS: usize = 2;

/// What somebody committed, who is alone with his group.
#[derive(Default)]
struct Progress {
    /// The last offset for which he asked.
    sent: AtomicI64,
    /// The last that was acknowledged.
    acknowledged: AtomicI64,
}

fn group(number: i32) -> Str {
    Str::from(format!("alone-{number}"))
}

/// Commits ever higher offsets, over as many connections as it takes.
fn commit(addr: SocketAddr, number: i32, progress: &Progress, stop: &AtomicBool) {
    while !stop.load(Ordering::Relaxed) {
        let Ok(mut wire) = Wire::connect(addr, PATIENCE) else { continue };
        while !stop.load(Ordering::Relaxed) {
            let committed_offset = progress.sent.fetch_add(1, Ordering::SeqCst) + 1;
            let partition = OffsetCommitRequestPartition { committed_offset, ..Default::default() };
            let topic = OffsetCommitRequestTopic {
                name: TOPIC,
                partitions: vec![partition],
                ..Default::default()
            };
            let request = OffsetCommitRequest {
                group_id: group(number),
                topics: vec![topic],
                ..Default::default()
            };
            let answer: std::io::Result<OffsetCommitResponse> = wire.ask(&request, 8);
            let Ok(answer) = answer else { break };
            match answer.topics[0].partitions[0].error_code {
                0 => progress.acknowledged.store(committed_offset, Ordering::SeqCst),
                // The groups are still being read.
                14..=16 => std::thread::sleep(Duration::from_millis(2)),
                code => panic!("error {code} for a commit"),
            }
        }
    }
}

/// What a group has committed, once the broker has read its groups.
fn committed(wire: &mut Wire, number: i32) -> i64 {
    let since = Instant::now();
    loop {
        let topic = OffsetFetchRequestTopic {
            name: TOPIC,
            partition_indexes: vec![0],
            ..Default::default()
        };
        let request = OffsetFetchRequest {
            group_id: group(number),
            topics: Some(vec![topic]),
            ..Default::default()
        };
        let found: OffsetFetchResponse = wire.ask(&request, 7).expect("an answer");
        if found.error_code == 0 {
            return found.topics[0].partitions[0].committed_offset;
        }
        assert!(since.elapsed() < PATIENCE, "error {}", found.error_code);
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// The program in a process that ends with this value.
struct Process(Child);

impl Process {
    fn begin(words: &str, addr: SocketAddr, out: &Path) -> Process {
        let child = Command::new(env!("CARGO_BIN_EXE_sordini"))
            .args(words.split(' '))
            .args(["--broker", &addr.to_string()])
            .stdin(Stdio::piped())
            .stdout(fs::File::create(out).expect("made"))
            .spawn();
        Process(child.expect("the program starts"))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn no_commit_is_lost_and_no_record_is_skipped_over_kill_9() {
    let rounds = std::env::var("SORDINI_KILL_ROUNDS").map_or(8, |n| n.parse().expect("a number"));
    let dir = tempfile::tempdir().expect("a scratch directory");
    let data = dir.path().join("data");
    let args = ["--set", "group.initial.rebalance.delay.ms=0", "--set", "num.partitions=4"];
    let mut broker = Broker::start(&data, &args);
    let addr = broker.addr;
    let mut wire = Wire::connect(addr, PATIENCE).expect("a connection");
    assert_eq!(wire.create(&TOPIC).expect("created"), 4);

    let stop = Arc::new(AtomicBool::new(false));
    let progress: Arc<Vec<Progress>> =
        Arc::new((0..COMMITTERS).map(|_| Progress::default()).collect());
    let committers: Vec<_> = (0..COMMITTERS)
        .map(|number| {
            let (progress, stop) = (Arc::clone(&progress), Arc::clone(&stop));
            std::thread::spawn(move || commit(addr, number, &progress[number as usize], &stop))
        })
        .collect();
    let outputs: Vec<_> = (0..MEMBERS).map(|n| dir.path().join(format!("member-{n}"))).collect();
    let members: Vec<Process> = outputs
        .iter()
        .map(|out| Process::begin("consume jobs --group workers --follow", addr, out))
        .collect();
    let words = "produce jobs --idempotent --quiet --batch-bytes 500";
    let mut producer = Process::begin(words, addr, &dir.path().join("producer"));
    let mut jobs = producer.0.stdin.take().expect("piped");
    let mut produced = 0;
    for round in 0..rounds {
        let until = Instant::now() + Duration::from_millis(200 + (round * 97) % 500);
        while Instant::now() < until {
            writeln!(jobs, "{produced}").expect("the producer reads");
            produced += 1;
            std::thread::sleep(Duration::from_micros(200));
        }
        broker.kill();
        let known: Vec<i64> =
            progress.iter().map(|p| p.acknowledged.load(Ordering::SeqCst)).collect();
        broker = Broker::start_at(&addr.to_string(), &data, &args);
        let mut wire = Wire::connect(addr, PATIENCE).expect("a connection");
        for (number, known) in (0..).zip(known) {
            // On a busy machine the first kill may precede the first commit, which is 1.
            let there = committed(&mut wire, number).max(0);
            let sent = progress[number as usize].sent.load(Ordering::SeqCst);
            assert!(
                (known..=sent).contains(&there),
                "{there} is committed, {known} was, of {sent}"
            );
        }
    }
    drop(jobs);
    assert!(producer.0.wait().expect("it ends").success());
    stop.store(true, Ordering::Relaxed);
    committers.into_iter().for_each(|thread| thread.join().expect("a committer ends"));

    let since = Instant::now();
    let printed = || -> BTreeSet<u32> {
        let texts = outputs.iter().map(|out| fs::read_to_string(out).expect("there"));
        let whole = |text: String| text.rsplit_once('\n').map(|(whole, _)| whole.to_owned());
        let texts: Vec<String> = texts.filter_map(whole).collect();
        texts.iter().flat_map(|text| text.lines()).map(|l| l.parse().expect("a number")).collect()
    };
    let first_missing = |printed: BTreeSet<u32>| (0..produced).find(|job| !printed.contains(job));
    while let Some(missing) = first_missing(printed()) {
        assert!(since.elapsed() < PATIENCE, "{missing} of {produced} was never printed");
        std::thread::sleep(Duration::from_millis(100));
    }
    drop(members);
    let commits: i64 = progress.iter().map(|p| p.acknowledged.load(Ordering::SeqCst)).sum();
    println!("{rounds} kills, about {commits} commits acknowledged, {produced} records, none lost");
    assert!(commits > 0 && produced > 0);
    broker.stop();
}
