//! The disk probe: before the controller reports nodes as healthy, each syncs its journal.
//!
//! An idle node writes nothing, so it would not notice that its disk hangs. A probe runs only while
//! a request waits for it, and each retry of that request repeats the messages.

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
/// How long the result of a round is reused. This also limits the rate of the writes.
const REUSE_MS: u64 = 500;

/// The controller's round, and this node's sync for one.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskProbe {
    round: Option<Round>,
    /// The last round for which this node has written, and the commit batch.
    write: Option<(u64, GroupSeq)>,
}

#[derive(Clone, Debug)]
struct Round {
    number: u64,
    deadline: Mono,
    expires: Mono,
    synced: BTreeSet<NodeId>,
}

/// Whether the write of [`Replicas::probe_disk`] has proved the disk.
pub(super) fn is_synced(replicas: &Replicas, probe: GroupSeq) -> bool {
    mutant!(J22, probe <= replicas.storage().durable(), true)
}

impl DiskProbe {
    /// Begins or continues a round. Once it is over, returns the nodes that call themselves healthy
    /// but have not synced.
    pub fn poll(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) -> Option<Vec<NodeId>> {
        let (now, me) = (cx.now(), cx.local.me());
        let mut round = self.round.take().filter(|it| now < it.expires).unwrap_or_else(|| Round {
            // A response to an earlier process or controller must not match.
            number: cx.rng.next_u64(),
            deadline: now.after_ms(ROUND_MS),
            expires: now.after_ms(ROUND_MS + 2 * REUSE_MS),
            synced: BTreeSet::new(),
        });
        if self.sync(replicas, cx, round.number) {
            round.synced.insert(me);
        }
        let is_missing = |node: &NodeId| {
            // An earlier release skips the message, so its heartbeats have to do.
            let levels = cx.peers.levels_of(*node);
            (*node == me || levels.is_some_and(|it| it.max >= FeatureLevel::STOP_LEASE))
                && !round.synced.contains(node)
                && reported_condition(replicas, cx.local, cx.peers, *node)
                    == Some(Condition::Healthy)
        };
        let missing: Vec<NodeId> = cx.peers.nodes().chain([me]).filter(is_missing).collect();
        let is_over = missing.is_empty() || round.deadline <= now;
        if is_over {
            round.expires = round.expires.min(now.after_ms(REUSE_MS));
        } else {
            let request = Frame::Stop(StopMessage::Probe(round.number));
            missing.iter().for_each(|node| cx.peers.say(*node, &request, &[]));
        }
        self.round = Some(round);
        is_over.then_some(missing)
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
