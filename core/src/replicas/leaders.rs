//! Who leads which log, and with which ISR. Leaders report both to every node, through a relay
//! where a link is broken, so that all nodes give clients the same answer.

use super::Replicas;
use super::events::Step;
use crate::base::{Condition, ListenerId};
use crate::env::Env;
use crate::metadata::FeatureLevel;
use crate::metadata::draft::Broker;
use crate::partition::Partition;
use crate::partition::isr::{Isr, Progress};
use crate::peers::frame::{Frame, Hello, LeaderReport};
use crate::seam::Lane;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId, Mono};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Cause, FENCED_EPOCHS};

/// Reports through a relay are repeated every so many ticks: a lost one goes unnoticed there.
const RELAY_TICKS: u64 = 50;

/// The last report of each log's leader, this node's own included.
#[derive(Clone, Debug, Default)]
pub struct Leaders {
    logs: BTreeMap<LogId, Known>,
    /// The relay through which each unreachable peer was last told.
    relays: BTreeMap<NodeId, NodeId>,
    /// Peers that were sent a report through a relay since the last tick.
    relayed: BTreeSet<NodeId>,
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
    /// The latest version of the replica set that is known to have had a leader.
    led_version: u64,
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

    /// Whether a later version of the replica set than this has had a leader.
    pub fn is_superseded(&self, log: LogId, version: u64) -> bool {
        self.logs.get(&log).is_some_and(|known| known.led_version > version)
    }

    /// The frames of a report. An epoch that may follow an unclean election gets its version.
    fn frames(&self, env: &Env, report: LeaderReport) -> impl Iterator<Item = Frame> + use<> {
        let version = self.logs.get(&report.log).map_or(0, |known| known.led_version);
        let is_possible = env.metadata.feature_level() >= FeatureLevel::UNCLEAN_ELECTION;
        let has_jumped = is_possible && version > 1 && report.epoch >= FENCED_EPOCHS;
        let led = has_jumped.then_some(Frame::LedVersion { log: report.log, version });
        led.into_iter().chain([Frame::Leader(report)])
    }

    fn send(&self, env: &mut Env, to: NodeId, report: LeaderReport) {
        if !env.peers.predates_queries(to) {
            self.frames(env, report).for_each(|frame| env.peers.route(to, frame));
        } else if !report.isr.is_empty() {
            env.peers.say(to, &Frame::Leads { log: report.log, epoch: report.epoch }, &[]);
        }
    }

    /// A log was deleted.
    pub fn forget(&mut self, log: LogId) {
        self.logs.remove(&log);
    }

    /// A node has connected anew, and will report what it still leads.
    pub fn reset(&mut self, node: NodeId) {
        for known in self.logs.values_mut() {
            // If a crash undid the creation of the log, it counts the same epoch's reports anew.
            if known.leader.take_if(|leader| *leader == node).is_some() {
                known.version = 0;
            }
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

impl Replicas {
    /// Who leads a log, as far as this node knows.
    pub(crate) fn leader_of(&self, log: LogId) -> Option<(NodeId, Epoch)> {
        self.leaders.of(&self.partitions, log)
    }

    /// The epoch of the last leader's report.
    pub(crate) fn last_epoch(&self, log: LogId) -> Option<Epoch> {
        self.leaders.epoch(log).map(Epoch)
    }

    /// The size of the ISR of a log that this node leads.
    pub(crate) fn isr_len(&self, log: LogId) -> usize {
        self.leaders.isr(log).map_or(1, <[NodeId]>::len)
    }

    /// Records a leader's report; `isr` is none if its release reports none. A resignation steps
    /// this node's replica.
    pub(crate) fn record_leader_report(
        &mut self,
        env: &Env,
        (from, log): (NodeId, LogId),
        (epoch, version): (u32, u32),
        isr: Option<Vec<NodeId>>,
    ) -> Option<Step> {
        let has_resigned = isr.as_ref().is_some_and(Vec::is_empty);
        let (me, leaders) = (env.me(), &mut self.leaders);
        let own = leaders.logs.get(&log).filter(|k| k.leader == Some(me)).map(|known| known.epoch);
        if !leaders.record(from, log, (epoch, version), isr) {
            return None;
        }
        leaders.superseded[0].extend(own.filter(|own| *own < epoch).map(|own| (log, own)));
        let standing =
            self.partitions.get(&log).filter(|_| has_resigned)?.replicated.replica.standing();
        let was_leader =
            standing.epoch == epoch && standing.leader.is_some_and(|id| id.node == from);
        was_leader.then(|| {
            self.active.nudge(log);
            self.active.classify(log, false);
            Step { log, cause: Cause::LeaderLost }
        })
    }

    /// This version of a log's replica set has had a leader.
    pub(crate) fn record_led_version(&mut self, log: LogId, version: u64) {
        let known = self.leaders.logs.entry(log).or_default();
        known.led_version = known.led_version.max(version);
    }

    /// Recomputes the ISR of a log that this node leads, and reports it if it is new.
    pub(crate) fn update_isr(&mut self, env: &mut Env, now: Mono, log: LogId) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        let Some(mut isr) = partition.leadership_mut().map(|led| std::mem::take(&mut led.isr))
        else {
            return;
        };
        let partition = self.partition(log);
        let (replica, epoch) = (&partition.replicated.replica, partition.epoch().0);
        let is_new = self.leaders.epoch(log) != Some(epoch);
        let inherited = self.leaders.isr(log);
        let is_empty = replica.log().start() == replica.log().end() && !isr.has_begun();
        // An incoming voter is left out: while the old set is still needed, a full ISR would tell
        // the operator that another node may go.
        let members = &replica.hard().configuration;
        let voters = replica.followers().iter().filter(|f| members.voters.contains(&f.id));
        let progress = voters.map(|follower| Progress {
            follower,
            is_alive: env.is_alive(follower.id),
            is_stalled: env.peers.condition(follower.id.node) == Some(Condition::Stalled),
            was_in_sync: inherited.map_or(is_empty, |isr| isr.contains(&follower.id.node)),
        });
        let has_changed = isr.update(now, replica, env.config.replica_lag_ms, progress);
        let version = members.version;
        let nodes = (has_changed || is_new).then(|| isr_nodes(env, &isr));
        let partition = self.partitions.get_mut(&log).expect("as above");
        partition.leadership_mut().expect("as above").isr = isr;
        if let Some(nodes) = nodes {
            if version > 1 {
                self.record_led_version(log, version);
            }
            self.report(env, log, epoch, nodes);
        }
    }

    /// Tells all nodes that this one has stopped leading a log, unless a successor has reported.
    pub(super) fn report_resignation(&mut self, env: &mut Env, log: LogId) {
        let known = self.leaders.logs.get(&log);
        if let Some(known) = known.filter(|known| known.leader == Some(env.me())) {
            self.report(env, log, known.epoch, Vec::new());
        }
    }

    fn report(&mut self, env: &mut Env, log: LogId, epoch: u32, isr: Vec<NodeId>) {
        let known = self.leaders.logs.get(&log).filter(|known| known.epoch == epoch);
        let version = known.map_or(0, |known| known.version.wrapping_add(1));
        let me = env.me();
        if self.leaders.record(me, log, (epoch, version), Some(isr.clone())) {
            self.leaders.logs.entry(log).or_default().own = Some(epoch);
            self.broadcast(env, LeaderReport { log, epoch, version, isr });
        }
    }

    /// Resigns the epochs that successors have ended, for nodes that their reports did not reach.
    /// The delay keeps the others from showing no leader in between.
    pub(crate) fn resign_superseded(&mut self, env: &mut Env) {
        let [recent, due] = &mut self.leaders.superseded;
        for (log, epoch) in std::mem::replace(due, std::mem::take(recent)) {
            self.broadcast(env, resignation(log, epoch));
        }
    }

    fn broadcast(&mut self, env: &mut Env, report: LeaderReport) {
        for node in env.peers.nodes().collect::<Vec<_>>() {
            self.leaders.relayed.extend(env.peers.relay_to(node).map(|_| node));
            self.leaders.send(env, node, report.clone());
        }
    }

    /// Tells a peer which logs this node leads. The way that it takes was not used before.
    pub(crate) fn announce_leaders(&self, env: &mut Env, to: NodeId) {
        for report in self.own_reports(env) {
            match env.peers.predates_queries(to) {
                true => self.leaders.send(env, to, report),
                false => self
                    .leaders
                    .frames(env, report)
                    .for_each(|frame| env.peers.say(to, &frame, &[])),
            }
        }
    }

    fn own_reports(&self, env: &Env) -> Vec<LeaderReport> {
        let own = self.leaders.logs.iter().filter(|(_, k)| k.leader == Some(env.me()));
        let report = |(log, known): (&LogId, &Known)| {
            let (epoch, version) = (known.epoch, known.version);
            Some(LeaderReport { log: *log, epoch, version, isr: known.isr.clone()? })
        };
        own.filter_map(report).collect()
    }

    /// Repeats all reports to a peer whose route has changed, since some may have been lost.
    pub(crate) fn relays_tick(&mut self, env: &mut Env, ticks: u64) {
        // A route may change and change back between two ticks.
        let (me, relayed) = (env.me(), std::mem::take(&mut self.leaders.relayed));
        for to in env.peers.nodes().collect::<Vec<_>>() {
            let relay = env.peers.relay_to(to);
            let before = match relay {
                Some(relay) => self.leaders.relays.insert(to, relay),
                None => self.leaders.relays.remove(&to),
            };
            if relay.is_some() && (relay != before || ticks.is_multiple_of(RELAY_TICKS)) {
                if let Some(listeners) = env.peers.listeners_for(to) {
                    env.peers.route(to, listeners);
                }
                env.peers.route(to, Frame::Hello(self.hello(env, Lane::Words)));
            } else if relay.is_some() || before.is_none() && !relayed.contains(&to) {
                continue;
            }
            let given_up = self.leaders.logs.iter().filter(|(_, k)| k.leader != Some(me));
            let resigned = given_up.filter_map(|(log, known)| Some(resignation(*log, known.own?)));
            let reports: Vec<_> = resigned.chain(self.own_reports(env)).collect();
            reports.into_iter().for_each(|report| self.leaders.send(env, to, report));
        }
    }

    /// A peer has connected anew, and will report what it still leads.
    pub(crate) fn reset_leaders(&mut self, node: NodeId) {
        self.leaders.reset(node);
    }

    /// How this node introduces itself on a lane.
    pub(crate) fn hello(&self, env: &Env, lane: Lane) -> Hello {
        Hello {
            node: env.me(),
            life: self.directory_id(),
            cluster: env.metadata.cluster_id().map(str::to_owned),
            members: self.metadata_replicas().version,
            endpoints: env.config.endpoints.clone(),
            rack: env.config.rack.clone(),
            has_words: lane == Lane::Words,
            began: env.peers.memory.own,
        }
    }

    /// Who leads a log and in which epoch, for a client that came through this listener.
    pub(crate) fn leader_for(
        &self,
        env: &Env,
        log: LogId,
        listener: ListenerId,
    ) -> Option<(Broker, Epoch)> {
        let is_current = |(node, _): &(_, _)| *node != env.me() || self.leads(log);
        let (node, epoch) = self.leader_of(log).filter(is_current)?;
        let own = || Broker {
            node,
            endpoint: env.config.endpoint(listener).clone(),
            rack: env.config.rack.clone(),
        };
        let broker = match node == env.me() {
            true => Some(own()),
            false => env.peers.broker(node, listener),
        };
        Some((broker?, epoch))
    }
}

fn isr_nodes(env: &Env, isr: &Isr) -> Vec<NodeId> {
    [env.me()].into_iter().chain(isr.followers().map(|id| id.node)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restarted_leader_of_the_same_epoch_is_believed() {
        let (mut leaders, log, nodes) = (Leaders::default(), LogId(1), [0, 2].map(NodeId));
        assert!(leaders.record(nodes[0], log, (1, 3), Some(vec![nodes[0]])));
        assert!(!leaders.record(nodes[0], log, (1, 2), Some(nodes.into())));
        leaders.reset(nodes[0]);
        assert!(leaders.record(nodes[0], log, (1, 2), Some(nodes.into())));
        assert_eq!(leaders.isr(log), Some(&nodes[..]));
    }
}
