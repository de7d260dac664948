//! What Kafka requires of `__consumer_offsets`, which moves between the two brokers.
//!
//! Kafka loads no group of a partition if one record breaks the rules in [`Replay`]. It also has
//! kinds of records that we never store. An import brings them, so we write their tombstones.

mod replay;
#[cfg(test)]
mod tests;

pub use replay::Replay;

use super::Draft;
use super::consumer::saved::Change as Consumer;
use super::saved::{Change, Record, Saved};
use super::share::saved::Change as Share;
use bytes::{BufMut, BytesMut};
use sordini_mutant::mutant;
use sordini_wire::primitive::Str;

const CONSUMER_PARTITION_METADATA: i16 = 4;
const SHARE_TARGET_EPOCH: i16 = 12;
const SHARE_TARGET: i16 = 13;
const SHARE_STATE_PARTITIONS: i16 = 15;

/// The tombstones that must precede the record of a change. None of them changes our state.
pub(super) fn preceding(group: &Str, saved: &Saved, change: &Change) -> Vec<Record> {
    let share = &saved.share;
    match change {
        Change::Consumer(Consumer::Epoch(None)) => {
            vec![tombstone(CONSUMER_PARTITION_METADATA, &[group])]
        }
        // In Kafka, offsets leave a classic group behind, even if they were deleted or aborted.
        Change::Share(Share::Group(Some(_)) | Share::Member(_, Some(_)))
            if share.group.is_none() && share.members.is_empty() =>
        {
            vec![Change::Classic(None).record(group)]
        }
        Change::Share(Share::Member(id, None)) => vec![tombstone(SHARE_TARGET, &[group, id])],
        Change::Share(Share::Group(None)) if mutant!(G20, true, false) => {
            [SHARE_TARGET_EPOCH, SHARE_STATE_PARTITIONS].map(|k| tombstone(k, &[group])).into()
        }
        _ => Vec::new(),
    }
}

/// Writes a group's offsets again, after the tombstones of a streams group.
///
/// Behind an offset, Kafka takes any tombstone of a streams or consumer group for the start of one.
/// If the group later returns to that type, compaction removes the tombstone that ended it, and
/// the records of the type in between would be refused.
pub(super) fn move_offsets(draft: &mut Draft<'_, '_>) {
    for (topic, partitions) in draft.saved.offsets.clone() {
        for (partition, committed) in partitions {
            // The later record counts, so this one would undo a transaction's commit.
            if !draft.pending.is_unstable(draft.id, &topic, partition) {
                let (topic, committed) = (topic.clone(), Some(committed));
                draft.put(Change::Offset { topic, partition, committed });
            }
        }
    }
}

fn tombstone(kind: i16, ids: &[&Str]) -> Record {
    let mut key = BytesMut::new();
    key.put_i16(kind);
    for id in ids {
        key.put_i16(id.len() as i16);
        key.put_slice(id.as_bytes());
    }
    Record { key: key.freeze(), value: None }
}
