//! What one disk of a cluster has lost comes back from the others; and as many disks have a record
//! as its topic wants.

use crate::broker::Broker;
use crate::cluster::{PROGRAM, client, wait_until_whole};
use crate::nodes::{Layout, together};
use crate::process::{serve, until};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread;
use std::time::{Duration, Instant};

/// Starts three nodes with their data below `dir`, and says where clients reach them. NODE in an
/// argument is the node's number.
pub fn three(
    dir: &Path,
    more: &[&str],
) -> (Vec<Option<Broker>>, Vec<String>, impl Fn(usize) -> Broker) {
    let (layout, dir) = (Layout::new(3), dir.to_owned());
    let listen = (1..=3).map(|id| layout.listen(id)).collect();
    let more: Vec<String> = more.iter().map(|arg| arg.to_string()).collect();
    let start = move |id: usize| {
        let more = Vec::from_iter(more.iter().map(|arg| arg.replace("NODE", &id.to_string())));
        layout.start(id, &dir, &Vec::from_iter(more.iter().map(String::as_str)))
    };
    let nodes = together([1, 2, 3], &start).map(Some).into();
    (nodes, listen, start)
}

/// The segment files of a log that hold anything.
fn segments(log: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(log).expect("the log's directory");
    let files = files.map(|file| file.expect("an entry").path());
    let holds = |path: &PathBuf| fs::metadata(path).is_ok_and(|data| data.len() > 0);
    files.filter(|path| path.extension().is_some_and(|kind| kind == "log") && holds(path)).collect()
}

#[test]
fn a_bit_that_rots_on_one_disk_comes_back_from_another() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let (mut nodes, listen, start) = three(scratch.path(), &["--set", "log.scrub.interval.ms=500"]);
    let brokers = listen.join(",");
    let at = ["--broker", &brokers];
    client(&[&["topic", "create", "orders", "--replicas", "3"][..], &at].concat(), "");
    let lines: String = (0..2000).map(|n| format!("order {n:06}\n")).collect();
    client(&[&["produce", "orders"][..], &at].concat(), &lines);
    wait_until_whole(&brokers);

    nodes[1].take().expect("it runs").stop();
    let log = scratch.path().join("2/orders-0");
    let [segment] = &segments(&log)[..] else { panic!("one segment") };
    let mut bytes = fs::read(segment).expect("it can be read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 4;
    fs::write(segment, &bytes).expect("it can be written");
    let damaged = segment.clone();

    nodes[1] = Some(start(2));
    let until = Instant::now() + Duration::from_secs(30);
    while !segments(&log).iter().any(|other| *other != damaged) {
        assert!(Instant::now() < until, "the segment is not written anew");
        thread::sleep(Duration::from_millis(50));
    }
    wait_until_whole(&brokers);
    let read = client(&[&["consume", "orders", "--from", "beginning"][..], &at].concat(), "");
    assert_eq!(read, lines);
    nodes[1].take().expect("it runs").stop();
    let data = scratch.path().join("2");
    let checked = Command::new(PROGRAM).arg("check").arg(&data).output().expect("it starts");
    assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stdout));
}

/// A cluster of one process, and where its brokers and its data are.
fn laptop(args: &[&str]) -> (Child, String, PathBuf) {
    let (child, line) =
        serve(Command::new(PROGRAM).args(["dev", "--listen", "127.0.0.1:0"]).args(args));
    let rest = line.strip_prefix("sordini is listening on ").expect("it says where it listens");
    let (brokers, rest) = rest.split_once(" (data in ").expect("and where the data is");
    let data = PathBuf::from(rest.split(',').next().expect("a path"));
    assert_eq!((brokers.split(',').count(), data.join("3").is_dir()), (3, true), "{line}");
    (child, brokers.to_owned(), data)
}

fn end(mut child: Child) {
    crate::process::signal(child.id(), "-TERM");
    assert!(child.wait().expect("it ends").success());
}

#[test]
fn a_cluster_for_a_laptop_has_as_many_copies_as_a_topic_wants() {
    let (child, brokers, data) = laptop(&["--topic", "orders:3"]);
    let at = ["--broker", &brokers];
    let create = ["topic", "create", "sure", "--config", "min.insync.replicas=3"];
    client(&[&create[..], &at].concat(), "");
    for topic in ["orders", "sure"] {
        client(&[&["produce", topic][..], &at].concat(), "one\n");
        let read = ["consume", topic, "--from", "beginning"];
        assert_eq!(client(&[&read[..], &at].concat(), ""), "one\n");
    }
    end(child);
    assert!(!data.exists(), "nothing is left");
}

#[test]
fn a_bench_speaks_to_the_leader_of_each_partition() {
    let (child, brokers, _) = laptop(&[]);
    let short = ["--replicas", "2", "--seconds", "0.3", "--warm-up", "0", "--json"];
    let loads = [&["large"][..], &["consume", "--connections", "3", "--fill-bytes", "2000000"]];
    for load in loads {
        let mut said = Value::Null;
        // One slow sync can outlast so short a measurement.
        until("a measured request", || {
            let json = client(&[&["bench"], load, &short, &["--broker", &brokers]].concat(), "");
            said = serde_json::from_str(&json).expect("JSON");
            said["requests"].as_u64() > Some(0)
        });
        let has_cpu = said["broker_cpu_us_per_request"].is_number();
        assert_eq!(has_cpu, crate::process::USES_LINUX, "{said}");
    }
    end(child);
}

#[test]
fn a_topic_that_wants_all_copies_takes_nothing_while_one_is_gone() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let (mut nodes, listen, start) = three(scratch.path(), &[]);
    let brokers = listen.join(",");
    let at = ["--broker", &brokers];
    for (topic, copies) in [("sure", "3"), ("usual", "2")] {
        let copies = format!("min.insync.replicas={copies}");
        let create = ["topic", "create", topic, "--replicas", "3", "--config", &copies];
        client(&[&create[..], &at].concat(), "");
    }
    nodes[2].take().expect("it runs").kill();
    let produce = |words: &str| {
        let line = format!("echo gone | {PROGRAM} produce {words} --broker {brokers}");
        Command::new("bash").args(["-c", &line]).output().expect("bash runs")
    };
    assert!(produce("usual").status.success());
    // Until the partition has a new leader, the command gives up with another error.
    until("NOT_ENOUGH_REPLICAS", || {
        let refused = produce("sure --timeout 3");
        assert!(!refused.status.success(), "two replicas acknowledged for three");
        String::from_utf8_lossy(&refused.stderr).contains("NOT_ENOUGH_REPLICAS")
    });
    nodes[2] = Some(start(3));
    wait_until_whole(&brokers);
    assert!(produce("sure").status.success());
}
