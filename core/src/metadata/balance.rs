//! What the balancer stores, so that timers, cool-downs and explanations survive an election: the
//! marks of nodes, each partition's last move, and a short history. Load reports are not stored.

mod codec;

pub(super) use codec::put_last_move;

use super::members::nodes::is_true;
use super::settings::{Settings, elements};
use super::{Admin, FeatureLevel, Metadata, MetadataRecord, NodeId, PartitionId};
use super::{RecordError, Resource};
use crate::base::balance::{Event, Mark, Move, Reason};
use crate::config::balance::{DEMOTED, LEADER_RACKS};
use crate::config::table::ValueError;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::LogId;
use std::collections::VecDeque;

/// The history keeps so many events.
const HISTORY_MAX: usize = 200;

/// What is wrong with a node. Times are those of the controller's wall clock, ms.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeMarks {
    /// Its rack, while it is unreachable or shares it: a later controller may never meet it.
    pub rack: Option<String>,
    pub unreachable_since_ms: Option<i64>,
    /// Whether its replicas and its vote are replaced.
    pub is_lost: bool,
    /// Slow, flapping or failing. Such a node leads nothing, and gets no replicas.
    pub trouble: Option<Mark>,
    /// Whether its replicas move because of that.
    pub is_draining: bool,
    /// When the last trouble or loss began.
    pub since_ms: i64,
    /// When it may end, or when it has ended.
    pub until_ms: i64,
    /// How often it has come back soon after its end.
    pub relapses: u8,
}

/// What is remembered of a partition's reassignments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LastMove {
    /// The reason of the current or the last one.
    pub reason: Reason,
    pub at_ms: i64,
    /// When the last copy began, and its size.
    pub copied_ms: Option<i64>,
    pub bytes: u64,
    /// The part of that which counts against the budget for balancing.
    pub spent_bytes: u64,
    /// When an operator last reassigned it.
    pub pinned_ms: Option<i64>,
}

/// Why a reassignment begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MoveNote {
    pub reason: Reason,
    /// The size of the partition, as far as it is known.
    pub bytes: u64,
    /// Whether it counts against the budget.
    pub is_charged: bool,
    pub detail: String,
}

/// The contents of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BalanceChange {
    /// A node has these marks from now on.
    NodeMarked { node: NodeId, marks: NodeMarks, at_ms: i64, detail: String },
    /// Follows the `PartitionMoves` that it explains.
    Moved { place: PartitionId, from: Vec<NodeId>, to: Vec<NodeId>, at_ms: i64, note: MoveNote },
}

impl From<BalanceChange> for MetadataRecord {
    fn from(change: BalanceChange) -> MetadataRecord {
        MetadataRecord::Balance { change: Box::new(change) }
    }
}

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BalanceState {
    marks: BTreeMap<NodeId, NodeMarks>,
    pub(super) moves: BTreeMap<LogId, LastMove>,
    history: VecDeque<Event>,
    /// Counts the moves, so that a plan can tell that it is outdated.
    moves_noted: u64,
}

impl BalanceState {
    /// The marks of a node, if it has or had any.
    pub fn marks(&self, node: NodeId) -> Option<&NodeMarks> {
        self.marks.get(&node)
    }

    pub fn last_move(&self, log: LogId) -> Option<&LastMove> {
        self.moves.get(&log)
    }

    /// The reason of a partition's current or last reassignment.
    pub fn reason(&self, log: LogId) -> Reason {
        self.last_move(log).map_or(Reason::Other, |last| last.reason)
    }

    /// The latest events, oldest first.
    pub fn history(&self) -> impl DoubleEndedIterator<Item = &Event> {
        self.history.iter()
    }

    pub fn is_lost(&self, node: NodeId) -> bool {
        self.marks(node).is_some_and(|marks| marks.is_lost)
    }

    pub(crate) fn moves_noted(&self) -> u64 {
        self.moves_noted
    }

    /// Every change leaves an event.
    pub(super) fn is_empty(&self) -> bool {
        self.history.is_empty()
    }

    /// Without what changes while a node is merely down.
    pub(super) fn without_marks(&self) -> BalanceState {
        let history = self.history.iter().rfind(|event| event.moved.is_some()).cloned();
        BalanceState {
            marks: BTreeMap::new(),
            history: history.into_iter().collect(),
            ..self.clone()
        }
    }

    pub(super) fn forget_node(&mut self, node: NodeId) {
        self.marks.remove(&node);
    }

    /// A partition has a new target. A note with the reason follows, if there is one.
    pub(super) fn forget_reason(&mut self, log: LogId) {
        if let Some(last) = self.moves.get_mut(&log) {
            last.reason = Reason::Other;
        }
    }

    fn remember(&mut self, event: Event) {
        if self.history.len() == HISTORY_MAX {
            self.history.pop_front();
        }
        self.history.push_back(event);
    }
}

impl Metadata {
    /// What the balancer has stored.
    pub fn balance(&self) -> &BalanceState {
        &self.balance
    }

    /// Whether this is a cluster whose nodes report their load.
    pub fn has_balancer(&self) -> bool {
        self.feature_level >= FeatureLevel::BALANCING && !self.nodes.is_empty()
    }

    /// Whether an operator has set `broker.demoted` on a node.
    pub fn is_demoted_by_hand(&self, node: NodeId) -> bool {
        self.configs(&Resource::broker(Some(node))).get(DEMOTED).is_some_and(|value| is_true(value))
    }

    /// Whether a node should lead nothing, by an operator's decision or by a mark.
    pub fn is_demoted(&self, node: NodeId) -> bool {
        self.balance.marks(node).is_some_and(|marks| marks.trouble.is_some())
            || self.is_demoted_by_hand(node)
    }

    pub(super) fn apply_balance(&mut self, change: &BalanceChange) -> Result<(), RecordError> {
        match change {
            BalanceChange::NodeMarked { node, marks, at_ms, detail } => {
                if !self.nodes.contains_key(node) {
                    let what = format!("a mark of node {}, which is not registered", node.0);
                    return Err(RecordError::Contradiction(what));
                }
                self.balance.marks.insert(*node, marks.clone());
                let marked = Some((node.0, detail.clone()));
                self.balance.remember(Event { at_ms: *at_ms, moved: None, marked });
            }
            BalanceChange::Moved { place: (id, index), from, to, at_ms, note } => {
                let topic = self.topics.get(id);
                let Some((topic, partition)) = topic.and_then(|t| Some((t, t.partition(*index)?)))
                else {
                    let what = format!("a move of partition {index} of {id}, which does not exist");
                    return Err(RecordError::Contradiction(what));
                };
                let copies = to.iter().filter(|node| !from.contains(node)).count() as u64;
                let last = self.balance.moves.entry(partition.log).or_default();
                (last.reason, last.at_ms) = (note.reason, *at_ms);
                let copies = if note.reason == Reason::Cancelled { 0 } else { copies };
                if copies > 0 {
                    (last.copied_ms, last.bytes) = (Some(*at_ms), note.bytes);
                    last.spent_bytes = if note.is_charged { note.bytes } else { 0 };
                }
                if note.reason == Reason::Operator {
                    last.pinned_ms = Some(*at_ms);
                }
                let moved = Move {
                    topic: topic.name.to_string(),
                    partition: *index,
                    from: from.iter().map(|node| node.0).collect(),
                    to: to.iter().map(|node| node.0).collect(),
                    reason: note.reason,
                    bytes: note.bytes.saturating_mul(copies),
                    duration_ms: 0,
                    detail: note.detail.clone(),
                    is_blocked: false,
                };
                self.balance.moves_noted += 1;
                self.balance.remember(Event { at_ms: *at_ms, moved: Some(moved), marked: None });
            }
        }
        Ok(())
    }
}

impl Admin<'_> {
    /// Whether the batch can take another [`Self::put_move`].
    pub(crate) fn has_room_for_move(&self, note: &MoveNote) -> bool {
        self.draft.has_room(2, 12 * self.nodes.len() + note.detail.len())
    }

    /// Gives a partition a target, or none, and stores why.
    pub(crate) fn put_move(&mut self, place: PartitionId, target: Vec<NodeId>, note: MoveNote) {
        let known = self.metadata().partition_at(place).expect("the caller found it");
        let (from, to) = match target.is_empty() {
            true => (known.destination(), known.replicas.clone()),
            false => (known.replicas.clone(), target.clone()),
        };
        let (topic, partition) = place;
        self.draft.put(MetadataRecord::PartitionMoves { topic, partition, target });
        if self.metadata().has_balancer() {
            let at_ms = self.now.wall.0;
            self.draft.put(BalanceChange::Moved { place, from, to, at_ms, note }.into());
        }
    }

    /// Refuses a new `leader.racks` with a rack that no node is in. The rack of a node that is
    /// down may be unknown.
    pub(super) fn check_leader_racks(
        &self,
        old: &Settings,
        new: &Settings,
    ) -> Result<(), ValueError> {
        let Some(value) = new.get(LEADER_RACKS).filter(|new| old.get(LEADER_RACKS) != Some(*new))
        else {
            return Ok(());
        };
        let racks = self.nodes.iter().filter_map(|node| self.partitions.rack(*node));
        let racks: BTreeSet<&str> = racks.collect();
        let are_all_up = self.nodes.iter().all(|node| self.partitions.condition(*node).is_some());
        let Some(unknown) = elements(value).find(|rack| are_all_up && !racks.contains(rack)) else {
            return Ok(());
        };
        let why = match Vec::from_iter(racks).join(", ") {
            none if none.is_empty() => "no node has a broker.rack".to_owned(),
            known => format!("no node is in rack '{unknown}'; the racks are {known}"),
        };
        Err(ValueError { name: LEADER_RACKS.into(), value: value.clone(), why })
    }
}
