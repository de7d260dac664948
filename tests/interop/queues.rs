//! Share groups, delegation tokens and client metrics with third-party clients.

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, make_certificates, write_config};
use crate::clients::{python, run};
use crate::metrics::{HTTP, page};
use crate::shell::{root, scratch, sordini, text};
use std::process::Command;

#[test]
fn librdkafka_works_off_a_queue_with_dead_letters() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &[]);
    let script = root().join("tests/clients/confluent_share.py");
    run(Command::new(python()).arg(script).arg(broker.addr.to_string()), 2);
    broker.stop();
}

#[test]
fn java_works_off_a_queue_with_a_delegation_token_and_pushes_its_metrics() {
    let dir = scratch();
    make_certificates(dir.path());
    let served = write_config(dir.path(), "server.properties", 2);
    let admin = write_config(dir.path(), "admin.properties", 3);
    let settings = [AUTHORIZER, "super.users=User:admin", "delegation.token.secret.key=secret"];
    let mut args = vec!["--config", &served, "--topic", "jobs"];
    args.extend(settings.iter().flat_map(|setting| ["--set", setting]).chain(HTTP));
    let broker = Broker::start(&dir.path().join("data"), &args);
    let addr = format!("localhost:{}", broker.addr.port());
    let out = sordini(["produce", "jobs", "--broker", &addr, "--command-config", &admin], "a\nb\n");
    assert!(out.status.success(), "{}", text(&out.stderr));

    let classes = format!("{}/*", root().join("target/clients/java").display());
    let mut java = Command::new("java");
    java.args(["-cp", &classes]).arg(root().join("tests/clients/Queues.java"));
    let out = java.args([&*admin, &addr, "jobs", "2"]).output().expect("Java runs");
    assert!(out.status.success(), "{}", text(&out.stderr));
    assert_eq!(text(&out.stdout), "[a#1, a#2, b#1, b#2]\nrefused\n");

    let page = page(&broker);
    assert!(page.contains("sordini_share_records_total{event=\"accepted\"} 2\n"), "{page}");
    let pushed = |line: &str| line.starts_with("sordini_client_consumer_");
    assert!(page.lines().any(|l| pushed(l) && l.contains("client_id=\"worker\"")), "{page}");
    broker.stop();
}
