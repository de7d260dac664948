//! The broker on real file systems that it shares with others, and with unwritable output.

use crate::broker::Broker;
use crate::cluster::{PROGRAM, client};
use crate::metrics::page;
use crate::ports::reserve;
use crate::process::{skip, until};
use crate::shell::{scratch, text};
use std::fs;
use std::path::Path;
use std::process::Command;

fn produce(broker: &Broker, topic: &str, lines: &str) {
    client(&["produce", topic, "--broker", &broker.addr.to_string()], lines);
}

fn consume(broker: &Broker, topic: &str) -> String {
    client(&["consume", topic, "--from", "beginning", "--broker", &broker.addr.to_string()], "")
}

fn delete(broker: &Broker, topic: &str) {
    client(&["topic", "delete", topic, "--broker", &broker.addr.to_string()], "");
}

fn names(dir: &Path, prefix: &str) -> Vec<String> {
    let entries = fs::read_dir(dir).expect("a directory").flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(|name| name.starts_with(prefix)).collect();
    names.sort();
    names
}

fn metric(broker: &Broker, name: &str) -> u64 {
    let page = page(broker);
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.unwrap_or_else(|| panic!("no {name} in {page}"))
}

#[test]
fn topics_with_the_longest_name_or_a_leading_dot_are_deleted() {
    let (data, longest) = (scratch(), "t".repeat(249));
    // What a kill leaves of a deletion.
    Broker::start(data.path(), &[]).stop();
    let interrupted = data.path().join(".t-0.99-delete");
    fs::create_dir(&interrupted).expect("it is created");
    fs::write(interrupted.join("00000000000000000000.log"), "x").expect("it is written");

    let broker = Broker::start(data.path(), &[]);
    produce(&broker, &longest, "one\n");
    until("its directory", || !names(data.path(), "ttt").is_empty());
    delete(&broker, &longest);
    until("the removals", || names(data.path(), "ttt").is_empty() && !interrupted.exists());
    broker.stop();
}

#[test]
fn foreign_files_outlive_their_topic_and_are_counted() {
    let data = scratch();
    let broker = Broker::start(data.path(), &["--http", "127.0.0.1:0"]);
    produce(&broker, "t", "one\n");
    until("its directory", || data.path().join("t-0").exists());
    fs::create_dir_all(data.path().join("t-0/@eaDir/index")).expect("it is created");
    fs::write(data.path().join("t-0/notes"), "mine").expect("it is written");
    delete(&broker, "t");
    until("the count", || metric(&broker, "sordini_cleanup_failures_total") > 0);
    let kept = data.path().join(&names(data.path(), "t-0.")[0]);
    produce(&broker, "t", "two\n");
    broker.stop();

    let broker = Broker::start(data.path(), &[]);
    assert_eq!(consume(&broker, "t"), "two\n");
    broker.stop();
    assert_eq!(names(&kept, ""), ["@eaDir", "notes"]);
}

#[test]
fn new_partitions_leave_foreign_entries_with_their_names_whole() {
    let data = scratch();
    let at = |name: &str| data.path().join(name);
    let segment = "00000000000000000000.log";
    let broker = Broker::start(data.path(), &[]);
    produce(&broker, "orders", "one\n");
    broker.stop();
    let plant = |suffix: &str| {
        let copy = at(&format!("copy{suffix}-0"));
        assert!(
            Command::new("cp").arg("-r").arg(at("orders-0")).arg(copy).status().unwrap().success()
        );
        std::os::unix::fs::symlink("orders-0", at(&format!("link{suffix}-0"))).unwrap();
        fs::write(at(&format!("file{suffix}-0")), "mine").unwrap();
    };
    let records = fs::read(at("orders-0").join(segment)).unwrap();
    plant("");
    let broker = Broker::start(data.path(), &[]);
    plant("_late");
    let kinds = ["copy", "link", "file"];
    let topics = kinds.map(|kind| [kind.to_owned(), format!("{kind}_late")]).concat();
    topics.iter().for_each(|topic| produce(&broker, topic, "two\n"));
    broker.stop();

    let broker = Broker::start(data.path(), &[]);
    assert_eq!(consume(&broker, "orders"), "one\n");
    topics.iter().for_each(|topic| assert_eq!(consume(&broker, topic), "two\n"));
    broker.stop();
    let displaced = |prefix| at(&names(data.path(), prefix)[0]);
    for copy in [at("copy-0"), displaced("copy_late-0.")] {
        assert_eq!(fs::read(copy.join(segment)).unwrap(), records);
    }
    for file in [at("file-0"), displaced("file_late-0.")] {
        assert_eq!(fs::read(file).unwrap(), b"mine");
    }
}

#[test]
fn a_topic_is_recreated_in_a_directory_that_cannot_be_renamed() {
    let (data, mut shell) = (scratch(), Command::new("unshare"));
    let broker = Broker::start(data.path(), &[]);
    produce(&broker, "t", "one\n");
    broker.stop();
    let (dir, mount) = (data.path().join("t-0"), "mount --bind \"$0\" \"$0\" && exec \"$@\"");
    let probe =
        Command::new("unshare").args(["-m", "sh", "-c", mount]).arg(&dir).arg("true").output();
    if !probe.is_ok_and(|output| output.status.success()) {
        return skip("this needs root and unshare");
    }
    shell.args(["-m", "sh", "-c", mount]).arg(&dir).arg(PROGRAM);
    let broker = Broker::start_by(shell, &reserve().to_string(), data.path(), &[]);
    delete(&broker, "t");
    until("the removal of its files", || names(&dir, "").is_empty());
    produce(&broker, "t", "two\n");
    broker.stop();

    let broker = Broker::start(data.path(), &[]);
    assert_eq!(consume(&broker, "t"), "two\n");
    broker.stop();
    assert_eq!(names(data.path(), "t-0"), ["t-0"]);
}

#[test]
fn topics_that_differ_only_in_case_get_directories_that_differ_in_more() {
    let data = scratch();
    let broker = Broker::start(data.path(), &[]);
    produce(&broker, "orders", "lower\n");
    produce(&broker, "Orders", "upper\n");
    broker.stop();
    assert_eq!(names(data.path(), "orders"), ["orders-0"]);
    assert!(names(data.path(), "Orders")[0].starts_with("Orders-0."));
    let broker = Broker::start(data.path(), &[]);
    assert_eq!([consume(&broker, "orders"), consume(&broker, "Orders")], ["lower\n", "upper\n"]);
}

#[test]
fn log_lines_are_dropped_if_standard_error_is_unwritable() {
    if !Path::new("/dev/full").exists() {
        return skip("there is no /dev/full");
    }
    let (data, mut shell) = (scratch(), Command::new("sh"));
    shell.args(["-c", "exec \"$0\" \"$@\" 2>/dev/full", PROGRAM]);
    let broker = Broker::start_by(shell, &reserve().to_string(), data.path(), &["--log", "debug"]);
    produce(&broker, "t", "one\n");
    assert_eq!(consume(&broker, "t"), "one\n");
    broker.stop();
}

#[test]
fn a_volume_without_inodes_is_reported_and_its_growth_is_followed() {
    let (data, mut shell) = (scratch(), Command::new("unshare"));
    let mount = "mount -t tmpfs -o size=400m,nr_inodes=1000 tmpfs \"$0\" && exec \"$@\"";
    let mut probe = Command::new("unshare");
    probe.args(["-m", "sh", "-c", mount]).arg(data.path()).args(["nsenter", "--version"]);
    if !probe.output().is_ok_and(|output| output.status.success()) {
        return skip("this needs root, unshare and nsenter");
    }
    let (logs, mount) = (scratch(), format!("{mount} 2>\"$LOG\""));
    let log = logs.path().join("log");
    shell.env("LOG", &log).args(["-m", "sh", "-c", &mount]).arg(data.path()).arg(PROGRAM);
    let listen = reserve().to_string();
    let broker = Broker::start_by(shell, &listen, data.path(), &["--http", "127.0.0.1:0"]);
    let inside = |script: &str| {
        let mut shell = Command::new("nsenter");
        shell.args(["-m", "-t", &broker.pid().to_string(), "sh", "-c", script]).arg(data.path());
        let output = shell.output().expect("it starts");
        assert!(output.status.success(), "{}", text(&output.stderr));
    };
    assert_eq!(metric(&broker, "sordini_disk_size_bytes"), 400 << 20);

    client(&["topic", "create", "t", "--broker", &listen], "");
    inside("n=0; while true > \"$0/foreign$n\"; do n=$((n + 1)); done");
    // The journal takes the record, unless the broker has noticed already.
    crate::shell::sordini(["produce", "t", "--timeout", "2", "--broker", &listen], "one\n");
    until("the warning", || fs::read_to_string(&log).is_ok_and(|l| l.contains("no free inodes")));

    inside("mount -o remount,size=4000m,nr_inodes=9000 \"$0\"");
    until("the new size", || metric(&broker, "sordini_disk_size_bytes") == 4000 << 20);
    until("writes to resume", || metric(&broker, "sordini_read_only") == 0);
    produce(&broker, "t", "two\n");
    broker.stop();
}

#[test]
fn a_new_segment_overwrites_a_deleted_one_and_a_shutdown_removes_the_rest() {
    let data = scratch();
    let settings = ["--http", "127.0.0.1:0", "--set", "log.segment.bytes=18000000"];
    let broker = Broker::start(data.path(), &settings);
    let (dir, address, mut start) = (data.path().join("t-0"), broker.addr.to_string(), 0_u64);
    let newest = || {
        let names = if dir.exists() { names(&dir, "0") } else { Vec::new() };
        names.iter().filter_map(|name| name.strip_suffix(".log")?.parse().ok()).max().unwrap_or(0)
    };
    // Each round fills a little more than a segment.
    for (round, letter) in [(1, "a"), (2, "b")] {
        produce(&broker, "t", &format!("{}\n", letter.repeat(100_000)).repeat(200));
        // A segment that is deleted before the next has its file would be recycled a round early.
        until("the next segment's file", || newest() > start);
        start = newest();
        let before = start.to_string();
        client(&["topic", "trim", "t", "--before", &before, "--execute", "--broker", &address], "");
        until("a spare", || metric(&broker, "sordini_recycle_pool_bytes") > round * (16 << 20));
    }
    assert_eq!(metric(&broker, "sordini_segments_recycled_total"), 1);
    let kept = consume(&broker, "t");
    assert!(!kept.is_empty() && !kept.contains('a'));
    broker.stop();

    let mut segments = names(&data.path().join("t-0"), "0");
    segments.retain(|name| name.ends_with(".log"));
    let [segment] = &segments[..] else { panic!("{segments:?}") };
    let bytes = fs::read(data.path().join("t-0").join(segment)).unwrap();
    assert!(!bytes.chunks(64).any(|chunk| chunk == [b'a'; 64]));
    let broker = Broker::start(data.path(), &[]);
    assert!(consume(&broker, "t") == kept);
    broker.stop();
}
