//! What the reader thread shares with requests, and how long these wait for it.
//!
//! The reader works in rounds, each of which reads to the end of the topic. A state is current for
//! a request if a round that began after the request has succeeded. Requests share rounds.

use super::{TOPIC, is_transient};
use crate::caller::LACKS_SECURITY;
use crate::error::ApiError;
use crate::registry::state::State;
use anyhow::Result;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// How long after an outage has begun [`Patience::Known`] and [`Patience::Unknown`] wait.
const KNOWN_WAIT: Duration = Duration::from_secs(2);
const UNKNOWN_WAIT: Duration = Duration::from_secs(5);
/// The same until the topic has been read once, as while a cluster starts.
const FIRST_WAIT: Duration = Duration::from_secs(20);
/// Later in an outage, a request waits only for one round, and not for one that is this slow.
const STALL: Duration = Duration::from_secs(1);
/// How often a waiting request checks these times.
const TICK: Duration = Duration::from_millis(100);

/// How long a request waits for a current state.
#[derive(Clone, Copy, Debug)]
pub enum Patience {
    /// Memory may have the answer.
    Known,
    /// Memory lacks the answer, so an election is worth waiting for.
    Unknown,
    /// For a write.
    Until(Instant),
}

/// A state that a request is served from.
#[derive(Clone)]
pub struct Snapshot {
    state: Option<Arc<State>>,
    /// Why the state may be outdated.
    outage: Option<ApiError>,
}

impl Snapshot {
    /// The state, unless the topic has never been read.
    pub fn state(&self) -> Option<&Arc<State>> {
        self.state.as_ref()
    }

    /// Whether it has everything that was committed before the request.
    pub fn is_current(&self) -> bool {
        self.outage.is_none()
    }

    /// The state if it is current, and a 5xx error otherwise.
    pub fn current(self) -> Result<Arc<State>, ApiError> {
        self.outage.map_or_else(|| Ok(self.state.unwrap_or_default()), Err)
    }
}

/// See the module.
#[derive(Default)]
pub struct Progress {
    status: Mutex<Status>,
    /// Wakes the reader.
    asked: Condvar,
    /// Wake the threads and the tasks that wait for a round.
    ended: (Condvar, Notify),
}

#[derive(Default)]
struct Status {
    state: Option<Arc<State>>,
    /// The numbers of the last rounds that began, succeeded and failed.
    begun: u64,
    succeeded: u64,
    failed: u64,
    /// The error of the last round, and whether it is transient.
    error: Option<(ApiError, bool)>,
    /// Since when no round has succeeded or advanced, and since when the running one has not.
    outage_since: Option<Instant>,
    silent_since: Option<Instant>,
    is_asked: bool,
    is_closed: bool,
    /// The last offset of this node's write, and whether it has been read as committed.
    watched: Option<(i64, bool)>,
}

impl Progress {
    /// Waits for a snapshot without holding a thread.
    pub async fn wait(&self, patience: Patience) -> Snapshot {
        let round = self.lock().begun + 1;
        loop {
            let ended = self.ended.1.notified();
            let snapshot = self.poll(&mut self.lock(), round, patience);
            if let Some(snapshot) = snapshot {
                return snapshot;
            }
            let _ = tokio::time::timeout(TICK, ended).await;
        }
    }

    /// Waits for a snapshot. Blocks.
    pub fn block(&self, patience: Patience) -> Snapshot {
        let mut status = self.lock();
        let round = status.begun + 1;
        loop {
            if let Some(snapshot) = self.poll(&mut status, round, patience) {
                return snapshot;
            }
            let woken = self.ended.0.wait_timeout(status, TICK);
            status = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// The state in memory, however old.
    pub fn known(&self) -> Option<Arc<State>> {
        self.lock().state.clone()
    }

    fn poll(&self, status: &mut Status, round: u64, patience: Patience) -> Option<Snapshot> {
        if status.succeeded >= round {
            return Some(Snapshot { state: status.state.clone(), outage: None });
        }
        let has_failed = status.failed >= round;
        if status.begun < round || (has_failed && status.silent_since.is_none()) {
            status.is_asked = true;
            self.asked.notify_one();
        }
        let lasts = |since: Option<Instant>, time| since.is_some_and(|at| at.elapsed() >= time);
        let is_over = |wait| {
            lasts(status.outage_since, if status.state.is_some() { wait } else { FIRST_WAIT })
                && (has_failed || lasts(status.silent_since, STALL))
        };
        let gives_up = match patience {
            _ if status.is_closed => true,
            _ if has_failed && matches!(status.error, Some((_, false))) => true,
            Patience::Known => is_over(KNOWN_WAIT),
            Patience::Unknown => is_over(UNKNOWN_WAIT),
            Patience::Until(deadline) => Instant::now() >= deadline,
        };
        gives_up.then(|| {
            let stalled = || anyhow::anyhow!("its leader does not respond").into();
            let cause = status.error.clone().map_or_else(stalled, |(error, _)| error);
            let why = match cause.message.as_str() {
                LACKS_SECURITY => cause.message,
                why => format!(
                    "the topic {TOPIC} is unavailable, so only known schemas are served: {why}"
                ),
            };
            Snapshot { state: status.state.clone(), outage: Some(ApiError::new(cause.code, why)) }
        })
    }

    /// Begins a round once one is asked for or `idle` has passed, and says whether it was asked
    /// for. `None` tells the reader to exit.
    pub fn begin(&self, idle: Duration) -> Option<bool> {
        let is_idle = |status: &mut Status| !status.is_asked && !status.is_closed;
        let woken = self.asked.wait_timeout_while(self.lock(), idle, is_idle);
        let mut status = woken.unwrap_or_else(PoisonError::into_inner).0;
        let now = Instant::now();
        status.begun += 1;
        status.silent_since = Some(now);
        status.outage_since.get_or_insert(now);
        (!status.is_closed).then(|| std::mem::take(&mut status.is_asked))
    }

    /// Notes that the round has read the committed records at these offsets, in ascending order.
    pub fn advance(&self, offsets: &[i64]) {
        let (mut status, now) = (self.lock(), Some(Instant::now()));
        (status.outage_since, status.silent_since) = (now, now);
        if let Some((offset, is_committed)) = &mut status.watched {
            *is_committed |= offsets.binary_search(offset).is_ok();
        }
    }

    /// Ends the round. It has no state if it has not confirmed the end of the topic.
    pub fn end(&self, result: Result<Option<State>>) {
        let mut status = self.lock();
        let mut replaced = None;
        status.silent_since = None;
        match result {
            Ok(state) => {
                (status.error, status.outage_since) = (None, None);
                if let Some(state) = state {
                    replaced = status.state.replace(Arc::new(state));
                    status.succeeded = status.begun;
                }
            }
            Err(error) => {
                let is_transient = is_transient(&error);
                (status.failed, status.error) = (status.begun, Some((error.into(), is_transient)));
            }
        }
        // Freeing a whole state takes time, which the lock must not.
        drop((status, replaced));
        self.ended.0.notify_all();
        self.ended.1.notify_waiters();
    }

    /// Sets the offset for [`Progress::is_committed`], before its transaction is committed.
    pub fn watch(&self, offset: Option<i64>) {
        self.lock().watched = offset.map(|offset| (offset, false));
    }

    /// Whether the record at the watched offset has been read as committed.
    pub fn is_committed(&self) -> bool {
        self.lock().watched.is_some_and(|(_, is_committed)| is_committed)
    }

    /// Makes the reader exit.
    pub fn close(&self) {
        self.lock().is_closed = true;
        self.asked.notify_one();
    }

    fn lock(&self) -> MutexGuard<'_, Status> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_round_that_began_after_a_request_is_current_for_it() {
        let progress = Progress::default();
        let poll = |round| progress.poll(&mut progress.lock(), round, Patience::Known);
        assert_eq!(progress.begin(Duration::ZERO), Some(false));
        assert!(poll(2).is_none());
        progress.end(Ok(Some(State::default())));
        assert!(poll(2).is_none());
        assert_eq!(progress.begin(Duration::MAX), Some(true));
        progress.end(Ok(Some(State::default())));
        assert!(poll(2).is_some_and(|snapshot| snapshot.is_current()));

        // A round that stalls holds up no request.
        progress.begin(Duration::ZERO);
        let earlier = Instant::now().checked_sub(KNOWN_WAIT);
        progress.lock().outage_since = earlier;
        progress.lock().silent_since = earlier;
        let snapshot = poll(4).expect("it gives up");
        assert!(snapshot.state().is_some());
        assert!(snapshot.current().is_err_and(|error| error.status().is_server_error()));
    }
}
