//! The applications that a `restart` fault can restart, and their restarts in progress.

use super::hold::{Hold, Work};
use crate::testing::fault::{When, glob_matches};
use crate::testing::history::History;
use anyhow::ensure;
use serde::Serialize;
use serde_json::json;
use sordini_btree::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

/// The most registrations at a time.
const APPLICATIONS_MAX: usize = 100;
/// How long a restart may take, unless the registration says otherwise.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);

/// Numbers are unique in the process, so a URL from before a reset names no later registration.
static LAST_NUMBER: AtomicU64 = AtomicU64::new(0);

type Callback = Arc<Mutex<dyn FnMut() + Send>>;

/// The restart callbacks of a test broker.
#[derive(Default)]
pub struct Applications {
    registered: Mutex<BTreeMap<u64, Application>>,
    /// Changes when a restart is requested or a registration is removed.
    changes: watch::Sender<()>,
}

struct Application {
    /// The pattern of its client IDs.
    client: String,
    timeout: Duration,
    /// `None` if the test polls for restarts.
    callback: Option<Callback>,
    /// How many restarts were reserved.
    restarts: u64,
    /// Whether the latest of them is in progress. Faults do not start another meanwhile.
    is_restarting: bool,
    /// The restart that the test has yet to confirm.
    pending: Option<(Restart, Sender<()>)>,
}

/// A request to kill and restart an application.
#[derive(Clone, Debug, Serialize)]
pub struct Restart {
    /// Its number among the application's restarts, starting at 1.
    pub number: u64,
    /// The number of the fault that asks for it.
    pub fault: u64,
    /// The node that holds the request.
    pub node: i32,
    /// The client ID of the request.
    pub client: String,
    /// The name of its API.
    pub api: String,
    /// Whether the broker has handled it.
    pub when: When,
    /// The matching topic.
    pub topic: Option<String>,
    /// The matching partition.
    pub partition: Option<i32>,
}

impl Applications {
    fn registered(&self) -> MutexGuard<'_, BTreeMap<u64, Application>> {
        self.registered.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers an application whose test polls [`Applications::pending`], and returns its number.
    /// A restart that is not confirmed within `timeout` (60 s by default) is given up.
    pub fn register(&self, client: &str, timeout: Option<Duration>) -> anyhow::Result<u64> {
        self.add(client, timeout, None)
    }

    pub(super) fn add(
        &self,
        client: &str,
        timeout: Option<Duration>,
        callback: Option<Callback>,
    ) -> anyhow::Result<u64> {
        let (mut registered, timeout) = (self.registered(), timeout.unwrap_or(RESTART_TIMEOUT));
        ensure!(!timeout.is_zero(), "timeout must be at least 1ms");
        ensure!(
            registered.len() < APPLICATIONS_MAX,
            "there are {APPLICATIONS_MAX} applications already; delete some"
        );
        let number = LAST_NUMBER.fetch_add(1, Ordering::Relaxed) + 1;
        let (client, restarts, is_restarting, pending) = (client.to_owned(), 0, false, None);
        let new = Application { client, timeout, callback, restarts, is_restarting, pending };
        registered.insert(number, new);
        Ok(number)
    }

    /// Removes a registration, which ends its restart. False if there is none.
    pub fn remove(&self, application: u64) -> bool {
        let removed = self.registered().remove(&application);
        self.changes.send_replace(());
        removed.is_some()
    }

    /// Whether there is no registration.
    pub fn is_empty(&self) -> bool {
        self.registered().is_empty()
    }

    /// Whether there is such a registration.
    pub fn contains(&self, application: u64) -> bool {
        self.registered().contains_key(&application)
    }

    /// The restart that an application has yet to confirm.
    pub fn pending(&self, application: u64) -> Option<Restart> {
        Some(self.registered().get(&application)?.pending.as_ref()?.0.clone())
    }

    /// Confirms a restart; a late or repeated confirmation has no effect. False if there never
    /// was such a restart.
    pub fn confirm(&self, application: u64, restart: u64) -> bool {
        let mut registered = self.registered();
        let Some(application) = registered.get_mut(&application) else { return false };
        let confirmed = application.pending.take_if(|(pending, _)| pending.number == restart);
        if let Some((_, done)) = confirmed {
            application.is_restarting = false;
            let _ = done.send(()); // it may have timed out just now
        }
        (1..=application.restarts).contains(&restart)
    }

    /// A receiver that changes when a restart is requested or a registration is removed.
    pub fn watch(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// The application of a client, by its latest registration, unless it is being restarted.
    pub(super) fn idle(&self, client: &str) -> Option<u64> {
        let registered = self.registered();
        let (number, found) = registered.iter().rfind(|(_, a)| glob_matches(&a.client, client))?;
        (!found.is_restarting).then_some(*number)
    }

    /// Marks an application as being restarted, and returns the number of that restart.
    pub(super) fn reserve(&self, application: u64) -> Option<u64> {
        let mut registered = self.registered();
        let application = registered.get_mut(&application)?;
        application.is_restarting = true;
        application.restarts += 1;
        Some(application.restarts)
    }

    /// Asks for a reserved restart. The hold ends with it, or after the timeout.
    pub(super) fn start(
        self: &Arc<Self>,
        application: u64,
        restart: Restart,
        history: &Arc<History>,
    ) -> Hold {
        let (number, mut details) = (restart.number, json!(restart));
        history.event("restart", details.clone());
        let Some((timeout, is_done)) = self.request(application, restart) else {
            return Hold::default();
        };
        let (this, history) = (Arc::downgrade(self), history.clone());
        let supervise = move || {
            let error = match is_done.recv_timeout(timeout) {
                Ok(()) => None,
                Err(RecvTimeoutError::Timeout) => {
                    Some(format!("the application was not restarted within {timeout:?}"))
                }
                Err(RecvTimeoutError::Disconnected) => {
                    Some("the callback failed, or its registration was removed".into())
                }
            };
            let Some(this) = this.upgrade() else { return };
            if let Some(error) = error {
                tracing::warn!("restart of client {}: {error}", details["client"]);
                details["error"] = error.into();
                history.event("restart_failed", details);
            }
            this.end(application, number);
        };
        Work::default().spawn(supervise).unwrap_or_else(|error| {
            tracing::error!("cannot wait for a restart: {error}");
            self.end(application, number);
            Hold::default()
        })
    }

    /// Runs the callback or tells the test. Returns the timeout, and where completion is signalled.
    fn request(&self, application: u64, restart: Restart) -> Option<(Duration, Receiver<()>)> {
        let mut registered = self.registered();
        let application = registered.get_mut(&application)?;
        let (done, is_done) = channel();
        match application.callback.clone() {
            // If the thread panics or cannot start, `done` is dropped, which reports the failure.
            Some(callback) => drop(Work::default().spawn(move || {
                callback.lock().unwrap_or_else(PoisonError::into_inner)();
                let _ = done.send(()); // it may have timed out
            })),
            None => application.pending = Some((restart, done)),
        }
        self.changes.send_replace(());
        Some((application.timeout, is_done))
    }

    fn end(&self, application: u64, restart: u64) {
        let mut registered = self.registered();
        if let Some(found) = registered.get_mut(&application).filter(|a| a.restarts == restart) {
            (found.is_restarting, found.pending) = (false, None);
        }
    }
}
