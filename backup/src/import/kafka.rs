//! The log directories of a stopped Kafka node: which partitions lie where, and what the small
//! files beside them say. Nothing here is ever written.

use super::metadata::{self, KafkaMetadata, KafkaTopic};
use super::replicas;
use crate::bucket::chunks::Stored;
use crate::bucket::claim::Succession;
use crate::disk::{Disk, Guard, Lock};
use crate::host::{Course, Host, Total};
use crate::text::names;
use crate::{LOCK_FILE, workers};
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sordini_core::metadata::remote::Manifest;
use sordini_core::metadata::{Metadata, TopicId};
use sordini_wire::primitive::Uuid;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;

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
    /// The position in the file from which it is read.
    pub position: u64,
    /// Whether only the batches from `base` on are wanted.
    pub is_excerpt: bool,
    /// Whether each batch starts where the previous one ends, as in a node's directory.
    pub is_dense: bool,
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
    /// Its leader epochs and their start offsets, as far as they are stored.
    pub history: Vec<(u32, u64)>,
    /// Whether it is known to have every record that was committed in its partition.
    pub is_current: bool,
    /// The partition's other replicas, the most recent first.
    pub others: Vec<KafkaLog>,
    /// What was taken from other replicas.
    pub repairs: Vec<String>,
    /// The damage that hides records after its last segment.
    pub torn: Option<String>,
    /// If the segments are objects, those.
    pub chunks: Vec<Stored>,
    /// Offsets that were given up with the operator's consent. They may have had markers.
    pub gaps: Vec<Range<u64>>,
    /// The producers whose commit markers count as aborts, from an offset on.
    pub rollbacks: BTreeMap<i64, u64>,
    /// The records before the segments, which stay in the object store.
    pub tiered: Manifest,
    /// The aborted transactions that begin there and end in the segments: by producer, their first
    /// offset.
    pub tiered_aborts: Vec<(i64, u64)>,
    /// The committed ones that may do so.
    pub tiered_commits: TieredCommits,
}

/// The committed transactions that were open at the end of a partition's chunks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TieredCommits {
    /// Where the chunks ended before the manifest was cut back to the segments.
    pub at: u64,
    /// Each producer's epoch.
    pub epochs: BTreeMap<i64, i16>,
    /// The same for the aborted ones.
    pub aborts: BTreeMap<i64, i16>,
    /// Whether one that has records in the segments may have ended only after the recovery point.
    pub may_be_late: bool,
}

impl TieredCommits {
    /// Those of an uncut manifest.
    pub fn of(manifest: &Manifest) -> TieredCommits {
        let ended = |is_aborted: bool| {
            let ended =
                manifest.markers.iter().filter(|m| m.is_aborted == is_aborted && !m.is_open);
            ended.map(|m| (m.producer_id, m.producer_epoch)).collect()
        };
        let (epochs, aborts) = (ended(false), ended(true));
        TieredCommits { at: manifest.end.0, epochs, aborts, may_be_late: false }
    }

    /// Takes those that are open where data first goes missing. Before `at`, that is not known.
    pub fn take_at(&mut self, offset: u64) -> BTreeMap<i64, i16> {
        let epochs = std::mem::take(&mut self.epochs);
        if offset >= self.at { epochs } else { BTreeMap::new() }
    }
}

/// A topic's name and a partition's index.
pub type Place = (String, u32);

/// Everything that is moved.
#[derive(Default)]
pub struct Source {
    /// The topics that were copies of a mirror.
    pub copies: std::collections::BTreeSet<String>,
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
    /// The claim that the result has on the source's object store.
    pub store: Option<Succession>,
    /// Held so that no broker starts meanwhile.
    pub locks: Vec<Guard>,
    /// The Kafka nodes whose directories were given, in that order.
    pub nodes: Vec<i32>,
    /// Whether it consists of records that replicas have set aside.
    pub is_kept: bool,
    /// What is left out or changed, for people.
    pub notes: Vec<String>,
}

impl Source {
    /// Looks through the log directories of one node, or of several of one cluster.
    pub fn find(host: &dyn Host, dirs: &[PathBuf]) -> Result<Source> {
        let (mut source, mut replicas, disk) = (Source::default(), Vec::new(), host.disk());
        for dir in dirs {
            source.look_into(disk, dir, &mut replicas)?;
        }
        source.read_metadata(disk, dirs)?;
        let mut current: BTreeMap<Place, Vec<KafkaLog>> = BTreeMap::new();
        source.topics = source.metadata.as_ref().map(|m| m.topics.clone()).unwrap_or_default();
        for (place, log) in replicas {
            let (topic, id) = (source.topics.get(&place.0), topic_id(disk, &log.path));
            let is_current = |topic: &KafkaTopic| {
                place.1 < topic.partitions && id.is_none_or(|id| id == topic.id)
            };
            if source.metadata.is_some() && !topic.is_some_and(is_current) {
                source.notes.push(format!(
                    "{} was skipped: Kafka's metadata have no such partition, or another topic ID",
                    log.path.display()
                ));
            } else {
                current.entry(place).or_default().push(log);
            }
        }
        let total = Total::Pieces(current.len() as u64, "partitions compared");
        let choose = |host: &dyn Host, (place, all): (Place, _), course: &Course| {
            course.done.fetch_add(1, Relaxed);
            Ok((place, replicas::choose(host.disk(), all)?))
        };
        source.logs.extend(workers::run(host, current.into_iter().collect(), total, choose)?);
        if source.metadata.is_some() {
            source.note_stale_replicas();
            return Ok(source);
        }
        for ((name, index), log) in &source.logs {
            let topic = source.topics.entry(name.clone()).or_default();
            topic.partitions = topic.partitions.max(index + 1);
            topic.id = topic_id(disk, &log.path).unwrap_or(topic.id);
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

    /// Takes the most recent metadata log that is intact.
    fn read_metadata(&mut self, disk: &dyn Disk, dirs: &[PathBuf]) -> Result<()> {
        let mut damaged = Vec::new();
        for dir in dirs.iter().map(|dir| dir.join(METADATA)) {
            if disk.is_absent(&dir)? {
                continue;
            }
            let reach = |of: &KafkaMetadata| (of.epoch, of.end);
            match metadata::read(disk, &dir) {
                Ok(found) if self.metadata.as_ref().is_some_and(|m| reach(m) >= reach(&found)) => {}
                Ok(found) => self.metadata = Some(found),
                Err(error) => damaged.push(error),
            }
        }
        for error in damaged {
            if self.metadata.is_none() {
                return Err(error);
            }
            self.notes.push(format!(
                "{error:#}; another node's metadata were used, which may lack the latest changes"
            ));
        }
        Ok(())
    }

    fn look_into(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        replicas: &mut Vec<(Place, KafkaLog)>,
    ) -> Result<()> {
        let text = disk.read(&dir.join("meta.properties")).with_context(|| {
            format!(
                "{} is not a Kafka log directory (it has no meta.properties); pass the directories \
                 in log.dirs",
                dir.display()
            )
        })?;
        let text = String::from_utf8_lossy(&text);
        let id = text.lines().find_map(|line| line.strip_prefix("cluster.id="));
        let id = id.map(|id| id.trim().to_owned());
        ensure!(
            self.cluster_id.is_none() || self.cluster_id == id,
            "{} belongs to a different cluster than the preceding directories",
            dir.display()
        );
        self.cluster_id = id;
        self.locks.extend(hold(disk, dir)?);
        let value = |key| text.lines().find_map(|line| line.strip_prefix(key)?.trim().parse().ok());
        let node: Option<i32> = value("node.id=").or(value("broker.id="));
        self.nodes.extend(node);
        let high_watermarks = offsets(disk, &dir.join("replication-offset-checkpoint"))?;
        let starts = offsets(disk, &dir.join("log-start-offset-checkpoint"))?;
        let cleaned = offsets(disk, &dir.join("cleaner-offset-checkpoint"))?;
        for name in disk.names(dir)?.into_iter().filter(|name| name != METADATA) {
            let path = dir.join(&name);
            if name.ends_with("-stray") {
                self.notes.push(format!("{} was skipped: it is a stray replica", path.display()));
            }
            // One that is deleted, or on its way to another disk, has more behind its name.
            let place = name.rsplit_once('-').and_then(|(t, p)| Some((t, p.parse::<u32>().ok()?)));
            let Some((topic, index)) = place else { continue };
            if !is_partition_directory(disk, &path)? {
                continue;
            }
            let start = starts.get(&name).copied().unwrap_or(0);
            let log = KafkaLog::read(disk, &path, start)?;
            let high_watermark = high_watermarks.get(&name).copied();
            let compacted_through = cleaned.get(&name).copied().unwrap_or(0);
            let log = KafkaLog { node, high_watermark, compacted_through, ..log };
            replicas.push(((topic.to_owned(), index), log));
        }
        Ok(())
    }
}

/// Whether an entry that is named like a partition is one. An unreadable one may hold records.
fn is_partition_directory(disk: &dyn Disk, path: &Path) -> Result<bool> {
    let stat = disk.stat(path).with_context(|| format!("cannot read {}", path.display()))?;
    ensure!(
        stat.is_dir || !stat.is_symlink,
        "{} is a link to no readable directory: mount its disk, or remove the link to import \
         without it",
        path.display()
    );
    Ok(stat.is_dir)
}

impl KafkaLog {
    pub(super) fn read(disk: &dyn Disk, path: &Path, start: u64) -> Result<KafkaLog> {
        let mut log = KafkaLog { path: path.into(), start, ..KafkaLog::default() };
        for name in disk.names(path)? {
            let path = path.join(&name);
            if name.ends_with(".swap") {
                bail!(
                    "{} is left from an unfinished compaction: start Kafka again and shut it down \
                     cleanly",
                    path.display()
                );
            }
            let Some(base) = name.strip_suffix(".log").and_then(|base| base.parse().ok()) else {
                continue;
            };
            let stat =
                disk.stat(&path).with_context(|| format!("cannot read {}", path.display()))?;
            log.segments.push(KafkaSegment {
                base,
                path,
                bytes: stat.len,
                written_ms: stat.modified_ms,
                ..KafkaSegment::default()
            });
        }
        log.segments.sort_unstable();
        log.end = log.segments.last().map_or(0, |last| last.base);
        let entry = |line: &String| {
            let (epoch, start) = line.split_once(' ')?;
            Some((epoch.parse().ok()?, start.parse().ok()?))
        };
        let epochs = lines(disk, &path.join("leader-epoch-checkpoint"))?;
        log.history = epochs.iter().filter_map(entry).collect();
        log.epoch = log.history.last().copied();
        Ok(log)
    }

    /// Whether compaction explains any gap. One above Kafka's checkpoint is rare.
    pub(super) fn may_have_gaps(&self) -> bool {
        self.node.is_none() || self.compacted_through == 0
    }

    /// Its log start offset.
    pub fn first(&self) -> u64 {
        self.segments.first().map_or(0, |first| first.base).max(self.start)
    }

    /// The offset up to which a restore omits the segments' batches, because the chunks have them.
    pub(crate) fn tiered_until(&self) -> u64 {
        if self.tiered.chunks.is_empty() { 0 } else { self.first().min(self.tiered.end.0) }
    }

    /// Takes its [`KafkaLog::tiered_aborts`] from an uncut manifest. Only their outcome is known,
    /// and for readers it makes no difference if they are listed from just before the log.
    pub fn set_tiered_aborts(&mut self, manifest: &Manifest) {
        let (markers, first) = (manifest.markers.iter(), self.first().saturating_sub(1));
        let aborted = markers.filter(|marker| marker.is_aborted && !marker.is_open);
        self.tiered_aborts = aborted.map(|marker| (marker.producer_id, first)).collect();
    }

    /// Whether some of these offsets are in [`KafkaLog::gaps`].
    pub fn has_gap_in(&self, offsets: &Range<u64>) -> bool {
        self.gaps.iter().any(|gap| gap.start.max(offsets.start) < gap.end.min(offsets.end))
    }

    /// Length of its segments.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes - segment.position).sum()
    }
}

/// The topic that a partition's directory names.
fn topic_id(disk: &dyn Disk, log: &Path) -> Option<TopicId> {
    let text = disk.read_text(&log.join("partition.metadata")).ok()??;
    let id = text.lines().find_map(|line| line.strip_prefix("topic_id: "))?;
    id.trim().parse::<Uuid>().ok().map(TopicId::from)
}

/// Keeps Kafka from starting; refused if it runs. Its lock is one of POSIX.
fn hold(disk: &dyn Disk, dir: &Path) -> Result<Option<Guard>> {
    let path = dir.join(LOCK_FILE);
    match disk.lock(&path, Lock::Posix) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) if error.kind() == ErrorKind::WouldBlock => {
            bail!("Kafka is running in {}: stop it first", dir.display())
        }
        lock => lock.map(Some).with_context(|| format!("cannot open {}", path.display())),
    }
}

/// The lines of a checkpoint of Kafka's, which begins with its version and their number; none if
/// there is no such file.
fn lines(disk: &dyn Disk, path: &Path) -> Result<Vec<String>> {
    let text = disk.read_text(path)?.unwrap_or_default();
    Ok(text.lines().skip(2).map(str::to_owned).collect())
}

/// An offset for each partition, by the name of its directory.
fn offsets(disk: &dyn Disk, path: &Path) -> Result<BTreeMap<String, u64>> {
    let entry = |line: &String| {
        let mut words = line.split_whitespace();
        let (topic, partition, offset) = (words.next()?, words.next()?, words.next()?);
        Some((format!("{topic}-{partition}"), offset.parse().ok()?))
    };
    Ok(lines(disk, path)?.iter().filter_map(entry).collect())
}
