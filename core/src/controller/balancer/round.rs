//! One plan in the making: it describes the nodes and all partitions to the planner, and runs it,
//! in slices.

use super::View;
use super::marks::Verdicts;
use super::reports::Sizes;
use crate::base::balance::{Goal, Mark, Mode};
use crate::config::balance::{LEADER_RACKS, TOPIC_BALANCE};
use crate::config::remote::is_tiered;
use crate::config::topic::TopicConfig;
use crate::metadata::members::nodes::is_true;
use crate::metadata::placement::goals::{self, Momentum, Node, Outcome, Planner, Rules, State};
use crate::metadata::settings::elements;
use crate::metadata::{Metadata, NodeId, Partition, PartitionId, Resource, Topic};
use sordini_btree::BTreeSet;
use sordini_mutant::mutant;
use std::cell::OnceCell;
use std::sync::Arc;

/// What describing a topic or a partition costs, in the planner's units.
const COLLECT_WORK: isize = 8;
/// A report may take so long and still count for balancing, ms.
const REPORT_DELAY_MS: u64 = 500;

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct Round {
    pub nodes: Vec<Node>,
    pub sizes: Sizes,
    /// The partitions that the planner has, in its order.
    pub places: Vec<PartitionId>,
    /// The copies of the balancer that are running.
    pub copies: BTreeSet<PartitionId>,
    /// The moves that stand still, whoever began them.
    pub stalled: BTreeSet<PartitionId>,
    /// Healthy nodes that are missing from an ISR.
    pub lagging: BTreeSet<NodeId>,
    planner: Planner,
    /// The next partition to describe, by the name of its topic.
    next: Option<(Arc<str>, usize)>,
    /// Whether it answers a question, and whether that is about another cluster than this one.
    #[allow(dead_code)] // only a planted bug reads it
    is_explanation: bool,
    is_what_if: bool,
    /// Whether it is an operator's rebalance, which their earlier reassignments do not bind.
    evens_counts: bool,
}

/// What the partitions of a topic share.
struct TopicFacts {
    facts: goals::Partition,
    /// The bounds of their number of replicas.
    replicas_min: usize,
    replicas_max: usize,
    /// Resolved only for a topic that is tiered or written to.
    config: OnceCell<TopicConfig>,
}

/// Whether a topic has `balance=false`.
pub(super) fn is_excluded(metadata: &Metadata, topic: &Topic) -> bool {
    let settings = metadata.configs(&Resource::topic(&topic.name));
    settings.get(TOPIC_BALANCE).is_some_and(|value| !is_true(value))
}

/// The local size that retention keeps a partition at, with `rate` bytes a second. It deletes whole
/// segments, once in `check_ms`.
fn bytes_max(config: &TopicConfig, rate: u64, check_ms: u64) -> Option<u64> {
    let (bytes, ms) = match config.uploads() {
        true => (config.tiering.local_bytes, config.tiering.local_ms),
        false => (config.retention_bytes, config.retention_ms),
    };
    let written = |ms: u64| rate.saturating_mul(ms) / 1000;
    let kept = bytes.into_iter().chain(ms.map(written)).min().filter(|_| config.cleanup_delete)?;
    Some(kept.saturating_add(written(check_ms)).saturating_add(config.local_segment_bytes().into()))
}

impl View<'_> {
    /// The registered nodes, for the planner.
    pub(super) fn nodes(&self, verdicts: &Verdicts) -> Vec<Node> {
        let (config, now) = (&self.config, self.now.mono);
        let node = |(id, verdict): (&NodeId, &super::marks::Verdict)| {
            let (id, marks, seen) = (*id, &verdict.marks, self.balancer.watch.of(*id));
            let at_start = match id == self.local.me() {
                true => self.local.config.is_cordoned,
                false => self.peers.profile(id).is_some_and(|profile| profile.is_cordoned),
            };
            let is_well = seen.condition.is_some_and(|condition| !condition.is_impaired());
            let state = match marks.trouble {
                _ if self.metadata.is_leaving(id) => State::Leaving,
                _ if marks.is_lost => State::Lost,
                _ if !seen.is_up => State::Down,
                _ if marks.is_draining => State::Draining,
                // A new replica might have to wait there.
                _ if self.replicas.health.keeping_removed.contains(&id) => State::Closed,
                None if is_well && !self.metadata.is_cordoned(id, at_start) => State::Open,
                _ => State::Closed,
            };
            let takes_repairs = state == State::Open && self.metadata.awaits_directory(id);
            let is_steady = seen.is_healthy_for(now, config.cooldown_ms);
            Node {
                id,
                rack: verdict.rack.clone(),
                state: if takes_repairs { State::Closed } else { state },
                takes_repairs,
                is_up: seen.is_up,
                may_lead: seen.is_up
                    && marks.trouble.is_none()
                    && !self.metadata.is_demoted_by_hand(id),
                is_steady: mutant!(V03, is_steady, is_steady && !seen.has_been_down),
                is_unfit: marks.trouble.is_some()
                    || marks.is_lost
                    || verdict.down_ms >= Some(config.watch_ms()),
                disk: self.balancer.term.reports.disk(id),
                lacks_store: self.replicas.health.demotions.lacks_store(id),
                is_last_resort: is_well
                    && !self.metadata.is_cordoned(id, at_start)
                    && matches!(self.stored(id).trouble, None | Some(Mark::Flapping)),
                was_marked: marks.since_ms != 0
                    && (marks.relapses == 0
                        || seen.is_healthy_for(now, config.cooldown_ms << marks.relapses)),
                room: None,
            }
        };
        verdicts.iter().map(node).collect()
    }

    /// The last goal that the mode has planned. With `advise`, that is all of them.
    pub(super) fn last_goal(&self) -> Option<Goal> {
        match self.config.mode {
            Mode::Off => self.config.replaces().then_some(Goal::Replication),
            Mode::Repair => Some(Goal::Leaders),
            Mode::Advise | Mode::Full => Some(Goal::ReplicaLoad),
        }
    }

    /// Whether a node's load has been measured undisturbed for a cool-down. A marked one takes no
    /// part in balancing, so it may lag.
    fn is_calm(&self, node: &Node) -> bool {
        let (term, now, ms) = (&self.balancer.term, self.now.mono, self.config.cooldown_ms);
        // Rates of different times cannot be compared.
        let is_recent = |at| now.ms_since(at) <= 2 * self.config.interval_ms + REPORT_DELAY_MS;
        let report = term.reports.of(node.id).filter(|r| r.disk().is_some() && is_recent(r.at));
        node.state == State::Lost
            || node.is_up && node.is_unfit
            || node.is_steady
                && report.is_some_and(|report| report.node.uptime_ms >= ms)
                && term.moves.lagged_at(node.id).is_none_or(|at| now.ms_since(at) >= ms)
    }
}

impl Round {
    /// The controller's own plan.
    pub fn new(
        view: &View<'_>,
        nodes: Vec<Node>,
        last_goal: Option<Goal>,
        evens_counts: bool,
        momentum: Momentum,
    ) -> Round {
        let moves_leaders = view.local.config.rebalances_leaders;
        let rules = Rules { config: view.config, last_goal, moves_leaders, evens_counts, momentum };
        Round {
            planner: Planner::new(rules, nodes.clone()),
            nodes,
            sizes: view.balancer.term.reports.sizes(),
            places: Vec::new(),
            copies: BTreeSet::new(),
            stalled: BTreeSet::new(),
            lagging: BTreeSet::new(),
            next: Some((Arc::default(), 0)),
            is_explanation: false,
            is_what_if: false,
            evens_counts,
        }
    }

    /// Makes it an operator's. A what-if does not wait for the cluster to settle.
    pub fn explaining(self, is_what_if: bool) -> Round {
        Round { is_explanation: true, is_what_if, ..self }
    }

    /// How many of its steps are done, and how many there are.
    pub fn progress(&self) -> (u64, u64) {
        let (done, total) = self.planner.progress();
        (done as u64 + u64::from(self.next.is_none()), total as u64 + 1)
    }

    /// Does one slice of work. Returns the plan once it is complete.
    pub fn advance(&mut self, view: &View<'_>) -> Option<Outcome> {
        let mut budget = view.budget();
        if let Some((name, index)) = self.next.take() {
            self.next = self.collect(view, (&name, index), &mut budget);
            if self.next.is_some() {
                return None;
            }
            let restless = self.nodes.iter().filter(|node| !view.is_calm(node)).map(|node| node.id);
            let unsettled = restless.chain(self.lagging.iter().copied()).next();
            if let Some(node) = unsettled.filter(|_| !self.is_what_if) {
                self.planner.unsettle(node);
            }
        }
        self.planner.advance(&mut budget)
    }

    /// Describes partitions until the budget is used up. Returns where to go on.
    fn collect(
        &mut self,
        view: &View<'_>,
        from: (&str, usize),
        budget: &mut isize,
    ) -> Option<(Arc<str>, usize)> {
        let staying = self.nodes.iter().filter(|node| node.state != State::Leaving).count().max(1);
        for topic in view.metadata.topics_from(from.0) {
            let settings = view.metadata.configs(&Resource::topic(&topic.name));
            let racks = settings.get(LEADER_RACKS).map_or("", String::as_str);
            let facts = goals::Partition {
                topic: topic.partitions.first().map_or(0, |first| first.log.0 as usize),
                needs_store: is_tiered(settings),
                is_internal: topic.internal(),
                is_pinned: is_excluded(view.metadata, topic),
                leader_racks: self.planner.add_leader_racks(&Vec::from_iter(elements(racks))),
                ..goals::Partition::default()
            };
            let shared = TopicFacts {
                facts,
                // More replicas than nodes that stay would keep one on a leaving node for ever.
                replicas_min: view.metadata.wanted_replicas(topic).unwrap_or(0).min(staying),
                replicas_max: if topic.internal() { staying } else { usize::MAX },
                config: OnceCell::new(),
            };
            *budget -= COLLECT_WORK;
            for index in if *topic.name == *from.0 { from.1 } else { 0 }..topic.partitions.len() {
                if *budget <= 0 {
                    return Some((topic.name.clone(), index));
                }
                *budget -= COLLECT_WORK;
                self.add(view, topic, index, &shared);
            }
            *budget -= shared.config.get().map_or(0, |_| 4 * COLLECT_WORK);
        }
        None
    }

    fn add(&mut self, view: &View<'_>, topic: &Topic, index: usize, shared: &TopicFacts) {
        let (partition, config) = (&topic.partitions[index], &view.config);
        let (log, place) = (partition.log, (topic.id, index as i32));
        let leader = view.sender(partition);
        let measure = self.sizes.measure(view.metadata, partition, leader);
        let stored = view.metadata.balance().last_move(log);
        let last = mutant!(V08, stored, stored.filter(|_| !self.is_explanation));
        let is_within = |at: Option<i64>, ms| at.is_some_and(|at| view.age_ms(at) < ms);
        let was_copied = is_within(last.and_then(|last| last.copied_ms), config.window_ms);
        let is_pinned = is_within(last.and_then(|last| last.pinned_ms), config.window_ms);
        // A move that was cancelled in its last step is completed.
        let is_joint = partition.target.is_empty() && !partition.members.incoming.is_empty();
        let joint = is_joint.then(|| partition.destination());
        let replicas = joint.as_deref().unwrap_or(&partition.replicas);
        let count =
            if partition.target.is_empty() { replicas.len() } else { partition.target.len() };
        let (load, of_topic, rate) = (&measure.load, shared.facts, measure.growth_rate());
        let resolve = || TopicConfig::resolve(view.metadata, &view.local.config, &topic.name);
        let keys = (rate > 0 || of_topic.needs_store).then(|| shared.config.get_or_init(resolve));
        let isr = leader.and_then(|_| view.replicas.leaders.isr(log));
        let lags = |node: &NodeId| {
            isr.is_some_and(|isr| !isr.contains(node)) && view.balancer.watch.of(*node).is_up
        };
        // A report may be older than the end of its copy.
        let is_stalled = load.is_stalled
            && (!partition.members.learners.is_empty()
                || view.metadata.sole_source(partition).is_some());
        let facts = goals::Partition {
            wanted: Some(count.clamp(shared.replicas_min, shared.replicas_max)),
            bytes_max: keys.and_then(|k| bytes_max(k, rate, view.local.config.retention_check_ms)),
            can_offload: keys.is_some_and(TopicConfig::uploads),
            is_stranded: leader.is_none()
                && !view.metadata.is_changing(log)
                && !partition
                    .members
                    .is_quorum(|id| !view.metadata.is_lost(&partition.members, id)),
            lagging: replicas.iter().copied().find(lags),
            awaits: view.awaited_voter(partition),
            is_stalled,
            is_corrupt: is_stalled && load.is_corrupt,
            hung_leader: leader.filter(|node| view.balancer.watch.of(*node).is_hung),
            bytes: measure.is_known.then_some(load.bytes),
            leader_rate: load.rate_in + load.rate_out,
            request_rate: load.requests,
            // A copy may have removed the replica that had most of the long average.
            write_rate: if was_copied { measure.growth_rate() } else { load.write_rate },
            growth_rate: measure.growth_rate(),
            has_leader: leader.is_some(),
            is_in_sync: leader.is_some() && self.check_isr(view, partition),
            is_pinned: of_topic.is_pinned || is_pinned && !self.evens_counts,
            is_resting: is_within(last.map(|last| last.at_ms), config.cooldown_ms),
            was_copied,
            spent_bytes: last.filter(|_| was_copied).map_or(0, |last| last.spent_bytes),
            reason: stored.map(|last| last.reason).unwrap_or_default(),
            is_cancellable: partition.members.incoming.is_empty(),
            is_outrun: load.is_outrun,
            ..of_topic
        };
        if facts.reason.goal().is_some() && partition.added().next().is_some() {
            self.copies.insert(place);
        }
        if mutant!(Z01, facts.stands_still(), false) {
            self.stalled.insert(place);
        }
        if self.planner.add(facts, replicas, &partition.target, &measure.lacking) {
            self.places.push(place);
        }
    }

    /// Whether the replica set is at rest, and all replicas on healthy nodes are in the ISR.
    fn check_isr(&mut self, view: &View<'_>, partition: &Partition) -> bool {
        let Some(isr) = view.replicas.leaders.isr(partition.log) else { return false };
        if view.metadata.is_changing(partition.log) {
            return false;
        }
        let mut is_complete = true;
        for id in partition.replicas.iter().filter(|node| !isr.contains(node)) {
            let node = self.nodes.iter().find(|node| node.id == *id);
            let condition = view.balancer.watch.of(*id).condition;
            let is_well = condition.is_some_and(|condition| !condition.is_impaired());
            if is_well && node.is_some_and(|node| !node.is_unfit) {
                self.lagging.insert(*id);
                is_complete = false;
            }
        }
        is_complete
    }
}
