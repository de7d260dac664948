//! Replication under congestion: no duplicates behind a long queue, and no lost Append while the
//! follower's journal is full for a moment.
//!
//! A leader repeats an Append that is not acknowledged in time, and a replica its request for a
//! repair. On a slow link the repetitions would take all bandwidth, and a follower that dropped an
//! Append would idle until the next.

use super::events::Inbound;
use super::store::Store;
use crate::peers::Peers;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Room};
use sordini_raft::NodeId;
use sordini_raft::consensus::{ReplicaId, Span};

/// A connection for records is congested when its heartbeat takes more ticks than this.
const CONGESTED_TICKS: u16 = 8;
/// Appends that wait for room, each of up to 1 MiB, beside that of the metadata log.
const DEFERRED_MAX: usize = 8;
/// How many ticks they wait. A leader takes about as long to repeat one.
const DEFERRED_TICKS: u8 = 10;

/// What this node remembers of congested links and of its own full journal.
#[derive(Clone, Debug, Default)]
pub(crate) struct Congestion {
    /// The first offset of the last Append (false) or repair response (true) on a congested link,
    /// and the tick in which it left.
    queued: BTreeMap<(LogId, ReplicaId, bool), (u64, u64)>,
    /// Each with the ticks that it has waited.
    deferred: BTreeMap<LogId, (Inbound, u8)>,
}

impl Congestion {
    /// Whether the same records are still on their way to a follower. If not, they are from this
    /// tick, `now`, on.
    pub(super) fn is_queued(
        &mut self,
        peers: &Peers,
        now: u64,
        (log, to): (LogId, ReplicaId),
        (span, is_repair): (Span, bool),
    ) -> bool {
        let delay = peers.records_delay(to.node);
        if !is_congested(peers, to.node, is_repair) {
            return false;
        }
        let is_same = |(from, at): &(u64, u64)| *from == span.from && now - at < delay.into();
        if self.queued.get(&(log, to, is_repair)).is_some_and(is_same) {
            return true;
        }
        self.queued.insert((log, to, is_repair), (span.from, now));
        false
    }

    /// Keeps an Append until the journal has capacity.
    pub(super) fn defer(&mut self, inbound: Inbound) {
        let has_slot = inbound.log == LogId::METADATA || self.deferred.contains_key(&inbound.log);
        if has_slot || self.deferred.len() < DEFERRED_MAX {
            self.deferred.insert(inbound.log, (inbound, 0));
        }
    }

    /// Drops the Append of a lost leader, which its replica would follow again.
    pub(super) fn forget(&mut self, log: LogId) {
        self.deferred.remove(&log);
    }

    /// Forgets links that have recovered, and the Appends that have waited too long.
    pub fn tick(&mut self, peers: &Peers) {
        self.queued.retain(|(_, to, is_repair), _| is_congested(peers, to.node, *is_repair));
        self.deferred.retain(|_, (_, ticks)| {
            *ticks += 1;
            *ticks < DEFERRED_TICKS
        });
    }

    /// Takes a deferred Append, if the journal has capacity again.
    pub fn next_deferred(&mut self, store: &Store) -> Option<Inbound> {
        let first = self.deferred.first_entry()?;
        (store.storage.room() == Room::Free).then(|| first.remove().0)
    }
}

/// A repair is requested at every tick and its responses pass the send queue, so for them a full
/// socket buffer counts too.
fn is_congested(peers: &Peers, node: NodeId, is_repair: bool) -> bool {
    peers.records_delay(node) > CONGESTED_TICKS || is_repair && peers.unsent_record_bytes(node) > 0
}
