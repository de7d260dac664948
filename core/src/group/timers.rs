//! Everything that groups wait for, in the order of its time.

use sordini_btree::BTreeSet;
use sordini_log::Mono;
use sordini_wire::primitive::Str;

/// What is due at a time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// The members of the next generation are there, or are not waited for any longer.
    Join,
    /// Who has not asked for its part of the assignment is waited for no longer.
    Sync,
    /// A member may have been silent for too long.
    Member(Str),
    /// A member of the new protocol may have failed to do what it was asked to.
    Duty(Str),
    /// An id was handed out and perhaps not used.
    Promise(Str),
    /// A share group may have dead letters that no leader is writing.
    DeadLetters,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Timers(BTreeSet<(Mono, Str, Timer)>);

impl Timers {
    pub fn set(&mut self, at: Mono, group: &Str, timer: Timer) {
        self.0.insert((at, group.detached(), timer));
    }

    pub fn unset(&mut self, at: Mono, group: &Str, timer: Timer) {
        self.0.remove(&(at, group.clone(), timer));
    }

    pub fn first(&self) -> Option<Mono> {
        self.0.first().map(|(at, _, _)| *at)
    }

    /// Takes out what is due.
    pub fn due(&mut self, now: Mono) -> Vec<(Str, Timer)> {
        let mut due = Vec::new();
        while self.first().is_some_and(|at| at <= now) {
            let (_, group, timer) = self.0.pop_first().expect("just seen");
            due.push((group, timer));
        }
        due
    }

    pub fn is_set(&self, at: Mono, group: &Str, timer: Timer) -> bool {
        self.0.contains(&(at, group.clone(), timer))
    }
}
