//! AddOffsetsToTxn (key 25, versions 0-4): the offsets of a group become part of a transaction.
//!
//! 2: PRODUCER_FENCED. 3: flexible. 4: TRANSACTION_ABORTABLE (KIP-890).

use super::transactions::{busy, code};
use super::{Stop, wait_as_coordinator};
use crate::acl::{Kind, Operation};
use crate::base::Call;
use crate::metadata::internal::TRANSACTION_TOPIC;
use crate::node::{Node, TurnContext};
use crate::txn::Producer;
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

/// Versions from this one on know PRODUCER_FENCED.
const KNOWS_FENCED: i16 = 2;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: AddOffsetsToTxnRequest,
) -> Result<Served, Stop> {
    let answer = |code: ErrorCode| AddOffsetsToTxnResponse {
        error_code: code.0,
        ..AddOffsetsToTxnResponse::default()
    };
    let id = &request.transactional_id;
    let rights = node.rights(ctx);
    if !rights.may(Operation::Write, Kind::TransactionalId, id) {
        return Ok(Served::now(answer(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)));
    }
    if !rights.may(Operation::Read, Kind::Group, &request.group_id) {
        return Ok(Served::now(answer(ErrorCode::GROUP_AUTHORIZATION_FAILED)));
    }
    if id.is_empty() {
        return Ok(Served::now(answer(ErrorCode::INVALID_REQUEST)));
    }
    wait_as_coordinator(node, ctx, TRANSACTION_TOPIC, id)?;
    let partition =
        node.coordinators.offsets_partition(&node.replicas, &node.local, &request.group_id);
    let who = Producer { id: request.producer_id, epoch: request.producer_epoch };
    match node.transact(ctx, id, |all, turn| all.add(turn, id, who, [partition], 0)) {
        Ok(((), needs)) => {
            if ctx.request.is_librdkafka {
                node.coordinators.awaited_offsets.expect(call.id.conn, who.id);
            }
            Ok(Served::after(needs, answer(ErrorCode::NONE)))
        }
        Err(why) => {
            busy(node, ctx, id, why)?;
            Ok(Served::now(answer(code(why, call.version >= KNOWS_FENCED))))
        }
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::add_offsets_to_txn::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let group = Str::from(GROUP);
        let transaction = Str::from(TRANSACTION);
        let request = AddOffsetsToTxnRequest {
            transactional_id: transaction,
            group_id: group,
            ..Default::default()
        };
        vec![case(0, 3, TRANSACTION_DENIED, &request), case(1, 3, GROUP_DENIED, &request)]
    }
}
