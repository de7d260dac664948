//! What this node has seen of the others. Every node keeps it, so a new controller has a history.

use crate::base::Condition;
use crate::base::episodes::Episodes;
use crate::config::balance::BalanceConfig;
use crate::context::Local;
use crate::controller::resizing::is_reachable;
use crate::peers::Peers;
use crate::replicas::Replicas;
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use sordini_raft::NodeId;

/// One node.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// Whether this node or a peer reaches it.
    pub is_up: bool,
    /// None unless this node reaches it.
    pub condition: Option<Condition>,
    /// When it was last up, if this process has seen that.
    pub up_at: Option<Mono>,
    /// Since when it has been down while this node was in touch with a controller.
    pub down_since: Option<Mono>,
    pub healthy_since: Option<Mono>,
    /// Its disappearances without a shutdown.
    pub outages: Episodes,
    #[allow(dead_code)] // only a planted bug reads it
    pub has_been_down: bool,
}

impl Seen {
    pub fn down_ms(&self, now: Mono) -> u64 {
        self.down_since.map_or(0, |since| now.ms_since(since))
    }

    pub fn is_healthy_for(&self, now: Mono, ms: u64) -> bool {
        self.healthy_since.is_some_and(|since| now.ms_since(since) >= ms)
    }
}

/// The registered nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct Watch {
    nodes: BTreeMap<NodeId, Seen>,
    /// For a node whose registration is not committed.
    unseen: Seen,
}

impl Watch {
    pub fn of(&self, node: NodeId) -> &Seen {
        self.nodes.get(&node).unwrap_or(&self.unseen)
    }

    pub fn all(&self) -> impl Iterator<Item = (&NodeId, &Seen)> {
        self.nodes.iter()
    }

    pub fn observe(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        config: &BalanceConfig,
        now: Mono,
    ) {
        let registered = replicas.metadata.nodes();
        self.nodes.retain(|node, _| registered.contains_key(node));
        // A node that is cut off cannot tell who is gone.
        let can_tell = !replicas.health.is_cut_off();
        for node in registered.keys().copied() {
            let seen = self.nodes.entry(node).or_default();
            let is_up = is_reachable(local, peers, node);
            if seen.is_up && !is_up {
                seen.has_been_down = true;
                if can_tell && !peers.has_stopped(node) {
                    seen.outages.note(now, config.interval_ms);
                }
            }
            seen.is_up = is_up;
            seen.condition = match node == local.me() {
                true => Some(replicas.health.condition()),
                false => peers.condition(node),
            };
            seen.up_at = if is_up { Some(now) } else { seen.up_at };
            seen.down_since = (!is_up && can_tell).then_some(seen.down_since.unwrap_or(now));
            let is_healthy = seen.condition == Some(Condition::Healthy);
            seen.healthy_since = is_healthy.then_some(seen.healthy_since.unwrap_or(now));
        }
    }
}
