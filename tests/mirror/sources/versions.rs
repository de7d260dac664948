//! Sources behind a proxy that limits their versions, and records the requests.

use super::proxy::{self, KAFKA_2_4, LIKE_EVENT_HUBS, LIKE_REDPANDA, Requests, Versions};
use crate::certificates::{AUTHORIZER, path};
use crate::mirror::{broker, has};
use crate::process::until;
use crate::shell::{Shell, scratch, text};
use sordini_wire::api::ApiKey;
use std::net::TcpListener;
use std::path::Path;

/// All its commands pass the proxy too.
fn proxied(dir: &Path, versions: Versions, protocol: &str, keys: &[&str]) -> (Shell, Requests) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("bound");
    let advertised = format!("advertised.listeners={protocol}://{address}");
    let keys = keys.iter().copied().chain([&*advertised]);
    let mut shell = broker(dir, "old", &Vec::from_iter(keys.flat_map(|key| ["--set", key])));
    let direct = std::mem::replace(&mut shell.broker.addr, address);
    (shell, proxy::start(listener, direct, versions))
}

fn moves_in_and_back(versions: Versions, lacking: &[&str], fence: &str) {
    let dir = scratch();
    let keys = [AUTHORIZER, "super.users=User:ANONYMOUS", "log.retention.hours=100"];
    let (old, requests) = proxied(dir.path(), versions, "PLAINTEXT", &keys);
    let new = broker(dir.path(), "new", &[]);
    old.ok("topic create orders --partitions 2 --replicas 1");
    old.put("orders", 0..10);
    old.ok("consume orders --group a --count 3");
    old.ok("consume orders --group b --count 4");
    let checked = new.run(&format!("mirror check --source {}", old.broker.addr), "");
    has(&text(&checked.stdout), lacking);
    new.mirror(&old);
    until("the limitations", || {
        let shown = new.ok("mirror describe old");
        lacking.iter().all(|what| shown.contains(&format!("the source has no {what}")))
    });
    has(&new.ok("topic describe orders --json"), &["360000000"]);
    old.put("orders", 10..15);
    has(&new.ok("mirror stop old --yes"), &[fence]);
    assert_eq!((new.records("orders").len(), new.records("orders")), (15, old.records("orders")));
    assert_eq!((new.offset_of("a"), new.offset_of("b")), (3, 4));
    // Metadata has the rights on the cluster from version 8 on.
    if proxy::newest(versions, ApiKey::METADATA) < 8 {
        let unknown = "does not tell the login's rights";
        has(&text(&checked.stdout), &[unknown]);
        has(&new.lacking("mirror verify old --full"), &[unknown, "1 part could not"]);
    } else {
        new.ok("mirror verify old --full");
    }
    new.put("orders", 15..20);
    new.ok("consume orders --group a --count 2");
    new.ok("mirror reverse old --yes");
    assert_eq!((old.records("orders"), old.offset_of("a")), (new.records("orders"), 5));
    has(&text(&new.run("mirror verify old", "").stdout), &["fenced here"]);
    for (_, key, version) in requests.lock().expect("a lock").iter() {
        assert!(*version <= proxy::newest(versions, *key), "{key:?} version {version}");
    }
}

#[test]
fn the_versions_of_kafka_2_4_suffice() {
    moves_in_and_back(KAFKA_2_4, &["topic IDs", "stable offsets"], "an ACL denies Write");
}

#[test]
fn the_versions_of_redpanda_suffice() {
    moves_in_and_back(LIKE_REDPANDA, &["topic IDs"], "an ACL denies Write");
}

#[test]
fn the_versions_of_event_hubs_suffice_without_a_fence() {
    moves_in_and_back(LIKE_EVENT_HUBS, &["leader epochs", "ACL APIs"], "STOP THE PRODUCERS");
}

#[test]
fn check_and_verify_report_hidden_coordinators() {
    let dir = scratch();
    let keys = [AUTHORIZER, "allow.everyone.if.no.acl.found=true"];
    let (old, _) = proxied(dir.path(), KAFKA_2_4, "PLAINTEXT", &keys);
    let new = broker(dir.path(), "new", &[]);
    old.put("orders", 0..5);
    new.mirror(&old);
    old.ok("acl add alice describe --topic __consumer_offsets");
    let check = format!("mirror check --source {}", old.broker.addr);
    for (words, code) in [(check.as_str(), 0), ("mirror verify old", 3)] {
        let out = new.run(words, "");
        has(&text(&out.stdout), &["Describe on the source's __consumer_offsets"]);
        assert_eq!(out.status.code(), Some(code), "{}", text(&out.stdout));
    }
}

#[test]
fn a_recreated_topic_without_an_id_is_noticed_by_its_records() {
    let dir = scratch();
    let (old, _) = proxied(dir.path(), KAFKA_2_4, "PLAINTEXT", &[]);
    let new = broker(dir.path(), "new", &[]);
    old.put("orders", 0..5);
    new.mirror(&old);
    let copied = old.records("orders");
    new.ok("mirror pause old");
    old.ok("topic delete orders");
    old.put("orders", 10..30);
    new.ok("mirror resume old");
    until("the failure", || new.mirrored("orders")["failures"][0]["cause"] == "diverged");
    assert_eq!(new.records("orders"), copied);
}

#[test]
fn a_fetching_connection_outlives_its_sasl_session() {
    const MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let dir = scratch();
    let users =
        format!("listener.name.sasl_plaintext.plain.sasl.jaas.config={MODULE} user_a=\"b\";");
    let keys = [
        "listeners=SASL_PLAINTEXT://127.0.0.1:0",
        "sasl.enabled.mechanisms=PLAIN",
        "connections.max.reauth.ms=4000",
        &users,
    ];
    let (old, requests) = proxied(dir.path(), KAFKA_2_4, "SASL_PLAINTEXT", &keys);
    let (new, file) = (broker(dir.path(), "new", &[]), path(dir.path(), "login"));
    let login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=a\n";
    std::fs::write(&file, format!("{login}sasl.password=b\n")).expect("written");
    old.fed(&format!("produce orders --command-config {file}"), "one\n");
    new.ok(&format!("mirror create old --source {} --source-config {file}", old.broker.addr));
    new.ok("mirror start old --wait");
    let renewal = [ApiKey::FETCH, ApiKey::SASL_HANDSHAKE, ApiKey::SASL_AUTHENTICATE, ApiKey::FETCH];
    until("a login between two fetches", || {
        let mut all = requests.lock().expect("a lock").clone();
        all.sort_by_key(|(connection, ..)| *connection);
        all.windows(4).any(|run| run[0].0 == run[3].0 && run.iter().map(|one| one.1).eq(renewal))
    });
}
