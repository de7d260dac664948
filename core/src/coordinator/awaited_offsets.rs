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

#[derive(Clone, Copy, Debug)]
struct Entry {
    producer_id: i64,
    /// `None` until AddOffsetsToTxn has its response.
    due: Option<Mono>,
}

/// The connections whose producer is about to send TxnOffsetCommit.
#[derive(Clone, Debug, Default)]
pub(crate) struct AwaitedOffsets {
    entries: BTreeMap<ConnId, Entry>,
    producers: BTreeMap<i64, ConnId>,
    timers: BTreeSet<(Mono, ConnId)>,
}

impl AwaitedOffsets {
    /// A connection's AddOffsetsToTxn was accepted.
    pub fn expect(&mut self, conn: ConnId, producer_id: i64) {
        self.forget(conn);
        self.arrived(producer_id);
        self.entries.insert(conn, Entry { producer_id, due: None });
        self.producers.insert(producer_id, conn);
    }

    /// A connection has got a response. The first one starts its timer.
    pub fn on_response(&mut self, now: Mono, conn: ConnId) {
        if let Some(Entry { due: due @ None, .. }) = self.entries.get_mut(&conn) {
            self.timers.insert((*due.insert(now.after_ms(OVERDUE_MS)), conn));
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
        let Some(Entry { producer_id, due }) = self.entries.remove(&conn) else { return };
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
        Some(conn)
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.timers.first().map(|(due, _)| *due)
    }

    pub fn invariants(&self) {
        let timed = self.entries.values().filter(|entry| entry.due.is_some()).count();
        assert_eq!((self.producers.len(), self.timers.len()), (self.entries.len(), timed));
    }
}
