//! Which replica should take over a leadership of this node, judged by health, links and progress.

use super::health::{Health, suits};
use super::partitions::Partitions;
use crate::limits::Limits;
use crate::partition::replica::TICK_MS;
use crate::peers::Peers;
use sordini_log::{LogId, Mono};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Follower, ReplicaId};

/// A preferred replica behind a slower link would slow down every commit.
const PREFERRED_ROUND_TRIP_TICKS: u16 = 4;
/// A node is chosen for its links after so many healthy ticks: it may be in a crash loop.
const STEADY_TICKS: u32 = 30;

/// Why a healthy node should not lead a log, the gravest last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Handicap {
    None,
    Demoted,
    /// It could neither upload records nor serve the offloaded ones.
    NoStore,
}

/// A read-only view of what the choice of a leader depends on.
#[derive(Clone, Copy)]
pub(crate) struct Successors<'a> {
    pub partitions: &'a Partitions,
    pub peers: &'a Peers,
    pub health: &'a Health,
}

impl<'a> Successors<'a> {
    pub(super) fn handicap(self, log: LogId, node: NodeId) -> Handicap {
        let demotions = &self.health.demotions;
        if demotions.lacks_store(node) && self.partitions.at(log).is_tiered() {
            Handicap::NoStore
        } else if demotions.has(node) {
            Handicap::Demoted
        } else {
            Handicap::None
        }
    }

    /// The same for a node that would take over. Its store gets no grace.
    fn handicap_as_successor(self, log: LogId, node: NodeId) -> Handicap {
        match self.health.demotions.may_lack_store(node) && self.partitions.at(log).is_tiered() {
            true => Handicap::NoStore,
            false => self.handicap(log, node),
        }
    }

    /// Whether this node has, for a while, lacked the links that it needs to lead a log.
    pub(super) fn lacks_links(self, log: LogId) -> bool {
        self.health.is_partially_connected()
            && (!self.reaches_quorum(self.peers.me(), log) || self.lacks_link_for_repair(log))
    }

    /// Whether a quorum needs records that are corrupt here, and a voter that may have them is
    /// behind a broken link. The linked followers can then neither catch up nor elect that voter.
    fn lacks_link_for_repair(self, log: LogId) -> bool {
        let replica = &self.partitions.at(log).replicated.replica;
        let Some(corrupt) = replica.log().faulty().last() else { return false };
        let members = &replica.hard().configuration;
        let is_cut = |id: ReplicaId| id != replica.me() && self.peers.is_missing_link(id.node);
        let has_passed = |id| {
            let follower = replica.followers().iter().find(|f| f.id == id && !is_cut(id));
            id == replica.me()
                || follower.is_some_and(|f| f.ack.held.unwrap_or(f.next) >= corrupt.to)
        };
        members.members().into_iter().any(|id| members.is_voter(id) && is_cut(id))
            && !members.is_quorum(has_passed)
    }

    fn reaches_quorum(self, from: NodeId, log: LogId) -> bool {
        let members = &self.partitions.at(log).replicated.replica.hard().configuration;
        // A follower that catches up fills its link, so the queue counts for the quorum only.
        let is_timely =
            |to| from == to || self.peers.predates_queries(from) || self.peers.carries(from, to);
        members.is_quorum(|id| self.peers.is_link_up(from, id.node) && is_timely(id.node))
    }

    /// How many members of a log a node is linked with. For the metadata log, new nodes count too:
    /// only a controller that reaches them can make them members.
    fn reach(self, from: NodeId, log: LogId) -> usize {
        let members = self.partitions.at(log).replicated.replica.hard().configuration.members();
        let members = members.iter().map(|id| id.node);
        let is_new = |node: &NodeId| log == LogId::METADATA && members.clone().all(|n| n != *node);
        let new = self.peers.nodes().filter(is_new);
        members.clone().chain(new).filter(|node| self.peers.is_link_up(from, *node)).count()
    }

    /// The followers of a log that could lead it well.
    pub(super) fn candidates(self, log: LogId) -> impl DoubleEndedIterator<Item = &'a Follower> {
        let replica = &self.partitions.at(log).replicated.replica;
        let followers = replica.followers().iter();
        followers
            .filter(move |f| self.is_eligible(log, f.id) && self.reaches_quorum(f.id.node, log))
    }

    /// Whether a replica stays a voter, and its node is fit to lead.
    fn is_eligible(self, log: LogId, id: ReplicaId) -> bool {
        let members = &self.partitions.at(log).replicated.replica.hard().configuration;
        let stays = if members.incoming.is_empty() { &members.voters } else { &members.incoming };
        stays.contains(&id)
            && self.peers.is_present(id)
            && self.peers.condition(id.node).is_some_and(|c| suits(c, log))
    }

    fn in_sync_since(self, log: LogId, id: ReplicaId) -> Option<Mono> {
        self.partitions
            .at(log)
            .leadership()?
            .isr
            .since(id)
            .filter(|_| self.peers.is_linked(id.node))
    }

    /// The replica that should take over a log which this node leads and should not, and whether
    /// there is no point in waiting for it to catch up.
    pub(super) fn successor(self, log: LogId) -> Option<(ReplicaId, bool)> {
        let replica = &self.partitions.get(&log)?.replicated.replica;
        if replica.standing().leader != Some(replica.me()) {
            return None;
        }
        let (condition, members) = (self.health.condition(), &replica.hard().configuration);
        let is_removed =
            !members.is_voter(replica.me()) && replica.settled() == Some(members.version);
        let must_go = is_removed || !suits(condition, log);
        let reach = self.health.is_partially_connected().then(|| self.reach(self.peers.me(), log));
        let rank = |f: &&Follower| {
            let place = members.voters.iter().position(|id| *id == f.id).unwrap_or(usize::MAX);
            let has_committed = f.ack.held >= Some(replica.high_watermark());
            let may_lead = std::cmp::Reverse(self.handicap_as_successor(log, f.id.node));
            (has_committed, self.reach(f.id.node, log), may_lead, std::cmp::Reverse(place))
        };
        let in_sync = self.candidates(log).filter(|f| self.in_sync_since(log, f.id).is_some());
        let is_better = |f: &&Follower| {
            let is_steady = self.peers.healthy_ticks(f.id.node) >= STEADY_TICKS;
            must_go
                || self.relieves(log, f.id.node)
                || is_steady && reach.is_some_and(|own| own < self.reach(f.id.node, log))
        };
        let graceful = in_sync.filter(is_better).max_by_key(rank);
        match graceful.filter(|_| !self.lacks_links(log)) {
            Some(follower) => Some((follower.id, false)),
            None => self.forced_successor(log).map(|id| (id, true)),
        }
    }

    /// Whether another node that is linked as well has less of a handicap than this one.
    fn relieves(self, log: LogId, to: NodeId) -> bool {
        self.handicap_as_successor(log, to) < self.handicap(log, self.peers.me())
            && self.reach(to, log) >= self.reach(self.peers.me(), log)
    }

    /// Where this leader cannot replicate: the follower that the others can elect without it.
    pub(super) fn forced_successor(self, log: LogId) -> Option<ReplicaId> {
        if !self.health.is_stalled() && !self.lacks_links(log) {
            return None;
        }
        let replica = &self.partitions.at(log).replicated.replica;
        let members = &replica.hard().configuration;
        let can_win = |follower: &&Follower| {
            members.is_quorum(|id| {
                let is_well = self.peers.condition(id.node).is_none_or(|c| !c.is_impaired());
                id.node != self.peers.me()
                    && is_well
                    && self.peers.is_link_up(follower.id.node, id.node)
            })
        };
        // This node may learn no metadata either, and a later replica set may not need it.
        let ahead = replica.followers().iter().filter(|follower| {
            follower.ack.version > members.version && self.is_eligible(log, follower.id)
        });
        // A follower that this leader could not verify has still said where its log ends.
        let able = self.candidates(log).filter(can_win).chain(ahead);
        let best = able.max_by_key(|f| (f.ack.held, f.next));
        best.map(|follower| follower.id)
    }

    /// The preferred replica of a partition that this node leads in its place.
    pub(super) fn preferred_replica(self, log: LogId) -> Option<ReplicaId> {
        let partition = self.partitions.get(&log).filter(|p| p.leads().is_some())?;
        let replica = &partition.replicated.replica;
        let first = replica.hard().configuration.voters.first().copied();
        first.filter(|id| *id != replica.me() && log != LogId::METADATA)
    }

    /// The preferred replica, once clients have had time to reconnect to it or an operator asks.
    pub(super) fn preferred_target(
        self,
        limits: &Limits,
        now: Mono,
        log: LogId,
        is_asked: bool,
    ) -> Option<ReplicaId> {
        let replica =
            self.preferred_replica(log).map(|_| &self.partitions.at(log).replicated.replica)?;
        let mut voters = replica.hard().configuration.voters.iter().copied();
        let id = voters
            .find(|id| self.handicap(log, id.node) == Handicap::None)
            .filter(|id| *id != replica.me())?;
        let wait_ms = if is_asked { 0 } else { limits.preferred_wait_ms };
        let is_ready = now.ms_since(self.in_sync_since(log, id)?) >= wait_ms / 5
            && u64::from(self.peers.healthy_ticks(id.node)) * TICK_MS >= wait_ms
            && self.handicap_as_successor(log, id.node) == Handicap::None
            && (is_asked || self.peers.round_trip(id.node) <= PREFERRED_ROUND_TRIP_TICKS)
            && self.candidates(log).any(|follower| follower.id == id)
            && self.reach(id.node, log) >= self.reach(self.peers.me(), log);
        is_ready.then_some(id)
    }

    /// An in-sync replica on one of these nodes that is linked as well as this leader.
    pub(super) fn equal_among(self, log: LogId, nodes: &[NodeId]) -> Option<ReplicaId> {
        let own = self.partitions.leads(log).then(|| self.reach(self.peers.me(), log))?;
        self.candidates(log).map(|follower| follower.id).find(|id| {
            nodes.contains(&id.node)
                && !self.health.demotions.has(id.node)
                && self.in_sync_since(log, *id).is_some()
                && self.reach(id.node, log) >= own
        })
    }

    /// Whether a member of a log that this node leads is alive and has all that is committed.
    pub(super) fn may_take_over(self, log: LogId, id: ReplicaId) -> bool {
        let replica = &self.partitions.at(log).replicated.replica;
        let follower = replica.followers().iter().find(|follower| follower.id == id);
        self.peers.is_present(id)
            && self.peers.condition(id.node).is_some_and(|condition| !condition.is_impaired())
            && follower.is_some_and(|f| f.ack.held >= Some(replica.high_watermark()))
    }
}
