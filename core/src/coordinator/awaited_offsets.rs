//! Finds librdkafka producers that hang between AddOffsetsToTxn and TxnOffsetCommit.
//!
//! librdkafka drops a broker that Metadata omits, and 2.16 drops all of them when it bootstraps
//! again, as it does once each has disconnected. A dropped broker stays in its cache of group
//! coordinators, so `send_offsets_to_transaction` waits for a connection that is never attempted
//! (confluentinc/librdkafka#5511). It looks the coordinator up again only when one of its other
//! connections opens or closes.
//!
//! A broker cannot prevent every drop, but the transaction coordinator sees the result: the group's
//! partition does not ask to be verified. It then closes the producer's connection. The transaction
//! goes on, so a false suspicion costs only a reconnect.

use crate::base::ConnId;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;

/// Longer than the client's 500 ms before a retry, and its second between two lookups.
const OVERDUE_MS: u64 = 1500;
/// How long a woken producer may need this node for its lookup.
const LOOKUP_MS: u64 = 300;
/// A link that keeps failing postpones a timer by no more than this.
const POSTPONED_MS_MAX: u64 = 5000;

#[derive(Clone, Copy, Debug)]
struct Entry {
    producer_id: i64,
    /// `None` until AddOffsetsToTxn has its response.
    due: Option<Mono>,
    postponed_ms: u64,
}

/// The connections whose producer is about to send TxnOffsetCommit.
#[derive(Clone, Debug, Default)]
pub(crate) struct AwaitedOffsets {
    entries: BTreeMap<ConnId, Entry>,
    producers: BTreeMap<i64, ConnId>,
    timers: BTreeSet<(Mono, ConnId)>,
    /// When the producer that was woken last has had the time for its lookup.
    lookups_end: Mono,
    /// When a shutdown stops waiting for producers.
    stop_at: Option<Mono>,
}

impl AwaitedOffsets {
    /// A connection's AddOffsetsToTxn was accepted.
    pub fn expect(&mut self, conn: ConnId, producer_id: i64) {
        self.forget(conn);
        self.arrived(producer_id);
        self.entries.insert(conn, Entry { producer_id, due: None, postponed_ms: 0 });
        self.producers.insert(producer_id, conn);
    }

    /// A connection has got a response. The first one starts its timer.
    pub fn on_response(&mut self, now: Mono, conn: ConnId) {
        if let Some(Entry { due: due @ None, .. }) = self.entries.get_mut(&conn) {
            self.timers.insert((*due.insert(now.after_ms(OVERDUE_MS)), conn));
        }
    }

    /// A peer has disconnected. If it has stopped, clients spend this second's lookup on that, and
    /// would not react to another closed connection.
    pub fn postpone(&mut self, now: Mono) {
        let later = now.after_ms(OVERDUE_MS);
        for &(due, conn) in std::mem::take(&mut self.timers).iter() {
            let entry = self.entries.get_mut(&conn).expect("it has a timer");
            entry.postponed_ms += later.ms_since(due);
            let due = if entry.postponed_ms <= POSTPONED_MS_MAX { later } else { due };
            self.timers.insert((*entry.due.insert(due), conn));
        }
    }

    /// A producer has reached its group's coordinator.
    pub fn arrived(&mut self, producer_id: i64) {
        if let Some(&conn) = self.producers.get(&producer_id) {
            self.forget(conn);
        }
    }

    /// A connection has closed, or its producer has gone on.
    pub fn forget(&mut self, conn: ConnId) {
        let Some(Entry { producer_id, due, .. }) = self.entries.remove(&conn) else { return };
        self.producers.remove(&producer_id);
        if let Some(due) = due {
            self.timers.remove(&(due, conn));
        }
    }

    /// Takes a connection whose time is up. Unless it is closed, its next response restarts that.
    pub fn next_overdue(&mut self, now: Mono) -> Option<ConnId> {
        self.deadline().filter(|due| *due <= now)?;
        let (_, conn) = self.timers.pop_first()?;
        self.entries.get_mut(&conn).expect("it has a timer").due = None;
        self.lookups_end = now.after_ms(LOOKUP_MS);
        Some(conn)
    }

    /// Whether a node that has transferred its leaderships may close its connections. A hung
    /// producer that loses all of them at once has no broker for its lookup, and does not retry.
    pub fn allows_stop(&mut self, now: Mono) -> bool {
        let stop_at = *self.stop_at.get_or_insert(now.after_ms(OVERDUE_MS + LOOKUP_MS));
        stop_at <= now || self.entries.is_empty() && self.lookups_end <= now
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.timers.first().map(|(due, _)| *due)
    }

    pub fn invariants(&self) {
        let timed = self.entries.values().filter(|entry| entry.due.is_some()).count();
        assert_eq!((self.producers.len(), self.timers.len()), (self.entries.len(), timed));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_disconnects_postpones_the_wake_up_but_not_for_ever() {
        let (mut awaited, at) = (AwaitedOffsets::default(), |ms| Mono(0).after_ms(ms));
        awaited.expect(ConnId(1), 7);
        awaited.on_response(at(0), ConnId(1));
        awaited.postpone(at(1000));
        assert_eq!(awaited.deadline(), Some(at(2500)));
        (2..7).for_each(|second| awaited.postpone(at(1000 * second)));
        assert_eq!(awaited.next_overdue(at(6499)), None);
        assert_eq!(awaited.next_overdue(at(6500)), Some(ConnId(1)));
        awaited.invariants();
    }

    #[test]
    fn a_shutdown_waits_for_the_lookup_of_a_hung_producer_but_not_for_ever() {
        let (mut awaited, conn, at) =
            (AwaitedOffsets::default(), ConnId(1), |ms| Mono(0).after_ms(ms));
        assert!(awaited.clone().allows_stop(at(0)));
        awaited.expect(conn, 7);
        awaited.on_response(at(0), conn);
        assert!(!awaited.allows_stop(at(1000)));
        assert_eq!(awaited.next_overdue(at(1500)), Some(conn));
        awaited.forget(conn);
        assert_eq!([1799, 1800].map(|ms| awaited.allows_stop(at(ms))), [false, true]);
        awaited.expect(conn, 7);
        assert_eq!([2799, 2800].map(|ms| awaited.allows_stop(at(ms))), [false, true]);
    }
}
