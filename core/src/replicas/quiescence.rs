//! Quiescent logs, which need neither ticks nor heartbeats.
//!
//! Once every follower has the leader's whole log and knows it to be committed, the leader says so
//! once ([`Frame::Rests`]), and both stop ticking it. The heartbeats between nodes go on, whatever
//! the number of logs. A leader wakes when its replica has something to send, or the node of a
//! member comes or goes. A follower stays quiescent only while its leader's node is reachable, and
//! forgets the leader when that ends or the leader resigns. One that has missed the leader's
//! message times out, and its pre-vote wakes the leader.

use super::Replicas;
use crate::base::ConnId;
use crate::env::Env;
use crate::peers::frame::Frame;
use sordini_log::{LogId, Offset};
use sordini_marks::Mark;
use sordini_raft::NodeId;
use std::collections::BTreeMap;

/// Idle ticks after which a log becomes quiescent.
const IDLE_TICKS: u16 = 10;
/// The same for a log that woke only to send heartbeats.
const NUDGE_TICKS: u16 = 3;

/// The logs that get ticks, and the nodes that are reachable.
#[derive(Clone, Debug, Default)]
pub struct ActiveLogs {
    /// The active logs, and their idle ticks.
    logs: BTreeMap<LogId, u16>,
    /// The nodes that were alive at the last check, with the connection of those that were
    /// reachable.
    nodes: BTreeMap<NodeId, Option<ConnId>>,
}

impl ActiveLogs {
    /// Something has happened to a log, or will.
    pub fn wake(&mut self, log: LogId) {
        self.logs.entry(log).or_default();
    }

    /// A log was appended to: its idle time starts again.
    pub fn mark_appended(&mut self, log: LogId) {
        self.logs.insert(log, 0);
    }

    /// A log must exchange heartbeats. Returns whether it was quiescent.
    pub fn nudge(&mut self, log: LogId) -> bool {
        let was_resting = !self.logs.contains_key(&log);
        let idle = self.logs.entry(log).or_insert(IDLE_TICKS);
        *idle = (*idle).min(IDLE_TICKS - NUDGE_TICKS);
        was_resting
    }

    /// A log is quiescent, or was deleted.
    pub fn forget(&mut self, log: LogId) {
        self.logs.remove(&log);
    }

    /// The logs that get ticks.
    pub fn logs(&self) -> Vec<LogId> {
        self.logs.keys().copied().collect()
    }
}

impl Replicas {
    /// After a tick: a log that has been idle for long enough becomes quiescent.
    pub(crate) fn check_quiescence(&mut self, env: &mut Env, log: LogId) {
        // The metadata log tells followers whose leader they have not heard yet how things stand.
        let may_rest = log != LogId::METADATA && self.may_quiesce(env, log);
        let active = &mut self.active;
        let Some(idle) = active.logs.get_mut(&log) else { return };
        let Some(partition) = self.partitions.get(&log) else { return active.forget(log) };
        let replica = &partition.replicated.replica;
        if !may_rest {
            *idle = (*idle).min(IDLE_TICKS - NUDGE_TICKS);
            return;
        }
        *idle += 1;
        if *idle >= IDLE_TICKS {
            active.forget(log);
            self.storage.marks.mark(Mark::LogRested);
            let (epoch, end) = (replica.epoch(), Offset(replica.log().end()));
            let members = replica.hard().configuration.members();
            for id in members {
                env.peers.say(id.node, &Frame::Rests { log, epoch, end }, &[]);
            }
        }
    }

    /// Whether this node leads a log with a reachable quorum, and the ISR is complete.
    fn may_quiesce(&self, env: &Env, log: LogId) -> bool {
        let Some(partition) = self.partitions.get(&log) else { return false };
        let (replica, led) = (&partition.replicated.replica, partition.leadership());
        let members = &replica.hard().configuration;
        let is_listed =
            |id| !env.is_alive(id) || led.is_some_and(|led| led.isr.since(id).is_some());
        replica.rests(|id| env.peers.is_alive(id.node))
            && members.is_quorum(|id| env.is_present(id))
            && members.voters.iter().all(|id| is_listed(*id))
    }

    /// The leader of a log has become quiescent.
    pub(crate) fn on_leader_quiescent(
        &mut self,
        from: NodeId,
        log: LogId,
        epoch: u32,
        end: Offset,
    ) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let replica = &partition.replicated.replica;
        let leader = replica.standing().leader.map(|id| id.node);
        // Only the loss of a node that was heard wakes its followers.
        let is_watched = self.active.nodes.get(&from).is_some_and(Option::is_some);
        let is_current = leader == Some(from) && replica.epoch() == epoch;
        if is_watched && is_current && replica.is_whole_at(end.0) {
            self.active.forget(log);
        }
    }

    /// Wakes the logs of nodes that have come or gone. Returns those that lost their leader.
    pub(crate) fn observe_nodes(&mut self, env: &Env) -> Vec<LogId> {
        let peers = &env.peers;
        let heard_on = |node| peers.heard_on(node).filter(|_| peers.is_heard(node));
        let alive = peers.nodes().filter(|node| peers.is_alive(*node));
        let nodes: BTreeMap<_, _> = alive.map(|node| (node, heard_on(node))).collect();
        let active = &mut self.active;
        if nodes == active.nodes {
            return Vec::new();
        }
        let known = std::mem::replace(&mut active.nodes, nodes.clone());
        let has_changed = |node: NodeId| known.get(&node) != nodes.get(&node);
        let is_lost = |node| has_changed(node) && known.get(&node).is_some_and(Option::is_some);
        let mut without_leader = Vec::new();
        for (log, partition) in &self.partitions {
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
                self.storage.marks.mark(Mark::LogWoken);
            }
        }
        without_leader
    }
}
