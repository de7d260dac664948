//! `sordini import`, and the options and output that `sordini restore` shares with it.

use crate::backup::System;
use crate::output::{count, print, size, visible};
use anyhow::Result;
use clap::Args;
use sordini_backup::import::{self, Report, Target};
use sordini_client::properties;
use sordini_core::seam::NodeId;
use std::path::{Path, PathBuf};

/// `sordini import`
#[derive(Args, Debug)]
pub struct ImportArgs {
    /// The log directories (log.dirs) of a stopped node, or of all nodes of a stopped cluster; or
    /// the -kept directories in which a Sordini node has set records aside
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// Target data directory: a new one, or that of a stopped broker
    #[arg(long, short, value_name = "DIR", default_value = "sordini-data")]
    data: PathBuf,
    #[command(flatten)]
    target: TargetArgs,
}

/// The options that `import` and `restore` share.
#[derive(Args, Debug)]
pub struct TargetArgs {
    /// Node ID for a new data directory [default: node.id in --config, the restored node's, 1]
    #[arg(long, value_name = "NUMBER")]
    node: Option<i32>,
    /// The configuration file that the broker will be started with. It tells what retention will
    /// delete, and whether ACLs will be enforced
    #[arg(long, short, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Switch retention off for the topics of which it would delete records at the first start
    #[arg(long)]
    keep_expired: bool,
    /// Skip unreadable data instead of failing
    #[arg(long)]
    skip_damaged: bool,
}

impl TargetArgs {
    /// Reads the configuration file, and keeps what will be written from other users.
    pub fn prepare(&self, data: &Path) -> Result<Target> {
        let entries = self.config.as_deref().map(properties::read).transpose()?.unwrap_or_default();
        crate::private::restrict_umask();
        Ok(Target {
            data: data.into(),
            node: self.node.map(NodeId),
            config: entries.into_iter().map(|entry| (entry.key, entry.value)).collect(),
            keep_expired: self.keep_expired,
            skip_damaged: self.skip_damaged,
        })
    }
}

/// Runs the command.
pub fn run(args: &ImportArgs) -> Result<()> {
    let target = args.target.prepare(&args.data)?;
    show(&import::run(&System::default(), &args.dirs, &target)?, &args.data)
}

/// Prints what was written, and what was left out or changed.
pub fn show(report: &Report, data: &Path) -> Result<()> {
    let notes: String = match &report.notes[..] {
        [] => "Nothing was left out or changed.\n".into(),
        notes => format!("Left out or changed:\n{}", list(notes)),
    };
    Ok(print(&format!(
        "copied {} with {} ({}) to {}\nIt is the data directory of node {} in cluster {}.\n{notes}",
        count(report.topics, "topic"),
        count(report.partitions, "partition"),
        size(report.bytes),
        data.display(),
        report.node.0,
        report.cluster_id,
    ))?)
}

/// Notes as a list.
pub fn list(notes: &[String]) -> String {
    notes.iter().map(|note| item(note)).collect()
}

/// A note as a list item. It may go on in indented lines; everything else is escaped.
fn item(note: &str) -> String {
    let lines: Vec<String> = note.split("\n    ").map(visible).collect();
    format!("- {}\n", lines.join("\n    "))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_note_keeps_its_indented_lines_and_no_other_control_character() {
        assert_eq!(super::item("ends:\n    a: 0=10\nb"), "- ends:\n    a: 0=10⟨U+000A⟩b\n");
    }
}
