//! The disk probe: before the controller reports nodes as healthy, each syncs its journal.
//!
//! An idle node writes nothing, so it would not notice that its disk hangs. A probe runs only while
//! a request waits for it, and each retry of that request repeats the messages. Requests share a
//! round, and one that arrives during a round waits for the next.

use crate::base::Condition;
use crate::context::{Context, Local, Stage};
use crate::metadata::FeatureLevel;
use crate::peers::Peers;
use crate::peers::frame::{Frame, StopMessage};
use crate::replicas::Replicas;
use rand_core::Rng;
use sordini_btree::BTreeSet;
use sordini_log::{GroupSeq, Mono, Room};
use sordini_mutant::mutant;
use sordini_raft::NodeId;

/// How long a round waits for a sync. A cluster's node reports a stall by itself after 5 s.
const ROUND_MS: u64 = 6000;
/// The least time between the starts of two rounds, which limits the rate of the writes.
const INTERVAL_MS: u64 = 100;
/// A round that no request has polled for so long proves nothing: its messages were not repeated.
const ABANDONED_MS: u64 = 2000;
/// How long a result serves forwarded requests, whose retries look like new requests.
const REUSE_MS: u64 = 500;

/// The controller's rounds, and this node's sync for one.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskProbe {
    round: Option<Round>,
    /// The last round that has ended.
    ended: Option<Round>,
    /// The last round for which this node has written, and the commit batch.
    write: Option<(u64, GroupSeq)>,
}

#[derive(Clone, Debug)]
struct Round {
    number: u64,
    began: Mono,
    polled: Mono,
    synced: BTreeSet<NodeId>,
}

impl Round {
    /// The nodes that call themselves healthy but have not synced.
    fn missing(&self, replicas: &Replicas, cx: &Context<'_, '_>) -> Vec<NodeId> {
        let me = cx.local.me();
        let is_missing = |node: &NodeId| {
            // An earlier release skips the message, so its heartbeats have to do.
            let levels = cx.peers.levels_of(*node);
            (*node == me || levels.is_some_and(|it| it.max >= FeatureLevel::STOP_LEASE))
                && !self.synced.contains(node)
                && reported_condition(replicas, cx.local, cx.peers, *node)
                    == Some(Condition::Healthy)
        };
        cx.peers.nodes().chain([me]).filter(is_missing).collect()
    }

    fn has_timed_out(&self) -> bool {
        self.began.after_ms(ROUND_MS) <= self.polled
    }
}

/// Whether the write of [`Replicas::probe_disk`] has proved the disk.
pub(super) fn is_synced(replicas: &Replicas, probe: GroupSeq) -> bool {
    mutant!(J22, probe <= replicas.storage().durable(), true)
}

impl DiskProbe {
    /// Returns the nodes that call themselves healthy but have not synced for the current request,
    /// or none if it must wait.
    pub fn poll(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) -> Option<Vec<NodeId>> {
        self.result(replicas, cx).or_else(|| {
            self.advance(replicas, cx);
            self.result(replicas, cx)
        })
    }

    /// The result of the last round, if that is recent enough for the current request.
    fn result(&self, replicas: &Replicas, cx: &Context<'_, '_>) -> Option<Vec<NodeId>> {
        let (now, request) = (cx.now(), &cx.turn.request);
        let round = self.ended.as_ref().filter(|round| match request.is_forwarded {
            true => now < round.polled.after_ms(REUSE_MS),
            false => request.held_since.unwrap_or(now) <= round.began,
        })?;
        // A node that has become healthy since was not asked.
        Some(round.missing(replicas, cx)).filter(|all| all.is_empty() || round.has_timed_out())
    }

    /// Begins or continues a round.
    fn advance(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        let now = cx.now();
        if self.ended.as_ref().is_some_and(|round| now < round.began.after_ms(INTERVAL_MS)) {
            return;
        }
        let running = self.round.take().filter(|round| now < round.polled.after_ms(ABANDONED_MS));
        let mut round = running.unwrap_or_else(|| Round {
            // A response to an earlier process or controller must not match.
            number: cx.rng.next_u64(),
            began: now,
            polled: now,
            synced: BTreeSet::new(),
        });
        round.polled = now;
        if self.sync(replicas, cx, round.number) {
            round.synced.insert(cx.local.me());
        }
        let missing = round.missing(replicas, cx);
        if missing.is_empty() || round.has_timed_out() {
            self.ended = Some(round);
        } else {
            let request = Frame::Stop(StopMessage::Probe(round.number));
            missing.iter().for_each(|node| cx.peers.say(*node, &request, &[]));
            self.round = Some(round);
        }
    }

    /// The controller asks for a sync.
    pub fn on_probe(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        from: NodeId,
        round: u64,
    ) {
        if self.sync(replicas, cx, round) {
            cx.peers.say(from, &Frame::Stop(StopMessage::Synced(round)), &[]);
        }
    }

    /// A peer has synced.
    pub fn on_synced(&mut self, from: NodeId, number: u64) {
        if let Some(round) = self.round.as_mut().filter(|round| round.number == number) {
            round.synced.insert(from);
        }
    }

    /// Writes once for each round. Returns whether that write is durable.
    fn sync(&mut self, replicas: &mut Replicas, cx: &Context<'_, '_>, round: u64) -> bool {
        self.write.take_if(|(number, _)| *number != round);
        let condition = reported_condition(replicas, cx.local, cx.peers, cx.local.me());
        // The condition is that of the last tick, and a shutdown may have begun since.
        if condition == Some(Condition::Healthy) && cx.local.stage == Stage::Serving {
            self.write.get_or_insert_with(|| (round, replicas.probe_disk()));
        }
        self.write.is_some_and(|(_, batch)| is_synced(replicas, batch))
    }
}

/// What a node that is alive says of itself.
pub(crate) fn reported_condition(
    replicas: &Replicas,
    local: &Local,
    peers: &Peers,
    node: NodeId,
) -> Option<Condition> {
    match node == local.me() {
        true if local.is_clustered() => Some(replicas.health.condition()),
        true if local.stage == Stage::Draining => Some(Condition::Stopping),
        true if replicas.storage().room() == Room::ReadOnly => Some(Condition::DiskFull),
        true => Some(Condition::Healthy),
        false => peers.condition(node),
    }
}
