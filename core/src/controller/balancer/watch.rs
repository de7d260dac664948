//! What this node has seen of the others. Every node keeps it, so a new controller has a history.

use super::Balancer;
use super::absence::{Absence, Service};
use super::census::{Census, Count};
use super::reports::Reports;
use crate::base::Condition;
use crate::base::episodes::Episodes;
use crate::config::balance::BalanceConfig;
use crate::context::Local;
use crate::controller::resizing::is_reachable;
use crate::peers::Peers;
use crate::replicas::Replicas;
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use sordini_mutant::mutant;
use sordini_raft::NodeId;

/// Of a longer time between two ticks, this process has watched only so much, ms.
const TICK_MS_MAX: u64 = 1000;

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
    pub absence: Absence,
    /// Whether its disk or its workers complete nothing.
    pub is_hung: bool,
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

    fn service(&self, count: Count, is_lost: bool, is_hung: bool) -> Service {
        // Moving some replicas of a lost node away must not make it look recovered.
        let tolerated = if is_lost { 0 } else { count.voters / 2 };
        match self.condition {
            _ if !self.is_up => Service::Down,
            Some(Condition::Stalled) => mutant!(Z10, Service::Stalled, Service::InSync),
            Some(Condition::DiskFull | Condition::Stopping) if is_hung => Service::Stalled,
            // The goal of disk space relieves it, with fewer copies.
            Some(Condition::DiskFull) => Service::InSync,
            Some(Condition::Lagging | Condition::Stopping) => Service::Behind,
            _ if count.out_of_sync > tolerated => Service::Behind,
            _ => Service::InSync,
        }
    }
}

/// The registered nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct Watch {
    nodes: BTreeMap<NodeId, Seen>,
    /// For a node whose registration is not committed.
    unseen: Seen,
    census: Census,
    observed_at: Option<Mono>,
}

impl Watch {
    pub fn of(&self, node: NodeId) -> &Seen {
        self.nodes.get(&node).unwrap_or(&self.unseen)
    }

    pub fn all(&self) -> impl Iterator<Item = (&NodeId, &Seen)> {
        self.nodes.iter()
    }

    pub fn note_progress(&mut self, node: NodeId) {
        if let Some(seen) = self.nodes.get_mut(&node) {
            seen.absence.note_progress();
        }
    }

    pub fn observe(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        reports: &Reports,
        config: &BalanceConfig,
        now: Mono,
    ) {
        let registered = replicas.metadata.nodes();
        self.nodes.retain(|node, _| registered.contains_key(node));
        // A node that is cut off cannot tell who is gone.
        let can_tell = !replicas.health.is_cut_off();
        let reaches = |node| is_reachable(local, peers, node);
        let budget = local.limits.scan_items_max.max(16);
        self.census.advance(replicas, reaches, budget, (now, config.interval_ms));
        let has_quorum = replicas.metadata.members().is_quorum(|id| reaches(id.node));
        let last = self.observed_at.replace(now).filter(|_| can_tell && has_quorum);
        let watched_ms = last.map_or(0, |at| now.ms_since(at).min(TICK_MS_MAX));
        for node in registered.keys().copied() {
            let seen = self.nodes.entry(node).or_default();
            let is_up = reaches(node);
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
            let is_lost = replicas.metadata.balance().is_lost(node);
            // Replacing such a node would delete what may be the last copy of records.
            let count = match mutant!(O51, replicas.health.awaiting_chunks.contains(&node), false) {
                true => Count::default(),
                false => self.census.of(node),
            };
            let service = seen.service(count, is_lost, reports.is_hung(node));
            seen.is_hung = service == Service::Stalled;
            seen.absence.advance(service, watched_ms, config.absence_ms(), config.cooldown_ms);
        }
    }
}

impl Balancer {
    /// Whether a node serves clients, as of the last tick.
    pub(in crate::controller) fn is_serving(&self, node: NodeId) -> bool {
        self.watch.of(node).healthy_since.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_out_of_service_only_while_it_hangs() {
        let seen = Seen { is_up: true, condition: Some(Condition::DiskFull), ..Seen::default() };
        let count = Count { voters: 4, out_of_sync: 4 };
        assert_eq!(seen.service(count, false, false), Service::InSync);
        assert_eq!(seen.service(count, false, true), Service::Stalled);
    }
}
