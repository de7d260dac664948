//! `sordini broker`: the dynamic configs of running brokers, and the removal of a stopped one.

use crate::cluster::resize::survey::registered;
use crate::cluster::visibility::Visibility;
use crate::confirm::{Confirm, announce};
use crate::connect::BrokerArg;
use crate::output::{count, json_text, print, remark, table, warn};
use crate::units::setting;
use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use serde_json::{Map, Value, json};
use sordini_client::admin::ConfigResource;
use sordini_client::{Cluster, ErrorCode, check_code, error_code};
use sordini_core::metadata::NodeId;
use sordini_wire::message::describe_configs::DescribeConfigsResourceResult as Config;
use sordini_wire::message::unregister_broker::UnregisterBrokerRequest;

/// The config source of a value that nobody has set.
pub const SOURCE_DEFAULT: i8 = 5;
const SOURCE_BROKER: i8 = 2;
const SOURCE_CLUSTER: i8 = 3;

/// What to do with brokers.
#[derive(Debug, Subcommand)]
pub enum BrokerCommand {
    /// Show or change the configs of one broker, or the dynamic defaults of all
    #[command(after_help = CONFIG_EXAMPLES)]
    Config(ConfigArgs),
    /// Remove a stopped node that has no replicas; `cluster decommission` moves them first
    #[command(after_help = UNREGISTER_EXAMPLES)]
    Unregister(UnregisterArgs),
}

/// `sordini broker config`
#[derive(Args, Debug)]
pub struct ConfigArgs {
    /// Node ID [default: the dynamic defaults of all brokers]
    node: Option<i32>,
    /// Set a config, in which a duration or size may have a unit; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    set: Vec<(String, String)>,
    /// Delete a dynamic config; may be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// Only have the broker validate --set and --unset
    #[arg(long)]
    dry_run: bool,
    /// Do not ask, even if the environment overrides the chosen profile
    #[arg(long, short, conflicts_with = "dry_run")]
    yes: bool,
    /// Include the configs that have their defaults
    #[arg(long, requires = "node", conflicts_with_all = ["set", "unset"])]
    all: bool,
    /// Print JSON
    #[arg(long, conflicts_with_all = ["set", "unset"])]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini broker unregister`
#[derive(Args, Debug)]
pub struct UnregisterArgs {
    /// Node ID
    node: i32,
    #[command(flatten)]
    broker: BrokerArg,
    #[command(flatten)]
    confirm: Confirm,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Runs a command on brokers.
pub fn run(command: BrokerCommand) -> Result<()> {
    match command {
        BrokerCommand::Config(args) => config(&args),
        BrokerCommand::Unregister(args) => unregister(&args),
    }
}

fn config(args: &ConfigArgs) -> Result<()> {
    let resource = args.node.map_or(ConfigResource::Cluster, ConfigResource::Broker);
    let (changes, dry_run) = (args.set.len() + args.unset.len(), args.dry_run);
    let mut cluster = match changes == 0 || dry_run || args.yes {
        true => args.broker.connect()?,
        false => args.broker.connect_for(&format!("change the configs of {resource}"))?,
    };
    if changes > 0 {
        announce();
        let source = if args.node.is_some() { SOURCE_BROKER } else { SOURCE_CLUSTER };
        let changes =
            changes - not_set(&args.unset, source, || resource.describe(&mut cluster, None));
        let set = args.set.iter().map(|(name, value)| (name.as_str(), Some(value.as_str())));
        let all = set.chain(args.unset.iter().map(|name| (name.as_str(), None)));
        let alter = |cluster: &mut Cluster| resource.alter(cluster, all.clone(), dry_run);
        if let Err(error) = cluster.with_retries(args.broker.timeout(), alter) {
            // The broker's own message only says that it has another ID.
            if let Some(node) = args.node
                && error_code(&error) == Some(ErrorCode::INVALID_REQUEST)
            {
                let is_unknown =
                    registered(&mut cluster).is_ok_and(|all| !all.contains(&NodeId(node)));
                ensure!(!is_unknown, "there is no node {node}; `sordini cluster` lists them");
            }
            return Err(error);
        }
        let verb = if dry_run { "would change" } else { "changed" };
        return remark(false, &format!("{resource}: {} {verb}\n", count(changes as u64, "config")));
    }
    if let Some(node) = args.node {
        let is_up = cluster.nodes()?.contains_key(&node);
        ensure!(is_up, "node {node} is down or unknown, and only it can show its configs");
    }
    let configs = configs(&mut cluster, resource, args.all)?;
    if args.json {
        return Ok(print(&json_text(configs))?);
    }
    let row = |(name, config): (&String, &Value)| {
        let text = |key: &str| config[key].as_str().unwrap_or_default().to_owned();
        vec![name.clone(), text("value"), text("source")]
    };
    Ok(print(&table(&["config", "value", "source"], &Vec::from_iter(configs.iter().map(row))))?)
}

/// Warns of the keys to unset that have no value from `source`, and returns their number. A broker
/// accepts even a misspelt one.
pub fn not_set(
    keys: &[String],
    source: i8,
    describe: impl FnOnce() -> Result<Vec<Config>>,
) -> usize {
    if keys.is_empty() {
        return 0;
    }
    let Ok(all) = describe() else {
        warn(&format!("cannot tell whether these are set: {}", keys.join(", ")));
        return 0;
    };
    // A value of a higher precedence may cover it.
    let has = |config: &Config, key: &str| {
        *config.name == *key && config.config_source == source
            || config.synonyms.iter().any(|one| *one.name == *key && one.source == source)
    };
    let absent = keys.iter().filter(|key| !all.iter().any(|config| has(config, key)));
    absent.inspect(|key| warn(&format!("{key} was not set; check its spelling"))).count()
}

/// The value and the source of each config, sorted by name.
pub fn configs(
    cluster: &mut Cluster,
    resource: ConfigResource<'_>,
    with_defaults: bool,
) -> Result<Map<String, Value>> {
    let mut all = resource.describe(cluster, None)?;
    all.retain(|config| with_defaults || config.config_source != SOURCE_DEFAULT);
    all.sort_by(|a, b| a.name.cmp(&b.name));
    let entry = |config: &Config| {
        let source = match config.config_source {
            1 => "topic",
            SOURCE_BROKER => "broker",
            SOURCE_CLUSTER => "cluster",
            4 => "static",
            _ => "default",
        };
        let value = if config.is_sensitive { Some("(hidden)") } else { config.value.as_deref() };
        (config.name.to_string(), json!({ "value": value, "source": source }))
    };
    Ok(all.iter().map(entry).collect())
}

fn unregister(args: &UnregisterArgs) -> Result<()> {
    let (mut cluster, node) = (args.broker.connect()?, args.node);
    let topics = cluster.metadata(None, false)?.topics;
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let replicas = partitions.filter(|partition| partition.replica_nodes.contains(&node)).count();
    let is_up = cluster.nodes()?.contains_key(&node);
    let state = if is_up { "up" } else { "not running" };
    print(&match args.json {
        true => json_text(json!({ "node": node, "up": is_up, "replicas": replicas })),
        false => format!("node {node} is {state}, and has {}\n", count(replicas as u64, "replica")),
    })?;
    Visibility::of(&mut cluster).warn();
    if args.confirm.to(&format!("unregister node {node}"))? {
        let request = UnregisterBrokerRequest { broker_id: node, ..Default::default() };
        let done = cluster.call_controller(&request)?;
        let what = || format!("unregister node {node}");
        check_code(done.error_code, done.error_message.as_deref(), what)?;
        eprintln!("unregistered node {node}");
    }
    Ok(())
}

pub const CONFIG_EXAMPLES: &str = "\
Examples:
  sordini broker config --set log.retention.ms=30d         for all brokers, without a restart
  sordini broker config                                    what is set that way
  sordini broker config 1 --set message.max.bytes=2MiB     for one
  sordini broker config 1 --all --json
  sordini broker config 1 --unset message.max.bytes";

const UNREGISTER_EXAMPLES: &str = "\
Examples:
  sordini broker unregister 4 --yes";
