//! Asks the nodes of a cluster on behalf of one request, and notes what they could not tell.

use crate::caller::{CLUSTER, Caller, FORBIDDEN, Kind, Operation};
use crate::context::{Context, require_start};
use crate::error::ApiError;
use anyhow::{Error, Result, ensure};
use serde_json::{Value, json};
use sordini_client::connection::Disconnected;
use sordini_client::{BrokerError, Cluster, Connection, ErrorCode, error_chain, is_disconnected};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// How long a node may take to respond.
pub const TIMEOUT: Duration = Duration::from_secs(3);
/// How many nodes are asked at a time; each takes a thread and a Kafka client.
const PARALLEL_MAX: usize = 5;
/// The most notes in a response.
const NOTES_MAX: usize = 10;

/// The Kafka calls of one request. All of them block.
pub struct Survey {
    /// In whose name they are made.
    pub caller: Caller,
    /// The server.
    pub context: Context,
    /// The nodes that did not respond, and why. They are not asked again.
    silent: Mutex<BTreeMap<i32, String>>,
    missing: Mutex<BTreeSet<String>>,
}

impl Survey {
    /// A survey that has asked nothing yet.
    pub fn new(context: &Context, caller: &Caller) -> Survey {
        let (caller, context) = (caller.clone(), context.clone());
        Survey { caller, context, silent: Mutex::default(), missing: Mutex::default() }
    }

    /// Reads from this node as the caller.
    pub fn local<T>(&self, read: impl Fn(&mut Cluster) -> Result<T>) -> Result<T> {
        self.require_start()?;
        read_locally(&self.caller, read)
    }

    /// Reads from this node regardless of ACLs. The result must not reach the caller unfiltered.
    pub fn privileged<T>(&self, read: impl Fn(&mut Cluster) -> Result<T>) -> Result<T> {
        self.require_start()?;
        read_locally(&self.context.operator, read)
    }

    fn require_start(&self) -> Result<()> {
        require_start(&self.context.monitor.status).map_err(|error| Error::msg(error.message))
    }

    /// Whether the ACLs allow the caller an operation.
    pub fn may(&self, operation: Operation, kind: Kind, name: &str) -> Result<bool> {
        Ok(self.caller.may(operation, kind, &[name])? == [true])
    }

    /// Whether `--http-admin` and the ACLs allow it. This decides only which buttons are shown.
    pub fn may_administer(&self, operation: Operation, kind: Kind, name: &str) -> Result<bool> {
        Ok(self.context.admin && self.may(operation, kind, name)?)
    }

    /// Whether the caller may describe the cluster. If not, notes that `what` is missing.
    pub fn may_describe_cluster(&self, what: &str) -> Result<bool> {
        let may = self.may(Operation::Describe, Kind::Cluster, CLUSTER)?;
        if !may {
            self.note(format!("{what} are missing: they need the Describe ACL on the cluster."));
        }
        Ok(may)
    }

    /// Gives each node its work, in parallel. A node that fails has no result, and a note says
    /// that its `what` are missing.
    pub fn each<W: Send, T: Send>(
        &self,
        what: &str,
        work: BTreeMap<i32, W>,
        ask: impl Fn(&mut Connection, W) -> Result<T> + Sync,
    ) -> BTreeMap<i32, T> {
        let (threads, queue) = (work.len().min(PARALLEL_MAX), Mutex::new(work.into_iter()));
        let done = Mutex::new(BTreeMap::new());
        let next = || lock(&queue).next();
        let drain = || {
            while let Some((node, work)) = next() {
                match self.ask(node, |link| ask(link, work)) {
                    Ok(result) => _ = lock(&done).insert(node, result),
                    Err(why) => self.note(format!("{what} from node {node} are missing: {why}.")),
                }
            }
        };
        thread::scope(|scope| {
            (1..threads).for_each(|_| _ = scope.spawn(drain));
            drain();
        });
        done.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    fn ask<T>(
        &self,
        node: i32,
        ask: impl FnOnce(&mut Connection) -> Result<T>,
    ) -> Result<T, String> {
        if let Some(why) = lock(&self.silent).get(&node) {
            return Err(why.clone());
        }
        let monitor = &self.context.monitor;
        require_start(&monitor.status).map_err(|error| error.message)?;
        let result = self.caller.with_cluster(|cluster| {
            let lacks_login = monitor.needs_security && cluster.security().is_plaintext();
            ensure!(
                node == monitor.local.node || !lacks_login,
                "it requires TLS or SASL, and node {} has no client properties file in \
                 SORDINI_COMMAND_CONFIG",
                monitor.local.node
            );
            cluster.set_response_timeout(TIMEOUT)?;
            // A pooled client may not know that the node is back.
            let is_up = cluster.nodes()?.contains_key(&node);
            let down = || Error::new(Disconnected).context("it is down");
            ask(cluster.broker(node).map_err(|error| if is_up { error } else { down() })?)
        });
        result.map_err(|error| {
            let why = reason(&error);
            if is_disconnected(&error) {
                lock(&self.silent).insert(node, why.clone());
            }
            why
        })
    }

    /// Whether a node has failed to respond.
    pub fn is_silent(&self, node: i32) -> bool {
        lock(&self.silent).contains_key(&node)
    }

    /// Notes, as a sentence, what a response lacks and why.
    pub fn note(&self, sentence: String) {
        lock(&self.missing).insert(sentence);
    }

    /// The result, or else a note that `what` are missing.
    pub fn or_note<T>(&self, what: &str, result: Result<T>) -> Option<T> {
        result.map_err(|error| self.note(format!("{what} are missing: {}.", reason(&error)))).ok()
    }

    /// The notes so far.
    pub fn notes(&self) -> Vec<String> {
        let all = lock(&self.missing);
        let more = all.len().checked_sub(NOTES_MAX).filter(|more| *more > 0);
        let more = more.map(|more| format!("{more} further problems are not listed."));
        all.iter().take(NOTES_MAX).cloned().chain(more).collect()
    }

    /// Adds the notes to a response, as `missing`.
    pub fn finish(&self, mut response: Value) -> Value {
        response["missing"] = json!(self.notes());
        response
    }
}

fn read_locally<T>(caller: &Caller, read: impl Fn(&mut Cluster) -> Result<T>) -> Result<T> {
    let started = Instant::now();
    let attempt = || {
        caller.with_cluster(|cluster| {
            cluster.set_response_timeout(TIMEOUT)?;
            read(cluster)
        })
    };
    match attempt() {
        // A node without a quorum closes the connection after each Metadata response.
        Err(error) if is_disconnected(&error) && started.elapsed() < TIMEOUT => attempt(),
        result => result,
    }
}

/// Locks a mutex whose contents stay valid if a holder panics.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The cause of an error, without the client's advice for the command line.
pub fn reason(error: &Error) -> String {
    if let Some(BrokerError { code, operation, message }) = error.downcast_ref() {
        let message = message.as_deref().filter(|text| !text.is_empty()).unwrap_or(code.message());
        return format!("cannot {operation}: {} ({})", message.trim_end_matches('.'), code.name());
    }
    match error.chain().filter(|cause| !cause.is::<Disconnected>()).last() {
        Some(cause) if is_disconnected(error) => format!("the node does not respond ({cause})"),
        _ => error_chain(error),
    }
}

/// The response to a failed Kafka call.
pub fn refusal(error: Error) -> ApiError {
    let code = match sordini_client::error_code(&error) {
        Some(
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::GROUP_AUTHORIZATION_FAILED
            | ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ) => FORBIDDEN,
        Some(
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::UNKNOWN_TOPIC_ID
            | ErrorCode::GROUP_ID_NOT_FOUND,
        ) => 404,
        Some(ErrorCode::TOPIC_ALREADY_EXISTS | ErrorCode::NON_EMPTY_GROUP) => 409,
        Some(code) if !code.is_retriable() => 400,
        _ => 503,
    };
    ApiError::new(code, reason(&error))
}
