//! `sordini import`: what a stopped Kafka node has, in a data directory of ours.
//!
//! Segments have the same format, so their bytes are copied ([`log`]); what a broker knows beside
//! them (topics, producers, transactions, epochs) is made of their batches and of Kafka's own
//! metadata, and goes into the checkpoint. Nothing counts before that is replaced, in one act.
//! Until then a new directory is marked as [`incomplete`]. In one that was in use, the old
//! checkpoint names the new logs as deleted, so that the next start removes what was copied.

pub mod batches;
mod groups;
pub mod incomplete;
pub mod kafka;
pub mod log;
pub mod metadata;
pub mod report;
mod rights;
pub mod settings;
pub mod workers;

use crate::interrupt;
use crate::output::{Progress, count, print, size};
use crate::resting::{Resting, partition_section};
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use groups::Ends;
use kafka::{KafkaLog, Place, Source};
use log::{Cut, Job, Moved};
use sordini_core::metadata::{FeatureLevel, Fold, Metadata, MetadataRecord, TopicId, is_internal};
use sordini_core::seam::NodeId;
use sordini_log::checkpoint::Checkpoint;
use sordini_log::{LogDir, LogId};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

/// The topic of committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The topic of the transaction coordinators.
pub const TRANSACTION_TOPIC: &str = "__transaction_state";

/// Room that is left on the disk.
const SPARE_BYTES: u64 = 256 << 20;

/// `sordini import`
#[derive(Args, Debug)]
pub struct ImportArgs {
    /// The log directories (log.dirs) of a stopped node, or of all nodes of a stopped cluster
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// Target data directory: a new one, or that of a stopped broker
    #[arg(long, short, value_name = "DIR", default_value = "sordini-data")]
    data: PathBuf,
    #[command(flatten)]
    target: TargetArgs,
}

/// The options that `import` and `restore` share.
#[derive(Args, Debug)]
pub struct TargetArgs {
    /// Node ID for a new data directory [default: node.id in --config, the restored node's, 1]
    #[arg(long, value_name = "NUMBER")]
    node: Option<i32>,
    /// The configuration file that the broker will be started with. It tells what retention will
    /// delete, and whether ACLs will be enforced
    #[arg(long, short, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Switch retention off for the topics of which it would delete records at the first start
    #[arg(long)]
    keep_expired: bool,
    /// Skip unreadable data instead of failing
    #[arg(long)]
    skip_damaged: bool,
}

/// Where everything goes, and what of it.
pub struct Order<'a> {
    /// The data directory.
    pub data: &'a Path,
    /// The options.
    pub args: &'a TargetArgs,
    /// The node of a new directory, unless the options name one.
    pub node: NodeId,
    /// Where partitions end. With these, no transaction stays open in any partition.
    pub cuts: Option<BTreeMap<Place, Cut>>,
}

/// Runs the command.
pub fn run(args: &ImportArgs) -> Result<()> {
    let source = Source::find(&args.dirs)?;
    ensure!(!source.topics.is_empty(), "there are no topics in these directories");
    take(source, &Order { data: &args.data, args: &args.target, node: NodeId(1), cuts: None })
}

/// Puts everything into a data directory, and lists what was left out or changed.
pub fn take(mut source: Source, order: &Order<'_>) -> Result<()> {
    let data = order.data;
    let mut config = settings::read_config(order.args.config.as_deref())?;
    for topic in source.topics.values_mut().filter(|topic| topic.id == TopicId::default()) {
        topic.id = new_id()?;
    }
    crate::private::restrict_umask();
    incomplete::clear(data)?;
    let mut target = Resting::open(data)?;
    let (is_new, mut notes) = (target.is_new, std::mem::take(&mut source.notes));
    let given = order.args.node.map(NodeId).or(settings::node_of(&config));
    let node = target.node().or(given).unwrap_or(order.node);
    config.node_id = node;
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
            jobs.push(Job { dir, topic: topic.id, index, from, cut });
        }
    }
    let bytes: u64 = jobs.iter().map(|job| job.from.bytes()).sum();
    ensure!(
        target.free() > bytes + SPARE_BYTES,
        "{} has {} free, but {} are needed",
        data.display(),
        size(target.free()),
        size(bytes + SPARE_BYTES)
    );
    interrupt::heed("stopping; press Ctrl-C again to exit now");
    let before = (target.checkpoint.clone(), target.metadata.clone());
    if is_new {
        incomplete::mark(data)?;
    } else {
        announce(&mut target, &jobs, node)?;
    }
    let copied = copy_all(&jobs, data).and_then(|moved| {
        missing.extend(moved.iter().flat_map(|moved| moved.damage.clone()));
        if !missing.is_empty() && !order.args.skip_damaged {
            missing.iter().for_each(|what| eprintln!("{what}"));
            bail!(
                "{} cannot be read (see above), so nothing was copied; --skip-damaged copies \
                 the rest",
                count(missing.len() as u64, "corrupt location")
            );
        }
        Ok(moved)
    });
    // The next start or the next attempt would remove them too.
    let remove = |job: &Job<'_>| _ = fs::remove_dir_all(data.join(&*job.dir.name));
    let moved = copied.inspect_err(|_| jobs.iter().for_each(remove))?;
    notes.extend(missing.iter().map(|what| format!("{what}; skipped")));
    (target.checkpoint, target.metadata) =
        (Checkpoint { number: target.checkpoint.number, ..before.0 }, before.1);
    // A deleted log of the same name has lost its directory by now.
    target.checkpoint.removals.retain(|gone| !moved.iter().any(|m| m.log.dir.name == gone.name));
    enter_topics(&mut target.metadata, &source, &moved, node, &mut notes)?;
    let deletions = report::findings(&jobs, &moved, &target.metadata, &config, &mut notes);
    settings::expiring(&mut target.metadata, &deletions, order.args.keep_expired, &mut notes)?;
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
        incomplete::unmark(data)?;
    }
    Ok(print(&format!(
        "copied {} with {} ({}) to {}\nIt is the data directory of node {} in cluster {}.\n{}",
        count(topics, "topic"),
        count(partitions, "partition"),
        size(bytes),
        data.display(),
        node.0,
        target.metadata.cluster_id().unwrap_or_default(),
        report::list(&notes)
    ))?)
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
fn announce(target: &mut Resting, jobs: &[Job<'_>], node: NodeId) -> Result<()> {
    let dirs = jobs.iter().map(|job| job.dir.clone());
    target.checkpoint.removals.extend(dirs);
    let last = jobs.last().context("topics have partitions")?;
    let name = last.dir.name.rsplit_once('-').context("a partition's name")?.0;
    let (topic, name) = (last.topic, name.to_owned());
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
pub fn apply(metadata: &mut Metadata, record: MetadataRecord) -> Result<()> {
    Ok(metadata.apply(metadata.end(), &record)?)
}

/// Copies all partitions, several at a time; in the order of their logs.
fn copy_all(jobs: &[Job<'_>], data: &Path) -> Result<Vec<Moved>> {
    let copy = |jobs: Vec<&Job<'_>>, ends: Option<&Ends>| {
        let progress = Progress::bytes(jobs.iter().map(|job| job.from.bytes()).sum());
        workers::run(jobs, progress, |job, course| log::copy(job, data, ends, course))
    };
    // Committed offsets come last, since they are clamped to the ends of the others.
    let (offsets, others) = jobs.iter().partition(|job| topic_of(&job.dir) == OFFSETS_TOPIC);
    let (mut moved, mut ends) = (copy(others, None)?, Ends::new());
    for Moved { log, .. } in &moved {
        let topic = ends.entry(topic_of(&log.dir).to_owned());
        topic.or_insert((TopicId(log.topic_id), Vec::new())).1.push(log.end.0);
    }
    moved.extend(copy(offsets, Some(&ends))?);
    moved.sort_by_key(|moved| moved.log.dir.log);
    incomplete::sync(data)?;
    Ok(moved)
}

/// The topic of a partition that is copied.
fn topic_of(dir: &LogDir) -> &str {
    dir.name.rsplit_once('-').map_or("", |(topic, _)| topic)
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
    let replicated = report::names(replicated);
    if !replicated.is_empty() {
        notes.push(format!(
            "every partition has one replica. These topics regain their replication factors as \
             nodes join (`sordini serve --join`): {replicated}"
        ));
    }
    let seen = moved.iter().map(|moved| moved.producer_id + 1).max().unwrap_or(0);
    let told = source.metadata.as_ref().map_or(0, |metadata| metadata.producer_id_next);
    let next = seen.max(told);
    if next > metadata.producer_id_next() {
        apply(metadata, MetadataRecord::ProducerIdBlock { next })?;
    }
    Ok(())
}

/// A random ID for a topic or a cluster.
pub fn new_id() -> Result<TopicId> {
    let mut bytes = [0; 16];
    loop {
        File::open("/dev/urandom")?.read_exact(&mut bytes).context("cannot read /dev/urandom")?;
        if let Some(id) = TopicId::from_random(bytes) {
            return Ok(id);
        }
    }
}
