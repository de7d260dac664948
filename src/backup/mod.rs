//! `sordini backup`. The work is done by [`sordini_backup`], on the real [`System`].

pub mod cluster;
mod disk;
#[cfg(feature = "test-broker")]
pub mod fork;
pub mod restore;
mod store;
mod system;

pub use system::System;

use crate::connect::BrokerArg;
use crate::output::{complete, count, print, size, visible};
use crate::private;
use anyhow::Result;
use clap::Args;
use std::path::PathBuf;
use std::time::Instant;

/// Unlike in other commands, `--broker` has no default: without it, `--data` applies.
const BROKER_HELP: &str = "Back up over the network, through these bootstrap brokers, separated by \
    commas. $SORDINI_BROKER replaces this option only if --command-config or -X is given";

/// `sordini backup`
#[derive(Args, Debug)]
#[command(mut_arg("broker", |arg| arg.help(BROKER_HELP)))]
pub struct BackupArgs {
    /// Backup directory: a new one, or a previous backup to update incrementally
    dir: PathBuf,
    /// The data directory of a running single broker. For a cluster, use --broker
    #[arg(long, short, value_name = "DIR", default_value = "sordini-data")]
    #[arg(conflicts_with_all = ["broker", "command_config", "properties"])]
    data: PathBuf,
    /// Exit with 0 although a mirror's copies may have only parts of transactions
    #[arg(long)]
    allow_torn: bool,
    #[command(flatten)]
    cluster: BrokerArg,
}

/// Runs the command.
pub fn run(args: &BackupArgs) -> Result<()> {
    let (began, dir) = (Instant::now(), &args.dir);
    private::restrict_umask();
    let mut missing = Vec::new();
    let (partitions, new_bytes, torn) = if args.cluster.is_given() {
        let outcome = cluster::run(dir, &args.cluster)?;
        missing.extend(outcome.shortfall());
        let report = outcome.report;
        report.omissions.iter().for_each(|what| eprintln!("sordini: {}", visible(what)));
        (report.partitions, report.new_bytes, outcome.torn)
    } else {
        let report = sordini_backup::single::run(&System::default(), &args.data, dir)?;
        // Earlier versions left files readable by everyone, and those are not written again. Some
        // file systems have no modes, which is no reason to fail.
        if let Err(error) = private::restrict(&report.paths) {
            eprintln!("sordini: other users may be able to read {}: {error}", dir.display());
        }
        let torn = sordini_backup::single::torn_copies(&System::default(), dir)?;
        (report.partitions, report.new_bytes, torn)
    };
    if let Some(first) = torn.first().filter(|_| !args.allow_torn) {
        missing.push(format!(
            "a mirror copies each partition at its own pace, so the backup may have only parts of \
             the transactions in {}, such as {first}. Back up the source, or add --allow-torn",
            count(torn.len() as u64, "topic")
        ));
    }
    let printed = print(&format!(
        "{} ({} new) in {}, {:.1} s\n",
        count(partitions, "partition"),
        size(new_bytes),
        dir.display(),
        began.elapsed().as_secs_f64()
    ));
    // A failed write must not hide this.
    complete(missing)?;
    Ok(printed?)
}
