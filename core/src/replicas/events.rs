//! What [`Replicas`](super::Replicas) takes from the node, and returns to it in place of calling
//! the components above.

use crate::base::Incarnation;
use crate::context::Suspicion;
use crate::metadata::PartitionId;
use crate::metadata::{Effect, Metadata};
use crate::partition::About;
use crate::peers::history::History;
use bytes::Bytes;
use sordini_log::{LogDir, LogId, Offset, Wall};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Cause, Configuration, Message, ReplicaId, Span};
use sordini_wire::batch::Batch;
use sordini_wire::primitive::Str;

/// An input for a replica. The node applies it, because any step can commit or change the leader.
#[derive(Debug)]
#[must_use]
pub(crate) struct Step {
    pub log: LogId,
    pub cause: Cause,
}

/// An effect of a replica that concerns another component.
#[derive(Debug)]
#[must_use]
pub(crate) enum Event {
    /// The metadata log is committed up to here.
    MetadataCommitted(Offset),
    /// The replica asks for corrupt records from `at` on. To be sent only if they can be written.
    RepairRequest { at: Offset, to: ReplicaId, message: Message },
}

/// This node has begun or ended a leadership, or both.
#[derive(Debug)]
#[must_use]
pub(crate) struct LeaderChanged {
    pub was_leader: bool,
    pub is_leader: bool,
    /// Whether the log belongs to an internal topic, and so to a coordinator.
    pub is_internal: bool,
}

/// Records of a log were marked as corrupt.
#[derive(Debug)]
#[must_use]
pub(crate) struct Corrupt {
    pub log: LogId,
    /// Whether the replica was stepped, to ask the others for them.
    pub is_replicated: bool,
    /// What remains to be verified.
    pub rest: Option<Suspicion>,
}

/// An index of aborted transactions cannot be rebuilt, so the replica may have stopped serving.
#[derive(Debug)]
#[must_use]
pub(crate) struct IndexLost {
    /// A sole voter goes on with the other index files.
    pub is_sole_voter: bool,
}

/// A message of another replica.
#[derive(Clone, Debug)]
pub(crate) struct Inbound {
    pub from: NodeId,
    /// The incarnations of sender and receiver.
    /// The sending replica on that node.
    pub sender: Incarnation,
    /// The replica here that the message is meant for.
    pub receiver: Incarnation,
    pub log: LogId,
    pub message: Message,
    pub batches: Bytes,
}

/// What became of an [`Inbound`] message.
#[derive(Debug)]
#[must_use]
pub(crate) enum Received {
    /// It was outdated, invalid or deferred.
    Dropped,
    /// The replica was stepped.
    Applied,
    /// It contradicts the local log in this way, and was dropped.
    Contradiction(&'static str),
    /// It has records that are corrupt here.
    Repair { from: ReplicaId, span: Span, batches: Vec<Batch> },
}

/// What recovery has found for other components.
#[derive(Debug)]
pub(crate) struct Restored {
    /// The metadata including uncommitted records.
    pub proposed: Metadata,
    /// The history of the data directory; empty on a single broker.
    pub history: History,
}

/// What newly committed metadata ask of this node's logs.
#[derive(Debug)]
pub(crate) struct MetadataChanges {
    pub effects: Vec<Effect>,
    /// Whether any replica set is new.
    pub assigns: bool,
    /// Whether any log is deleted.
    pub deletes: bool,
    /// The partitions whose manifests have changed, and whether objects may have become garbage.
    pub manifests: Vec<(PartitionId, bool)>,
    /// The names of the deleted topics; `None` after a snapshot.
    pub deleted_topics: Option<Vec<Str>>,
}

/// The new replica set of a partition.
#[derive(Debug)]
pub(crate) struct Assignment {
    pub dir: LogDir,
    pub about: About,
    pub members: Configuration,
    /// Whether the log begins with this set, so that there is nothing to copy.
    pub begins: bool,
}

/// This node's part in an [`Assignment`].
#[derive(Debug)]
pub(crate) struct Role {
    /// The replica that it had before.
    pub(super) held: Option<ReplicaId>,
    /// The replica that it is to have.
    pub(super) assigned: Option<ReplicaId>,
    /// Whether an unclean election has dropped the one that it had.
    pub(super) is_discarded: bool,
    pub(super) now: Wall,
}
