//! Runs blocking Kafka calls. Each node and kind of work has its own threads, so a node that does
//! not respond delays only the calls that go to it.

use crate::caller::{Caller, TooManyClients};
use crate::context::Context;
use crate::error::ApiError;
use crate::lane::Lane;
use crate::rest::lock;
use anyhow::{Error, Result, anyhow};
use sordini_client::connection::Disconnected;
use sordini_client::{AuthenticationFailed, Cluster, error_chain, is_disconnected, is_retriable};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a node may take to respond.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a request is retried, which covers the election of a leader or coordinator.
pub const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause between attempts.
pub const BACKOFF: Duration = Duration::from_millis(200);
/// After a node could not be reached, calls fail for this long without a new attempt to connect.
const RECONNECT_BACKOFF: Duration = Duration::from_millis(100);
/// Threads for each node and kind of work.
const THREADS: usize = 4;
/// Confluent's code for a retriable Kafka error.
const RETRIABLE: u32 = 50003;

/// A kind of work that must not wait for the others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    /// Metadata and FindCoordinator, at this node.
    Lookup,
    /// Matching patterns and checking ACLs, at this node.
    Topics,
    Heartbeat,
    Join,
    Commit,
    /// Looking up positions.
    Offsets,
    /// Looking up end offsets for waiting polls.
    Watch,
    Fetch,
    /// Fetching records whose conversion needs the schema registry.
    Decode,
}

/// The threads of all nodes.
pub struct Nodes {
    context: Context,
    queues: Mutex<BTreeMap<(i32, Work), Arc<Queue>>>,
}

struct Queue {
    lane: Lane,
    /// The last call that could not reach the node.
    failure: Mutex<Option<Failure>>,
}

struct Failure {
    at: Instant,
    is_timeout: bool,
    message: String,
}

impl Nodes {
    /// Starts no thread yet.
    pub fn new(context: &Context) -> Nodes {
        Nodes { context: context.clone(), queues: Mutex::default() }
    }

    /// This node's ID.
    pub fn local(&self) -> i32 {
        self.context.monitor.local.node
    }

    /// The server's own identity.
    pub fn operator(&self) -> Caller {
        self.context.operator.clone()
    }

    /// Whether such a call has just timed out.
    pub fn is_silent(&self, node: i32, work: Work) -> bool {
        let is_recent = |one: &Failure| one.is_timeout && one.at.elapsed() < RESPONSE_TIMEOUT;
        lock(&self.queue(node, work).failure).as_ref().is_some_and(is_recent)
    }

    /// Runs a job that blocks on no other node than `node` and this one.
    pub async fn run<T: Send + 'static>(
        &self,
        node: i32,
        work: Work,
        job: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (queue, queued) = (self.queue(node, work), Instant::now());
        let lane = queue.lane.clone();
        let guarded = move || {
            // Otherwise each job in the queue would wait for a timeout of its own.
            if let Some(failure) = &*lock(&queue.failure)
                && failure.at + RECONNECT_BACKOFF > queued
            {
                return Err(anyhow!(Disconnected).context(failure.message.clone()));
            }
            let started = Instant::now();
            job().inspect_err(|error| {
                let is_timeout = is_disconnected(error) && started.elapsed() >= RESPONSE_TIMEOUT;
                // A connection that is closed on us may be the fault of one user's settings.
                if is_timeout || is_refused(error) {
                    let (at, message) = (Instant::now(), error_chain(error));
                    *lock(&queue.failure) = Some(Failure { at, is_timeout, message });
                }
            })
        };
        let done = lane.run(move || Ok(guarded())).await;
        done.map_err(|error| match error.code {
            503 => anyhow!(TooManyClients),
            _ => anyhow!(Refusal(error)),
        })?
    }

    /// Like [`Nodes::run`], with a Kafka client of `caller`.
    pub async fn call<T: Send + 'static>(
        &self,
        caller: Caller,
        node: i32,
        work: Work,
        job: impl FnOnce(&mut Cluster) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.run(node, work, move || with_cluster(&caller, job)).await
    }

    fn queue(&self, node: i32, work: Work) -> Arc<Queue> {
        let new = || {
            let lane = match work {
                Work::Fetch | Work::Decode => self.context.lane("fetches", THREADS),
                // These go on while unread responses pause the other lanes.
                _ => Lane::new("consumer calls", THREADS, Arc::default()),
            };
            Arc::new(Queue { lane, failure: Mutex::default() })
        };
        lock(&self.queues).entry((node, work)).or_insert_with(new).clone()
    }
}

fn is_refused(error: &Error) -> bool {
    let mut causes = error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>());
    causes.any(|cause| cause.kind() == io::ErrorKind::ConnectionRefused)
}

/// Runs `job` with a pooled client that has the short timeout. Blocks.
pub fn with_cluster<T>(caller: &Caller, job: impl FnOnce(&mut Cluster) -> Result<T>) -> Result<T> {
    caller.with_cluster(|cluster| {
        cluster.set_response_timeout(RESPONSE_TIMEOUT)?;
        job(cluster)
    })
}

/// Repeats `attempt` after transient errors, for up to `wait`.
pub async fn retry<T, F: Future<Output = Result<T>>>(
    wait: Duration,
    mut attempt: impl FnMut() -> F,
) -> Result<T> {
    let deadline = Instant::now() + wait;
    loop {
        match attempt().await {
            Err(error) if is_transient(&error) && Instant::now() < deadline => sleep(BACKOFF).await,
            done => return done,
        }
    }
}

/// An error whose response is decided already.
#[derive(Debug)]
pub struct Refusal(pub ApiError);

impl Refusal {
    /// As an error of a Kafka call.
    pub fn error(code: u32, message: impl Into<String>) -> Error {
        anyhow!(Refusal(ApiError::new(code, message)))
    }
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.message)
    }
}

impl std::error::Error for Refusal {}

/// Whether an error may pass without anybody's help.
pub fn is_transient(error: &Error) -> bool {
    is_disconnected(error) || is_retriable(error) || error.is::<TooManyClients>()
}

/// Whether an error may pass with time, or with the credentials of the next request.
pub fn may_pass(error: &Error) -> bool {
    is_transient(error) || error.is::<AuthenticationFailed>()
}

/// The response to an error.
pub fn to_api_error(error: &Error) -> ApiError {
    match error.downcast_ref::<Refusal>() {
        Some(refusal) => refusal.0.clone(),
        None if error.is::<AuthenticationFailed>() => ApiError::new(401, error_chain(error)),
        None if is_disconnected(error) || is_retriable(error) => {
            ApiError::new(RETRIABLE, error_chain(error))
        }
        None => crate::rest::to_api_error(error),
    }
}
