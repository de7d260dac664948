//! Compressed request bodies.

use super::{JSON_V2, REST};
use crate::broker::Broker;
use crate::http;
use crate::shell::{Shell, scratch};
use sordini_client::Codec;
use std::io::{Read, Write};
use std::net::TcpStream;

#[test]
fn a_compressed_body_is_read_up_to_the_limit_or_its_encoding_is_named() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &REST) };
    let addr = shell.broker.http.unwrap();
    http::run_example("http.md", "Compressed requests", addr);
    let send = |encoding: &str, codec: Codec, padding: usize| {
        let (plain, mut body) = (r#"{"records":[{"value":2}]}"#.to_owned(), Vec::new());
        codec.compress((plain + &" ".repeat(padding)).as_bytes(), None, &mut body);
        let head = format!(
            "POST /topics/greetings HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\n\
             Content-Type: {JSON_V2}\r\nContent-Encoding: {encoding}\r\n\
             Content-Length: {}\r\n\r\n",
            body.len()
        );
        let (mut stream, mut response) = (TcpStream::connect(addr).unwrap(), String::new());
        stream.write_all(&[head.as_bytes(), &body].concat()).unwrap();
        stream.read_to_string(&mut response).unwrap();
        response
    };
    for (encoding, codec, padding, status, why) in [
        ("zstd", Codec::Zstd, 3 << 20, 200, "offset"),
        ("UTF-8", Codec::None, 0, 200, "offset"),
        ("gzip", Codec::Gzip, 4 << 20, 413, "decompressed"),
        ("zstd", Codec::Zstd, 64 << 20, 413, "decompressed"),
        ("GZIP", Codec::Zstd, 0, 400, "invalid gzip"),
        ("br", Codec::Lz4, 0, 415, "Content-Encoding"),
    ] {
        let response = send(encoding, codec, padding);
        let is_right =
            response.starts_with(&format!("HTTP/1.1 {status}")) && response.contains(why);
        assert!(is_right, "{encoding}: {response}");
    }
    assert_eq!(shell.ok("consume greetings"), "\"hallo\"\n2\n2\n");
}
