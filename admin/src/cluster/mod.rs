//! `sordini cluster`: a cluster's status, and the commands that operate it.

mod balance;
mod check;
mod demote;
mod elect;
pub mod features;
mod producer_ids;
pub mod reassign;
mod recover;
pub mod resize;
pub mod status;
pub mod visibility;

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
    /// Check that the cluster is healthy, or that a node can be stopped; exit code 1 if not
    #[command(after_help = check::EXAMPLES)]
    Check(check::CheckArgs),
    /// Give partitions back to their preferred leaders
    #[command(after_help = elect::EXAMPLES)]
    Elect(elect::ElectArgs),
    /// Continue partitions that have lost their majority, by unclean leader elections
    #[command(after_help = recover::EXAMPLES)]
    Recover(recover::RecoverArgs),
    /// Show the feature level, or raise it after a rolling upgrade
    #[command(after_help = features::EXAMPLES)]
    Features(features::FeaturesArgs),
    /// Spread replicas and preferred leaders evenly over the nodes and racks
    #[command(after_help = resize::REBALANCE_EXAMPLES)]
    Rebalance(resize::RebalanceArgs),
    /// Show each node's load, and what the controller moves by itself and why; pause that
    #[command(after_help = balance::EXAMPLES)]
    Balance(balance::BalanceArgs),
    /// Move all leaderships off a node, which keeps its replicas
    #[command(after_help = demote::EXAMPLES)]
    Demote(demote::DemoteArgs),
    /// Move all replicas off a node, and remove it from the cluster
    #[command(after_help = resize::DECOMMISSION_EXAMPLES)]
    Decommission(resize::DecommissionArgs),
    /// Let a new host join a cluster that uses mTLS between its nodes
    #[command(after_help = resize::ALLOW_EXAMPLES)]
    Allow(resize::AllowArgs),
    /// Make a Kafka that was given Sordini's logs skip the producer IDs in them
    #[command(after_help = producer_ids::EXAMPLES)]
    SkipProducerIds(producer_ids::SkipArgs),
}

/// Runs the command.
pub fn run(args: &ClusterArgs) -> Result<()> {
    match &args.command {
        None => status::run(&args.status),
        Some(ClusterCommand::Check(args)) => check::run(args),
        Some(ClusterCommand::Elect(args)) => elect::run(args),
        Some(ClusterCommand::Recover(args)) => recover::run(args),
        Some(ClusterCommand::Features(args)) => features::run(args),
        Some(ClusterCommand::Rebalance(args)) => resize::rebalance(args),
        Some(ClusterCommand::Balance(args)) => balance::run(args),
        Some(ClusterCommand::Demote(args)) => demote::run(args),
        Some(ClusterCommand::Decommission(args)) => resize::decommission(args),
        Some(ClusterCommand::Allow(args)) => resize::allow(args),
        Some(ClusterCommand::SkipProducerIds(args)) => producer_ids::run(args),
    }
}
