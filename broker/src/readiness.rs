//! Whether a broker is ready: the core's [`Readiness`], and the creation of the initial topics.
//!
//! The "listening" line, the ready file, systemd and `/ready` all follow the one [`Status`].

use crate::topics;
use anyhow::Result;
use sordini_client::admin::NewTopic;
use sordini_client::connection::RESPONSE_TIMEOUT;
use sordini_client::{Connection, ErrorCode, LocalBroker, RETRY_BACKOFF};
use sordini_client::{error_code, is_disconnected};
pub use sordini_core::report::Readiness;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Whether a broker is ready, and why not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Whether the node can serve clients.
    pub node: Readiness,
    topics: InitialTopics,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum InitialTopics {
    #[default]
    Pending,
    Exist,
    Failed,
}

impl Status {
    /// Whether the node can serve clients and the initial topics exist.
    pub fn is_ready(&self) -> bool {
        self.node == Readiness::Ready && self.topics == InitialTopics::Exist
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.node, self.topics) {
            (Readiness::Ready, InitialTopics::Pending) => {
                f.write_str("creating the initial topics")
            }
            (Readiness::Ready, InitialTopics::Failed) => {
                f.write_str("the initial topics could not be created; see the log")
            }
            (node, _) => node.fmt(f),
        }
    }
}

type Listener = Box<dyn FnMut(&Status) + Send>;
type OnReady = Box<dyn FnOnce(Result<()>) + Send>;

/// The current [`Status`] of a broker.
#[derive(Clone, Default)]
pub struct StatusCell(Arc<Mutex<Shared>>);

#[derive(Default)]
struct Shared {
    status: Status,
    has_started: bool,
    listeners: Vec<Listener>,
    on_ready: Option<OnReady>,
}

impl StatusCell {
    /// The status now.
    pub fn get(&self) -> Status {
        self.lock().status.clone()
    }

    /// Whether the node has ever been ready. Until then, in-process connections wait unaccepted.
    pub fn has_started(&self) -> bool {
        self.lock().has_started
    }

    pub(crate) fn listen(&self, listener: Listener) {
        self.lock().listeners.push(listener);
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Listeners run under the lock, so that they see changes in order, and before any reader.
    fn change(&self, change: impl FnOnce(&mut Status)) {
        let Shared { status, has_started, listeners, on_ready } = &mut *self.lock();
        change(status);
        *has_started |= status.node == Readiness::Ready;
        listeners.iter_mut().for_each(|listener| listener(status));
        if let Some(on_ready) = on_ready.take_if(|_| status.is_ready()) {
            on_ready(Ok(()));
        }
    }
}

/// The event loop's side of a [`StatusCell`].
pub(crate) struct Gate {
    cell: StatusCell,
    /// The last update, so that a turn without a change takes no lock.
    last: Readiness,
    /// Taken when the node is first ready.
    topics: Vec<NewTopic>,
    local: LocalBroker,
}

impl Gate {
    /// `on_ready` is called when the broker is first ready, or if `topics` cannot be created.
    pub fn new(
        cell: StatusCell,
        topics: Vec<NewTopic>,
        local: LocalBroker,
        on_ready: impl FnOnce(Result<()>) + Send + 'static,
    ) -> Gate {
        let mut shared = cell.lock();
        shared.on_ready = Some(Box::new(on_ready));
        if topics.is_empty() {
            shared.status.topics = InitialTopics::Exist;
        }
        drop(shared);
        Gate { cell, last: Readiness::default(), topics, local }
    }

    /// Takes the core's readiness.
    pub fn update(&mut self, node: Readiness) {
        if node == self.last {
            return;
        }
        self.last = node.clone();
        self.cell.change(|status| status.node = node);
        if self.last == Readiness::Ready && !self.topics.is_empty() {
            let (cell, local) = (self.cell.clone(), self.local.clone());
            let topics = std::mem::take(&mut self.topics);
            // The event loop must keep turning to serve the request.
            std::thread::spawn(move || create_topics(&cell, &local, &topics));
        }
    }

    /// The event loop has ended. Whoever still waits for the broker learns that it never started.
    pub fn close(&mut self) {
        self.update(Readiness::Stopping);
        self.cell.lock().on_ready = None;
    }
}

/// Creates the initial topics, and retries while the cluster has no controller.
fn create_topics(cell: &StatusCell, local: &LocalBroker, topics: &[NewTopic]) {
    let error = loop {
        let connection = Connection::local(&*local.connector, RESPONSE_TIMEOUT);
        let Err(error) = connection.and_then(|mut broker| topics::create(&mut broker, topics))
        else {
            return cell.change(|status| status.topics = InitialTopics::Exist);
        };
        let code = error_code(&error);
        let is_transient = is_disconnected(&error)
            || matches!(code, Some(ErrorCode::NOT_CONTROLLER | ErrorCode::REQUEST_TIMED_OUT));
        if !is_transient || cell.get().node == Readiness::Stopping {
            break error;
        }
        std::thread::sleep(RETRY_BACKOFF);
    };
    cell.change(|status| status.topics = InitialTopics::Failed);
    let on_ready = cell.lock().on_ready.take();
    if let Some(on_ready) = on_ready {
        on_ready(Err(error));
    }
}
