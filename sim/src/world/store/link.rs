//! A narrow link between a node and the store. The transfers of one direction share it equally.

use super::{Flight, Leg};
use crate::heap::{MS, Nanos, SECOND};
use crate::world::{World, WorldEvent};
use sordini_btree::BTreeMap;
use sordini_core::seam::store::{StoreOk, StoreRequest};

/// The number of the event that moves all transfers on.
pub(super) const TICK: u64 = u64::MAX;
const TICK_NS: Nanos = 5 * MS;

/// What the narrow links of a run have carried in vain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkCounts {
    /// Transfers that timed out.
    pub timeouts: u64,
    /// What they had transferred by then.
    pub wasted_bytes: u64,
}

#[derive(Clone, Debug)]
struct Transfer {
    flight: Flight,
    /// Its latency after the link.
    delay: Nanos,
    bytes: u64,
    /// In billionths of a byte, so that no share is rounded to nothing.
    done: u64,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Link {
    /// By strike: the node, or none for all nodes, and bytes per second.
    pub rates: BTreeMap<u32, (Option<u32>, u64)>,
    /// See there.
    pub counts: LinkCounts,
    /// When a transfer was last on a narrow link.
    pub(super) busy_at: Option<Nanos>,
    transfers: Vec<Transfer>,
}

impl Link {
    /// The bytes per second of a node's link, if it is narrow.
    pub fn rate(&self, node: u32) -> Option<u64> {
        let own = self.rates.values().filter(|(whose, _)| whose.is_none_or(|id| id == node));
        own.map(|(_, rate)| *rate).min()
    }

    /// How long a node's narrow link needs for the downloads that are under way.
    pub(crate) fn backlog(&self, node: u32) -> Nanos {
        let own = self.transfers.iter().filter(|one| one.flight.lane() == (node, false));
        let left: u64 = own.map(|one| one.bytes * SECOND - one.done).sum();
        self.rate(node).map_or(0, |rate| left / rate)
    }
}

impl Flight {
    fn bytes(&self) -> u64 {
        match &self.leg {
            Leg::Request(StoreRequest::Put { body, .. }, _) => {
                body.iter().map(|part| part.len() as u64).sum()
            }
            Leg::Response(Ok(StoreOk::Bytes(bytes))) => bytes.len() as u64,
            _ => 0,
        }
    }

    fn lane(&self) -> (u32, bool) {
        (self.node, matches!(self.leg, Leg::Request(..)))
    }
}

impl World {
    /// Sends a request or a response, through its node's link if that is narrow.
    pub(super) fn transfer(&mut self, delay: Nanos, flight: Flight) {
        let (link, bytes) = (&mut self.store.link, flight.bytes());
        if bytes == 0 || link.rate(flight.node).is_none() {
            return self.fly(delay, flight);
        }
        if link.transfers.is_empty() {
            self.heap.push(self.now + TICK_NS, WorldEvent::Store { number: TICK });
        }
        link.busy_at = Some(self.now);
        link.transfers.push(Transfer { flight, delay, bytes, done: 0 });
    }

    pub(super) fn advance_transfers(&mut self) {
        let mut transfers = std::mem::take(&mut self.store.link.transfers);
        transfers.retain(|one| self.nodes[one.flight.node as usize].life == one.flight.life);
        let mut sharing = BTreeMap::<_, u64>::new();
        transfers.iter().for_each(|one| *sharing.entry(one.flight.lane()).or_default() += 1);
        self.store.link.busy_at = Some(self.now);
        for mut one in transfers {
            let Flight { node, sent, timeout_ms, .. } = one.flight;
            let rate = self.store.link.rate(node);
            let share = rate.map(|rate| rate * TICK_NS / sharing[&one.flight.lane()]);
            one.done = share.map_or(u64::MAX, |share| one.done + share);
            // The latency that is still to come may exceed the timeout too.
            let arrival = self.now + TICK_NS + 20 * self.scenario.pace.store;
            if arrival >= sent + self.ledger.soonest(timeout_ms) {
                self.note_store_trouble(timeout_ms);
            }
            if one.done / SECOND >= one.bytes {
                self.fly(one.delay, one.flight);
            } else if self.now >= sent + self.ledger.latest(timeout_ms) {
                self.store.link.counts.timeouts += 1;
                self.store.link.counts.wasted_bytes += one.done / SECOND;
            } else {
                self.store.link.transfers.push(one);
            }
        }
        if !self.store.link.transfers.is_empty() {
            self.heap.push(self.now + TICK_NS, WorldEvent::Store { number: TICK });
        }
    }
}
