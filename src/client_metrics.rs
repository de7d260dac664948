//! `sordini client-metrics`: subscriptions that make clients push their metrics (KIP-714).

use crate::cli::BrokerArg;
use crate::confirm::Immediate;
use crate::output::{listing, remark, visible};
use crate::units::duration;
use anyhow::{Result, ensure};
use clap::Subcommand;
use serde_json::json;
use sordini_client::admin::{alter_subscription, describe_subscription};
use sordini_client::{Cluster, Str, check_code};
use sordini_core::metadata::ResourceKind;
use sordini_wire::message::list_config_resources::ListConfigResourcesRequest;

const KEYS: [&str; 3] = ["metrics", "interval.ms", "match"];

/// What to do with subscriptions.
#[derive(Debug, Subcommand)]
pub enum ClientMetricsCommand {
    /// Create or replace a subscription
    #[command(after_help = SET_EXAMPLES)]
    Set {
        /// Name of the subscription
        name: String,
        /// Prefixes of metric names, separated by commas, or * for all
        #[arg(long, value_name = "PREFIXES")]
        metrics: String,
        /// How often clients push [default: 5m]
        #[arg(long, value_name = "DURATION", value_parser = duration)]
        interval: Option<i64>,
        /// Only clients that match all of these, such as client_id=orders-.*, separated by commas
        #[arg(long = "match", value_name = "KEY=REGEX")]
        clients: Option<String>,
        #[command(flatten)]
        broker: BrokerArg,
    },
    /// List the subscriptions
    #[command(after_help = "Examples:\n  sordini client-metrics list")]
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        broker: BrokerArg,
    },
    /// Delete a subscription
    #[command(after_help = "Examples:\n  sordini client-metrics delete producers")]
    Delete {
        /// Name of the subscription
        name: String,
        #[command(flatten)]
        mode: Immediate,
        #[command(flatten)]
        broker: BrokerArg,
    },
}

/// Runs a command on subscriptions.
pub fn run(command: ClientMetricsCommand) -> Result<()> {
    match command {
        ClientMetricsCommand::Set { name, metrics, interval, clients, broker } => {
            let values = [Some(metrics), interval.map(|ms| ms.to_string()), clients];
            let configs = KEYS.into_iter().zip(values.iter().map(Option::as_deref));
            alter_subscription(&mut broker.connect()?, &name, configs)?;
            remark(false, &format!("set the subscription {}\n", visible(&name)))
        }
        ClientMetricsCommand::List { json, broker } => {
            let (mut cluster, mut rows) = (broker.connect()?, Vec::new());
            for name in configured(&mut cluster, ResourceKind::ClientMetrics)? {
                let configs = describe_subscription(&mut cluster, &name)?;
                let value = |key: &str| configs.iter().find(|c| c.name == key)?.value.as_deref();
                let [metrics, interval, clients] = KEYS.map(value);
                let interval = interval.and_then(|ms| ms.parse::<i64>().ok());
                rows.push(json!({ "name": &*name, "metrics": metrics, "interval_ms": interval,
                                  "match": clients }));
            }
            Ok(listing(json, &["name", "metrics", "interval ms", "match"], &rows)?)
        }
        ClientMetricsCommand::Delete { name, mode, broker } => {
            let mut cluster = mode.connect(&broker, &format!("delete {name}"))?;
            let all = configured(&mut cluster, ResourceKind::ClientMetrics)?;
            ensure!(all.iter().any(|one| **one == name), "there is no subscription {name}");
            if mode.dry_run {
                return mode.preview("delete the subscription", [name]);
            }
            alter_subscription(&mut cluster, &name, KEYS.into_iter().map(|key| (key, None)))?;
            remark(false, &format!("deleted the subscription {}\n", visible(&name)))
        }
    }
}

/// The sorted names of the groups or subscriptions on which something is set.
pub fn configured(cluster: &mut Cluster, kind: ResourceKind) -> Result<Vec<Str>> {
    let resource_types = vec![kind.code()];
    let found =
        cluster.call(&ListConfigResourcesRequest { resource_types, ..Default::default() })?;
    check_code(found.error_code, None, || "list the resources with configs".into())?;
    // Version 0 ignores the filter, and lists subscriptions.
    let found = found.config_resources.into_iter().filter(|one| one.resource_type == kind.code());
    let mut names = Vec::from_iter(found.map(|one| one.resource_name));
    names.sort();
    Ok(names)
}

pub const SET_EXAMPLES: &str = "\
Examples:
  sordini client-metrics set producers --metrics org.apache.kafka.producer. --interval 30s";
