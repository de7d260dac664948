//! A caller of the console that keeps cookies, as a browser does.

use crate::process::DEADLINE;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

/// The cookies for one port. A clone is a stolen copy.
#[derive(Clone)]
pub struct Jar {
    addr: SocketAddr,
    cookies: BTreeMap<String, String>,
}

/// A response.
#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    /// Null unless it is JSON.
    pub body: Value,
    head: String,
}

impl Reply {
    /// The first header of this lower-case name; empty if there is none.
    pub fn header(&self, name: &str) -> &str {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        headers.find(|(known, _)| *known == name).map_or("", |(_, value)| value)
    }
}

impl Jar {
    pub fn new(addr: SocketAddr) -> Jar {
        Jar { addr, cookies: BTreeMap::new() }
    }

    /// Sends a request without a body. Each line of `headers` ends with `\r\n`.
    pub fn ask(&mut self, line: &str, headers: &str) -> Reply {
        let mut stream = TcpStream::connect(self.addr).expect("it listens");
        stream.set_read_timeout(Some(DEADLINE)).expect("a time");
        let cookies = Vec::from_iter(self.cookies.values().cloned()).join("; ");
        let head = format!("{line} HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n", self.addr);
        write!(stream, "{head}Cookie: {cookies}\r\n{headers}\r\n").expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        let (head, body) = response.split_once("\r\n\r\n").expect("a head");
        for cookie in head.lines().filter_map(|line| line.strip_prefix("set-cookie: ")) {
            let pair = cookie.split(';').next().expect("a pair");
            match pair.split_once('=').expect("a value") {
                (name, "") => self.cookies.remove(name),
                (name, _) => self.cookies.insert(name.into(), pair.into()),
            };
        }
        let status = head[9..12].parse().expect("a status");
        Reply { status, body: serde_json::from_str(body).unwrap_or_default(), head: head.into() }
    }

    /// A GET below `/console/`.
    pub fn get(&mut self, route: &str) -> Reply {
        self.ask(&format!("GET /console/{route}"), "")
    }
}
