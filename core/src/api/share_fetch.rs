//! ShareFetch (key 78, versions 1-2): acknowledges records, and acquires more (KIP-932).
//!
//! 2: a strict limit on the records (KIP-1206), and renewal of locks (KIP-1222).
//!
//! The response waits for the commit of the acknowledgements, and then for records. Rejected as a
//! whole: invalid IDs or limits, and acknowledgements in a session's first request
//! (INVALID_REQUEST), and errors of the session. `batch_size` is only a hint, and has no effect.

use super::refusal::Refusal;
use super::{Stop, fetch, groups};
use crate::acl::{Kind, Operation};
use crate::base::Call;
use crate::delivery::{FetchLimits, SessionError, SessionKey, ShareRequest, parse_acks};
use crate::node::{Lent, Node, TurnContext};
use crate::share::messages::PartitionKey;
use crate::waits::Served;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::share_fetch::{
    AcknowledgementBatch, FetchTopic, ShareFetchRequest, ShareFetchResponse,
};
use sordini_wire::primitive::{Str, Uuid};

/// The acquire modes.
const BATCH_OPTIMIZED: i8 = 0;
const RECORD_LIMIT: i8 = 1;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: ShareFetchRequest,
) -> Result<Served, Stop> {
    Ok(serve(node, ctx, call, &request).unwrap_or_else(|why| {
        let (error_code, error_message) = (why.code.0, why.text());
        Served::now(ShareFetchResponse { error_code, error_message, ..Default::default() })
    }))
}

fn serve(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: &ShareFetchRequest,
) -> Result<Served, Refusal> {
    let session = session(node, ctx, &request.group_id, &request.member_id)?;
    let mut acks = acknowledgements(&request.topics);
    let added = acks.keys().copied().collect();
    acks.retain(|_, batches| !batches.is_empty());
    let limits = [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records];
    let wrong = match () {
        () if request.is_renew_ack && limits != [0; 4] => "a renewal must not ask for records",
        () if request.share_session_epoch == 0 && !acks.is_empty() => {
            "the first request of a session cannot acknowledge"
        }
        () if ![BATCH_OPTIMIZED, RECORD_LIMIT].contains(&request.share_acquire_mode) => {
            "unknown acquire mode"
        }
        () => "",
    };
    if !wrong.is_empty() {
        return Err(Refusal::invalid(wrong));
    }
    let forgotten = request.forgotten_topics_data.iter();
    let forgotten = forgotten.flat_map(|t| t.partitions.iter().map(|index| (t.topic_id, *index)));
    let request = ShareRequest {
        added,
        forgotten: forgotten.collect(),
        fetch: (!request.is_renew_ack).then(|| limits_of(node, ctx, request)),
        ..acknowledging(call, (session, request.share_session_epoch), acks, request.is_renew_ack)
    };
    deliver(node, ctx, request)
}

fn limits_of(node: &mut Node, ctx: &TurnContext<'_>, request: &ShareFetchRequest) -> FetchLimits {
    let (allowance, is_in_debt) = fetch::allowance(node, ctx);
    // A client must not escape its quota by connecting again.
    let is_throttled = is_in_debt && !ctx.request.has_waited;
    let [wait_ms, bytes_min, bytes_max, records_max] =
        [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records]
            .map(|limit| if is_throttled { 0 } else { limit.max(0) as u64 });
    // The records are in memory, and stay there until the client has read them.
    let own_max = node.limits().unsent_bytes_max.min(node.limits().fetch_bytes_max.into());
    // Each of the workers that share a quota is throttled for the debt of all, and cannot
    // acknowledge meanwhile. So none gets more than one second's worth, or one batch in debt.
    let window_s = node.config().quota_windows.requests.as_secs().max(1);
    let granted = if is_in_debt { 0 } else { allowance / window_s };
    let bytes_max = bytes_max.min(own_max).min(granted);
    FetchLimits {
        deadline: ctx.now.mono.after_ms(wait_ms.min(node.limits().fetch_wait_ms_max)),
        bytes_min: bytes_min.min(bytes_max),
        bytes_max,
        records_max,
        is_strict: request.share_acquire_mode == RECORD_LIMIT,
    }
}

/// The session that a request names, if the client may use it.
pub(super) fn session(
    node: &Node,
    ctx: &TurnContext<'_>,
    group: &Option<Str>,
    member: &Option<Str>,
) -> Result<SessionKey, Refusal> {
    let group = group.clone().filter(|group| !group.is_empty());
    let group = group.ok_or_else(|| Refusal::invalid("GroupId can't be empty."))?;
    groups::admit(node, ctx, Operation::Read, &group)?;
    let member = member.clone().unwrap_or_default();
    groups::check_member_id(&member).map(|()| (group, member))
}

/// The acknowledgements of each partition. One that is named twice gets one result.
pub(super) fn acknowledgements(
    topics: &[FetchTopic],
) -> BTreeMap<PartitionKey, Vec<AcknowledgementBatch>> {
    let mut all: BTreeMap<PartitionKey, Vec<AcknowledgementBatch>> = BTreeMap::new();
    for topic in topics {
        for partition in &topic.partitions {
            let batches = all.entry((topic.topic_id, partition.partition_index)).or_default();
            batches.extend(partition.acknowledgement_batches.iter().cloned());
        }
    }
    all
}

/// A request that only acknowledges.
pub(super) fn acknowledging(
    call: Call,
    (session, epoch): (SessionKey, i32),
    acks: BTreeMap<PartitionKey, Vec<AcknowledgementBatch>>,
    may_renew: bool,
) -> ShareRequest {
    let acks = acks.iter().map(|(key, batches)| (*key, parse_acks(batches, may_renew))).collect();
    let (added, forgotten, denied) = Default::default();
    ShareRequest { call, session, epoch, added, forgotten, acks, denied, fetch: None }
}

/// Checks the ACLs of all topics of a request and its session, and serves it.
pub(super) fn deliver(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    mut request: ShareRequest,
) -> Result<Served, Refusal> {
    if node.rights(ctx).are_checked() {
        let named = request.added.iter().chain(request.acks.iter().map(|(key, _)| key));
        let mut topics: BTreeSet<Uuid> = named.map(|(topic, _)| *topic).collect();
        topics.extend(node.deliveries.session_topics(&request.session));
        let rights = node.rights(ctx);
        for id in topics {
            // An unknown topic could be created while the request waits.
            let topic = node.metadata().topic_by_id(id.into());
            if !topic.is_some_and(|topic| rights.may(Operation::Read, Kind::Topic, &topic.name)) {
                request.denied.insert(id, topic.is_some());
            }
        }
    }
    let (Lent { deliveries, replicas, .. }, mut cx) = node.lend(ctx);
    let served = deliveries.serve(replicas, &mut cx, request).map_err(|why| match why {
        SessionError::NotFound => Refusal::bare(ErrorCode::SHARE_SESSION_NOT_FOUND),
        SessionError::Epoch => Refusal::bare(ErrorCode::INVALID_SHARE_SESSION_EPOCH),
        SessionError::Limit => Refusal::new(
            ErrorCode::SHARE_SESSION_LIMIT_REACHED,
            "group.share.max.share.sessions or max.share.state.bytes is reached",
        ),
    })?;
    Ok(served.unwrap_or(Served::Later))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;

    pub fn cases() -> Vec<Case> {
        let request = share_fetch(0);
        vec![case(0, 2, GROUP_DENIED, &request), case(1, 2, TOPIC_DENIED, &request)]
    }
}
