//! Takes partitions from a member once it holds no record in them.
//!
//! Kafka's Java client can drop the acknowledgements for a partition that it has just lost, which
//! stalls the partition until their locks expire. So a member first keeps what it has beyond its
//! target. Each of its heartbeats has the leaders stop delivering to it there, and report where it
//! holds nothing. If they do not, it loses the partitions after one lock duration.

use super::ShareGroup;
use crate::group::{Draft, Group, Groups, Members};
use crate::share::messages::{Holdings, PartitionKey};
use sordini_btree::BTreeSet;
use sordini_log::Mono;
use sordini_mutant::mutant;
use sordini_wire::primitive::Str;

/// What a member keeps beyond its target.
#[derive(Clone, Debug, Default)]
pub(super) struct Surplus {
    /// What its last heartbeat has left it.
    assigned: BTreeSet<PartitionKey>,
    /// Those of them in which it holds nothing.
    drained: BTreeSet<PartitionKey>,
    /// When it loses all of them.
    until: Mono,
}

impl ShareGroup {
    /// Those of a member's surplus partitions that it keeps for now.
    pub(super) fn keep(
        &mut self,
        draft: &Draft<'_, '_>,
        id: &Str,
        surplus: Vec<PartitionKey>,
    ) -> BTreeSet<PartitionKey> {
        let (now, mut known) = (draft.turn.now.mono, self.surplus.remove(id).unwrap_or_default());
        if mutant!(Q12, false, true) {
            return surplus.into_iter().collect();
        }
        if surplus.iter().any(|key| !known.assigned.contains(key)) {
            let config = draft.turn.settings.share.of(draft.turn.topics, draft.id);
            known.until = now.after_ms(config.lock_ms);
        }
        let is_kept = |key: &PartitionKey| now < known.until && !known.drained.contains(key);
        let kept: BTreeSet<PartitionKey> = surplus.into_iter().filter(is_kept).collect();
        if !kept.is_empty() {
            let (assigned, drained) = (kept.clone(), BTreeSet::new());
            self.surplus.insert(id.clone(), Surplus { assigned, drained, until: known.until });
        }
        kept
    }
}

impl Groups {
    /// The partitions that a member is to lose once it holds nothing there.
    pub fn share_surplus(&self, group: &Str, member: &Str) -> Option<Holdings> {
        let Some(Group { members: Members::Share(own), .. }) = self.groups.get(group) else {
            return None;
        };
        let partitions = own.surplus.get(member)?.assigned.iter().copied().collect();
        Some(Holdings { group: group.detached(), member: member.detached(), partitions })
    }

    /// A leader reports partitions in which a member holds nothing.
    pub fn on_share_drained(&mut self, drained: &Holdings) {
        if let Some(Group { members: Members::Share(own), .. }) =
            self.groups.get_mut(&drained.group)
            && let Some(Surplus { assigned, drained: known, .. }) =
                own.surplus.get_mut(&drained.member)
        {
            known.extend(drained.partitions.iter().filter(|key| assigned.contains(*key)));
        }
    }
}
