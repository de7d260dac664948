//! `sordini export-groups`.

use crate::backup::System;
use crate::output::{count, print};
use anyhow::Result;
use clap::Args;
use sordini_backup::export::{self, SCRIPT};
use std::path::PathBuf;

/// `sordini export-groups`
#[derive(Args, Debug)]
pub struct ExportArgs {
    /// The data directory of a stopped broker, or those of a stopped cluster's nodes
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// A new or empty directory for the partitions of __consumer_offsets
    #[arg(long, short, value_name = "DIR")]
    output: PathBuf,
}

/// Runs the command.
pub fn run(args: &ExportArgs) -> Result<()> {
    crate::private::restrict_umask();
    let report = export::groups(&System::default(), &args.dirs, &args.output)?;
    let (groups, offsets) =
        (count(report.groups as u64, "group"), count(report.offsets as u64, "offset"));
    let text = format!(
        "exported {groups} with {offsets} to {}\nOnce Kafka runs, and before clients connect, run \
         this. Otherwise new producers can lose records, and share groups skip their backlog:\n  \
         sh {} --broker KAFKA\n",
        args.output.display(),
        args.output.join(SCRIPT).display()
    );
    Ok(print(&text)?)
}
