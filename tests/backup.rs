//! `sordini backup` of a broker at work, and `sordini restore`.

mod bucket;
mod cluster;
mod integrity;
mod losses;
mod neighbours;
mod salvage;

use crate::broker::Broker;
use crate::shell::{Shell, scratch, sordini, text};
use std::fs;
use std::path::Path;
use std::process::Output;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

/// Says so when it goes.
struct OnDrop<'a>(&'a AtomicBool);

impl Drop for OnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

fn run(command: &str, dir: &Path, data: &Path, more: &[&str]) -> Output {
    let path = |path: &Path| path.to_str().expect("UTF-8").to_owned();
    let (dir, data) = (path(dir), path(data));
    sordini([&[command, &dir, "--data", &data], more].concat(), "")
}

#[track_caller]
fn ok(out: &Output) -> String {
    assert!(out.status.success(), "{}{}", text(&out.stdout), text(&out.stderr));
    text(&out.stdout)
}

/// With a broker whose groups wait for nobody.
fn hasty(data: &Path) -> Shell {
    let now = "group.initial.rebalance.delay.ms=0";
    Shell { broker: Broker::start(data, &["--set", now]) }
}

#[track_caller]
fn check(dir: &Path) {
    let said = ok(&sordini(["check", dir.to_str().expect("UTF-8")], ""));
    assert!(!said.contains("DAMAGE"), "{said}");
}

#[test]
fn a_backup_has_all_that_was_acknowledged_while_the_broker_goes_on() {
    let dir = scratch();
    let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
    let shell = hasty(&data);
    let create = "topic create t --config segment.bytes=1048576 --config retention.bytes=2000000";
    shell.ok(create);
    shell.ok("topic create kept");
    let ballast = format!("{}\n", "x".repeat(2000)).repeat(200);
    shell.fed("produce kept", &(0..100).map(|n| format!("0:{n}\n")).collect::<String>());
    let (acknowledged, is_over) = (AtomicU64::new(100), AtomicBool::new(false));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for round in 1_u64.. {
                let lines: String = (0..100).map(|n| format!("{round}:{n}\n")).collect();
                shell.fed("produce kept", &lines);
                // It may be deleted meanwhile.
                shell.run("produce t", &ballast);
                acknowledged.store(100 * (round + 1), SeqCst);
                if is_over.load(SeqCst) {
                    break;
                }
            }
        });
        // Whatever fails here, the writer ends.
        let _end = OnDrop(&is_over);
        for n in 0..3 {
            if n == 1 {
                // Its old records are in the backup until the new one is.
                shell.ok("topic delete t");
                shell.run(create, ""); // the writer may have made it
            }
            shell.ok("consume kept -g readers -c 7");
            let expected = acknowledged.load(SeqCst);
            let said = ok(&run("backup", &backup, &data, &[]));
            assert!(said.contains("partition"), "{said}");
            check(&backup);
            // A broker that starts in a backup writes to it: it starts in a copy.
            let copy = dir.path().join(format!("copy{n}"));
            ok(&run("restore", &backup, &copy, &[]));
            check(&copy);
            let restored = Shell::new(&copy);
            let records = restored.ok("consume kept --format %o=%v\\n");
            let count = records.lines().count() as u64;
            assert!(count >= expected, "{count} records of {expected}");
            for (n, line) in records.lines().enumerate() {
                assert_eq!(line, format!("{n}={}:{}", n / 100, n % 100));
            }
            let group = restored.ok("group describe readers");
            assert!(group.contains(&format!("  {}  ", 7 * (n + 1))), "{group}");
        }
    });
    shell.broker.stop();
    let stopped = run("backup", &backup, &data, &[]);
    assert!(text(&stopped.stderr).contains("no broker is running"), "{}", text(&stopped.stderr));
    Shell::new(&backup).fed("produce kept", "mine\n");
    let shell = Shell::new(&data);
    let used = run("backup", &backup, &data, &[]);
    assert!(text(&used.stderr).contains("no longer a backup"), "{}", text(&used.stderr));
    drop(shell);
}

#[test]
fn a_backup_that_was_interrupted_leaves_the_one_before() {
    let dir = scratch();
    let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
    let shell = Shell::new(&data);
    shell.fed("produce t", "one\ntwo\n");
    ok(&run("backup", &backup, &data, &[]));
    // As if the next had copied some and ended.
    let segment = backup.join("t-0/00000000000000000000.log");
    let mut bytes = fs::read(&segment).expect("read");
    bytes.extend([7; 5000]);
    fs::write(&segment, bytes).expect("written");
    fs::create_dir(backup.join("u-0")).expect("made");
    fs::write(backup.join("u-0/00000000000000000000.log"), [7; 100]).expect("written");
    check(&backup);
    let copy = dir.path().join("copy");
    ok(&run("restore", &backup, &copy, &[]));
    assert_eq!(Shell::new(&copy).ok("consume t"), "one\ntwo\n");
    shell.fed("produce t", "three\n");
    shell.fed("produce u", "first\n");
    ok(&run("backup", &backup, &data, &[]));
    check(&backup);
    let restored = Shell::new(&backup);
    assert_eq!(restored.ok("consume t"), "one\ntwo\nthree\n");
    assert_eq!(restored.ok("consume u"), "first\n");
}

#[test]
fn what_came_after_a_time_or_an_offset_is_left_out() {
    let dir = scratch();
    let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
    let shell = hasty(&data);
    shell.ok("topic create t --config max.message.bytes=5000000");
    shell.fed("produce t", "one\n");
    shell.fed("produce t", "two\n");
    shell.ok("consume t -g readers");
    std::thread::sleep(std::time::Duration::from_millis(20));
    shell.fed("produce t", "three\n");
    shell.ok("consume t -g readers");
    let late = shell.ok("consume t --from 2 --format %T");
    let late: i64 = late.parse().expect("a time");
    ok(&run("backup", &backup, &data, &[]));
    let early = dir.path().join("early");
    ok(&run("restore", &backup, &early, &["--until", &(late - 10).to_string()]));
    check(&early);
    let restored = Shell::new(&early);
    assert_eq!(restored.ok("consume t"), "one\ntwo\n");
    let group = restored.ok("group describe readers");
    assert!(group.lines().any(|l| l.starts_with("t ") && l.contains("  2  ")), "{group}");
    let topic = restored.ok("topic describe t --json");
    assert!(topic.contains("5000000"), "{topic}");
    restored.fed("produce t", "other\n");
    assert_eq!(restored.ok("consume t --format %o%v,"), "0one,1two,2other,");
    let short = dir.path().join("short");
    ok(&run("restore", &backup, &short, &["--offset", "t-0=1"]));
    assert_eq!(Shell::new(&short).ok("consume t"), "one\n");
    let unknown = run("restore", &backup, &dir.path().join("x"), &["--offset", "t-1=1"]);
    assert!(text(&unknown.stderr).contains("no such partition"), "{}", text(&unknown.stderr));
    let whole = dir.path().join("whole");
    ok(&run("restore", &backup, &whole, &[]));
    let again = run("restore", &backup, &whole, &[]);
    assert!(text(&again.stderr).contains("choose a new directory"), "{}", text(&again.stderr));
}
