//! Exports the groups of stopped nodes as a new `__consumer_offsets`, for a move to Kafka.
//!
//! A copy of the log would not do. Its offsets name topic IDs and leader epochs that the new
//! cluster does not have, and Kafka refuses some histories that earlier releases wrote. So each
//! group is written once, with its type and offsets, and without its members.

mod logs;

pub use logs::logs;

use crate::Host;
use crate::disk::Disk;
use crate::host::Course;
use crate::import::groups::Commits;
use crate::import::kafka::KafkaLog;
use crate::import::{OFFSETS_TOPIC, batches};
use crate::restore::{Found, stopped_nodes};
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use sordini_core::group::Groups;
use sordini_core::group::consumer::saved::Change as Consumer;
use sordini_core::group::saved::{Change, Record, Saved};
use sordini_core::group::share::saved::Change as Share;
use sordini_core::group::streams::saved::Change as Streams;
use sordini_core::metadata::{Metadata, TopicId};
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_wire::batch::{Batch, BatchBuilder};
use sordini_wire::codec::Codec;
use sordini_wire::primitive::Str;
use sordini_wire::record::group::{GroupMetadataValue, OffsetCommitValue};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

/// The script that gives the running Kafka what its logs cannot: the next producer ID, and the
/// start offsets of share groups.
pub const SCRIPT: &str = "finish.sh";
const SCRIPT_HEAD: &str = "\
#!/bin/sh
# Run this before clients connect to Kafka. Arguments such as --broker go to each command.
set -e
";
/// A batch is closed at this size, far below Kafka's default limit.
const BATCH_BYTES: usize = 64 << 10;

/// What was exported.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Report {
    /// Groups of all types.
    pub groups: usize,
    /// Committed offsets.
    pub offsets: usize,
    /// Start offsets in [`SCRIPT`].
    pub share_offsets: usize,
    /// Partitions of other topics, which only [`logs()`] exports.
    pub partitions: usize,
}

/// Creates `target`, with a directory for each partition of `__consumer_offsets`, and
/// [`SCRIPT`]. `dirs` are only read.
pub fn groups(host: &dyn Host, dirs: &[PathBuf], target: &Path) -> Result<Report> {
    groups_of(host, &stopped_nodes(host, dirs)?, target)
}

fn groups_of(host: &dyn Host, nodes: &Found, target: &Path) -> Result<Report> {
    let disk = host.disk();
    let (metadata, mut report) = (&nodes.metadata, Report::default());
    let (mut segments, mut script) = (Vec::new(), SCRIPT_HEAD.to_owned());
    let next_id = logs::next_producer_id(host, nodes)?;
    script += &format!("sordini cluster skip-producer-ids {next_id} \"$@\"\n");
    let topic = metadata.topic(OFFSETS_TOPIC);
    for key in topic.iter().flat_map(|t| (0..t.partitions.len() as u32).map(|n| (t.id, n))) {
        let name = format!("{OFFSETS_TOPIC}-{}", key.1);
        let partition = match nodes.logs.get(&key) {
            Some(log) => Partition::read(disk, log)?,
            None if metadata.nodes().is_empty() => Partition::default(),
            None => bail!("these nodes have no replica of {name}: give the directories of all"),
        };
        script += &partition.share_resets(metadata, &mut report);
        segments.push((name, partition.segment(metadata, host.now_ms(), &mut report)));
    }
    let is_new = disk.is_absent(target)? || disk.names(target)?.is_empty();
    ensure!(is_new, "{} is not empty: choose a new directory", target.display());
    disk.create_dirs(target)?;
    for (name, segment) in segments {
        let dir = target.join(name);
        disk.create_dirs(&dir)?;
        disk.write_synced(&dir.join(format!("{:020}.log", 0)), &segment)?;
        disk.sync(&dir)?;
    }
    disk.write_synced(&target.join(SCRIPT), script.as_bytes())?;
    disk.sync(target)?;
    Ok(report)
}

/// The state of one partition of `__consumer_offsets`.
#[derive(Default)]
struct Partition {
    /// All but the offsets.
    groups: Groups,
    commits: Commits,
    /// The epoch of each producer's last batch.
    epochs: BTreeMap<i64, i16>,
}

impl Partition {
    fn read(disk: &dyn Disk, log: &KafkaLog) -> Result<Partition> {
        let mut partition = Partition::default();
        let damage = batches::read(disk, log, &Course::default(), &mut |batch, _| {
            partition.commits.see(batch);
            if batch.attributes().transactional() {
                partition.epochs.insert(batch.producer_id(), batch.producer_epoch());
            } else if !batch.attributes().control() {
                let batch = Batch::parse(Bytes::copy_from_slice(batch.bytes()))?;
                for record in batch.records(OPENED_BYTES_MAX)? {
                    let record = record.context("a record of a group is corrupt")?;
                    // Kinds 0 and 1 are offsets.
                    let key = record.key.filter(|key| !matches!(key[..], [0, 0 | 1, ..]));
                    partition.groups.replay(key, record.value);
                }
            }
            Ok(ControlFlow::Continue(()))
        })?;
        if let Some(place) = damage.places.first() {
            bail!("{place}. Run `sordini restore --skip-damaged`, and export its result");
        }
        Ok(partition)
    }

    /// The groups, then their offsets, and then those of open transactions.
    fn segment(&self, metadata: &Metadata, now_ms: i64, report: &mut Report) -> Vec<u8> {
        let mut segment = Segment { now_ms, ..Segment::default() };
        let mut records = Vec::new();
        for (id, saved) in self.groups.saved() {
            records.extend(without_members(saved, now_ms).iter().map(|change| change.record(id)));
        }
        let mut ids: Vec<&Str> = self.groups.saved().map(|(id, _)| id).collect();
        for (key, committed) in self.commits.committed() {
            if let Some(record) = offset(metadata, key, committed) {
                records.push(record);
                ids.push(&key.0);
                report.offsets += 1;
            }
        }
        ids.sort_unstable();
        ids.dedup();
        report.groups += ids.len();
        segment.append(records, None);
        for (producer, key, committed) in self.commits.pending() {
            let producer = Some((producer, self.epochs[&producer]));
            segment.append(offset(metadata, key, committed), producer);
        }
        segment.bytes
    }

    /// A command for each partition in which a share group has a start offset.
    fn share_resets(&self, metadata: &Metadata, report: &mut Report) -> String {
        let mut lines = String::new();
        for (id, saved) in self.groups.saved() {
            let stored =
                saved.share.windows.iter().map(|(key, window)| (*key, window.start_offset));
            let added = saved.share.added_partitions(metadata).map(|key| (key, 0));
            for ((topic, partition), start) in stored.chain(added) {
                let topic = metadata.topic_by_id(topic.into());
                let Some(topic) = topic.filter(|_| start >= 0) else { continue };
                lines += &format!(
                    "sordini group reset --share --topic={}:{partition} --to={start} --execute \"$@\" \
                     -- '{}'\n",
                    topic.name,
                    id.replace('\'', r"'\''")
                );
                report.share_offsets += 1;
            }
        }
        lines
    }
}

/// The records of an empty group of the same type. Members must join again in any case, because
/// their assignments name the old topic IDs.
fn without_members(saved: &Saved, now_ms: i64) -> Vec<Change> {
    let (consumer, streams) = (&saved.consumer, &saved.streams);
    let mut changes = Vec::new();
    if consumer.group.is_some() {
        changes.push(Change::Consumer(Consumer::Epoch(consumer.group.clone())));
        changes.extend(
            consumer.target.clone().map(|t| Change::Consumer(Consumer::TargetEpoch(Some(t)))),
        );
    } else if let Some(classic) = &saved.classic {
        // The retention of offsets begins when a group becomes empty.
        let is_empty = classic.members.is_empty();
        changes.push(Change::Classic(Some(GroupMetadataValue {
            protocol: None,
            leader: None,
            current_state_timestamp: if is_empty {
                classic.current_state_timestamp
            } else {
                now_ms
            },
            members: Vec::new(),
            ..classic.clone()
        })));
    } else if streams.group.is_some() {
        changes.push(Change::Streams(Streams::Group(streams.group.clone())));
        changes
            .extend(streams.topology.clone().map(|t| Change::Streams(Streams::Topology(Some(t)))));
        changes
            .extend(streams.target.clone().map(|t| Change::Streams(Streams::TargetEpoch(Some(t)))));
    } else if saved.share.group.is_some() {
        changes.push(Change::Share(Share::Group(saved.share.group.clone())));
    }
    changes
}

/// The record of an offset; `None` if its topic was deleted. With another topic ID Kafka would not
/// return it, and with a leader epoch above Kafka's, consumers would wait for that epoch.
fn offset(
    metadata: &Metadata,
    (group, topic, partition): &(Str, Str, i32),
    committed: &OffsetCommitValue,
) -> Option<Record> {
    let id = metadata.topic(topic)?.id;
    let is_current = committed.topic_id.is_zero() || TopicId::from(committed.topic_id) == id;
    let committed =
        OffsetCommitValue { topic_id: Default::default(), leader_epoch: -1, ..committed.clone() };
    let change =
        Change::Offset { topic: topic.clone(), partition: *partition, committed: Some(committed) };
    is_current.then(|| change.record(group))
}

/// A segment that is being written.
#[derive(Default)]
struct Segment {
    bytes: Vec<u8>,
    next_offset: i64,
    now_ms: i64,
}

impl Segment {
    /// Appends records, as part of the transaction of a producer ID and epoch if one is given.
    fn append(&mut self, records: impl IntoIterator<Item = Record>, producer: Option<(i64, i16)>) {
        let mut records = records.into_iter().peekable();
        while records.peek().is_some() {
            let mut batch =
                BatchBuilder::new(Codec::None).base_offset(self.next_offset).leader_epoch(0);
            if let Some((id, epoch)) = producer {
                batch = batch.producer(id, epoch, 0).transactional();
            }
            while let Some(record) = records.next_if(|_| batch.size() < BATCH_BYTES) {
                batch.push(self.now_ms, Some(&record.key), record.value.as_deref(), &[]);
                self.next_offset += 1;
            }
            self.bytes.extend_from_slice(&batch.build());
        }
    }
}
