//! The session and rebalance timeouts of members whose assignment the coordinator computes.

use super::Draft;
use super::channel::Channel;
use super::timers::{Timer, Timers};
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use sordini_wire::primitive::Str;

#[derive(Clone, Copy, Debug, Default)]
struct Deadlines {
    /// The end of the session.
    expires: Mono,
    /// When its timer checks that. A heartbeat does not move the timer.
    timer: Option<Mono>,
    /// The end of the rebalance timeout, while the member owes a revocation.
    owes: Option<Mono>,
    channel: Channel,
}

impl Deadlines {
    fn unset(self, draft: &mut Draft<'_, '_>, id: &Str) {
        if let Some(at) = self.timer {
            draft.unset_timer(at, Timer::Member(id.clone()));
        }
        if let Some(at) = self.owes {
            draft.unset_timer(at, Timer::Duty(id.clone()));
        }
    }
}

/// The deadlines of a group's members, by member ID.
#[derive(Clone, Debug, Default)]
pub(super) struct Liveness(BTreeMap<Str, Deadlines>);

impl Liveness {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn insert(&mut self, id: &Str) {
        self.0.entry(id.clone()).or_default();
    }

    /// Adds a member that was read from the log.
    pub fn load(&mut self, id: &Str, now: Mono) {
        self.0.entry(id.clone()).or_default().channel = Channel::loaded(now);
    }

    /// The connections of a member.
    pub fn channel(&mut self, id: &str) -> Option<&mut Channel> {
        self.0.get_mut(id).map(|live| &mut live.channel)
    }

    pub fn remove(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        if let Some(deadlines) = self.0.remove(id) {
            deadlines.unset(draft, id);
        }
    }

    pub fn clear(&mut self, draft: &mut Draft<'_, '_>) {
        for (id, deadlines) in std::mem::take(&mut self.0) {
            deadlines.unset(draft, &id);
        }
    }

    /// A member's session ends in `ms`, unless this is called again.
    pub fn expect(&mut self, draft: &mut Draft<'_, '_>, id: &Str, ms: u64) {
        let live = self.0.get_mut(id).expect("a member");
        live.expires = draft.turn.now.mono.after_ms(ms);
        if live.timer.is_some_and(|at| at <= live.expires) {
            return;
        }
        if let Some(at) = live.timer.replace(live.expires) {
            draft.unset_timer(at, Timer::Member(id.clone()));
        }
        draft.set_timer(live.expires, Timer::Member(id.detached()));
    }

    /// Starts a member's rebalance timeout, unless it runs already.
    pub fn owe(&mut self, draft: &mut Draft<'_, '_>, id: &Str, ms: i32) {
        let live = self.0.get_mut(id).expect("a member");
        if live.owes.is_none() {
            let at = draft.turn.now.mono.after_ms(ms.max(1) as u64);
            live.owes = Some(at);
            draft.set_timer(at, Timer::Duty(id.detached()));
        }
    }

    /// Stops a member's rebalance timeout.
    pub fn settled(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        if let Some(at) = self.0.get_mut(id).and_then(|live| live.owes.take()) {
            draft.unset_timer(at, Timer::Duty(id.clone()));
        }
    }

    /// A timer is due. Returns the member that has timed out, if any.
    pub fn on_timer(&mut self, draft: &mut Draft<'_, '_>, timer: Timer) -> Option<Str> {
        let now = draft.turn.now.mono;
        match timer {
            Timer::Member(id) => {
                let live = self.0.get_mut(&id)?;
                live.timer.take_if(|at| *at <= now)?;
                if live.expires <= now {
                    return Some(id);
                }
                live.timer = Some(live.expires);
                draft.set_timer(live.expires, Timer::Member(id));
                None
            }
            Timer::Duty(id) => self.0.get_mut(&id)?.owes.take_if(|at| *at <= now).map(|_| id),
            // Left from the time when the group had another type.
            Timer::Join | Timer::Sync | Timer::Promise(_) | Timer::DeadLetters => None,
        }
    }

    /// Each session and each rebalance timeout has its timer.
    pub fn invariants(&self, group: &Str, timers: &Timers) {
        for (id, live) in self.0.iter() {
            let ends = |at: Mono| timers.is_set(at, group, Timer::Member(id.clone()));
            assert!(live.timer.is_some_and(ends), "the session of {id:?} has no timer");
            let is_timed = |at: Mono| timers.is_set(at, group, Timer::Duty(id.clone()));
            assert!(live.owes.is_none_or(is_timed), "the revocation of {id:?} has no timer");
        }
    }
}
