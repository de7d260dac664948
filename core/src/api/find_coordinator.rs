//! FindCoordinator (key 10, versions 0-6): which node answers for a group or a transactional id.
//!
//! 1: transactional ids (KIP-98). 3: flexible. 4: several keys in one request (KIP-699). 5:
//! TRANSACTION_ABORTABLE (KIP-890). 6: share partitions (KIP-932).
//!
//! Whoever leads the partition that a key lives in answers for it. `__consumer_offsets` is made when a
//! group is first asked about, `__transaction_state` with the first transactional id; if that cannot be, the answer is COORDINATOR_NOT_AVAILABLE with the
//! reason. Refused: a kind of key that there is not (INVALID_REQUEST).
//!
//! During an election the request is held for a while. librdkafka gives up a transaction's lookup
//! after three errors, and `send_offsets_to_transaction` then never returns.

use super::refusal::Refusal;
use super::{Stop, needs_controller};
use crate::acl::{Kind, Operation};
use crate::base::{Call, ListenerId, Need, Needs};
use crate::config::broker::Endpoint;
use crate::metadata::NodeId;
use crate::metadata::internal::{self, partition_of};
use crate::metadata::topics::TopicError;
use crate::node::{Node, TurnContext};
use crate::partition::replica::TICK_MS;
use crate::waits::Served;
use sordini_log::LogId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};
use sordini_wire::primitive::Str;

/// Keys that name share partitions. Their state is with their group, and no client asks for it.
const SHARE: i8 = 2;
/// Versions from this one on ask for several keys.
const SEVERAL: i16 = 4;
/// How long a request waits for an election.
const ELECTION_MS: u64 = 2000;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: FindCoordinatorRequest,
) -> Result<Served, Stop> {
    let stored = internal::by_key_type(request.key_type);
    let topic = stored.map_or("", |(topic, _)| topic);
    let denied = |node: &Node, key: &Str| {
        let (_, kind) = stored?;
        let code = match kind {
            Kind::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
            Kind::TransactionalId => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            _ => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        };
        let may_see = node.rights(ctx).may(Operation::Describe, kind, key);
        (!may_see).then(|| Refusal::new(code, code.message()))
    };
    let keys = match call.version {
        SEVERAL.. => &request.coordinator_keys[..],
        _ => std::slice::from_ref(&request.key),
    };
    let denied: Vec<Option<Refusal>> = keys.iter().map(|key| denied(node, key)).collect();
    let may_none = !denied.is_empty() && denied.iter().all(Option::is_some);
    let stalled_ms = ctx.request.stalled_ms;
    let mut allowed = keys.iter().zip(&denied).filter(|(_, denied)| denied.is_none());
    if stalled_ms < ELECTION_MS && allowed.any(|(key, _)| is_electing(node, topic, key)) {
        let need = Need::Told { log: LogId::METADATA };
        return Err(Stop::Until { need, wait_ms: stalled_ms + TICK_MS });
    }
    let mut denied = denied.into_iter();
    if !may_none && !topic.is_empty() && node.metadata().topic(topic).is_none() {
        needs_controller(node)?;
    }
    let (found, needs) = match request.key_type {
        // Nobody who may see none of them makes a topic for them.
        _ if may_none => (Ok(()), Needs::none()),
        _ if stored.is_some() => made(node.ensure_internal_topic(ctx, topic)),
        // Kafka has no words for a share partition that cannot be one.
        SHARE => (Err(Refusal::invalid("")), Needs::none()),
        _ => (Err(Refusal::invalid("expected key type 0 or 1")), Needs::none()),
    };
    let mut place = |key: &Str| match (denied.next().flatten(), &found) {
        (Some(why), _) => Err(why),
        (None, Ok(())) => home(node, ctx.request.listener, topic, key),
        (None, Err(why)) => Err(why.clone()),
    };
    let answer = match call.version {
        SEVERAL.. => FindCoordinatorResponse {
            coordinators: request
                .coordinator_keys
                .into_iter()
                .map(|key| coordinator(place(&key), key))
                .collect(),
            ..FindCoordinatorResponse::default()
        },
        _ => {
            let one = coordinator(place(&request.key), request.key);
            FindCoordinatorResponse {
                error_code: one.error_code,
                error_message: match one.error_code {
                    0 => Some(Str::of("NONE")),
                    _ => one.error_message,
                },
                node_id: one.node_id,
                host: one.host,
                port: one.port,
                ..FindCoordinatorResponse::default()
            }
        }
    };
    Ok(Served::after(needs, answer))
}

/// Whether there is a topic to keep things in.
fn made(topic: Result<Need, TopicError>) -> (Result<(), Refusal>, Needs) {
    match topic {
        Ok(need) => (Ok(()), need.into()),
        Err(why) => {
            let why = Refusal::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, why.to_string());
            (Err(why), Needs::none())
        }
    }
}

/// Whether the partition of a key has no reachable leader, but enough replicas to elect one.
/// Without them the error comes at once, since a held request delays its whole connection.
fn is_electing(node: &Node, topic: &str, key: &str) -> bool {
    let Some(topic) = node.metadata().topic(topic).filter(|_| node.local.is_clustered()) else {
        return false;
    };
    let partition = &topic.partitions[partition_of(key, topic.partitions.len()) as usize];
    let is_up = |id| id == node.config().node_id || node.peers().is_reachable(id);
    node.replicas.leader_of(partition.log).is_none_or(|(leader, _)| !is_up(leader))
        && !node.replicas.health.is_cut_off()
        && partition.members.is_quorum(|replica| is_up(replica.node))
}

/// Who answers for a key.
fn home(
    node: &Node,
    listener: ListenerId,
    topic: &str,
    key: &str,
) -> Result<(NodeId, Endpoint), Refusal> {
    let nobody =
        || Refusal::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, "coordinator is unavailable");
    if !node.local.is_clustered() {
        return Ok((node.config().node_id, node.config().endpoint(listener).clone()));
    }
    let partitions = &node.metadata().topic(topic).ok_or_else(nobody)?.partitions;
    let log = partitions[partition_of(key, partitions.len()) as usize].log;
    let (leader, _) = node.replicas.leader_of(log).ok_or_else(nobody)?;
    let endpoint = node.endpoint_of(leader, listener).ok_or_else(nobody)?;
    Ok((leader, endpoint))
}

fn coordinator(home: Result<(NodeId, Endpoint), Refusal>, key: Str) -> Coordinator {
    match home {
        Ok((node, endpoint)) => Coordinator {
            key,
            node_id: node.0,
            host: endpoint.host.as_str().into(),
            port: i32::from(endpoint.port),
            ..Coordinator::default()
        },
        Err(why) => Coordinator {
            key,
            node_id: -1,
            port: -1,
            error_code: why.code.0,
            error_message: why.text(),
            ..Coordinator::default()
        },
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::find_coordinator::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let group = Str::from(GROUP);
        let transaction = Str::from(TRANSACTION);
        let find = |key: Str, key_type| FindCoordinatorRequest {
            key: key.clone(),
            key_type,
            coordinator_keys: vec![key],
            ..Default::default()
        };
        vec![
            case(0, 2, GROUP_DENIED, &find(group.clone(), 0)),
            case(0, 6, GROUP_DENIED, &find(group, 0)),
            case(1, 6, TRANSACTION_DENIED, &find(transaction, 1)),
        ]
    }
}
