//! Requests to sources, and what wakes the mirrors.

use super::Env;
use crate::base::mirror::messages::MirrorMessage;
use crate::metadata::mirrors::Mirror;
use crate::seam::source::{SourceCall, SourceCompletion, SourceOp, SourceRequest, SourceResult};
use crate::seam::{Hidden, NodeId, Outbox};
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::primitive::Reader;

/// How long a result waits for an owner that may be gone, ms.
const KEPT_MS: u64 = 30_000;
/// The longest response without records, in bytes.
const RESPONSE_BYTES_MAX: u64 = 64 << 20;

/// The version of each API. Kafka 3.9 to 4.4 serve all, but for share groups.
fn version_of(key: ApiKey) -> i16 {
    match key {
        ApiKey::FETCH => 13,
        ApiKey::METADATA => 12,
        ApiKey::OFFSET_FETCH => 8,
        ApiKey::LIST_OFFSETS => 7,
        ApiKey::FIND_COORDINATOR | ApiKey::LIST_GROUPS | ApiKey::DESCRIBE_CONFIGS => 4,
        ApiKey::API_VERSIONS
        | ApiKey::DESCRIBE_ACLS
        | ApiKey::CREATE_ACLS
        | ApiKey::DELETE_ACLS => 3,
        ApiKey::DESCRIBE_CLIENT_QUOTAS | ApiKey::UPDATE_FEATURES => 1,
        _ => 0,
    }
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

/// The operations in flight, the messages of other nodes, and the next timer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Port {
    next_id: u64,
    /// With the result and its time, once there is one.
    operations: BTreeMap<u64, Option<(Mono, SourceResult)>>,
    unsent: Vec<SourceOp>,
    inbox: Vec<(NodeId, MirrorMessage)>,
    wake: Option<Mono>,
}

impl Port {
    pub fn deadline(&self) -> Option<Mono> {
        if self.inbox.is_empty() { self.wake } else { Some(Mono::default()) }
    }

    pub fn deliver(&mut self, from: NodeId, message: MirrorMessage) {
        self.inbox.push((from, message));
    }

    pub fn complete(&mut self, now: Mono, completion: SourceCompletion) {
        if let Some(result) = self.operations.get_mut(&completion.id) {
            *result = Some((now, completion.result));
        }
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
        self.operations
            .retain(|_, result| result.as_ref().is_none_or(|(at, _)| now.ms_since(*at) < KEPT_MS));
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
        self.operations.insert(id, None);
        self.unsent.push(SourceOp { id, request });
        id
    }

    /// An operation that has failed at once.
    fn refuse(&mut self, now: Mono, why: &str) -> u64 {
        let id = self.number();
        self.operations.insert(id, Some((now, SourceResult::Failed(why.into()))));
        self.wake_at(now);
        id
    }

    fn is_pending(&self, id: u64) -> bool {
        matches!(self.operations.get(&id), Some(None))
    }

    /// The result of an operation that is not pending.
    pub(super) fn take(&mut self, id: u64) -> Option<SourceResult> {
        if self.is_pending(id) {
            return None;
        }
        let result = self.operations.remove(&id).flatten().map(|(_, result)| result);
        Some(result.unwrap_or_else(|| SourceResult::Failed("its result has expired".into())))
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
        env: &mut Env<'_, '_>,
        source: &Source,
        lane: Lane,
        address: &str,
        request: &M,
    ) {
        let version = version_of(ApiKey(M::API_KEY));
        let records = if lane == Lane::Fetch { env.local.limits.request_bytes_max } else { 0 };
        let call = SourceCall {
            mirror: source.name.clone(),
            lane: lane as u8,
            address: address.into(),
            credentials: source.credentials.clone(),
            key: M::API_KEY,
            version,
            body: request.to_bytes(version),
            timeout_ms: 2 * env.interval_ms(1),
            response_bytes_max: RESPONSE_BYTES_MAX + u64::from(records),
        };
        self.submit(env, source, call);
    }

    fn submit(&mut self, env: &mut Env<'_, '_>, source: &Source, call: SourceCall) {
        const LACKING: &str = "this node lacks the credentials. If that lasts, give them again \
                               with `sordini mirror update --source-config`";
        let address = call.address.clone();
        self.sent = env.now();
        let id = match source.mirror.credentials.is_some() && source.credentials.is_none() {
            true => env.port.refuse(self.sent, LACKING),
            false => env.port.submit(SourceRequest::Call(call)),
        };
        self.calls.push((id, address));
    }

    /// The replies in the order of their requests, once all are there.
    pub fn poll<R: Message>(&mut self, env: &mut Env<'_, '_>) -> Option<Vec<Reply<R>>> {
        if self.calls.iter().any(|(id, _)| env.port.is_pending(*id)) {
            return None;
        }
        let reply = |(id, address): (u64, String)| {
            let (result, is_first) = match env.port.take(id) {
                Some(SourceResult::Response { body, is_first }) => {
                    let response =
                        R::decode(&mut Reader::new(body), version_of(ApiKey(R::API_KEY)));
                    (response.map_err(|why| why.to_string()), is_first)
                }
                Some(SourceResult::Failed(why)) => (Err(why), true),
                other => (Err(format!("the adapter returned {other:?}")), true),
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
    pub fn poll_all<R: Message>(
        &mut self,
        env: &mut Env<'_, '_>,
    ) -> Option<Result<Vec<R>, String>> {
        Some(self.poll(env)?.into_iter().map(|reply| reply.result).collect())
    }

    /// The result of the only request.
    pub fn poll_one<R: Message>(&mut self, env: &mut Env<'_, '_>) -> Option<Result<R, String>> {
        Some(self.poll(env)?.pop().expect("a request was sent").result)
    }

    /// Drops the results. The requests may still take effect.
    pub fn abandon(&mut self, port: &mut Port) {
        self.calls.drain(..).for_each(|(id, _)| _ = port.operations.remove(&id));
    }
}
