//! `sordini import`: what a stopped Kafka node has, in a data directory of ours.
//!
//! Segments have the same format, so their bytes are copied ([`log`]); what a broker knows beside
//! them (topics, producers, transactions, epochs) is made of their batches and of Kafka's own
//! metadata, and goes into the checkpoint. Nothing counts before that is replaced, in one act.
//! Until then the old one, which names the new directories as those of deleted logs, has the next
//! start remove what an import left behind that did not end.

pub mod kafka;
pub mod log;
pub mod metadata;
mod rights;

use crate::interrupt;
use crate::output::{Progress, count, print, size};
use crate::resting::{Resting, empty_log, partition_section};
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use kafka::{KafkaLog, Source};
use log::{Course, Moved, Until};
use metadata::KafkaTopic;
use sordini_core::config::table;
use sordini_core::metadata::{Fold, Metadata, MetadataRecord, Resource, TopicId, is_internal};
use sordini_core::seam::NodeId;
use sordini_log::checkpoint::Checkpoint;
use sordini_log::{LogDir, LogId};
use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// Partitions that are copied at the same time: while one waits for its sync, another is read.
const THREADS: usize = 4;
/// Room that is left on the disk.
const SPARE_BYTES: u64 = 256 << 20;

/// `sordini import`
#[derive(Args, Debug)]
pub struct ImportArgs {
    /// The stopped node's log directories: every entry of its log.dirs
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// Target data directory: a new one, or that of a stopped broker
    #[arg(long, short, value_name = "DIR", default_value = "sordini-data")]
    data: PathBuf,
    /// Node ID for a new data directory
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    node: i32,
    /// Skip unreadable data instead of failing
    #[arg(long)]
    skip_damaged: bool,
}

/// Where everything goes, and what of it.
pub struct Order<'a> {
    /// The data directory.
    pub data: &'a Path,
    /// For which node, if it is new.
    pub node: NodeId,
    /// Whether what cannot be read is left out.
    pub skip_damaged: bool,
    /// Where each partition ends, by the name of its directory.
    pub until: &'a (dyn Fn(&str) -> Until + Sync),
}

/// A partition on its way.
struct Job<'a> {
    dir: LogDir,
    topic: TopicId,
    index: u32,
    /// Where it is; none if it is missing.
    from: Option<&'a KafkaLog>,
    until: Until,
}

/// Runs the command.
pub fn run(args: &ImportArgs) -> Result<()> {
    let source = Source::find(&args.dirs)?;
    let (data, node, skip_damaged) = (&args.data, NodeId(args.node), args.skip_damaged);
    take(source, &Order { data, node, skip_damaged, until: &|_| Until::END })
}

/// Puts everything into a data directory.
pub fn take(mut source: Source, order: &Order<'_>) -> Result<()> {
    let data = order.data;
    ensure!(!source.topics.is_empty(), "there are no topics in these directories");
    for topic in source.topics.values_mut().filter(|topic| topic.id == TopicId::default()) {
        topic.id = new_id()?;
    }
    crate::private::restrict_umask();
    let mut target = Resting::open(data)?;
    let node = target.node().unwrap_or(order.node);
    if let Some(rest) = source.rest.take() {
        ensure!(target.is_new, "{} is not empty: choose a new directory", data.display());
        target.metadata = rest;
    }
    refuse_known(&source, &target.metadata, data)?;
    let mut logs = target.metadata.log_next().0..;
    let mut jobs = VecDeque::new();
    for (name, topic) in &source.topics {
        for index in 0..topic.partitions {
            let log = LogId(logs.next().context("log ids")?);
            let dir = LogDir { name: format!("{name}-{index}").into(), log };
            let from = source.logs.get(&(name.clone(), index));
            let until = (order.until)(&dir.name);
            jobs.push_back(Job { dir, topic: topic.id, index, from, until });
        }
    }
    let bytes = jobs.iter().filter_map(|job| job.from).map(KafkaLog::bytes).sum();
    ensure!(
        target.free() > bytes + SPARE_BYTES,
        "{} has {} free, but {} are needed",
        data.display(),
        size(target.free()),
        size(bytes)
    );
    interrupt::heed("stopping; press Ctrl-C again to exit now");
    let mut left = String::new();
    let is_founded = target.metadata.cluster_id().is_some();
    if !is_founded {
        let id = source.cluster_id.clone().context("meta.properties has no cluster.id")?;
        apply(&mut target.metadata, MetadataRecord::ClusterId { id })?;
        left += &enter_rights(&mut target.metadata, &source)?;
    } else if source.metadata.as_ref().is_some_and(|known| !known.rights.is_empty()) {
        left += "ACLs, quotas and SCRAM credentials were not imported: set them again\n";
    }
    let before = (target.checkpoint.clone(), target.metadata.clone());
    announce(&mut target, &jobs, node)?;
    let dirs: Vec<PathBuf> = jobs.iter().map(|job| data.join(&*job.dir.name)).collect();
    let moved = copy_all(jobs, data, bytes).and_then(|moved| {
        let damage: Vec<&String> = moved.iter().flat_map(|moved| &moved.damage).collect();
        for what in &damage {
            eprintln!("{what}");
        }
        ensure!(
            damage.is_empty() || order.skip_damaged,
            "{} cannot be read (see above), so nothing was copied; --skip-damaged copies the rest",
            count(damage.len() as u64, "corrupt location")
        );
        Ok(moved)
    });
    let moved = match moved {
        Ok(moved) => moved,
        Err(error) => {
            // The next start would do it too.
            dirs.iter().for_each(|dir| _ = fs::remove_dir_all(dir));
            return Err(error);
        }
    };
    (target.checkpoint, target.metadata) =
        (Checkpoint { number: target.checkpoint.number, ..before.0 }, before.1);
    // A deleted log of the same name has lost its directory by now.
    target.checkpoint.removals.retain(|gone| !moved.iter().any(|m| m.log.dir.name == gone.name));
    left += &enter_topics(&mut target.metadata, &source, &moved, node)?;
    let (topics, partitions) = (source.topics.len() as u64, moved.len() as u64);
    for Moved { log, saved, .. } in moved {
        target.checkpoint.sections.push(partition_section(log.dir.log, &saved));
        target.checkpoint.logs.push(log);
    }
    // Twice: if the first cannot be read one day, the one before says the same.
    target.commit()?;
    target.commit()?;
    left += &format!(
        "copied {} with {} ({}) to {}\n",
        count(topics, "topic"),
        count(partitions, "partition"),
        size(bytes),
        data.display()
    );
    Ok(print(&left)?)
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
fn announce(target: &mut Resting, jobs: &VecDeque<Job<'_>>, node: NodeId) -> Result<()> {
    let dirs = jobs.iter().map(|job| job.dir.clone());
    target.checkpoint.removals.extend(dirs);
    let last = jobs.back().context("topics have partitions")?;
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

fn apply(metadata: &mut Metadata, record: MetadataRecord) -> Result<()> {
    Ok(metadata.apply(metadata.end(), &record)?)
}

/// Copies all partitions, several at a time; in the order of their logs.
fn copy_all(jobs: VecDeque<Job<'_>>, data: &Path, bytes: u64) -> Result<Vec<Moved>> {
    let course = Course::default();
    let (jobs, moved) = (Mutex::new(jobs), Mutex::new(Vec::new()));
    let next = || jobs.lock().expect("nobody panics with it").pop_front();
    let work = || {
        while let Some(job) = next() {
            let result = copy_one(&job, data, &course);
            if result.is_err() {
                course.is_over.store(true, Relaxed);
            }
            moved.lock().expect("nobody panics with it").push(result);
        }
    };
    let mut progress = Progress::bytes(bytes);
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(work)).collect();
        while threads.iter().any(|thread| !thread.is_finished()) {
            std::thread::sleep(Duration::from_millis(20));
            progress.set(course.bytes.load(Relaxed));
            if interrupt::came().is_some() {
                course.is_over.store(true, Relaxed);
            }
        }
    });
    drop(progress);
    ensure!(interrupt::came().is_none(), "interrupted; nothing was copied");
    // The first error is the cause of the others.
    let mut moved = moved.into_inner().expect("nobody panicked");
    if let Some(at) = moved.iter().position(Result::is_err) {
        moved.swap(0, at);
    }
    let mut moved = moved.into_iter().collect::<Result<Vec<Moved>>>()?;
    moved.sort_by_key(|moved| moved.log.dir.log);
    File::open(data).and_then(|dir| dir.sync_all()).context("cannot sync the data directory")?;
    Ok(moved)
}

fn copy_one(job: &Job<'_>, data: &Path, course: &Course) -> Result<Moved> {
    let path = data.join(&*job.dir.name);
    if path.exists() {
        // No log has it: it is what another import or a deleted topic left.
        fs::remove_dir_all(&path).with_context(|| format!("cannot remove {}", path.display()))?;
    }
    match job.from {
        Some(from) => {
            let place = (job.dir.clone(), job.topic, job.index);
            log::copy(from, data, place, job.until, course)
        }
        None => Ok(Moved {
            log: empty_log(job.dir.clone(), job.topic, job.index),
            saved: Default::default(),
            producer_id: -1,
            damage: vec![format!(
                "{}: not found in these directories; add the log directories of other nodes",
                job.dir.name
            )],
        }),
    }
}

/// Gives everybody the same rights, quotas and passwords in a new data directory. Returns what was
/// left behind, for people.
fn enter_rights(metadata: &mut Metadata, source: &Source) -> Result<String> {
    let Some(known) = &source.metadata else { return Ok(String::new()) };
    let (records, strange) = known.rights.records();
    records.into_iter().try_for_each(|record| apply(metadata, record))?;
    Ok(strange.into_iter().map(|what| format!("{what}; skipped\n")).collect())
}

/// Creates the topics. Returns what was left behind, for people.
fn enter_topics(
    metadata: &mut Metadata,
    source: &Source,
    moved: &[Moved],
    node: NodeId,
) -> Result<String> {
    let (mut left, mut logs) = (String::new(), moved.iter().map(|moved| moved.log.dir.log));
    for (name, KafkaTopic { id, partitions, settings }) in &source.topics {
        // What groups and transactions amount to has no age at which it could go.
        let mut settings = settings.clone();
        if is_internal(name) {
            settings.entry("cleanup.policy".into()).or_insert_with(|| "compact".into());
        }
        apply(metadata, MetadataRecord::TopicCreated { topic: *id, name: name.clone() })?;
        for (key, value) in &settings {
            if table::topic(key).is_none_or(|row| row.parse(value).is_err()) {
                left += &format!("{name}: {key}={value} is not supported and was skipped\n");
                continue;
            }
            let (resource, key, value) = (Resource::topic(name), key.clone(), value.clone());
            apply(metadata, MetadataRecord::ConfigSet { resource, key, value })?;
        }
        for (partition, log) in (0..*partitions as i32).zip(logs.by_ref()) {
            let replicas = vec![node];
            let record = MetadataRecord::PartitionCreated { topic: *id, partition, log, replicas };
            apply(metadata, record)?;
        }
    }
    let seen = moved.iter().map(|moved| moved.producer_id + 1).max().unwrap_or(0);
    let told = source.metadata.as_ref().map_or(0, |metadata| metadata.producer_id_next);
    let next = seen.max(told);
    if next > metadata.producer_id_next() {
        apply(metadata, MetadataRecord::ProducerIdBlock { next })?;
    }
    if source.metadata.is_none() {
        left +=
            "no KRaft metadata log was found, so topic configs were not imported: set them again\n";
    }
    Ok(left)
}

/// An id for a topic of the days before there were any.
fn new_id() -> Result<TopicId> {
    let mut bytes = [0; 16];
    loop {
        File::open("/dev/urandom")?.read_exact(&mut bytes).context("cannot read /dev/urandom")?;
        if let Some(id) = TopicId::from_random(bytes) {
            return Ok(id);
        }
    }
}
