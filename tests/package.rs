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
        .replace("${SORDINI_DATA}", data.to_str().expect("text"));
    let mut command = Command::new(env!("CARGO_BIN_EXE_sordini"));
    let (mut child, line) = serve(command.args(here.split(' ')).args(["--listen", "127.0.0.1:0"]));
    child.kill().expect("it runs");
    child.wait().expect("it ends");
    assert!(line.starts_with("sordini is listening on ") && data.is_dir(), "{line:?}");
}

#[test]
fn the_service_reads_the_data_directory_as_the_broker_does() {
    let dir = scratch();
    let file = dir.path().join("server.properties");
    for (content, expected) in [
        ("#log.dirs=/a\nunknown=1\n", Some("")),
        ("log.dir=/a\n", Some("/a\n")),
        ("log.dirs=/a\r\nlog.dirs : /b\\ \\\r\n c\r\nlog.dir=/d\r\n", Some("/b c\n")),
        ("log.dirs=${undeclared:DIR}\n", None),
    ] {
        fs::write(&file, content).expect("written");
        let out = sordini(["config", "data-dir", file.to_str().expect("text")], "");
        let printed = out.status.success().then(|| text(&out.stdout));
        assert_eq!(printed.as_deref(), expected, "{content:?}");
    }
}

/// Runs a maintainer script with mocks of the system's tools, and returns what it would change.
/// `exists` is the result of every query for a group or an override.
fn changes(script: &str, action: &str, exists: bool) -> String {
    let dir = scratch();
    let config = dir.path().to_str().expect("text");
    fs::write(dir.path().join("server.properties"), "").expect("written");
    let script = fs::read_to_string(root().join("package").join(script)).expect("the script");
    let mocks = format!(
        r#"getent() {{ {exists}; }}
           groupadd() {{ echo groupadd "$@"; }}
           statoverride() {{ if [ "$1" = --list ]; then {exists}; else echo "$@"; fi; }}
           helper() {{ :; }}
           systemctl() {{ :; }}
           invoke() {{ echo "$@"; }}
        "#
    );
    let script = script.replace("dpkg-statoverride", "statoverride").replace("deb-systemd-", "");
    let script = script.replace("/etc/sordini", config).replace("/run/systemd/system", config);
    let mut shell = Command::new("/bin/sh");
    let out = shell.env("PATH", config).args(["-c", &(mocks + &script), "sh", action]).output();
    let out = out.expect("it runs");
    assert!(out.status.success(), "{}", text(&out.stderr));
    text(&out.stdout).replace(config, "/etc/sordini")
}

#[test]
fn only_root_and_the_service_can_read_the_configuration() {
    let unit = fs::read_to_string(root().join("package/sordini.service")).expect("the unit");
    let group = unit.lines().find_map(|line| line.strip_prefix("SupplementaryGroups="));
    let group = group.expect("a group that reads the configuration");
    let expected = format!(
        "groupadd --system {group}\n--update --add root {group} 2750 /etc/sordini\n\
         --update --add root {group} 0640 /etc/sordini/server.properties\nstart sordini.service\n"
    );
    assert_eq!(changes("postinst", "configure", false), expected);
    let started = "start sordini.service\n";
    assert_eq!(changes("postinst", "configure", true), started, "an administrator's choice stays");
    assert_eq!(changes("prerm", "upgrade", true), "");
    assert_eq!(changes("prerm", "remove", true), "stop sordini.service\n");
    assert_eq!(changes("postrm", "upgrade", true), "");
    let removed = "--remove /etc/sordini/server.properties\n--remove /etc/sordini\n";
    assert_eq!(changes("postrm", "purge", true), removed);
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
