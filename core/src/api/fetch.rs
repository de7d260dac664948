//! Fetch (key 1, versions 4-18): record batches from offsets on.
//!
//! 5: log start offset (KIP-107). 7: incremental sessions (KIP-227). 9: leader epoch of the client (KIP-320).
//! 11: rack of the client, and a replica that is nearer (KIP-392). 12: flexible; epoch of the last record fetched, diverging epoch
//! (KIP-595). 13: topic ids (KIP-516). 15: replica state (KIP-903). 16: the leader, where
//! the client knows an older one (KIP-951). 17: directory id
//! (KIP-853). 18: high watermark known to a follower (KIP-1166).
//!
//! Waits until `min_bytes` are there, `max_wait_ms` have passed or a partition has an error. The first batch of the
//! answer comes however large it is, so that a client always gets on.

pub mod backup;

use super::Stop;
use crate::acl::{Kind, Operation};
use crate::base::Call;
use crate::fetch::layout::Layout;
use crate::fetch::session::{SessionError, SessionRequest, SessionUse, Viewer};
use crate::fetch::{Fetch, FetchOptions, Target, TopicKey};
use crate::node::{Lent, Node, TurnContext};
use crate::quota::{self, Client, Limit};
use crate::read::Access;
use crate::response::Response;
pub use crate::response::read_error_code as error_code;
use crate::waits::Served;

use sordini_log::Offset;
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse, FetchTopic};

/// Versions from this one on say where the client is, and may be sent to a follower.
const KNOWS_FOLLOWERS: i16 = 11;
/// Versions from this one on name topics by id.
const BY_ID: i16 = 13;
/// Partitions that do not exist, in one session.
const MISSING_MAX: usize = 100;
/// No topic has a longer name.
const NAME_BYTES_MAX: usize = 249;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: FetchRequest,
) -> Result<Served, Stop> {
    if let Some(served) = backup::handle(node, ctx, &request) {
        return Ok(served);
    }
    let (allowance, is_in_debt) = allowance(node, ctx);
    // A client must not escape its quota by connecting again.
    let is_throttled = is_in_debt && !ctx.request.has_waited;
    let wait_ms = if is_throttled { 0 } else { request.max_wait_ms.max(0) as u64 };
    let wait_ms = wait_ms.min(node.limits().fetch_wait_ms_max);
    let bytes_max = u64::from(node.limits().fetch_bytes_max).min(request.max_bytes.max(0) as u64);
    let bytes_max = bytes_max.min(allowance);
    let mut options = FetchOptions {
        bytes_min: bytes_max.min(request.min_bytes.max(0) as u64),
        bytes_max,
        read_committed: request.isolation_level == 1,
        deadline: ctx.now.mono.after_ms(wait_ms),
        listener: ctx.request.listener,
        is_throttled,
        knows_followers: call.version >= KNOWS_FOLLOWERS && node.config().reads_nearby,
    };
    let by_id = call.version >= BY_ID;
    // The nearest replica changes with the progress of the followers.
    let is_racked = options.knows_followers && !request.rack_id.is_empty();
    let viewer = || Viewer {
        principal: ctx.request.principal.clone(),
        host: ctx.request.client.host,
        groups: ctx.request.groups.clone(),
        origin: ctx.request.origin,
        metadata_end: node.metadata().end(),
        read_committed: options.read_committed,
    };
    let mut session = SessionRequest {
        viewer: (!is_racked && request.session_epoch >= 0).then(|| (call.id, viewer())),
        id: request.session_id,
        epoch: request.session_epoch,
        by_id,
        targets: Vec::new(),
        forgotten: forgotten(&request, by_id),
    };
    let (now, cap) = (ctx.now.mono, node.config().caps.session_partitions);
    if session.epoch == 0 {
        node.reads.fetch_sessions().close(session.id);
        session.targets = targets(&request, by_id);
        let (count, sessions_max) = (session.targets.len(), node.limits().fetch_sessions_max);
        let is_cached = authorize(node, ctx, &mut session.targets)
            && node.reads.fetch_sessions().fit(now, count, cap)
            && node.reads.fetch_sessions().make_room(now, count, sessions_max);
        session.epoch = if is_cached { 0 } else { -1 };
    }
    let mut layout: Option<Layout> = None;
    if session.epoch != 0 {
        let may_be_idle = session.epoch < 0 && !is_throttled;
        let split = may_be_idle.then(|| split_idle(node, ctx, call, &request, options)).flatten();
        (session.targets, layout) = split.unwrap_or_else(|| (targets(&request, by_id), None));
        if let Some(layout) = &mut layout {
            layout.begin_pace(now, node.limits().fetch_pace_us);
        }
    }
    let opened = node.reads.open_session(
        &mut node.replicas,
        &node.local,
        &mut node.waits,
        &mut node.rng,
        now,
        session,
    );
    let (mut session, mut targets) = match opened {
        Ok(opened) => opened,
        Err(why) => {
            let error_code = match why {
                SessionError::NotFound => ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
                SessionError::Epoch => ErrorCode::INVALID_FETCH_SESSION_EPOCH,
                SessionError::TopicId => ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR,
            };
            let answer = FetchResponse { error_code: error_code.0, ..FetchResponse::default() };
            return Ok(Served::now(Response::Fetch(answer, Vec::new())));
        }
    };
    let may_cache = authorize(node, ctx, &mut targets);
    if let SessionUse::Incremental { id } = session
        && !(may_cache && node.reads.fetch_sessions().fit(now, 0, cap))
    {
        targets = node.reads.fetch_sessions().dissolve(id).unwrap_or(targets);
        authorize(node, ctx, &mut targets);
        session = SessionUse::None;
    }
    if is_racked {
        for target in &mut targets {
            target.nearer = nearer(node, target, &request.rack_id);
        }
    }
    // More than its partitions may give cannot come, however long the fetch waits.
    let idle = node.reads.fetch_sessions().idle_bytes_max(session);
    let each = targets.iter().map(|target| target.bytes_max.max(0) as u64);
    let most: u64 = each.chain(idle).chain(layout.as_ref().map(Layout::idle_bytes_max)).sum();
    options.bytes_min = options.bytes_min.min(most.max(1));
    let (Lent { reads, replicas, .. }, mut cx) = node.lend(ctx);
    Ok(reads.fetch(
        replicas,
        &mut cx,
        Fetch {
            call,
            options,
            targets,
            layout,
            session,
            reads: Vec::new(),
            outstanding: 0,
            is_extended: false,
            awaits_store: false,
            has_idle: idle.is_some(),
        },
    ))
}

/// Separates the idle partitions of a fetch without a session from those that it must read.
fn split_idle(
    node: &mut Node,
    ctx: &TurnContext<'_>,
    call: Call,
    request: &FetchRequest,
    FetchOptions { knows_followers, .. }: FetchOptions,
) -> Option<(Vec<Target>, Option<Layout>)> {
    // A denied partition is not idle, so `authorize` reports it.
    let (rights, by_id) = (node.rights(ctx).quiet(), call.version >= BY_ID);
    let may_read = |topic: &FetchTopic| {
        let key = TopicKey::of(by_id, &topic.topic, topic.topic_id);
        let name = node.replicas.metadata.topic_name(&key.as_ref());
        name.is_some_and(|name| rights.may(Operation::Read, Kind::Topic, name))
    };
    let allowed: Option<Vec<bool>> =
        rights.are_checked().then(|| request.topics.iter().map(may_read).collect());
    let may_read = |index: usize| allowed.as_ref().is_none_or(|allowed| allowed[index]);
    let rack = &*request.rack_id;
    let is_far = knows_followers && !rack.is_empty() && node.config().rack.as_deref() != Some(rack);
    let other_rack = is_far.then_some((&node.peers, rack));
    let access = Access { by_id, knows_followers, other_rack };
    node.reads.split_idle(&mut node.replicas, &mut node.waits, call.id, request, access, may_read)
}

/// Marks the partitions that the client may not read. Returns whether a session may hold them: it
/// is memory that outlasts the connection, so only for what is authorized and, mostly, exists.
fn authorize(node: &Node, ctx: &TurnContext<'_>, targets: &mut [Target]) -> bool {
    let (rights, mut may_cache, mut missing) = (node.rights(ctx), true, 0);
    for of_topic in targets.chunk_by_mut(|a, b| a.topic == b.topic) {
        let key = of_topic[0].topic.clone();
        let name = node.replicas.metadata.topic_name(&key.as_ref());
        let is_denied = name.is_some_and(|name| !rights.may(Operation::Read, Kind::Topic, name));
        may_cache &=
            !is_denied && name.map_or(!rights.are_checked(), |n| n.len() <= NAME_BYTES_MAX);
        let topic = name.and_then(|name| node.metadata().topic(name));
        for target in of_topic {
            target.is_denied = is_denied;
            missing += usize::from(topic.and_then(|t| t.partition(target.partition)).is_none());
        }
    }
    may_cache && missing <= MISSING_MAX
}

/// The follower in a client's rack that has what he asks for, if this node leads the partition from
/// another rack.
fn nearer(node: &Node, target: &Target, rack: &str) -> Option<NodeId> {
    let topic = target.topic.as_ref();
    let log = node
        .replicas
        .metadata
        .log_of(&topic, target.partition)
        .filter(|log| node.replicas.partitions.leads(*log))?;
    let from = Offset(u64::try_from(target.offset).ok()?);
    // Clients reset their offset only when the leader itself finds it out of range.
    let is_in_range = mutant!(H07, from >= node.replicas.partition(log).log_start(), true);
    (is_in_range && node.config().rack.as_deref() != Some(rack))
        .then(|| node.replicas.partitions.follower_in(&node.peers, log, rack, from))?
}

/// The most bytes that a client's quota lets it get at once, and whether it has exceeded the quota.
pub(super) fn allowance(node: &mut Node, ctx: &TurnContext<'_>) -> (u64, bool) {
    let client = Client { user: &ctx.request.principal.name, id: &ctx.request.client.id };
    let Some(account) = quota::account(node.metadata().quotas(), Limit::Fetched, client) else {
        return (u64::MAX, false);
    };
    let window = node.config().quota_windows.requests;
    let bytes = (account.rate * window.as_secs_f64()) as u64;
    (bytes, !node.clients.meters.purse(ctx.now.mono, window, Some(account)).owed().is_zero())
}

fn targets(request: &FetchRequest, by_id: bool) -> Vec<Target> {
    let mut targets = Vec::with_capacity(request.topics.iter().map(|t| t.partitions.len()).sum());
    for topic in &request.topics {
        let key = TopicKey::of(by_id, &topic.topic, topic.topic_id);
        targets.extend(topic.partitions.iter().map(|asked| Target::of(key.clone(), asked)));
    }
    targets
}

fn forgotten(request: &FetchRequest, by_id: bool) -> Vec<(TopicKey, i32)> {
    let mut forgotten = Vec::new();
    for topic in &request.forgotten_topics_data {
        let key = TopicKey::of(by_id, &topic.topic, topic.topic_id);
        forgotten.extend(topic.partitions.iter().map(|p| (key.clone(), *p)));
    }
    forgotten
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use crate::shard::tests::fetch;

    pub fn cases() -> Vec<Case> {
        vec![case(0, 12, TOPIC_DENIED, &fetch(TOPIC, 0))]
    }
}
