//! `sordini health`: whether a broker answers, for containers and scripts.

use crate::cli::BrokerArg;
use crate::output::{count, json_text, print, story};
use anyhow::Result;
use clap::Args;
use serde_json::json;

/// `sordini health`
#[derive(Args, Debug)]
pub struct HealthArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Asks a broker who is in its cluster.
pub fn run(args: &HealthArgs) -> Result<()> {
    let found = args.broker.connect().and_then(|mut cluster| {
        Ok((cluster.bootstrap_address().to_string(), cluster.nodes()?.len()))
    });
    let printed = print(&match (&found, args.json) {
        (Ok((entry, nodes)), false) => {
            format!("{entry} is up; its cluster has {}\n", count(*nodes as u64, "broker"))
        }
        (Ok((entry, nodes)), true) => {
            json_text(json!({ "ok": true, "broker": entry, "brokers": nodes }))
        }
        (Err(error), true) => json_text(json!({ "ok": false, "error": story(error) })),
        (Err(_), false) => String::new(),
    });
    found?;
    Ok(printed?)
}
