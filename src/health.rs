//! `sordini health`: whether a broker answers, for containers and scripts.

use crate::cli::BrokerArg;
use crate::output::{count, print};
use anyhow::Result;
use clap::Args;

/// `sordini health`
#[derive(Args, Debug)]
pub struct HealthArgs {
    #[command(flatten)]
    broker: BrokerArg,
}

/// Asks a broker who is in its cluster.
pub fn run(args: &HealthArgs) -> Result<()> {
    let mut cluster = args.broker.connect()?;
    let entry = cluster.bootstrap_address().to_string();
    let nodes = cluster.nodes()?.len();
    Ok(print(&format!("{entry} is up; its cluster has {}\n", count(nodes as u64, "broker")))?)
}
