//! `sordini cluster`: a cluster's status, and the commands that operate it.

mod recover;
mod status;

use anyhow::Result;
use clap::{Args, Subcommand};

/// `sordini cluster`
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub struct ClusterArgs {
    #[command(subcommand)]
    command: Option<ClusterCommand>,
    #[command(flatten)]
    status: status::StatusArgs,
}

#[derive(Debug, Subcommand)]
enum ClusterCommand {
    /// Continue partitions that have lost their majority, by unclean leader elections
    #[command(after_help = recover::EXAMPLES)]
    Recover(recover::RecoverArgs),
}

/// Runs the command.
pub fn run(args: &ClusterArgs) -> Result<()> {
    match &args.command {
        None => status::run(&args.status),
        Some(ClusterCommand::Recover(args)) => recover::run(args),
    }
}
