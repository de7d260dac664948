//! A broker on a store that ignores conditional writes, or lists out of order.

use super::emulator::{Emulator, Flaw};
use super::{GOOGLE, SECRET, variables};
use crate::members::lines;
use crate::process::{line_with, until};
use crate::shell::{scratch, sordini, text};
use crate::tiers::{CONSUME, CREATE, PRODUCE, await_offload, check, options, program, records};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

const METADATA: &str = "--set=remote.log.storage.instance.metadata.enable=true";
const IGNORES: &str = "the store ignores If-None-Match";

/// A broker whose log can be read; killed when it is dropped.
struct Node {
    child: Child,
    listen: String,
    log: PathBuf,
}

impl Node {
    fn start(dir: &Path, url: &str, server: &Emulator) -> Node {
        let (listen, log) = (crate::ports::reserve().to_string(), dir.join("log"));
        let mut command = program(&variables(&server.endpoint));
        command.envs([("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", SECRET)]);
        command.args(["serve", "--log=debug", METADATA, "--listen", &listen, "--data"]);
        command.arg(dir.join("data")).args(options(url));
        command.stdout(Stdio::piped()).stderr(File::create(&log).expect("created"));
        let mut node = Node { child: command.spawn().expect("it starts"), listen, log };
        assert!(line_with(&mut node.child, "listening on ").is_some(), "{}", node.log());
        node
    }

    fn ok(&self, words: &str, input: &str) -> String {
        let out = sordini(words.split(' ').chain(["--broker", &self.listen]), input);
        assert!(out.status.success(), "{words}: {}", text(&out.stderr));
        text(&out.stdout)
    }

    fn log(&self) -> String {
        text(&fs::read(&self.log).expect("a log"))
    }

    fn upload(&self, number: u64) {
        self.ok(PRODUCE, &records(number..number + 1));
        await_offload(|words| self.ok(words, ""));
        assert_eq!(self.ok(CONSUME, ""), lines(0..number as u32 + 1));
        assert!(!self.log().contains(SECRET));
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

#[test]
fn a_flawed_store_is_not_claimed_and_an_existing_cluster_is_warned() {
    for (flaw, words) in
        [(Flaw::IgnoresConditions, IGNORES), (Flaw::ListsBackwards, "is not sorted")]
    {
        let (dir, server) = (scratch(), Emulator::start());
        server.bucket().flaw = Some(flaw);
        let (passes, said) = check(dir.path(), GOOGLE, &[METADATA], &variables(&server.endpoint));
        assert!(!passes && said.contains(words), "{said}");
        assert!(server.bucket().objects.is_empty());

        let node = Node::start(dir.path(), GOOGLE, &server);
        node.ok(CREATE, "");
        until("the flaw is named", || node.ok("store status --json", "").contains(words));
        assert!(!server.bucket().objects.keys().any(|key| key.starts_with("prefix/owner/")));
        server.bucket().flaw = None;
        node.upload(0);
        drop(node);

        server.bucket().flaw = Some(flaw);
        let node = Node::start(dir.path(), GOOGLE, &server);
        node.upload(1);
        until("a warning", || {
            node.log().lines().any(|line| line.contains("failed a test") && line.contains(words))
        });
    }
}

#[test]
fn a_store_that_throttles_a_second_write_to_a_key_passes() {
    let (dir, server) = (scratch(), Emulator::start());
    server.bucket().flaw = Some(Flaw::ThrottlesOnce);
    let (passes, said) = check(dir.path(), GOOGLE, &[METADATA], &variables(&server.endpoint));
    assert!(passes, "{said}");
    let bucket = server.bucket();
    assert!(bucket.flaw.is_none() && bucket.objects.is_empty());
}

#[test]
fn an_s3_server_without_conditional_writes_is_named_and_still_works() {
    let (dir, server) = (scratch(), Emulator::start());
    let node = Node::start(dir.path(), "s3://bucket/prefix", &server);
    until("a warning before any record", || node.log().contains(IGNORES));
    node.ok(CREATE, "");
    node.upload(0);
    assert!(!server.bucket().objects.keys().any(|key| key.contains("config-check")));
}
