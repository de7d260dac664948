//! `sordini kubernetes`: the Jobs and the init container of the Helm chart.
//!
//! A Job gets the StatefulSet that the chart has rendered, and compares it with the one that
//! exists. It cannot rely on Helm's order, since `helm template | kubectl apply` starts everything
//! at once, and each step is safe to repeat.

mod api;
mod certificate;
mod checks;
mod nodes;
mod objects;
mod placement;
mod release;
mod rollout;
mod volumes;

use crate::cli::BrokerArg;
use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use release::Release;
use std::path::PathBuf;

/// For the help text.
pub const EXAMPLES: &str = "\
Examples:
  kubectl logs --tail -1 -l app.kubernetes.io/name=sordini-job    what these commands have done

Only the Helm chart runs them, and they may change with it.";

/// The steps.
#[derive(Debug, Subcommand)]
pub enum KubernetesCommand {
    /// Refuse an upgrade that would fail; decommission surplus nodes, and grow volumes
    #[command(after_help = EXAMPLES)]
    Prepare(JobArgs),
    /// Replace the pods that block a rolling update, and delete the volumes of removed nodes
    #[command(after_help = EXAMPLES)]
    Rollout(JobArgs),
    /// Wait until all pods are updated and ready
    #[command(after_help = EXAMPLES)]
    Wait,
    /// Find a pod's rack and external address
    #[command(after_help = EXAMPLES)]
    Locate(placement::LocateArgs),
}

/// What a Job knows besides the StatefulSet.
#[derive(Args, Debug)]
pub struct JobArgs {
    /// Check this broker configuration, and the certificate
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The nodes may have files, variables and identities that this pod lacks
    #[arg(long)]
    partial: bool,
    /// A Secret that the values name, and that does not exist
    #[arg(long, value_name = "NAME")]
    missing_secret: Vec<String>,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs a step.
pub fn run(command: &KubernetesCommand) -> Result<()> {
    match command {
        KubernetesCommand::Prepare(args) => prepare(&Release::of_this_pod()?, args),
        KubernetesCommand::Rollout(args) => rollout::run(&Release::of_this_pod()?, args),
        KubernetesCommand::Wait => rollout::wait(&Release::of_this_pod()?),
        KubernetesCommand::Locate(args) => placement::run(args),
    }
}

fn prepare(release: &Release, args: &JobArgs) -> Result<()> {
    let Some(live) = release.live()? else {
        eprintln!("this is a new installation");
        return Ok(());
    };
    let plan = || {
        let (pods, claims) = (release.pods()?, release.claims()?);
        checks::configuration(args)?;
        checks::transition(&live, &release.wanted, &pods)?;
        certificate::check(args, &release.wanted, &pods)?;
        let growth = volumes::plan(release, &live, &claims)?;
        anyhow::Ok((growth, nodes::plan(release, &args.broker, &live, &claims)?))
    };
    let (growth, departure) = plan().context(match release.is_applied(&live) {
        true => "these values are applied already, and must be corrected",
        false => "the upgrade is refused, and nothing was changed",
    })?;
    if let Some(departure) = departure {
        departure.carry_out(release, &args.broker)?;
    }
    if let Some(growth) = growth {
        growth.carry_out(release)?;
    }
    eprintln!("the upgrade can proceed");
    Ok(())
}
