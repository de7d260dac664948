//! Repairs and balances the cluster.
//!
//! Every node [watches](watch) its peers. The controller also collects load [`reports`], stores
//! [`marks`] on nodes, moves metadata [`votes`], and plans in [rounds](round), whose
//! [`moves`] it begins as nodes have slots for them. Only marks and moves are stored. A new
//! controller collects reports, and plans again.

mod absence;
mod census;
mod explain;
mod marks;
mod moves;
mod reports;
mod round;
mod slots;
mod text;
mod votes;
mod watch;

pub(super) use slots::Urgency;

use super::membership::Reassignments;
use super::{Controller, Drafting};
use crate::base::Condition;
use crate::base::balance::Reason;
use crate::config::balance::BalanceConfig;
use crate::config::lookup::Lookup;
use crate::context::{Local, TurnContext};
use crate::metadata::{Metadata, NodeId, Partition};
use crate::peers::Peers;
use crate::peers::frame::LoadSlice;
use crate::replicas::Replicas;
use explain::Jobs;
use moves::Moves;
use reports::Reports;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono, Now, Offset};
use sordini_raft::consensus::ReplicaId;
use watch::Watch;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Balancer {
    watch: Watch,
    term: Term,
    /// The moves that this process has begun, and their bytes.
    moves_begun: BTreeMap<Reason, u64>,
    bytes_begun: u64,
}

/// What ends when this node stops being the controller.
#[derive(Clone, Debug, Default)]
struct Term {
    /// When it first acted.
    began: Option<Mono>,
    /// The keys, and the end of the proposed metadata that they are from.
    config: Option<(Offset, BalanceConfig)>,
    reports: Reports,
    moves: Moves,
    jobs: Jobs,
    /// When the next slices of the round and the jobs are due.
    slice_at: Option<Mono>,
}

/// What the balancer decides by.
#[derive(Clone, Copy)]
struct View<'a> {
    /// As proposed.
    metadata: &'a Metadata,
    replicas: &'a Replicas,
    local: &'a Local,
    peers: &'a Peers,
    balancer: &'a Balancer,
    reassignments: &'a Reassignments,
    config: BalanceConfig,
    now: Now,
}

impl View<'_> {
    /// The work of one slice, in the planner's units.
    fn budget(&self) -> isize {
        (8 * self.local.limits.scan_items_max.clamp(16, 1 << 20)) as isize
    }

    /// The time since a stored one. It counts in both directions, so that nothing waits for a clock
    /// that was once set far ahead.
    fn age_ms(&self, at_ms: i64) -> u64 {
        self.now.wall.0.abs_diff(at_ms)
    }

    fn leader(&self, log: LogId) -> Option<NodeId> {
        let leader = self.replicas.leader_of(log).map(|(node, _)| node);
        leader.filter(|node| self.balancer.watch.of(*node).is_up)
    }

    /// The node from which a partition can be copied.
    fn sender(&self, partition: &Partition) -> Option<NodeId> {
        self.leader(partition.log).or_else(|| {
            let node = self.metadata.sole_source(partition)?.node;
            // Without a replacement to copy to, a shrink needs the lost replica's vote.
            let is_stuck = self.metadata.lacks_replacement(partition);
            (self.balancer.watch.of(node).is_up && !is_stuck).then_some(node)
        })
    }

    /// The voter that a move waits for, if too few can store its replica set. Voters whose disks
    /// hang still respond, so the partition keeps its leader.
    fn awaited_voter(&self, partition: &Partition) -> Option<NodeId> {
        let (members, watch) = (&partition.members, &self.balancer.watch);
        // The survivor of two is copied without a quorum.
        if partition.target.is_empty()
            || self.leader(partition.log).is_none()
            || self.reassignments.is_settled(partition)
            || members.voters.len() == 2 && self.metadata.sole_source(partition).is_some()
        {
            return None;
        }
        let isr = self.replicas.leaders.isr(partition.log);
        let can_store = |node: NodeId| {
            let seen = watch.of(node);
            // A full disk takes a replica set, but not the records that must precede it.
            let stays_behind = seen.condition == Some(Condition::DiskFull)
                && isr.is_some_and(|isr| !isr.contains(&node));
            seen.is_up
                && !stays_behind
                && !self.balancer.term.reports.is_hung(node)
                // Its shutdown may hang without a report that shows why.
                && seen.condition != Some(Condition::Stopping)
                && !matches!(seen.condition, Some(Condition::Stalled | Condition::Lagging))
        };
        // In a joint configuration, a node may have both a lost voter and its successor.
        let counts = |id: ReplicaId| can_store(id.node) && !self.metadata.is_lost(members, id);
        if members.is_quorum(counts) {
            return None;
        }
        // One that is down has an obstacle or a mark of its own, and a lost one no remedy.
        let voters = members.voters.iter().chain(&members.incoming).filter(|id| !counts(**id));
        voters.map(|id| id.node).min_by_key(|node| (!watch.of(*node).is_up, can_store(*node)))
    }
}

impl Balancer {
    pub(super) fn resign(&mut self) {
        self.term = Term::default();
    }
}

impl Controller {
    fn view<'a>(
        &'a self,
        replicas: &'a Replicas,
        local: &'a Local,
        peers: &'a Peers,
        now: Now,
    ) -> View<'a> {
        let (metadata, balancer) = (&self.proposed, &self.balancer);
        let config = match balancer.term.config {
            Some((end, config)) if end == metadata.end() => config,
            _ => BalanceConfig::read(Lookup { metadata, config: &local.config }),
        };
        let reassignments = &self.reassignments;
        View { metadata, replicas, local, peers, balancer, reassignments, config, now }
    }

    /// Whether this node is the controller of a cluster that has a balancer.
    pub(crate) fn is_balancing(&self, replicas: &Replicas) -> bool {
        replicas.is_controller() && self.proposed.has_balancer()
    }

    /// Each tick of the cluster.
    pub(crate) fn balance_tick(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
    ) {
        let (Some(committed), now) = (replicas.load.config(), ctx.now) else { return };
        let Balancer { watch, term, .. } = &mut self.balancer;
        watch.observe(replicas, local, peers, &term.reports, &committed, now.mono);
        if !self.is_balancing(replicas) {
            return;
        }
        let config = self.view(replicas, local, peers, now).config;
        let Balancer { watch, term, .. } = &mut self.balancer;
        if term.began.is_none() {
            term.began = Some(now.mono);
            // Only the previous controller has seen who made progress.
            let balance = self.proposed.balance();
            for node in self.proposed.nodes().keys().filter(|node| !balance.is_lost(**node)) {
                watch.note_progress(*node);
            }
        }
        term.config = Some((self.proposed.end(), config));
        term.reports.review(watch, &config, now.mono);
        if !replicas.transfers.has(LogId::METADATA) {
            let verdicts = self.propose_marks(replicas, local, peers, drafting, ctx);
            self.propose_vote(replicas, local, peers, drafting, ctx);
            self.check_plan(replicas, local, peers, now, &verdicts);
            self.begin_moves(replicas, local, peers, drafting, ctx);
            if self.begin_round(replicas, local, peers, ctx, &verdicts) {
                self.begin_moves(replicas, local, peers, drafting, ctx);
            }
        }
        self.balancer.term.moves.request_offload(replicas, peers, now.mono);
        self.balancer.term.reports.poll(replicas, local, peers, &config, now.mono);
        if self.balancer.term.moves.is_planning() || self.balancer.term.jobs.has_any() {
            self.balancer.term.slice_at.get_or_insert(now.mono.after_ms(1));
        }
    }

    /// When the next slice of a plan is due.
    pub(crate) fn balance_deadline(&self) -> Option<Mono> {
        self.balancer.term.slice_at
    }

    /// Continues the plans that are being made, if a slice is due.
    pub(crate) fn continue_plans(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        ctx: &mut TurnContext<'_>,
    ) {
        if self.balancer.term.slice_at.take_if(|at| *at <= ctx.now.mono).is_none() {
            return;
        }
        // The round goes first, so that questions cannot hold up a repair. They follow at once,
        // since the next tick may begin another round.
        let has_more = match self.balancer.term.moves.is_planning() {
            true => {
                !self.advance_round(replicas, local, peers, ctx)
                    || self.balancer.term.jobs.has_any()
            }
            false => self.advance_jobs(replicas, local, peers, ctx.now),
        };
        self.balancer.term.slice_at = has_more.then(|| ctx.now.mono.after_ms(1));
    }

    /// A slice of a node's report has arrived.
    pub(crate) fn on_load(&mut self, now: Mono, from: NodeId, slice: LoadSlice) {
        let before = self.balancer.term.reports.stored_bytes(from);
        if self.balancer.term.reports.receive(now, from, slice) {
            if before.is_some() && self.balancer.term.reports.stored_bytes(from) > before {
                self.balancer.watch.note_progress(from);
            }
            self.resizing.on_report();
        }
    }
}
