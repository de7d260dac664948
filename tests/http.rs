//! A client of HTTP in a few lines: one request, one answer, one connection.

use crate::process::{self, DEADLINE};
use crate::shell::{root, text};
use regex::Regex;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

/// Status and body of an answer. Each line of `headers` ends with `\r\n`.
pub fn ask(addr: SocketAddr, line: &str, headers: &str, body: &str) -> (u16, String) {
    let kind = if body.is_empty() { "" } else { "Content-Type: application/json\r\n" };
    ask_as(addr, line, &format!("{kind}{headers}"), body)
}

/// The same with headers that say what is sent.
pub fn ask_as(addr: SocketAddr, line: &str, headers: &str, body: &str) -> (u16, String) {
    let (status, _, body) = exchange(addr, line, headers, body);
    (status, body)
}

/// The status, the `Warning` headers and the body of a response.
pub fn exchange(addr: SocketAddr, line: &str, headers: &str, body: &str) -> (u16, String, String) {
    let mut stream = TcpStream::connect(addr).expect("it listens");
    stream.set_read_timeout(Some(DEADLINE)).expect("a time");
    let len = body.len();
    let request = format!(
        "{line} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\n{headers}\
         Content-Length: {len}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).expect("sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    let status = answer.split(' ').nth(1).expect("a status").parse().expect("a number");
    let (head, body) = answer.split_once("\r\n\r\n").expect("a body");
    let warnings = head.lines().filter_map(|line| line.strip_prefix("warning: "));
    (status, warnings.collect(), body.to_owned())
}

/// Runs the first shell block below a heading of the manual against `addr`, and returns its output.
#[track_caller]
pub fn run_example(page: &str, heading: &str, addr: SocketAddr) -> String {
    let page = std::fs::read_to_string(root().join("docs").join(page)).expect("the page");
    let (_, section) = page.split_once(&format!("# {heading}\n")).expect("the heading");
    let script = section.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next());
    let port = Regex::new(r"127\.0\.0\.1:\d+").expect("valid");
    let script = port.replace_all(script.expect("a shell block"), addr.to_string());
    let mut bash = Command::new("bash");
    bash.env("no_proxy", "*").args(["-e", "-o", "pipefail", "-c", &script]);
    let done = process::output(&mut bash, DEADLINE);
    assert!(done.status.success(), "{}", text(&done.stderr));
    text(&done.stdout).to_string()
}
