//! `sordini serve --http`: what Prometheus, load balancers and dashboards are told.

mod cluster;

use crate::broker::Broker;
use crate::http;
use crate::metrics::{HTTP, page, shown};
use crate::shell::scratch;
use std::time::{Duration, Instant};

/// A metric's value that has no labels.
fn value(page: &str, name: &str) -> f64 {
    let line = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("there is no {name}")).parse().expect("a number")
}

#[test]
fn ten_thousand_partitions_are_reported_with_what_that_cost_the_loop() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &[&HTTP[..], &["--topic", "many:10000"]].concat());
    let page = page(&broker);
    let rows = page.lines().filter(|line| line.starts_with("kafka_log_log_size{topic=\"many\""));
    assert_eq!(rows.count(), 10_000);
    let cost = value(&page, "sordini_report_seconds");
    println!("10,000 partitions cost the loop {:.1} ms", cost * 1000.0);
    assert!(cost > 0.0, "{cost} s");
}

#[test]
fn a_broker_says_when_it_is_ready_and_shows_the_rest_only_to_whom_it_may() {
    let dir = scratch();
    let token = ["--http-token", "secret", "--topic", "orders"];
    let broker = Broker::start(dir.path(), &[&HTTP[..], &token].concat());
    let ask =
        |path: &str, headers: &str| http::ask(shown(&broker), &format!("GET {path}"), headers, "");
    assert_eq!(ask("/health", ""), (200, "ok\n".to_owned()));
    assert_eq!(ask("/ready", ""), (200, "ready\n".to_owned()));
    assert_eq!(ask("/metrics", "").0, 401);
    assert_eq!(ask("/metrics", "Authorization: Bearer secret\r\n").0, 200);
    let page = "Authorization: Bearer secret\r\nOrigin: http://a.example\r\n";
    assert_eq!(ask("/metrics", page).0, 403);
    assert_eq!(ask("/nothing", "Authorization: Bearer secret\r\n").0, 404);

    // A loop that stands still is seen, and so is that it goes on.
    broker.signal("-STOP");
    broker.signal("-CONT");
    let until = Instant::now() + Duration::from_secs(10);
    while ask("/health", "").0 != 200 {
        assert!(Instant::now() < until, "it does not come back");
    }
    broker.stop();
}

#[test]
fn records_are_shown_only_where_that_is_switched_on() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &[&HTTP[..], &["--topic", "orders:1"]].concat());
    let path = "GET /messages?topic=orders&partition=0&from=0";
    let (status, said) = http::ask(shown(&broker), path, "", "");
    assert!(status == 403 && said.contains("--http-messages"), "{status} {said}");
    assert_eq!(http::ask(shown(&broker), "GET /state", "", "").0, 200);
}
