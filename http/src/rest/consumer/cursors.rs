//! The assigned partitions of an instance and their positions.
//!
//! Calls to Kafka run while requests and rebalances change these. So each cursor has a version, and
//! the result of a call is applied only if the version is still the one that the call began with.

use super::settings::Reset;
use super::topology::Topology;
use sordini_client::time::now_ms;
use sordini_client::{Str, TopicPartition};
use sordini_wire::primitive::Uuid;
use std::collections::BTreeMap;

/// Where a partition is read next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    At(i64),
    /// At the log start offset, which is yet to be looked up.
    Earliest,
    /// At the end that the log had at `since_ms`. If the first lookup fails, it `is_late`.
    Latest {
        since_ms: i64,
        is_late: bool,
    },
    /// Nowhere until a seek, since `auto.offset.reset` is `none`.
    Missing,
}

impl From<Reset> for Position {
    fn from(reset: Reset) -> Position {
        match reset {
            Reset::Earliest => Position::Earliest,
            Reset::Latest => Position::Latest { since_ms: now_ms(), is_late: false },
            Reset::Fail => Position::Missing,
        }
    }
}

/// An assigned partition.
#[derive(Clone, Debug)]
pub struct Cursor {
    pub position: Position,
    /// Whether the group's committed offset, which overrides `position`, is yet to be fetched.
    pub is_provisional: bool,
    /// The offset that the group is known to have.
    pub committed: Option<i64>,
    pub version: u64,
    /// The topic that the position belongs to, which is not a later one of the same name.
    pub topic_id: Option<Uuid>,
}

impl Cursor {
    /// The offset of the next record to return, once it is known.
    pub fn offset(&self) -> Option<i64> {
        match self.position {
            Position::At(offset) if !self.is_provisional => Some(offset),
            _ => None,
        }
    }
}

/// All assigned partitions.
#[derive(Default)]
pub struct Cursors {
    all: BTreeMap<TopicPartition, Cursor>,
    last_version: u64,
}

impl Cursors {
    /// The cursors by partition.
    pub fn all(&self) -> &BTreeMap<TopicPartition, Cursor> {
        &self.all
    }

    /// The positions that are known.
    pub fn offsets(&self) -> impl Iterator<Item = (&TopicPartition, &Cursor, i64)> {
        self.all.iter().filter_map(|(partition, one)| Some((partition, one, one.offset()?)))
    }

    /// The topics that the positions belong to.
    pub fn topic_ids(&self) -> BTreeMap<Str, Uuid> {
        let all = self.all.iter();
        all.filter_map(|((topic, _), cursor)| Some((topic.clone(), cursor.topic_id?))).collect()
    }

    /// Whether all positions are known.
    pub fn is_resolved(&self) -> bool {
        self.all.values().all(|cursor| cursor.offset().is_some())
    }

    /// Whether a partition is assigned and has not moved since it had this version.
    pub fn is_current(&self, partition: &TopicPartition, version: u64) -> bool {
        self.all.get(partition).is_some_and(|cursor| cursor.version == version)
    }

    /// Replaces the assignment. Each partition begins at the group's committed offset, or else at
    /// the given position. One that stays keeps its position if it `was_exclusive`, which means
    /// that no other member can have had it meanwhile, or if the group has no offset.
    pub fn assign(
        &mut self,
        partitions: impl IntoIterator<Item = (TopicPartition, Position)>,
        was_exclusive: bool,
    ) {
        let mut before = std::mem::take(&mut self.all);
        for (partition, position) in partitions {
            self.last_version += 1;
            let (version, is_provisional) = (self.last_version, true);
            let cursor = match before.remove(&partition) {
                Some(old) if was_exclusive => old,
                Some(old) => Cursor { is_provisional, committed: None, version, ..old },
                None => {
                    Cursor { position, is_provisional, committed: None, version, topic_id: None }
                }
            };
            self.all.entry(partition).or_insert(cursor);
        }
    }

    /// Removes all partitions.
    pub fn clear(&mut self) {
        self.all.clear();
    }

    /// Moves a partition, if it is assigned.
    pub fn seek(&mut self, partition: &TopicPartition, position: Position) {
        if let Some(cursor) = self.all.get_mut(partition) {
            self.last_version += 1;
            (cursor.position, cursor.is_provisional) = (position, false);
            cursor.version = self.last_version;
        }
    }

    /// Moves a partition, unless something else has moved it since it had this version.
    pub fn advance(&mut self, partition: &TopicPartition, version: u64, position: Position) {
        if self.is_current(partition, version) {
            self.seek(partition, position);
        }
    }

    /// Records the offset that the group has.
    pub fn set_committed(&mut self, partition: &TopicPartition, offset: i64) {
        if let Some(cursor) = self.all.get_mut(partition) {
            cursor.committed = Some(offset);
        }
    }

    /// Notes that the end offsets which are still unknown could not be looked up in time.
    pub fn mark_late(&mut self) {
        for cursor in self.all.values_mut() {
            if let Position::Latest { is_late, .. } = &mut cursor.position {
                *is_late = true;
            }
        }
    }

    /// Rewinds the partitions of topics that were deleted and created again, since all their
    /// records are new. Returns whether there were any.
    pub fn rewind_recreated(&mut self, topology: &Topology) -> bool {
        let mut recreated = Vec::new();
        for (partition, cursor) in &mut self.all {
            let Some(id) = topology.id(&partition.0) else { continue };
            if cursor.topic_id.replace(id).is_some_and(|old| old != id) {
                cursor.committed = None;
                recreated.push(partition.clone());
            }
        }
        recreated.iter().for_each(|partition| self.seek(partition, Position::Earliest));
        !recreated.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(offset: i64) -> (Cursors, TopicPartition, u64) {
        let (mut cursors, partition) = (Cursors::default(), ("t".into(), 0));
        cursors.assign([(partition.clone(), Position::Earliest)], true);
        cursors.seek(&partition, Position::At(offset));
        let version = cursors.all[&partition].version;
        (cursors, partition, version)
    }

    #[test]
    fn a_seek_overrides_a_fetch_in_progress() {
        let (mut cursors, partition, version) = at(5);
        cursors.seek(&partition, Position::At(5));
        cursors.advance(&partition, version, Position::At(9));
        assert_eq!(cursors.all[&partition].offset(), Some(5));
    }

    #[test]
    fn a_position_survives_a_rebalance_unless_another_member_may_have_moved_on() {
        let (mut cursors, partition, version) = at(5);
        cursors.assign([(partition.clone(), Position::Earliest)], true);
        assert!(cursors.is_current(&partition, version) && cursors.is_resolved());
        cursors.assign([(partition.clone(), Position::Earliest)], false);
        assert!(!cursors.is_current(&partition, version) && !cursors.is_resolved());
        assert_eq!(cursors.all[&partition].position, Position::At(5));
    }
}
