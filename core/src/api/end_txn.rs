//! EndTxn (key 26, versions 0-5): commit or abort a transaction.
//!
//! 2: PRODUCER_FENCED. 3: flexible. 4: TRANSACTION_ABORTABLE. 5: the producer goes on with the epoch
//! that it is told (KIP-890).
//!
//! Answered when it is decided for good. The partitions hear of it then, and the next transaction
//! waits until they have.

use super::fetch::backup::PAUSE_MS_MAX;
use super::transactions::{busy, code};
use super::{Stop, is_coordinated_elsewhere, wait_for_room};
use crate::acl::{Kind, Operation};
use crate::base::{Call, Need};
use crate::metadata::internal::TRANSACTION_TOPIC;
use crate::node::{Node, TurnContext};
use crate::txn::{OWN_EPOCHS, Producer};
use crate::waits::Served;
use sordini_log::LogId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::end_txn::{EndTxnRequest, EndTxnResponse};

/// Versions from this one on know PRODUCER_FENCED.
const KNOWS_FENCED: i16 = 2;
/// Versions from this one on give each transaction an epoch of its own.
const GIVES_EPOCHS: i16 = 5;
/// How often a held commit checks whether the pause is over, ms.
const PAUSE_POLL_MS: u64 = 10;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: EndTxnRequest,
) -> Result<Served, Stop> {
    node.coordinators.awaited_offsets.forget(call.id.conn);
    let id = &request.transactional_id;
    if !node.rights(ctx).may(Operation::Write, Kind::TransactionalId, id) {
        return Ok(Served::now(failed(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)));
    }
    if id.is_empty() {
        return Ok(Served::now(failed(ErrorCode::INVALID_REQUEST)));
    }
    if is_coordinated_elsewhere(node, TRANSACTION_TOPIC, id) {
        return Ok(Served::now(failed(ErrorCode::NOT_COORDINATOR)));
    }
    wait_for_room(node, ctx)?;
    let who = Producer { id: request.producer_id, epoch: request.producer_epoch };
    // Only then it is given another id.
    if who.is_used_up() && !node.ensure_producer_id(ctx)? {
        return Ok(Served::now(failed(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)));
    }
    if request.committed {
        pass_commit_gate(node, ctx)?;
    }
    let version = if call.version >= GIVES_EPOCHS { OWN_EPOCHS } else { 0 };
    let done =
        node.transact(ctx, id, |all, turn| all.end(turn, id, who, request.committed, version));
    match done {
        Ok((next, needs)) => {
            let answer = EndTxnResponse {
                producer_id: next.id,
                producer_epoch: next.epoch,
                ..EndTxnResponse::default()
            };
            Ok(Served::after(needs, answer))
        }
        Err(why) => {
            busy(node, ctx, id, why)?;
            Ok(Served::now(failed(code(why, call.version >= KNOWS_FENCED))))
        }
    }
}

/// Holds a commit while a backup reads the end offsets, and counts it afterwards.
fn pass_commit_gate(node: &mut Node, ctx: &TurnContext<'_>) -> Result<(), Stop> {
    let (gate, stalled_ms) = (node.coordinators.commit_gate(), ctx.request.stalled_ms);
    if gate.is_paused(ctx.now.mono) && stalled_ms < PAUSE_MS_MAX {
        let need = Need::Told { log: LogId::METADATA };
        return Err(Stop::Until { need, wait_ms: stalled_ms + PAUSE_POLL_MS });
    }
    gate.commits += 1;
    Ok(())
}

fn failed(code: ErrorCode) -> EndTxnResponse {
    EndTxnResponse { error_code: code.0, ..EndTxnResponse::default() }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::end_txn::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let transaction = Str::from(TRANSACTION);
        let transactional_id = transaction;
        let request = EndTxnRequest { transactional_id, ..Default::default() };
        vec![case(0, 4, TRANSACTION_DENIED, &request)]
    }
}
