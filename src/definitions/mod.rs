//! `sordini definitions`: what a cluster has besides records and offsets, as a file.

mod apply;
mod parse;
mod validate;

use crate::acl::{self, Acl};
use crate::broker::SOURCE_DEFAULT;
use crate::cli::BrokerArg;
use crate::client_metrics::configured;
use crate::cluster::visibility::Visibility;
use crate::group::config::DYNAMIC_GROUP_CONFIG;
use crate::output::{Progress, count, json_text, print, visible};
use crate::quota::{self, Quota};
use crate::topic::SOURCE_TOPIC;
use anyhow::Result;
use clap::Subcommand;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sordini_client::admin::commands::announce_export;
use sordini_client::admin::{self, ConfigResource};
use sordini_client::{Cluster, ErrorCode, check_code, error_code};
use sordini_core::metadata::{ResourceKind, is_internal};
use sordini_wire::message::describe_configs::DescribeConfigsResourceResult as Config;
use sordini_wire::message::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use std::collections::BTreeMap;

/// These decide which records a topic keeps, so the target's defaults must never replace them.
const ALWAYS: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];
/// These follow the topic if the brokers' settings have changed them.
const IF_INHERITED: [&str; 8] = [
    "compression.type",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.compaction.lag.ms",
];

/// What to do with definitions.
#[derive(Debug, Subcommand)]
pub enum DefinitionsCommand {
    /// Print the topics with their configs, the group configs, ACLs and quotas as JSON
    #[command(after_help = EXPORT_EXAMPLES)]
    Export(BrokerArg),
    /// Create what a file defines and the cluster lacks, and set its configs; nothing is deleted
    #[command(after_help = apply::EXAMPLES)]
    Apply(apply::ApplyArgs),
}

type Configs = BTreeMap<String, String>;

/// The file.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
struct Definitions {
    #[serde(deserialize_with = "parse::distinct")]
    topics: BTreeMap<String, Topic>,
    /// The partition count of each coordinator's topic.
    #[serde(deserialize_with = "parse::distinct")]
    internal_topics: BTreeMap<String, i32>,
    #[serde(deserialize_with = "parse::group_configs")]
    group_configs: BTreeMap<String, Configs>,
    acls: Vec<Acl>,
    #[serde(deserialize_with = "parse::quotas")]
    quotas: Vec<Quota>,
    /// What the source has and the file cannot hold.
    left_out: Vec<String>,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Topic {
    partitions: i32,
    replicas: i16,
    #[serde(default, deserialize_with = "parse::configs")]
    configs: Configs,
}

/// Runs a command on definitions.
pub fn run(command: DefinitionsCommand) -> Result<()> {
    match command {
        DefinitionsCommand::Export(broker) => {
            let mut cluster = broker.connect()?;
            announce_export(&mut cluster, "definitions")?;
            let mut all = cluster.with_retries(broker.timeout(), read)?;
            all.left_out.extend(cluster.probing(left_out)?);
            all.left_out.extend(Visibility::of(&mut cluster).missing());
            all.left_out.iter().for_each(|what| eprintln!("left out: {}", visible(what)));
            Ok(print(&json_text(json!(all)))?)
        }
        DefinitionsCommand::Apply(args) => apply::run(&args),
    }
}

fn values(configs: Vec<Config>, keep: impl Fn(&Config) -> bool) -> Configs {
    let kept = configs.into_iter().filter(keep);
    kept.filter_map(|one| Some((one.name.to_string(), one.value?.to_string()))).collect()
}

/// The ACLs, unless the cluster has no authorizer.
fn acls(cluster: &mut Cluster) -> Result<Option<Vec<Acl>>> {
    match acl::all(cluster, None) {
        Err(error) if error_code(&error) == Some(ErrorCode::SECURITY_DISABLED) => Ok(None),
        all => all?.into_iter().map(Acl::decode).collect::<Result<_>>().map(Some),
    }
}

fn read(cluster: &mut Cluster) -> Result<Definitions> {
    let mut all = Definitions::default();
    let moving = crate::cluster::resize::survey::reassignments(cluster)?;
    let topics = admin::describe_topics(cluster)?;
    let mut progress = Progress::pieces(topics.len() as u64, "topics");
    for (topic, done) in topics.iter().zip(0..) {
        progress.set(done);
        let (name, partitions) = (topic.name.to_string(), topic.partitions.len() as i32);
        if is_internal(&name) || name == "__share_group_state" {
            all.internal_topics.insert(name, partitions);
            continue;
        }
        let configs = values(admin::describe_configs(cluster, &name, None)?, |one| {
            let is_inherited =
                one.config_source != SOURCE_DEFAULT && IF_INHERITED.contains(&&*one.name);
            // Throttles name the nodes of this cluster.
            let is_own =
                one.config_source == SOURCE_TOPIC && !one.name.ends_with(".throttled.replicas");
            is_own || is_inherited || ALWAYS.contains(&&*one.name)
        });
        let replicas = topic.partitions.iter().map(|p| {
            moving.get(&(topic.name.clone(), p.index)).map_or(p.replicas.len(), Vec::len) as i16
        });
        all.topics
            .insert(name, Topic { partitions, replicas: replicas.max().unwrap_or(1), configs });
    }
    for group in configured(cluster, ResourceKind::Group)? {
        let configs = admin::describe_group_configs(cluster, &group)?;
        let configs = values(configs, |one| one.config_source == DYNAMIC_GROUP_CONFIG);
        all.group_configs.insert(group.to_string(), configs);
    }
    all.group_configs.retain(|_, configs| !configs.is_empty());
    all.acls = acls(cluster)?.unwrap_or_default();
    all.acls.sort();
    all.quotas = quota::all(cluster)?;
    Ok(all)
}

fn left_out(cluster: &mut Cluster) -> Result<Vec<String>> {
    let request =
        DescribeUserScramCredentialsRequest { users: Some(Vec::new()), ..Default::default() };
    let users = cluster.call(&request)?;
    check_code(users.error_code, users.error_message.as_deref(), || "list users".into())?;
    let users = Vec::from_iter(users.results.iter().map(|one| one.user.to_string()));
    let keys = crate::broker::configs(cluster, ConfigResource::Cluster, false)?;
    let keys = Vec::from_iter(keys.keys().cloned());
    let subscriptions = configured(cluster, ResourceKind::ClientMetrics)?;
    let subscriptions = Vec::from_iter(subscriptions.iter().map(ToString::to_string));
    let named = [
        (users, "the passwords of the users", "; set them with `sordini user add`"),
        (keys, "the brokers' dynamic defaults for", "; see `sordini broker config`"),
        (subscriptions, "the subscriptions", "; see `sordini client-metrics list`"),
    ];
    let named = named.into_iter().filter(|(names, ..)| !names.is_empty());
    let named = named.map(|(names, what, remedy)| format!("{what} {}{remedy}", names.join(", ")));
    // Without the key, or without a login, tokens cannot be listed.
    let tokens = crate::token::all(cluster).ok().filter(|tokens| !tokens.is_empty());
    Ok(named.chain(tokens.map(|all| count(all.len() as u64, "delegation token"))).collect())
}

pub const EXAMPLES: &str = "\
Examples:
  sordini definitions export > definitions.json
  sordini definitions apply definitions.json --broker kafka:9092

docs/moving.md uses this for the way back to Kafka.";

const EXPORT_EXAMPLES: &str = "\
Examples:
  sordini definitions export > definitions.json

Run it as a super user, since topics that you may not describe are invisible. Each topic's retention
and cleanup policy are written out, even if they are defaults. Passwords, tokens and the brokers'
configs cannot be exported; standard error and the file name what is left out.";
