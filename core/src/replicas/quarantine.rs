//! Replicas whose hard state is unreadable.
//!
//! Such a replica may have forgotten votes and acknowledgements. The node keeps it out of service,
//! durably, until the controller has added a learner in its place.

use super::Replicas;
use crate::env::{Env, TurnContext};
use crate::metadata::members::{added_in, directory};
use crate::metadata::{Metadata, Partition, PartitionId};
use crate::partition::Saved;
use crate::partition::hard_state::Kept;
use crate::seam::Fact;
use sordini_btree::BTreeMap;
use sordini_log::LogId;
use sordini_marks::Mark;
use sordini_raft::consensus::{Configuration, HardState, ReplicaId};

/// A sole voter whose hard state is unreadable skips so many epochs, which it may have led.
const SKIPPED_EPOCHS: u32 = 64;

impl Replicas {
    /// Recovery could not read the last hard state of these logs.
    pub(super) fn quarantine(
        &mut self,
        env: &Env,
        ctx: &mut TurnContext<'_>,
        proposed: &Metadata,
        logs: &[LogId],
        saved: &mut BTreeMap<LogId, Saved>,
    ) {
        let life = saved.get(&LogId::METADATA).map_or(0, |saved| saved.kept.life);
        let is_own = |id: ReplicaId| id.node == env.config.node_id && directory(id.life) == life;
        for &log in logs.iter().filter(|log| self.storage.contains(**log)).collect::<Vec<_>>() {
            // It may have acted on any record of the metadata log, known to be committed or not.
            let found = proposed.topics().find_map(|topic| {
                let index = topic.partitions.iter().position(|partition| partition.log == log)?;
                Some((format!("{}-{index}", topic.name), &topic.partitions[index].members))
            });
            let (name, members) = found.map_or((log.to_string(), None), |(n, m)| (n, Some(m)));
            let kept = &mut saved.entry(log).or_default().kept;
            let me = ReplicaId { node: env.config.node_id, life: kept.life };
            let is_sole = |members: &Configuration| members.is_quorum(|id| id == me && is_own(id));
            let outcome = match members {
                Some(members) if is_sole(members) && is_sole(&kept.hard.configuration) => {
                    kept.hard.epoch += SKIPPED_EPOCHS;
                    (kept.hard.voted_for, kept.hard.configuration) = (None, members.clone());
                    "it has no other replica, and continues in a later epoch"
                }
                _ => {
                    let version = members.map_or(u64::MAX, |members| members.version);
                    let configuration = Configuration { version, ..Configuration::default() };
                    let hard = HardState { configuration, ..HardState::default() };
                    *kept = Kept { life: Kept::LOST, hard, ..Kept::default() };
                    "it is rebuilt from the other replicas"
                }
            };
            self.storage.marks.mark(Mark::HardStateLost);
            self.storage.hard_state(log, kept.encode().into());
            ctx.facts.push(Fact::Warning(format!(
                "{name}: the state of this node's replica is corrupt on disk: {outcome}"
            )));
        }
    }

    /// Whether this is a replica that lost its hard state. It must never take part again.
    pub(super) fn is_quarantined(&self, log: LogId, id: ReplicaId) -> bool {
        let lost = self.quarantined_through(log);
        lost.is_some_and(|version| added_in(id) <= version)
    }

    /// The partitions in which this node is a member with a replica that lost its hard state.
    pub(crate) fn quarantined(&self, env: &Env) -> Vec<(PartitionId, LogId)> {
        if self.unclaimed.values().all(|saved| saved.kept.lost_through().is_none()) {
            return Vec::new();
        }
        let is_lost = |partition: &Partition| {
            let own = self.own_replica(env, &partition.members);
            own.is_some_and(|id| self.is_quarantined(partition.log, id))
        };
        let all = env.metadata.topics().flat_map(|topic| {
            (0..).zip(&topic.partitions).map(|(index, partition)| ((topic.id, index), partition))
        });
        all.filter(|(_, partition)| is_lost(partition)).map(|(at, p)| (at, p.log)).collect()
    }

    /// The last version of its replica set that a replica with a lost hard state may have acted on.
    pub(crate) fn quarantined_through(&self, log: LogId) -> Option<u64> {
        self.unclaimed.get(&log)?.kept.lost_through()
    }
}
