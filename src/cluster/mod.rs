//! `sordini cluster`: a cluster's status, and the commands that operate it.

mod status;

use anyhow::Result;
use clap::Args;

/// `sordini cluster`
#[derive(Args, Debug)]
pub struct ClusterArgs {
    #[command(flatten)]
    status: status::StatusArgs,
}

/// Runs the command.
pub fn run(args: &ClusterArgs) -> Result<()> {
    status::run(&args.status)
}
