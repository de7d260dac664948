//! The timers that undo actions. They share a thread, which exists only while one is pending.

use anyhow::{Context, Result};
use sordini_btree::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// What an action has impaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    Node(i32),
    /// The lower ID comes first.
    Link(i32, i32),
    Disk(i32),
}

/// At most one timer for each target.
#[derive(Default)]
pub(super) struct Timers(Arc<Inner>);

#[derive(Default)]
struct Inner {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    due: BTreeMap<Target, Instant>,
    has_thread: bool,
}

impl Timers {
    /// Sets the timer of a target. `undo` must be the same function in every call.
    pub fn set(
        &self,
        target: Target,
        after: Duration,
        undo: impl Fn(Target) + Send + 'static,
    ) -> Result<()> {
        let mut state = self.0.state();
        state.due.insert(target, Instant::now() + after);
        self.0.changed.notify_all();
        if !state.has_thread {
            let inner = self.0.clone();
            let work = move || std::iter::from_fn(|| inner.next()).for_each(undo);
            let thread = std::thread::Builder::new().name("undo".into());
            thread.spawn(work).context("cannot start a thread")?;
            state.has_thread = true;
        }
        Ok(())
    }

    /// Cancels the timer of a target. Returns whether there was one.
    pub fn cancel(&self, target: Target) -> bool {
        let was_set = self.0.state().due.remove(&target).is_some();
        self.0.changed.notify_all();
        was_set
    }

    /// Cancels all timers, which ends their thread.
    pub fn clear(&self) {
        self.0.state().due.clear();
        self.0.changed.notify_all();
    }
}

impl Drop for Timers {
    fn drop(&mut self) {
        self.clear();
    }
}

impl Inner {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for the next timer; `None` if none is left.
    fn next(&self) -> Option<Target> {
        let mut state = self.state();
        loop {
            let Some((&target, &due)) = state.due.iter().min_by_key(|(_, due)| **due) else {
                state.has_thread = false;
                return None;
            };
            let Some(left) = due.checked_duration_since(Instant::now()) else {
                state.due.remove(&target);
                return Some(target);
            };
            let waited = self.changed.wait_timeout(state, left);
            (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        }
    }
}
