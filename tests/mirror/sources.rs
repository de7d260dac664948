//! Sources that are silent, old or faulty, and the in-memory broker as a mirror.

mod proxy;
mod versions;

use super::{broker, has};
use crate::process::{DEADLINE, until};
use crate::shell::{scratch, sordini, text};
use bytes::Bytes;
use sordini_broker::Builder;
use sordini_client::admin::mirror::SourceProperties;
use sordini_client::connection::{RawConnection, read_frame};
use sordini_client::{Security, error_chain};
use sordini_wire::message::Message;
use sordini_wire::message::api_versions::{ApiVersion, ApiVersionsResponse};
use std::io::Write;
use std::net::{SocketAddr, TcpListener};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

const METADATA: i16 = 3;

/// Serves Metadata up to this version, with these bytes as the response. It reports each request.
fn mock(max_version: i16, response: &'static [u8]) -> (SocketAddr, Receiver<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let (address, (seen, requests)) = (listener.local_addr().expect("bound"), channel());
    let api = ApiVersion { api_key: METADATA, max_version, ..Default::default() };
    let versions = ApiVersionsResponse { api_keys: vec![api], ..Default::default() }.to_bytes(4);
    thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let (versions, seen) = (versions.clone(), seen.clone());
            thread::spawn(move || {
                let correlation = read_frame(&mut stream)?.slice(4..8);
                let length = (4 + versions.len() as u32).to_be_bytes();
                stream.write_all(&[&length[..], &correlation, &versions].concat())?;
                while read_frame(&mut stream).is_ok() && seen.send(()).is_ok() {
                    stream.write_all(response)?;
                }
                std::io::Result::Ok(())
            });
        }
    });
    (address, requests)
}

#[test]
fn a_source_that_is_old_or_sends_too_much_is_explained_and_a_silent_one_delays_nothing() {
    let dir = scratch();
    let new = broker(dir.path(), "new", &[]);
    let (old, huge, silent) = (mock(3, b""), mock(12, b"\x7f\xff\xff\xff"), mock(12, b""));
    let create = |name: &str, address| format!("mirror create {name} --source {address}");
    new.run(&format!("{} --timeout 0", create("silent", silent.0)), "");
    until("a request", || silent.1.try_recv().is_ok());
    has(&new.refused(&create("ancient", old.0)), &["version of Metadata", "Kafka 2.4 or later"]);
    assert!(old.1.try_recv().is_err());
    has(&new.refused(&create("huge", huge.0)), &["2147483647 bytes, more than the limit"]);
    new.broker.stop();
}

#[test]
fn a_raw_connection_times_out_sends_once_and_notices_that_it_was_closed() {
    let open = |address: SocketAddr| {
        let address = address.to_string().parse().expect("an address");
        RawConnection::open(&address, &Security::default(), DEADLINE).expect("it connects")
    };
    let (address, requests) = mock(12, b"\0\0");
    let mut stalled = open(address);
    let mut call = || stalled.call((METADATA, 12), &Bytes::new(), Duration::from_millis(20), 100);
    has(&error_chain(&call().expect_err("half a length")), &["timed out"]);
    has(&error_chain(&call().expect_err("it is broken")), &["an earlier request"]);
    requests.recv_timeout(DEADLINE).expect("the first is sent");
    assert!(!stalled.is_usable() && requests.try_recv().is_err());

    let dir = scratch();
    let source = broker(dir.path(), "old", &[]).broker;
    let idle = open(source.addr);
    assert!(idle.is_usable());
    source.kill();
    until("the close", || !idle.is_usable());
}

#[test]
fn properties_that_name_files_of_the_broker_are_refused_without_being_quoted() {
    for (json, expected) in [
        (r#"{"ssl.keystore.location":"/secret"}"#, "ssl.keystore.location is not allowed"),
        (r#"{"ssl.ca.location":"/secret"}"#, "ssl.ca.location is not allowed"),
        (r#"{"secret":""}"#, "a property is not allowed"),
        (r#""secret""#, "expected a JSON object"),
    ] {
        let said = error_chain(&SourceProperties::decode(json.as_bytes()).expect_err(json));
        assert!(said.contains(expected) && !said.contains("secret"), "{said}");
    }
}

#[test]
fn an_in_memory_broker_mirrors_too() {
    let dir = scratch();
    let old = broker(dir.path(), "old", &[]);
    old.fed("produce orders", "one\n");
    let new = Builder::ephemeral().start_in_memory(1).expect("it starts");
    let address = new.bootstrap_servers();
    let ok = |words: &str| {
        let out = sordini(words.split(' ').chain(["-b", &address]), "");
        assert!(out.status.success(), "{words}: {}", text(&out.stderr));
        text(&out.stdout)
    };
    // The protocol counts as credentials, so the broker must store them.
    ok(&format!("mirror create old --source PLAINTEXT://{}", old.broker.addr));
    ok("mirror start old --wait");
    assert_eq!(ok("consume orders"), "one\n");
}
