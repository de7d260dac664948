//! Disk operations that components have submitted, and what each is for.

use crate::base::RequestId;
use crate::seam::{DiskOp, Done};
use sordini_btree::BTreeMap;
use sordini_log::disk::OpKind;
use sordini_log::{Epoch, Generation, LogId, Offset, SegmentName};
use sordini_raft::consensus::ReplicaId;

/// The owner of a disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Ticket {
    /// Slot `slot` of a request that waits.
    Request { id: RequestId, slot: usize },
    /// The verification of a range that could not be read.
    Damage(Suspicion),
    /// The cleaning with this number.
    Compaction(u64),
    /// The index of aborted transactions of a log.
    Aborted(LogId),
    /// The load of a coordinator from partition `index` of an internal topic.
    Load { topic: &'static str, index: i32, log: LogId },
    /// Replaced by `Load`, and never submitted.
    Groups(i32, LogId),
    /// Replaced by `Load`, and never submitted.
    Transactions(i32, LogId),
    /// Replication to this follower.
    Follower(LogId, ReplicaId),
    /// The repair with this number.
    Repair(u64),
    /// The scrubber.
    Scrub(Suspicion),
}

/// A range of a segment that may be corrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suspicion {
    /// The log, and its generation.
    pub log: (LogId, Generation),
    /// The segment.
    pub segment: SegmentName,
    /// First offset.
    pub from: Offset,
    /// Offset after the last.
    pub until: Offset,
    /// An estimate of its size.
    pub bytes: u64,
}

/// What something asynchronous belongs to, and ends with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// This process.
    Process,
    /// One incarnation of this node's replica of a log.
    Replica(LogId, u64),
    /// This node's leadership of a log in one epoch.
    Leadership(LogId, Epoch),
}

/// The operations in flight, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskTasks {
    tasks: BTreeMap<u64, (Ticket, Scope)>,
    next: u64,
}

impl DiskTasks {
    pub fn submit(&mut self, out: &mut Vec<DiskOp>, kind: OpKind, ticket: Ticket, scope: Scope) {
        self.tasks.insert(self.next, (ticket, scope));
        out.push(DiskOp { kind, done: Done::Ticket(self.next) });
        self.next += 1;
    }

    pub fn complete(&mut self, number: u64) -> Option<(Ticket, Scope)> {
        self.tasks.remove(&number)
    }

    /// The number of the oldest operation that a client, a coordinator or a follower waits for.
    /// They wait for a repair too, since they cannot read past corrupt records.
    pub fn oldest_awaited(&self) -> Option<u64> {
        use Ticket::{Follower, Load, Repair, Request};
        let is_awaited = |ticket: &Ticket| {
            matches!(ticket, Request { .. } | Load { .. } | Follower(..) | Repair(_))
        };
        self.tasks.iter().find(|(_, (ticket, _))| is_awaited(ticket)).map(|(number, _)| *number)
    }

    /// The requests that wait for a read.
    pub fn requests(&self) -> impl Iterator<Item = RequestId> {
        self.tasks.values().filter_map(|(ticket, _)| match ticket {
            Ticket::Request { id, .. } => Some(*id),
            _ => None,
        })
    }

    /// How many operations are in flight, but for verifications.
    pub fn count(&self) -> usize {
        let verifies = |ticket: &Ticket| matches!(ticket, Ticket::Scrub(_) | Ticket::Damage(_));
        self.tasks.values().filter(|(ticket, _)| !verifies(ticket)).count()
    }
}
