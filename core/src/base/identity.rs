//! The identity of a data directory, and of one replica in it.
//!
//! Public structs, stored formats and peer frames hold both as a bare number called `life`. Convert
//! where such a field is read or written, so that the two cannot be confused.

use sordini_raft::NodeId;
use sordini_raft::consensus::ReplicaId;

/// The lower bits of an incarnation, which hold a version of the replica set.
pub const VERSION_BITS: u32 = 24;

/// Identifies a node's data directory, so that a replaced disk is not taken for the old one. Its
/// lower 24 bits are zero. It is 0 in a directory that a single broker created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DirectoryId(pub u64);

/// Tells apart the replicas that one node has had of one log: the directory ID, and the version of
/// the replica set that added the replica. A later one lacks what an earlier one acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation(pub u64);

impl DirectoryId {
    /// The ID of a new directory.
    pub fn from_random(random: u64) -> DirectoryId {
        DirectoryId(random << VERSION_BITS)
    }

    /// The directory that holds a replica.
    pub fn of(replica: ReplicaId) -> DirectoryId {
        Incarnation::of(replica).directory()
    }

    /// The incarnation of a replica that this version of the replica set adds.
    pub fn incarnation(self, version: u64) -> Incarnation {
        Incarnation(self.0 | (version & ((1 << VERSION_BITS) - 1)))
    }

    /// The replica that a log is created with. Replicas of the metadata log are always this one.
    pub fn first_replica(self, node: NodeId) -> ReplicaId {
        self.incarnation(0).on(node)
    }
}

impl Incarnation {
    pub fn of(replica: ReplicaId) -> Incarnation {
        Incarnation(replica.life)
    }

    pub fn on(self, node: NodeId) -> ReplicaId {
        ReplicaId { node, life: self.0 }
    }

    pub fn directory(self) -> DirectoryId {
        DirectoryId(self.0 >> VERSION_BITS << VERSION_BITS)
    }

    /// The version of the replica set that added the replica; 0 for a log's first replicas.
    pub fn added_in(self) -> u64 {
        self.0 - self.directory().0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incarnation_is_its_directory_and_a_version_that_wraps() {
        let directory = DirectoryId::from_random(3);
        let incarnation = directory.incarnation((1 << VERSION_BITS) + 5);
        assert_eq!(incarnation, Incarnation(0x0300_0005), "this layout is stored");
        assert_eq!((incarnation.directory(), incarnation.added_in()), (directory, 5));
        assert_eq!(DirectoryId::of(incarnation.on(NodeId(1))), directory);
    }
}
