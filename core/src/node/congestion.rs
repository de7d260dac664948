//! Replication under congestion: no duplicates behind a long queue, and no lost Append while the
//! follower's journal is full for a moment.
//!
//! A leader repeats an Append that is not acknowledged in time. On a slow link the repetitions would
//! take all bandwidth, and a follower that dropped one would idle until the next.

use super::{Node, TurnContext};
use crate::peers::frame::Lives;
use bytes::Bytes;
use sordini_log::{LogId, Room};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Message, ReplicaId, Span};
use std::collections::BTreeMap;

/// A connection for records is congested when its heartbeat takes more ticks than this.
const CONGESTED_TICKS: u16 = 8;
/// Appends that wait for room, each of up to 1 MiB.
const DEFERRED_MAX: usize = 8;

/// What this node remembers of congested links and of its own full journal.
#[derive(Clone, Debug, Default)]
pub(super) struct Congestion {
    /// The first offset of the last Append on a congested link, and the tick in which it left.
    queued: BTreeMap<(LogId, ReplicaId), (u64, u64)>,
    deferred: BTreeMap<LogId, ((NodeId, Lives), Message, Bytes)>,
}

impl Node {
    /// Whether the same records are still on their way to a follower. If not, they are from now on.
    pub(super) fn is_queued(&mut self, log: LogId, to: ReplicaId, span: Span) -> bool {
        let (delay, now) = (self.peers.records_delay(to.node), self.cluster.ticks);
        if delay <= CONGESTED_TICKS {
            return false;
        }
        let queued = &mut self.cluster.congestion.queued;
        let is_same = |(from, at): &(u64, u64)| *from == span.from && now - at < delay.into();
        if queued.get(&(log, to)).is_some_and(is_same) {
            return true;
        }
        queued.insert((log, to), (span.from, now));
        false
    }

    /// Keeps an Append until there is room for it, at most until the next tick.
    pub(super) fn defer(
        &mut self,
        from: (NodeId, Lives),
        log: LogId,
        message: Message,
        batches: Bytes,
    ) {
        let deferred = &mut self.cluster.congestion.deferred;
        if deferred.len() < DEFERRED_MAX {
            deferred.insert(log, (from, message, batches));
        }
    }

    /// End of a turn: takes the Appends for which there is room now.
    pub(super) fn take_deferred(&mut self, ctx: &mut TurnContext<'_>) {
        while !self.cluster.congestion.deferred.is_empty() && self.storage.room() == Room::Free {
            let first = self.cluster.congestion.deferred.pop_first();
            let (log, (from, message, batches)) = first.expect("it is not empty");
            self.replica_said(ctx, from, log, message, batches);
        }
    }

    pub(super) fn congestion_tick(&mut self) {
        let (peers, congestion) = (&self.peers, &mut self.cluster.congestion);
        congestion.queued.retain(|(_, to), _| peers.records_delay(to.node) > CONGESTED_TICKS);
        congestion.deferred.clear();
    }
}
