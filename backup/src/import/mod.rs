//! Import: what a stopped Kafka node has, in a data directory of ours.
//!
//! Segments have the same format, so their bytes are copied (`log`); what a broker knows beside
//! them (topics, producers, transactions, epochs) is made of their batches and of Kafka's own
//! metadata, and goes into the checkpoint. Nothing counts before that is replaced, in one act.
//! Until then a new directory is marked as incomplete. In one that was in use, the old
//! checkpoint names the new logs as deleted, so that the next start removes what was copied.

pub(crate) mod batches;
pub(crate) mod groups;
pub(crate) mod kafka;
pub(crate) mod kept;
pub(crate) mod log;
pub(crate) mod metadata;
pub(crate) mod replicas;
mod report;
mod rights;
pub(crate) mod settings;
pub(crate) mod target;
mod tiered;

use crate::Remedy;
use crate::host::{Host, Total};
use crate::resting::{Resting, partition_section};
use crate::text::{count, names};
use crate::{owned, workers};
use anyhow::{Context, Result, bail, ensure};
use groups::Ends;
use kafka::{KafkaLog, Place, Source};
use log::{Cut, Earlier, Job, Moved};
use sordini_core::metadata::topics::check_name;
use sordini_core::metadata::{FeatureLevel, Fold, Metadata, MetadataRecord, TopicId, is_internal};
use sordini_core::partition::producers::first_unique_id;
use sordini_core::seam::NodeId;
use sordini_log::checkpoint::Checkpoint;
use sordini_log::{LogDir, LogId};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The topic of committed offsets.
pub const OFFSETS_TOPIC: &str = sordini_core::metadata::OFFSETS_TOPIC;
/// The topic of the transaction coordinators.
pub const TRANSACTION_TOPIC: &str = sordini_core::metadata::TRANSACTION_TOPIC;

/// Room that is left on the disk.
const SPARE_BYTES: u64 = 256 << 20;

/// Where an import or restore writes, and how.
#[derive(Clone, Debug, Default)]
pub struct Target {
    /// The data directory.
    pub data: PathBuf,
    /// The node ID of a new directory.
    pub node: Option<NodeId>,
    /// The configuration that the broker will be started with.
    pub config: Vec<(String, String)>,
    /// Whether to switch retention off where it would delete records at the first start.
    pub keep_expired: bool,
    /// Whether to skip unreadable data instead of failing.
    pub skip_damaged: bool,
}

/// What an import or restore has written.
#[derive(Clone, Debug)]
pub struct Report {
    /// The number of topics.
    pub topics: u64,
    /// The number of partitions.
    pub partitions: u64,
    /// The size of their segments.
    pub bytes: u64,
    /// The node whose data directory it is.
    pub node: NodeId,
    /// Its cluster.
    pub cluster_id: String,
    /// What was left out or changed.
    pub notes: Vec<String>,
}

/// Where everything goes, and what of it.
pub(crate) struct Order<'a> {
    /// The directories that are read.
    pub sources: &'a [PathBuf],
    /// The caller's options.
    pub args: &'a Target,
    /// The node of a new directory, unless the options name one.
    pub node: NodeId,
    /// Where partitions end. With these, no transaction stays open in any partition.
    pub cuts: Option<BTreeMap<Place, Cut>>,
}

/// Imports the log directories of a stopped Kafka node, or of several of one cluster.
pub fn run(host: &dyn Host, dirs: &[PathBuf], target: &Target) -> Result<Report> {
    let is_kept = dirs.iter().any(|dir| kept::parse(dir).is_some());
    let mut source = if is_kept { kept::find(host, dirs)? } else { Source::find(host, dirs)? };
    settings::drop_tiering(&mut source);
    ensure!(!source.topics.is_empty(), "there are no topics in these directories");
    // Without a coordinator, nothing else would end its open transactions.
    let cuts = is_kept.then(BTreeMap::new);
    take(host, source, &Order { sources: dirs, args: target, node: NodeId(1), cuts })
}

/// Puts everything into a data directory.
pub(crate) fn take(host: &dyn Host, mut source: Source, order: &Order<'_>) -> Result<Report> {
    let (disk, data) = (host.disk(), order.args.data.as_path());
    let mut config = settings::config_of(&order.args.config);
    for (name, topic) in &mut source.topics {
        // It becomes part of a path.
        check_name(name).context("the source has an illegal topic name")?;
        if topic.id == TopicId::default() {
            topic.id = new_id(host)?;
        }
    }
    target::refuse_overlap(disk, order.sources, data)?;
    target::clear(disk, data)?;
    let mut target = Resting::open(host, data)?;
    let (is_new, mut notes) = (target.is_new, std::mem::take(&mut source.notes));
    let given = order.args.node.or(settings::node_of(&config));
    let node = target.node().or(given).unwrap_or(order.node);
    config.node_id = node;
    let is_restore = source.rest.is_some();
    if let Some(rest) = source.rest.take() {
        ensure!(is_new, "{} is not empty: choose a new directory", data.display());
        target.metadata = rest;
        settings::renumber(&mut target.metadata, order.node, node)?;
    } else {
        settings::enter_cluster(&mut target.metadata, &mut source, node, &mut notes)?;
    }
    if is_new {
        // As in any new cluster. Nodes could not join otherwise.
        let level = FeatureLevel::LATEST;
        apply(&mut target.metadata, MetadataRecord::FeatureLevelRaised { level })?;
    }
    refuse_known(&source, &target.metadata, data)?;
    let (nothing, whole, mut missing) = (KafkaLog::default(), Cut::default(), Vec::new());
    let (mut logs, mut jobs) = (target.metadata.log_next().0.., Vec::new());
    for (name, topic) in &source.topics {
        let policy = topic.settings.get("cleanup.policy");
        let is_compacted = policy.map_or(is_internal(name), |policy| policy.contains("compact"));
        for index in 0..topic.partitions {
            let (log, place) = (LogId(logs.next().context("log ids")?), (name.clone(), index));
            let dir = LogDir { name: format!("{name}-{index}").into(), log };
            let from = source.logs.get(&place).unwrap_or_else(|| {
                missing.push(format!(
                    "{name}-{index}: not found in these directories; add the log directories of \
                     other nodes"
                ));
                &nothing
            });
            let cut = order.cuts.as_ref().map(|cuts| cuts.get(&place).unwrap_or(&whole));
            let (is_rewound, was_copy) =
                (is_restore && !is_internal(name), source.copies.contains(name));
            jobs.push(Job {
                dir,
                name,
                topic: topic.id,
                index,
                from,
                cut,
                is_compacted,
                is_rewound,
                was_copy,
            });
        }
    }
    target::separate_spellings(&target, &mut jobs);
    target::make_room(disk, data, &target, &jobs)?;
    let bytes: u64 = jobs.iter().map(|job| job.from.bytes()).sum();
    ensure!(
        target.free() > bytes + SPARE_BYTES,
        "{} has {} free, but {} are needed",
        data.display(),
        host.show_size(target.free()),
        host.show_size(bytes + SPARE_BYTES)
    );
    host.defer_interrupts();
    let before = (target.checkpoint.clone(), target.metadata.clone());
    if is_new {
        target::mark(disk, data, &jobs)?;
    } else {
        announce(&mut target, &jobs, node)?;
    }
    let copied = copy_all(host, &jobs, data).and_then(|moved| {
        missing.extend(moved.iter().flat_map(|moved| moved.damage.clone()));
        if !missing.is_empty() && !order.args.skip_damaged {
            missing.iter().for_each(|what| host.warn(what));
            return Err(Remedy::SkipDamaged.error(format!(
                "{} cannot be read (see above), so nothing was copied; --skip-damaged copies \
                 the rest",
                count(missing.len() as u64, "corrupt location")
            )));
        }
        Ok(moved)
    });
    // The next start or the next attempt would remove them too.
    let remove = |job: &Job<'_>| _ = owned::remove_log(disk, &data.join(&*job.dir.name));
    let moved = copied.inspect_err(|_| jobs.iter().for_each(remove))?;
    notes.extend(missing.iter().map(|what| format!("{what}; skipped")));
    (target.checkpoint, target.metadata) =
        (Checkpoint { number: target.checkpoint.number, ..before.0 }, before.1);
    // A deleted log of the same name has lost its directory by now.
    target.checkpoint.removals.retain(|gone| !moved.iter().any(|m| m.log.dir.name == gone.name));
    enter_topics(&mut target.metadata, &source, &moved, node, &mut notes)?;
    let now_ms = host.now_ms();
    let deletions = report::findings(&jobs, &moved, &target.metadata, &config, now_ms, &mut notes);
    settings::expiring(&mut target.metadata, &deletions, order.args.keep_expired, &mut notes)?;
    if let Some(store) = &source.store {
        tiered::enter(host, &mut target.metadata, store, (&jobs, &moved), &mut notes)?;
    }
    let (topics, partitions) = (source.topics.len() as u64, moved.len() as u64);
    let bytes = moved.iter().flat_map(|moved| &moved.log.segments).map(|s| s.bytes).sum();
    for Moved { log, saved, .. } in moved {
        target.checkpoint.sections.push(partition_section(log.dir.log, &saved));
        target.checkpoint.logs.push(log);
    }
    // Twice: if the first cannot be read one day, the one before says the same.
    target.commit()?;
    target.commit()?;
    if is_new {
        target::unmark(disk, data)?;
    }
    let cluster_id = target.metadata.cluster_id().unwrap_or_default().to_owned();
    Ok(Report { topics, partitions, bytes, node, cluster_id, notes })
}

/// Nothing is added to a topic that is there.
fn refuse_known(source: &Source, metadata: &Metadata, data: &Path) -> Result<()> {
    let is_known = |name: &&String| metadata.topic(name).is_some();
    let known: Vec<&str> = source.topics.keys().filter(is_known).map(String::as_str).collect();
    if let Some(internal) = known.iter().find(|name| is_internal(name)) {
        bail!(
            "{} already has the topic {internal}, and the two cannot be merged: import into a new \
             directory",
            data.display()
        );
    }
    if !known.is_empty() {
        bail!(
            "{} already has these topics: {}; delete them, or import into another directory",
            data.display(),
            known.join(", ")
        );
    }
    for (name, topic) in &source.topics {
        if let Some(other) = metadata.topic_alike(name) {
            bail!("topic {name} differs from {} only in dots and underscores", other.name);
        }
        if let Some(other) = metadata.topic_by_id(topic.id) {
            bail!("topic {name} already exists as {}", other.name);
        }
    }
    Ok(())
}

/// Has the next start remove what is copied from now on, unless a later checkpoint says otherwise;
/// and no other log ever gets the same numbers.
fn announce(target: &mut Resting<'_>, jobs: &[Job<'_>], node: NodeId) -> Result<()> {
    let dirs = jobs.iter().map(|job| job.dir.clone());
    target.checkpoint.removals.extend(dirs);
    let last = jobs.last().context("topics have partitions")?;
    let (topic, name) = (last.topic, last.name.to_owned());
    let records = [
        MetadataRecord::TopicCreated { topic, name },
        MetadataRecord::PartitionCreated {
            topic,
            partition: 0,
            log: last.dir.log,
            replicas: vec![node],
        },
        MetadataRecord::TopicDeleted { topic },
    ];
    records.into_iter().try_for_each(|record| apply(&mut target.metadata, record))?;
    target.commit()
}

/// Applies a record that no metadata log will have.
pub(crate) fn apply(metadata: &mut Metadata, record: MetadataRecord) -> Result<()> {
    Ok(metadata.apply(metadata.end(), &record)?)
}

/// Copies all partitions, several at a time; in the order of their logs.
fn copy_all(host: &dyn Host, jobs: &[Job<'_>], data: &Path) -> Result<Vec<Moved>> {
    let copy = |wanted: &dyn Fn(&str) -> bool, earlier: Earlier<'_>| {
        let jobs: Vec<_> = jobs.iter().filter(|job| wanted(job.name)).collect();
        let total = Total::Bytes(jobs.iter().map(|job| job.from.bytes()).sum());
        workers::run(host, jobs, total, |host, job, at| log::copy(host, job, data, earlier, at))
    };
    let mut moved = copy(&|topic| topic == TRANSACTION_TOPIC, Earlier::default())?;
    let has_lost_decisions = moved.iter().any(|moved| !moved.damage.is_empty());
    let is_ordinary = |topic: &str| topic != TRANSACTION_TOPIC && topic != OFFSETS_TOPIC;
    moved.extend(copy(&is_ordinary, Earlier { ends: None, has_lost_decisions })?);
    // Committed offsets come last, since they are clamped to the ends of the others.
    let mut ends = Ends::new();
    let names: BTreeMap<TopicId, &str> = jobs.iter().map(|job| (job.topic, job.name)).collect();
    for Moved { log, .. } in &moved {
        let id = TopicId(log.topic_id);
        ends.entry(names[&id].to_owned()).or_insert((id, Vec::new())).1.push(log.end.0);
    }
    moved.extend(copy(
        &|topic| topic == OFFSETS_TOPIC,
        Earlier { ends: Some(&ends), has_lost_decisions },
    )?);
    moved.sort_by_key(|moved| moved.log.dir.log);
    host.disk().sync(data)?;
    Ok(moved)
}

/// Creates the topics.
fn enter_topics(
    metadata: &mut Metadata,
    source: &Source,
    moved: &[Moved],
    node: NodeId,
    notes: &mut Vec<String>,
) -> Result<()> {
    let mut logs = moved.iter().map(|moved| moved.log.dir.log);
    for (name, topic) in &source.topics {
        apply(metadata, MetadataRecord::TopicCreated { topic: topic.id, name: name.clone() })?;
        if !topic.sorts_json_keys && metadata.sorts_json_keys(topic.id) {
            apply(metadata, MetadataRecord::topic_imported(topic.id))?;
        }
        settings::enter_topic(metadata, name, topic, notes)?;
        for (partition, log) in (0..topic.partitions as i32).zip(logs.by_ref()) {
            let (topic, replicas) = (topic.id, vec![node]);
            apply(metadata, MetadataRecord::PartitionCreated { topic, partition, log, replicas })?;
        }
    }
    let replicated = source.topics.iter().filter(|(_, topic)| topic.replication_factor() > 1);
    let replicated = replicated.map(|(name, t)| format!("{name} ({})", t.replication_factor()));
    let replicated = names(replicated);
    if !replicated.is_empty() {
        notes.push(format!(
            "every partition has one replica. These topics regain their replication factors as \
             nodes join (`sordini serve --join`): {replicated}"
        ));
    }
    let seen = moved.iter().map(|moved| moved.producer_id + 1).max().unwrap_or(0);
    // Without Kafka's metadata, a running producer may have an ID that is in no log.
    let unique = first_unique_id(metadata.cluster_id().unwrap_or_default());
    let told = source.metadata.as_ref().map_or(unique, |metadata| metadata.producer_id_next);
    let next = seen.max(told);
    if next > metadata.producer_id_next() {
        apply(metadata, MetadataRecord::ProducerIdBlock { next })?;
    }
    Ok(())
}

/// A random ID for a topic or a cluster.
pub(crate) fn new_id(host: &dyn Host) -> Result<TopicId> {
    loop {
        if let Some(id) = TopicId::from_random(host.random()?) {
            return Ok(id);
        }
    }
}
