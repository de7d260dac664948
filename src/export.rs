//! `sordini export-groups` and `export-logs`.

use crate::backup::System;
use crate::output::{count, print};
use anyhow::Result;
use clap::Args;
use sordini_backup::export::{self, SCRIPT};
use std::path::PathBuf;

/// The options of both.
#[derive(Args, Debug)]
pub struct ExportArgs {
    /// The data directory of a stopped broker, or those of a stopped cluster's nodes
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// A new or empty directory for the partitions
    #[arg(long, short, value_name = "DIR")]
    output: PathBuf,
}

/// Runs either command.
pub fn run(args: &ExportArgs, with_logs: bool) -> Result<()> {
    crate::private::restrict_umask();
    let export = if with_logs { export::logs } else { export::groups };
    let report = export(&System::default(), &args.dirs, &args.output)?;
    let (groups, offsets) =
        (count(report.groups as u64, "group"), count(report.offsets as u64, "offset"));
    let partitions = count(report.partitions as u64, "partition");
    let groups = if with_logs { format!("{partitions} and {groups}") } else { groups };
    let text = format!(
        "exported {groups} with {offsets} to {}\nOnce Kafka runs, and before clients connect, run \
         this. Otherwise new producers can lose records, and share groups skip their backlog:\n  \
         sh {} --broker KAFKA\n",
        args.output.display(),
        args.output.join(SCRIPT).display()
    );
    Ok(print(&text)?)
}
