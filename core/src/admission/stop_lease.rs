//! The stop lease: with `controlled.shutdown.wait.ms`, a shutdown waits for its turn.
//!
//! A node holds the lease once the peers that have promised to stay suffice for all its logs. A
//! peer promises one node at a time, and a majority of the voters is needed, so there is one
//! holder. The controller has no part in it, and nothing is stored: a promise outlasts the round
//! that relies on it, and a new process waits for the length of a round before it takes part.

mod quorums;

use super::disk_probe::is_synced;
use crate::base::Condition;
use crate::context::Context;
use crate::metadata::FeatureLevel;
use crate::peers::Peers;
use crate::peers::frame::{Frame, StopMessage};
use crate::replicas::Replicas;
use crate::seam::Fact;
use rand_core::Rng;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{GroupSeq, Mono};
use sordini_mutant::mutant;
use sordini_raft::NodeId;

/// How long the promises of a round count, from its start.
const ROUND_MS: u64 = 5000;
/// How long a promise binds after the last request. The margin allows for clock drift.
const PROMISE_MS: u64 = 2 * ROUND_MS;
/// The pause after a round has timed out, in which nodes with higher IDs get their turn.
const BACKOFF_MS: u64 = 2000;
/// The interval between two passes over this node's partitions.
const CHECK_MS: u64 = 400;
/// How long a peer of an earlier feature level gets to show that it knows the lease.
const LEGACY_MS: u64 = 1000;
/// If all nodes were told to stop and none has returned for so long, the cluster is shutting down.
const ALL_STOPPING_MS: u64 = 30_000;
/// The interval between log lines about a wait.
const REPORT_MS: u64 = 10_000;

/// This node's own request, and its promise to another node.
#[derive(Clone, Debug, Default)]
pub(crate) struct StopLease {
    /// From when no round can rely on a promise of this node's previous process.
    usable_at: Option<Mono>,
    state: State,
    /// The number of this node's last round.
    round: u64,
    promise: Option<Promise>,
    /// The processes that are known to take part in the lease.
    participants: BTreeMap<NodeId, u64>,
    /// The processes that were told to stop.
    leaving: BTreeMap<NodeId, u64>,
}

#[derive(Clone, Debug, Default)]
enum State {
    #[default]
    Running,
    Waiting(Wait),
    /// The shutdown has begun, with the lease.
    Holding,
    /// It has begun without.
    Stopping,
}

#[derive(Clone, Debug, Default)]
struct Wait {
    until: Mono,
    round: Option<Round>,
    check_at: Mono,
    report_at: Mono,
    all_stopping_since: Option<Mono>,
    /// The result of the last check.
    obstacle: String,
}

#[derive(Clone, Debug)]
struct Round {
    started_at: Mono,
    /// The nodes that have promised, each with its process.
    promises: BTreeSet<(NodeId, u64)>,
}

#[derive(Clone, Copy, Debug)]
struct Promise {
    to: NodeId,
    process: u64,
    round: u64,
    until: Mono,
    /// The commit batch that proves the disk. An idle node would not notice that it hangs.
    probe: GroupSeq,
}

fn process_of(peers: &Peers, node: NodeId) -> Option<u64> {
    peers.hello(node).map(|hello| hello.began.process)
}

impl StopLease {
    /// Begins to wait for the lease, unless this node is waiting or stopping already.
    pub fn request(&mut self, cx: &mut Context<'_, '_>) {
        if !matches!(self.state, State::Running) {
            return;
        }
        let wait_ms = cx.local.config.shutdown_wait_ms;
        // A response to an earlier process must not match.
        self.round = cx.rng.next_u64() >> 1;
        self.state = State::Waiting(Wait {
            until: cx.now().after_ms(wait_ms),
            report_at: cx.now().after_ms(BACKOFF_MS),
            ..Wait::default()
        });
        let what = format!("asking the other nodes, for up to {wait_ms} ms");
        cx.turn.facts.push(Fact::StopDelayed(what));
    }

    /// The shutdown begins, with or without the lease.
    pub fn on_shutdown(&mut self, facts: &mut Vec<Fact>) {
        match self.state {
            State::Holding => return,
            State::Waiting(_) => facts.push(Fact::StopResumed { is_granted: false }),
            State::Running | State::Stopping => {}
        }
        self.state = State::Stopping;
    }

    /// Each tick of the cluster. Returns whether a wait is over, so that the shutdown must begin.
    pub fn tick(&mut self, replicas: &Replicas, cx: &mut Context<'_, '_>) -> bool {
        let (now, peers) = (cx.now(), &*cx.peers);
        self.usable_at.get_or_insert(now.after_ms(ROUND_MS));
        self.promise.take_if(|promise| {
            let is_replaced = process_of(peers, promise.to).is_some_and(|p| p != promise.process);
            promise.until <= now || is_replaced || peers.has_stopped(promise.to)
        });
        let is_over = match std::mem::take(&mut self.state) {
            State::Waiting(wait) => self.advance(wait, replicas, cx),
            state => {
                self.state = state;
                false
            }
        };
        let message = match self.state {
            State::Running | State::Stopping => return false,
            State::Waiting(Wait { round: None, .. }) => StopMessage::Release(self.round),
            State::Waiting(_) | State::Holding => StopMessage::Request(self.round),
        };
        cx.peers.say_all(&Frame::Stop(message));
        is_over
    }

    fn advance(&mut self, mut wait: Wait, replicas: &Replicas, cx: &mut Context<'_, '_>) -> bool {
        let (now, peers) = (cx.now(), &*cx.peers);
        if wait.round.take_if(|round| now.ms_since(round.started_at) >= ROUND_MS).is_some() {
            wait.check_at = now.after_ms(BACKOFF_MS);
        }
        if wait.check_at <= now {
            wait.check_at = now.after_ms(CHECK_MS);
            let Err(obstacle) = self.acquire(&mut wait.round, replicas, peers, now) else {
                self.state = State::Holding;
                cx.turn.facts.push(Fact::StopResumed { is_granted: true });
                return true;
            };
            wait.obstacle = obstacle;
        }
        let is_leaving = |node: NodeId| {
            let told = self.leaving.get(&node).copied();
            told.is_some() && told == process_of(peers, node) || peers.has_stopped(node)
        };
        let since = wait.all_stopping_since.unwrap_or(now);
        wait.all_stopping_since = peers.nodes().all(is_leaving).then_some(since);
        let cause = match wait.all_stopping_since {
            Some(since) if now.ms_since(since) >= ALL_STOPPING_MS => {
                Some("all nodes were told to stop, and none has returned".to_owned())
            }
            _ if wait.until <= now => {
                Some(format!("controlled.shutdown.wait.ms has passed, but {}", wait.obstacle))
            }
            _ => None,
        };
        if let Some(cause) = &cause {
            cx.turn.facts.push(Fact::Warning(format!("stopping without the stop lease: {cause}")));
        } else if wait.report_at <= now {
            wait.report_at = now.after_ms(REPORT_MS);
            cx.turn.facts.push(Fact::StopDelayed(wait.obstacle.clone()));
        }
        self.state = State::Waiting(wait);
        cause.is_some()
    }

    /// Begins, continues or gives up a round. Succeeds once its promises suffice.
    fn acquire(
        &mut self,
        round: &mut Option<Round>,
        replicas: &Replicas,
        peers: &Peers,
        now: Mono,
    ) -> Result<(), String> {
        if !self.is_usable(now) {
            return Err("this node has only just started".into());
        }
        if let Some(promise) = mutant!(J21, self.promise, None::<Promise>) {
            return Err(format!("node {} stops first", promise.to.0));
        }
        // A node that cannot stop anyway must not collect the promises that another one needs.
        let healthy = quorums::remaining(peers, |_| true);
        quorums::check(replicas, peers, &healthy).inspect_err(|_| *round = None)?;
        self.round += u64::from(round.is_none());
        let round = round.get_or_insert(Round { started_at: now, promises: BTreeSet::new() });
        let stays = |node: NodeId| {
            let Some(process) = process_of(peers, node) else { return false };
            // An earlier release cannot promise, so its heartbeats have to do.
            let is_legacy = now.ms_since(round.started_at) >= LEGACY_MS
                && self.participants.get(&node) != Some(&process)
                && peers.levels_of(node).is_some_and(|it| it.max < FeatureLevel::STOP_LEASE);
            mutant!(J21, is_legacy || round.promises.contains(&(node, process)), true)
        };
        quorums::check(replicas, peers, &quorums::remaining(peers, stays)).map_err(|why| {
            match healthy.iter().find(|node| !stays(**node)) {
                Some(node) => format!("node {} has not promised to stay", node.0),
                None => why,
            }
        })
    }

    fn is_usable(&self, now: Mono) -> bool {
        self.usable_at.is_some_and(|at| at <= now)
    }

    /// Handles a peer's message.
    pub fn on_message(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        from: NodeId,
        message: StopMessage,
    ) {
        let Some(process) = process_of(cx.peers, from) else { return };
        self.participants.insert(from, process);
        match message {
            StopMessage::Request(round) => {
                self.leaving.insert(from, process);
                let until = cx.now().after_ms(PROMISE_MS);
                let is_same =
                    |it: &Promise| (it.to, it.process, it.round) == (from, process, round);
                if let Some(promise) = self.promise.as_mut().filter(|it| is_same(it)) {
                    promise.until = until;
                } else if self.make_way(replicas, cx, from, round) {
                    let probe = replicas.probe_disk();
                    self.promise = Some(Promise { to: from, process, round, until, probe });
                }
                let response = match self.promise.filter(is_same) {
                    Some(promise) if is_synced(replicas, promise.probe) => {
                        StopMessage::Promise(round)
                    }
                    _ => StopMessage::Refusal(round),
                };
                cx.peers.say(from, &Frame::Stop(response), &[]);
            }
            StopMessage::Release(round) => {
                self.leaving.insert(from, process);
                self.promise.take_if(|promise| promise.to == from && promise.round <= round);
            }
            StopMessage::Promise(number) => {
                if let State::Waiting(Wait { round: Some(round), .. }) = &mut self.state
                    && number == self.round
                {
                    round.promises.insert((from, process));
                }
            }
            StopMessage::Refusal(_) | StopMessage::Probe(_) | StopMessage::Synced(_) => {}
        }
    }

    /// Whether this node can make a new promise. It gives up its own round for a lower node ID.
    fn make_way(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        to: NodeId,
        round: u64,
    ) -> bool {
        let is_free = self.is_usable(cx.now())
            && self.promise.is_none_or(|promise| promise.to == to && promise.round < round)
            && replicas.health.condition() == Condition::Healthy;
        match &mut self.state {
            State::Running => is_free,
            State::Waiting(wait) if is_free => {
                wait.round.take_if(|_| to < cx.local.me());
                wait.round.is_none()
            }
            _ => false,
        }
    }
}
