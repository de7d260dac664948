//! Keeps a returning replica from deleting the last copy of offloaded records.
//!
//! A leader raises the local start only after it has read the chunks back. A node that was down,
//! paused or cut off hears of it much later, when the store may be lost. So it first checks the
//! store. If that is lost, it ignores the partition's messages, and thus stays out of the ISR,
//! until the store is back or `sordini store move` gives the records up. A mere outage is no
//! evidence of a loss, and must not stop replication.

use super::GRACE_MS_MAX;
use super::owner::TRUSTED_MS;
use sordini_log::Mono;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct LastCopy {
    /// When this node last had contact with a majority.
    contact_at: Option<Mono>,
    /// When it regained contact.
    returned_at: Mono,
    /// From when it waits for a check that began after that.
    waits_from: Mono,
    /// When it last knew of the history, by a check that began after its return.
    found_at: Option<Mono>,
    /// Since when the store has lacked the cluster's history.
    lost_at: Option<Mono>,
}

/// Whether the store has what the cluster has uploaded.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum History {
    #[default]
    Unknown,
    /// It had the claim or the oldest chunk, in a check that began then.
    Found(Mono),
    /// It has neither.
    Lost,
}

/// Why a replica keeps records that its partition has offloaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hold {
    Checking,
    Lost,
}

impl LastCopy {
    /// Returns whether the node was away, and must check the store.
    pub fn on_contact(&mut self, now: Mono) -> bool {
        let was_away = self.contact_at.replace(now).is_none_or(|at| !is_recent(at, now));
        if was_away {
            (self.returned_at, self.waits_from, self.found_at) = (now, now, None);
        }
        was_away
    }

    /// A check from before the return may hang until its timeout, and delays the one that counts.
    pub fn on_running_check(&mut self, now: Mono, began: Mono) {
        if began < self.returned_at {
            self.waits_from = now;
        }
    }

    /// Takes the result of the store's last conclusive check.
    pub fn observe(&mut self, now: Mono, history: History) {
        match history {
            History::Lost => _ = self.lost_at.get_or_insert(now),
            History::Found(began) if began >= self.returned_at => {
                (self.found_at, self.lost_at) = (Some(now), None);
            }
            History::Found(_) | History::Unknown => {}
        }
    }

    pub fn is_lost(&self) -> bool {
        self.lost_at.is_some()
    }

    pub fn hold(&self, now: Mono, is_peer_ready: bool) -> Option<Hold> {
        // Followers that merely lag must not stop a partition together.
        if self.found_at.is_some_and(|at| is_recent(at, now)) {
            return None;
        }
        match self.lost_at {
            // Only this node's URL is wrong. Until then, the peer may have relied on an old check.
            Some(at) if is_peer_ready && at.after_ms(TRUSTED_MS) <= now => None,
            Some(_) => Some(Hold::Lost),
            None => is_recent(self.waits_from, now).then_some(Hold::Checking),
        }
    }
}

fn is_recent(at: Mono, now: Mono) -> bool {
    now < at.after_ms(GRACE_MS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use History::*;

    fn at(seconds: u64) -> Mono {
        Mono(0).after_ms(seconds * 1000)
    }

    /// A node that has started at 0 s, and has had one result in each second.
    fn after(results: &[History]) -> LastCopy {
        let mut guard = LastCopy::default();
        for (now, history) in (0..).map(at).zip(results) {
            guard.on_contact(now);
            guard.observe(now, *history);
        }
        guard
    }

    #[test]
    fn only_evidence_of_a_loss_keeps_records_beyond_the_first_check() {
        let found = Found(at(0));
        assert_eq!(after(&[Unknown]).hold(at(1), true), Some(Hold::Checking));
        assert_eq!(after(&[Unknown, found]).hold(at(2), false), None);
        assert_eq!(after(&[Unknown]).hold(at(9), false), None);
        assert_eq!(after(&[Lost, Unknown]).hold(at(99), false), Some(Hold::Lost));
        assert_eq!(after(&[Lost, found, Unknown]).hold(at(9), false), None);
        assert_eq!(after(&[found, Lost]).hold(at(2), false), None);
        assert_eq!(after(&[found, Lost]).hold(at(9), false), Some(Hold::Lost));
    }

    #[test]
    fn an_old_check_proves_nothing() {
        assert_eq!(after(&[Lost]).hold(at(59), true), Some(Hold::Lost));
        assert_eq!(after(&[Lost]).hold(at(60), true), None);

        let mut paused = after(&[Found(at(0))]);
        assert!(paused.on_contact(at(9)));
        paused.observe(at(9), Found(at(0)));
        assert_eq!(paused.hold(at(9), true), Some(Hold::Checking));
        paused.on_running_check(at(20), at(8));
        paused.on_running_check(at(24), at(20));
        assert_eq!(paused.hold(at(24), true), Some(Hold::Checking));
        assert_eq!(paused.hold(at(25), true), None);
    }
}
