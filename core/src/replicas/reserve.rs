//! What groups may write while a full disk refuses producers.
//!
//! Draining a topic is how one frees a disk, so groups must still join, commit and acknowledge.
//! Their logs may grow by a part of the reserve, counted from when the disk became full. Compaction
//! gives that back, and has the rest of the reserve to work in.

use super::Replicas;
use crate::base::Condition;
use crate::metadata::OFFSETS_TOPIC;
use crate::peers::Peers;
use sordini_log::{LogId, Room};
use sordini_raft::NodeId;

/// The least that the groups' logs may grow, however small the reserve is.
const GROWTH_BYTES_MIN: u64 = 64 << 10;

/// Who wants to write to `__consumer_offsets`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupWriter {
    /// Stops first, so that new groups, whose offsets compaction keeps, cannot lock out the others.
    NewGroup,
    Group,
    /// Stops last, so that what its leader has accepted is committed.
    Follower,
}

/// The use of the reserve, as of the end of the last turn.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reserve {
    /// The size of the groups' logs when this node's disk became full; `None` while it is not.
    base_bytes: Option<u64>,
    /// How much larger they are now.
    growth_bytes: u64,
    /// The other nodes whose disks are full.
    full_peers: Vec<NodeId>,
}

impl Replicas {
    /// Measures the use of the reserve.
    pub(crate) fn assess_reserve(&mut self, peers: &Peers) {
        let (storage, reserve) = (&self.store.storage, &mut self.reserve);
        reserve.full_peers.clear();
        let is_full = |node: &NodeId| peers.condition(*node) == Some(Condition::DiskFull);
        reserve.full_peers.extend(peers.nodes().filter(is_full));
        if storage.room() != Room::ReadOnly {
            (reserve.base_bytes, reserve.growth_bytes) = (None, 0);
            return;
        }
        let partitions = self.metadata.topic(OFFSETS_TOPIC).into_iter().flat_map(|t| &t.partitions);
        let logs = partitions.map(|partition| partition.log).filter(|log| storage.contains(*log));
        let bytes: u64 = logs.map(|log| storage.size(log)).sum();
        reserve.growth_bytes = bytes.saturating_sub(*reserve.base_bytes.get_or_insert(bytes));
    }

    /// Whether the disk takes a write to `__consumer_offsets`.
    pub(crate) fn has_space_for(&self, writer: GroupWriter) -> bool {
        let bytes_max = self.group_growth_bytes_max();
        let bytes_max = match writer {
            GroupWriter::NewGroup => bytes_max / 2,
            GroupWriter::Group => bytes_max,
            GroupWriter::Follower => bytes_max + bytes_max / 4,
        };
        self.storage().room() != Room::ReadOnly
            || self.reserve.growth_bytes < bytes_max && self.storage().has_journal_room()
    }

    fn group_growth_bytes_max(&self) -> u64 {
        (self.storage().reserve_bytes() / 4).max(GROWTH_BYTES_MIN)
    }

    /// If a full disk keeps producers from a log: how many dirty bytes are worth its compaction.
    pub(crate) fn urgent_dirty_bytes(&self, log: LogId) -> Option<u64> {
        let partition = self.partition(log);
        let members = &partition.replicated.replica.hard().configuration;
        let full = &self.reserve.full_peers;
        let lacks_quorum = !full.is_empty() && !members.is_quorum(|id| !full.contains(&id.node));
        if self.storage().room() != Room::ReadOnly && !lacks_quorum {
            return None;
        }
        let offsets = self.metadata.topic(OFFSETS_TOPIC).filter(|t| t.id == partition.topic);
        // What stays dirty in all of the groups' logs must not use up their growth.
        let shares = offsets.map_or(128, |topic| 4 * topic.partitions.len() as u64);
        Some((self.group_growth_bytes_max() / shares).max(1))
    }
}
