//! Counts each node's replicas that are out of their ISR, once in an interval and in slices.

use crate::replicas::Replicas;
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use sordini_raft::NodeId;
use std::sync::Arc;

/// A node's intact voters in partitions that have a leader. A replica that is being copied or
/// rebuilt is none of them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Count {
    pub voters: u64,
    pub out_of_sync: u64,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Census {
    complete: BTreeMap<NodeId, Count>,
    partial: BTreeMap<NodeId, Count>,
    /// The next partition of the running pass, by the name of its topic.
    next: Option<(Arc<str>, usize)>,
    due: Mono,
}

impl Census {
    /// As of the last complete pass.
    pub fn of(&self, node: NodeId) -> Count {
        self.complete.get(&node).copied().unwrap_or_default()
    }

    /// Visits at most `budget` partitions.
    pub fn advance(
        &mut self,
        replicas: &Replicas,
        is_up: impl Fn(NodeId) -> bool,
        mut budget: usize,
        (now, interval_ms): (Mono, u64),
    ) {
        if self.next.is_none() && self.due <= now {
            (self.next, self.due) = (Some((Arc::default(), 0)), now.after_ms(interval_ms));
        }
        let Some((name, first)) = self.next.take() else { return };
        for topic in replicas.metadata.topics_from(&name) {
            let first = if topic.name == name { first } else { 0 };
            for (index, partition) in topic.partitions.iter().enumerate().skip(first) {
                if budget == 0 {
                    self.next = Some((topic.name.clone(), index));
                    return;
                }
                budget -= 1;
                let is_led = replicas.leader_of(partition.log).is_some_and(|(node, _)| is_up(node));
                let Some(isr) = replicas.leaders.isr(partition.log).filter(|_| is_led) else {
                    continue;
                };
                let is_intact = |node: &&NodeId| replicas.metadata.has_replica(partition, **node);
                for node in partition.replicas.iter().filter(is_intact) {
                    let count = self.partial.entry(*node).or_default();
                    count.voters += 1;
                    count.out_of_sync += u64::from(!isr.contains(node));
                }
            }
        }
        self.complete = std::mem::take(&mut self.partial);
    }
}
