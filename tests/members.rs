//! Members of a consumer group as processes, and what `sordini group` shows of them.

use crate::broker::Broker;
use crate::shell::Shell;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

pub fn shell(data: &Path) -> Shell {
    // A group's first member works at once.
    Shell { broker: Broker::start(data, &["--set", "group.initial.rebalance.delay.ms=0"]) }
}

pub fn lines(range: std::ops::Range<u32>) -> String {
    range.map(|n| format!("{n}\n")).collect()
}

/// `sordini consume --group` in a process of its own, which writes to a file.
pub struct Member {
    pub child: Child,
    pub out: PathBuf,
}

impl Member {
    pub fn begin(shell: &Shell, words: &str, out: PathBuf) -> Member {
        let child = Command::new(env!("CARGO_BIN_EXE_sordini"))
            .args(words.split(' '))
            .args(["--broker", &shell.broker.addr.to_string()])
            .stdout(fs::File::create(&out).expect("made"))
            .stderr(Stdio::null())
            .spawn()
            .expect("the program starts");
        Member { child, out }
    }

    pub fn printed(&self) -> Vec<u32> {
        let text = fs::read_to_string(&self.out).expect("there");
        // The last line may be half written.
        let whole = text.rsplit_once('\n').map_or("", |(whole, _)| whole);
        whole.lines().map(|line| line.parse().expect("a number")).collect()
    }

    /// Ctrl-C, and its end in order.
    pub fn interrupt(&mut self) {
        crate::process::signal(self.child.id(), "-INT");
        assert_eq!(self.child.wait().expect("it ends").code(), Some(130));
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub fn described(shell: &Shell, group: &str) -> Value {
    let all: Value =
        serde_json::from_str(&shell.ok(&format!("group describe {group} --json"))).expect("JSON");
    all[0].clone()
}

/// How many partitions each member of a group reads.
pub fn shares(shell: &Shell, group: &str) -> Vec<usize> {
    let out = shell.run(&format!("group describe {group} --json"), "");
    let all: Value = serde_json::from_slice(&out.stdout).unwrap_or_default();
    let members = all[0]["members"].as_array().cloned().unwrap_or_default();
    let reads = |member: &Value| {
        let topics = member["reads"].as_object().expect("topics");
        topics.values().map(|partitions| partitions.as_array().expect("a list").len()).sum()
    };
    let mut shares: Vec<usize> = members.iter().map(reads).collect();
    shares.sort_unstable();
    shares
}
