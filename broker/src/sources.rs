//! The adapter for the sources of mirrors: a blocking thread for each connection.
//!
//! A slow or dead source thus delays nothing but its own lane. The threads are not joined, so it
//! does not delay a shutdown either.

mod credentials;
mod link;

pub(crate) use credentials::CredentialStore;

use link::Link;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::seam::source::{SourceCall, SourceRequest, SourceResult};
use sordini_net::{SourceReply, Sources};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// A thread without a request for so long ends, and closes its connection.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// The bounds of the number of connections.
const CONNECTIONS_MIN: u64 = 16;
pub(crate) const CONNECTIONS_MAX: u64 = 1024;

/// The number of connections that an open-file limit allows.
pub(crate) fn connections_max(limit: u64) -> u64 {
    (limit / 32).clamp(CONNECTIONS_MIN, CONNECTIONS_MAX)
}

/// The descriptors that are kept for them, beyond the broker's general reserve.
pub(crate) fn descriptors(limit: u64) -> u64 {
    connections_max(limit) - CONNECTIONS_MIN
}

/// The OAuth token endpoints that mirrors may use, separated by commas.
pub(crate) fn token_endpoints(config: &BrokerConfig) -> String {
    config.given.get("mirror.oauth.allowed.urls").cloned().unwrap_or_default()
}

/// A mirror, a lane and an address.
type Route = (String, u8, String);
type Call = (SourceCall, SourceReply);

/// The requests that wait for a thread, which takes its queue along when it ends.
struct Queue {
    calls: VecDeque<Call>,
    ready: Arc<Condvar>,
}

type Queues = Arc<Mutex<BTreeMap<Route, Queue>>>;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// See the module.
pub(crate) struct SourceThreads {
    queues: Queues,
    connections_max: usize,
    credentials: CredentialStore,
    token_endpoints: String,
    /// The thread of the latest operation on the credentials.
    storing: Option<JoinHandle<()>>,
}

impl SourceThreads {
    pub fn new(
        credentials: CredentialStore,
        connections_max: u64,
        token_endpoints: String,
    ) -> SourceThreads {
        let connections_max = connections_max as usize;
        SourceThreads {
            queues: Queues::default(),
            connections_max,
            credentials,
            token_endpoints,
            storing: None,
        }
    }

    fn call(&mut self, call: SourceCall, reply: SourceReply) {
        let route = (call.mirror.clone(), call.lane, call.address.clone());
        let mut queues = lock(&self.queues);
        if let Some(queue) = queues.get_mut(&route) {
            queue.calls.push_back((call, reply));
            return queue.ready.notify_one();
        }
        if queues.len() >= self.connections_max {
            let open = queues.len();
            return reply.send(SourceResult::Failed(format!(
                "{open} connections to sources are open, which is a 32nd of the open-file limit \
                 or at most {CONNECTIONS_MAX}: raise that limit, or use fewer mirrors"
            )));
        }
        let (shared, own) = (self.queues.clone(), route.clone());
        let link = Link::new(self.token_endpoints.clone());
        let run = move || Worker { queues: shared, route: own, has_queue: true }.run(link);
        match thread::Builder::new().name("mirror".into()).spawn(run) {
            Ok(_) => {
                let calls = VecDeque::from([(call, reply)]);
                queues.insert(route, Queue { calls, ready: Arc::default() });
            }
            Err(error) => {
                reply.send(SourceResult::Failed(format!("cannot start a thread: {error}")));
            }
        }
    }

    /// Runs an operation on the credentials after the previous one.
    fn with_credentials(
        &mut self,
        reply: SourceReply,
        operation: impl FnOnce(&CredentialStore) -> anyhow::Result<SourceResult> + Send + 'static,
    ) {
        let (store, previous) = (self.credentials.clone(), self.storing.take());
        let run = move || {
            let _ = previous.map(JoinHandle::join);
            let failed = |error| SourceResult::Failed(sordini_client::error_chain(&error));
            reply.send(operation(&store).unwrap_or_else(failed));
        };
        self.storing = thread::Builder::new().name("credentials".into()).spawn(run).ok();
    }
}

impl Sources for SourceThreads {
    fn submit(&mut self, request: SourceRequest, reply: SourceReply) {
        match request {
            SourceRequest::Call(call) => self.call(call, reply),
            SourceRequest::Load => {
                self.with_credentials(reply, |store| store.load().map(SourceResult::Loaded));
            }
            SourceRequest::Store(all) => self.with_credentials(reply, move |store| {
                store.replace(all).map(|()| SourceResult::Stored)
            }),
            _ => drop(reply),
        }
    }
}

impl Drop for SourceThreads {
    fn drop(&mut self) {
        let queues = std::mem::take(&mut *lock(&self.queues));
        queues.values().for_each(|queue| queue.ready.notify_one());
        // Nothing may write to the data directory once its lock is released.
        let _ = self.storing.take().map(JoinHandle::join);
    }
}

/// The thread of one connection.
struct Worker {
    queues: Queues,
    route: Route,
    has_queue: bool,
}

impl Worker {
    fn run(mut self, mut link: Link) {
        while let Some((call, reply)) = self.next() {
            let result = link.call(&call);
            // Otherwise each of the requests behind it would wait for a timeout of its own.
            let behind = match &result {
                SourceResult::Failed(_) | SourceResult::Rejected(_) if !link.is_connected() => {
                    self.take_like(&call)
                }
                _ => Vec::new(),
            };
            behind.into_iter().for_each(|(_, reply)| reply.send(result.clone()));
            reply.send(result);
        }
    }

    fn next(&mut self) -> Option<Call> {
        let queues = lock(&self.queues);
        let ready = queues.get(&self.route)?.ready.clone();
        let is_idle = |queues: &mut BTreeMap<Route, Queue>| {
            queues.get(&self.route).is_some_and(|queue| queue.calls.is_empty())
        };
        let woken = ready.wait_timeout_while(queues, IDLE_MAX, is_idle);
        let mut queues = woken.unwrap_or_else(PoisonError::into_inner).0;
        let next = queues.get_mut(&self.route)?.calls.pop_front();
        if next.is_none() {
            queues.remove(&self.route);
            self.has_queue = false;
        }
        next
    }

    /// The next requests, as far as they have the same credentials.
    fn take_like(&self, call: &SourceCall) -> Vec<Call> {
        let mut queues = lock(&self.queues);
        let Some(Queue { calls, .. }) = queues.get_mut(&self.route) else { return Vec::new() };
        let alike = calls.iter().take_while(|(next, _)| next.credentials == call.credentials);
        let count = alike.count();
        calls.drain(..count).collect()
    }
}

/// After a panic, its requests fail, and later ones get a new thread.
impl Drop for Worker {
    fn drop(&mut self) {
        if self.has_queue {
            lock(&self.queues).remove(&self.route);
        }
    }
}
