//! The negotiation of feature levels between nodes.
//!
//! A peer is refused unless it supports the committed level. A level that is only proposed may
//! still be lost, so it merely keeps the metadata log from such a peer.

use super::Admission;
use crate::base::ConnId;
use crate::context::{Local, TurnContext};
use crate::metadata::{Committed, FeatureLevel, LevelRange, Metadata, batch_level};
use crate::peers::Peers;
use crate::peers::frame::{Frame, Handshake, Levels};
use crate::seam::Fact;
use sordini_btree::BTreeSet;
use sordini_log::LogId;
use sordini_raft::NodeId;
use sordini_wire::batch::{self, Batch};

/// The frame that tells a peer this node's levels.
pub(super) fn offer(metadata: &Metadata, local: &Local) -> Frame {
    let (supported, current) = (local.supported_levels(), metadata.feature_level());
    Frame::Handshake(Handshake::Levels(Levels { supported, current }))
}

/// Whether a peer of this cluster may connect with the levels that it offered. Rejects it if not.
pub(super) fn check_peer(
    metadata: &Metadata,
    local: &Local,
    peers: &mut Peers,
    ctx: &mut TurnContext<'_>,
    conn: ConnId,
    node: NodeId,
) -> bool {
    let theirs = peers.offered_levels(conn);
    stop_if_unsupported(local, ctx, node, theirs);
    let own = local.supported_levels();
    let Some(why) = mismatch(node, theirs.supported, own, metadata.feature_level()) else {
        return true;
    };
    peers.send_handshake(node, &offer(metadata, local));
    peers.refuse(conn, why);
    // Otherwise it would still be sent what was meant for its previous process.
    peers.disconnect(node);
    false
}

fn mismatch(
    node: NodeId,
    theirs: LevelRange,
    own: LevelRange,
    current: FeatureLevel,
) -> Option<String> {
    let cause = match theirs.overlaps(own) {
        true if theirs.contains(current) => return None,
        true => format!("the cluster is at level {current}"),
        false => format!("this node supports {own}"),
    };
    let remedy = match theirs.max < current {
        true => format!("run a release that supports level {current} on that node"),
        false => format!("upgrade the cluster to level {} before that node", theirs.min),
    };
    Some(format!("node {} supports {theirs}, but {cause}: {remedy}", node.0))
}

/// Stops this node if a peer has committed a level above those that it supports.
pub(super) fn stop_if_unsupported(
    local: &Local,
    ctx: &mut TurnContext<'_>,
    by: NodeId,
    of: Levels,
) {
    if of.current > local.supported_levels().max {
        let what = format!("the cluster of node {}", by.0);
        ctx.facts.push(Fact::Fatal(local.unsupported_level(&what, of.current)));
    }
}

/// The level was raised: tells all peers, and disconnects those that were rolled back meanwhile.
pub(crate) fn enforce_level(metadata: &Metadata, local: &Local, peers: &mut Peers) {
    let level = metadata.feature_level();
    for node in peers.nodes().collect::<Vec<_>>() {
        peers.send_handshake(node, &offer(metadata, local));
        if peers.levels_of(node).is_some_and(|levels| !levels.contains(level)) {
            peers.disconnect(node);
        }
    }
}

/// Whether a frame has nothing that `feature.level.max` excludes. The sender may not know yet that
/// this node has restarted with that key.
pub(crate) fn is_supported(local: &Local, frame: &Frame) -> bool {
    let max = local.supported_levels().max;
    let Frame::Log { log: LogId::METADATA, batches, .. } = frame else {
        return frame.level() <= max;
    };
    let is_above = |batch: Batch| batch_level(&batch).is_some_and(|level| level > max);
    max == FeatureLevel::LATEST
        || !batch::split(batches.clone()).unwrap_or_default().into_iter().any(is_above)
}

impl Admission {
    /// Warns once of each peer that is kept from the metadata log by a level that is not committed.
    pub(super) fn warn_of_rollbacks(
        &mut self,
        metadata: &Committed<Metadata>,
        local: &Local,
        peers: &Peers,
        ctx: &mut TurnContext<'_>,
    ) {
        let is_excluded = |node: &NodeId| {
            peers.is_alive(*node) && !local.can_read_metadata(peers, metadata, *node)
        };
        let excluded: BTreeSet<NodeId> = peers.nodes().filter(is_excluded).collect();
        for node in excluded.difference(&self.rolled_back) {
            ctx.facts.push(Fact::Warning(format!(
                "node {} does not support feature level {}, which is being set, so it gets no \
                 metadata from this node: upgrade it",
                node.0,
                metadata.drafted_level()
            )));
        }
        self.rolled_back = excluded;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn why(theirs: (u16, u16), own: (u16, u16), current: u16) -> Option<String> {
        let range = |(min, max)| LevelRange { min: FeatureLevel(min), max: FeatureLevel(max) };
        mismatch(NodeId(7), range(theirs), range(own), FeatureLevel(current))
    }

    #[test]
    fn a_peer_must_support_the_level_of_the_cluster() {
        assert_eq!(why((1, 1), (1, 2), 1), None);
        assert_eq!(why((2, 5), (1, 2), 2), None);
        let refusals = [
            (why((1, 1), (1, 2), 2), "the cluster is at level 2: run a release that supports"),
            (why((2, 3), (1, 2), 1), "the cluster is at level 1: upgrade the cluster to level 2"),
            (why((3, 4), (1, 2), 2), "node supports feature levels 1 to 2: upgrade the cluster"),
        ];
        for (why, expected) in refusals {
            assert!(why.as_ref().is_some_and(|why| why.contains(expected)), "{why:?}");
        }
    }
}
