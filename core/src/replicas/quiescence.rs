//! Quiescent logs, which need neither ticks nor heartbeats.
//!
//! Once every follower has the leader's whole log and knows it to be committed, the leader says so
//! once ([`Frame::Rests`]), and both stop ticking it. The heartbeats between nodes go on, whatever
//! the number of logs. A leader wakes when its replica has something to send, or the node of a
//! member comes or goes. A follower stays quiescent only while its leader's node is reachable, and
//! forgets the leader when that ends or the leader resigns. One that has missed the leader's
//! message times out, and its pre-vote wakes the leader.

use super::Replicas;
use super::active::{IDLE_TICKS, NUDGE_TICKS};
use crate::base::ConnId;
use crate::base::scan::Scan;
use crate::env::Env;
use crate::peers::frame::Frame;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono, Offset};
use sordini_marks::Mark;
use sordini_raft::NodeId;

/// The nodes that are reachable, and the pass that tells the logs of a change.
#[derive(Clone, Debug, Default)]
pub struct NodeWatch {
    /// The nodes that were alive at the last check, with the connection of those that were
    /// reachable.
    alive: BTreeMap<NodeId, Option<ConnId>>,
    /// The same before that check.
    before: BTreeMap<NodeId, Option<ConnId>>,
    pub(super) scan: Scan<LogId>,
}

impl Replicas {
    /// After a tick: a log that has been idle for long enough becomes quiescent.
    pub(crate) fn check_quiescence(&mut self, env: &mut Env, log: LogId) {
        // The metadata log tells followers whose leader they have not heard yet how things stand.
        let may_rest = log != LogId::METADATA && self.may_quiesce(env, log);
        let active = &mut self.active;
        let Some(idle) = active.idle(log) else { return };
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
        let is_watched = self.nodes.alive.get(&from).is_some_and(Option::is_some);
        let is_current = leader == Some(from) && replica.epoch() == epoch;
        if is_watched && is_current && replica.is_whole_at(end.0) {
            self.active.forget(log);
        }
    }

    /// Checks which nodes have come or gone. A change during a pass is seen after it.
    pub(crate) fn observe_nodes(&mut self, env: &Env, now: Mono) {
        let peers = &env.peers;
        let heard_on = |node| peers.heard_on(node).filter(|_| peers.is_heard(node));
        let alive = peers.nodes().filter(|node| peers.is_alive(*node));
        let alive: BTreeMap<_, _> = alive.map(|node| (node, heard_on(node))).collect();
        if alive != self.nodes.alive && !self.nodes.scan.is_running() {
            self.nodes.before = std::mem::replace(&mut self.nodes.alive, alive);
            self.nodes.scan.restart(now);
        }
    }

    /// Wakes the next logs of nodes that have come or gone. Returns those that lost their leader.
    pub(crate) fn wake_logs_of_changed_nodes(&mut self, env: &Env, now: Mono) -> Vec<LogId> {
        let (NodeWatch { alive, before, scan }, active) = (&mut self.nodes, &mut self.active);
        let has_changed = |node: NodeId| before.get(&node) != alive.get(&node);
        let is_lost = |node| has_changed(node) && before.get(&node).is_some_and(Option::is_some);
        let mut without_leader = Vec::new();
        for log in &scan.next(&*self.partitions, env.limits.scan_items_max, now).unwrap_or_default()
        {
            let partition = &self.partitions[log];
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
        without_leader.iter().for_each(|log| active.classify(*log, false));
        without_leader
    }
}
