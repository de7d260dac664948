//! What the services of one HTTP server share.

use crate::HttpConfig;
use crate::caller::Caller;
use crate::lane::{Lane, Unsent};
use sordini_broker::Monitor;
use std::sync::Arc;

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
        Context { monitor, operator, messages, writes, rest, connections_max, unsent }
    }

    /// A new lane of `threads` threads. `what` names its work in errors.
    pub fn lane(&self, what: &'static str, threads: usize) -> Lane {
        Lane::new(what, threads, self.unsent.clone())
    }
}
