//! Offsets that a mirror copies from its source.
//!
//! A commit in a mirrored topic is marked with the topic's generation. A group that has such an
//! offset has moved here, and its offsets in that topic are never overwritten.
//!
//! A copied offset has another mark, and only such an offset is lowered or deleted. One without a
//! mark predates the mirror, as on the old cluster after `reverse`.

use super::offsets::Commit;
use super::saved::{Change, Saved};
use super::{Groups, Turn};
use crate::base::mirror::Phase;
use crate::metadata::{FeatureLevel, Metadata};
use sordini_mutant::mutant;
use sordini_wire::primitive::{Bytes, Str, Uuid};
use sordini_wire::record::group::OffsetCommitValue;
use sordini_wire::table::UnknownTags;
use std::cmp::Ordering;

/// The tagged field of the mark. Kafka skips it.
const OWN_TAG: u32 = 10_000;
/// Set in the mark of a copied offset.
const COPIED: u64 = 1 << 63;

/// Marks a client's commit, if its topic is mirrored.
pub(super) fn mark_own(metadata: &Metadata, change: &mut Change) {
    mark(metadata, change, 0);
}

fn mark(metadata: &Metadata, change: &mut Change, flag: u64) {
    if let Change::Offset { topic, committed: Some(committed), .. } = change
        && let Some((known, entry)) = metadata.mirror_topic(topic)
        && entry.generation > 0
    {
        // The only version with an expiry time has no tagged fields.
        (committed.expire_timestamp, committed.topic_id) = (-1, known.id.into());
        let generation = Bytes::copy_from_slice(&(entry.generation | flag).to_be_bytes());
        committed.unknown_tags.insert(OWN_TAG, generation);
    }
}

/// The tagged fields of a replayed offset: only the mark, which keeps no batch alive.
pub(super) fn mark_of(committed: &OffsetCommitValue) -> UnknownTags {
    let mut tags = UnknownTags::default();
    for field in committed.unknown_tags.as_slice().iter().filter(|field| field.tag == OWN_TAG) {
        tags.insert(OWN_TAG, Bytes::copy_from_slice(&field.data));
    }
    tags
}

fn has_mark(committed: &OffsetCommitValue, mark: u64) -> bool {
    let mut tags = committed.unknown_tags.as_slice().iter();
    tags.any(|field| field.tag == OWN_TAG && field.data[..] == mark.to_be_bytes())
}

fn is_copied(metadata: &Metadata, topic: &str, committed: &OffsetCommitValue) -> bool {
    metadata
        .mirror_topic(topic)
        .is_some_and(|(_, entry)| has_mark(committed, entry.generation | COPIED))
}

/// The time before which an offset is not unused: a copied one is kept until after the cut-over.
pub(super) fn kept_until(metadata: &Metadata, topic: &str, committed: &OffsetCommitValue) -> i64 {
    match metadata.mirror_topic(topic) {
        Some((_, entry)) if has_mark(committed, entry.generation) => 0,
        Some((_, entry)) if entry.phase.is_copy() => i64::MAX,
        Some((_, entry)) if entry.phase == Phase::Stopped => entry.since_ms,
        _ => 0,
    }
}

/// An offset of the source.
#[derive(Clone, Debug)]
pub(crate) struct Copied {
    /// Its offset is limited to the end of the copy, which may be known only roughly.
    pub commit: Commit,
    /// -1 if the source has none any more.
    pub source_offset: i64,
    /// False while the copies may lack records that the group wrote before this commit.
    pub may_advance: bool,
}

/// What becomes of a stored offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Keep,
    /// It is ahead of the source's, and not the mirror's to lower.
    KeepLater,
    Store,
    Delete,
}

impl Copied {
    /// `is_native` says that `known` predates the mirror.
    fn action(&self, known: Option<&OffsetCommitValue>, is_native: bool) -> Action {
        let (is_gone, is_clamped) =
            (self.source_offset < 0, self.commit.offset < self.source_offset);
        let Some(known) = known else { return if is_gone { Action::Keep } else { Action::Store } };
        match self.commit.offset.cmp(&known.offset) {
            Ordering::Greater if self.may_advance => Action::Store,
            Ordering::Greater => Action::Keep,
            _ if is_clamped => Action::Keep,
            Ordering::Less if mutant!(Y05, is_native, false) => Action::KeepLater,
            _ if is_gone => mutant!(Y02, Action::Delete, Action::Keep),
            Ordering::Equal if !is_native && known.metadata == self.commit.metadata => Action::Keep,
            _ => Action::Store,
        }
    }
}

/// The offsets of a group that were not overwritten, as compared with the source's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Kept {
    /// The partitions of the topics to which it has moved, and the sums of their offsets.
    pub partitions: usize,
    pub sum_here: i64,
    pub sum_there: i64,
    /// Whether the source is ahead in one of those.
    pub is_behind: bool,
    /// Whether an offset from before the mirror is ahead of the source's.
    pub has_later: bool,
    pub has_members: bool,
}

impl Groups {
    /// The partitions of a topic in which a group that has not moved has copied offsets.
    fn copies_in(&self, metadata: &Metadata, group: &str, topic: &str) -> Vec<i32> {
        let offsets = self.committed(group).and_then(|saved| saved.offsets.get(topic));
        let offsets = offsets.filter(|_| !self.has_moved(metadata, group, topic));
        let copies =
            offsets.into_iter().flatten().filter(|(_, one)| is_copied(metadata, topic, one));
        copies.map(|(partition, _)| *partition).collect()
    }

    /// The same for all topics.
    pub(crate) fn copies_of(&self, metadata: &Metadata, group: &str) -> Vec<(Str, i32)> {
        let mut all = Vec::new();
        for topic in self.committed(group).into_iter().flat_map(|saved| saved.offsets.keys()) {
            let partitions = self.copies_in(metadata, group, topic);
            all.extend(partitions.into_iter().map(|partition| (topic.clone(), partition)));
        }
        all
    }

    /// The groups that have such offsets in a topic.
    pub(crate) fn with_copies(&self, metadata: &Metadata, topic: &str) -> Vec<Str> {
        let groups = self.by_topic.groups(topic);
        groups.filter(|group| !self.copies_in(metadata, group, topic).is_empty()).cloned().collect()
    }

    /// Whether a group has committed in a mirrored topic here.
    pub(crate) fn has_moved(&self, metadata: &Metadata, group: &str, topic: &str) -> bool {
        let Some((_, entry)) = metadata.mirror_topic(topic) else { return false };
        let offsets = self.committed(group).and_then(|saved| saved.offsets.get(topic));
        offsets.is_some_and(|all| all.values().any(|one| has_mark(one, entry.generation)))
    }

    /// Whether a share group has members here, or has read this topic.
    pub(crate) fn has_started(&self, group: &str, topic: Uuid) -> bool {
        self.committed(group).is_some_and(|Saved { share, .. }| {
            let mut windows = share.windows.range((topic, 0)..=(topic, i32::MAX));
            !share.members.is_empty() || windows.any(|(_, window)| window.owner != 0)
        })
    }

    /// Stores the offsets that differ, in the topics to which the group has not moved.
    ///
    /// # Errors
    /// Why they cannot be stored.
    pub(crate) fn copy_offsets(
        &mut self,
        turn: &mut Turn<'_>,
        group: &Str,
        offsets: Vec<Copied>,
    ) -> Result<Kept, &'static str> {
        if self.is_share_group(group) {
            return Err("a share group has this ID here");
        }
        let nothing = Saved::default();
        let saved = self.committed(group).unwrap_or(&nothing);
        let (mut commits, mut changes, mut moved) = (Vec::new(), Vec::new(), (Str::EMPTY, false));
        let has_marks = turn.topics.feature_level() >= FeatureLevel::COPIED_OFFSETS;
        let has_members = self.groups.get(group).is_some_and(|one| one.members.any());
        let mut kept = Kept { has_members, ..Kept::default() };
        for copied in offsets {
            let (topic, partition) = (copied.commit.topic.clone(), copied.commit.partition);
            if moved.0 != topic {
                moved = (topic.clone(), self.has_moved(turn.topics, group, &topic));
            }
            let known = saved.offsets.get(&topic).and_then(|all| all.get(&partition));
            if mutant!(W07, moved.1, false) {
                let offset = known.map_or(-1, |known| known.offset);
                kept.partitions += 1;
                kept.sum_here = kept.sum_here.wrapping_add(offset);
                kept.sum_there = kept.sum_there.wrapping_add(copied.source_offset);
                kept.is_behind |= offset < copied.commit.offset;
                continue;
            }
            let is_native = has_marks
                && !moved.1
                && known.is_some_and(|known| !is_copied(turn.topics, &topic, known));
            match copied.action(known, is_native) {
                // A record would cancel the offset that an open transaction is about to commit.
                _ if self.is_unstable(group, &topic, partition) => {}
                Action::Store => commits.push(copied.commit),
                // The source expires the offsets of a group that is idle here.
                Action::Delete if !has_members => {
                    changes.push(Change::Offset { topic, partition, committed: None });
                }
                Action::KeepLater | Action::Delete => kept.has_later = true,
                Action::Keep => {}
            }
        }
        if !commits.is_empty() {
            let admitted = self.admit_changes(turn, group, commits, false);
            changes.extend(admitted.map_err(|_| "max.group.state.bytes is reached")?);
        }
        if has_marks {
            changes.iter_mut().for_each(|change| mark(turn.topics, change, COPIED));
        }
        if !changes.is_empty() {
            self.with(turn, group, true, |_, draft| changes.into_iter().for_each(|c| draft.put(c)));
        }
        Ok(kept)
    }

    /// Stores a share group's start offsets, in the topics that it has not read here.
    ///
    /// # Errors
    /// Why they cannot be stored.
    pub(crate) fn copy_starts(
        &mut self,
        turn: &mut Turn<'_>,
        group: &Str,
        offsets: Vec<Copied>,
    ) -> Result<(), &'static str> {
        let mut starts = Vec::new();
        for Copied { commit, may_advance, .. } in offsets {
            let (key, start) = ((commit.topic_id, commit.partition), commit.offset);
            let window = self.committed(group).and_then(|saved| saved.share.windows.get(&key));
            let known = window.map(|window| window.start_offset);
            let is_new = known.is_none_or(|known| start < known || may_advance && start > known);
            if is_new && !self.has_started(group, key.0) {
                starts.push((key, start));
            }
        }
        if starts.is_empty() {
            return Ok(());
        }
        let why = "another type of group has this ID here, or max.group.state.bytes is reached";
        self.reset_windows(turn, group, &starts).map_err(|_| why)
    }
}

#[cfg(test)]
mod tests {
    use super::Action::*;
    use super::*;

    #[test]
    fn only_a_copied_offset_is_lowered_or_deleted() {
        // The copy ends at 50. The flags are `is_native` and `may_advance`.
        for row @ (known, source_offset, is_native, may_advance, expected) in [
            (None, 10, false, false, Store),
            (None, -1, false, true, Keep),
            (Some(10), 20, false, true, Store),
            (Some(10), 20, false, false, Keep),
            (Some(10), 10, false, true, Keep),
            (Some(10), 10, true, true, Store),
            (Some(10), 5, false, false, Store),
            (Some(10), 5, true, true, KeepLater),
            (Some(10), -1, false, true, Delete),
            (Some(10), -1, true, true, KeepLater),
            (Some(60), 70, false, true, Keep),
        ] {
            let commit = Commit {
                topic: Str::of("t"),
                topic_id: Uuid([1; 16]),
                partition: 0,
                offset: i64::min(source_offset, 50),
                leader_epoch: -1,
                metadata: Str::EMPTY,
                kept_ms: None,
            };
            let known = known.map(|offset| OffsetCommitValue { offset, ..Default::default() });
            let copied = Copied { commit, source_offset, may_advance };
            assert_eq!(copied.action(known.as_ref(), is_native), expected, "{row:?}");
        }
    }
}
