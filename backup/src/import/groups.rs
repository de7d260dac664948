//! The committed offsets in a partition of `__consumer_offsets`, read while it is copied.

use bytes::Bytes;
use sordini_core::group::saved::Change;
use sordini_core::metadata::TopicId;
use sordini_core::partition::marker_of;
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_wire::batch::{Batch, BatchBuilder, BatchView, Marker};
use sordini_wire::codec::Codec;
use sordini_wire::primitive::Str;
use sordini_wire::record::group::OffsetCommitValue;
use std::collections::BTreeMap;

/// The ID of each topic, and the end offsets of its partitions.
pub type Ends = BTreeMap<String, (TopicId, Vec<u64>)>;

/// A group, a topic and a partition.
type Key = (Str, Str, i32);
/// The offset of a commit's record, and its value; `None` is a tombstone.
type Commit = (i64, Option<OffsetCommitValue>);

/// What the batches so far amount to.
#[derive(Default)]
pub struct Commits {
    latest: BTreeMap<Key, Commit>,
    /// Those of open transactions, by producer ID.
    pending: BTreeMap<i64, BTreeMap<Key, Commit>>,
    /// Records that the group coordinator will ignore.
    pub unknown: u64,
    /// A line for each offset that was clamped.
    pub clamped: Vec<String>,
}

impl Commits {
    /// Takes the next batch.
    pub fn see(&mut self, batch: &BatchView<'_>) {
        let Ok(batch) = Batch::parse(Bytes::copy_from_slice(batch.bytes())) else { return };
        if let Some((marker, _)) = marker_of(&batch) {
            let ended = self.pending.remove(&batch.producer_id());
            for (key, commit) in ended.filter(|_| marker == Marker::Commit).unwrap_or_default() {
                // As in the coordinator, the later record counts, not the later marker.
                if self.latest.get(&key).is_none_or(|known| known.0 < commit.0) {
                    self.latest.insert(key, commit);
                }
            }
            return;
        }
        for record in batch.records(OPENED_BYTES_MAX).into_iter().flatten().flatten() {
            let is_tombstone = record.value.is_none();
            match record.key.and_then(|key| Change::read(key, record.value)) {
                Some((group, Change::Offset { topic, partition, committed })) => {
                    let all = match batch.attributes().transactional() {
                        true => self.pending.entry(batch.producer_id()).or_default(),
                        false => &mut self.latest,
                    };
                    all.insert((group, topic.detached(), partition), (record.offset, committed));
                }
                Some(_) => {}
                None => self.unknown += u64::from(!is_tombstone),
            }
        }
    }

    /// Batches that move offsets beyond the end of their partition back to it. Otherwise the group
    /// would skip the records that are written there next.
    pub fn clamp(&mut self, ends: &Ends, now_ms: i64) -> Vec<BatchBuilder> {
        let mut batches = Vec::new();
        for ((group, topic, partition), (_, committed)) in &self.latest {
            let (Some(old), Some((id, ends))) = (committed, ends.get(&**topic)) else { continue };
            let is_same_topic = old.topic_id.is_zero() || TopicId::from(old.topic_id) == *id;
            let end = ends.get(*partition as usize).map(|end| *end as i64);
            let Some(offset) = end.filter(|end| is_same_topic && *end < old.offset) else {
                continue;
            };
            self.clamped.push(format!(
                "group {group}: its offset in {topic}-{partition} was moved from {} to {offset}, \
                 the end of the partition",
                old.offset
            ));
            let committed = Some(OffsetCommitValue { offset, leader_epoch: -1, ..old.clone() });
            let change = Change::Offset { topic: topic.clone(), partition: *partition, committed };
            let (record, mut batch) = (change.record(group), BatchBuilder::new(Codec::None));
            batch.push(now_ms, Some(&record.key), record.value.as_deref(), &[]);
            batches.push(batch);
        }
        batches
    }

    /// The groups that have an offset which was committed before this time.
    pub fn older_than(&self, time_ms: i64) -> Vec<String> {
        let is_old =
            |commit: &Commit| commit.1.as_ref().is_some_and(|c| c.commit_timestamp < time_ms);
        let old = self.latest.iter().filter(|(_, commit)| is_old(commit));
        let mut groups: Vec<String> = old.map(|((group, ..), _)| group.to_string()).collect();
        groups.dedup();
        groups
    }
}
