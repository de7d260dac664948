//! The commands as people use them, against a broker in a process of its own.

mod damaged;
mod definitions;
mod examples;
mod failover;
mod guards;
mod operating;

use crate::broker::Broker;
use crate::ports::reserve;
use crate::process::until;
use crate::shell::{Shell, scratch, sordini, text};
use std::fs;
use std::io::{Seek, SeekFrom, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

#[test]
fn a_topic_is_made_shown_changed_and_deleted() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    shell.ok("topic create orders --partitions 3 --config retention.ms=60000");
    assert!(shell.ok("topic list").contains("orders  3           1"));
    let described = shell.ok("topic describe orders");
    assert!(described.contains("retention.ms  60000"), "{described}");
    shell.ok("topic alter orders --partitions 5 --set max.message.bytes=2000 --unset retention.ms");
    let described = shell.ok("topic describe orders --json");
    let described: serde_json::Value = serde_json::from_str(&described).expect("JSON");
    assert_eq!(described["partitions"].as_array().map(Vec::len), Some(5));
    assert_eq!(described["configs"], serde_json::json!({ "max.message.bytes": "2000" }));
    assert_eq!(described["flush"], "durable");
    let loses = |what: &str| shell.ok("topic describe orders").contains(what);
    assert!(loses("so a crash loses none"));
    shell.ok("topic alter orders --set flush=relaxed");
    assert!(loses("can lose the most recently acknowledged records"));
    shell.ok("topic alter orders --unset flush");
    let exists = shell.refused("topic create orders");
    assert!(exists.contains("TOPIC_ALREADY_EXISTS 36); use another name"), "{exists}");
    shell.ok("topic create orders --if-not-exists");
    let unknown = shell.refused("topic alter orders --set colour=blue");
    assert!(unknown.contains("INVALID_CONFIG 40)"), "{unknown}");
    let before = shell.ok("topic describe orders");
    shell.refused("topic alter orders --partitions 2 --set retention.ms=5555");
    shell.refused("topic alter orders --partitions 7 --set colour=blue");
    assert_eq!(shell.ok("topic describe orders"), before, "a refusal changed something");
    shell.ok("topic delete orders");
    assert!(shell.refused("topic delete orders").contains("UNKNOWN_TOPIC_OR_PARTITION 3)"));
    shell.ok("topic delete orders --if-exists");
}

#[test]
fn what_is_produced_is_consumed_with_keys_headers_and_places() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    shell.ok("topic create t --partitions 4");
    shell.fed("produce t -k : --header a=b --header a=c", "k:v1\nk:v2\nk:\nno key\n");
    let all = shell.ok("consume t --format %o|%k|%v|%h\\n");
    for line in ["0|k|v1|a=b,a=c", "1|k|v2|a=b,a=c", "2|k||a=b,a=c", "||no key|a=b,a=c"] {
        assert!(all.lines().any(|l| l.ends_with(line)), "{line} is missing: {all}");
    }
    shell.fed("produce t --partition 3 --empty-is-null -k :", "x:\n");
    let last: serde_json::Value =
        serde_json::from_str(&shell.ok("consume t -p 3 --from -1 --json")).expect("JSON");
    assert_eq!((&last["key"], &last["value"]), (&"x".into(), &serde_json::Value::Null));
    let ends = shell.refused("consume t -p 3 --from 1000");
    assert!(ends.contains("expected an offset of partition 3 of t from 0 to"), "{ends}");
    assert!(shell.refused("consume t -p 9").contains("from 0 to 3, got 9"));
    assert!(shell.refused("consume nothing").contains("`sordini topic list`"));
}

#[test]
fn a_consumer_that_follows_outlives_a_broker_and_prints_each_record_once() {
    let dir = scratch();
    let data = dir.path().join("data");
    let shell = Shell::new(&data);
    let half = |from: u32| (from..from + 1000).map(|i| format!("{i}\n")).collect::<String>();
    shell.ok("topic create t");
    shell.fed("produce t", &half(0));
    let addr = shell.broker.addr.to_string();
    let said = |name: &str| fs::File::create(dir.path().join(name)).expect("made");
    let read = |name: &str| fs::read_to_string(dir.path().join(name)).expect("there");
    let follow = |timeout: &str, out: &str| {
        Command::new(env!("CARGO_BIN_EXE_sordini"))
            .args(["consume", "t", "--follow", "--broker", &addr, "--timeout", timeout])
            .stdout(said(out))
            .stderr(said(&format!("{out}.err")))
            .spawn()
            .expect("the program starts")
    };
    let (mut patient, mut hasty) = (follow("30", "patient"), follow("1", "hasty"));
    let until = |done: &dyn Fn() -> bool, what: &str| {
        let since = Instant::now();
        while !done() {
            assert!(since.elapsed() < Duration::from_secs(20), "{what}: {}", read("patient.err"));
            std::thread::sleep(Duration::from_millis(5));
        }
    };
    until(&|| read("patient") == half(0) && read("hasty") == half(0), "the first half");
    shell.broker.kill();
    assert_eq!(hasty.wait().expect("it ends").code(), Some(1));
    assert!(read("hasty.err").contains("gave up after 1 s"), "{}", read("hasty.err"));
    until(&|| read("patient.err").ends_with('\n'), "the notice");
    let waits = read("patient.err");
    assert!(waits.contains("trying again for 30 s") && waits.lines().count() == 1, "{waits}");
    let shell = Shell { broker: Broker::start_at(&addr, &data, &[]) };
    shell.fed("produce t", &half(1000));
    until(&|| read("patient").len() >= (half(0) + &half(1000)).len(), "the second half");
    assert!(read("patient") == half(0) + &half(1000), "each record once and in order");
    patient.kill().expect("it runs");
    patient.wait().expect("it ends");
}

#[test]
fn a_directory_is_checked_and_its_files_are_printed() {
    let dir = scratch();
    let data = dir.path().join("data");
    let shell = Shell::new(&data);
    shell.fed("produce t", "a\nb\n");
    let path = data.to_str().expect("UTF-8");
    let busy = sordini(["check", path], "");
    assert!(text(&busy.stderr).contains("is in use by pid"), "{}", text(&busy.stderr));
    // An orderly end would leave a checkpoint that needs nothing of the journal.
    shell.broker.kill();
    let out = sordini(["check", path], "");
    assert!(out.status.success(), "{}{}", text(&out.stdout), text(&out.stderr));
    let journal = data.join("journal/00000001.journal");
    let dumped = text(&sordini(["dump", journal.to_str().expect("UTF-8")], "").stdout);
    assert!(dumped.starts_with("journal file 1, format 1"), "{dumped}");
    let stranger = dir.path().join("stranger");
    fs::write(&stranger, "x").expect("written");
    let out = sordini(["dump", stranger.to_str().expect("UTF-8")], "");
    let said = text(&out.stderr);
    assert!(said.contains("is not a file of a data directory"), "{said}");
    assert!(said.contains("checkpoint/previous") && said.contains("partition.metadata"), "{said}");
    let metadata = dir.path().join("partition.metadata");
    fs::write(&metadata, "topic_id: x\n").expect("written");
    let dumped = text(&sordini(["dump", metadata.to_str().expect("UTF-8")], "").stdout);
    assert!(dumped.contains("topic_id: x"), "{dumped}");
    // A block of a group that was synced long ago is not what was written: damage, and an exit code.
    let mut file = fs::File::options().write(true).open(&journal).expect("there");
    file.seek(SeekFrom::Start(2 * 4096)).expect("within");
    file.write_all(&[0x5a; 4096]).expect("written");
    let out = sordini(["check", path], "");
    assert_eq!(out.status.code(), Some(1), "{}", text(&out.stdout));
    assert!(text(&out.stdout).contains("DAMAGE  journal"), "{}", text(&out.stdout));
}

/// Every file below a directory: its path, when it was written, and its bytes.
fn everything(dir: &Path) -> Vec<(PathBuf, SystemTime, Vec<u8>)> {
    let (mut all, mut dirs) = (Vec::new(), vec![dir.to_owned()]);
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).expect("a directory").flatten() {
            let (path, meta) = (entry.path(), entry.metadata().expect("its metadata"));
            match meta.is_dir() {
                true => dirs.push(path),
                false => {
                    let written = meta.modified().expect("a time");
                    all.push((path.clone(), written, fs::read(path).expect("its bytes")));
                }
            }
        }
    }
    all.sort();
    all
}

#[test]
fn power_failures_are_rehearsed_on_a_data_directory_that_stays_as_it_is() {
    let dir = scratch();
    let data = dir.path().join("data");
    let broker = Broker::start(&data, &["--set", "journal.bytes=33554432"]);
    let shell = Shell { broker };
    shell.fed("produce orders", &(0..500).map(|n| format!("{n}\n")).collect::<String>());
    let file = dir.path().join("rehearsal.toml");
    let scenario = |topic: &str| {
        let text = format!(
            "title = \"the power fails\"\nseeds = 2\nspan = \"4s\"\n\
             topic = {{ name = \"{topic}\", partitions = 2 }}\n\
             [[load]]\nkind = \"produce\"\nrate = \"100/s\"\n\
             [[fault]]\nkind = \"power_loss\"\nwhen = \"1s..3s\"\ntimes = 3\nmend = \"10ms..100ms\"\n"
        );
        fs::write(&file, text).expect("written");
    };
    scenario("rehearsal");
    let (file, path) = (file.to_str().expect("UTF-8"), data.to_str().expect("UTF-8"));
    let run = || sordini(["sim", "run", file, "--image", path], "");
    let busy = run();
    assert_eq!(busy.status.code(), Some(2), "{}", text(&busy.stdout));
    assert!(text(&busy.stderr).contains("is in use by pid"), "{}", text(&busy.stderr));
    shell.broker.kill();

    let before = everything(&data);
    let out = run();
    let said = text(&out.stdout) + &text(&out.stderr);
    assert!(out.status.success() && said.contains("power_loss "), "{said}");
    assert!(everything(&data) == before, "the directory is not what it was");
    let again = text(&run().stdout);
    let hash = |said: &str| said.split("hash ").nth(1).map(|rest| rest[..16].to_owned());
    assert_eq!(hash(&again), hash(&said));

    // The one that docs/internals/testing.md names, whose journal is a hundredth of this one's.
    let named = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/storage/power_loss.toml");
    let small = sordini(["sim", "run", named, "--seed", "1", "--jobs", "0", "--image", path], "");
    assert!(small.status.success(), "{}", text(&small.stdout));

    scenario("orders");
    let taken = run();
    assert_eq!(taken.status.code(), Some(2), "{}", text(&taken.stdout));
    assert!(text(&taken.stderr).contains("has topic orders"), "{}", text(&taken.stderr));
    let nowhere = sordini(["sim", "replay", file, "--seed", "1", "--image", "nowhere"], "");
    assert!(text(&nowhere.stderr).contains("nowhere is not a Sordini data directory"));
}

#[test]
fn a_reader_that_leaves_is_no_error() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    shell.fed("produce t", &"x\n".repeat(200_000));
    let addr = shell.broker.addr.to_string();
    let mut child = Command::new(env!("CARGO_BIN_EXE_sordini"))
        .args(["consume", "t", "--broker", &addr])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the program starts");
    drop(child.stdout.take());
    assert!(child.wait().expect("it ends").success());
}

#[test]
fn a_command_whose_reader_has_left_still_acts() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    shell.ok("topic create first");
    shell.ok("topic create second");
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let status = Command::new(env!("CARGO_BIN_EXE_sordini"))
        .args(["topic", "delete", "first", "missing", "second"])
        .args(["--broker", &shell.broker.addr.to_string()])
        .stdout(writer)
        .stderr(Stdio::null())
        .status();
    assert_eq!(status.expect("it ends").code(), Some(1), "one of the topics does not exist");
    assert!(!shell.ok("topic list").contains("second"));
}

#[test]
fn a_bench_measures_beside_the_limits_and_leaves_nothing_behind() {
    let dir = scratch();
    let shell = Shell::new(&dir.path().join("data"));
    let limits = dir.path().to_str().expect("UTF-8");
    let short = format!("--seconds 0.3 --warm-up 0.05 --json --limits {limits}");
    let bench = |words: &str| -> serde_json::Value {
        let mut said = serde_json::Value::Null;
        // One slow sync can outlast so short a measurement.
        until("a measured request", || {
            said =
                serde_json::from_str(&shell.ok(&format!("bench {words} {short}"))).expect("JSON");
            said["requests"].as_u64() > Some(0)
        });
        said
    };
    let small = bench("small --connections 8");
    assert!(small["limits"]["group_commit_requests_per_second"].as_f64() > Some(0.0), "{small}");
    let has_cpu = small["broker_cpu_us_per_request"].is_number();
    assert_eq!(has_cpu, crate::process::USES_LINUX, "{small}");
    assert!(has_cpu || shell.refused("bench small --pid 1").contains("only on Linux"));
    let open = bench("latency --rate 100 --connections 4");
    let rate = open["requests_per_second"].as_f64().expect("a number");
    assert!(rate < 150.0, "100 requests a second were asked for: {open}");
    let consume = bench("consume --fill-bytes 2000000 --connections 2");
    assert!(consume["records_per_second"].as_f64() > Some(0.0), "{consume}");
    bench("large --topics 2 --partitions 2");
    let lz4 = bench("small --compression lz4");
    assert_eq!(lz4["compression"], "lz4");
    assert!(lz4["batch_bytes"].as_u64() < Some(3000), "{lz4}");
    // The header of a batch and of a record come on top.
    let tiny = bench("small --request-bytes 10");
    assert_eq!(tiny["record_bytes"], 10);
    assert!((71..100).contains(&tiny["batch_bytes"].as_u64().expect("a number")), "{tiny}");
    let refused = shell.refused("bench small --request-bytes 10 --record-bytes 11");
    assert!(refused.contains("at least a record's 11, got 10"), "{refused}");
    let nowhere = dir.path().join("nowhere");
    let refused = shell.refused(&format!("bench small --limits {}", nowhere.display()));
    assert!(refused.contains("a directory that is there"), "{refused}");
    assert!(!nowhere.exists());
    assert_eq!(shell.ok("topic list"), "", "the topics of the loads remain");
}

/// As in `sordini serve & sordini topic create t`.
#[test]
fn a_command_waits_for_a_broker_that_is_just_starting() {
    let dir = scratch();
    let addr = reserve().to_string();
    // Nobody ever listens on the first.
    let both = format!("{},{addr}", reserve());
    let begin = |words: &str, brokers: &str| {
        Command::new(env!("CARGO_BIN_EXE_sordini"))
            .args(words.split(' '))
            .env("SORDINI_BROKER", brokers)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program starts")
    };
    let commands = [
        ("topic create t", &addr),
        ("topic list", &both),
        ("produce u", &addr),
        ("bench latency --seconds 0.1 --warm-up 0", &addr),
    ];
    let started = commands.map(|(words, brokers)| (words, begin(words, brokers)));
    std::thread::sleep(Duration::from_millis(300));
    let shell = Shell { broker: Broker::start_at(&addr, dir.path(), &[]) };
    for (words, child) in started {
        let out = child.wait_with_output().expect("it ends");
        assert!(out.status.success(), "{words}: {}", text(&out.stderr));
    }
    shell.ok("topic describe t");
    shell.broker.stop();
    let since = Instant::now();
    let out = begin("produce t --timeout 1", &addr).wait_with_output().expect("it ends");
    assert!(text(&out.stderr).contains("gave up after 1 s: cannot connect"), "{:?}", out);
    assert!(since.elapsed() > Duration::from_millis(800), "after {:?}", since.elapsed());
}

#[test]
fn what_is_no_broker_is_told_at_once() {
    let stranger = TcpListener::bind("127.0.0.1:0").expect("a port");
    let addr = stranger.local_addr().expect("bound").to_string();
    for (greeting, name) in
        [(&b"HTTP/1.1 400 Bad Request\r\n"[..], "web server"), (&[0x15, 3, 3, 0, 2, 2, 40], "TLS")]
    {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let (mut socket, _) = stranger.accept().expect("a connection");
                socket.write_all(greeting).expect("it reads");
                // Closing with the request unread would reset the connection.
                let _ = std::io::copy(&mut socket, &mut std::io::sink());
            });
            let out = sordini(["topic", "list", "--broker", &addr], "");
            let said = text(&out.stderr);
            assert!(said.contains("is this its plaintext port?") && said.contains(name), "{said}");
        });
    }
}

#[test]
fn a_bench_that_is_interrupted_takes_its_topics_with_it() {
    let dir = scratch();
    let shell = Shell::new(&dir.path().join("data"));
    let addr = shell.broker.addr.to_string();
    for (signal, load, code) in [("-INT", "small", 130), ("-TERM", "consume", 143)] {
        let mut child = Command::new(env!("CARGO_BIN_EXE_sordini"))
            .args(["bench", load, "--seconds", "60", "--broker", &addr])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("the program starts");
        crate::process::until("its topic", || shell.ok("topic list").contains("bench-"));
        crate::process::signal(child.id(), signal);
        assert_eq!(child.wait().expect("it ends").code(), Some(code));
        assert_eq!(shell.ok("topic list"), "", "{load}");
    }
}

#[test]
fn sim_list_shows_parameters_with_their_defaults() {
    let listed = text(&sordini(["sim", "list", "disk_slow", "consume"], "").stdout);
    for word in ["factor = 20", "where = \"any\"", "wait = \"5ms\"", "clients = 1"] {
        assert!(listed.contains(word), "{word} in {listed}");
    }
    assert!(!listed.contains("power_loss") && !listed.contains("MARK"), "{listed}");
    assert_eq!(sordini(["sim", "list", "earthquake"], "").status.code(), Some(2));
}

#[test]
fn sim_prints_the_same_costs_for_the_same_seed() {
    let scenario = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/mutants/Q11.toml");
    let costs = |command| {
        let out = text(&sordini(["sim", command, scenario, "--seed", "0", "--cost"], "").stdout);
        let ledger = out.lines().skip_while(|line| !line.starts_with("COUNT"));
        ledger.take_while(|line| !line.starts_with("1 runs")).collect::<Vec<_>>().join("\n")
    };
    let ledger = costs("run");
    assert!(ledger.contains("bytes written per byte accepted"), "{ledger}");
    assert!(ledger.contains("% (seed 0)"), "{ledger}");
    assert_eq!(ledger, costs("replay"));
}

#[test]
fn sim_warns_of_several_nodes_that_are_no_cluster() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("three.toml");
    std::fs::write(&file, "title = 'three'\nnodes = 3\nspan = '1s'\nseed = 1").expect("written");
    let out = sordini(["sim", "run", file.to_str().expect("UTF-8")], "");
    assert!(out.status.success() && text(&out.stdout).contains("passed: 1 run"));
    assert!(text(&out.stderr).contains("three.toml:2: scenario: nodes = 3 without cluster = true"));
}
