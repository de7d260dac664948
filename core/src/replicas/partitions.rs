//! The partitions that have a replica on this node, and the indexes over them.
//!
//! Every component may read them. Only `replicas` gets mutable access to a partition.

mod invariants;

use super::events::Step;
use super::snapshots::incomplete_state;
use crate::base::DirectoryId;
use crate::base::scan::Keys;
use crate::context::{LeaderRead, TurnContext};
use crate::counts::Traffic;
use sordini_log::cross_check;

use crate::partition::Partition;
use crate::partition::leadership::Leadership;
use crate::peers::Peers;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Offset, Tracked};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Cause, Configuration, ReplicaId};
use std::ops::{Bound, Deref};

/// The partitions by log. Changes are tracked, so that a checkpoint encodes only those.
#[derive(Clone, Debug)]
pub(crate) struct Partitions {
    all: Tracked<Partition>,
    is_clustered: bool,
    /// Includes all logs with incomplete producer state.
    incomplete: BTreeSet<LogId>,
    /// Includes all logs of a cluster that this node leads and that have an open transaction.
    transactional: BTreeSet<LogId>,
    /// Kept so that the node's counters do not drop when a partition is removed.
    deleted_traffic: Traffic,
}

impl Deref for Partitions {
    type Target = BTreeMap<LogId, Partition>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl Keys<LogId> for Partitions {
    fn keys_from(&self, from: Bound<&LogId>, count: usize) -> Vec<LogId> {
        self.all.keys_from(from, count)
    }
}

impl Partitions {
    pub(super) fn new(is_clustered: bool) -> Partitions {
        Partitions {
            all: Tracked::default(),
            is_clustered,
            incomplete: BTreeSet::new(),
            transactional: BTreeSet::new(),
            deleted_traffic: Traffic::default(),
        }
    }

    /// Whether replicas can exist on other nodes.
    pub fn is_clustered(&self) -> bool {
        self.is_clustered
    }

    /// The partition of a log, if this node has a replica of it.
    #[inline]
    pub fn get(&self, log: &LogId) -> Option<&Partition> {
        self.all.get(log)
    }

    /// Whether this node has a replica of a log.
    #[inline]
    pub fn contains_key(&self, log: &LogId) -> bool {
        self.all.contains_key(log)
    }

    /// The partition of a log.
    ///
    /// # Panics
    /// If this node has no replica of it.
    pub fn at(&self, log: LogId) -> &Partition {
        self.get(&log).expect("every log of the metadata has a partition")
    }

    /// Lends a partition, and marks it for the next checkpoint.
    pub(super) fn get_mut(&mut self, log: &LogId) -> Option<&mut Partition> {
        self.all.get_mut(log)
    }

    /// The change tracking, for checkpoints and for changes that need none.
    pub(super) fn tracked(&mut self) -> &mut Tracked<Partition> {
        &mut self.all
    }

    /// A replica has followed its leader in this contact. No checkpoint records that.
    pub(crate) fn note_followed(&mut self, log: LogId, contact: u32) {
        if let Some(partition) = self.tracked().get_mut_unmarked(&log) {
            partition.followed_in = contact;
        }
    }

    /// The logs that have changed since the last checkpoint began.
    pub(super) fn dirty(&self) -> &BTreeSet<LogId> {
        self.all.dirty()
    }

    pub(super) fn insert(&mut self, log: LogId, partition: Partition) {
        self.all.insert(log, partition);
    }

    pub(super) fn remove(&mut self, log: LogId) {
        if let Some(removed) = self.all.remove(&log) {
            self.deleted_traffic.add(&removed.traffic);
        }
    }

    /// The traffic of partitions that were removed.
    pub fn deleted_traffic(&self) -> Traffic {
        self.deleted_traffic
    }

    /// Counts the bytes that are sent to a consumer.
    pub fn count_bytes_out(&mut self, log: LogId, bytes: u64) {
        if let Some(partition) = self.all.get_mut_unmarked(&log) {
            partition.traffic.bytes_out += bytes;
            partition.requests += 1;
        }
    }

    /// Whether this node leads a log, and has everything that earlier leaders committed.
    pub fn leads(&self, log: LogId) -> bool {
        self.get(&log).is_some_and(|partition| partition.leads().is_some())
    }

    /// Whether this node follows a known leader of a log, with complete producer state.
    pub fn follows(&self, log: LogId) -> bool {
        self.get(&log).is_some_and(|partition| {
            let replica = &partition.replicated.replica;
            partition.lacks().is_none()
                && replica.standing().leader.is_some_and(|leader| leader != replica.me())
        })
    }

    /// Whether this node's replica leads, or follows a leader.
    pub fn has_leader(&self, log: LogId) -> bool {
        self.get(&log).is_some_and(|p| p.replicated.replica.standing().leader.is_some())
    }

    /// The leader-only state of a log, if this node leads it.
    pub fn leadership_mut(&mut self, log: LogId) -> Option<&mut Leadership> {
        self.all.get_mut_unmarked(&log)?.leadership_mut()
    }

    /// The other voters and learners of a log.
    pub fn other_replicas(&self, log: LogId) -> Vec<ReplicaId> {
        let replica = &self.at(log).replicated.replica;
        let members = replica.hard().configuration.members().into_iter();
        members.filter(|id| id.node != replica.me().node).collect()
    }

    /// The id of this node's data directory.
    pub fn directory_id(&self) -> DirectoryId {
        DirectoryId(self.at(LogId::METADATA).replicated.replica.me().life)
    }

    /// The replica set of the metadata log.
    pub fn metadata_replicas(&self) -> &Configuration {
        &self.at(LogId::METADATA).replicated.replica.hard().configuration
    }

    /// The member of a replica set that is on the directory of this node, `me`.
    pub(super) fn own_replica(&self, me: NodeId, members: &Configuration) -> Option<ReplicaId> {
        let directory_id = self.directory_id();
        let is_own = |id: &ReplicaId| id.node == me && DirectoryId::of(*id) == directory_id;
        members.members().into_iter().rfind(is_own)
    }

    /// Whether `members` directly follow this node's replica set, and drop its replica uncleanly.
    pub(super) fn is_discarded(&self, log: LogId, members: &Configuration) -> bool {
        self.get(&log).is_some_and(|partition| {
            let replica = &partition.replicated.replica;
            let before = &replica.hard().configuration;
            before.version + 1 == members.version
                && members.is_unclean_after(before)
                && !members.members().contains(&replica.me())
        })
    }

    /// A follower of a log that this node leads, in this rack, with all records up to `end`.
    pub fn follower_in(
        &self,
        peers: &Peers,
        log: LogId,
        rack: &str,
        end: Offset,
    ) -> Option<NodeId> {
        let followers = self.at(log).replicated.replica.followers();
        let is_in_rack = |node: NodeId| {
            let hello = peers.hello(node).filter(|_| peers.is_alive(node));
            hello.is_some_and(|hello| hello.rack.as_deref() == Some(rack))
        };
        let in_rack = followers.iter().filter(|follower| is_in_rack(follower.id.node));
        let able = in_rack.filter(|follower| follower.ack.held >= Some(end.0));
        able.max_by_key(|follower| follower.ack.held).map(|follower| follower.id.node)
    }

    /// Notes that the current request reads the leader's state of a log, so that its response
    /// waits for a confirmation ([`super::read_index`]).
    pub fn note_read(&self, ctx: &mut TurnContext<'_>, log: LogId) {
        self.note_read_through(ctx, log, Offset(0));
    }

    /// Like `note_read`, where the log must also be committed up to `shown`.
    pub fn note_read_through(&self, ctx: &mut TurnContext<'_>, log: LogId, shown: Offset) {
        if let Some(partition) = self.get(&log)
            && partition.leads().is_some()
            && !partition.is_sole_voter()
        {
            ctx.request.reads.push(LeaderRead { log, end: partition.end(), shown });
        }
    }

    /// Indexes a log that may have an open transaction.
    pub(super) fn note_transactional(&mut self, log: LogId) {
        self.transactional.insert(log);
    }

    /// The open transactions in the logs that this node leads. Drops inquiries about any others.
    pub fn open_transactions(&mut self) -> Vec<(LogId, i64)> {
        let mut open = Vec::new();
        self.transactional.retain(|log| {
            let Some(partition) = self.all.get_mut_unmarked(log) else { return false };
            let ids: BTreeSet<i64> = partition.transactions.open().collect();
            let Some(led) = partition.leadership_mut() else { return false };
            led.inquiries.retain(|id, _| ids.contains(id));
            open.extend(ids.iter().map(|id| (*log, *id)));
            !ids.is_empty()
        });
        if cross_check::is_enabled() {
            let led = self.values().filter(|partition| partition.leadership().is_some());
            let counts = led.map(|partition| partition.transactions.open().count());
            assert_eq!(open.len(), counts.sum::<usize>());
        }
        open
    }

    /// Indexes a log whose producer state is incomplete.
    pub(super) fn note_incomplete(&mut self, log: LogId) {
        self.incomplete.insert(log);
    }

    /// The logs that this node leads with incomplete producer state.
    pub fn incomplete_logs(&mut self) -> Vec<LogId> {
        let is_incomplete = |partition: &Partition| partition.lacks().is_some();
        self.incomplete.retain(|log| self.all.get(log).is_some_and(is_incomplete));
        if cross_check::is_enabled() {
            let all = self.values().filter(|partition| is_incomplete(partition));
            assert_eq!(self.incomplete.len(), all.count());
        }
        let leads = |log: &LogId| self.at(*log).replicated.replica.knows_committed();
        self.incomplete.iter().copied().filter(leads).collect()
    }

    /// A sole voter has no successor, so it goes on with its incomplete state unless a learner with
    /// the lost records can become a voter. Returns whether it does.
    pub fn accept_incomplete(
        &mut self,
        peers: &Peers,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        is_serving: bool,
    ) -> bool {
        let Some(partition) = self.all.get_mut(&log) else { return false };
        let Some(lacks) = partition.lacks() else { return false };
        let mut learners = partition.replicated.replica.followers().iter();
        // A lost list of aborted transactions can only come from another replica's snapshot.
        let must_wait = partition.replicated.is_shared()
            && partition.transactions.aborted.has_lost()
            || learners.any(|f| peers.is_present(f.id) && f.ack.held >= Some(lacks.0));
        if must_wait || !partition.is_sole_voter() || !is_serving {
            return false;
        }
        partition.accept_incomplete();
        ctx.facts.push(incomplete_state(partition));
        true
    }

    /// A repair cannot finish. A new leader with corrupt records above its high watermark cannot
    /// begin its epoch, so it transfers leadership to the replica that supplied the first of them.
    pub fn yield_to_source(&self, log: LogId, to: ReplicaId) -> Option<Step> {
        let replica = &self.get(&log)?.replicated.replica;
        let is_blocked = replica.log().faulty().iter().any(|s| s.to > replica.high_watermark());
        let cause = Cause::Resign { to };
        (is_blocked && replica.hard().configuration.is_voter(to)).then_some(Step { log, cause })
    }
}
