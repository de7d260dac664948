//! The keys that stand for `--join` and the `--http` options.

use super::checked;
use crate::certificates::{AUTHORIZER, path};
use crate::configured::{Node, connect};
use crate::http::ask;
use crate::ports::reserve;
use crate::shell::{scratch, sordini, text};
use sordini_broker::Builder;
use sordini_wire::message::describe_configs::*;
use std::fs;

const JOIN: &str = "controller.quorum.join.servers";

fn bearer(token: &str) -> String {
    format!("Authorization: Bearer {token}\r\n")
}

#[test]
fn keys_open_the_http_port_and_their_tokens_are_shown_nowhere() {
    let (dir, port) = (scratch(), reserve());
    let config = format!(
        "listeners=PLAINTEXT://127.0.0.1:0\nhttp.address={port}\nhttp.rest.enable=true\n\
         http.token=xyzzy-all\nhttp.metrics.token=xyzzy-metrics\n"
    );
    let mut node =
        Node::launch_with(dir.path(), "node", &config, |serve| serve.args(["--record", "events"]));
    let broker = node.ready()[0];
    let status = |line, token| ask(port, line, &bearer(token), "").0;
    assert_eq!(status("GET /topics", "xyzzy-all"), 200);
    assert_eq!(status("GET /metrics", "xyzzy-metrics"), 200);
    assert_ne!(status("GET /topics", "xyzzy-metrics"), 200);
    assert_eq!(status("GET /metrics", "other"), 401);

    let resource = DescribeConfigsResource {
        resource_type: 4,
        resource_name: "1".into(),
        ..Default::default()
    };
    let resources = vec![resource];
    let request =
        DescribeConfigsRequest { resources, include_synonyms: true, ..Default::default() };
    let described: DescribeConfigsResponse = connect(broker).ask(&request, 4).expect("served");
    let (described, log) = (format!("{described:?}"), node.log());
    node.stop();
    let recording = text(&fs::read(dir.path().join("events")).expect("a recording"));
    let check = text(&sordini(["config", "check", &path(dir.path(), "node/config")], "").stdout);
    for shown in [described, recording, check] {
        assert!(shown.contains("http.metrics.token") && !shown.contains("xyzzy"), "{shown}");
    }
    assert!(!log.contains("xyzzy"), "{log}");
}

#[test]
fn options_and_variables_win_over_the_http_keys() {
    let (dir, of_key, port) = (scratch(), reserve(), reserve());
    let config = format!(
        "listeners=PLAINTEXT://127.0.0.1:0\nhttp.address={of_key}\nhttp.rest.enable=false\n\
         http.token=key\nhttp.metrics.token=metrics-key\n"
    );
    let mut node = Node::launch_with(dir.path(), "node", &config, |serve| {
        serve.env("SORDINI_HTTP_TOKEN", "variable").env("SORDINI_HTTP_METRICS_TOKEN", "metrics");
        serve.args(["--http", &port.to_string(), "--http-rest", "--http-token", "${option}"])
    });
    node.ready();
    let status = |line, token| ask(port, line, &bearer(token), "").0;
    assert_eq!(["${option}", "variable", "key"].map(|t| status("GET /topics", t)), [200, 401, 401]);
    assert_eq!(["metrics", "metrics-key"].map(|t| status("GET /metrics", t)), [200, 401]);
    node.logs("http.metrics.token: It has no effect: SORDINI_HTTP_METRICS_TOKEN wins");

    let config = "listeners=PLAINTEXT://127.0.0.1:0";
    let alone = Node::launch_with(dir.path(), "other", config, |serve| serve.arg("--http-admin"));
    assert!(alone.refusal().contains("--http-admin needs --http HOST:PORT"));
}

#[test]
fn config_check_judges_these_keys_as_serve_does() {
    let local = "http.address=127.0.0.1:9080";
    let rest = format!("{local}\nhttp.rest.enable=true\n{AUTHORIZER}");
    let same = format!("{local}\nhttp.token=t\nhttp.metrics.token=t");
    let voters = "node.id=4\ncontroller.quorum.voters=1@a:1,2@b:1,3@c:1";
    let (join, both) = (format!("{JOIN}=a:1,b:1,c:1"), format!("{voters}\n{JOIN}=a:1"));
    for (config, key, code, words) in [
        (local, "HTTP", 0, "NONE"),
        (&format!("{local}\nhttp.token=t"), "HTTP", 0, "token"),
        ("http.address=9080", "http.address", 1, "expected HOST:PORT"),
        ("http.address=0.0.0.0:9080", "http.address", 1, "set http.token"),
        ("http.address=127.0.0.1:9092", "http.address", 1, "and the HTTP port 127.0.0.1:9092 use"),
        (&rest, "http.address", 1, "would let every user of this machine"),
        (&same, "http.address", 1, "must differ"),
        (&format!("{local}\nhttp.token="), "http.token", 1, "http.token is empty"),
        (&format!("{local}\nhttp.tls.enable=true"), "refused:", 1, "ssl.keystore.location"),
        ("http.admin.enable=true", "http.admin.enable", 0, "no effect without http.address"),
        (voters, "controller.quorum.voters", 1, &join),
        (&join, "PEERS", 0, "127.0.0.1:9192"),
        (&both, "controller.quorum.voters", 0, &format!("{JOIN} wins")),
        (&format!("{JOIN}=1@a:1"), JOIN, 1, "without a node ID"),
    ] {
        let (exit, row) = checked(config, key);
        assert!(exit == Some(code) && row.contains(words), "{config}: {row}");
    }
}

#[test]
fn the_join_option_wins_over_its_key() {
    let (dir, of_key, of_option) = (scratch(), reserve(), reserve());
    let config = format!("listeners=PLAINTEXT://127.0.0.1:0\n{JOIN}={of_key}\n");
    let node = Node::launch_with(dir.path(), "node", &config, |serve| {
        serve.args(["--peers", &format!("1@{}", reserve()), "--join", &of_option.to_string()])
    });
    node.logs(&format!("waiting to join: {of_option}"));
    node.logs(&format!("{JOIN}: It has no effect: --join wins"));
}

#[test]
fn a_library_broker_reads_the_http_keys_only_for_a_program_that_serves_them() {
    let builder = Builder::ephemeral().set("http.address", "127.0.0.1:0");
    assert!(builder.clone().bind().expect("valid").http().is_none());
    assert!(builder.serve_http().bind().expect("valid").http().is_some());
}
