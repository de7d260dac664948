//! What the services of one HTTP server share.

use crate::HttpConfig;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::lane::{Lane, Unsent};
use sordini_broker::Monitor;
use sordini_broker::readiness::StatusCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a request waits for a starting node, and how often it looks.
const START_TIMEOUT: Duration = Duration::from_secs(3);
const START_POLL: Duration = Duration::from_millis(20);

/// The broker, the options and the limits of a server.
#[derive(Clone)]
pub struct Context {
    /// The broker in this process.
    pub monitor: Monitor,
    /// The server's own identity, to which no ACL applies.
    pub operator: Caller,
    /// `--http-messages`.
    pub messages: bool,
    /// `--http-writes`.
    pub writes: bool,
    /// `--http-admin`.
    pub admin: bool,
    /// `--http-rest`.
    pub rest: bool,
    /// The most HTTP connections at a time.
    pub connections_max: usize,
    /// The responses that clients have not read yet.
    pub unsent: Arc<Unsent>,
}

impl Context {
    /// The context of a server with these options.
    pub fn new(
        config: &HttpConfig,
        monitor: Monitor,
        operator: Caller,
        connections_max: usize,
    ) -> Context {
        let HttpConfig { messages, writes, rest, .. } = *config;
        let unsent = Arc::default();
        Context { monitor, operator, messages, writes, admin: false, rest, connections_max, unsent }
    }

    /// A new lane of `threads` threads. `what` names its work in errors.
    pub fn lane(&self, what: &'static str, threads: usize) -> Lane {
        Lane::new(what, threads, self.unsent.clone())
    }
}

/// Refuses work that needs a Kafka client while the node accepts none.
pub fn require_start(status: &StatusCell) -> Result<(), ApiError> {
    if status.has_started() {
        return Ok(());
    }
    Err(ApiError::new(503, format!("this node accepts no clients yet: {}", status.get())))
}

/// Like [`require_start`], after a short wait.
pub async fn await_start(status: &StatusCell) -> Result<(), ApiError> {
    let since = Instant::now();
    while !status.has_started() && since.elapsed() < START_TIMEOUT {
        tokio::time::sleep(START_POLL).await;
    }
    require_start(status)
}
