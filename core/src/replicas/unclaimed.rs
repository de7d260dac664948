//! Recovered logs that have no partition: not yet assigned here, removed, or quarantined.
//!
//! A replica whose hard state is unreadable may have forgotten votes and acknowledgements. The node
//! keeps it in quarantine, durably, until the controller has added a learner in its place.

use super::partitions::Partitions;
use crate::base::DirectoryId;
use crate::context::TurnContext;
use crate::metadata::members::added_in;
use crate::metadata::{Metadata, Partition, PartitionId};
use crate::partition::Saved;
use crate::partition::hard_state::Kept;
use crate::seam::Fact;
use sordini_btree::BTreeMap;
use sordini_log::checkpoint::Chunk;
use sordini_log::format::section;
use sordini_log::{LogId, Section, Storage};
use sordini_marks::Mark;
use sordini_raft::NodeId;
use sordini_raft::consensus::{Configuration, HardState, ReplicaId};

/// A sole voter whose hard state is unreadable skips so many epochs, which it may have led.
const SKIPPED_EPOCHS: u32 = 64;

/// The recovered state of the logs that the committed metadata do not assign to this node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unclaimed(BTreeMap<LogId, Saved>);

impl Unclaimed {
    pub(super) fn new(logs: BTreeMap<LogId, Saved>) -> Unclaimed {
        Unclaimed(logs)
    }

    pub(super) fn hard_state(&self, log: LogId) -> Option<&HardState> {
        self.0.get(&log).map(|saved| &saved.kept.hard)
    }

    pub(super) fn insert(&mut self, log: LogId, saved: Saved) {
        self.0.insert(log, saved);
    }

    pub(super) fn get(&self, log: LogId) -> Option<&Saved> {
        self.0.get(&log)
    }

    /// A log is assigned to this node, or deleted.
    pub(super) fn take(&mut self, log: LogId) -> Option<Saved> {
        self.0.remove(&log)
    }

    /// The logs of replicas that were removed from this node, `me`, and are not quarantined.
    pub(super) fn removed(
        &self,
        partitions: &Partitions,
        metadata: &Metadata,
        me: NodeId,
    ) -> Vec<LogId> {
        let quarantined = self.quarantined(partitions, metadata, me);
        let left = self.0.iter().filter(|(_, saved)| saved.kept.has_left(me)).map(|(log, _)| *log);
        left.filter(|log| quarantined.iter().all(|(_, kept)| kept != log)).collect()
    }

    /// Their part of a checkpoint: metadata that are not applied yet may still claim these logs.
    pub(super) fn chunk(&self, partitions: &Partitions, storage: &Storage) -> Chunk {
        let mut sections = Vec::new();
        for (log, saved) in &self.0 {
            let is_unclaimed = storage.contains(*log) && !partitions.contains_key(log);
            if is_unclaimed && storage.start(*log) < storage.end(*log) {
                sections.push(Section::new(section::PARTITION, Some(*log), saved.save().into()));
            }
        }
        Chunk::of(&sections)
    }

    /// Whether this is a replica that lost its hard state. It must never take part again.
    pub(super) fn is_quarantined(&self, log: LogId, id: ReplicaId) -> bool {
        let lost = self.quarantined_through(log);
        lost.is_some_and(|version| added_in(id) <= version)
    }

    /// The partitions in which this node is a member with a replica that lost its hard state.
    pub fn quarantined(
        &self,
        partitions: &Partitions,
        metadata: &Metadata,
        me: NodeId,
    ) -> Vec<(PartitionId, LogId)> {
        if self.0.values().all(|saved| saved.kept.lost_through().is_none()) {
            return Vec::new();
        }
        let is_lost = |partition: &Partition| {
            let own = partitions.own_replica(me, &partition.members);
            own.is_some_and(|id| self.is_quarantined(partition.log, id))
        };
        let all = metadata.topics().flat_map(|topic| {
            (0..).zip(&topic.partitions).map(|(index, partition)| ((topic.id, index), partition))
        });
        all.filter(|(_, partition)| is_lost(partition)).map(|(at, p)| (at, p.log)).collect()
    }

    /// The last version of its replica set that a replica with a lost hard state may have acted on.
    pub fn quarantined_through(&self, log: LogId) -> Option<u64> {
        self.0.get(&log)?.kept.lost_through()
    }
}

/// Quarantines the replicas of the logs whose last hard state recovery could not read.
pub(super) fn quarantine(
    storage: &mut Storage,
    node: NodeId,
    ctx: &mut TurnContext<'_>,
    proposed: &Metadata,
    logs: &[LogId],
    saved: &mut BTreeMap<LogId, Saved>,
) {
    let own =
        saved.get(&LogId::METADATA).map(|saved| saved.kept.directory_id()).unwrap_or_default();
    let is_own = |id: ReplicaId| id.node == node && DirectoryId::of(id) == own;
    for &log in logs.iter().filter(|log| storage.contains(**log)).collect::<Vec<_>>() {
        // It may have acted on any record of the metadata log, known to be committed or not.
        let found = proposed.topics().find_map(|topic| {
            let index = topic.partitions.iter().position(|partition| partition.log == log)?;
            Some((format!("{}-{index}", topic.name), &topic.partitions[index].members))
        });
        let (name, members) = found.map_or((log.to_string(), None), |(n, m)| (n, Some(m)));
        let kept = &mut saved.entry(log).or_default().kept;
        let sole = members.and_then(|members| {
            let is_sole = |me: &ReplicaId| is_own(*me) && members.is_quorum(|id| id == *me);
            members.voters.iter().copied().find(is_sole)
        });
        let outcome = match members.zip(sole) {
            Some((members, me)) if can_continue(kept, me) => {
                kept.life = me.life;
                kept.hard.epoch += SKIPPED_EPOCHS;
                (kept.hard.voted_for, kept.hard.configuration) = (None, members.clone());
                "it has no other replica, and continues in a later epoch"
            }
            _ => {
                let version = members.map_or(u64::MAX, |members| members.version);
                let configuration = Configuration { version, ..Configuration::default() };
                let hard = HardState { configuration, ..HardState::default() };
                *kept = Kept { life: Kept::LOST, hard, ..Kept::default() };
                match sole {
                    Some(_) => "its records are set aside; see `sordini cluster recover`",
                    None => "it is rebuilt from the other replicas",
                }
            }
        };
        storage.marks.mark(Mark::HardStateLost);
        storage.hard_state(log, kept.encode().into());
        ctx.facts.push(Fact::Warning(format!(
            "{name}: the state of this node's replica is corrupt on disk: {outcome}"
        )));
    }
}

/// Whether the state before the lost one shows that no leader can have been elected without `me`.
fn can_continue(before: &Kept, me: ReplicaId) -> bool {
    let members = &before.hard.configuration;
    let is_new = before.life == 0 && members.voters.is_empty() && added_in(me) == 0;
    is_new
        || before.life == me.life && (members.is_quorum(|id| id == me) || members.incoming == [me])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sole_voter_continues_if_it_is_new_or_was_needed_in_every_quorum() {
        let [me, b, c] = [1, 2, 3].map(|node| DirectoryId(1 << 40).first_replica(NodeId(node)));
        let before = |voters: &[ReplicaId], incoming: &[ReplicaId]| {
            let mut kept = Kept { life: me.life, ..Kept::default() };
            kept.hard.configuration.voters = voters.to_vec();
            kept.hard.configuration.incoming = incoming.to_vec();
            kept
        };
        assert!(can_continue(&Kept::default(), me));
        assert!(can_continue(&before(&[me], &[]), me));
        assert!(can_continue(&before(&[me, b, c], &[me]), me));
        assert!(!can_continue(&before(&[me, b, c], &[]), me));
        assert!(!can_continue(&Kept { life: Kept::LOST, ..Kept::default() }, me));
    }
}
