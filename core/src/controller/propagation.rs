//! Delays the response to a metadata change until every live node has applied it.

use super::Controller;
use crate::base::Need;
use crate::context::{Local, TurnContext};
use crate::peers::Peers;
use crate::peers::frame::Frame;
use crate::replicas::Replicas;
use crate::waits::Waits;
use sordini_log::{LogId, Mono, Offset};
use sordini_raft::NodeId;

/// How long a response waits for other nodes to apply a metadata change, ms.
const PROPAGATION_MS_MAX: u64 = 1000;

impl Controller {
    /// This node has applied the metadata up to `end`. The controller begins to wait for the
    /// others, and any other node tells the controller.
    pub(crate) fn propagate(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        waits: &mut Waits,
        ctx: &TurnContext<'_>,
        end: Offset,
    ) {
        if !local.is_clustered() {
            return;
        }
        if replicas.is_controller() {
            waits.begin_propagation(end, ctx.now.mono.after_ms(PROPAGATION_MS_MAX));
            replicas.announce_high_watermark();
            self.check_propagation(peers, waits, ctx.now.mono);
        } else if let Some((leader, _)) = replicas.leader_of(LogId::METADATA) {
            peers.say(leader, &Frame::Knows { end }, &[]);
        }
        self.producer_ids_committed(replicas, local, peers, waits, end);
    }

    /// Releases the responses whose changes every live node has applied.
    pub(crate) fn check_propagation(&self, peers: &Peers, waits: &mut Waits, now: Mono) {
        let alive = peers.nodes().filter(|node| peers.is_alive(*node));
        let known = alive.map(|node| self.applied.get(&node).copied().unwrap_or(Offset(0)));
        let known = known.min().unwrap_or(Offset(u64::MAX));
        waits.advance_propagation(known, now);
    }

    /// What the response to a metadata change needs, so that the next request finds it on any node.
    pub(crate) fn propagation_need(&self, replicas: &Replicas, local: &Local) -> Option<Need> {
        let end = replicas.partition(LogId::METADATA).end();
        local.is_clustered().then_some(Need::Spread { end })
    }

    /// A peer has applied the metadata up to `end`.
    pub(crate) fn on_metadata_applied(
        &mut self,
        peers: &Peers,
        waits: &mut Waits,
        now: Mono,
        from: NodeId,
        end: Offset,
    ) {
        self.applied.insert(from, end);
        self.check_propagation(peers, waits, now);
    }
}
