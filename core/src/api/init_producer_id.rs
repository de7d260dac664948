//! InitProducerId (key 22, versions 0-5): an identity for an idempotent or transactional producer.
//!
//! 2: flexible. 3: the producer may name itself to get a new epoch (KIP-360). 4: PRODUCER_FENCED. 5:
//! TRANSACTION_ABORTABLE (KIP-890).
//!
//! Ids come in blocks that the metadata log sets aside, so that one is never given out twice,
//! whatever crashes. With a transactional id, whoever had it before can write no more, and its open
//! transaction is aborted first: the request waits for that.

use super::transactions::{busy, code};
use super::{Stop, is_coordinated_elsewhere, wait_for_room};
use crate::acl::{Kind, Operation};
use crate::base::{Call, Need, Needs};
use crate::metadata::internal::TRANSACTION_TOPIC;
use crate::node::{Node, TurnContext};
use crate::txn::{Producer, Status};
use crate::waits::Served;
use sordini_mutant::mutant;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

/// Versions from this one on know PRODUCER_FENCED.
const KNOWS_FENCED: i16 = 4;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: InitProducerIdRequest,
) -> Result<Served, Stop> {
    if let Some(code) = refused(node, ctx, &request) {
        return Ok(Served::now(failed(code)));
    }
    if let Some(id) = &request.transactional_id
        && is_coordinated_elsewhere(node, TRANSACTION_TOPIC, id)
    {
        return Ok(Served::now(failed(ErrorCode::NOT_COORDINATOR)));
    }
    wait_for_room(node, ctx)?;
    if !node.ensure_producer_id(ctx)? {
        return Ok(Served::now(failed(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)));
    }
    let Some(id) = &request.transactional_id else {
        let needs = mutant!(
            B16,
            Needs::from(node.controller.producer_ids_need(&node.replicas, &node.local)),
            Needs::none()
        );
        let id = node.controller.unused_producer_ids().next().expect("a block is reserved");
        return Ok(Served::after(needs, granted(Producer { id, epoch: 0 })));
    };
    let (id_now, epoch) = (request.producer_id, request.producer_epoch);
    let known = (id_now != -1).then_some(Producer { id: id_now, epoch });
    let mut aborted = None;
    let done = node.transact(ctx, id, |transactions, turn| {
        // A producer that names itself aborts only its own transaction.
        let open = transactions.get(id).filter(|saved| saved.status == Status::Ongoing);
        aborted = open.filter(|_| known.is_none()).map(|saved| saved.producer.id);
        transactions.init(turn, id, request.transaction_timeout_ms, known)
    });
    if let Some(producer) = aborted {
        let detail = format!("aborted the open transaction of producer {producer}");
        ctx.request.changes.note(Kind::TransactionalId.word(), id, detail, Need::Nothing);
    }
    match done {
        Ok((producer, needs)) => Ok(Served::after(needs, granted(producer))),
        Err(why) => {
            busy(node, ctx, id, why)?;
            Ok(Served::now(failed(code(why, call.version >= KNOWS_FENCED))))
        }
    }
}

fn granted(producer: Producer) -> InitProducerIdResponse {
    let Producer { id: producer_id, epoch: producer_epoch } = producer;
    InitProducerIdResponse { producer_id, producer_epoch, ..InitProducerIdResponse::default() }
}

fn failed(code: ErrorCode) -> InitProducerIdResponse {
    InitProducerIdResponse {
        error_code: code.0,
        producer_epoch: -1,
        ..InitProducerIdResponse::default()
    }
}

fn refused(
    node: &Node,
    ctx: &TurnContext<'_>,
    request: &InitProducerIdRequest,
) -> Option<ErrorCode> {
    let rights = node.rights(ctx);
    match &request.transactional_id {
        Some(id) if !rights.may(Operation::Write, Kind::TransactionalId, id) => {
            return Some(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
        }
        // Whoever may write to some topic may do so with an id.
        None if !rights.may_some(Operation::Write, Kind::Topic)
            && !rights.may_cluster(Operation::IdempotentWrite) =>
        {
            return Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
        }
        _ => {}
    }
    let known = request.producer_id != -1;
    if known != (request.producer_epoch != -1) {
        return Some(ErrorCode::INVALID_REQUEST);
    }
    if request.transactional_id.as_deref()?.is_empty() {
        return Some(ErrorCode::INVALID_REQUEST);
    }
    let allowed = 1..=node.config().transactions.timeout_ms_max;
    let timeout = allowed.contains(&request.transaction_timeout_ms);
    (!timeout).then_some(ErrorCode::INVALID_TRANSACTION_TIMEOUT)
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;

    pub fn cases() -> Vec<Case> {
        vec![
            case(0, 4, TRANSACTION_DENIED, &init(Some(TRANSACTION))),
            case(1, 4, CLUSTER_DENIED, &init(None)),
        ]
    }
}
