//! The log directories of a stopped Kafka node: which partitions lie where, and what the small
//! files beside them say. Nothing here is ever written.

use super::metadata::{self, KafkaMetadata, KafkaTopic};
use super::report::names;
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use sordini_core::metadata::{Metadata, TopicId};
use sordini_wire::primitive::Uuid;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{ErrorKind, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

/// The metadata log's directory.
const METADATA: &str = "__cluster_metadata-0";

/// A segment of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct KafkaSegment {
    /// The offset in its name.
    pub base: u64,
    /// Its file.
    pub path: PathBuf,
    /// Length of the file.
    pub bytes: u64,
    /// When it was written last, ms.
    pub written_ms: i64,
    /// The offset after its last batch, if that is known.
    pub next: Option<u64>,
    /// Bytes that a journal has and the file may lack, with their positions.
    pub unwritten: Vec<(u64, Bytes)>,
    /// All its runs, in order; empty if they are not known.
    pub runs: Vec<Run>,
}

/// Batches of one leader epoch without a gap between them. No CRC covers a batch's base offset or
/// epoch, so these are verified against its run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Run {
    /// The position of the first batch in its file.
    pub position: u64,
    /// Its base offset.
    pub base: u64,
    /// The leader epoch.
    pub epoch: i32,
}

/// A partition's directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KafkaLog {
    /// The directory.
    pub path: PathBuf,
    /// Where the log starts, if that is not its first segment.
    pub start: u64,
    /// Where it ends at least: records may be gone there.
    pub end: u64,
    /// The last epoch of its leaders, and where that began.
    pub epoch: Option<(u32, u64)>,
    /// Segments, oldest first.
    pub segments: Vec<KafkaSegment>,
    /// Offsets whose records are known to be lost.
    pub lost: Vec<Range<u64>>,
    /// Records below this offset may have replaced others in a compaction; 0 if that is not known.
    pub compacted_through: u64,
    /// The Kafka node that had it.
    pub node: Option<i32>,
    /// The high watermark that this node has stored.
    pub high_watermark: Option<u64>,
}

/// A topic's name and a partition's index.
pub type Place = (String, u32);

/// Everything that is moved.
#[derive(Default)]
pub struct Source {
    /// Of the cluster.
    pub cluster_id: Option<String>,
    /// What the node's metadata log says; none in the days of ZooKeeper.
    pub metadata: Option<KafkaMetadata>,
    /// Topics by name.
    pub topics: BTreeMap<String, KafkaTopic>,
    /// Partitions by topic and index.
    pub logs: BTreeMap<Place, KafkaLog>,
    /// What a broker of ours knew, but for its topics.
    pub rest: Option<Metadata>,
    /// Held so that no broker starts meanwhile.
    pub locks: Vec<File>,
    /// The Kafka nodes whose directories were given, in that order.
    pub nodes: Vec<i32>,
    /// What is left out or changed, for people.
    pub notes: Vec<String>,
}

impl Source {
    /// Looks through the log directories of one node, or of several of one cluster.
    pub fn find(dirs: &[PathBuf]) -> Result<Source> {
        let (mut source, mut replicas) = (Source::default(), Vec::new());
        for dir in dirs {
            source.look_into(dir, &mut replicas)?;
        }
        source.topics = source.metadata.as_ref().map(|m| m.topics.clone()).unwrap_or_default();
        for (place, log) in replicas {
            let (topic, id) = (source.topics.get(&place.0), topic_id(&log.path));
            let is_current = |topic: &KafkaTopic| {
                place.1 < topic.partitions && id.is_none_or(|id| id == topic.id)
            };
            if source.metadata.is_some() && !topic.is_some_and(is_current) {
                source.notes.push(format!(
                    "{} was skipped: Kafka's metadata have no such partition, or another topic ID",
                    log.path.display()
                ));
            // Of two replicas the one that has heard more.
            } else if source.logs.get(&place).is_none_or(|known| known.reach() < log.reach()) {
                source.logs.insert(place, log);
            }
        }
        if source.metadata.is_some() {
            source.note_stale_replicas();
            return Ok(source);
        }
        for ((name, index), log) in &source.logs {
            let topic = source.topics.entry(name.clone()).or_default();
            topic.partitions = topic.partitions.max(index + 1);
            topic.id = topic_id(&log.path).unwrap_or(topic.id);
        }
        Ok(source)
    }

    /// Names the partitions of which a node that was not given may have more.
    fn note_stale_replicas(&mut self) {
        let (mut behind, mut shared, mut absent) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        for ((name, index), log) in &self.logs {
            let Some(known) = self.topics[name].replicas.get(index) else { continue };
            let others = known.nodes.iter().filter(|node| !self.nodes.contains(node));
            if others.clone().next().is_none() {
                continue;
            }
            absent.extend(others);
            match known.isr.is_empty() || log.node.is_some_and(|id| known.isr.contains(&id)) {
                true => _ = shared.insert(name),
                false => behind.push(format!("{name}-{index}")),
            }
        }
        let absent: Vec<i32> = absent.into_iter().collect();
        let remedy = format!("add the log directories of node {}", names(absent));
        if !behind.is_empty() {
            self.notes.push(format!(
                "records may be missing from {}: the given replicas were not in the ISR; {remedy}",
                names(behind)
            ));
        }
        if !shared.is_empty() {
            self.notes.push(format!(
                "records are missing from {} if other nodes ran longer than the given ones; \
                 {remedy}",
                names(shared)
            ));
        }
    }

    fn look_into(&mut self, dir: &Path, replicas: &mut Vec<(Place, KafkaLog)>) -> Result<()> {
        let properties = dir.join("meta.properties");
        let text = fs::read_to_string(&properties).with_context(|| {
            format!(
                "{} is not a Kafka log directory (it has no meta.properties); pass the directories \
                 in log.dirs",
                dir.display()
            )
        })?;
        let id = text.lines().find_map(|line| line.strip_prefix("cluster.id="));
        let id = id.map(|id| id.trim().to_owned());
        ensure!(
            self.cluster_id.is_none() || self.cluster_id == id,
            "{} belongs to a different cluster than the preceding directories",
            dir.display()
        );
        self.cluster_id = id;
        self.locks.extend(hold(dir)?);
        let value = |key| text.lines().find_map(|line| line.strip_prefix(key)?.trim().parse().ok());
        let node: Option<i32> = value("node.id=").or(value("broker.id="));
        self.nodes.extend(node);
        let high_watermarks = offsets(&dir.join("replication-offset-checkpoint"))?;
        let starts = offsets(&dir.join("log-start-offset-checkpoint"))?;
        for entry in fs::read_dir(dir).with_context(|| format!("cannot list {}", dir.display()))? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if name == METADATA {
                let found = metadata::read(&entry.path())?;
                if self.metadata.as_ref().is_none_or(|known| known.end < found.end) {
                    self.metadata = Some(found);
                }
                continue;
            }
            if name.ends_with("-stray") {
                let path = entry.path();
                self.notes.push(format!("{} was skipped: it is a stray replica", path.display()));
            }
            // One that is deleted, or on its way to another disk, has more behind its name.
            let place = name.rsplit_once('-').and_then(|(t, p)| Some((t, p.parse::<u32>().ok()?)));
            let Some((topic, index)) = place.filter(|_| entry.path().is_dir()) else { continue };
            let start = starts.get(&name).copied().unwrap_or(0);
            let log = KafkaLog::read(&entry.path(), start)?;
            let high_watermark = high_watermarks.get(&name).copied();
            replicas.push(((topic.to_owned(), index), KafkaLog { node, high_watermark, ..log }));
        }
        Ok(())
    }
}

impl KafkaLog {
    fn read(path: &Path, start: u64) -> Result<KafkaLog> {
        let mut log = KafkaLog { path: path.into(), start, ..KafkaLog::default() };
        for entry in
            fs::read_dir(path).with_context(|| format!("cannot list {}", path.display()))?
        {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.ends_with(".swap") {
                bail!(
                    "{} is left from an unfinished compaction: start Kafka again and shut it down \
                     cleanly",
                    entry.path().display()
                );
            }
            let Some(base) = name.strip_suffix(".log").and_then(|base| base.parse().ok()) else {
                continue;
            };
            let meta = entry.metadata()?;
            let written = meta.modified().unwrap_or(SystemTime::now());
            let written_ms = written.duration_since(UNIX_EPOCH).map_or(0, |t| t.as_millis() as i64);
            log.segments.push(KafkaSegment {
                base,
                path: entry.path(),
                bytes: meta.len(),
                written_ms,
                ..KafkaSegment::default()
            });
        }
        log.segments.sort_unstable();
        log.end = log.segments.last().map_or(0, |last| last.base);
        let epochs = lines(&path.join("leader-epoch-checkpoint"))?;
        let epoch = epochs.last().and_then(|line| line.split_once(' '));
        log.epoch = epoch.and_then(|(epoch, at)| Some((epoch.parse().ok()?, at.parse().ok()?)));
        Ok(log)
    }

    /// Its log start offset.
    pub fn first(&self) -> u64 {
        self.segments.first().map_or(0, |first| first.base).max(self.start)
    }

    /// Length of its segments.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// What tells the newer of two replicas.
    fn reach(&self) -> (Option<u32>, Option<(u64, u64)>) {
        let last = self.segments.last().map(|last| (last.base, last.bytes));
        (self.epoch.map(|(epoch, _)| epoch), last)
    }
}

/// The topic that a partition's directory names.
fn topic_id(log: &Path) -> Option<TopicId> {
    let text = fs::read_to_string(log.join("partition.metadata")).ok()?;
    let id = text.lines().find_map(|line| line.strip_prefix("topic_id: "))?;
    id.trim().parse::<Uuid>().ok().map(TopicId::from)
}

/// Keeps Kafka from starting; refused if it runs. Its lock is one of POSIX.
fn hold(dir: &Path) -> Result<Option<File>> {
    let path = dir.join(".lock");
    let file = match File::open(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        file => file.with_context(|| format!("cannot open {}", path.display()))?,
    };
    match fcntl_lock(&file, FlockOperation::NonBlockingLockShared) {
        Err(Errno::AGAIN | Errno::ACCESS) => {
            bail!("Kafka is running in {}: stop it first", dir.display())
        }
        // A file system without locks has none that could be held.
        _ => Ok(Some(file)),
    }
}

/// The lines of a checkpoint of Kafka's, which begins with its version and their number; none if
/// there is no such file.
fn lines(path: &Path) -> Result<Vec<String>> {
    let mut text = String::new();
    match File::open(path).and_then(|mut file| file.read_to_string(&mut text)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        read => read.with_context(|| format!("cannot read {}", path.display()))?,
    };
    Ok(text.lines().skip(2).map(str::to_owned).collect())
}

/// An offset for each partition, by the name of its directory.
fn offsets(path: &Path) -> Result<BTreeMap<String, u64>> {
    let entry = |line: &String| {
        let mut words = line.split_whitespace();
        let (topic, partition, offset) = (words.next()?, words.next()?, words.next()?);
        Some((format!("{topic}-{partition}"), offset.parse().ok()?))
    };
    Ok(lines(path)?.iter().filter_map(entry).collect())
}
