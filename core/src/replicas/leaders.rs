//! Who leads which log, and with which ISR. Leaders report both to every node, through a relay
//! where a link is broken, so that all nodes give clients the same answer.

use super::active::ActiveLogs;
use super::events::Step;
use super::partitions::Partitions;
use crate::base::Condition;
use crate::limits::Limits;
use crate::metadata::FeatureLevel;
use crate::partition::eras::ERA_EPOCHS;
use crate::partition::isr::{Isr, Progress};
use crate::peers::Peers;
use crate::peers::frame::{Frame, Hello, LeaderReport};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId, Mono};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Cause, FENCED_EPOCHS};

/// Reports through a relay are repeated every so many ticks: a lost one goes unnoticed there.
const RELAY_TICKS: u64 = 50;
/// A relayed report is forgotten after so many rounds, of so many ticks, of a working direct link.
const UNCONFIRMED_ROUNDS: u8 = 4;
const ROUND_TICKS: u64 = 5;
/// Each version of a replica set is assumed to have had fewer leader epochs than this.
const EPOCHS_PER_VERSION: u64 = 1 << 12;

/// The last report of each log's leader, this node's own included.
#[derive(Clone, Debug, Default)]
pub(crate) struct Leaders {
    logs: BTreeMap<LogId, Known>,
    /// The relay through which each unreachable peer was last told.
    relays: BTreeMap<NodeId, NodeId>,
    /// Peers that were sent a report through a relay since the last tick.
    relayed: BTreeSet<NodeId>,
    /// Logs whose report has come only through a relay, with the rounds for which its leader has
    /// been linked since.
    unconfirmed: BTreeMap<LogId, u8>,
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
    pub fn of(&self, partitions: &Partitions, log: LogId) -> Option<(NodeId, Epoch)> {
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
    fn is_superseded(&self, log: LogId, version: u64) -> bool {
        self.logs.get(&log).is_some_and(|known| known.led_version > version)
    }

    /// The first epoch of a log that begins, or continues after an unclean election, with this
    /// version of its replica set. Clients ignore a leader whose epoch is below one that they have
    /// seen, and the replicas that knew the highest one may be gone.
    pub(super) fn first_epoch(
        &self,
        partitions: &Partitions,
        limits: &Limits,
        log: LogId,
        version: u64,
    ) -> u32 {
        let own = partitions.get(&log).map(|partition| partition.epoch().0);
        let reported = self.epoch(log);
        // An election that is applied late must stay below the leader of a later one.
        if let Some(later) = reported.filter(|_| version > 1 && self.is_superseded(log, version)) {
            return epoch_above(limits, own, version).min(later.saturating_sub(FENCED_EPOCHS));
        }
        epoch_above(limits, own.max(reported), version)
    }

    /// The frames of a report. An epoch that may follow an unclean election gets its version.
    fn frames(
        &self,
        level: FeatureLevel,
        report: LeaderReport,
    ) -> impl Iterator<Item = Frame> + use<> {
        let version = self.logs.get(&report.log).map_or(0, |known| known.led_version);
        let is_possible = level >= FeatureLevel::UNCLEAN_ELECTION;
        let has_jumped = is_possible && version > 1 && report.epoch >= FENCED_EPOCHS;
        let led = has_jumped.then_some(Frame::LedVersion { log: report.log, version });
        led.into_iter().chain([Frame::Leader(report)])
    }

    fn send(&self, peers: &mut Peers, level: FeatureLevel, to: NodeId, report: LeaderReport) {
        if !peers.predates_queries(to) {
            self.frames(level, report).for_each(|frame| peers.route(to, frame));
        } else if !report.isr.is_empty() {
            peers.say(to, &Frame::Leads { log: report.log, epoch: report.epoch }, &[]);
        }
    }

    /// A log was deleted.
    pub(super) fn forget(&mut self, log: LogId) {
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

    /// The same for the reports that came only through a relay, perhaps from its previous process.
    pub fn reset_relayed(&mut self, node: NodeId) {
        for log in self.unconfirmed.keys() {
            if let Some(known) = self.logs.get_mut(log).filter(|known| known.leader == Some(node)) {
                (known.leader, known.version) = (None, 0);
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
        self.unconfirmed.remove(&log);
        match isr {
            Some(isr) if isr.is_empty() => known.leader = None,
            isr => (known.leader, known.isr) = (Some(from), isr),
        }
        true
    }

    /// Whether this very report is the last one, and has come directly from its leader.
    pub fn is_confirmed(&self, from: NodeId, log: LogId, at: (u32, u32)) -> bool {
        let is_it =
            |known: &Known| (known.leader, (known.epoch, known.version)) == (Some(from), at);
        self.logs.get(&log).is_some_and(is_it) && !self.unconfirmed.contains_key(&log)
    }

    /// A report that was not confirmed has come through a relay, and may have been recorded.
    pub fn note_relayed(&mut self, from: NodeId, log: LogId, at: (u32, u32)) {
        if self.is_confirmed(from, log, at) {
            self.unconfirmed.insert(log, 0);
        }
    }

    /// A leader repeats its reports once its direct link works again. One that it does not repeat
    /// is from its previous process, and was overtaken by the new one's hello.
    fn expire_unconfirmed(&mut self, is_linked: impl Fn(NodeId) -> bool) {
        self.unconfirmed.retain(|log, rounds| {
            let Some(known) = self.logs.get_mut(log) else { return false };
            *rounds = if known.leader.is_some_and(&is_linked) { *rounds + 1 } else { 0 };
            if *rounds == UNCONFIRMED_ROUNDS {
                (known.leader, known.version) = (None, 0);
            }
            known.leader.is_some()
        });
    }

    /// The size of the ISR of a log that this node leads.
    pub fn isr_len(&self, log: LogId) -> usize {
        self.isr(log).map_or(1, <[NodeId]>::len)
    }

    /// Records a leader's report; `isr` is none if its release reports none. A resignation steps
    /// this node's replica.
    pub fn on_report(
        &mut self,
        partitions: &Partitions,
        active: &mut ActiveLogs,
        me: NodeId,
        (from, log): (NodeId, LogId),
        (epoch, version): (u32, u32),
        isr: Option<Vec<NodeId>>,
    ) -> Option<Step> {
        let has_resigned = isr.as_ref().is_some_and(Vec::is_empty);

        let own = self.logs.get(&log).filter(|k| k.leader == Some(me)).map(|known| known.epoch);
        if !self.record(from, log, (epoch, version), isr) {
            return None;
        }
        self.superseded[0].extend(own.filter(|own| *own < epoch).map(|own| (log, own)));
        let standing = partitions.get(&log).filter(|_| has_resigned)?.replicated.replica.standing();
        let was_leader =
            standing.epoch == epoch && standing.leader.is_some_and(|id| id.node == from);
        was_leader.then(|| {
            active.nudge(log);
            active.classify(log, false);
            Step { log, cause: Cause::LeaderLost }
        })
    }

    /// This version of a log's replica set has had a leader.
    pub fn record_led_version(&mut self, log: LogId, version: u64) {
        let known = self.logs.entry(log).or_default();
        known.led_version = known.led_version.max(version);
    }

    /// Recomputes the ISR of a log that this node leads, and reports it if it is new. A follower
    /// may lag by `lag_ms`, unless it is behind a link that has been down for a while.
    pub(super) fn update_isr(
        &mut self,
        partitions: &mut Partitions,
        peers: &mut Peers,
        level: FeatureLevel,
        (now, lag_ms, lacks_link): (Mono, u64, bool),
        log: LogId,
    ) {
        let Some(partition) = partitions.get_mut(&log) else { return };
        let Some(mut isr) = partition.leadership_mut().map(|led| std::mem::take(&mut led.isr))
        else {
            return;
        };
        let (replica, epoch) = (&partition.replicated.replica, partition.epoch().0);
        let is_new = self.epoch(log) != Some(epoch);
        let inherited = self.isr(log);
        // A follower may still keep records that this replica has offloaded.
        let is_empty = replica.log().start() == replica.log().end()
            && !isr.has_begun()
            && !(partition.has_manifest() && replica.log().start() > 0);
        // An incoming voter is left out: while the old set is still needed, a full ISR would tell
        // the operator that another node may go.
        let members = &replica.hard().configuration;
        let voters = replica.followers().iter().filter(|f| members.voters.contains(&f.id));
        let progress = voters.map(|follower| Progress {
            follower,
            is_alive: peers.is_replica_alive(follower.id),
            is_stalled: peers.condition(follower.id.node) == Some(Condition::Stalled)
                || lacks_link && !peers.is_linked(follower.id.node),
            was_in_sync: inherited.map_or(is_empty, |isr| isr.contains(&follower.id.node)),
        });
        let has_changed = isr.update(now, replica, lag_ms, progress);
        let version = members.version;
        let nodes = (has_changed || is_new).then(|| isr_nodes(peers.me(), &isr));
        partition.leadership_mut().expect("as above").isr = isr;
        if let Some(nodes) = nodes {
            if version > 1 {
                self.record_led_version(log, version);
            }
            self.report(peers, level, log, epoch, nodes);
        }
    }

    /// Tells all nodes that this one has stopped leading a log, unless a successor has reported.
    pub(super) fn report_resignation(
        &mut self,
        peers: &mut Peers,
        level: FeatureLevel,
        log: LogId,
    ) {
        let known = self.logs.get(&log);
        if let Some(known) = known.filter(|known| known.leader == Some(peers.me())) {
            self.report(peers, level, log, known.epoch, Vec::new());
        }
    }

    fn report(
        &mut self,
        peers: &mut Peers,
        level: FeatureLevel,
        log: LogId,
        epoch: u32,
        isr: Vec<NodeId>,
    ) {
        let known = self.logs.get(&log).filter(|known| known.epoch == epoch);
        let version = known.map_or(0, |known| known.version.wrapping_add(1));
        let me = peers.me();
        if self.record(me, log, (epoch, version), Some(isr.clone())) {
            self.logs.entry(log).or_default().own = Some(epoch);
            self.broadcast(peers, level, LeaderReport { log, epoch, version, isr });
        }
    }

    /// Resigns the epochs that successors have ended, for nodes that their reports did not reach.
    /// The delay keeps the others from showing no leader in between.
    pub fn resign_superseded(&mut self, peers: &mut Peers, level: FeatureLevel) {
        let [recent, due] = &mut self.superseded;
        for (log, epoch) in std::mem::replace(due, std::mem::take(recent)) {
            self.broadcast(peers, level, resignation(log, epoch));
        }
    }

    fn broadcast(&mut self, peers: &mut Peers, level: FeatureLevel, report: LeaderReport) {
        for node in peers.nodes().collect::<Vec<_>>() {
            self.relayed.extend(peers.relay_to(node).map(|_| node));
            self.send(peers, level, node, report.clone());
        }
    }

    /// Tells a peer which logs this node leads. The way that it takes was not used before.
    pub fn announce(&self, peers: &mut Peers, level: FeatureLevel, to: NodeId) {
        for report in self.own_reports(peers.me()) {
            match peers.predates_queries(to) {
                true => self.send(peers, level, to, report),
                false => self.frames(level, report).for_each(|frame| peers.say(to, &frame, &[])),
            }
        }
    }

    fn own_reports(&self, me: NodeId) -> Vec<LeaderReport> {
        let own = self.logs.iter().filter(|(_, k)| k.leader == Some(me));
        let report = |(log, known): (&LogId, &Known)| {
            let (epoch, version) = (known.epoch, known.version);
            Some(LeaderReport { log: *log, epoch, version, isr: known.isr.clone()? })
        };
        own.filter_map(report).collect()
    }

    /// Repeats all reports to a peer whose route has changed, since some may have been lost.
    pub fn relays_tick(
        &mut self,
        peers: &mut Peers,
        level: FeatureLevel,
        hello: &Hello,
        ticks: u64,
    ) {
        if ticks.is_multiple_of(ROUND_TICKS) {
            self.expire_unconfirmed(|node| {
                peers.is_linked(node) && peers.is_heard(node) && peers.relay_to(node).is_none()
            });
        }
        // A route may change and change back between two ticks.
        let (me, relayed) = (peers.me(), std::mem::take(&mut self.relayed));
        for to in peers.nodes().collect::<Vec<_>>() {
            let relay = peers.relay_to(to);
            let before = match relay {
                Some(relay) => self.relays.insert(to, relay),
                None => self.relays.remove(&to),
            };
            if relay.is_some() && (relay != before || ticks.is_multiple_of(RELAY_TICKS)) {
                if let Some(listeners) = peers.listeners_for(to) {
                    peers.route(to, listeners);
                }
                peers.route(to, Frame::Hello(hello.clone()));
            } else if relay.is_some() || before.is_none() && !relayed.contains(&to) {
                continue;
            }
            let given_up = self.logs.iter().filter(|(_, k)| k.leader != Some(me));
            let resigned = given_up.filter_map(|(log, known)| Some(resignation(*log, known.own?)));
            let reports: Vec<_> = resigned.chain(self.own_reports(peers.me())).collect();
            reports.into_iter().for_each(|report| self.send(peers, level, to, report));
        }
    }
}

/// The report that ends an epoch, whatever was reported before.
fn resignation(log: LogId, epoch: u32) -> LeaderReport {
    LeaderReport { log, epoch, version: u32::MAX, isr: Vec::new() }
}

/// The lowest version whose assumed epoch is safely above `known`. An unclean election at that
/// version or a later one gets its epoch from the version alone, so two elections never share one.
pub(crate) fn version_above(limits: &Limits, known: u32, current: u64) -> u64 {
    // The survivor may have seen some more epochs than the controller.
    let floor = u64::from(known) + 4 * u64::from(FENCED_EPOCHS);
    1 + floor.saturating_sub(origin(limits, known, current + 1)).div_ceil(EPOCHS_PER_VERSION)
}

/// The assumed epoch of version 1. A mirror moves a log to an era that its versions have not
/// reached, so they count from the start of that era.
fn origin(limits: &Limits, known: u32, version: u64) -> u64 {
    let first = u64::from(limits.first_leader_epoch);
    let fits_an_era = first + version * EPOCHS_PER_VERSION <= ERA_EPOCHS.into();
    first + if fits_an_era { u64::from(known - known % ERA_EPOCHS) } else { 0 }
}

fn epoch_above(limits: &Limits, known: Option<u32>, version: u64) -> u32 {
    let known = known.filter(|_| version > 1);
    let above_known = known.map_or(0, |epoch| u64::from(epoch) + 2 * u64::from(FENCED_EPOCHS));
    let assumed = origin(limits, known.unwrap_or(0), version) + (version - 1) * EPOCHS_PER_VERSION;
    // Leader epochs are signed on the wire, and later elections need some too.
    assumed.max(above_known).min(i32::MAX as u64 - u64::from(FENCED_EPOCHS)) as u32
}

fn isr_nodes(me: NodeId, isr: &Isr) -> Vec<NodeId> {
    [me].into_iter().chain(isr.followers().map(|id| id.node)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_unclean_elections_of_an_old_log_do_not_share_an_epoch() {
        let limits = Limits::default();
        let epoch = |known, version| epoch_above(&limits, Some(known), version);
        assert_eq!(epoch(20_000, 2), epoch(20_000, 3), "why versions are skipped");
        for known in [0, 2048, 2049, 4095, 4096, 20_000, 100_000] {
            let version = version_above(&limits, known, 1).max(2);
            // The first survivor is ahead of what the controller knew, and the second behind.
            let (first, second) = (epoch(known + 1000, version), epoch(known / 2, version + 1));
            assert!(first >= known + 1000 + FENCED_EPOCHS, "{known}");
            assert!(second >= first + FENCED_EPOCHS, "{known}");
        }
        assert_eq!(version_above(&limits, 2048, 1), 2, "a young log skips nothing");
    }

    #[test]
    fn two_unclean_elections_of_a_mirrored_log_do_not_share_an_epoch() {
        let limits = Limits::default();
        for known in [1_000_001, 1_020_000, 2_000_002, 7_100_000] {
            let version = version_above(&limits, known, 3).max(4);
            assert!(version < 64, "one election cannot skip to version {version}");
            let [first, second] = [0, 1].map(|n| epoch_above(&limits, Some(known), version + n));
            assert!(first >= known + FENCED_EPOCHS && second >= first + FENCED_EPOCHS, "{known}");
            assert_eq!(second / ERA_EPOCHS, known / ERA_EPOCHS, "it would pass for a cut-over");
        }
        // Its own versions have taken this log beyond the first era.
        assert_eq!(epoch_above(&limits, Some(1_200_000), 301), 300 * 4096);
    }

    #[test]
    fn a_relayed_report_is_forgotten_unless_its_linked_leader_repeats_it() {
        let (mut leaders, node, at) = (Leaders::default(), NodeId(0), (2, 1));
        for log in [LogId(1), LogId(2)] {
            leaders.record(node, log, at, Some(vec![node]));
            leaders.note_relayed(node, log, at);
        }
        let mut after_rounds = |is_linked: bool, repeated: Option<LogId>| {
            if let Some(log) = repeated {
                leaders.record(node, log, at, Some(vec![node]));
            }
            (0..UNCONFIRMED_ROUNDS).for_each(|_| leaders.expire_unconfirmed(|_| is_linked));
            [1, 2].map(|log| leaders.logs[&LogId(log)].leader)
        };
        assert_eq!(after_rounds(false, None), [Some(node), Some(node)]);
        assert_eq!(after_rounds(true, Some(LogId(2))), [None, Some(node)]);
    }

    #[test]
    fn a_relayed_hello_erases_no_direct_report() {
        let (mut leaders, node, at) = (Leaders::default(), NodeId(0), (2, 1));
        for log in [LogId(1), LogId(2)] {
            leaders.record(node, log, at, Some(vec![node]));
        }
        leaders.note_relayed(node, LogId(1), at);
        leaders.reset_relayed(node);
        assert_eq!([1, 2].map(|log| leaders.logs[&LogId(log)].leader), [None, Some(node)]);
    }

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
