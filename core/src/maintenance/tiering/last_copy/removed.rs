//! A removed replica reads the chunks of its records too, unless it was following its leader.

use super::is_guarded;
use crate::context::Context;
use crate::maintenance::tiering::Tiering;
use crate::replicas::Replicas;
use crate::replicas::events::Assignment;
use sordini_log::LogId;

/// A longer time between two looks at a replica does not count as waiting, ms.
const LOOK_MS: u64 = 1000;

impl Tiering {
    /// Before an assignment is applied. A replica that it removes is deleted at once only if it
    /// knows that no other has a later local start.
    pub fn before_assignment(
        &self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        Assignment { about, members, .. }: &Assignment,
    ) {
        replicas.removed.may_lag =
            replicas.has_store(cx.local) && !replicas.has_current_metadata(cx.peers);
        let Some(partition) = replicas.partitions.get(&about.log) else { return };
        let replica = &partition.replicated.replica;
        let is_current = replica.standing().leader.is_some()
            && self.last_copies.contacts.lasts(partition.followed_in, cx.now());
        if !is_current && !members.members().contains(&replica.me()) {
            replicas.partitions.note_followed(about.log, 0);
        }
    }

    /// The removed replicas whose records can be deleted now.
    pub fn take_releasable(&mut self, replicas: &mut Replicas, cx: &Context<'_, '_>) -> Vec<LogId> {
        let mut logs = replicas.removed.logs();
        // Old metadata lack the chunks that were uploaded later.
        if logs.is_empty() || !replicas.has_current_metadata(cx.peers) {
            return Vec::new();
        }
        let (own, now) = (&mut self.last_copies, cx.now());
        let has_store = !self.custody.has_wrong_store(now);
        logs.retain(|log| {
            let target = replicas.uploaded_end(*log).filter(|_| is_guarded(replicas, cx));
            let Some(target) = target else { return true };
            if let Some(audit) = own.audits.get_mut(log)
                && (audit.target < target || audit.asked_at.after_ms(LOOK_MS) <= now)
            {
                (audit.since, audit.whole_since) = (now, None);
            }
            !own.waits(replicas, cx, (*log, target), has_store)
        });
        logs.iter().for_each(|log| _ = own.audits.remove(log));
        logs
    }
}
