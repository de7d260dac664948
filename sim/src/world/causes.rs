//! Records the causes that the simulator creates, and judges the errors that need one.

use super::World;
use super::store::{READS, Read};
use crate::check::CAUSED;
use crate::failure::Failure;
use crate::heap::{Nanos, SECOND};
use crate::load::{Asked, Outcome};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::fetch::FetchRequest;
use sordini_wire::message::share_fetch::ShareFetchRequest;

/// No disk of this size fills up in a run.
const AMPLE_BYTES: u64 = 1 << 30;

/// A node notices within this time, by its own clock, that it has space again, ms.
const SPACE_RETRY_MS: u64 = 6000;

/// Faults that cut links, and so disturb both ends.
const OF_LINKS: &[&str] = &["depose", "peer_link"];

/// After so long, a node has recovered from a fault.
const RECOVERY: Nanos = 3 * SECOND;

impl World {
    /// Before a turn: whether the node's disk is nearly full, or has refused a write.
    pub(super) fn note_space(&mut self, id: u32) {
        let node = &mut self.nodes[id as usize];
        let refusals = node.platter.counts.full + node.platter.counts.refused;
        let has_refused = std::mem::replace(&mut node.space_refusals, refusals) != refusals;
        if has_refused || node.platter.capacity < AMPLE_BYTES {
            node.short_of_space_at = Some(self.now);
        }
    }

    /// A fault affects a node until then.
    pub(super) fn disturb(&mut self, id: u32, fault: &str, until: Nanos) {
        for node in self.nodes.iter_mut().filter(|n| n.id == id || OF_LINKS.contains(&fault)) {
            node.disturbed_until = node.disturbed_until.max(Some(until));
        }
    }

    /// Whether no fault has recently affected any node that is running.
    pub(super) fn are_running_nodes_calm(&self) -> bool {
        let running = self.nodes.iter().filter(|node| node.up);
        running.filter_map(|node| node.disturbed_until).all(|until| until + RECOVERY < self.now)
    }

    /// Whether a fault has ever corrupted data, or failed a disk operation.
    pub(super) fn has_harmed_a_disk(&self) -> bool {
        self.nodes.iter().any(|node| {
            let (platter, counts) = (&node.platter, node.platter.counts);
            counts.faults + counts.bites > 0 || !platter.is_sound() || node.has_garbled_journal
        })
    }

    /// Whether replicas may be gone for good: with their disk, or their node's registration.
    pub(super) fn may_have_lost_replicas(&self) -> bool {
        let fleet = &self.ledger.fleet;
        self.ledger.causes.has_lost_disk || fleet.operator.is_some() || !fleet.leaving.is_empty()
    }

    /// Whether a request reads records, and a fault of the object store can have affected it.
    pub(super) fn is_delayed_by_store(&self, asked: &Asked) -> bool {
        let has_losses = self.store.unreadable(asked.at).next().is_some();
        READS.contains(&asked.key)
            && (self.was_store_troubled(asked.at) || self.was_store_slow(asked.at) || has_losses)
    }

    /// Whether the store can have taken longer than a fetch waits for it: by its own fault, because
    /// the node was stopped or its cache was full, or because a new leader lacked its claim.
    fn explains_empty_fetch(&self, asked: &Asked) -> bool {
        let is_short = |node: &super::Node| {
            let status = node.shard.node().tiering_status(node.clock.mono(self.now));
            status.cache_bytes > self.scenario.limits.remote_cache_bytes / 2
        };
        let is_unclaimed = |node: &super::Node| {
            let mut all = node.shard.node().partitions().values();
            all.any(|partition| partition.leads().is_some() && !partition.knows_log_start())
        };
        self.is_delayed_by_store(asked)
            || self.scenario.cluster && self.ledger.causes.failover_at + RECOVERY >= asked.at
            || self.nodes.iter().any(|node| {
                node.disturbed_until >= Some(asked.at) || is_short(node) || is_unclaimed(node)
            })
    }

    /// Whether a storage error in response to this request has a cause.
    fn explains_storage_error(&self, asked: &Asked, read: Option<&Read>) -> bool {
        let since = asked.at.saturating_sub(self.ledger.latest(SPACE_RETRY_MS));
        // Its next attempt waits behind the operations that a slow disk has begun.
        let is_full = self
            .nodes
            .iter()
            .any(|node| node.short_of_space_at.is_some_and(|at| at.max(node.slow_until) >= since));
        match asked.key {
            key if READS.contains(&key) && self.was_store_troubled(asked.at) => true,
            _ if read.is_some_and(|read| self.is_unreadable(asked, read)) => true,
            FetchRequest::API_KEY | ShareFetchRequest::API_KEY => self.has_harmed_a_disk(),
            _ => is_full || self.has_harmed_a_disk(),
        }
    }

    /// Counts an error that a workload has accepted, and fails if it needs a cause and has none.
    pub(super) fn judge_error(
        &mut self,
        client: u32,
        (asked, read): (&Asked, Option<&Read>),
        outcome: Outcome,
    ) -> Result<(), Failure> {
        self.note_outcome(client, asked, outcome);
        if std::mem::take(&mut self.ledger.causes.has_awaited_store) {
            let is_explained = self.explains_empty_fetch(asked);
            if !self.ledger.tolerates("a fetch that timed out on the object store", is_explained) {
                let what = format!("client {client}'s {asked:?} lacks records without a cause");
                return Err(Failure::new(CAUSED, what));
            }
        }
        let (Outcome::Unknown(code) | Outcome::Refused(code)) = outcome else { return Ok(()) };
        let (name, is_explained) = match ErrorCode(code) {
            ErrorCode::CORRUPT_MESSAGE => {
                let is_flipped = self.ledger.causes.flipped.contains(&(client, asked.correlation));
                ("CORRUPT_MESSAGE after a bit flip", is_flipped)
            }
            ErrorCode::KAFKA_STORAGE_ERROR => {
                let is_explained = self.explains_storage_error(asked, read);
                ("KAFKA_STORAGE_ERROR after a disk fault", is_explained)
            }
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION if outcome == Outcome::Unknown(code) => {
                ("an unknown topic while metadata lag", true)
            }
            // The check `advances` bounds how long these may go on after the faults.
            _ if code != 0 && outcome == Outcome::Unknown(code) => ("other retriable errors", true),
            _ => return Ok(()),
        };
        if self.ledger.tolerates(name, is_explained) {
            return Ok(());
        }
        let what = format!("client {client} got {} for {asked:?} without a cause", ErrorCode(code));
        Err(Failure::new(CAUSED, what))
    }
}
