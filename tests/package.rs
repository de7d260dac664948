//! What the Debian package installs, as far as it can be seen without a system of its own.

use crate::process::serve;
use crate::shell::{root, scratch, sordini, text};
use std::fs;
use std::process::Command;

#[test]
fn the_service_starts_with_what_the_package_brings() {
    let dir = scratch();
    let unit = fs::read_to_string(root().join("package/sordini.service")).expect("the unit");
    let start = unit.lines().find_map(|line| line.strip_prefix("ExecStart=/usr/bin/sordini "));
    let start = start.expect("what it runs");
    let config = root().join("package/server.properties");
    let data = dir.path().join("data");
    let here = start
        .replace("/etc/sordini/server.properties", config.to_str().expect("text"))
        .replace("/var/lib/sordini", data.to_str().expect("text"));
    let mut command = Command::new(env!("CARGO_BIN_EXE_sordini"));
    let (mut child, line) = serve(command.args(here.split(' ')).args(["--listen", "127.0.0.1:0"]));
    child.kill().expect("it runs");
    child.wait().expect("it ends");
    assert!(line.starts_with("sordini is listening on ") && data.is_dir(), "{line:?}");
}

#[test]
fn every_command_has_a_manual_page() {
    let dir = scratch();
    let path = dir.path().to_str().expect("text");
    let out = sordini(["man", path], "");
    assert!(out.status.success(), "{}", text(&out.stderr));
    let page = |name: &str| fs::read_to_string(dir.path().join(name)).expect(name);
    assert!(page("sordini.1").contains("sordini\\-serve(1)"));
    assert!(page("sordini-serve.1").contains("\\-\\-ready\\-file"));
    assert!(page("sordini-group-reset.1").contains("\\-\\-execute"));
    let refused = sordini(["man", &format!("{path}/none")], "");
    assert!(text(&refused.stderr).contains("cannot write manual pages to "));
}
