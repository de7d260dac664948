//! `sordini cluster features`: shows the feature level and each node's range, and raises the level.

use crate::acl::review::Activated;
use crate::confirm::Confirm;
use crate::connect::BrokerArg;
use crate::output::{json_text, print, table};
use anyhow::{Result, anyhow};
use clap::Args;
use serde_json::{Value, json};
use sordini_client::host::{Instant, sleep};
use sordini_client::{Cluster, RETRY_BACKOFF, check_code, is_disconnected, is_retriable};
use sordini_core::metadata::FeatureLevel;
use sordini_wire::message::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use sordini_wire::message::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};
use std::collections::BTreeMap;

/// Shown after the options.
pub const EXAMPLES: &str = "Examples:
  sordini cluster features                      show the level, and what each node supports
  sordini cluster features --upgrade --dry-run  check that the level can be raised
  sordini cluster features --upgrade            raise it; nodes cannot be rolled back afterwards";

/// The level of releases that do not report one.
const BASE: i16 = FeatureLevel::BASE.0 as i16;

/// `sordini cluster features`
#[derive(Args, Debug)]
pub struct FeaturesArgs {
    /// Raise the level, by default to the highest that any node supports. This cannot be undone
    #[arg(long, value_name = "LEVEL", num_args = 0..=1)]
    upgrade: Option<Option<i16>>,
    /// Only check that the level can be raised
    #[arg(long, requires = "upgrade")]
    dry_run: bool,
    /// Do not ask if stored ACLs take effect
    #[arg(long, short, requires = "upgrade")]
    yes: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// What the nodes report.
struct Levels {
    current: i16,
    /// The lowest and highest level of each registered node; none if it does not respond.
    nodes: BTreeMap<i32, Option<(i16, i16)>>,
}

impl Levels {
    fn to_json(&self) -> Value {
        let nodes = self.nodes.iter().map(|(id, range)| {
            let (min, max) = range.unzip();
            json!({ "id": id, "min_level": min, "max_level": max })
        });
        json!({ "level": self.current, "nodes": Vec::from_iter(nodes) })
    }

    fn highest(&self) -> i16 {
        self.nodes.values().flatten().map(|(_, max)| *max).fold(self.current, i16::max)
    }
}

/// Runs the command. Repeating an upgrade is harmless, so it is retried like a read.
pub fn run(args: &FeaturesArgs) -> Result<()> {
    let until = Instant::now() + args.broker.timeout();
    loop {
        match attempt(args) {
            Err(why) if (is_disconnected(&why) || is_retriable(&why)) && Instant::now() < until => {
                sleep(RETRY_BACKOFF);
            }
            done => return Ok(print(&done?)?),
        }
    }
}

fn attempt(args: &FeaturesArgs) -> Result<String> {
    let mut cluster = args.broker.connect()?;
    let levels = collect(&mut cluster)?;
    match args.upgrade {
        Some(level) => {
            let level = level.unwrap_or(levels.highest());
            let acls = Activated::find(&mut cluster, levels.current, level)?;
            acls.warn();
            let confirm = Confirm::default();
            if acls.needs_review() && !args.dry_run && !args.yes && confirm.is_interactive() {
                confirm.to("raise the feature level")?;
            }
            let text = upgrade(&mut cluster, &levels, level, args)?;
            let shown = json!({ "from": levels.current, "to": level, "dry_run": args.dry_run });
            Ok(if args.json { json_text(acls.add_to(shown)?) } else { text })
        }
        None => {
            // This release's own level counts, so that the list is known before any node has it.
            let highest = levels.highest().max(FeatureLevel::ACL_SUBNETS.0 as i16);
            let acls = Activated::find(&mut cluster, levels.current, highest);
            let acls = acls.unwrap_or_else(|why| Activated::Unknown(why.to_string()));
            acls.warn();
            Ok(if args.json {
                json_text(acls.add_to(levels.to_json())?)
            } else {
                describe(&levels)
            })
        }
    }
}

/// The level that the bootstrap broker reports; `None` for Kafka.
pub fn level(cluster: &mut Cluster) -> Result<Option<FeatureLevel>> {
    let response = cluster.call(&versions_request())?;
    let is_sordini = response.supported_features.iter().any(|f| &*f.name == FeatureLevel::NAME);
    Ok(is_sordini.then(|| FeatureLevel(finalized(&response) as u16)))
}

/// The result of `--json`.
pub fn as_json(cluster: &mut Cluster) -> Result<Value> {
    Ok(collect(cluster)?.to_json())
}

/// Whether the bootstrap broker is Sordini, in a release with feature levels.
pub fn is_sordini(cluster: &mut Cluster) -> Result<bool> {
    Ok(level(cluster)?.is_some())
}

pub fn versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: "sordini".into(),
        client_software_version: "1".into(),
        ..Default::default()
    }
}

fn collect(cluster: &mut Cluster) -> Result<Levels> {
    let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    let described = cluster.call(&request)?;
    let what = || "describe the cluster".to_owned();
    check_code(described.error_code, described.error_message.as_deref(), what)?;
    let request = versions_request();
    let current = finalized(&cluster.call(&request)?);
    let mut levels = Levels { current, nodes: BTreeMap::new() };
    for broker in described.brokers {
        let ask = || cluster.broker(broker.broker_id).and_then(|node| node.call(&request)).ok();
        let response = (!broker.is_fenced).then(ask).flatten();
        levels.current = response.iter().map(finalized).fold(levels.current, i16::max);
        levels.nodes.insert(broker.broker_id, response.as_ref().map(supported));
    }
    Ok(levels)
}

fn finalized(response: &ApiVersionsResponse) -> i16 {
    let own = response.finalized_features.iter().find(|f| &*f.name == FeatureLevel::NAME);
    own.map_or(BASE, |feature| feature.max_version_level)
}

fn supported(response: &ApiVersionsResponse) -> (i16, i16) {
    let own = response.supported_features.iter().find(|f| &*f.name == FeatureLevel::NAME);
    own.map_or((BASE, BASE), |feature| (feature.min_version, feature.max_version))
}

fn describe(levels: &Levels) -> String {
    let row = |(id, range): (&i32, &Option<(i16, i16)>)| {
        let range = match range {
            Some((min, max)) if min == max => max.to_string(),
            Some((min, max)) => format!("{min} to {max}"),
            None => "unknown: no response".to_owned(),
        };
        vec![id.to_string(), range]
    };
    let rows: Vec<_> = levels.nodes.iter().map(row).collect();
    let (current, highest) = (levels.current, levels.highest());
    let is_ready = levels.nodes.values().all(|range| range.is_some_and(|(_, max)| max == highest));
    let advice = match highest > current {
        false => String::new(),
        true if is_ready => format!(
            "\nAll nodes support level {highest}. Raise it with `sordini cluster features \
             --upgrade`.\n"
        ),
        true => format!("\nLevel {highest} needs a release that supports it on every node.\n"),
    };
    format!("feature level {current}\n\n{}{advice}", table(&["NODE", "SUPPORTS"], &rows))
}

fn upgrade(cluster: &mut Cluster, of: &Levels, level: i16, args: &FeaturesArgs) -> Result<String> {
    if level == of.current {
        return Ok(format!("The feature level is already {level}.\n"));
    }
    // The bootstrap node may run a release without this API.
    let is_new = |range: &Option<(i16, i16)>| range.is_some_and(|(_, max)| max > BASE);
    let node = of.nodes.iter().find(|(_, range)| is_new(range)).map(|(id, _)| *id);
    let node = node.ok_or_else(|| {
        anyhow!(
            "cannot set the feature level to {level}: the nodes support only level {BASE}. \
             Restart them with a newer release, and without feature.level.max"
        )
    })?;
    let feature = FeatureLevel::NAME.into();
    let update = FeatureUpdateKey { feature, max_version_level: level, ..Default::default() };
    let request = UpdateFeaturesRequest {
        feature_updates: vec![update],
        validate_only: args.dry_run,
        timeout_ms: 10_000,
        ..Default::default()
    };
    let response = cluster.broker(node)?.call(&request)?;
    let what = || "raise the feature level".to_owned();
    check_code(response.error_code, response.error_message.as_deref(), what)?;
    Ok(match args.dry_run {
        true => format!("The feature level can be raised from {} to {level}.\n", of.current),
        false => format!("Raised the feature level from {} to {level}.\n", of.current),
    })
}
