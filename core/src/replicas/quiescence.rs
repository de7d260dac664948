//! Quiescent logs, which need neither ticks nor heartbeats.
//!
//! Once every follower has the leader's whole log and knows it to be committed, the leader says so
//! once (`Frame::Rests`), and both stop ticking it. The heartbeats between nodes go on, whatever
//! the number of logs. A leader wakes when its replica has something to send, or the node of a
//! member comes or goes. A follower stays quiescent only while its leader's node is reachable, and
//! forgets the leader when that ends or the leader resigns. One that has missed the leader's
//! message times out, and its pre-vote wakes the leader.

use super::active::ActiveLogs;
use super::partitions::Partitions;
use crate::base::ConnId;
use crate::base::scan::Scan;
use crate::limits::Limits;
use crate::peers::Peers;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono, Offset};
use sordini_marks::{Mark, MarkCounts};
use sordini_raft::NodeId;

/// The nodes that are reachable, and the pass that tells the logs of a change.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeWatch {
    /// The nodes that were alive at the last check, with the connection of those that were
    /// reachable.
    alive: BTreeMap<NodeId, Option<ConnId>>,
    /// The same before that check.
    before: BTreeMap<NodeId, Option<ConnId>>,
    scan: Scan<LogId>,
    /// Whether a connection has closed since the last pass ended.
    has_closed: bool,
    /// Whether this pass has found a log whose leader is lost.
    has_lost: bool,
}

impl NodeWatch {
    /// When the pass continues.
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.scan.deadline()
    }

    /// The leader of a log has become quiescent. Its follower here does too if it is up to date.
    pub fn on_leader_quiescent(
        &self,
        partitions: &Partitions,
        active: &mut ActiveLogs,
        from: NodeId,
        (log, epoch, end): (LogId, u32, Offset),
    ) {
        let Some(partition) = partitions.get(&log) else { return };
        let replica = &partition.replicated.replica;
        let leader = replica.standing().leader.map(|id| id.node);
        // Only the loss of a node that was heard wakes its followers.
        let is_watched = self.alive.get(&from).is_some_and(Option::is_some);
        let is_current = leader == Some(from) && replica.epoch() == epoch;
        // Producer state is fetched and installed only on an Append.
        let is_complete = replica.is_whole_at(end.0) && partition.lacks().is_none();
        if is_watched && is_current && is_complete {
            active.forget(log);
        }
    }

    /// Checks which nodes have come or gone. A change during a pass is seen after it.
    pub fn observe(&mut self, peers: &Peers, now: Mono) {
        let heard_on = |node| peers.heard_on(node).filter(|_| peers.is_heard(node));
        let alive = peers.nodes().filter(|node| peers.is_alive(*node));
        let alive: BTreeMap<_, _> = alive.map(|node| (node, heard_on(node))).collect();
        if alive != self.alive && !self.scan.is_running() {
            self.before = std::mem::replace(&mut self.alive, alive);
            self.scan.restart(now);
        }
    }

    /// A connection between nodes has closed.
    pub fn note_closed(&mut self) {
        self.has_closed = true;
    }

    /// Whether a pass has just ended in which logs lost their leader to a closed connection.
    pub fn take_urgency(&mut self) -> bool {
        !self.scan.is_running()
            && std::mem::take(&mut self.has_closed) & std::mem::take(&mut self.has_lost)
    }

    /// Wakes the next logs of nodes that have come or gone. Returns those that lost their leader.
    pub fn wake_logs(
        &mut self,
        partitions: &Partitions,
        active: &mut ActiveLogs,
        marks: &mut MarkCounts,
        limits: &Limits,
        now: Mono,
    ) -> Vec<LogId> {
        let NodeWatch { alive, before, scan, has_lost, .. } = self;
        let has_changed = |node: NodeId| before.get(&node) != alive.get(&node);
        let is_lost = |node| has_changed(node) && before.get(&node).is_some_and(Option::is_some);
        let mut without_leader = Vec::new();
        for log in &scan.next(partitions, limits.scan_items_max, now).unwrap_or_default() {
            let partition = &partitions[log];
            let replica = &partition.replicated.replica;
            let wakes = match replica.standing().leader.filter(|id| *id != replica.me()) {
                Some(leader) => {
                    without_leader.extend(is_lost(leader.node).then_some(*log));
                    is_lost(leader.node)
                }
                None => {
                    replica.hard().configuration.members().iter().any(|id| has_changed(id.node))
                }
            };
            if wakes && active.nudge(*log) {
                marks.mark(Mark::LogWoken);
            }
        }
        without_leader.iter().for_each(|log| active.classify(*log, false));
        *has_lost |= !without_leader.is_empty();
        without_leader
    }
}
