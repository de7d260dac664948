//! Offsets that a mirror copies from its source.
//!
//! A commit in a mirrored topic is marked with the topic's generation. A group that has such an
//! offset has moved here, and its offsets in that topic are never overwritten.

use super::offsets::Commit;
use super::saved::{Change, Saved};
use super::{Groups, Turn};
use crate::base::mirror::Phase;
use crate::metadata::Metadata;
use crate::share::messages::PartitionKey;
use sordini_mutant::mutant;
use sordini_wire::primitive::{Bytes, Str, Uuid};
use sordini_wire::record::group::OffsetCommitValue;
use sordini_wire::table::UnknownTags;

/// The tagged field of the mark. Kafka skips it.
const OWN_TAG: u32 = 10_000;

/// Marks a client's commit, if its topic is mirrored.
pub(super) fn mark_own(metadata: &Metadata, change: &mut Change) {
    if let Change::Offset { topic, committed: Some(committed), .. } = change
        && let Some((known, entry)) = metadata.mirror_topic(topic)
        && entry.generation > 0
    {
        // The only version with an expiry time has no tagged fields.
        (committed.expire_timestamp, committed.topic_id) = (-1, known.id.into());
        let generation = Bytes::copy_from_slice(&entry.generation.to_be_bytes());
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

fn is_own(committed: &OffsetCommitValue, generation: u64) -> bool {
    let mut tags = committed.unknown_tags.as_slice().iter();
    tags.any(|field| field.tag == OWN_TAG && field.data[..] == generation.to_be_bytes())
}

/// The time before which an offset is not unused: a copied one is kept until after the cut-over.
pub(super) fn kept_until(metadata: &Metadata, topic: &str, committed: &OffsetCommitValue) -> i64 {
    match metadata.mirror_topic(topic) {
        Some((_, entry)) if is_own(committed, entry.generation) => 0,
        Some((_, entry)) if entry.phase.is_copy() => i64::MAX,
        Some((_, entry)) if entry.phase == Phase::Stopped => entry.since_ms,
        _ => 0,
    }
}

/// An offset of the source.
#[derive(Clone, Debug)]
pub(crate) struct Copied {
    pub commit: Commit,
    /// Whether it was lowered to the end of the copy, which may be known only roughly.
    pub is_clamped: bool,
}

impl Groups {
    /// Whether a group has committed in a mirrored topic here.
    pub(crate) fn has_moved(&self, metadata: &Metadata, group: &str, topic: &str) -> bool {
        let Some((_, entry)) = metadata.mirror_topic(topic) else { return false };
        let offsets = self.committed(group).and_then(|saved| saved.offsets.get(topic));
        offsets.is_some_and(|all| all.values().any(|one| is_own(one, entry.generation)))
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
    ) -> Result<(), &'static str> {
        if self.is_share_group(group) {
            return Err("a share group has this ID here");
        }
        let nothing = Saved::default();
        let saved = self.committed(group).unwrap_or(&nothing);
        let (mut commits, mut moved) = (Vec::new(), (Str::EMPTY, false));
        for Copied { commit, is_clamped } in offsets {
            if moved.0 != commit.topic {
                moved = (commit.topic.clone(), self.has_moved(turn.topics, group, &commit.topic));
            }
            let known = saved.offsets.get(&commit.topic).and_then(|all| all.get(&commit.partition));
            let is_known = known.is_some_and(|known| match is_clamped {
                true => known.offset >= commit.offset,
                false => (known.offset, &known.metadata) == (commit.offset, &commit.metadata),
            });
            // A record would cancel the offset that an open transaction is about to commit.
            let is_pending = self.is_unstable(group, &commit.topic, commit.partition);
            if !is_known && !is_pending && mutant!(W07, !moved.1, true) {
                commits.push(commit);
            }
        }
        if !commits.is_empty() {
            let changes = self.admit_changes(turn, group, commits, false);
            let changes = changes.map_err(|_| "max.group.state.bytes is reached")?;
            self.with(turn, group, true, |_, draft| changes.into_iter().for_each(|c| draft.put(c)));
        }
        Ok(())
    }

    /// Stores a share group's start offsets, in the topics that it has not read here.
    ///
    /// # Errors
    /// Why they cannot be stored.
    pub(crate) fn copy_starts(
        &mut self,
        turn: &mut Turn<'_>,
        group: &Str,
        mut starts: Vec<(PartitionKey, i64)>,
    ) -> Result<(), &'static str> {
        starts.retain(|(key, start)| {
            let window = self.committed(group).and_then(|saved| saved.share.windows.get(key));
            window.is_none_or(|window| window.start_offset != *start)
                && !self.has_started(group, key.0)
        });
        if starts.is_empty() {
            return Ok(());
        }
        let why = "another type of group has this ID here, or max.group.state.bytes is reached";
        self.reset_windows(turn, group, &starts).map_err(|_| why)
    }
}
