//! A tiered topic named `history`, for the tests on a directory and on S3.

use crate::process::until;
use serde_json::{Value, json};
use std::ops::Range;
use std::path::Path;
use std::process::Command;

pub const ENABLE: &str = "remote.log.storage.system.enable";
/// Every record is uploaded, and leaves the disk, as soon as possible.
pub const CREATE: &str = "topic create history --config remote.storage.enable=true --config \
                          segment.bytes=1048576 --config local.retention.ms=1 --config \
                          retention.ms=-1";
pub const PRODUCE: &str = "produce history --json";
/// Prints the number of each record.
pub const CONSUME: &str = "consume history --format %k\\n";
pub const DESCRIBE: &str = "topic describe history --json";
/// The timestamp of record 0. Each further one is 1 ms later.
pub const FIRST_MS: u64 = 1_700_000_000_000;

/// For a store in the test's process: a proxy that is never used replaces those of the environment.
pub const NO_PROXY: [(&str, &str); 6] = [
    ("AWS_PROXY_URL", "http://127.0.0.1:0"),
    ("AWS_PROXY_EXCLUDES", "127.0.0.1"),
    ("AZURE_PROXY_URL", "http://127.0.0.1:0"),
    ("AZURE_PROXY_EXCLUDES", "127.0.0.1"),
    ("GOOGLE_PROXY_URL", "http://127.0.0.1:0"),
    ("GOOGLE_PROXY_EXCLUDES", "127.0.0.1"),
];

/// The options of a broker; with an empty URL, for its default store.
pub fn options(url: &str) -> Vec<String> {
    let keys = [
        (ENABLE, "true"),
        ("remote.log.storage.url", url),
        ("remote.log.manager.task.interval.ms", "100"),
        ("offsets.topic.num.partitions", "1"),
    ];
    keys.map(|(key, value)| format!("--set={key}={value}")).into()
}

/// The input of [`PRODUCE`]. A hundred records fill a segment.
pub fn records(numbers: Range<u64>) -> String {
    let value = "x".repeat(10_000);
    let record =
        |n: u64| json!({ "key": n.to_string(), "value": value, "timestamp": FIRST_MS + n });
    numbers.map(|n| format!("{}\n", record(n))).collect()
}

/// The partition in the output of [`DESCRIBE`].
pub fn partition(described: &str) -> Value {
    serde_json::from_str::<Value>(described).expect("JSON")["partitions"][0].take()
}

/// Waits until all records are only in the store.
#[track_caller]
pub fn await_offload(run: impl Fn(&str) -> String) {
    until("all records leave the disk", || {
        let partition = partition(&run(DESCRIBE));
        partition["first_local_offset"] == partition["next_offset"]
    });
}

/// The program with only these variables, so that it finds no real credentials or proxies.
pub fn program(variables: &[(&str, &str)]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sordini"));
    command.env_clear().env("HOME", "/nonexistent").envs(variables.iter().copied());
    command
}

/// Whether `sordini config check` passes, and all that it prints.
pub fn check(dir: &Path, url: &str, more: &[&str], variables: &[(&str, &str)]) -> (bool, String) {
    let mut command = program(variables);
    command.current_dir(dir).args(["config", "check", "/dev/null"]).args(options(url)).args(more);
    let out = command.output().expect("the program runs");
    (out.status.success(), crate::shell::text(&[out.stdout, out.stderr].concat()))
}
