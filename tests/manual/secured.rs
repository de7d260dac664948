//! Runs the commands of docs/secured-cluster.md, with reserved ports in place of the page's.

use super::{blocks, read};
use crate::ports::reserve;
use crate::process::{self, DEADLINE};
use crate::shell::{scratch, text};
use regex::{Captures, Regex};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

/// Ends the nodes that a failed command leaves behind, and shows their logs.
const CLEAN_UP: &str = "trap 'kill -9 $(jobs -p) 2> /dev/null && tail -n 50 node*.log >&2; :' EXIT";

/// Runs commands that start a cluster, and gives their directory, output and error output.
pub fn session(commands: &str) -> (tempfile::TempDir, String, String) {
    let mut ports = BTreeMap::new();
    let commands = Regex::new(r"\b19\d{3}\b").expect("valid").replace_all(commands, {
        |port: &Captures<'_>| {
            ports.entry(port[0].to_owned()).or_insert_with(reserve).port().to_string()
        }
    });
    assert!(ports.len() >= 6, "a client port and a peer port for each node");

    let dir = scratch();
    let programs = Path::new(env!("CARGO_BIN_EXE_sordini")).parent().expect("a directory");
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").expect("PATH"));
    let mut bash = Command::new("bash");
    bash.current_dir(dir.path()).env("PATH", path).env_remove("SORDINI_BROKER");
    bash.env("no_proxy", "*");
    bash.args(["-e", "-o", "pipefail", "-c", &format!("{CLEAN_UP}\n{commands}")]);
    let done = process::output(&mut bash, 10 * DEADLINE);
    let (out, errors) = (text(&done.stdout), text(&done.stderr));
    assert!(done.status.success(), "{out}\n{errors}");
    (dir, out, errors)
}

#[test]
fn three_secured_nodes_serve_a_user_with_one_node_down() {
    let (dir, out, errors) = session(&blocks(&read("docs/secured-cluster.md"), "sh").concat());
    let file = |name: &str| fs::read_to_string(dir.path().join(name)).expect("written");
    let mut consumed: Vec<u32> =
        file("consumed").lines().map(|line| line.parse().expect("a number")).collect();
    consumed.sort_unstable();
    assert_eq!(consumed, Vec::from_iter(1..=200));

    let words = out.split_whitespace().collect::<Vec<_>>().join(" ");
    for port in [" SASL_SSL SASL ", " SSL certificate ", " HTTPS SASL user or token"] {
        assert_eq!(words.matches(port).count(), 4, "{port}: {out}");
    }
    assert!(!words.contains("NONE") && !words.contains("warning"), "{out}");
    let logs = [1, 2, 3].map(|node| file(&format!("node{node}.log"))).concat();
    assert!(file("metrics").contains("\nsordini_ready 1"), "{}", file("metrics"));
    assert!(out.contains(r#"{"id":1}"#) && file("console.html").contains("<title>"), "{out}");
    assert!(file("node4.log").contains("joining cluster"), "{}", file("node4.log"));
    assert!(out.lines().any(|line| line == "denied"), "{out}");
    assert!(logs.contains("lacks an ACL for Delete on Topic"), "{errors}\n{logs}");
}
