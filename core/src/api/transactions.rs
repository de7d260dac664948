//! What the APIs of transactions have in common.

use super::Stop;
use crate::base::Need;
use crate::node::{Node, TurnContext};
use crate::partition::joined::ASK_AGAIN_MS;
use crate::txn::{Producer, Refusal};
use sordini_log::LogId;
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Str;

/// A request that comes while the last transaction ends waits for that so long, ms. It takes a sync
/// or two: a client that is told to come again waits longer.
const WAIT_MS: u64 = 5000;

/// Has a request come again when there may be another answer, unless it has waited for long.
///
/// # Errors
/// If it is to come again.
pub fn busy(node: &mut Node, ctx: &TurnContext<'_>, id: &str, why: Refusal) -> Result<(), Stop> {
    if why != Refusal::Ending || ctx.request.stalled_ms >= WAIT_MS {
        return Ok(());
    }
    match node.coordinators.transaction_progress(&node.replicas, id) {
        Some(need) => Err(Stop::Until { need, wait_ms: WAIT_MS }),
        None => Ok(()),
    }
}

/// Kafka's code for a refusal. `knows_fenced`: the request's version has a code for it of its own.
pub fn code(why: Refusal, knows_fenced: bool) -> ErrorCode {
    match why {
        Refusal::NotCoordinator => ErrorCode::NOT_COORDINATOR,
        Refusal::NotAvailable => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        Refusal::Loading => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        Refusal::OtherProducer => ErrorCode::INVALID_PRODUCER_ID_MAPPING,
        Refusal::Fenced if knows_fenced => ErrorCode::PRODUCER_FENCED,
        Refusal::Fenced => ErrorCode::INVALID_PRODUCER_EPOCH,
        Refusal::Ending => ErrorCode::CONCURRENT_TRANSACTIONS,
        Refusal::State => ErrorCode::INVALID_TXN_STATE,
        Refusal::NotAdded => ErrorCode::TRANSACTION_ABORTABLE,
        Refusal::Capped => ErrorCode::POLICY_VIOLATION,
        Refusal::TooLarge => ErrorCode::RECORD_LIST_TOO_LARGE,
    }
}

/// What a request about records or offsets of a transaction knows, by its version.
#[derive(Clone, Copy, Debug)]
pub struct Knows {
    /// Its partitions need not be named to the coordinator before (KIP-890).
    pub joining: bool,
    /// TRANSACTION_ABORTABLE.
    pub abortable: bool,
    /// The code after which its clients try the same again.
    pub again: ErrorCode,
}

/// Sees to it that a partition is part of a producer's transaction before anything is written there,
/// for good: else nobody would know later that it must hear how the transaction ends.
///
/// # Errors
/// If the request is to come again; within that, why the batch is refused.
pub fn join(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    knows: Knows,
    id: &Str,
    producer: Producer,
    log: LogId,
) -> Result<Result<(), ErrorCode>, Stop> {
    match node.coordinators.verify_partition(
        &mut node.replicas,
        &node.local,
        ctx,
        log,
        (id, producer),
        knows.joining,
    ) {
        Some(Ok(())) => Ok(Ok(())),
        None if ctx.request.stalled_ms < WAIT_MS => {
            let wait_ms = ctx.request.stalled_ms + ASK_AGAIN_MS;
            Err(Stop::Until { need: Need::Told { log }, wait_ms })
        }
        None => Ok(Err(knows.again)),
        Some(Err(why)) => Ok(Err(match why {
            Refusal::NotAdded if !knows.abortable => ErrorCode::INVALID_TXN_STATE,
            Refusal::NotCoordinator
            | Refusal::NotAvailable
            | Refusal::Loading
            | Refusal::Ending => knows.again,
            why => code(why, false),
        })),
    }
}
