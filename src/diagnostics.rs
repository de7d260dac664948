//! `sordini diagnostics`: the state of a cluster in one file that can be passed on.
//!
//! It is made only of what is named here, and has no records, logs, tokens or client settings.

use crate::cli::BrokerArg;
use crate::cluster::status::survey::{self, Configs};
use crate::cluster::visibility::Visibility;
use crate::cluster::{features, reassign, resize, status};
use crate::output::{Progress, complete, json_text, print, story};
use crate::profile::{HIDDEN, is_secret, write_private};
use crate::registry::Registry;
use crate::{broker, group, quota, store, transaction};
use anyhow::{Context, Result};
use clap::Args;
use serde_json::{Map, Value, json};
use sordini_client::admin::commands::announce_export;
use sordini_client::admin::{ConfigResource, balance, describe_topics, mirror};
use sordini_client::time::{now_ms, rfc3339};
use sordini_client::{Cluster, check_code};
use sordini_core::metadata::{FeatureLevel, NodeId};
use std::path::PathBuf;
use std::time::Duration;

pub const EXAMPLES: &str = "\
Examples:
  sordini diagnostics --output bundle.json

The file has the nodes, configs, disk use, partitions, reassignments, groups with their lag, open
transactions, quotas, mirrors, the balancer and the object store. Passwords, keys and the
credentials in URLs are removed; the names of hosts, topics, groups and users are not. Logs are not
included. What is unavailable or denied is listed under \"missing\", with exit code 3.";

/// `sordini diagnostics`
#[derive(Args, Debug)]
pub struct DiagnosticsArgs {
    /// The file to write, or - for standard output
    #[arg(long, short, value_name = "FILE", default_value = "sordini-diagnostics.json")]
    output: PathBuf,
    /// Add the metrics from the --http address of a node, with the credentials that `sordini
    /// schema --help` describes; may be repeated
    #[arg(long, value_name = "URL")]
    http: Vec<String>,
    #[command(flatten)]
    broker: BrokerArg,
}

/// The parts so far, and why others are missing.
struct Bundle {
    parts: Value,
    missing: Vec<String>,
}

impl Bundle {
    /// A part that fails is null.
    fn attempt(
        &mut self,
        what: &str,
        read: impl FnOnce(&mut Vec<String>) -> Result<Value>,
    ) -> Value {
        read(&mut self.missing).unwrap_or_else(|error| {
            self.missing.push(format!("{what}: {}", story(&error)));
            Value::Null
        })
    }

    fn add(&mut self, key: &str, read: impl FnOnce(&mut Vec<String>) -> Result<Value>) {
        self.parts[key] = self.attempt(key, read);
    }
}

/// Runs the command.
pub fn run(args: &DiagnosticsArgs) -> Result<()> {
    let (cluster, wait) = (&mut args.broker.connect()?, args.broker.timeout());
    announce_export(cluster, "diagnostics")?;
    let parts = json!({ "taken": rfc3339(now_ms()), "tool": env!("CARGO_PKG_VERSION") });
    let mut bundle = Bundle { parts, missing: Vec::new() };
    let mut has_quorum = true;
    bundle.add("cluster", |missing| {
        let mut survey = survey::take(&args.broker, Configs::Skip)?;
        status::versions::add(&mut survey);
        let down = survey.nodes.iter().filter(|(_, node)| node.address.is_none());
        missing.extend(down.map(|(id, _)| format!("node {id} is down")));
        if survey.hidden_topics > 0 {
            Visibility::Hidden(survey.hidden_topics).warn();
        }
        has_quorum = survey.controller.is_some();
        Ok(status::as_json(&survey))
    });
    // Nothing recovers without a quorum, and a node then closes connections after Metadata.
    let wait = if has_quorum { wait } else { wait.min(Duration::from_secs(1)) };
    bundle.add("features", |_| cluster.with_retries(wait, features::as_json));
    bundle.add("cluster_configs", |_| configs(cluster, ConfigResource::Cluster, wait));
    let nodes = cluster.with_retries(wait, |c| Ok(Vec::from_iter(c.nodes()?.keys().copied())));
    for id in nodes.unwrap_or_default() {
        let of_node = bundle.attempt(&format!("node {id}"), |_| {
            let configs = configs(cluster, ConfigResource::Broker(id), wait)?;
            Ok(json!({ "configs": configs, "disks": disks(cluster, id)? }))
        });
        bundle.parts["nodes"][id.to_string()] = of_node;
    }
    bundle.add("topics", |missing| topics(cluster, wait, missing));
    bundle.add("reassignments", |_| Ok(reassign::list(cluster, wait)?.into()));
    bundle.add("groups", |missing| {
        let groups = group::with_lag(cluster, wait)?;
        missing.extend(groups.missing);
        Ok(groups.found.iter().map(group::to_json).collect())
    });
    bundle.add("open_transactions", |missing| {
        Ok(transaction::list(cluster, true, wait, missing)?.into())
    });
    bundle.add("quotas", |_| Ok(json!(cluster.with_retries(wait, quota::all)?)));
    let level = cluster.with_retries(wait, features::level);
    if !level.is_ok_and(|level| level.is_none_or(|level| level < FeatureLevel::MIRRORING)) {
        bundle.add("mirrors", |_| {
            Ok(mirror::json::overview(&cluster.with_retries(wait, mirror::overview)?))
        });
        bundle.add("balancer", |_| match cluster.with_retries(wait, balance::status) {
            Err(error) if error.is::<balance::Unsupported>() => Ok(Value::Null),
            status => Ok(balance::json::status(&status?)),
        });
        bundle.add("store", |_| {
            let survey = cluster.with_retries(wait, store::survey::take)?;
            Ok(store::status::as_json(&survey, &store::issues::judge(&survey)))
        });
    }
    let mut hosts = vec![cluster.bootstrap_address().host.clone()];
    hosts.extend(cluster.nodes().into_iter().flatten().map(|(_, node)| node.host.clone()));
    for url in &args.http {
        let mut server =
            Registry::of_node(url, &hosts, &args.broker.client, args.broker.names_brokers())?;
        let url = without_credentials(url);
        let metrics = bundle.attempt("metrics", |_| {
            Ok(String::from_utf8_lossy(&server.exchange("GET", "/metrics", None)?)
                .lines()
                .collect())
        });
        bundle.parts["metrics"][url] = metrics;
    }
    bundle.parts["missing"] = json!(bundle.missing);
    let text = json_text(bundle.parts);
    if args.output.as_os_str() == "-" {
        print(&text)?;
    } else {
        write_private(&args.output, &text)?;
        print(&format!("wrote {}\n", args.output.display()))?;
    }
    complete(bundle.missing)
}

fn topics(cluster: &mut Cluster, wait: Duration, missing: &mut Vec<String>) -> Result<Value> {
    let (all, mut shown) = (cluster.with_retries(wait, describe_topics)?, Map::new());
    let mut progress = Progress::pieces(all.len() as u64, "topics");
    for topic in all {
        let partitions = topic.partitions.iter().map(|p| {
            json!({ "partition": p.index, "leader": p.leader, "epoch": p.leader_epoch,
                    "replicas": p.replicas, "in_sync": p.in_sync })
        });
        let configs = configs(cluster, ConfigResource::Topic(&topic.name), Duration::ZERO);
        let configs = configs.inspect_err(|error| missing.push(story(error))).ok();
        let one = json!({ "id": topic.id.to_string(), "configs": configs,
                          "partitions": Vec::from_iter(partitions) });
        shown.insert(topic.name.to_string(), one);
        progress.set(shown.len() as u64);
    }
    Ok(shown.into())
}

fn disks(cluster: &mut Cluster, id: i32) -> Result<Value> {
    let dirs = resize::survey::log_dirs(cluster, NodeId(id)).context("it does not respond")?;
    check_code(dirs.error_code, None, || "describe its disks".into())?;
    let dirs = dirs.results.iter().map(|dir| {
        let replicas = dir.topics.iter().flat_map(|topic| {
            let sizes = topic.partitions.iter();
            sizes.map(move |p| {
                (format!("{}-{}", topic.name, p.partition_index), json!(p.partition_size))
            })
        });
        json!({ "path": &*dir.log_dir, "total_bytes": dir.total_bytes,
                "usable_bytes": dir.usable_bytes, "replicas": Map::from_iter(replicas) })
    });
    Ok(dirs.collect())
}

/// The configs that are set. The broker hides what it knows to be secret, and this hides more.
fn configs(cluster: &mut Cluster, resource: ConfigResource<'_>, wait: Duration) -> Result<Value> {
    let mut all = cluster.with_retries(wait, |c| broker::configs(c, resource, false))?;
    for (key, config) in &mut all {
        config["value"] = match config["value"].as_str() {
            Some(_) if is_secret(key) => json!(HIDDEN),
            value => json!(value.map(without_credentials)),
        };
    }
    Ok(all.into())
}

/// A text with a URL loses its user, password and query.
fn without_credentials(text: &str) -> String {
    let Some((scheme, rest)) = text.split_once("://") else { return text.to_owned() };
    // A query may have an `@` too, and a password a `?`.
    let (query, login) = (rest.find(['?', '#']).unwrap_or(rest.len()), rest.rfind('@'));
    let kept = rest.get(login.map_or(0, |at| at + 1)..query).unwrap_or(HIDDEN);
    format!("{scheme}://{kept}")
}
