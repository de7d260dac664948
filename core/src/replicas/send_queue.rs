//! Appends that wait, without their records, until the connection to their follower has room.
//!
//! Raft has one Append in flight for each partition and follower. Without this bound, a node that
//! catches up on many partitions would have its leaders read that many at once.

mod invariants;

use super::follower_reads::FollowerReads;
use crate::peers::Peers;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Offset, Read, Storage};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Message, ReplicaId, Span};
use std::collections::VecDeque;

/// A log, and its replica on another node.
type Flow = (LogId, ReplicaId);

/// Where an Append's records are. Each has its own queue, so a slow disk delays no cached records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Disk,
    Cache,
}

impl Source {
    pub fn of(storage: &mut Storage, log: LogId, span: Span) -> Source {
        match storage.read(log, Offset(span.from), Offset(span.to), 1) {
            Read::Hot { .. } => Source::Cache,
            _ => Source::Disk,
        }
    }
}

/// The memory that records for other nodes take, and its limit for each node.
pub(super) struct Window<'a> {
    pub peers: &'a Peers,
    pub reads: &'a FollowerReads,
    pub bytes_max: u64,
}

impl Window<'_> {
    fn is_open(&self, (node, source): (NodeId, Source)) -> bool {
        let reading = if source == Source::Disk { self.reads.bytes(node) } else { 0 };
        self.peers.unsent_record_bytes(node) + reading <= self.bytes_max
    }
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct SendQueue {
    /// None is empty.
    queues: BTreeMap<(NodeId, Source), VecDeque<Flow>>,
    /// The newest Append of each queued flow.
    messages: BTreeMap<Flow, Message>,
}

impl SendQueue {
    /// Queues an Append and returns true, unless it can be sent now.
    pub fn holds(
        &mut self,
        window: &Window<'_>,
        flow @ (_, to): Flow,
        message: Message,
        source: impl FnOnce() -> Source,
    ) -> bool {
        if self.queues.is_empty() && window.is_open((to.node, Source::Disk)) {
            return false;
        }
        if !self.messages.contains_key(&flow) {
            let key = (to.node, source());
            if window.is_open(key) && !self.queues.contains_key(&key) {
                return false;
            }
            self.queues.entry(key).or_default().push_back(flow);
        }
        self.messages.insert(flow, message);
        true
    }

    /// Takes an Append whose turn has come. It may be outdated.
    pub fn next(&mut self, window: &Window<'_>) -> Option<(Flow, Message, Source)> {
        let key = *self.queues.keys().find(|key| window.is_open(**key))?;
        let queue = self.queues.get_mut(&key).expect("just found");
        let flow = queue.pop_front().expect("none is empty");
        if queue.is_empty() {
            self.queues.remove(&key);
        }
        Some((flow, self.messages.remove(&flow).expect("it was queued"), key.1))
    }
}
