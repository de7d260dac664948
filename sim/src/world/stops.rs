//! The check `stops_in_turn`: the stop lease has one holder, who leaves every log a quorum.
//!
//! A grant must rest on evidence from after the request. So it may not count a node that has been
//! down, unable to sync, or stopping under the lease ever since.

use super::{Node, World};
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::FeatureLevel;
use sordini_core::seam::Fact;

const CHECK: &str = "stops_in_turn";
/// Without faults, no node of a whole cluster waits longer.
const WAIT_MAX: Nanos = 15_000 * MS;

/// What the check remembers.
#[derive(Clone, Debug, Default)]
pub(super) struct Stops {
    /// By node and life: when it asked, and the nodes that it may not count.
    waiting: BTreeMap<(u32, u32), (Nanos, BTreeSet<u32>)>,
    /// By node and life: when it got the lease.
    granted: BTreeMap<(u32, u32), Nanos>,
}

impl World {
    fn can_promise(&self, node: &Node) -> bool {
        node.up && node.syncs_stuck == 0 && !self.stops.granted.contains_key(&(node.id, node.life))
    }

    /// A node has taken a turn.
    pub(super) fn follow_stops(&mut self, id: u32) {
        if !self.stops.waiting.is_empty() && self.can_promise(&self.nodes[id as usize]) {
            self.stops.waiting.values_mut().for_each(|(_, absent)| _ = absent.remove(&id));
        }
    }

    /// Judges a fact of a node.
    pub(super) fn check_stop(&mut self, id: u32, fact: &Fact) -> Result<(), Failure> {
        let me = (id, self.nodes[id as usize].life);
        let violation = match fact {
            Fact::StopDelayed(why) => {
                let absent = self.nodes.iter().filter(|node| !self.can_promise(node));
                let absent = absent.map(|node| node.id).collect();
                let since = self.stops.waiting.entry(me).or_insert((self.now, absent)).0;
                let is_calm =
                    self.scenario.faults.is_empty() && self.members().all(|node| node.listening);
                (is_calm && self.now - since > WAIT_MAX).then(|| format!("still waits: {why}"))
            }
            Fact::StopResumed { is_granted: true } => {
                let (_, absent) = self.stops.waiting.remove(&me).unwrap_or_default();
                let violation = self.second_holder().or_else(|| self.lost_quorum(id, &absent));
                self.stops.granted.insert(me, self.now);
                self.stops.waiting.values_mut().for_each(|(_, absent)| _ = absent.insert(id));
                // A lease needs working clocks, and earlier releases do not take part.
                let level = |node: &Node| node.shard.node().config().feature_level_max;
                let mut faults = self.scenario.faults.iter().map(|fault| fault.name());
                let is_binding = !faults.any(|name| matches!(name, "clock_drift" | "clock_frozen"))
                    && self.nodes.iter().all(|node| level(node) >= FeatureLevel::STOP_LEASE.0);
                let is_excused = self.looks.entry(CHECK).or_default().excuses(!is_binding);
                violation.filter(|_| !is_excused)
            }
            _ => None,
        };
        violation.map_or(Ok(()), |what| Err(Failure::new(CHECK, format!("node {id} {what}"))))
    }

    /// A fault may keep a holder from renewing its lease.
    fn second_holder(&self) -> Option<String> {
        self.nodes.iter().find_map(|holder| {
            let since = *self.stops.granted.get(&(holder.id, holder.life))?;
            let is_calm = self.nodes.iter().all(|node| node.disturbed_until < Some(since));
            is_calm.then(|| format!("got the stop lease while node {} holds it", holder.id))
        })
    }

    fn lost_quorum(&self, id: u32, absent: &BTreeSet<u32>) -> Option<String> {
        self.nodes[id as usize].shard.node().partitions().values().find_map(|partition| {
            let replica = &partition.replicated.replica;
            let voters = &replica.hard().configuration.voters;
            let others = voters.iter().filter(|voter| **voter != replica.me());
            let lost = others.filter(|voter| absent.contains(&(voter.node.0 as u32))).count();
            let is_needed = voters.contains(&replica.me()) && 2 * (lost + 1) >= voters.len();
            (lost > 0 && is_needed).then(|| {
                let log = partition.log;
                format!("got the stop lease, but {log} needs it without the nodes {absent:?}")
            })
        })
    }
}
