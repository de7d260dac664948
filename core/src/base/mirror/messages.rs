//! What the nodes of a cluster tell each other about mirrors.

use super::{Failure, Final, Note};

/// Any of them may be lost, so all are repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MirrorMessage {
    /// To the controller.
    Report { report: NodeReport },
    /// From the controller: among how many nodes each mirror's throttle is divided.
    Shares { nodes: Vec<(String, u32)> },
    /// From a group coordinator: how far are these logs copied?
    WantEnds { logs: Vec<u64> },
    /// From the leader of some of them.
    Ends { ends: Vec<CopiedEnd> },
    /// Whoever has these credentials sends them.
    WantCredentials { id: u64 },
    /// From the controller, from feature level 5: how long ago all running copies of each mirror
    /// had what their source had.
    Synced { ages_ms: Vec<(String, u64)> },
}

/// The partitions that a node leads, and its coordinators.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeReport {
    pub mirrors: Vec<MirrorReport>,
    pub topics: Vec<TopicReport>,
}

/// One mirror on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorReport {
    pub name: String,
    /// The credentials that it has stored.
    pub credentials: Option<u64>,
    /// Whether it has had anything to copy since its last report.
    pub is_busy: bool,
    /// The partitions of `__consumer_offsets` that its last complete copy of offsets covered.
    pub coordinators: Vec<i32>,
    /// The end of the metadata when that copy began, and the time since.
    pub offsets_from: u64,
    pub offsets_age_ms: u64,
    pub not_copied: Vec<Note>,
}

/// The partitions of one topic that a node leads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicReport {
    pub topic: [u8; 16],
    /// Which state of the topic in the metadata it has acted on.
    pub revision: u64,
    pub partitions: u32,
    pub lag_ms: u64,
    /// The longest time since one of them had all that the source had, if each ever did.
    pub synced_ms: Option<u64>,
    pub behind: u64,
    pub copied: u64,
    /// Some recent transactional producers.
    pub producers: Vec<i64>,
    pub problem: String,
    pub failures: Vec<Failure>,
    /// Only during a cut-over.
    pub rows: Vec<PartitionRow>,
}

/// A partition during a cut-over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionRow {
    pub partition: i32,
    /// The version of its replica set that a quorum has installed under this leader.
    pub settled: u64,
    /// Whether all that it has taken is committed.
    pub is_committed: bool,
    /// Whether its last records were compared with the source's.
    pub is_verified: bool,
    pub state: Final,
}

/// How far a log is copied and committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CopiedEnd {
    pub log: u64,
    pub end: u64,
    /// The time since it had all that the source had.
    pub synced_ms: Option<u64>,
}
