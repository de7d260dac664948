//! Plans once in an interval or when a node changes, and begins the moves as slots become free.
//!
//! The rest of a plan is not stored. It is dropped once anything that it was based on has changed.

mod invariants;

use super::Balancer;
use super::marks::Verdicts;
use super::round::{Round, is_excluded};
use super::slots::{End, Slots, Urgency};
use super::text::cause;
use crate::base::balance::{Blocked, Goal, Obstacle, Reason};
use crate::config::balance::BalanceConfig;
use crate::context::{Local, TurnContext};
use crate::controller::resizing::REPLAN_MS;
use crate::controller::{Controller, Drafting};
use crate::metadata::balance::MoveNote;
use crate::metadata::placement::goals::{Cause, Disk, Load, Momentum, Node, State, Step};
use crate::metadata::{NodeId, Partition, PartitionId};
use crate::peers::Peers;
use crate::peers::frame::{Frame, LoadMessage};
use crate::replicas::Replicas;
use crate::seam::Fact;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Mono, Now};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use std::collections::VecDeque;

/// A tick looks at so many planned moves, and begins at most so many. Required ones do not count:
/// they are stored at once, as they were previewed, and wait in the metadata.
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
    /// Whether a change of the metadata calls for a round before the next poll.
    is_wanted: bool,
    round: Option<Round>,
    /// The poll that the last round followed, and when that round ended.
    polled_at: Option<Mono>,
    ended_at: Mono,
    pub momentum: Momentum,
    queue: VecDeque<(PartitionId, Step)>,
    /// The balancer's copies that are running.
    copies: BTreeSet<PartitionId>,
    /// The nodes that should offload segments, until that is sent, and the poll that it last was.
    offload: Vec<NodeId>,
    offloaded_for: Option<Mono>,
    /// What the last round found.
    stalled: BTreeSet<PartitionId>,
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

    /// Asks all leaders to make room, at most once for each poll, which shows the effect.
    pub fn request_offload(&mut self, replicas: &mut Replicas, peers: &mut Peers, now: Mono) {
        let nodes = std::mem::take(&mut self.offload);
        if nodes.is_empty() || mutant!(Z05, self.offloaded_for == self.polled_at, true) {
            return;
        }
        self.offloaded_for = self.polled_at;
        for peer in Vec::from_iter(peers.nodes().filter(|peer| peers.is_reachable(*peer))) {
            peers.route(peer, Frame::Load(LoadMessage::Offload(nodes.clone())));
        }
        replicas.load.on_offload(nodes, now);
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

impl Balancer {
    /// The metadata have changed. `is_resizing`: a node is leaving, or a topic lacks replicas.
    pub(in crate::controller) fn on_change(&mut self, is_resizing: bool) {
        let moves = &mut self.term.moves;
        let may_be_over = |one: &Blocked| {
            use Obstacle::{Corrupt, NoLeader, NoQuorum, Stalled};
            matches!(one.obstacle, NoLeader | NoQuorum | Stalled | Corrupt)
        };
        moves.is_wanted |= is_resizing || moves.blocked.iter().any(may_be_over);
    }

    pub(in crate::controller) fn is_stalled(&self, place: PartitionId) -> bool {
        self.term.moves.stalled.contains(&place)
    }

    /// Its own copies that are queued or running.
    pub(in crate::controller) fn copies(&self) -> &BTreeSet<PartitionId> {
        &self.term.moves.copies
    }
}

/// Whether the controller carries out a step.
fn is_permitted(config: &BalanceConfig, step: &Step) -> bool {
    match step.cause {
        _ if step.reason == Reason::Cancelled || step.is_required() => true,
        Cause::Stalled(_) if step.reason.goal().is_none() => true,
        _ if config.is_paused => false,
        Cause::Gone(_, State::Lost) => config.replaces(),
        Cause::Stalled(_) if step.reason == Reason::LostNode => config.replaces(),
        Cause::Refill(_) => config.pursues(Goal::Replication),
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
        // A new plan would replace the one that is being carried out.
        let is_wanted = moves.is_wanted
            && (moves.queue.is_empty() || now.ms_since(moves.ended_at) >= REPLAN_MS);
        if moves.is_planning()
            || !(is_due || is_wanted || moves.is_outdated)
            || !reports.is_complete(now)
        {
            return false;
        }
        let round = Round::new(
            &view,
            view.nodes(verdicts),
            view.last_goal(),
            false,
            moves.momentum.clone(),
        );
        let polled_at = if is_due { reports.polled_at } else { moves.polled_at };
        let moves = &mut self.balancer.term.moves;
        (moves.round, moves.polled_at, moves.is_outdated) = (Some(round), polled_at, false);
        moves.is_wanted = false;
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
        let offload = outcome.offload.iter().copied().filter(|_| view.can_offload()).collect();
        let moves = &mut self.balancer.term.moves;
        (moves.offload, moves.stalled) = (offload, round.stalled);
        moves.note_lagging(&round.lagging, config.interval_ms, ctx.now.mono);
        moves.loads = round.nodes.iter().map(|node| node.id).zip(outcome.before).collect();
        (moves.copies, moves.ended_at, moves.advised) = (round.copies, ctx.now.mono, 0);
        for step in outcome.steps {
            match is_permitted(&config, &step) {
                true => moves.queue.push_back((round.places[step.partition], step)),
                false => moves.advised += 1,
            }
        }
        // They need no slot, and must not wait behind those that do.
        moves.queue.make_contiguous().sort_by_key(|(_, step)| step.reason.goal().is_some());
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
        let (metadata, Moves { basis, queue, copies, stalled, .. }) =
            (&self.proposed, &mut self.balancer.term.moves);
        let watch = &self.balancer.watch;
        let leader = |partition: &Partition| {
            let leader = replicas.leader_of(partition.log).map(|(node, _)| node);
            let leader = leader.filter(|node| watch.of(*node).is_up);
            leader.or_else(|| Some(metadata.sole_source(partition)?.node))
        };
        let mut slots = Slots::new(basis.as_ref().map_or(0, |(config, _)| config.copy_rate));
        copies.retain(|place| {
            let Some(partition) = metadata.partition_at(*place) else { return false };
            let last = metadata.balance().last_move(partition.log).copied().unwrap_or_default();
            // One that has lost its quorum or stands still must hold up no other.
            let advances = partition.added().next().is_some() && !stalled.contains(place);
            if let Some(leader) = leader(partition).filter(|_| advances) {
                let ends = partition.added().map(End::Receiver).chain([End::Sender(leader)]);
                slots.take(&Vec::from_iter(ends), Urgency::of(last.reason.goal()), last.bytes);
            }
            !partition.target.is_empty() && last.reason.goal().is_some()
        });
        let (mut chosen, mut waiting, mut begun) = (Vec::new(), Vec::new(), 0);
        while begun < BEGUN_MAX && chosen.len() + waiting.len() < LOOKS_MAX {
            let Some((place, step)) = queue.pop_front() else { break };
            let Some(partition) = metadata.partition_at(place) else { continue };
            let (is_cancellation, leader) = (step.reason == Reason::Cancelled, leader(partition));
            let factor = || metadata.wanted_replicas(metadata.topic_by_id(place.0)?);
            let is_current = partition.destination() == step.from
                && partition.target.is_empty() != (is_cancellation || step.is_redirect)
                && (!is_cancellation || partition.members.incoming.is_empty())
                && match step.cause {
                    Cause::Resized => factor() >= Some(step.to.len()),
                    _ => leader.is_some(),
                };
            // The topic may have been pinned since the plan.
            let is_optional = step.reason.goal().is_some() && step.reason != Reason::LostNode;
            let is_pinned =
                || metadata.topic_by_id(place.0).is_some_and(|t| is_excluded(metadata, t));
            if !is_current || is_optional && !step.is_redirect && is_pinned() {
                continue;
            }
            let added = step.to.iter().copied().filter(|node| !step.from.contains(node));
            let mut ends: Vec<End> = added.map(End::Receiver).collect();
            if step.reason.goal().is_some() && !ends.is_empty() {
                // A redirected copy has its sender's slots already.
                ends.extend(leader.filter(|_| !step.is_redirect).map(End::Sender));
                if !slots.try_take(&ends, Urgency::of(step.reason.goal()), step.bytes) {
                    waiting.push((place, step));
                    continue;
                }
                copies.insert(place);
                stalled.remove(&place);
            }
            begun += usize::from(!step.is_required());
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
                    let is_own = !matches!(why, Cause::Gone(_, State::Leaving) | Cause::Resized);
                    begun.extend(is_own.then_some((reason, bytes)));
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
