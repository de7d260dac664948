//! Checks each decided tombstone horizon against what the replicas have compacted.
//!
//! A premature horizon brings a deleted key back only after the right catch-up and failover, so the
//! decision itself is judged.

use super::Node;
use crate::failure::Failure;
use sordini_btree::BTreeMap;
use sordini_log::clean::CleanPoint;
use sordini_log::{LogId, Offset};
use sordini_raft::consensus::ReplicaId;

/// What was seen of all compacted logs.
#[derive(Clone, Debug, Default)]
pub(super) struct Horizons(BTreeMap<LogId, Log>);

#[derive(Clone, Debug, Default)]
struct Log {
    decided: CleanPoint,
    /// The voters at that decision, which whoever takes the next one knows of.
    voters: Vec<ReplicaId>,
    /// How far each replica has ever compacted.
    cleaned: BTreeMap<ReplicaId, Offset>,
}

impl Horizons {
    /// Notes a node's clean points after its turn.
    pub fn observe(&mut self, node: &Node) {
        let node = node.shard.node();
        for (log, seen) in &mut self.0 {
            if let Some(partition) = node.partitions().get(log) {
                let cleaned = seen.cleaned.entry(partition.replicated.replica.me()).or_default();
                *cleaned = node.storage().clean_point(*log).through.max(*cleaned);
            }
        }
    }

    /// Judges the decisions in a node's metadata that no node had before.
    pub fn check(&mut self, node: &Node) -> Result<(), Failure> {
        for topic in node.shard.node().metadata().topics() {
            for (index, partition) in topic.partitions.iter().enumerate() {
                let (decided, voters) = (partition.compaction.point, &partition.members.voters);
                let known = self.0.get(&partition.log).map_or(Offset(0), |l| l.decided.through);
                if decided.through <= known {
                    continue;
                }
                let seen = self.0.entry(partition.log).or_default();
                for id in voters.iter().filter(|id| seen.voters.contains(id)) {
                    let cleaned = seen.cleaned.get(id).copied().unwrap_or_default();
                    if decided.horizon > seen.decided.horizon.max(cleaned) {
                        let what = format!(
                            "{}-{index}: tombstones below {} are dropped, but replica {id} has \
                             applied only those below {cleaned}",
                            topic.name, decided.horizon
                        );
                        return Err(Failure::new("compaction", what));
                    }
                }
                let horizon = decided.horizon.max(seen.decided.horizon);
                seen.decided = CleanPoint { horizon, ..decided };
                seen.voters.clone_from(voters);
            }
        }
        Ok(())
    }
}
