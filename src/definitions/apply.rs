//! `sordini definitions apply`: compares a file with a cluster, and adds what is missing.

use super::validate::validate;
use super::{Configs, Definitions, acls, values};
use crate::cli::BrokerArg;
use crate::cluster::features::is_sordini;
use crate::cluster::resize::survey::reassignments;
use crate::cluster::visibility::may_describe_cluster;
use crate::confirm::Confirm;
use crate::group::config::DYNAMIC_GROUP_CONFIG;
use crate::output::{Progress, combine_errors, count, listing, visible, warn};
use crate::quota::{self, Quota};
use crate::topic::SOURCE_TOPIC;
use anyhow::{Context, Result, anyhow, ensure};
use clap::Args;
use serde_json::{Value, json};
use sordini_client::admin::{self, ConfigResource, NewTopic};
use sordini_client::{Cluster, Str, check_code};
use sordini_core::acl::Kind;
use sordini_core::config::{group, table};
use sordini_core::metadata::{OFFSETS_TOPIC, TRANSACTION_TOPIC};
use sordini_wire::message::create_acls::{AclCreation, CreateAclsRequest};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

pub const EXAMPLES: &str = "\
Examples:
  sordini definitions apply definitions.json --dry-run
  sordini definitions apply definitions.json --replicas 1 --yes

The brokers check the whole file before anything is changed, and a second run changes nothing. An
existing topic with other partitions is an error, and one with other replicas a warning; -1 stands
for the default, and matches any number. On Kafka, it skips and names the configs that only Sordini
has, and those of tiered storage. The ACLs come last, since they may lock you out.";

/// `sordini definitions apply`
#[derive(Args, Debug)]
pub struct ApplyArgs {
    /// A file that `definitions export` has written
    file: PathBuf,
    /// Replication factor of the topics that are created [default: as in the file]
    #[arg(long, short, visible_alias = "replication-factor", value_name = "N")]
    replicas: Option<i16>,
    /// Also create the coordinators' topics, and insist on their partition counts, as copying
    /// segments requires
    #[arg(long)]
    internal_topics: bool,
    /// Add the partitions that an existing topic lacks, which changes the partition of most keys
    #[arg(long)]
    add_partitions: bool,
    #[command(flatten)]
    confirm: Confirm,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// One step of a plan.
pub enum Change {
    CreateTopic(NewTopic),
    /// The first lookup of a coordinator creates its topic.
    CreateInternal(&'static str),
    AddPartitions(String, i32),
    ConfigureTopic(String, Configs),
    ConfigureGroup(String, Configs),
    Quota(Quota),
    Acl(AclCreation),
}

/// How a cluster differs from a file.
#[derive(Default)]
struct Plan {
    changes: Vec<Change>,
    /// Differences that keep the file from being applied.
    conflicts: Vec<anyhow::Error>,
    /// Differences that stay, each with its remedy.
    kept: Vec<String>,
}

/// Runs the command.
pub fn run(args: &ApplyArgs) -> Result<()> {
    let file = serde_json::from_str::<Definitions>(&sordini_client::text::read(&args.file)?);
    let mut file = file.with_context(|| format!("in {}", args.file.display()))?;
    let (cluster, wait) = (&mut args.broker.connect()?, args.broker.timeout());
    if !is_sordini(cluster)? {
        file.drop_what_kafka_lacks();
    }
    let left_out = std::mem::take(&mut file.left_out);
    let Plan { changes, conflicts: mut errors, kept } = plan(cluster, file, args)?;
    kept.iter().for_each(|difference| warn(difference));
    errors.extend(validate(cluster, wait, &changes, args.confirm.is_dry_run())?);
    combine_errors(errors).context("nothing was changed")?;
    let rows = changes.iter().map(Change::row).collect::<Result<Vec<_>>>()?;
    listing(args.json, &["change", "name", "values"], &rows)?;
    left_out.iter().for_each(|what| eprintln!("left out: {}", visible(what)));
    let what = count(changes.len() as u64, "change");
    if !changes.is_empty() && !args.confirm.to(&format!("make {what}"))? {
        return Ok(());
    }
    let (mut progress, mut errors) =
        (Progress::pieces(changes.len() as u64, "changes"), Vec::new());
    let (rules, others): (Vec<&Change>, Vec<&Change>) =
        changes.iter().partition(|change| matches!(change, Change::Acl(_)));
    for (change, done) in others.into_iter().zip(1..) {
        errors.extend(change.make(cluster, wait).err());
        progress.set(done);
    }
    drop(progress);
    // Together, so that the first does not lock this client out of adding the others.
    let creations = Vec::from_iter(rules.into_iter().filter_map(Change::acl));
    for some in creations.chunks(ACLS_PER_REQUEST) {
        let request = CreateAclsRequest { creations: some.to_vec(), ..Default::default() };
        for (result, acl) in cluster.call_controller(&request)?.results.iter().zip(some) {
            let acl = crate::acl::sentence(acl.clone())?;
            let what = || format!("add the ACL \"{acl}\"");
            errors
                .extend(check_code(result.error_code, result.error_message.as_deref(), what).err());
        }
    }
    eprintln!("made {} of {what}", changes.len() - errors.len());
    if !kept.is_empty() {
        eprintln!(
            "left {} from the file; see the warnings",
            count(kept.len() as u64, "difference")
        );
    }
    combine_errors(errors)
}

const ACLS_PER_REQUEST: usize = 1000;
/// As a number of partitions or replicas: the brokers' default.
const DEFAULT: i32 = -1;

impl Definitions {
    fn drop_what_kafka_lacks(&mut self) {
        let is_foreign = |key: &str| {
            table::topic(key).is_some_and(table::Row::ours)
                || ["errors.deadletterqueue.", "remote.", "local."]
                    .iter()
                    .any(|p| key.starts_with(p))
        };
        let topics =
            self.topics.iter_mut().map(|(name, topic)| ("topic", name, &mut topic.configs));
        let groups = self.group_configs.iter_mut().map(|(name, configs)| ("group", name, configs));
        for (kind, name, configs) in topics.chain(groups) {
            for (key, value) in configs.extract_if(.., |key, _| is_foreign(key)) {
                self.left_out.push(format!("{key}={value} of the {kind} {name}"));
            }
        }
    }
}

/// Compares everything that the file says with the cluster.
fn plan(cluster: &mut Cluster, file: Definitions, args: &ApplyArgs) -> Result<Plan> {
    let topics = admin::describe_topics(cluster)?.into_iter();
    let topics = BTreeMap::from_iter(topics.map(|t| (t.name.to_string(), t.partitions)));
    let counts =
        BTreeMap::from_iter(topics.iter().map(|(name, all)| (name.clone(), all.len() as i32)));
    let node = cluster.nodes()?.keys().next().copied();
    // Moves only refine a warning, and old or hosted brokers do not list them.
    let may_list_moves = may_describe_cluster(cluster).unwrap_or(false);
    let moving = if may_list_moves { reassignments(cluster).ok() } else { None };
    let moving = moving.unwrap_or_default();
    let Plan { mut changes, mut conflicts, mut kept } = Plan::default();
    let mut progress = Progress::pieces(file.topics.len() as u64, "topics");
    for ((name, topic), done) in file.topics.into_iter().zip(0..) {
        progress.set(done);
        let (mut configs, wanted) = (topic.configs, topic.partitions);
        let replicas = args.replicas.unwrap_or(topic.replicas);
        let Some(found) = counts.get(&name) else {
            let new = NewTopic::new(name).partitions(wanted).replication_factor(replicas);
            let new = configs.into_iter().fold(new, |new, (key, value)| new.config(key, value));
            changes.push(Change::CreateTopic(new));
            continue;
        };
        if args.add_partitions && *found < wanted {
            changes.push(Change::AddPartitions(name.clone(), wanted));
        } else if wanted != DEFAULT && *found != wanted {
            let remedy = match *found < wanted {
                true => format!("add them with `sordini topic alter {name} --partitions {wanted}`"),
                false => "partitions cannot be removed, so correct the file".into(),
            };
            let why =
                anyhow!("{name} has {found} partitions here, and {wanted} in the file; {remedy}");
            conflicts.push(why);
        }
        let other = topics[&name]
            .iter()
            .map(|p| {
                moving.get(&(Str::from(name.as_str()), p.index)).map_or(p.replicas.len(), Vec::len)
            })
            .find(|factor| i32::from(replicas) != DEFAULT && *factor != replicas as usize);
        if let Some(other) = other {
            kept.push(format!(
                "{name} keeps its {}; `sordini topic alter {name} --replicas {replicas}` changes \
                 that",
                count(other as u64, "replica")
            ));
        }
        if configs.is_empty() {
            continue;
        }
        let own = admin::describe_configs(cluster, &name, None)?;
        let own = values(own, |one| one.config_source == SOURCE_TOPIC);
        configs.retain(|key, value| !is_same(table::topic(key), own.get(key), value));
        changes.extend((!configs.is_empty()).then_some(Change::ConfigureTopic(name, configs)));
    }
    drop(progress);
    for (name, wanted) in file.internal_topics.iter().filter(|_| !args.internal_topics) {
        if let Some(found) = counts.get(name).filter(|found| *found != wanted) {
            kept.push(format!(
                "{name} has {found} partitions here, and {wanted} in the file; that matters only \
                 if you copy its segments"
            ));
        }
    }
    let internal = [
        (OFFSETS_TOPIC, "offsets.topic.num.partitions"),
        (TRANSACTION_TOPIC, "transaction.state.log.num.partitions"),
    ];
    for (name, key) in internal.into_iter().filter(|_| args.internal_topics) {
        let Some(wanted) = file.internal_topics.get(name) else { continue };
        let broker = ConfigResource::Broker(node.context("no broker is up")?);
        let set = values(broker.describe(cluster, Some(vec![Str::of(key)]))?, |_| true);
        let found = counts.get(name).copied().or_else(|| set.get(key)?.parse().ok());
        ensure!(
            found == Some(*wanted),
            "{name} needs {wanted} partitions: start a new cluster with {key}={wanted}"
        );
        changes.extend((!counts.contains_key(name)).then_some(Change::CreateInternal(name)));
    }
    for (name, mut configs) in file.group_configs {
        let own = admin::describe_group_configs(cluster, &name)?;
        let own = values(own, |one| one.config_source == DYNAMIC_GROUP_CONFIG);
        configs.retain(|key, value| {
            let row = group::row(key).map(|row| row.spec());
            !is_same(row.as_ref(), own.get(key), value)
        });
        changes.extend((!configs.is_empty()).then_some(Change::ConfigureGroup(name, configs)));
    }
    let quotas = if file.quotas.is_empty() { Vec::new() } else { quota::all(cluster)? };
    for mut quota in file.quotas {
        let own = quotas.iter().find(|own| own.entity == quota.entity);
        quota
            .quotas
            .retain(|key, value| own.is_none_or(|own| own.quotas.get(key) != Some(&*value)));
        changes.extend((!quota.quotas.is_empty()).then_some(Change::Quota(quota)));
    }
    if !file.acls.is_empty() {
        let mut own = acls(cluster)?.context(
            "the file has ACLs, and this cluster would enforce none; set authorizer.class.name, \
             or remove them from the file",
        )?;
        own.sort();
        // The round trip spells each as the broker lists it.
        let wanted = file.acls.iter().map(|acl| crate::acl::Acl::decode(acl.encode()?));
        let wanted = wanted.collect::<Result<BTreeSet<_>>>()?;
        let new = wanted.iter().filter(|acl| own.binary_search(acl).is_err());
        let mut new = new.map(crate::acl::Acl::encode).collect::<Result<Vec<_>>>()?;
        conflicts.extend(crate::acl::review::check_new(cluster, &new).err());
        // If it takes several requests, deny entries go first, and those that can lock us out last.
        new.sort_by_key(|acl| (acl.resource_type == Kind::Cluster as i8, acl.permission_type));
        changes.extend(new.into_iter().map(Change::Acl));
    }
    Ok(Plan { changes, conflicts, kept })
}

/// Whether a config has the wanted value, however that is spelt: `0.50` is listed as `0.5`.
fn is_same(row: Option<&table::Row>, own: Option<&String>, wanted: &str) -> bool {
    let meaning = |text: &str| match row.map(|row| row.parse(text)) {
        Some(Ok(value)) => value.to_string(),
        _ => text.trim().to_owned(),
    };
    own.is_some_and(|own| meaning(own) == meaning(wanted))
}

/// Configs as the operations that set them.
pub fn pairs(configs: &Configs) -> impl Iterator<Item = (&str, Option<&str>)> {
    configs.iter().map(|(key, value)| (key.as_str(), Some(value.as_str())))
}

impl Change {
    fn acl(&self) -> Option<AclCreation> {
        if let Change::Acl(acl) = self { Some(acl.clone()) } else { None }
    }

    fn row(&self) -> Result<Value> {
        let (change, name, values) = match self {
            Change::CreateTopic(topic) => {
                let mut values =
                    json!({ "partitions": topic.partitions, "replicas": topic.replication_factor });
                topic.configs.iter().for_each(|(key, value)| values[key] = json!(value));
                ("create topic", json!(topic.name), values)
            }
            Change::CreateInternal(name) => ("create topic", json!(name), Value::Null),
            Change::AddPartitions(name, total) => {
                ("add partitions", json!(name), json!({ "partitions": total }))
            }
            Change::ConfigureTopic(name, configs) => {
                ("configure topic", json!(name), json!(configs))
            }
            Change::ConfigureGroup(name, configs) => {
                ("configure group", json!(name), json!(configs))
            }
            Change::Quota(quota) => ("set quota", json!(quota.entity), json!(quota.quotas)),
            Change::Acl(acl) => ("add ACL", json!(crate::acl::sentence(acl.clone())?), Value::Null),
        };
        Ok(json!({ "change": change, "name": name, "values": values }))
    }

    fn make(&self, cluster: &mut Cluster, wait: Duration) -> Result<()> {
        cluster.with_retries(wait, |cluster| match self {
            Change::CreateTopic(topic) => admin::create_topic(cluster, topic).map(drop),
            Change::CreateInternal(name) => {
                let keys = [Str::of("sordini")].into();
                let nothing = |_: &mut _, _| Ok(Vec::<(Str, Result<()>)>::new());
                match *name == OFFSETS_TOPIC {
                    true => cluster.call_coordinators(keys, wait, nothing).map(drop),
                    false => cluster.call_transaction_coordinators(keys, wait, nothing).map(drop),
                }
            }
            Change::AddPartitions(name, total) => {
                admin::add_partitions(cluster, name, *total, false)
            }
            Change::ConfigureTopic(name, all) => admin::alter_configs(cluster, name, pairs(all)),
            Change::ConfigureGroup(name, all) => {
                admin::alter_group_configs(cluster, name, pairs(all))
            }
            Change::Quota(quota) => quota.alter(cluster, false),
            Change::Acl(_) => unreachable!("ACLs are added together"),
        })
    }
}
