//! The planner of the balancer, decommissions and rebalances: a pure function from nodes and
//! partitions to moves, in integers and in slices of bounded work.
//!
//! It takes the [goals](Goal) in order, and judges the layout after all running and planned moves.
//! Each move has a reason, and each unmet goal an obstacle. A partition moves once in a plan.

mod counts;
mod layout;
mod leader_counts;
mod levelling;
mod refill;
mod repair;
mod replication;
#[cfg(test)]
mod tests;

pub use layout::{Disk, Load};

use crate::base::balance::{Goal, Obstacle, Reason};
use crate::config::balance::BalanceConfig;
use crate::metadata::NodeId;
use counts::Counts;
use layout::Layout;
use leader_counts::LeaderCounts;
use levelling::{Dimension, Levelling};
use repair::Shedding;
use sordini_btree::{BTreeMap, BTreeSet};

/// What a plan may do with a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// It may gain and lose replicas.
    #[default]
    Open,
    /// It gains none: it is cordoned, impaired or marked.
    Closed,
    /// It is expected back, and is left alone.
    Down,
    /// Its replicas move, unless they are pinned.
    Draining,
    /// It is being decommissioned.
    Leaving,
    /// Its replicas are replaced.
    Lost,
}

/// A node of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Node {
    pub id: NodeId,
    pub rack: Option<String>,
    pub state: State,
    pub is_up: bool,
    /// Whether it is up, and not demoted.
    pub may_lead: bool,
    /// Whether it has been healthy for a cool-down.
    pub is_steady: bool,
    /// Whether copies to it are given up: it is marked, or has been down for a while.
    pub is_unfit: bool,
    /// Whether it is closed only because its previous data directory is still needed. It may then
    /// take a lost node's place beside other replicas.
    pub takes_repairs: bool,
    /// Whether it is closed, but may take what a decommission or a replication factor requires if
    /// no open node can.
    pub is_last_resort: bool,
    /// Whether it cannot use the object store.
    pub lacks_store: bool,
    /// Whether it was lost or in trouble, so that repairs may have emptied it. After a relapse, not
    /// before it has been healthy for longer.
    pub was_marked: bool,
    /// None without a current report.
    pub disk: Option<Disk>,
    /// In place of a disk: the bytes up to the ordinary limit, and up to that for repairs.
    pub room: Option<[i128; 2]>,
}

/// What is known of a partition, apart from its nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Partition {
    /// Equal for the partitions of one topic.
    pub topic: usize,
    /// How many replicas it should have; by default as many as it has.
    pub wanted: Option<usize>,
    /// The local bytes of a replica; none until its leader has reported.
    pub bytes: Option<u64>,
    /// Bytes per second that its leader takes and gives.
    pub leader_rate: u64,
    /// Requests per 1,000 seconds.
    pub request_rate: u64,
    /// Bytes per second that each replica writes, in the long average.
    pub write_rate: u64,
    /// The same if it is higher now.
    pub growth_rate: u64,
    /// The size at which retention stops that growth.
    pub bytes_max: Option<u64>,
    /// Whether its leader needs the object store.
    pub needs_store: bool,
    /// Whether its segments can leave the disks once they are uploaded.
    pub can_offload: bool,
    pub has_leader: bool,
    /// Whether a majority of its replicas was lost with their disks.
    pub is_stranded: bool,
    /// A running node whose replica is not in the ISR.
    pub lagging: Option<NodeId>,
    /// Whether all replicas on healthy nodes are in the ISR.
    pub is_in_sync: bool,
    pub is_internal: bool,
    /// By its topic, or by an operator's reassignment.
    pub is_pinned: bool,
    /// Whether it has moved within the cool-down.
    pub is_resting: bool,
    /// Whether it was copied within the window, and what that took of the budget.
    pub was_copied: bool,
    pub spent_bytes: u64,
    /// The reason of its reassignment, if it has a target.
    pub reason: Reason,
    /// Whether that can still be withdrawn.
    pub is_cancellable: bool,
    /// Whether producers outrun its copy.
    pub is_outrun: bool,
    /// Whether its copy or rebuild stands still, and whether corrupt records are the cause.
    pub is_stalled: bool,
    pub is_corrupt: bool,
    /// Its leader, if that node's disk or workers hang.
    pub hung_leader: Option<NodeId>,
    /// A voter that stores nothing, if its reassignment lacks a quorum without it.
    pub awaits: Option<NodeId>,
    /// From [`Planner::add_leader_racks`]; 0 for any rack.
    pub leader_racks: usize,
}

impl Partition {
    /// Whether its copy or reassignment cannot be expected to end.
    pub fn stands_still(&self) -> bool {
        self.is_stalled || self.awaits.is_some()
    }
}

/// What one plan passes on to the next: a goal that has started goes on to its lower threshold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Momentum {
    shedding: BTreeSet<NodeId>,
    refilling: BTreeSet<NodeId>,
    levelling: [bool; Dimension::ALL.len()],
}

/// What a plan may do.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Rules {
    pub config: BalanceConfig,
    /// The last goal to plan. Cancellations and [required](Step::is_required) moves need none.
    pub last_goal: Option<Goal>,
    /// Whether leaderships follow the order of the replicas.
    pub moves_leaders: bool,
    /// Whether to even out the counts of replicas and preferred leaders, without any cool-down.
    pub evens_counts: bool,
    pub momentum: Momentum,
}

/// A planned reassignment.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Step {
    /// The index of the partition among those that were added.
    pub partition: usize,
    /// Where it is, or was going, and where it is to go.
    pub from: Vec<NodeId>,
    pub to: Vec<NodeId>,
    pub reason: Reason,
    /// The size of the partition, if it is copied.
    pub bytes: u64,
    /// Whether that counts against the budget.
    pub is_charged: bool,
    /// Whether it changes a running reassignment, and keeps its reason.
    pub is_redirect: bool,
    pub cause: Cause,
}

impl Step {
    /// Whether a decommission or a replication factor calls for it, whatever the mode.
    pub fn is_required(&self) -> bool {
        matches!(self.cause, Cause::Gone(_, State::Leaving) | Cause::Resized)
    }
}

/// The facts behind a [`Step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// A replica was on a node in this state.
    Gone(NodeId, State),
    /// This node shared its rack with another replica.
    SharedRack(NodeId),
    /// This node's disk is so many percent full, before and after.
    Full(NodeId, u64, u64),
    /// This leader was outside the topic's racks.
    WrongRack(NodeId),
    /// The source and the target have so many percent of their shares.
    Uneven((NodeId, u64), (NodeId, u64)),
    /// The target of a copy has too little space.
    TargetFull(NodeId),
    /// It is marked or down.
    TargetUnfit(NodeId),
    /// The node that was being replaced is back.
    Returned(NodeId),
    /// It did not have the wanted number of replicas.
    Resized,
    /// The copy to this node stands still.
    Stalled(NodeId),
    /// This node is healthy again, after repairs have taken its replicas.
    Refill(NodeId),
    /// The counts of replicas or preferred leaders were uneven.
    Counts,
}

/// A goal, what keeps it from being met, and the node that it is about.
pub type Unmet = (Goal, Obstacle, Option<NodeId>);

/// A complete plan.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Outcome {
    /// The most urgent first.
    pub steps: Vec<Step>,
    /// With the first partition that is affected, and how many are.
    pub blocked: BTreeMap<Unmet, (Option<usize>, u64)>,
    pub momentum: Momentum,
    /// The nodes on which offloading uploaded segments would lift a lack of space.
    pub offload: BTreeSet<NodeId>,
    /// The nodes' loads in their order, before and after the steps.
    pub before: Vec<Load>,
    pub after: Vec<Load>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Cancel,
    Replace,
    Racks,
    /// Partitions that are far larger than the excess move only if the others do not suffice.
    Shed {
        is_last_resort: bool,
    },
    LeaderRacks,
    Refill,
    ReplicaCounts,
    LeaderCounts,
    Level(Dimension),
    Report,
}

const STAGES: [Stage; 15] = [
    Stage::Cancel,
    Stage::Replace,
    Stage::Racks,
    Stage::Shed { is_last_resort: false },
    Stage::Shed { is_last_resort: true },
    Stage::LeaderRacks,
    Stage::Refill,
    Stage::ReplicaCounts,
    Stage::LeaderCounts,
    Stage::Level(Dimension::LeaderBytes),
    Stage::Level(Dimension::Requests),
    Stage::Level(Dimension::Stored),
    Stage::Level(Dimension::Writes),
    Stage::Level(Dimension::Replicas),
    Stage::Report,
];

/// A stage sorts its partitions into so many ranks, and visits the highest first.
const RANKS: usize = u64::BITS as usize + 1;

/// A plan in the making: first all partitions are added, then it advances until it is complete.
#[derive(Clone, Debug)]
pub struct Planner {
    rules: Rules,
    layout: Layout,
    /// A node that keeps load from being balanced.
    unsettled: Option<NodeId>,
    /// The number of stages that have begun.
    begun: usize,
    /// The next partition that the current stage ranks.
    cursor: usize,
    ranks: Vec<Vec<u32>>,
    shedding: Shedding,
    levelling: Levelling,
    counts: Counts,
    leader_counts: LeaderCounts,
    /// The nodes that are refilled.
    refilling: Vec<usize>,
    /// Whether any partition has the wrong number of replicas, and whether any is out of sync.
    has_resized: bool,
    has_degraded: bool,
    /// The work of the current visit beyond one unit.
    work: usize,
    outcome: Outcome,
}

impl Planner {
    /// `nodes` are sorted by their IDs.
    pub fn new(rules: Rules, nodes: Vec<Node>) -> Planner {
        Planner {
            layout: Layout::new(rules.config, nodes),
            rules,
            unsettled: None,
            begun: 0,
            cursor: 0,
            ranks: Vec::new(),
            shedding: Shedding::default(),
            levelling: Levelling::default(),
            counts: Counts::default(),
            leader_counts: LeaderCounts::default(),
            refilling: Vec::new(),
            has_resized: false,
            has_degraded: false,
            work: 0,
            outcome: Outcome::default(),
        }
    }

    /// The value of [`Partition::leader_racks`] for a topic that prefers these racks.
    pub fn add_leader_racks(&mut self, racks: &[&str]) -> usize {
        self.layout.add_leader_racks(racks)
    }

    /// Adds a partition. `target` is empty unless it is being reassigned. `lacking` has the bytes
    /// that nodes have yet to receive, as of their reports. False if one of its nodes is unknown.
    pub fn add(
        &mut self,
        partition: Partition,
        replicas: &[NodeId],
        target: &[NodeId],
        lacking: &[(NodeId, u64)],
    ) -> bool {
        let count = if target.is_empty() { replicas.len() } else { target.len() };
        self.has_resized |= partition.wanted.is_some_and(|wanted| wanted != count);
        self.has_degraded |= replication::is_degraded(&partition);
        self.layout.add(partition, replicas, target, lacking)
    }

    /// This node is down or catching up, or was a short time ago. Its load is unknown, not zero.
    pub fn unsettle(&mut self, node: NodeId) {
        self.unsettled.get_or_insert(node);
    }

    /// How many of its stages are complete, and how many there are.
    pub fn progress(&self) -> (usize, usize) {
        (self.begun.saturating_sub(1), STAGES.len())
    }

    /// Works until `budget` is used up, and takes its work off it. A unit is one look at a
    /// partition or a node. Returns the plan once it is complete.
    pub fn advance(&mut self, budget: &mut isize) -> Option<Outcome> {
        while *budget > 0 {
            let stage = self.begun.checked_sub(1).map(|at| STAGES[at]);
            if let Some(stage) = stage.filter(|_| self.cursor < self.layout.entries.len()) {
                if let Some(rank) = self.rank(stage, self.cursor) {
                    if self.ranks.len() <= rank {
                        self.ranks.resize(rank + 1, Vec::new());
                    }
                    self.ranks[rank].push(self.cursor as u32);
                }
                self.cursor += 1;
            } else if let Some((stage, partition)) = stage.zip(self.next_ranked()) {
                self.visit(stage, partition);
            } else if !stage.is_some_and(|stage| self.improve(stage)) {
                match stage {
                    Some(stage) => self.end(stage),
                    None => self.outcome.before = self.layout.loads(),
                }
                let Some(next) = STAGES.get(self.begun).copied() else {
                    self.outcome.after = self.layout.loads();
                    self.outcome.steps.retain(|s| s.from != s.to || s.reason == Reason::Cancelled);
                    return Some(std::mem::take(&mut self.outcome));
                };
                self.begun += 1;
                self.cursor = if self.begin(next) { 0 } else { self.layout.entries.len() };
                self.work += self.layout.nodes.len();
            }
            *budget -= 1 + std::mem::take(&mut self.work) as isize;
        }
        None
    }

    /// Makes the whole plan in one call.
    pub fn finish(mut self) -> Outcome {
        let mut budget = isize::MAX;
        self.advance(&mut budget).expect("the budget has no limit")
    }

    fn next_ranked(&mut self) -> Option<usize> {
        loop {
            match self.ranks.last_mut()?.pop() {
                Some(partition) => return Some(partition as usize),
                None => _ = self.ranks.pop(),
            }
        }
    }

    /// Returns whether the stage has to look at the partitions.
    fn begin(&mut self, stage: Stage) -> bool {
        let Rules { last_goal, evens_counts, .. } = self.rules;
        let plans = |goal| last_goal >= Some(goal);
        match stage {
            Stage::Cancel => self.layout.has_running(),
            Stage::Replace => self.has_resized || self.has_departing_nodes(),
            Stage::Racks => (evens_counts || plans(Goal::Racks)) && self.layout.has_shared_racks(),
            Stage::Shed { .. } => plans(Goal::DiskSpace) && self.begin_shedding(),
            Stage::LeaderRacks => plans(Goal::Leaders) && self.may_misplace_leaders(),
            // The goals of even load fill any empty node.
            Stage::Refill => {
                last_goal == Some(Goal::Leaders) && !evens_counts && self.begin_refilling()
            }
            Stage::ReplicaCounts => evens_counts,
            Stage::LeaderCounts => evens_counts || self.outcome.steps.iter().any(Step::is_required),
            Stage::Report => self.has_degraded,
            Stage::Level(dimension) => plans(dimension.goal()) && self.begin_levelling(dimension),
        }
    }

    /// Whether the stage visits a partition, and how early.
    fn rank(&mut self, stage: Stage, p: usize) -> Option<usize> {
        match stage {
            Stage::Cancel => self.layout.entries[p].running.map(|_| 0),
            Stage::Replace => self.danger(p),
            Stage::Racks => self.layout.has_better_rack(p).then_some(0),
            Stage::Shed { is_last_resort } => self.shedding_rank(p, is_last_resort),
            Stage::LeaderRacks => self.has_misplaced_leader(p).then_some(0),
            Stage::Refill => self.refill_rank(p),
            Stage::ReplicaCounts => self.is_countable(p).then_some(0),
            Stage::LeaderCounts => Some(0),
            Stage::Report => replication::is_degraded(&self.layout.entries[p].facts).then_some(0),
            Stage::Level(dimension) => self.levelling_rank(dimension, p),
        }
    }

    fn visit(&mut self, stage: Stage, p: usize) {
        match stage {
            Stage::Cancel => self.review(p),
            Stage::Replace => self.replace(p),
            Stage::Racks if self.rules.evens_counts => self.spread_fully(p),
            Stage::Racks => self.spread(p),
            Stage::Shed { is_last_resort } => self.shed(p, is_last_resort),
            Stage::LeaderRacks => self.place_leader(p),
            Stage::Refill => self.refill(p),
            Stage::ReplicaCounts => self.count_replicas(p),
            Stage::LeaderCounts => self.count_leader(p),
            Stage::Report => self.report(p),
            Stage::Level(dimension) => self.level(dimension, p),
        }
    }

    /// One step of a stage that chooses among the partitions it has visited. False once it is done.
    fn improve(&mut self, stage: Stage) -> bool {
        match stage {
            Stage::ReplicaCounts => self.even_replicas(),
            Stage::LeaderCounts => self.even_leaders(),
            _ => false,
        }
    }

    fn end(&mut self, stage: Stage) {
        match stage {
            Stage::Shed { is_last_resort: true } => self.end_shedding(),
            Stage::Level(dimension) => self.end_levelling(dimension),
            _ => {}
        }
    }

    /// Moves a partition in the layout, and returns the step for further details. A second move
    /// amends the step of the first.
    fn plan(&mut self, p: usize, to: &[usize], reason: Reason, cause: Cause) -> &mut Step {
        let (layout, steps) = (&mut self.layout, &mut self.outcome.steps);
        let at = *layout.entries[p].step.get_or_insert(steps.len());
        if at == steps.len() {
            steps.push(Step {
                partition: p,
                from: layout.ids(layout.replicas(p)),
                to: Vec::new(),
                reason,
                bytes: 0,
                is_charged: false,
                is_redirect: reason != Reason::Cancelled && layout.entries[p].running.is_some(),
                cause,
            });
        }
        let step = &mut steps[at];
        step.to = layout.ids(to);
        let copies = step.to.iter().any(|node| !step.from.contains(node));
        step.bytes = if copies && reason != Reason::Cancelled { layout.bytes(p) } else { 0 };
        layout.relocate(p, to, reason != Reason::Cancelled);
        self.work += 8;
        step
    }

    fn block(&mut self, goal: Goal, obstacle: Obstacle, node: Option<usize>, p: Option<usize>) {
        let node = node.map(|node| self.layout.nodes[node].id);
        let (first, count) = self.outcome.blocked.entry((goal, obstacle, node)).or_insert((p, 0));
        (*first, *count) = ((*first).min(p), *count + 1);
    }
}

/// The rank of a size: the number of its bits.
fn magnitude(size: u64) -> usize {
    (u64::BITS - size.leading_zeros()) as usize
}
