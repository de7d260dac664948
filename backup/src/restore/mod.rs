//! Restore: a new data directory out of a backup, an object store or the directories of
//! surviving nodes, as of their end or an earlier point.
//!
//! Each log is copied up to that point, and what a broker knows beside it is made of its records
//! again, as for records that come from Kafka ([`crate::import`]). The result is a single broker.
//! If the source was a cluster it gets a new cluster ID, so that no old replica can join it.

mod bucket;
mod choice;
mod directory;
mod history;
mod later;
mod overlap;
mod plan;
mod replacements;
mod rewind;
mod salvage;
mod takeover;

pub use crate::bucket::claim::Access;
pub use plan::Plan;
pub use rewind::Point;

use crate::Remedy;
use crate::cluster::manifest::Manifest;
use crate::host::Host;
use crate::import::kafka::{KafkaLog, Source};
use crate::import::metadata::{KafkaTopic, Replicas};
use crate::import::settings::NOT_CARRIED;
use crate::import::{Report, Target, apply, new_id};
use crate::text::names;
use anyhow::{Context, Result, bail, ensure};
use directory::{Directory, Replica};
use sordini_core::config::remote::is_tiered;
use sordini_core::metadata::remote::CutId;
use sordini_core::metadata::{
    Metadata, MetadataRecord, PartitionId, Resource, ResourceKind, TopicId,
};
use sordini_core::seam::NodeId;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// More producer IDs than a cluster gives out between a backup and its restore.
const PRODUCER_IDS_SKIPPED: i64 = 1 << 40;

/// What is restored.
pub(crate) struct Found {
    pub metadata: Metadata,
    pub logs: BTreeMap<(TopicId, u32), KafkaLog>,
    node: Option<NodeId>,
    origin: Origin,
    /// Only its locks, notes and claim are set.
    source: Source,
    /// The offsets whose objects are missing or corrupt.
    lost: Vec<(PartitionId, Range<u64>)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// One instant of a single broker. Its coordinators can end the open transactions.
    Broker,
    /// A backup over the network. No transaction that is open in it had committed.
    Backup,
    /// A recovery point, of which the same is true.
    Bucket(CutId),
    /// Replicas, each with its own lag.
    Nodes,
}

/// Restores a backup, the directory of a stopped broker, or those of a cluster's surviving nodes.
/// The result never writes to the source's object store.
pub fn run(host: &dyn Host, dirs: &[PathBuf], point: &Point, target: &Target) -> Result<Report> {
    run_with(host, dirs, point, target, Access::ReadOnly)
}

/// Like [`run`], but the result can take over the host's object store.
pub fn run_with(
    host: &dyn Host,
    dirs: &[PathBuf],
    point: &Point,
    target: &Target,
    access: Access,
) -> Result<Report> {
    Plan::from_dirs(host, dirs, point, target, access)?.execute(host)
}

/// Restores the newest recovery point in the host's object store that is not later than `until_ms`.
pub fn from_store(
    host: &dyn Host,
    until_ms: Option<i64>,
    target: &Target,
    access: Access,
) -> Result<Report> {
    Plan::from_store(host, until_ms, target, access)?.execute(host)
}

fn backup(host: &dyn Host, dir: &Path) -> Result<Found> {
    let (lock, manifest) = Manifest::open(host.disk(), dir)?;
    let snapshot = manifest.snapshot(host.disk(), dir)?;
    let mut source = Source { locks: lock.into_iter().collect(), ..Source::default() };
    let taken = host.show_time(manifest.taken_ms);
    source.notes.push(format!("the backup was taken at {taken}; nothing later is restored"));
    source.notes.extend(snapshot.omissions());
    let mut logs = BTreeMap::new();
    for log in &manifest.logs {
        // The cluster had given these offsets up, perhaps with the markers among them.
        let manifest = snapshot.metadata.manifest((log.id()?, log.partition as i32));
        let gaps = manifest.iter().flat_map(|m| m.gaps()).map(|gap| gap.name.base.0..gap.next.0);
        let copied = KafkaLog { gaps: gaps.collect(), ..log.source(dir) };
        logs.insert((log.id()?, log.partition), copied);
    }
    let metadata = snapshot.metadata;
    let tiered =
        metadata.configured(ResourceKind::Topic).filter(|t| is_tiered(metadata.configs(t)));
    let tiered = names(tiered.map(|topic| &topic.name));
    if !tiered.is_empty() {
        source.notes.push(format!(
            "these tiered topics have all their records on the local disk. To upload them again, \
             give the cluster a new remote.log.storage.url: {tiered}"
        ));
    }
    let node = first_node(&metadata);
    Ok(Found { node, metadata, logs, origin: Origin::Backup, source, lost: Vec::new() })
}

fn first_node(metadata: &Metadata) -> Option<NodeId> {
    let alone = metadata.topics().next().map(|topic| topic.partitions[0].replicas[0]);
    metadata.nodes().keys().next().copied().or(alone)
}

/// The newest metadata, and the most complete replica of each partition.
pub(crate) fn stopped_nodes(host: &dyn Host, paths: &[PathBuf]) -> Result<Found> {
    read_nodes(host, paths, false)
}

/// With `takes_removed`, a removed replica of a tiered partition counts if there is no other.
fn read_nodes(host: &dyn Host, paths: &[PathBuf], takes_removed: bool) -> Result<Found> {
    let (mut source, mut dirs) = (Source::default(), Vec::<Directory>::new());
    for path in paths {
        ensure!(
            host.disk().is_dir(&path.join("checkpoint")),
            "{} is not a backup: it has no checkpoint directory",
            path.display()
        );
        let dir = Directory::read(host, path)?;
        if dir.metadata.cluster_id().is_none() {
            let message = format!("{} is empty: its broker never had any metadata", path.display());
            return Err(Remedy::OmitDirectory(path.clone()).error(message));
        }
        for (earlier_path, earlier) in paths.iter().zip(&dirs) {
            same_cluster([(earlier_path, earlier), (path, &dir)])?;
        }
        let lost_end = dir.lost_end.iter();
        source
            .notes
            .extend(lost_end.map(|what| format!("the journal of {}: {what}", path.display())));
        dirs.push(dir);
    }
    let newest = dirs.iter().max_by_key(|dir| dir.reach).context("no directory")?;
    let (metadata, node, is_clustered) =
        (newest.metadata.clone(), dirs[0].node, newest.is_clustered);
    let given: Vec<NodeId> = dirs.iter().filter_map(|dir| dir.node).collect();
    let mut all: BTreeMap<(TopicId, u32), Vec<Replica>> = BTreeMap::new();
    for dir in dirs {
        source.locks.extend(dir.lock);
        dir.replicas.into_iter().for_each(|(key, one)| all.entry(key).or_default().push(one));
    }
    let mut best = BTreeMap::new();
    for (key, mut replicas) in all {
        // A removed replica may be stale, so it only makes up for damage in another.
        replicas.sort_by_key(|replica| (replica.is_removed, Reverse(replica.reach)));
        let mut first = replicas.remove(0);
        if first.is_removed {
            let manifest = metadata.manifest((key.0, key.1 as i32));
            if !takes_removed || manifest.is_none() || first.log.end == 0 {
                continue;
            }
        }
        let partition = metadata.topic_by_id(key.0).and_then(|t| t.partitions.get(key.1 as usize));
        let voters = replicas.iter().chain([&first]).filter(|r| !r.is_removed && !r.is_learner);
        let has_quorum = partition.is_some_and(|p| !may_miss(p.replicas.len(), voters.count()));
        first.log.is_current = !is_clustered || has_quorum;
        first.log.others = replicas.into_iter().map(|replica| replica.log).collect();
        best.insert(key, first);
    }
    if is_clustered {
        source.notes.extend(losses(&metadata, &best, &given));
    }
    let logs = best.into_iter().map(|(key, replica)| (key, replica.log)).collect();
    let origin = if is_clustered { Origin::Nodes } else { Origin::Broker };
    Ok(Found { metadata, logs, node, origin, source, lost: Vec::new() })
}

/// A controller that is deposed before its first commit keeps a cluster ID of its own, until it
/// truncates its log.
fn same_cluster(both: [(&Path, &Directory); 2]) -> Result<()> {
    let [(_, first), (path, second)] = both;
    if first.is_clustered && first.metadata.cluster_id() == second.metadata.cluster_id() {
        return Ok(());
    }
    let unused = both.into_iter().filter(|(_, dir)| dir.is_clustered && !dir.has_data);
    if let Some((path, _)) = unused.min_by_key(|(_, dir)| dir.reach) {
        let message = format!(
            "{} has another cluster ID, but neither committed metadata nor a partition: omit it",
            path.display()
        );
        return Err(Remedy::OmitDirectory(path.to_owned()).error(message));
    }
    bail!("{} is not a node of the same cluster as the preceding directories", path.display())
}

/// Whether the present replicas may all lack a committed record, which is on a majority.
fn may_miss(replicas: usize, present: usize) -> bool {
    replicas.saturating_sub(present) > replicas / 2
}

/// What the nodes that were not given may have had.
fn losses(
    metadata: &Metadata,
    replicas: &BTreeMap<(TopicId, u32), Replica>,
    given: &[NodeId],
) -> Vec<String> {
    let (mut notes, mut tails) = (Vec::new(), Vec::new());
    for topic in metadata.topics() {
        let (mut absent, mut learners, mut ends) = (Vec::new(), Vec::new(), Vec::new());
        for (index, partition) in (0..).zip(&topic.partitions) {
            let present = partition.replicas.iter().filter(|node| given.contains(node)).count();
            match replicas.get(&(topic.id, index)) {
                None if metadata.manifest((topic.id, index as i32)).is_some() => {
                    notes.push(format!(
                        "LOST, since no given node had a replica: the local tail of {}-{index}",
                        topic.name
                    ))
                }
                None => absent.push(format!("{}-{index}", topic.name)),
                Some(replica) if replica.is_learner => {
                    learners.push(format!("{}-{index} at offset {}", topic.name, replica.log.end));
                }
                Some(replica) if may_miss(partition.replicas.len(), present) => {
                    ends.push(format!("{index}={}", replica.log.end));
                }
                Some(_) => {}
            }
        }
        if !absent.is_empty() {
            let absent = names(absent);
            notes.push(format!("LOST, since no given node had a replica; now empty: {absent}"));
        }
        if !learners.is_empty() {
            let learners = names(learners);
            notes.push(format!("INCOMPLETE, since the replica was still being copied: {learners}"));
        }
        match ends.is_empty() {
            true => {}
            false if topic.internal() => tails.push(format!("\n    {}", topic.name)),
            false => tails.push(format!("\n    {}: {}", topic.name, names(ends))),
        }
    }
    if !tails.is_empty() {
        notes.push(format!(
            "other nodes may have acknowledged records, offset commits and parts of transactions \
             after these ends (partition=offset), and topics or configs that are unknown here:{}",
            tails.concat()
        ));
    }
    notes.push(
        "uncommitted tails are kept: the last records of a partition may never have been \
         acknowledged, and a pending deletion takes effect"
            .into(),
    );
    notes
}

/// The topics as if they came from elsewhere, and the rest of the metadata.
fn source(
    host: &dyn Host,
    found: Found,
    is_clustered: bool,
    advice: &mut Vec<String>,
) -> Result<Source> {
    let Found { metadata, mut logs, mut source, origin, .. } = found;
    let mut unfinished = Vec::new();
    for topic in metadata.topics() {
        let mut known = KafkaTopic {
            id: topic.id,
            partitions: topic.partitions.len() as u32,
            settings: metadata.configs(&Resource::topic(&topic.name)).clone(),
            replicas: BTreeMap::new(),
            sorts_json_keys: metadata.sorts_json_keys(topic.id),
        };
        for (index, partition) in (0..).zip(&topic.partitions) {
            let is_moving = !partition.target.is_empty();
            let nodes = if is_moving { &partition.target } else { &partition.replicas };
            let nodes = nodes.iter().map(|node| node.0).collect();
            known.replicas.insert(index, Replicas { nodes, ..Replicas::default() });
            // The notes name the partitions that no surviving node had. A single broker creates a
            // log only after its metadata are committed, so one that it lacks has no records yet.
            let log = logs.remove(&(topic.id, index));
            if log.is_none() && origin == Origin::Broker {
                unfinished.push(format!("{}-{index}", topic.name));
            }
            let Some(mut log) = log.or((origin != Origin::Backup).then(KafkaLog::default)) else {
                continue;
            };
            let decided = partition.compaction.point.through.0;
            let others = log.others.iter_mut().map(|other| &mut other.compacted_through);
            others.chain([&mut log.compacted_through]).for_each(|own| *own = decided.max(*own));
            source.logs.insert((topic.name.to_string(), index), log);
        }
        source.topics.insert(topic.name.to_string(), known);
        source.copies.extend(metadata.mirrors().is_copy(topic.id).then(|| topic.name.to_string()));
    }
    if !unfinished.is_empty() {
        let partitions = names(unfinished);
        source.notes.push(format!("empty, since they were still being created: {partitions}"));
    }
    source.notes.extend(dropped_mirrors(&metadata));
    source.notes.extend(torn_copies(&metadata));
    let old = metadata.cluster_id().context("the metadata have no cluster ID")?;
    let id = if is_clustered { new_id(host)?.to_string() } else { old.to_owned() };
    if is_clustered {
        advice.push(format!(
            "the cluster ID was {old} and is now {id}: change cluster.id if it is configured, and \
             restart all clients. Other nodes must join with empty data directories"
        ));
    }
    source.rest = Some(without_topics(host, &metadata, id, &mut source.notes)?);
    Ok(source)
}

/// A mirror copies each partition on its own, and no backup can hold its source's commits.
pub(crate) fn torn_copies(metadata: &Metadata) -> Option<String> {
    let copies =
        names(metadata.topics().filter(|t| metadata.mirrors().is_copy(t.id)).map(|t| &t.name));
    (!copies.is_empty()).then(|| format!("transactions may be torn in a mirror's copies: {copies}"))
}

/// Mirrors and fences belong to the old cluster.
fn dropped_mirrors(metadata: &Metadata) -> Option<String> {
    let state = metadata.mirrors();
    let read_only = names(metadata.topics().filter(|t| !state.is_writable(t.id)).map(|t| &t.name));
    let mut note = match names(state.mirrors.keys()) {
        mirrors if !mirrors.is_empty() => format!("mirrors are not restored: {mirrors}"),
        _ if !read_only.is_empty() => "fences are not restored".into(),
        _ => return None,
    };
    if !read_only.is_empty() {
        note += &format!(". These topics were read-only, and now take writes: {read_only}");
    }
    Some(note)
}

/// The configs, ACLs, quotas and users, in a cluster of no nodes.
fn without_topics(
    host: &dyn Host,
    old: &Metadata,
    id: String,
    notes: &mut Vec<String>,
) -> Result<Metadata> {
    // Producers of the old cluster may still be running, and so may those of an earlier restore.
    let next = (old.producer_id_next() + PRODUCER_IDS_SKIPPED).max(host.now_ms() * 1000);
    let mut records =
        vec![MetadataRecord::ClusterId { id }, MetadataRecord::ProducerIdBlock { next }];
    let kinds = [ResourceKind::Broker, ResourceKind::Group, ResourceKind::ClientMetrics];
    let resources = kinds.into_iter().flat_map(|kind| old.configured(kind));
    // The new cluster must not dial the nodes of the old one.
    let is_address_book = |r: &Resource| r.kind == ResourceKind::Broker && r.name == "<peers>";
    for resource in resources.filter(|resource| !is_address_book(resource)) {
        for (key, value) in old.configs(resource).clone() {
            if NOT_CARRIED.contains(&key.as_str()) {
                notes.push(match resource.name.as_str() {
                    "" => format!("the cluster-wide config {key} was skipped"),
                    node => format!("the config {key} of node {node} was skipped"),
                });
                continue;
            }
            records.push(MetadataRecord::ConfigSet { resource: resource.clone(), key, value });
        }
    }
    records.extend(old.acls().iter().map(|acl| MetadataRecord::AclAdded { acl }));
    for (entity, limits) in old.quotas() {
        for (limit, amount) in limits.clone() {
            records.push(MetadataRecord::QuotaSet { entity: entity.clone(), limit, amount });
        }
    }
    for (name, credentials) in old.users() {
        for (hash, credential) in credentials.clone() {
            records.push(MetadataRecord::UserSet { name: name.clone(), hash, credential });
        }
    }
    // The new logs get IDs that the source never had, so that its backups cannot mistake them.
    let (topic, log) = (new_id(host)?, old.log_next());
    records.extend([
        MetadataRecord::TopicCreated { topic, name: "restore".into() },
        MetadataRecord::PartitionCreated { topic, partition: 0, log, replicas: vec![NodeId(1)] },
        MetadataRecord::TopicDeleted { topic },
    ]);
    let mut metadata = Metadata::new();
    records.into_iter().try_for_each(|record| apply(&mut metadata, record))?;
    Ok(metadata)
}
