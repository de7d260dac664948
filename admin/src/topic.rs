//! `sordini topic`: create, list, describe, alter and delete topics.

use crate::broker::not_set;
use crate::cluster::resize::{self, MoveArgs};
use crate::cluster::status::list as nodes;
use crate::confirm::Immediate;
use crate::connect::BrokerArg;
use crate::output::{
    combine_errors, complete, count, json_text, print, story, table, visible, warn,
};
use crate::terminal::IsTerminal;
use crate::trim;
use crate::units::setting;
use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use serde_json::json;
use sordini_client::admin::{self, ConfigResource, NewTopic, add_partitions, describe_configs};
use sordini_client::offsets;
use sordini_client::offsets::Start;
use sordini_client::{BrokerError, Cluster, Topic, error_code};
use sordini_core::acl::Operation;
use sordini_core::config::remote::REMOTE_ENABLE;
use sordini_core::metadata::members::nodes::is_true;
use sordini_core::metadata::settings::DELETION_PROTECTION;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_configs::DescribeConfigsResourceResult;
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic};
use sordini_wire::primitive::Str;
use std::collections::BTreeMap;
use std::io::stderr;

/// Config source of a value that was set on the topic itself.
pub const SOURCE_TOPIC: i8 = 1;

/// The key, of our brokers only, that says what an acknowledgement promises.
const FLUSH: &str = "flush";

/// What to do with topics.
#[derive(Debug, Subcommand)]
pub enum TopicCommand {
    /// Create a topic
    #[command(after_help = CREATE_EXAMPLES)]
    Create(CreateArgs),
    /// List the topics
    #[command(after_help = LIST_EXAMPLES)]
    List(ListArgs),
    /// Show a topic's partitions, leaders, ISR, offsets, configs and durability
    #[command(after_help = DESCRIBE_EXAMPLES)]
    Describe(DescribeArgs),
    /// Add partitions to a topic, change its replication factor, set or unset its configs
    #[command(after_help = ALTER_EXAMPLES)]
    Alter(AlterArgs),
    /// Delete the oldest records of a topic (DeleteRecords)
    #[command(after_help = trim::EXAMPLES)]
    Trim(trim::TrimArgs),
    /// Delete topics and their records
    #[command(after_help = DELETE_EXAMPLES)]
    Delete(DeleteArgs),
}

/// `sordini topic create`
#[derive(Args, Debug)]
pub struct CreateArgs {
    /// Topic name: up to 249 letters, digits, '.', '_' and '-'
    name: String,
    /// Number of partitions [default: the broker's num.partitions]
    #[arg(long, short)]
    partitions: Option<i32>,
    /// Replication factor [default: the broker's default.replication.factor]
    #[arg(long, short, visible_alias = "replication-factor", value_name = "N")]
    replicas: Option<i16>,
    /// Topic config, such as retention.ms=7d or retention.bytes=1GiB; may be repeated
    #[arg(long = "config", value_name = "KEY=VALUE", value_parser = setting)]
    configs: Vec<(String, String)>,
    /// Do not fail if the topic exists
    #[arg(long)]
    if_not_exists: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini topic list`
#[derive(Args, Debug)]
pub struct ListArgs {
    /// Include internal topics
    #[arg(long)]
    all: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini topic describe`
#[derive(Args, Debug)]
pub struct DescribeArgs {
    /// Name of the topic
    name: String,
    /// Show all configs, including defaults
    #[arg(long)]
    all: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini topic alter`
#[derive(Args, Debug)]
pub struct AlterArgs {
    /// Name of the topic
    name: String,
    /// Increase the number of partitions to N
    #[arg(long, short, value_name = "N")]
    partitions: Option<i32>,
    /// Change the replication factor to N, by reassigning the partitions
    #[arg(long, short, visible_alias = "replication-factor", value_name = "N",
          value_parser = clap::value_parser!(u16).range(1..))]
    replicas: Option<u16>,
    #[command(flatten)]
    moves: MoveArgs,
    /// Set a config, in which a duration or size may have a unit; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    set: Vec<(String, String)>,
    /// Reset a config to the broker's default; may be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini topic delete`
#[derive(Args, Debug)]
pub struct DeleteArgs {
    /// Names of the topics
    #[arg(required = true)]
    names: Vec<String>,
    /// Do not fail if a topic does not exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    mode: Immediate,
    #[command(flatten)]
    broker: BrokerArg,
}

/// KEY=VALUE; the value may hold more equal signs.
pub fn pair(text: &str) -> Result<(String, String)> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => bail!("expected KEY=VALUE, got {text:?}"),
    }
}

/// A topic and some of its partitions, or all if none is given.
pub type Selection = (String, Vec<i32>);

/// `orders` or `orders:0,3`. No topic has a colon in its name.
pub fn selection(text: &str) -> Result<Selection> {
    let wrong = || format!("expected a topic such as orders, or orders:0,3, got {text:?}");
    let (topic, partitions) = match text.split_once(':') {
        None => (text, Vec::new()),
        Some((topic, list)) => {
            let number = |part: &str| part.trim().parse::<u16>().map(i32::from).with_context(wrong);
            (topic, list.split(',').map(number).collect::<Result<_>>()?)
        }
    };
    ensure!(!topic.is_empty(), wrong());
    Ok((topic.to_owned(), partitions))
}

/// Whether any of the selections has a partition.
pub fn selects(all: &[Selection], topic: &str, index: i32) -> bool {
    all.iter().any(|(name, some)| name == topic && (some.is_empty() || some.contains(&index)))
}

/// Runs a command on topics.
pub fn run(command: TopicCommand) -> Result<()> {
    match command {
        TopicCommand::Create(args) => create(args),
        TopicCommand::List(args) => list(args),
        TopicCommand::Describe(args) => describe(args),
        TopicCommand::Alter(args) => alter(args),
        TopicCommand::Trim(args) => trim::run(&args),
        TopicCommand::Delete(args) => delete(args),
    }
}

fn create(args: CreateArgs) -> Result<()> {
    let mut cluster = args.broker.connect()?;
    let topic = NewTopic {
        name: args.name.clone(),
        partitions: args.partitions,
        replication_factor: args.replicas,
        configs: args.configs.into_iter().map(|(key, value)| (key, Some(value))).collect(),
    };
    let exists = |error| error_code(error) == Some(ErrorCode::TOPIC_ALREADY_EXISTS);
    let created = admin::create_assigned_topic(&mut cluster, &topic, &BTreeMap::new(), false);
    if args.if_not_exists && created.as_ref().is_err_and(exists) {
        return Ok(print(&format!("topic {} already exists\n", args.name))?);
    }
    let (partitions, replicas) = created?;
    let partitions = match partitions {
        ..0 => String::new(),
        n => format!(" with {}", count(n as u64, "partition")),
    };
    print(&format!("created topic {}{partitions}\n", args.name))?;
    if replicas == 1
        && let Ok(nodes @ 2..) = cluster.nodes().map(BTreeMap::len)
    {
        let cause = if args.replicas.is_none() { " (default.replication.factor)" } else { "" };
        eprintln!(
            "sordini: warning: the topic has a single replica{cause} on a cluster of {nodes} \
             nodes, so losing one loses records; `sordini topic alter {} --replicas {}` adds more",
            args.name,
            nodes.min(3)
        );
    }
    Ok(())
}

fn list(args: ListArgs) -> Result<()> {
    let mut cluster = args.broker.connect()?;
    let mut topics = cluster.metadata(None, false)?.topics;
    let hidden = topics.extract_if(.., |topic| topic.is_internal && !args.all).count();
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    if args.json {
        let topics: Vec<_> = topics
            .iter()
            .map(|t| {
                let name = t.name.as_deref().unwrap_or_default();
                let replicas = t.partitions.first().map_or(0, |p| p.replica_nodes.len());
                let offline = t.partitions.iter().filter(|p| p.leader_id < 0).count();
                json!({ "name": name, "id": t.topic_id.to_string(), "replicas": replicas,
                        "offline_partitions": offline,
                        "partitions": t.partitions.len(), "internal": t.is_internal })
            })
            .collect();
        return Ok(print(&json_text(topics))?);
    }
    if topics.is_empty() {
        eprintln!("there are no topics that you may see; `sordini topic create NAME` creates one");
        return Ok(());
    }
    let rows: Vec<Vec<String>> = topics
        .iter()
        .map(|t| {
            let replicas = t.partitions.first().map_or(0, |p| p.replica_nodes.len());
            let name = t.name.as_deref().unwrap_or_default().to_owned();
            vec![name, t.partitions.len().to_string(), replicas.to_string()]
        })
        .collect();
    print(&table(&["topic", "partitions", "replicas"], &rows))?;
    if hidden > 0 && stderr().is_terminal() {
        eprintln!("--all also lists {}", count(hidden as u64, "internal topic"));
    }
    Ok(())
}

fn describe(args: DescribeArgs) -> Result<()> {
    let mut cluster = args.broker.connect()?;
    let wait = args.broker.timeout();
    let (topic, places) =
        offsets::resolve_available(&mut cluster, &args.name, &[], Start::Beginning, wait)?;
    let (places, missing) = (places.found, places.missing);
    let indexes: Vec<i32> = places.keys().copied().collect();
    let value = |c: &DescribeConfigsResourceResult| match (c.is_sensitive, &c.value) {
        (true, _) => "(hidden)".to_owned(),
        (false, value) => value.as_deref().unwrap_or_default().to_owned(),
    };
    let mut configs = all_configs(&mut cluster, &args.name)?;
    let flush = configs.iter().find(|c| c.name == *FLUSH).map(value);
    let is_tiered = configs.iter().any(|c| c.name == *REMOTE_ENABLE && value(c) == "true");
    let tiers = if is_tiered { tiers(&mut cluster, &topic, &indexes) } else { BTreeMap::new() };
    configs.retain(|c| args.all || c.config_source == SOURCE_TOPIC);
    if args.json {
        let partitions: Vec<_> = topic
            .partitions
            .iter()
            .map(|p| {
                let mut row = json!({ "partition": p.index, "leader": p.leader, "epoch": p.leader_epoch,
                        "replicas": p.replicas, "in_sync": p.in_sync,
                        "first_offset": places.get(&p.index).map(|at| at.first),
                        "next_offset": places.get(&p.index).map(|at| at.end) });
                if let Some((local, tiered)) = tiers.get(&p.index) {
                    row["first_local_offset"] = json!(local);
                    row["last_tiered_offset"] = json!(tiered);
                }
                row
            })
            .collect();
        let configs: serde_json::Map<_, _> =
            configs.iter().map(|c| (c.name.to_string(), json!(value(c)))).collect();
        let all = json!({ "name": args.name, "id": topic.id.to_string(),
                          "flush": flush, "partitions": partitions, "configs": configs });
        print(&json_text(all))?;
        return complete(missing);
    }
    let rows: Vec<Vec<String>> = topic
        .partitions
        .iter()
        .map(|p| {
            vec![
                p.index.to_string(),
                if p.leader < 0 { "-".into() } else { p.leader.to_string() },
                p.leader_epoch.to_string(),
                nodes(&p.replicas),
                nodes(&p.in_sync),
                places.get(&p.index).map_or("-".into(), |at| at.first.to_string()),
                places.get(&p.index).map_or("-".into(), |at| at.end.to_string()),
            ]
        })
        .collect();
    let mut text = format!("topic {}, id {}\n\n", args.name, topic.id);
    let headings =
        ["partition", "leader", "epoch", "replicas", "in sync", "first offset", "next offset"];
    text += &table(&headings, &rows);
    if !configs.is_empty() {
        let rows: Vec<Vec<String>> =
            configs.iter().map(|c| vec![c.name.to_string(), value(c)]).collect();
        text += "\n";
        text += &table(&["config", "value"], &rows);
    }
    if let Some(loss) = flush.as_deref().and_then(loss) {
        text += &format!("\n{loss}\n");
    }
    if !tiers.is_empty() {
        let rows = tiers.iter().map(|(index, (local, tiered))| {
            let tiered = tiered.map_or("-".into(), |offset| offset.to_string());
            vec![index.to_string(), local.to_string(), tiered]
        });
        text += "\n";
        let headings = ["partition", "first local offset", "last tiered offset"];
        text += &table(&headings, &rows.collect::<Vec<_>>());
    }
    print(&text)?;
    complete(missing)
}

/// The first local and the last tiered offset of each partition. A failure is only reported,
/// because Kafka before 3.9 has tiered topics but not this lookup.
fn tiers(
    cluster: &mut Cluster,
    topic: &Topic,
    indexes: &[i32],
) -> BTreeMap<i32, (i64, Option<i64>)> {
    let lookups = [offsets::EARLIEST_LOCAL, offsets::LATEST_TIERED];
    match lookups.map(|timestamp| offsets::list(cluster, topic, indexes, timestamp)) {
        [Ok(local), Ok(tiered)] => {
            let last = |index| Some(tiered[index].offset).filter(|offset| *offset >= 0);
            indexes.iter().map(|index| (*index, (local[index].offset, last(index)))).collect()
        }
        [Err(error), _] | [_, Err(error)] => {
            eprintln!("the tiers are not shown: {}", story(&error));
            BTreeMap::new()
        }
    }
}

/// What a crash may take of a topic; nothing is known of another broker's.
fn loss(flush: &str) -> Option<&'static str> {
    match flush {
        "durable" => Some(
            "flush=durable: records are on disk before they are acknowledged, so a crash loses \
             none",
        ),
        "relaxed" => Some(
            "flush=relaxed: a crash or power loss can lose the most recently acknowledged records, \
             which may not be on disk yet",
        ),
        _ => None,
    }
}

/// All configs of a topic, by name. Ours is not among those that a Kafka tool sees and is asked for by name.
fn all_configs(cluster: &mut Cluster, name: &str) -> Result<Vec<DescribeConfigsResourceResult>> {
    let mut all = describe_configs(cluster, name, None)?;
    if all.iter().all(|c| c.name != *FLUSH) {
        all.extend(describe_configs(cluster, name, Some(vec![Str::of(FLUSH)]))?);
    }
    all.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(all)
}

fn alter(args: AlterArgs) -> Result<()> {
    let changes = args.set.len() + args.unset.len();
    let only_replicas = changes == 0 && args.partitions.is_none();
    ensure!(
        !only_replicas || args.replicas.is_some(),
        "nothing to alter; pass --partitions N, --replicas N, --set KEY=VALUE or --unset KEY"
    );
    let MoveArgs { dry_run, throttle, no_wait, json, .. } = args.moves;
    ensure!(
        args.replicas.is_some() || !(no_wait || throttle.is_some()),
        "--throttle and --no-wait apply to --replicas only"
    );
    ensure!(only_replicas || !json, "--json applies to --replicas alone");
    let mut cluster = args.moves.connect(&args.broker, &format!("alter {}", args.name))?;
    // Two requests: what may refuse the second is asked before the first, so that a refusal changes nothing.
    if let Some(partitions) = args.partitions.filter(|_| changes > 0) {
        add_partitions(&mut cluster, &args.name, partitions, true)?;
    }
    if changes > 0 {
        let describe = || describe_configs(&mut cluster, &args.name, None);
        let changes = changes - not_set(&args.unset, SOURCE_TOPIC, describe);
        let set = args.set.iter().map(|(name, value)| (name.as_str(), Some(value.as_str())));
        let unset = args.unset.iter().map(|name| (name.as_str(), None));
        ConfigResource::Topic(&args.name).alter(&mut cluster, set.chain(unset), dry_run)?;
        let verb = if dry_run { "would change" } else { "changed" };
        print(&format!("topic {}: {} {verb}\n", args.name, count(changes as u64, "config")))?;
    }
    if let Some(partitions) = args.partitions {
        add_partitions(&mut cluster, &args.name, partitions, dry_run)?;
        let verb = if dry_run { "would have" } else { "now has" };
        print(&format!("topic {} {verb} {}\n", args.name, count(partitions as u64, "partition")))?;
    }
    let set = |replicas| resize::set_replicas(&args.broker, &args.name, replicas, &args.moves);
    args.replicas.map_or(Ok(()), set)
}

fn delete(args: DeleteArgs) -> Result<()> {
    let mut cluster =
        args.mode.connect(&args.broker, &format!("delete {}", args.names.join(", ")))?;
    let mut refused: Vec<anyhow::Error> = Vec::new();
    if args.mode.dry_run {
        let mut found = Vec::new();
        for name in &args.names {
            match check_deletable(&mut cluster, name) {
                Ok(()) => found.push(name.clone()),
                Err(error) if args.if_exists && is_missing(&error) => {}
                Err(error) => refused.push(error),
            }
        }
        return args.mode.preview("delete topic", found).and(combine_errors(refused));
    }
    for (name, done) in admin::delete_topics(&mut cluster, &args.names)? {
        match done {
            Ok(()) => print(&format!("deleted topic {name}\n"))?,
            Err(error) if args.if_exists && is_missing(&error) => {
                print(&format!("topic {} does not exist\n", visible(&name)))?;
            }
            Err(error) => refused.push(error),
        }
    }
    combine_errors(refused)
}

/// DeleteTopics has no dry run, so this finds only the refusals that a client can see.
fn check_deletable(cluster: &mut Cluster, name: &str) -> Result<()> {
    admin::describe_topic(cluster, name, false)?;
    let topic = MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    let lacks_delete = |bits: i32| bits != i32::MIN && bits & (1 << Operation::Delete as i32) == 0;
    if cluster.call(&request)?.topics.iter().any(|t| lacks_delete(t.topic_authorized_operations)) {
        warn(&format!("you lack the delete permission on the topic {name}"));
    }
    match cluster.probing(|c| describe_configs(c, name, Some(vec![DELETION_PROTECTION.into()]))) {
        Ok(all) => ensure!(
            !all.iter().any(|one| one.value.as_deref().is_some_and(is_true)),
            "{name} has {DELETION_PROTECTION}=true; unset that to delete it"
        ),
        Err(error) => warn(&format!("{name} may be protected: {}", story(&error))),
    }
    Ok(())
}

fn is_missing(error: &anyhow::Error) -> bool {
    error
        .downcast_ref::<BrokerError>()
        .is_some_and(|refusal| refusal.code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}

const CREATE_EXAMPLES: &str = "\
Examples:
  sordini topic create orders
  sordini topic create orders -p 12 --config retention.ms=7d --config max.message.bytes=2MiB
  sordini topic create orders --if-not-exists --broker broker1.example:9092";

const LIST_EXAMPLES: &str = "\
Examples:
  sordini topic list
  sordini topic list --json --broker broker1.example:9092";

const DESCRIBE_EXAMPLES: &str = "Examples:
  sordini topic describe orders
  sordini topic describe orders --all                      include default configs
  sordini topic describe orders --json";

const ALTER_EXAMPLES: &str = "Examples:
  sordini topic alter orders --partitions 24               existing records are not moved
  sordini topic alter orders --replicas 3 --throttle 50M
  sordini topic alter orders --set retention.ms=1h --set flush=relaxed
  sordini topic alter orders --unset retention.ms";

const DELETE_EXAMPLES: &str = "\
Examples:
  sordini topic delete orders
  sordini topic delete orders payments --if-exists";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pair_is_cut_at_its_first_equal_sign() {
        assert_eq!(pair("a=b=c").unwrap(), ("a".into(), "b=c".into()));
        assert_eq!(pair("a=").unwrap(), ("a".into(), String::new()));
        for wrong in ["a", "=b", ""] {
            assert!(pair(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn a_topic_may_be_named_with_partitions() {
        assert_eq!(selection("orders").unwrap(), ("orders".into(), vec![]));
        assert_eq!(selection("orders:0,3").unwrap(), ("orders".into(), vec![0, 3]));
        for wrong in ["", ":1", "orders:", "orders:a", "orders:-1"] {
            let error = selection(wrong).unwrap_err().to_string();
            assert!(error.starts_with("expected a topic such as"), "{wrong:?}: {error}");
        }
    }
}
