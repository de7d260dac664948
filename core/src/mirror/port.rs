//! The mirrors' clock, timer and outbox, and their requests to sources.

mod exchange;
mod logins;
#[cfg(test)]
mod tests;

use super::timing::Timing;
use crate::base::mirror::messages::MirrorMessage;
use crate::context::Local;
use crate::metadata::mirrors::Mirror;
use crate::seam::source::{SourceCall, SourceCompletion, SourceOp, SourceRequest, SourceResult};
use crate::seam::{Hidden, NodeId, Outbox};
use exchange::{Encoded, Exchange};
use logins::Logins;
use sordini_btree::BTreeMap;
use sordini_log::{Mono, Now};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::fetch::FetchRequest;

/// How long a result waits for an owner that may be gone, ms.
const KEPT_MS: u64 = 30_000;
/// The longest response without records, in bytes.
const RESPONSE_BYTES_MAX: u64 = 64 << 20;
/// The first version of Fetch with topic IDs.
const FETCH_BY_ID: i16 = 13;
const LACKING: &str = "this node lacks the credentials. If that lasts, give them again with \
                       `sordini mirror update --source-config`";

/// Whether a request has failed because the source lacks its API, or a usable version of it.
pub(super) fn is_unsupported(why: &str) -> bool {
    why.contains(exchange::UNSUPPORTED)
}

/// An error of the source, for people.
pub(super) fn error_text(code: i16) -> String {
    format!("{} (error {code})", ErrorCode(code).message().trim_end_matches('.'))
}

/// Whose requests share the connections to a source. None waits behind those of another lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    Fetch,
    Leaders,
    Offsets,
    FirstOffsets,
    Survey,
    Cutover,
    Watch,
}

/// A mirror, with what it takes to reach its source.
#[derive(Clone, Debug)]
pub(super) struct Source {
    pub name: String,
    pub mirror: Mirror,
    /// None also while this node lacks them.
    pub credentials: Option<Hidden>,
}

impl Source {
    pub fn lacks_credentials(&self) -> bool {
        self.mirror.credentials.is_some() && self.credentials.is_none()
    }
}

#[derive(Clone, Debug)]
enum Operation {
    /// Only a call has an exchange.
    Pending(Option<Box<Exchange>>),
    /// `seen` is when it completed, or its owner last waited for others.
    Done { seen: Mono, result: SourceResult, version: i16 },
}

/// The operations in flight, the messages from and to other nodes, and the next timer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Port {
    pub timing: Timing,
    /// For the node to send, and to log.
    pub messages: Vec<(NodeId, MirrorMessage)>,
    pub warnings: Vec<String>,
    /// The ID of this cluster.
    pub(super) cluster_id: Option<String>,
    clock: Now,
    batch_bytes_max: u64,
    next_id: u64,
    operations: BTreeMap<u64, Operation>,
    logins: Logins,
    unsent: Vec<SourceOp>,
    inbox: Vec<(NodeId, MirrorMessage)>,
    wake: Option<Mono>,
}

impl Port {
    #[cfg(test)]
    pub fn at(clock: Now) -> Port {
        Port { clock, ..Port::default() }
    }

    /// The node calls this before it calls the mirrors.
    pub fn begin_turn(&mut self, now: Now, local: &Local, cluster_id: Option<&str>) {
        (self.clock, self.batch_bytes_max) = (now, local.limits.request_bytes_max.into());
        self.timing = Timing::new(&local.config.mirror, local.limits.mirror_interval_ms);
        if self.cluster_id.as_deref() != cluster_id {
            self.cluster_id = cluster_id.map(str::to_owned);
        }
    }

    pub fn clock(&self) -> Now {
        self.clock
    }

    pub fn now(&self) -> Mono {
        self.clock().mono
    }

    /// The wall clock, ms since the epoch.
    pub fn wall(&self) -> i64 {
        self.clock.wall.0
    }

    /// Whether the time has come. If not, there will be a turn then.
    pub fn is_due(&mut self, at: Mono) -> bool {
        let is_due = at <= self.now();
        if !is_due {
            self.wake_at(at);
        }
        is_due
    }

    /// A later time, at which there will be a turn.
    pub fn after_ms(&mut self, ms: u64) -> Mono {
        let at = self.now().after_ms(ms);
        self.wake_at(at);
        at
    }

    pub fn send(&mut self, to: NodeId, message: MirrorMessage) {
        self.messages.push((to, message));
    }

    pub fn warn(&mut self, mirror: &str, what: impl std::fmt::Display) {
        self.warnings.push(format!("mirror {mirror}: {what}"));
    }

    pub fn deadline(&self) -> Option<Mono> {
        if self.inbox.is_empty() { self.wake } else { Some(Mono::default()) }
    }

    pub fn deliver(&mut self, from: NodeId, message: MirrorMessage) {
        self.inbox.push((from, message));
    }

    pub fn complete(&mut self, now: Mono, completion: SourceCompletion) {
        let SourceCompletion { id, result } = completion;
        let Some(Operation::Pending(exchange)) = self.operations.get_mut(&id) else { return };
        let Some(exchange) = exchange else { return self.finish(now, id, result, 0) };
        self.logins.note(now, &exchange.call, &result, self.timing.login);
        match (exchange.advance(result), exchange.call.version) {
            (Some(result), version) => self.finish(now, id, result, version),
            (None, _) => {
                let request = SourceRequest::Call(exchange.call.clone());
                self.unsent.push(SourceOp { id, request });
            }
        }
    }

    fn finish(&mut self, now: Mono, id: u64, result: SourceResult, version: i16) {
        self.operations.insert(id, Operation::Done { seen: now, result, version });
    }

    pub fn flush(&mut self, out: &mut Outbox) {
        out.source.append(&mut self.unsent);
    }

    /// Nothing is polled in this turn.
    pub fn rest(&mut self) {
        self.wake = None;
        self.inbox.clear();
    }

    /// Returns the messages. Whoever still waits for a timer sets it again.
    pub(super) fn begin_pass(&mut self, now: Mono) -> Vec<(NodeId, MirrorMessage)> {
        self.wake = None;
        self.operations.retain(|_, operation| match operation {
            Operation::Pending(_) => true,
            Operation::Done { seen, .. } => now.ms_since(*seen) < KEPT_MS,
        });
        self.logins.expire(now);
        std::mem::take(&mut self.inbox)
    }

    pub(super) fn wake_at(&mut self, at: Mono) {
        self.wake = Mono::earliest([self.wake, Some(at)]);
    }

    /// A number that this process uses only once.
    pub(super) fn number(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    pub(super) fn submit(&mut self, request: SourceRequest) -> u64 {
        let id = self.number();
        self.operations.insert(id, Operation::Pending(None));
        self.unsent.push(SourceOp { id, request });
        id
    }

    /// A call in the newest version of a request.
    fn call(&self, source: &Source, lane: Lane, address: &str, request: Encoded) -> Exchange {
        let records = if lane == Lane::Fetch { self.batch_bytes_max } else { 0 };
        let call = SourceCall {
            mirror: source.name.clone(),
            lane: lane as u8,
            address: address.into(),
            credentials: source.credentials.clone(),
            key: request.key,
            version: *request.versions.end(),
            body: request.body.clone(),
            timeout_ms: self.timing.request_timeout_ms,
            response_bytes_max: RESPONSE_BYTES_MAX + records,
        };
        Exchange::new(call, request)
    }

    /// Sends a call, unless it is bound to fail.
    fn begin(&mut self, source: &Source, exchange: Exchange) -> u64 {
        let (id, now) = (self.number(), self.now());
        let admitted = match source.lacks_credentials() {
            true => Err(LACKING.to_owned()),
            false => self.logins.admit(now, &exchange.call),
        };
        if let Err(why) = admitted {
            self.finish(now, id, SourceResult::Failed(why), 0);
            self.wake_at(now);
        } else {
            self.unsent.push(SourceOp { id, request: SourceRequest::Call(exchange.call.clone()) });
            self.operations.insert(id, Operation::Pending(Some(Box::new(exchange))));
        }
        id
    }

    /// Whether an operation is pending. Otherwise its result is kept for longer.
    fn awaits(&mut self, id: u64) -> bool {
        match self.operations.get_mut(&id) {
            Some(Operation::Done { seen, .. }) => {
                *seen = self.clock.mono;
                false
            }
            other => other.is_some(),
        }
    }

    /// The result of an operation that is not pending.
    pub(super) fn take(&mut self, id: u64) -> Option<SourceResult> {
        (!self.awaits(id)).then(|| self.remove(id).0)
    }

    fn remove(&mut self, id: u64) -> (SourceResult, i16) {
        match self.operations.remove(&id) {
            Some(Operation::Done { result, version, .. }) => (result, version),
            _ => (SourceResult::Failed("its result has expired".into()), 0),
        }
    }
}

/// The result of a request.
pub(super) struct Reply<R> {
    pub result: Result<R, String>,
    /// Whether the source may have restarted since the previous response of this lane.
    pub is_first: bool,
}

/// Requests of one API that are awaited together.
#[derive(Clone, Debug, Default)]
pub(super) struct Line {
    calls: Vec<(u64, String)>,
    /// When they were sent.
    pub sent: Mono,
}

impl Line {
    pub fn is_idle(&self) -> bool {
        self.calls.is_empty()
    }

    pub fn send<M: Message>(
        &mut self,
        port: &mut Port,
        source: &Source,
        lane: Lane,
        address: &str,
        request: &M,
    ) {
        let exchange = port.call(source, lane, address, Encoded::of(request));
        self.submit(port, source, exchange);
    }

    /// Sends a Fetch with its topics' IDs, or with their names if the broker is too old for that.
    /// [`Line::send`] always uses the names.
    pub fn fetch_by_id(
        &mut self,
        port: &mut Port,
        source: &Source,
        lane: Lane,
        address: &str,
        request: &FetchRequest,
    ) {
        let mut exchange = port.call(source, lane, address, Encoded::of(request));
        (exchange.call.version, exchange.call.body) = (FETCH_BY_ID, request.to_bytes(FETCH_BY_ID));
        self.submit(port, source, exchange);
    }

    fn submit(&mut self, port: &mut Port, source: &Source, exchange: Exchange) {
        let address = exchange.call.address.clone();
        self.sent = port.now();
        self.calls.push((port.begin(source, exchange), address));
    }

    /// The replies in the order of their requests, once all are there.
    pub fn poll<R: Message>(&mut self, port: &mut Port) -> Option<Vec<Reply<R>>> {
        let mut is_pending = false;
        self.calls.iter().for_each(|(id, _)| is_pending |= port.awaits(*id));
        if is_pending {
            return None;
        }
        let reply = |(id, address): (u64, String)| {
            let (result, is_first) = match port.remove(id) {
                (SourceResult::Response { body, is_first }, version) => {
                    (exchange::read::<R>(body, version), is_first)
                }
                (SourceResult::Failed(why), _) => (Err(why), true),
                (other, _) => (Err(format!("the adapter returned {other:?}")), true),
            };
            let result = result.map_err(|why| match why.contains(&address) {
                true => why,
                false => format!("{address}: {why}"),
            });
            Reply { result, is_first }
        };
        Some(self.calls.drain(..).map(reply).collect())
    }

    /// The responses, or the first failure.
    pub fn poll_all<R: Message>(&mut self, port: &mut Port) -> Option<Result<Vec<R>, String>> {
        Some(self.poll(port)?.into_iter().map(|reply| reply.result).collect())
    }

    /// The result of the only request.
    pub fn poll_one<R: Message>(&mut self, port: &mut Port) -> Option<Result<R, String>> {
        Some(self.poll(port)?.pop().expect("a request was sent").result)
    }

    /// Drops the results. The requests may still take effect.
    pub fn abandon(&mut self, port: &mut Port) {
        self.calls.drain(..).for_each(|(id, _)| _ = port.operations.remove(&id));
    }
}
