//! Carries the configs of topics, brokers and groups over, and names those that stay behind.

use super::apply;
use super::kafka::Source;
use super::metadata::KafkaTopic;
use crate::text::{count, names};
use anyhow::{Context, Result};
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::fate::Verdict;
use sordini_core::config::remote::REMOTE_ENABLE;
use sordini_core::config::table;
use sordini_core::config::{group, throttle};
use sordini_core::metadata::settings::DELETION_PROTECTION;
use sordini_core::metadata::settings::Settings;
use sordini_core::metadata::{
    FeatureLevel, Metadata, MetadataRecord, Resource, ResourceKind, is_internal,
};
use sordini_core::seam::NodeId;

/// The topic config to which the controller grows a topic as nodes join.
const REPLICATION_FACTOR: &str = "replication.factor";

/// Broker and topic configs that concern the old cluster's nodes and reassignments. In the new one
/// they would drain nodes of the same IDs, admit hosts, or slow down the copying of replicas.
pub const NOT_CARRIED: [&str; 9] = [
    "broker.decommission",
    "broker.demoted",
    "cordoned.log.dirs",
    "peer.join.hosts",
    throttle::MOVE_RATE,
    throttle::LEADER_RATE,
    throttle::FOLLOWER_RATE,
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];

/// The valid keys of a broker's configuration file. Only [`BrokerConfig::given`] is set.
pub fn config_of(entries: &[(String, String)]) -> BrokerConfig {
    let valid = entries.iter().filter(|(key, value)| BrokerConfig::judge(key, value).is_ok());
    BrokerConfig { given: valid.cloned().collect(), ..Default::default() }
}

/// The node ID that a configuration file sets.
pub fn node_of(config: &BrokerConfig) -> Option<NodeId> {
    let id = |key: &str| config.given.get(key)?.parse().ok().filter(|id| *id >= 0);
    id("node.id").or(id("broker.id")).map(NodeId)
}

/// Gives a node that gets another ID its dynamic configs.
pub fn renumber(metadata: &mut Metadata, from: NodeId, to: NodeId) -> Result<()> {
    let [from, to] = [from, to].map(|node| Resource::broker(Some(node)));
    if metadata.configs(&to).is_empty() {
        for (key, value) in metadata.configs(&from).clone() {
            set(metadata, &to, &key, &value)?;
        }
    }
    Ok(())
}

/// Enters what Kafka's metadata have besides topics. A cluster that exists already keeps its own
/// identity, ACLs and broker configs.
pub fn enter_cluster(
    metadata: &mut Metadata,
    source: &mut Source,
    node: NodeId,
    notes: &mut Vec<String>,
) -> Result<()> {
    let is_new = metadata.cluster_id().is_none();
    if is_new {
        let id = source.cluster_id.clone().context("meta.properties has no cluster.id")?;
        apply(metadata, MetadataRecord::ClusterId { id })?;
    } else if metadata.producer_id_next() > 0 {
        notes.push(
            "both clusters have given out the same producer IDs: restart all idempotent producers"
                .into(),
        );
    }
    if source.is_kept {
        return Ok(());
    }
    let Some(kafka) = &source.metadata else {
        notes.push(
            "no KRaft metadata log was found, so topic configs were not imported, nor broker \
             configs, replication factors, ACLs, quotas and SCRAM credentials: set them again"
                .into(),
        );
        return Ok(());
    };
    if is_new {
        let (records, strange) = kafka.rights.records();
        records.into_iter().try_for_each(|record| apply(metadata, record))?;
        notes.extend(strange.into_iter().map(|what| format!("{what}; skipped")));
    } else if !kafka.rights.is_empty() {
        notes.push("ACLs, quotas and SCRAM credentials were not imported: set them again".into());
    }
    if !kafka.tokens.is_empty() {
        let tokens = count(kafka.tokens.len() as u64, "delegation token");
        notes.push(format!("{tokens}: not imported; issue new ones"));
    }
    let own = source.nodes.iter().find(|id| **id == node.0).or(source.nodes.first());
    let own = own.map(ToString::to_string);
    let mut inherited = Settings::new();
    // The default of all brokers has the empty name, so it comes before those that override it.
    for ((kind, name), settings) in kafka.configs.iter().filter(|(_, set)| !set.is_empty()) {
        let keys = names(settings.keys());
        match ResourceKind::from_code(*kind) {
            Some(ResourceKind::Group) => enter_group(metadata, (name, settings), is_new, notes)?,
            Some(ResourceKind::Broker) if !name.is_empty() && Some(name) != own.as_ref() => {
                notes.push(format!("dynamic configs of broker {name} were skipped: {keys}"));
            }
            Some(ResourceKind::Broker) if is_new => {
                let resource = Resource::broker((!name.is_empty()).then_some(node));
                enter_broker(metadata, &resource, settings, notes)?;
            }
            Some(ResourceKind::Broker) => inherited.extend(settings.clone()),
            Some(ResourceKind::ClientMetrics) => {
                notes.push(format!(
                    "client metrics subscription {name}: not imported; set it again"
                ));
            }
            _ => notes.push(format!("configs of {name} (type {kind}) were skipped: {keys}")),
        }
    }
    if !inherited.is_empty() {
        notes.push(format!(
            "this broker keeps its own dynamic configs. Of Kafka's, those that are topic defaults \
             were set on the imported topics, and the others skipped: {}",
            names(inherited.keys())
        ));
        source.topics.values_mut().for_each(|topic| inherit(topic, &inherited));
    }
    Ok(())
}

/// Sets on a topic what it had from dynamic broker configs.
fn inherit(topic: &mut KafkaTopic, broker: &Settings) {
    for row in table::TOPIC {
        let mut sources = row.sources.iter().filter(|(_, factor)| *factor == 1);
        if let Some(value) = sources.find_map(|(key, _)| broker.get(*key)) {
            topic.settings.entry(row.name.into()).or_insert_with(|| value.clone());
        }
    }
}

fn enter_broker(
    metadata: &mut Metadata,
    resource: &Resource,
    settings: &Settings,
    notes: &mut Vec<String>,
) -> Result<()> {
    // Values may be passwords, so no note shows one.
    for (key, value) in settings {
        let is_static = table::given(key).is_some_and(|row| !row.is_dynamic());
        let fate = match BrokerConfig::judge(key, value) {
            _ if NOT_CARRIED.contains(&key.as_str()) => "was skipped".to_owned(),
            Err(_) => "is not supported and was skipped".to_owned(),
            Ok(Verdict::Warned(why) | Verdict::Irrelevant(why)) => format!("was skipped: {why}"),
            Ok(_) if is_static => "was skipped: set it in the configuration file".to_owned(),
            Ok(_) => {
                set(metadata, resource, key, value)?;
                continue;
            }
        };
        notes.push(format!("the dynamic broker config {key} {fate}"));
    }
    Ok(())
}

fn enter_group(
    metadata: &mut Metadata,
    (name, settings): (&str, &Settings),
    is_new: bool,
    notes: &mut Vec<String>,
) -> Result<()> {
    let resource = Resource { kind: ResourceKind::Group, name: name.to_owned() };
    // A new directory gets the latest level afterwards.
    let level = if is_new { FeatureLevel::LATEST } else { metadata.feature_level() };
    for (key, value) in settings {
        let row = group::row(key).map(|row| row.spec());
        let needed = FeatureLevel::of_group_key(key);
        match row.is_some_and(|row| row.parse(value).is_ok()) {
            true if needed > level => notes
                .push(format!("group {name}: {key} needs feature level {needed} and was skipped")),
            true => set(metadata, &resource, key, value)?,
            false => {
                notes.push(format!("group {name}: {key}={value} is not supported and was skipped"));
            }
        }
    }
    Ok(())
}

/// Kafka's remote segments are in the format of its plugin, so its topics arrive untiered.
pub fn drop_tiering(Source { topics, notes, .. }: &mut Source) {
    for (name, topic) in topics {
        if topic.settings.remove(REMOTE_ENABLE).is_some_and(|on| on.eq_ignore_ascii_case("true")) {
            notes
                .push(format!("{name}: records that are only in tiered storage were not imported"));
        }
    }
}

/// Sets the configs of a topic that was just created.
pub fn enter_topic(
    metadata: &mut Metadata,
    name: &str,
    topic: &KafkaTopic,
    notes: &mut Vec<String>,
) -> Result<()> {
    let mut settings = topic.settings.clone();
    // What groups and transactions amount to has no age at which it could go.
    if is_internal(name) {
        settings.entry("cleanup.policy".into()).or_insert_with(|| "compact".into());
    }
    // Internal topics grow to three replicas without it.
    let factor = topic.replication_factor();
    if factor > if is_internal(name) { 3 } else { 1 } {
        settings.entry(REPLICATION_FACTOR.into()).or_insert_with(|| factor.to_string());
    }
    if name == "__share_group_state" {
        notes.push(
            "the positions of share groups were not imported: set them with `sordini group reset`"
                .into(),
        );
    }
    for (key, value) in &settings {
        match table::topic(key).is_some_and(|row| row.parse(value).is_ok()) {
            _ if NOT_CARRIED.contains(&key.as_str()) => {
                notes.push(format!("{name}: {key}={value} was skipped"));
            }
            true if key == DELETION_PROTECTION
                && let Err(why) =
                    metadata.require_level(FeatureLevel::DELETION_PROTECTION, key) =>
            {
                notes.push(format!("{name}: {key}={value} was skipped: {why}"));
            }
            true => set(metadata, &Resource::topic(name), key, value)?,
            false => notes.push(format!("{name}: {key}={value} is not supported and was skipped")),
        }
    }
    Ok(())
}

/// Says what retention would delete at the first start. With `keep`, switches it off for those
/// topics.
pub fn expiring(
    metadata: &mut Metadata,
    deletions: &[(String, String)],
    keep: bool,
    notes: &mut Vec<String>,
) -> Result<()> {
    for (name, what) in deletions {
        if !keep {
            notes.push(format!("{name}: at the first start, retention will delete {what}"));
            continue;
        }
        for key in ["retention.ms", "retention.bytes"] {
            set(metadata, &Resource::topic(name), key, "-1")?;
        }
        notes.push(format!("{name}: retention is now unlimited; it would have deleted {what}"));
    }
    if !keep && !deletions.is_empty() {
        notes.push(
            "to keep those records, run this command with --keep-expired into a new directory. If \
             the limits are only defaults, starting with --set log.retention.ms=-1 is enough"
                .into(),
        );
    }
    Ok(())
}

fn set(metadata: &mut Metadata, resource: &Resource, key: &str, value: &str) -> Result<()> {
    let (resource, key, value) = (resource.clone(), key.to_owned(), value.to_owned());
    apply(metadata, MetadataRecord::ConfigSet { resource, key, value })
}
