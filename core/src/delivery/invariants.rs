//! Recomputes the indexes, timers and memory of share delivery.

use super::{Deliveries, Due};
use crate::base::RequestId;
use crate::share::window::{Holder, State};
use sordini_btree::BTreeSet;

impl Deliveries {
    pub fn invariants(&self) {
        let mut memory = self.sessions.invariants();
        for (number, share) in self.shares.iter() {
            let key = &share.key;
            let indexed = self.by_log.get(&key.log).and_then(|groups| groups.get(&key.group));
            assert_eq!(indexed, Some(number), "the index of share partitions");
            let is_timed =
                share.due.is_none_or(|at| self.timers.contains(&(at, Due::Partition(*number))));
            assert!(is_timed || self.woken.contains(number), "{key:?} has no timer");
            memory += share.memory;
        }
        let indexed: usize = self.by_log.values().map(|groups| groups.len()).sum();
        assert_eq!(indexed, self.shares.len(), "the index of share partitions");
        assert_eq!(self.common.memory, memory, "the memory of share delivery");
        self.lock_invariants();
        self.request_invariants();
    }

    /// The requests that it will respond to.
    pub(crate) fn owed(&self) -> impl Iterator<Item = RequestId> {
        self.requests.values().map(|pending| pending.call.id)
    }

    /// Each lock ends with its session, and at its time.
    fn lock_invariants(&self) {
        let uses: BTreeSet<(i64, Holder)> = self.sessions.uses().collect();
        for (number, share) in self.shares.iter() {
            let key = &share.key;
            let sessions = uses.range((*number, Holder(i64::MIN))..=(*number, Holder(i64::MAX)));
            assert_eq!(share.sessions, sessions.count(), "the sessions of {key:?}");
            share.window.invariants();
            for (span, entry) in share.window.ranges() {
                let State::Acquired { holder, until } = entry.state else { continue };
                assert!(uses.contains(&(*number, holder)), "no session holds {span:?} of {key:?}");
                let expires = share.expiry.is_some_and(|at| at <= until);
                assert!(expires, "the lock on {span:?} of {key:?} has no timer");
            }
        }
    }

    /// Each waiting request is woken by its timer and its partitions, and no other is.
    fn request_invariants(&self) {
        for (number, pending) in self.requests.iter() {
            let is_timed = self.timers.contains(&(pending.due, Due::Request(*number)));
            assert!(is_timed || self.woken_requests.contains(number), "{pending:?} has no timer");
            for share in pending.watched.iter().filter_map(|watched| self.shares.get(watched)) {
                assert!(
                    share.waiters.contains(number),
                    "{:?} would not wake {pending:?}",
                    share.key
                );
            }
        }
        for share in self.shares.values() {
            let are_waiting = share.waiters.iter().all(|number| self.requests.contains_key(number));
            assert!(are_waiting, "{:?} is kept for a request that has ended", share.key);
        }
    }
}
