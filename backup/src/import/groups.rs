//! The committed offsets and share windows in a partition of `__consumer_offsets`, read while it is copied.

use bytes::Bytes;
use sordini_core::group::saved::Change;
use sordini_core::group::share::saved::Change as ShareChange;
use sordini_core::group::stored::Stored;
use sordini_core::metadata::TopicId;
use sordini_core::partition::marker_of;
use sordini_core::share::messages::PartitionKey;
use sordini_core::share::stored;
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_wire::batch::{Batch, BatchBuilder, BatchView, Marker};
use sordini_wire::codec::Codec;
use sordini_wire::primitive::Str;
use sordini_wire::record::group::{OffsetCommitValue, ShareWindowValue};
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
    /// The windows of share groups.
    windows: BTreeMap<(Str, PartitionKey), ShareWindowValue>,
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
                Some((group, Change::Share(ShareChange::Window(key, window)))) => match window {
                    Some(window) => drop(self.windows.insert((group, key), (*window).clone())),
                    None => drop(self.windows.remove(&(group, key))),
                },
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
            batches.push(batch_of(group, &change, now_ms));
        }
        batches.extend(self.clamp_windows(ends, now_ms));
        batches
    }

    fn clamp_windows(&mut self, ends: &Ends, now_ms: i64) -> Vec<BatchBuilder> {
        let by_id: BTreeMap<TopicId, _> =
            ends.iter().map(|(name, (id, ends))| (*id, (name, ends))).collect();
        let mut batches = Vec::new();
        for ((group, key @ (topic, partition)), value) in &self.windows {
            let Some((topic, ends)) = by_id.get(&(*topic).into()) else { continue };
            let known = stored::decode(value).zip(ends.get(*partition as usize));
            let Some((mut window, end)) = known.filter(|(window, end)| **end < window.end()) else {
                continue;
            };
            self.clamped.push(format!(
                "share group {group}: its progress in {topic}-{partition} was moved from {} to \
                 {end}, the end of the partition",
                window.end()
            ));
            window.truncate(*end);
            let change = ShareChange::Window(*key, Some(Stored::new(&stored::encode(&window))));
            batches.push(batch_of(group, &Change::Share(change), now_ms));
        }
        batches
    }

    /// The committed offsets.
    pub fn committed(&self) -> impl Iterator<Item = (&Key, &OffsetCommitValue)> {
        self.latest.iter().filter_map(|(key, (_, committed))| Some((key, committed.as_ref()?)))
    }

    /// What open transactions can still commit, with their producer IDs, in the order of the log.
    pub fn pending(&self) -> impl Iterator<Item = (i64, &Key, &OffsetCommitValue)> {
        let mut all = BTreeMap::new();
        for (producer, commits) in &self.pending {
            for (key, (at, committed)) in commits {
                let is_last = self.latest.get(key).is_none_or(|known| known.0 < *at);
                let committed = committed.as_ref().filter(|_| is_last);
                all.extend(committed.map(|committed| (*at, (*producer, key, committed))));
            }
        }
        all.into_values()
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

fn batch_of(group: &Str, change: &Change, now_ms: i64) -> BatchBuilder {
    let (record, mut batch) = (change.record(group), BatchBuilder::new(Codec::None));
    batch.push(now_ms, Some(&record.key), record.value.as_deref(), &[]);
    batch
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::primitive::Uuid;

    #[test]
    fn a_share_window_beyond_the_end_is_cut() {
        let (key, mut commits) = ((Uuid([1; 16]), 0), Commits::default());
        let see =
            |commits: &mut Commits, batch: BatchBuilder| commits.see(&batch.build_batch().view());
        let window = ShareWindowValue { start_offset: 10, ..Default::default() };
        let change = Change::Share(ShareChange::Window(key, Some(Stored::new(&window))));
        see(&mut commits, batch_of(&"workers".into(), &change, 0));
        let ends = |end| Ends::from([("jobs".to_owned(), (key.0.into(), vec![end]))]);
        assert!(commits.clamp(&ends(10), 0).is_empty());
        commits.clamp(&ends(7), 0).into_iter().for_each(|batch| see(&mut commits, batch));
        assert_eq!(commits.windows[&("workers".into(), key)].start_offset, 7);
    }
}
