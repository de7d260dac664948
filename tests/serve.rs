//! `sordini serve`: how a broker starts, or says why it does not, and how it ends.

mod existing_files;

use crate::broker::Broker;
use crate::ports::reserve;
use crate::process::{DEADLINE, serve};
use crate::shell::{Shell, scratch, sordini, text};
use crate::wire::Wire;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use std::fs;
use std::net::TcpListener;
use std::os::unix::net::UnixDatagram;
use std::process::{Command, Stdio};
use std::time::Duration;

#[test]
fn a_broker_that_is_stopped_ends_well_whatever_it_is_doing() {
    let dir = scratch();
    let data = dir.path().join("data");
    let lines = "x".repeat(99) + "\n";
    for round in 1..=4 {
        let shell = Shell { broker: Broker::start(&data, &[]) };
        shell.fed("produce t", &lines.repeat(20_000));
        shell.broker.stop();
        let out = sordini(["check", data.to_str().expect("UTF-8")], "");
        let said = text(&out.stdout);
        assert!(out.status.success(), "round {round}: {said}");
        // What is stopped in order leaves the journal to nobody.
        let behind = said.split(", ").last().expect("a sentence");
        assert!(behind.ends_with("(0 B)\n"), "round {round}: {said}");
    }
    // In the middle of a start, too.
    for ms in [0, 2, 5, 10, 20] {
        let mut child = Command::new(env!("CARGO_BIN_EXE_sordini"))
            .args(["serve", "--listen", "127.0.0.1:0", "--data"])
            .arg(&data)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("the program starts");
        std::thread::sleep(std::time::Duration::from_millis(ms));
        crate::process::signal(child.id(), "-TERM");
        child.wait().expect("it ends");
    }
    let shell = Shell { broker: Broker::start(&data, &[]) };
    assert_eq!(shell.ok("consume t --from -1"), lines);
    let described = shell.ok("topic describe t");
    assert!(described.contains("80000"), "{described}");
}

#[test]
fn a_broker_that_cannot_start_says_why_and_what_to_do() {
    let dir = scratch();
    let path = dir.path().join("data");
    let data = path.to_str().expect("UTF-8");
    let serve = |args: &[&str]| {
        let words = ["serve", "--data", data, "--listen"].into_iter();
        let out = sordini(words.chain(args.iter().copied()), "");
        assert_eq!(out.status.code(), Some(1), "{args:?}");
        text(&out.stderr)
    };
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = taken.local_addr().expect("bound").to_string();
    let said = serve(&[&port]);
    assert!(said.contains("stop that process or choose another port"), "{said}");
    let said = serve(&["127.0.0.1:0", "--set", "num.partition=3"]);
    assert!(said.contains("did you mean num.partitions?"), "{said}");
    let said = serve(&["127.0.0.1:0", "--config", "/nonexistent"]);
    assert!(said.contains("cannot read the configuration file /nonexistent"), "{said}");
    assert!(said.contains("No such file"), "{said}");
    let file = dir.path().join("sordini.toml");
    fs::write(&file, "num.partitions = \"x\"\n").expect("written");
    let file = file.to_str().expect("UTF-8");
    let said = serve(&["127.0.0.1:0", "--config", file]);
    assert!(
        said.contains(&format!("in the configuration file {file}, line 1: Invalid value x")),
        "{said}"
    );
    assert!(said.contains("num.partitions") && said.contains("for the default 1"), "{said}");
    let said = serve(&["127.0.0.1:0", "--config", file, "--set", "num.partitions=y"]);
    assert!(!said.contains(file) && said.contains("Invalid value y"), "{said}");
    fs::create_dir(&path).expect("made");
    fs::write(path.join(".sordini"), "format 99\n").expect("written");
    let said = serve(&["127.0.0.1:0"]);
    assert!(said.contains("has format 99"), "{said}");
    let checked = sordini(["check", data], "");
    assert_eq!(checked.status.code(), Some(1), "{}", text(&checked.stdout));
    assert!(text(&checked.stderr).contains("has format 99"), "{}", text(&checked.stderr));
    fs::remove_file(path.join(".sordini")).expect("removed");
    fs::write(path.join("thesis.tex"), "").expect("written");
    let said = serve(&["127.0.0.1:0"]);
    assert!(said.contains("contains \"thesis.tex\""), "{said}");
    assert_eq!(fs::read_dir(&path).expect("there").count(), 1, "something was left there");
    fs::remove_file(path.join("thesis.tex")).expect("removed");
    let first = Shell { broker: Broker::start(&path, &["--set", "cluster.id=castle"]) };
    first.ok("topic create t");
    first.broker.stop();
    let said = serve(&["127.0.0.1:0", "--set", "cluster.id=village"]);
    assert!(said.contains("belongs to cluster castle"), "{said}");
    let said = serve(&["127.0.0.1:0", "--set", "node.id=7"]);
    assert!(said.contains("belongs to node 1"), "{said}");
    let _running = Broker::start(&path, &[]);
    let said = serve(&["127.0.0.1:0"]);
    assert!(said.contains("is in use by process"), "{said}");
}

/// Starts a broker that must not, and gives what it says.
#[track_caller]
fn refused(args: &[&str]) -> String {
    let dir = scratch();
    let data = dir.path().join("data");
    let words = ["serve", "--listen", "127.0.0.1:0", "--data", data.to_str().expect("UTF-8")];
    let out = sordini(words.into_iter().chain(args.iter().copied()), "");
    assert_eq!(out.status.code(), Some(1), "{args:?}: {}", text(&out.stderr));
    assert!(out.stdout.is_empty() && !data.exists(), "{args:?} has started something");
    text(&out.stderr)
}

#[test]
fn a_broker_that_cannot_protect_as_it_is_told_does_not_start() {
    for (key, words) in [
        ("listener.name.plaintext.max.connections.per.ip=1", "cannot be overridden per listener"),
        ("listeners=SASL_PLAINTEXT://127.0.0.1:0", "expected PLAIN, SCRAM-SHA-256"),
        ("authorizer.class.name=a.Strict", "StandardAuthorizer"),
    ] {
        let said = refused(&["--set", key]);
        assert!(said.contains(words), "{key}: {said}");
    }
}

#[test]
fn a_level_that_is_none_silences_nothing() {
    for level in ["warning", "inof"] {
        let said = refused(&["--log", level]);
        assert!(said.contains(&format!("--log={level}: ")) && said.contains("warn"), "{said}");
    }
    let out = Command::new(env!("CARGO_BIN_EXE_sordini"))
        .args(["serve", "--listen", "127.0.0.1:0", "--data", "/nonexistent/data"])
        .env("RUST_LOG", "nonsense")
        .output()
        .expect("the program starts");
    assert!(text(&out.stderr).contains("RUST_LOG=nonsense: "), "{}", text(&out.stderr));
}

#[test]
fn clients_are_told_no_address_that_nobody_can_connect_to() {
    assert!(refused(&["--advertise", "0.0.0.0:9092"]).contains("--advertise 0.0.0.0:9092: "));
    assert!(refused(&["--advertise", "localhost:0"]).contains("cannot connect to port 0"));
    let key = "advertised.listeners=PLAINTEXT://[::]:9092";
    assert!(refused(&["--set", key]).contains("cannot connect to ::"));
}

/// In Kafka's syntax, as its own file is written, and as Windows saves it.
#[test]
fn a_broker_starts_with_kafkas_own_file() {
    let dir = scratch();
    let file = dir.path().join("server.properties");
    // Clients go where they are told: a port that is this test's.
    let port = reserve().port();
    let lines = "# caf\u{e9}\n! another comment\nprocess.roles=broker,controller\nnode.id=7\n\
                 listeners=PLAINTEXT://:9092,CONTROLLER://:9093\n\
                 advertised.listeners=PLAINTEXT://localhost:PORT,CONTROLLER://localhost:9093\n\
                 controller.listener.names=CONTROLLER\n\
                 listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL\n\
                 log.cleanup.policy=compact,\\\n  delete\nnum.partitions : 3\nlog.flush relaxed\n"
        .replace("PORT", &port.to_string());
    let latin: Vec<u8> = lines.replace('\n', "\r\n").chars().map(|c| c as u8).collect();
    for (n, bytes) in [lines.as_bytes(), &latin].into_iter().enumerate() {
        fs::write(&file, bytes).expect("written");
        let config = ["--config", file.to_str().expect("UTF-8"), "--set", "node.id=1"];
        let (listen, data) = (format!("127.0.0.1:{port}"), dir.path().join(n.to_string()));
        let shell = Shell { broker: Broker::start_at(&listen, &data, &config) };
        shell.ok("topic create t");
        let described = shell.ok("topic describe t --all");
        assert!(described.contains("flush=relaxed"), "{described}");
        assert!(described.contains("compact,delete"), "{described}");
        assert_eq!(described.lines().filter(|line| line.contains("  1  ")).count(), 3);
    }
    fs::write(&file, "num.partitions=x\n").expect("written");
    let said = refused(&["--config", file.to_str().expect("UTF-8")]);
    assert!(said.contains("server.properties, line 1: Invalid value x"), "{said}");
}

#[test]
fn topics_are_there_as_soon_as_the_file_says_that_the_broker_is_ready() {
    let dir = tempfile::tempdir().expect("a scratch directory");
    let file = dir.path().join("ready");
    let name = file.to_str().expect("text");
    let data = dir.path().join("data");
    let broker = Broker::start(&data, &["--topic", "orders:3", "--ready-file", name]);
    let said = fs::read_to_string(&file).expect("it is ready");
    assert_eq!(said.trim(), broker.addr.to_string());
    let mut list = Command::new(env!("CARGO_BIN_EXE_sordini"));
    let list = list.args(["topic", "list", "--json", "--broker", said.trim()]).output();
    let list = String::from_utf8(list.expect("it runs").stdout).expect("text");
    assert!(list.contains("orders") && list.contains('3'), "{list}");
    broker.stop();
    assert!(!file.exists(), "nobody is ready any more");
}

#[test]
fn systemd_is_told_when_the_broker_is_ready() {
    let dir = scratch();
    let path = dir.path().join("notify");
    let socket = UnixDatagram::bind(&path).expect("a socket");
    socket.set_read_timeout(Some(DEADLINE)).expect("a time");
    let mut child = Command::new(env!("CARGO_BIN_EXE_sordini"))
        .args(["serve", "--listen", "127.0.0.1:0", "--data"])
        .arg(dir.path().join("data"))
        .env("NOTIFY_SOCKET", &path)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("the program starts");
    let mut said = [0; 64];
    let len = socket.recv(&mut said);
    child.kill().expect("it runs");
    child.wait().expect("it ends");
    assert_eq!(text(&said[..len.expect("a word in time")]).trim(), "READY=1");
}

#[test]
fn each_client_is_told_the_address_of_the_listener_that_it_came_through() {
    let dir = scratch();
    let mut command = Command::new(env!("CARGO_BIN_EXE_sordini"));
    command
        .args(["serve", "--set", "listeners=INSIDE://127.0.0.1:0,HOST://127.0.0.1:0"])
        .args(["--set", "advertised.listeners=INSIDE://broker.example:9092"])
        .args(["--set", "listener.security.protocol.map=INSIDE:PLAINTEXT,HOST:PLAINTEXT"])
        .arg("--data")
        .arg(dir.path());
    let (mut child, line) = serve(&mut command);
    let (said, _) = line.split_once(" (").expect("an end");
    let said = said.strip_prefix("sordini is listening on ").expect("the addresses");
    let mut told = Vec::new();
    for listener in said.split(", ") {
        let addr = listener.parse().expect("an address");
        let mut wire = Wire::connect(addr, Duration::from_secs(10)).expect("it is there");
        let answer = wire.ask::<_, MetadataResponse>(&MetadataRequest::default(), 9);
        let broker = answer.expect("an answer").brokers.remove(0);
        told.push(format!("{}:{}", broker.host, broker.port));
    }
    child.kill().expect("it runs");
    child.wait().expect("it ends");
    let (_, host) = said.split_once(", ").expect("two addresses");
    assert_eq!(told, ["broker.example:9092", host]);
}
