//! The journal positions that running nodes know of each other.
//!
//! A directory restored from a backup or a machine snapshot has forgotten votes and records that it
//! acknowledged. So a node reports its position ahead of every message that may depend on it, and
//! peers pass positions on. A directory that has lost a known position is fenced.
//!
//! This knowledge survives rolling restarts and ends when all nodes are down at once: a cluster
//! restored from copies that were taken one after the other must be able to start.

use super::history::Position;
use crate::base::DirectoryId;
use sordini_btree::BTreeMap;
use sordini_raft::NodeId;
use std::cmp::Reverse;

/// Processes that are remembered of one directory.
const PROCESSES_MAX: usize = 4;
/// Directories that are remembered.
const DIRECTORIES_MAX: usize = 4096;

/// Part of the message with which a process stops on a stale directory.
pub const OLDER_COPY: &str = "stale data directory";

/// Known positions, and this node's own start.
#[derive(Clone, Debug, Default)]
pub struct Memory {
    /// This node's own beginning.
    pub own: Beginning,
    /// By node and directory, the highest first.
    positions: BTreeMap<(NodeId, DirectoryId), Vec<Position>>,
}

/// A process, and what it found in its data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Beginning {
    /// A number that no other process has, even of a copy.
    pub process: u64,
    /// Groups of the journal.
    pub groups: u64,
}

impl Memory {
    /// Records a position that a peer has reported or passed on.
    pub fn record(&mut self, position: Position) {
        let key = (position.node, position.directory());
        if self.positions.len() >= DIRECTORIES_MAX && !self.positions.contains_key(&key) {
            self.positions.pop_first();
        }
        let known = self.positions.entry(key).or_default();
        match known.iter_mut().find(|known| known.process == position.process) {
            Some(known) => known.groups = known.groups.max(position.groups),
            None => known.push(position),
        }
        known.sort_by_key(|known| Reverse(known.groups));
        known.truncate(PROCESSES_MAX);
    }

    /// The known positions of a directory, the highest first.
    pub fn of_directory(&self, node: NodeId, directory: DirectoryId) -> &[Position] {
        self.positions.get(&(node, directory)).map_or(&[], Vec::as_slice)
    }

    /// [`Self::of_directory`] for a bare number.
    pub fn of(&self, node: NodeId, life: u64) -> &[Position] {
        self.of_directory(node, DirectoryId(life))
    }

    /// All known positions.
    pub fn all(&self) -> Vec<Position> {
        self.positions.values().flatten().copied().collect()
    }
}
