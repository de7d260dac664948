//! Replaces one of two replicas whose node is lost, though it may return with its disk.
//!
//! The survivor is in every quorum before, during and after these steps, so it has every committed
//! record and no other replica can commit without it. The lost replica stays a learner until its
//! replacement has caught up: it is the only other copy, and its node would otherwise delete it.

use super::added_in;
use crate::base::balance::Reason;
use crate::metadata::{FeatureLevel, Metadata, NodeId, Partition};
use sordini_mutant::mutant;
use sordini_raft::consensus::{Configuration, ReplicaId};

impl Metadata {
    /// The replica from which a partition can be copied without a leader: the survivor of two
    /// voters, or the only voter while others are coming in.
    pub fn sole_source(&self, partition: &Partition) -> Option<ReplicaId> {
        let (now, is_gone) = (&partition.members, |id: ReplicaId| self.balance.is_lost(id.node));
        let source = match now.voters[..] {
            [only] if !now.incoming.is_empty() && !is_gone(only) => only,
            _ => now.survivor(is_gone)?,
        };
        let is_possible = self.feature_level() >= FeatureLevel::PAIR_REPAIR
            && now.voters.iter().all(|id| !self.is_lost(now, *id));
        mutant!(Z17, is_possible, false).then_some(source)
    }

    /// The members with which a reassignment goes on that a lost node leaves without a quorum.
    pub(crate) fn without_lost_node(
        &self,
        partition: &Partition,
        is_serving: impl Fn(NodeId) -> bool,
    ) -> Option<Configuration> {
        let (now, target) = (&partition.members, &partition.target);
        self.sole_source(partition).filter(|_| !target.is_empty())?;
        let is_gone = |id: ReplicaId| self.balance.is_lost(id.node) && !target.contains(&id.node);
        let next = if now.incoming.is_empty() { &now.voters } else { &now.incoming };
        let is_spare = |node: &NodeId| is_serving(*node) && next.iter().all(|id| id.node != *node);
        let mut spares = target.iter().copied().filter(is_spare);
        let mut replacements = sordini_btree::BTreeMap::new();
        for id in next.iter().copied().filter(|id| is_gone(*id)) {
            replacements.insert(id, self.replica_on(now, spares.next()?));
        }
        Some(self.keeping_copies(now, now.retire(is_gone, |id| replacements[&id])?))
    }

    /// Whether a reassignment adds too few nodes for [`Metadata::without_lost_node`].
    pub(crate) fn lacks_replacement(&self, partition: &Partition) -> bool {
        let (now, target) = (&partition.members, &partition.target);
        let next = if now.incoming.is_empty() { &now.voters } else { &now.incoming };
        let is_gone = |id: &&ReplicaId| self.balance.is_lost(id.node) && !target.contains(&id.node);
        let spares = target.iter().filter(|node| next.iter().all(|id| id.node != **node));
        // A node that is leaving gets a replacement, which then serves as well.
        let may_grow = target.len() > 1 && target.iter().any(|node| self.is_leaving(*node));
        !target.is_empty() && !may_grow && spares.count() < next.iter().filter(is_gone).count()
    }

    /// The members with a returned replica back in the place of its unfinished replacement, so
    /// that the partition need not wait for the copy.
    pub(crate) fn with_returned_node(
        &self,
        partition: &Partition,
        is_serving: impl Fn(NodeId) -> bool,
    ) -> Option<Configuration> {
        let now = &partition.members;
        let source = self.sole_source(partition).filter(|source| now.voters == [*source])?;
        let new = match now.incoming[..] {
            [a, b] if a == source => b,
            [a, b] if b == source => a,
            _ => return None,
        };
        // Other learners are the unfinished copies of a reassignment that has lost a disk.
        if self.balance.reason(partition.log) != Reason::LostNode {
            return None;
        }
        let old = now.learners.iter().copied().find(|id| {
            added_in(*id) < added_in(new)
                && !self.is_lost(now, *id)
                && !self.balance.is_lost(id.node)
                && is_serving(id.node)
        })?;
        Some(self.keeping_copies(now, now.retire(|id| id == new, |_| old)?))
    }

    /// Makes learners of the intact replicas that `next` drops.
    fn keeping_copies(&self, now: &Configuration, mut next: Configuration) -> Configuration {
        let kept = next.members();
        let is_dropped = |id: &ReplicaId| !kept.contains(id) && !self.is_lost(now, *id);
        next.learners.extend(now.members().into_iter().filter(is_dropped));
        next.learners.sort_unstable();
        next
    }
}
