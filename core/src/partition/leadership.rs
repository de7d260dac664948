//! The state that a partition has only while it leads: created on election, dropped on step-down.

use super::Partition;
use super::isr::Isr;
use super::joined::Joined;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, Mono, Offset};
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_raft::consensus::ReplicaId;
use std::ops::Range;

/// One leadership of one log.
#[derive(Clone, Debug)]
pub struct Leadership {
    /// The log start offset that a tiered partition proposes for its manifest.
    pub(crate) wanted_start: Offset,
    /// The transactions with uploaded records that were open before its claim of the manifest: by
    /// producer, its epoch and their first offset.
    pub(crate) inherited: BTreeMap<i64, (i16, Offset)>,
    epoch: Epoch,
    /// Transactions that their coordinators have verified for this leader.
    pub joined: Joined,
    /// The followers that are in sync.
    pub isr: Isr,
    /// Rounds in which a quorum confirms this leader.
    pub rounds: Rounds,
    /// Open transactions that are checked with their coordinators, by producer id.
    pub inquiries: BTreeMap<i64, Inquiry>,
    /// Metadata log only: producer ids that go to a node once the log is committed to the offset.
    pub id_blocks: Vec<(NodeId, Offset, Range<i64>)>,
}

/// Confirmation rounds, of which at most one is in flight.
#[derive(Clone, Debug, Default)]
pub struct Rounds {
    /// The last completed round.
    pub done: u64,
    /// The last round that something waits for.
    pub wanted: u64,
    /// The nodes that have confirmed round `done + 1`.
    pub agreed: BTreeSet<NodeId>,
}

/// The check of one open transaction.
#[derive(Clone, Debug)]
pub struct Inquiry {
    /// Its first offset, which distinguishes it from the producer's other transactions.
    pub first: Offset,
    /// Correlates the responses.
    pub number: u64,
    /// When the coordinators are asked next.
    pub due: Mono,
    /// Partitions of `__transaction_state` that do not know the producer.
    pub denied: BTreeSet<i32>,
    /// Whether the operator was told that the outcome is unknown.
    pub is_reported: bool,
}

impl Partition {
    /// The current leadership, if this replica leads.
    pub fn leadership(&self) -> Option<&Leadership> {
        self.leadership.as_deref().filter(|led| Some(led.epoch) == self.leads())
    }

    /// See [`Partition::leadership`].
    pub fn leadership_mut(&mut self) -> Option<&mut Leadership> {
        let leads = self.leads();
        self.leadership.as_deref_mut().filter(|led| Some(led.epoch) == leads)
    }

    /// Creates or drops the leadership. Runs after every step of the replica.
    #[allow(clippy::nonminimal_bool, clippy::unnecessary_literal_unwrap)] // for the planted bug
    pub(super) fn update_leadership(&mut self) {
        let leads = self.leads();
        if self.leadership.as_ref().map(|led| led.epoch) == leads
            || mutant!(R03, false, leads.is_none())
        {
            return;
        }
        let joined = mutant!(R03, None, self.leadership.take().map(|led| led.joined));
        self.leadership = leads.map(|epoch| {
            Box::new(Leadership {
                wanted_start: Offset(0),
                inherited: BTreeMap::new(),
                epoch,
                joined: joined.unwrap_or_default(),
                isr: Isr::default(),
                rounds: Rounds::default(),
                inquiries: BTreeMap::new(),
                id_blocks: Vec::new(),
            })
        });
    }

    /// Whether this replica is the only voter, so that no other can be elected.
    pub fn is_sole_voter(&self) -> bool {
        let replica = &self.replicated.replica;
        replica.hard().configuration.is_quorum(|id| id == replica.me())
    }

    /// Whether a quorum has durably adopted this leader's epoch. Until then a replica with a longer
    /// log of an earlier epoch can be elected, and commit records that this leader never saw.
    pub fn is_epoch_adopted(&self) -> bool {
        let replica = &self.replicated.replica;
        replica.speaks()
            && replica.hard().configuration.is_quorum(|id| self.received_by(id).is_some())
    }

    /// The offset up to which a quorum has the leader's log, synced or not. With `min_isr`, at
    /// least `min.insync.replicas` voters have it too.
    pub fn received(&self, min_isr: bool) -> Offset {
        let replica = &self.replicated.replica;
        let members = &replica.hard().configuration;
        let durable = if min_isr { self.copied() } else { self.high_watermark() };
        // A reassignment carries only committed records over to the new voters.
        let is_stable = members.incoming.is_empty() && members.learners.is_empty();
        if !is_stable || replica.settled() != Some(members.version) {
            return durable;
        }
        let wanted = self.copies_wanted().filter(|_| min_isr);
        let wanted = wanted.unwrap_or(members.voters.len() / 2 + 1);
        let ends = members.voters.iter().filter_map(|id| self.received_by(*id));
        let is_wanted = |end: &Offset| ends.clone().filter(|other| other >= end).count() >= wanted;
        ends.clone().filter(is_wanted).fold(durable, Offset::max)
    }

    /// The log end of a replica that has adopted this epoch. Before that, `next` is only a guess.
    fn received_by(&self, id: ReplicaId) -> Option<Offset> {
        let replica = &self.replicated.replica;
        if id == replica.me() {
            return Some(self.end());
        }
        let follower = replica.followers().iter().find(|follower| follower.id == id)?;
        Some(Offset(follower.ack.held?.max(follower.next)))
    }
}
