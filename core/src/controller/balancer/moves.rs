//! Plans once in an interval or when a node changes, and begins the moves as slots become free.
//!
//! The rest of a plan is not stored. It is dropped once anything that it was based on has changed.

use super::marks::Verdicts;
use super::round::Round;
use super::text::cause;
use crate::base::balance::{Blocked, Goal, Obstacle, Reason};
use crate::config::balance::BalanceConfig;
use crate::context::{Local, TurnContext};
use crate::controller::{Controller, Drafting};
use crate::metadata::balance::MoveNote;
use crate::metadata::placement::goals::{Cause, Disk, Load, Momentum, Node, State, Step};
use crate::metadata::{NodeId, PartitionId};
use crate::peers::Peers;
use crate::replicas::Replicas;
use crate::seam::Fact;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Mono, Now};
use sordini_marks::Mark;
use std::collections::VecDeque;

/// The copies that a node sends at a time, and those that it receives.
const SLOTS: usize = 2;
/// A tick looks at so many planned moves, and begins at most so many.
const LOOKS_MAX: usize = 1000;
const BEGUN_MAX: usize = 50;
/// No move begins while so many metadata records are uncommitted.
const TAIL_MAX: usize = 1000;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Moves {
    /// What the round or the queue is based on, but for the figures of the disks.
    basis: Option<(BalanceConfig, Vec<Node>)>,
    /// The moves that the metadata had noted by then, and the balancer's own since.
    noted: u64,
    is_outdated: bool,
    round: Option<Round>,
    /// The poll that the last round followed, and when that round ended.
    polled_at: Option<Mono>,
    ended_at: Mono,
    pub momentum: Momentum,
    queue: VecDeque<(PartitionId, Step)>,
    /// The balancer's copies that are running.
    copies: BTreeSet<PartitionId>,
    /// What the last round found.
    loads: BTreeMap<NodeId, Load>,
    pub blocked: Vec<Blocked>,
    /// Its moves that the mode or a pause forbids.
    advised: usize,
    /// Since when nodes have been missing from an ISR, and when that last had lasted an interval.
    lagging: BTreeMap<NodeId, Mono>,
    lagged_at: BTreeMap<NodeId, Mono>,
    /// The obstacles that were logged.
    warned: BTreeSet<(Goal, Obstacle, Option<i32>)>,
}

impl Moves {
    pub fn is_planning(&self) -> bool {
        self.round.is_some()
    }

    pub fn load(&self, node: NodeId) -> Load {
        self.loads.get(&node).copied().unwrap_or_default()
    }

    pub fn planned(&self) -> usize {
        self.queue.len() + self.advised
    }

    pub fn lagged_at(&self, node: NodeId) -> Option<Mono> {
        self.lagged_at.get(&node).copied()
    }

    fn note_lagging(&mut self, nodes: &BTreeSet<NodeId>, interval_ms: u64, now: Mono) {
        self.lagging.retain(|node, _| nodes.contains(node));
        for node in nodes.iter().copied() {
            if now.ms_since(*self.lagging.entry(node).or_insert(now)) >= interval_ms {
                self.lagged_at.insert(node, now);
            }
        }
    }
}

/// Whether the controller carries out a step. Decommissions have their own planner.
fn is_permitted(config: &BalanceConfig, step: &Step) -> bool {
    match step.cause {
        _ if step.reason == Reason::Cancelled => true,
        _ if config.is_paused => false,
        Cause::Gone(_, State::Lost) => config.replaces(),
        _ => step.reason.goal().is_some_and(|goal| config.pursues(goal)),
    }
}

fn coverage(reason: Reason) -> Mark {
    match reason.goal() {
        None if reason == Reason::Cancelled => Mark::MoveCancelled,
        None | Some(Goal::Replication) => Mark::ReplicaReplaced,
        Some(Goal::Racks) => Mark::RackRestored,
        Some(Goal::DiskSpace) => Mark::DiskRelieved,
        Some(Goal::Leaders | Goal::LeaderLoad) => Mark::LeaderBalanced,
        Some(Goal::ReplicaLoad) => Mark::ReplicaBalanced,
    }
}

impl Controller {
    /// Drops the plan if a node or a key has changed, or someone else has moved a partition.
    pub(super) fn check_plan(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        now: Now,
        verdicts: &Verdicts,
    ) {
        let view = self.view(replicas, local, peers, now);
        let mut nodes = view.nodes(verdicts);
        nodes.iter_mut().for_each(|node| node.disk = node.disk.map(|_| Disk::default()));
        let (basis, noted) = (Some((view.config, nodes)), self.proposed.balance().moves_noted());
        let moves = &mut self.balancer.term.moves;
        if basis != moves.basis || noted != moves.noted {
            (moves.basis, moves.noted, moves.is_outdated, moves.round) = (basis, noted, true, None);
            moves.queue.clear();
        }
    }

    /// Begins a round if one is due. Returns whether it is complete already.
    pub(super) fn begin_round(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        ctx: &mut TurnContext<'_>,
        verdicts: &Verdicts,
    ) -> bool {
        let (view, now) = (self.view(replicas, local, peers, ctx.now), ctx.now.mono);
        let (reports, moves) = (&self.balancer.term.reports, &self.balancer.term.moves);
        // No move begins during a round, so there is a pause between two.
        let is_due = moves.polled_at != reports.polled_at
            && reports.is_answered(&view.config, now)
            && now.ms_since(moves.ended_at) >= view.config.interval_ms / 2;
        if moves.is_planning() || !(is_due || moves.is_outdated) || !reports.is_complete(now) {
            return false;
        }
        let round =
            Round::new(&view, view.nodes(verdicts), view.last_goal(), moves.momentum.clone());
        let polled_at = if is_due { reports.polled_at } else { moves.polled_at };
        let moves = &mut self.balancer.term.moves;
        (moves.round, moves.polled_at, moves.is_outdated) = (Some(round), polled_at, false);
        moves.queue.clear();
        self.advance_round(replicas, local, peers, ctx)
    }

    /// Does one slice of the round. Returns whether that was its last.
    pub(super) fn advance_round(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        ctx: &mut TurnContext<'_>,
    ) -> bool {
        let Some(mut round) = self.balancer.term.moves.round.take() else { return true };
        let view = self.view(replicas, local, peers, ctx.now);
        let Some(outcome) = round.advance(&view) else {
            self.balancer.term.moves.round = Some(round);
            return false;
        };
        let (config, blocked) = (view.config, view.blocked(&view.verdicts(), &round, &outcome));
        let moves = &mut self.balancer.term.moves;
        moves.note_lagging(&round.lagging, config.interval_ms, ctx.now.mono);
        moves.loads = round.nodes.iter().map(|node| node.id).zip(outcome.before).collect();
        (moves.copies, moves.ended_at, moves.advised) = (round.copies, ctx.now.mono, 0);
        for step in outcome.steps {
            match is_permitted(&config, &step) {
                true => moves.queue.push_back((round.places[step.partition], step)),
                false => moves.advised += 1,
            }
        }
        let acts = config.pursues(Goal::DiskSpace) && !config.is_paused;
        moves.momentum = if acts { outcome.momentum } else { Momentum::default() };
        let before = std::mem::take(&mut moves.warned);
        for one in blocked.iter().filter(|one| one.needs_operator()) {
            // A decommission has warnings of its own, but for a lack of space.
            let is_leaving = one.node.is_some_and(|node| self.proposed.is_leaving(NodeId(node)));
            let key = (one.goal, one.obstacle, one.node);
            if (one.obstacle == Obstacle::NoSpace || !is_leaving && config.pursues(one.goal))
                && moves.warned.insert(key)
                && !before.contains(&key)
            {
                let (goal, detail) = (one.goal.name(), &one.detail);
                let what = format!("the goal {goal} is blocked: {detail}");
                ctx.facts
                    .push(Fact::Warning(format!("{what}. See `sordini cluster balance explain`")));
            }
        }
        moves.blocked = blocked;
        true
    }

    /// Takes the planned moves that can begin now.
    fn next_moves(&mut self, replicas: &Replicas) -> Vec<(PartitionId, Step)> {
        let (metadata, Moves { queue, copies, .. }) =
            (&self.proposed, &mut self.balancer.term.moves);
        let leader = |log| replicas.leader_of(log).map(|(node, _)| node);
        // By node, what it sends and what it receives.
        let mut busy = BTreeMap::<NodeId, [usize; 2]>::new();
        copies.retain(|place| {
            let Some(partition) = metadata.partition_at(*place) else { return false };
            // One that has lost its quorum must hold up no other.
            if let Some(leader) =
                leader(partition.log).filter(|_| partition.added().next().is_some())
            {
                busy.entry(leader).or_default()[0] += 1;
                partition.added().for_each(|node| busy.entry(node).or_default()[1] += 1);
            }
            !partition.target.is_empty()
                && metadata.balance().reason(partition.log).goal().is_some()
        });
        let (mut chosen, mut waiting) = (Vec::new(), Vec::new());
        while chosen.len() < BEGUN_MAX && waiting.len() < LOOKS_MAX {
            let Some((place, step)) = queue.pop_front() else { break };
            let Some(partition) = metadata.partition_at(place) else { continue };
            let is_cancellation = step.reason == Reason::Cancelled;
            let is_current = partition.destination() == step.from
                && partition.target.is_empty() != (is_cancellation || step.is_redirect)
                && (!is_cancellation || partition.members.incoming.is_empty());
            let Some(leader) = leader(partition.log).filter(|_| is_current) else { continue };
            let added = || step.to.iter().filter(|node| !step.from.contains(node));
            if step.reason.goal().is_some() && added().next().is_some() {
                let is_free =
                    |node: &NodeId, way: usize| busy.get(node).is_none_or(|busy| busy[way] < SLOTS);
                // A redirected copy has its sender's slot already.
                if !(step.is_redirect || is_free(&leader, 0))
                    || !added().all(|node| is_free(node, 1))
                {
                    waiting.push((place, step));
                    continue;
                }
                busy.entry(leader).or_default()[0] += usize::from(!step.is_redirect);
                added().for_each(|node| busy.entry(*node).or_default()[1] += 1);
                copies.insert(place);
            }
            chosen.push((place, step));
        }
        waiting.into_iter().rev().for_each(|planned| queue.push_front(planned));
        chosen
    }

    /// Proposes them.
    pub(super) fn begin_moves(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
    ) {
        if self.balancer.term.moves.queue.is_empty() || replicas.metadata.tail().len() >= TAIL_MAX {
            return;
        }
        let chosen = self.next_moves(replicas);
        if chosen.is_empty() {
            return;
        }
        let (begun, _) = self.propose(replicas, local, peers, drafting, ctx, |admin| {
            let mut begun = Vec::new();
            for (place, Step { to, reason, bytes, is_charged, cause: why, .. }) in chosen {
                let note = MoveNote { reason, bytes, is_charged, detail: cause(reason, why) };
                // What finds no place comes with the next plan.
                if admin.has_room_for_move(&note) {
                    let target = if reason == Reason::Cancelled { Vec::new() } else { to };
                    admin.put_move(place, target, note);
                    begun.push((reason, bytes));
                }
            }
            begun
        });
        let balancer = &mut self.balancer;
        balancer.term.moves.noted = self.proposed.balance().moves_noted();
        for (reason, bytes) in begun {
            replicas.store.marks().mark(coverage(reason));
            *balancer.moves_begun.entry(reason).or_default() += 1;
            balancer.bytes_begun += bytes;
            balancer.term.moves.is_outdated |= reason == Reason::Cancelled;
        }
    }
}
