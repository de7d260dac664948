//! Offsets that nobody has needed for long, and groups that are left with nothing.
//!
//! The time that offsets are kept begins when the last member of their group has gone, or with a
//! later commit. A group that never had members is judged by its commits, and so are topics that
//! the members of a group do not read any more.

use super::consumer::show;
use super::copied::kept_until;
use super::saved::{Change, Saved};
use super::{Groups, Members, Turn};
use crate::base::scan::Keys;
use crate::metadata::Metadata;
use sordini_log::Wall;
use sordini_mutant::mutant;
use sordini_wire::primitive::Str;
use sordini_wire::record::group::OffsetCommitValue;
use std::ops::Bound;

impl Keys<Str> for Groups {
    fn keys_from(&self, from: Bound<&Str>, count: usize) -> Vec<Str> {
        self.groups.keys_from(from, count)
    }
}

impl Groups {
    /// Forgets what may be forgotten at `wall`, the time by which things are old.
    pub fn expire(&mut self, turn: &mut Turn<'_>, wall: Wall) {
        self.expire_ids(turn, wall, self.groups.keys().cloned().collect());
    }

    /// The same for these groups only.
    pub fn expire_ids(&mut self, turn: &mut Turn<'_>, wall: Wall, ids: Vec<Str>) {
        let (retention_ms, topics) = (turn.settings.retention_ms, turn.topics);
        for id in ids {
            if self.pending.has_group(&id) {
                continue; // somebody is at work for it
            }
            let left = self.with(turn, &id, false, |members, draft| {
                let expired = expired(members, draft.saved, topics, wall.0, retention_ms);
                for (topic, partition) in expired {
                    draft.put(Change::Offset { topic, partition, committed: None });
                }
                // A queue that has lost its position would skip or repeat records, so windows stay.
                let has_progress =
                    !draft.saved.offsets.is_empty() || !draft.saved.share.windows.is_empty();
                let is_left = members.is_idle() && !has_progress;
                if is_left {
                    members.forget(draft);
                }
                is_left
            });
            if left == Some(true) {
                self.remove(&id);
            }
        }
    }
}

/// The offsets of a group that may be forgotten.
fn expired(
    members: &Members,
    saved: &Saved,
    metadata: &Metadata,
    now: i64,
    retention_ms: i64,
) -> Vec<(Str, i32)> {
    let subscribed = mutant!(G09, members.any(), false).then(|| members.subscribed(saved));
    let (empty_since, is_at_work) = match members {
        Members::Classic(classic) => (classic.empty_since(), classic.is_at_work()),
        Members::Consumer(_) => (show::empty_since(&saved.consumer), true),
        Members::Streams(_) => (saved.streams.empty_since(), true),
        Members::Share(_) => (None, true),
    };
    let is_old = |topic: &Str, committed: &OffsetCommitValue| {
        if committed.expire_timestamp >= 0 {
            return committed.expire_timestamp <= now;
        }
        let unused_since = match &subscribed {
            None => empty_since.unwrap_or(0).max(committed.commit_timestamp),
            Some(Some(topics)) if is_at_work && !topics.contains(topic) => {
                committed.commit_timestamp
            }
            // Somebody may need it.
            Some(_) => return false,
        };
        let unused_since = unused_since.max(kept_until(metadata, topic, committed));
        now.saturating_sub(unused_since) >= retention_ms
    };
    let topics = saved.offsets.iter();
    let offsets = topics.flat_map(|(t, all)| all.iter().map(move |(p, c)| (t, *p, c)));
    offsets.filter(|(t, _, c)| is_old(t, c)).map(|(t, p, _)| (t.clone(), p)).collect()
}
