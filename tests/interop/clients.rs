//! Clients that nobody here wrote: kcat, kafka-python, confluent-kafka, aiokafka and kafkajs.
//!
//! `tests/clients/setup.sh` sets them up, pinned, in a directory of their own below `target/`.

use crate::broker::Broker;
use crate::shell::root;
use crate::tester::Tester;
use std::path::PathBuf;
use std::process::Command;

/// The path of something that `tests/clients/setup.sh` has installed.
pub fn installed(name: &str) -> PathBuf {
    let path = root().join("target/clients").join(name);
    assert!(path.exists(), "{} is missing: run tests/clients/setup.sh", path.display());
    path
}

/// The Python that has the clients.
pub fn python() -> PathBuf {
    installed("venv/bin/python")
}

/// Runs one client's steps; its last line on stdout is a summary in JSON.
pub fn run(command: &mut Command, expected: u64) {
    let out = command.output().expect("the client starts");
    let text = String::from_utf8_lossy(&out.stdout);
    let summary: serde_json::Value =
        text.lines().last().and_then(|line| serde_json::from_str(line).ok()).unwrap_or_else(|| {
            panic!("no summary: {text}\n{}", String::from_utf8_lossy(&out.stderr))
        });
    let (client, steps) = (&summary["client"], &summary["steps"]);
    let failed: Vec<_> = steps
        .as_array()
        .expect("steps")
        .iter()
        .filter(|s| s["ok"] == false && s["skipped"] != true)
        .collect();
    println!(
        "{client} {}: {} passed, {} failed",
        summary["version"],
        summary["passed"],
        failed.len()
    );
    assert!(failed.is_empty(), "{client}: {failed:#?}");
    assert_eq!(summary["passed"], expected, "{client} ran fewer steps than it has");
}

#[test]
fn real_clients_produce_consume_share_groups_commit_transactions_and_administer() {
    let python = python();
    let data = tempfile::tempdir().expect("a scratch directory");
    let broker = Broker::start(data.path(), &["--set", "group.initial.rebalance.delay.ms=0"]);
    let addr = broker.addr.to_string();
    let clients = root().join("tests/clients");
    let kcat = clients.join("kcat_basic.sh");
    run(Command::new("bash").arg(kcat).arg(&addr), 17);
    for (script, steps) in
        [("kafka_python_basic.py", 24), ("confluent_basic.py", 27), ("aiokafka_basic.py", 21)]
    {
        run(Command::new(&python).arg(clients.join(script)).arg(&addr), steps);
    }
    let only = ["--only", "core,codec,groups,admin,idempotent_producer"];
    let mut assigned = Command::new(&python);
    assigned.env("GROUP_PROTOCOL", "consumer").arg(clients.join("confluent_basic.py"));
    run(assigned.arg(&addr).args(only), 23);
    let modules = root().join("target/clients/node/node_modules");
    let mut node = Command::new("node");
    node.env("NODE_PATH", modules).arg(clients.join("kafkajs_basic.js"));
    run(node.arg(&addr), 15);
    broker.stop();
}

/// Runs a program that orders brokers; it must go well.
fn order(tester: &Tester, program: &mut Command) -> String {
    let helper = root().join("clients/python");
    program.env("SORDINI_TEST_API", format!("http://{}", tester.http)).env("PYTHONPATH", helper);
    let done = program.output().expect("it starts");
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    String::from_utf8_lossy(&done.stdout).into_owned()
}

#[test]
fn tests_that_use_a_copied_helper_keep_working() {
    let tester = Tester::start(&[]);
    let dir = tempfile::tempdir().expect("a scratch directory");
    // Away from the package, as a user has it.
    for file in ["clients/python/sordini_test.py", "tests/clients/copied/first_test.py"] {
        let file = root().join(file);
        std::fs::copy(&file, dir.path().join(file.file_name().expect("a name"))).expect("copied");
    }
    order(&tester, Command::new(python()).arg("-E").arg(dir.path().join("first_test.py")));

    let file = root().join("tests/clients/copied/FirstTest.java");
    let classes =
        format!("{}/*:{}", root().join("target/clients/java").display(), dir.path().display());
    let helper = root().join("clients/java/SordiniBroker.java");
    let mut compiler = Command::new("javac");
    compiler.args(["-Xlint:all", "-Werror", "-cp", &classes, "-d"]).arg(dir.path());
    order(&tester, compiler.arg(helper).arg(file));
    order(&tester, Command::new("java").args(["-cp", &classes, "FirstTest"]));
}

#[test]
fn real_clients_see_what_a_test_makes_happen() {
    let python = python();
    let tester = Tester::start(&[]);
    let script = root().join("tests/clients/actions.py");
    let said = order(&tester, Command::new(&python).arg(script));
    assert_eq!(said.lines().count(), 5, "{said}");
}
