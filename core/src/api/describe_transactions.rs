//! DescribeTransactions (key 65, version 0): how far transactions are, and where they write to
//! (KIP-664).

use super::Stop;
use super::transactions::code;
use crate::acl::{Kind, Operation};
use crate::base::{Call, Needs};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, TopicData, TransactionState,
};
use sordini_wire::primitive::Str;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    request: DescribeTransactionsRequest,
) -> Result<Served, Stop> {
    let mut needs = Needs::none();
    let describe = |id| describe(node, ctx, id, &mut needs);
    let ids = super::distinct(request.transactional_ids, Str::clone);
    let transaction_states = ids.into_iter().map(describe).collect();
    let answer = DescribeTransactionsResponse { transaction_states, ..Default::default() };
    Ok(Served::after(needs, answer))
}

fn describe(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    id: Str,
    needs: &mut Needs,
) -> TransactionState {
    let failed = |id, code: ErrorCode| TransactionState {
        transactional_id: id,
        error_code: code.0,
        ..Default::default()
    };
    if !node.rights(ctx).may(Operation::Describe, Kind::TransactionalId, &id) {
        return failed(id, ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    }
    if id.is_empty() {
        return failed(id, ErrorCode::INVALID_REQUEST);
    }
    let found = match node.transact(ctx, &id, |all, _| Ok(all.get(&id).cloned())) {
        Err(why) => return failed(id, code(why, true)),
        Ok((found, more)) => {
            needs.add(more);
            found
        }
    };
    let Some(found) = found else { return failed(id, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND) };
    let mut topics: Vec<TopicData> = Vec::new();
    let rights = node.rights(ctx).quiet();
    for (topic, partition) in found.partitions {
        if !rights.may(Operation::Describe, Kind::Topic, &topic) {
            continue;
        }
        match topics.last_mut().filter(|last| last.topic == topic) {
            Some(last) => last.partitions.push(partition),
            None => {
                topics.push(TopicData { topic, partitions: vec![partition], ..Default::default() });
            }
        }
    }
    TransactionState {
        transactional_id: id,
        transaction_state: found.status.name().into(),
        transaction_timeout_ms: found.timeout_ms,
        transaction_start_time_ms: found.started_ms,
        producer_id: found.producer.id,
        producer_epoch: found.producer.epoch,
        topics,
        ..Default::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::describe_transactions::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let transaction = Str::from(TRANSACTION);
        let transactional_ids = vec![transaction];
        let request = DescribeTransactionsRequest { transactional_ids, ..Default::default() };
        vec![case(0, 0, TRANSACTION_DENIED, &request), case(1, 0, Denial::Nothing(TOPIC), &request)]
    }
}
