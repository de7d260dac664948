//! Who leads which log, and with which ISR. Leaders report both to every node, through a relay
//! where a link is broken, so that all nodes give clients the same answer.

use super::{Node, TurnContext};
use crate::partition::Partition;
use crate::partition::isr::{Isr, Progress};
use crate::peers::frame::{Frame, LeaderReport};
use crate::seam::{Fact, Lane};
use sordini_log::{Epoch, LogId, Mono};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Cause, ReplicaId};
use std::collections::BTreeMap;

/// Reports through a relay are repeated every so many ticks: a lost one goes unnoticed there.
const RELAY_TICKS: u64 = 50;

/// The last report of each log's leader, this node's own included.
#[derive(Clone, Debug, Default)]
pub struct Leaders {
    logs: BTreeMap<LogId, Known>,
    /// The relay through which each unreachable peer was last told.
    relays: BTreeMap<NodeId, NodeId>,
    /// This node's epochs that a successor's report has replaced, in this tick and the one before.
    superseded: [Vec<(LogId, u32)>; 2],
}

#[derive(Clone, Debug, Default)]
struct Known {
    epoch: u32,
    version: u32,
    /// None once it has resigned.
    leader: Option<NodeId>,
    /// None if the leader's release reports no ISR.
    isr: Option<Vec<NodeId>>,
    /// The last epoch that this node has reported.
    own: Option<u32>,
}

impl Leaders {
    /// Who leads a log, and in which epoch. During a transfer that is still the old leader, which
    /// holds requests until it can name the new one.
    pub fn of(
        &self,
        partitions: &BTreeMap<LogId, Partition>,
        log: LogId,
    ) -> Option<(NodeId, Epoch)> {
        let known = self.logs.get(&log);
        let standing = partitions.get(&log).map(|p| p.replicated.replica.standing());
        let standing = standing.filter(|s| known.is_none_or(|known| known.epoch <= s.epoch));
        let seen = standing.and_then(|s| Some((s.leader?.node, Epoch(s.epoch))));
        seen.or_else(|| Some((known?.leader?, Epoch(known?.epoch))))
    }

    /// The ISR that was reported last.
    pub fn isr(&self, log: LogId) -> Option<&[NodeId]> {
        self.logs.get(&log)?.isr.as_deref()
    }

    /// The epoch of the last report.
    pub fn epoch(&self, log: LogId) -> Option<u32> {
        self.logs.get(&log).map(|known| known.epoch)
    }

    /// A log was deleted.
    pub fn forget(&mut self, log: LogId) {
        self.logs.remove(&log);
    }

    /// A node has connected anew, and will report what it still leads.
    pub fn reset(&mut self, node: NodeId) {
        for known in self.logs.values_mut() {
            known.leader.take_if(|leader| *leader == node);
        }
    }

    /// Takes a report unless a later one is known. `isr` is empty after a resignation.
    fn record(
        &mut self,
        from: NodeId,
        log: LogId,
        at: (u32, u32),
        isr: Option<Vec<NodeId>>,
    ) -> bool {
        let known = self.logs.entry(log).or_default();
        if at < (known.epoch, known.version) || i32::try_from(at.0).is_err() {
            return false;
        }
        (known.epoch, known.version) = at;
        match isr {
            Some(isr) if isr.is_empty() => known.leader = None,
            isr => (known.leader, known.isr) = (Some(from), isr),
        }
        true
    }
}

/// The report that ends an epoch, whatever was reported before.
fn resignation(log: LogId, epoch: u32) -> LeaderReport {
    LeaderReport { log, epoch, version: u32::MAX, isr: Vec::new() }
}

impl Node {
    /// Who leads a log, as far as this node knows.
    pub fn leader_of(&self, log: LogId) -> Option<(NodeId, Epoch)> {
        self.cluster.leaders.of(&self.partitions, log)
    }

    /// The size of the ISR of a log that this node leads.
    pub fn isr_len(&self, log: LogId) -> usize {
        self.cluster.leaders.isr(log).map_or(1, <[NodeId]>::len)
    }

    /// A leader has reported. `isr` is none if its release reports none.
    pub(super) fn leader_reported(
        &mut self,
        ctx: &mut TurnContext<'_>,
        (from, log): (NodeId, LogId),
        (epoch, version): (u32, u32),
        isr: Option<Vec<NodeId>>,
    ) {
        let has_resigned = isr.as_ref().is_some_and(Vec::is_empty);
        let (me, leaders) = (self.me(), &mut self.cluster.leaders);
        let own = leaders.logs.get(&log).filter(|k| k.leader == Some(me)).map(|known| known.epoch);
        if !leaders.record(from, log, (epoch, version), isr) {
            return;
        }
        leaders.superseded[0].extend(own.filter(|own| *own < epoch).map(|own| (log, own)));
        if !has_resigned {
            return;
        }
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        let standing = partition.replicated.replica.standing();
        if standing.epoch == epoch && standing.leader.is_some_and(|id| id.node == from) {
            partition.step(Cause::LeaderLost, &mut self.storage);
            self.cluster.wakeful.nudge(log);
            self.follow_up(ctx, log);
        }
    }

    /// Recomputes the ISR of a log that this node leads, and reports it if it is new.
    pub(super) fn update_isr(&mut self, now: Mono, log: LogId) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        let Some(mut isr) = partition.leadership_mut().map(|led| std::mem::take(&mut led.isr))
        else {
            return;
        };
        let partition = self.partition(log);
        let (replica, epoch) = (&partition.replicated.replica, partition.epoch().0);
        let is_new = self.cluster.leaders.epoch(log) != Some(epoch);
        let inherited = self.cluster.leaders.isr(log);
        let is_empty = replica.log().start() == replica.log().end() && !isr.has_begun();
        // An incoming voter is left out: while the old set is still needed, a full ISR would tell
        // the operator that another node may go.
        let members = &replica.hard().configuration;
        let voters = replica.followers().iter().filter(|f| members.voters.contains(&f.id));
        let progress = voters.map(|follower| Progress {
            follower,
            is_alive: self.is_alive(follower.id),
            was_in_sync: inherited.map_or(is_empty, |isr| isr.contains(&follower.id.node)),
        });
        let has_changed = isr.update(now, replica, self.config.replica_lag_ms, progress);
        let nodes = (has_changed || is_new).then(|| self.isr_nodes(&isr));
        let partition = self.partitions.get_mut(&log).expect("as above");
        partition.leadership_mut().expect("as above").isr = isr;
        if let Some(nodes) = nodes {
            self.report(log, epoch, nodes);
        }
    }

    fn isr_nodes(&self, isr: &Isr) -> Vec<NodeId> {
        [self.me()].into_iter().chain(isr.followers().map(|id| id.node)).collect()
    }

    /// Whether another node is alive with the directory that holds this replica.
    pub(super) fn is_alive(&self, id: ReplicaId) -> bool {
        let life = self.peers.hello(id.node).map(|hello| hello.life);
        life == Some(crate::metadata::members::directory(id.life)) && self.peers.is_alive(id.node)
    }

    /// Tells all nodes that this one has stopped leading a log, unless a successor has reported.
    pub(super) fn report_resignation(&mut self, log: LogId) {
        let known = self.cluster.leaders.logs.get(&log);
        if let Some(known) = known.filter(|known| known.leader == Some(self.me())) {
            self.report(log, known.epoch, Vec::new());
        }
    }

    fn report(&mut self, log: LogId, epoch: u32, isr: Vec<NodeId>) {
        let known = self.cluster.leaders.logs.get(&log).filter(|known| known.epoch == epoch);
        let version = known.map_or(0, |known| known.version.wrapping_add(1));
        let me = self.me();
        if self.cluster.leaders.record(me, log, (epoch, version), Some(isr.clone())) {
            self.cluster.leaders.logs.entry(log).or_default().own = Some(epoch);
            self.broadcast(LeaderReport { log, epoch, version, isr });
        }
    }

    /// Resigns the epochs that successors have ended, for nodes that their reports did not reach.
    /// The delay keeps the others from showing no leader in between.
    pub(super) fn resign_superseded(&mut self) {
        let [recent, due] = &mut self.cluster.leaders.superseded;
        for (log, epoch) in std::mem::replace(due, std::mem::take(recent)) {
            self.broadcast(resignation(log, epoch));
        }
    }

    fn broadcast(&mut self, report: LeaderReport) {
        for node in self.peers.nodes().collect::<Vec<_>>() {
            self.send_report(node, report.clone());
        }
    }

    fn send_report(&mut self, to: NodeId, report: LeaderReport) {
        if !self.predates_queries(to) {
            self.peers.route(to, Frame::Leader(report));
        } else if !report.isr.is_empty() {
            self.peers.say(to, &Frame::Leads { log: report.log, epoch: report.epoch }, &[]);
        }
    }

    /// Tells a peer which logs this node leads. The way that it takes was not used before.
    pub(super) fn announce_leaders(&mut self, to: NodeId) {
        for report in self.own_reports() {
            match self.predates_queries(to) {
                true => self.send_report(to, report),
                false => self.peers.say(to, &Frame::Leader(report), &[]),
            }
        }
    }

    fn own_reports(&self) -> Vec<LeaderReport> {
        let own = self.cluster.leaders.logs.iter().filter(|(_, k)| k.leader == Some(self.me()));
        let report = |(log, known): (&LogId, &Known)| {
            let (epoch, version) = (known.epoch, known.version);
            Some(LeaderReport { log: *log, epoch, version, isr: known.isr.clone()? })
        };
        own.filter_map(report).collect()
    }

    /// Repeats all reports to a peer whose route has changed, since some may have been lost.
    pub(super) fn relays_tick(&mut self, ticks: u64) {
        let me = self.me();
        for to in self.peers.nodes().collect::<Vec<_>>() {
            let relay = self.peers.relay_to(to);
            let before = match relay {
                Some(relay) => self.cluster.leaders.relays.insert(to, relay),
                None => self.cluster.leaders.relays.remove(&to),
            };
            if relay.is_some() && (relay != before || ticks.is_multiple_of(RELAY_TICKS)) {
                if let Some(listeners) = self.peers.listeners_for(to) {
                    self.peers.route(to, listeners);
                }
                self.peers.route(to, Frame::Hello(self.hello(Lane::Words)));
            } else if relay.is_some() || before.is_none() {
                continue;
            }
            let given_up = self.cluster.leaders.logs.iter().filter(|(_, k)| k.leader != Some(me));
            let resigned = given_up.filter_map(|(log, known)| Some(resignation(*log, known.own?)));
            let reports: Vec<_> = resigned.chain(self.own_reports()).collect();
            reports.into_iter().for_each(|report| self.send_report(to, report));
        }
    }

    /// A frame has come for, or from, a node whose own link is broken.
    pub(super) fn relayed(
        &mut self,
        ctx: &mut TurnContext<'_>,
        sender: NodeId,
        (from, to): (NodeId, NodeId),
        frame: Box<Frame>,
    ) {
        if to != self.me() {
            if from == sender {
                self.peers.say(to, &Frame::Relay { from, to, frame }, &[]);
            }
            return;
        }
        // Replication is never relayed: it needs the handshake that compares data directories.
        match *frame {
            _ if !self.peers.nodes().any(|node| node == from) => {}
            Frame::Hello(hello) if hello.node == from => {
                // The direct link may have overtaken it, with reports that it would erase.
                if !self.peers.is_heard(from) {
                    self.cluster.leaders.reset(from);
                }
                self.peers.introduced_by_relay(hello);
            }
            Frame::Leader(LeaderReport { log, epoch, version, isr }) => {
                self.leader_reported(ctx, (from, log), (epoch, version), Some(isr));
            }
            Frame::Listeners(all) => {
                let warning = self.peers.listeners_received(from, all);
                ctx.facts.extend(warning.map(Fact::Warning));
            }
            Frame::Elect { log } => self.elect_preferred(log),
            Frame::Transaction(message) => self.deliver(ctx, message),
            Frame::Query(query) => self.handle_query(ctx, from, query),
            _ => {}
        }
    }
}
