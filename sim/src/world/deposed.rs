//! A coordinator that has been replaced must not serve reads from its memory.
//!
//! Comparing offsets finds this only if the successor has taken a commit in the meantime.

use super::World;
use crate::failure::Failure;
use crate::load::{Asked, Outcome};
use crate::routing::Destination;
use sordini_core::node::coordinators::partition_of;
use sordini_core::node::groups::OFFSETS_TOPIC;
use sordini_core::node::transactions::TRANSACTION_TOPIC;
use sordini_core::seam::Fact;
use sordini_wire::api::ApiKey;

const READS: &[ApiKey] = &[
    ApiKey::CONSUMER_GROUP_DESCRIBE,
    ApiKey::DESCRIBE_GROUPS,
    ApiKey::DESCRIBE_TRANSACTIONS,
    ApiKey::DESCRIBE_SHARE_GROUP_OFFSETS,
    ApiKey::OFFSET_FETCH,
    ApiKey::SHARE_GROUP_DESCRIBE,
    ApiKey::STREAMS_GROUP_DESCRIBE,
];

impl World {
    /// Whether a node still acts as the coordinator for `to`, although a successor was elected.
    pub(super) fn is_deposed_coordinator(&self, node: u32, to: &Destination) -> bool {
        let Destination::Coordinator(kind, key) = to else { return false };
        let broker = self.nodes[node as usize].shard.node();
        let topic = broker.metadata().topic([OFFSETS_TOPIC, TRANSACTION_TOPIC][*kind as usize]);
        let decided = topic.and_then(|t| t.partition(partition_of(key, t.partitions.len())));
        decided.and_then(|decided| broker.partitions().get(&decided.log)).is_some_and(|own| {
            own.leads().is_some() && Some(own.epoch().0) < self.replicas.newest_epoch(own.log)
        })
    }

    /// Judges the response to a request that was sent to such a node.
    pub(super) fn judge_deposed(
        &self,
        node: u32,
        asked: &Asked,
        outcome: Outcome,
    ) -> Result<(), Failure> {
        let mut since = self.facts.iter().rev().take_while(|(at, ..)| *at >= asked.at);
        let is_elected = since
            .any(|(_, id, fact)| *id == node && matches!(fact, Fact::Leads { epoch: Some(_), .. }));
        if outcome != Outcome::Success || is_elected || !READS.contains(&ApiKey(asked.key)) {
            return Ok(());
        }
        let what = format!("node {node} served {asked:?}, which was sent after it was deposed");
        Err(Failure::new("one_leader", what))
    }
}
