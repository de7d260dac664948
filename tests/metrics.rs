//! The HTTP listener of a broker under test.

use crate::broker::Broker;
use crate::http;
use std::net::SocketAddr;

pub const HTTP: [&str; 2] = ["--http", "127.0.0.1:0"];

pub fn shown(broker: &Broker) -> SocketAddr {
    broker.http.expect("it was told to")
}

pub fn page(broker: &Broker) -> String {
    let (status, page) = http::ask(shown(broker), "GET /metrics", "", "");
    assert_eq!(status, 200, "{page}");
    page
}
