//! AddPartitionsToTxn (key 24, versions 0-5): partitions become part of a transaction.
//!
//! 2: PRODUCER_FENCED. 3: flexible. 4: for brokers, several transactions, and asking without adding
//! (KIP-890). 5: TRANSACTION_ABORTABLE.
//!
//! All partitions of a request or none: if one is unknown, the others are not attempted.

use super::transactions::{busy, code};
use super::{Stop, wait_as_coordinator};
use crate::acl::{Kind, Operation};
use crate::base::{Call, Needs};
use crate::metadata::internal::TRANSACTION_TOPIC;
use crate::metadata::is_internal;
use crate::node::{Node, TurnContext};
use crate::txn::{Producer, Refusal};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
    AddPartitionsToTxnTransaction,
};
use sordini_wire::primitive::Str;

/// Versions from this one on know PRODUCER_FENCED.
const KNOWS_FENCED: i16 = 2;
/// Versions from this one on name several transactions.
const SEVERAL: i16 = 4;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: AddPartitionsToTxnRequest,
) -> Result<Served, Stop> {
    let several = call.version >= SEVERAL;
    if several && !node.rights(ctx).may_cluster(Operation::ClusterAction) {
        let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED.0;
        let answer = AddPartitionsToTxnResponse { error_code, ..Default::default() };
        return Ok(Served::now(answer));
    }
    let transactions = match several {
        true => request.transactions,
        false => vec![AddPartitionsToTxnTransaction {
            transactional_id: request.v3_and_below_transactional_id,
            producer_id: request.v3_and_below_producer_id,
            producer_epoch: request.v3_and_below_producer_epoch,
            topics: request.v3_and_below_topics,
            ..Default::default()
        }],
    };
    for transaction in &transactions {
        wait_as_coordinator(node, ctx, TRANSACTION_TOPIC, &transaction.transactional_id)?;
    }
    let mut needs = Needs::none();
    let mut results = Vec::new();
    for transaction in transactions {
        let codes = add(node, ctx, call.version, &transaction, &mut needs)?;
        let topic_results = shape(&transaction.topics, codes);
        let transactional_id = transaction.transactional_id;
        results.push(AddPartitionsToTxnResult {
            transactional_id,
            topic_results,
            ..Default::default()
        });
    }
    let answer = match several {
        true => AddPartitionsToTxnResponse {
            results_by_transaction: results,
            ..AddPartitionsToTxnResponse::default()
        },
        false => AddPartitionsToTxnResponse {
            results_by_topic_v3_and_below: results.remove(0).topic_results,
            ..AddPartitionsToTxnResponse::default()
        },
    };
    Ok(Served::after(needs, answer))
}

/// Adds partitions; the code of each.
fn add(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    version: i16,
    asked: &AddPartitionsToTxnTransaction,
    needs: &mut Needs,
) -> Result<Vec<ErrorCode>, Stop> {
    let id = &asked.transactional_id;
    let partitions: Vec<(Str, i32)> = named(&asked.topics).collect();
    let all = |code: ErrorCode| Ok(vec![code; partitions.len()]);
    let rights = node.rights(ctx);
    let is_client = version < SEVERAL;
    if is_client && !rights.may(Operation::Write, Kind::TransactionalId, id) {
        return all(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    }
    if id.is_empty() {
        return all(ErrorCode::INVALID_REQUEST);
    }
    let may_write = |(topic, _): &(Str, i32)| {
        !is_client || !is_internal(topic) && rights.may(Operation::Write, Kind::Topic, topic)
    };
    let is_known = |(topic, index): &(Str, i32)| {
        let topic = node.metadata().topic(topic);
        topic.is_some_and(|topic| !is_internal(&topic.name) && topic.partition(*index).is_some())
    };
    if !partitions.iter().all(|partition| may_write(partition) && is_known(partition)) {
        let code = |partition| match () {
            () if !may_write(partition) => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            () if is_known(partition) => ErrorCode::OPERATION_NOT_ATTEMPTED,
            () => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        };
        return Ok(partitions.iter().map(code).collect());
    }
    let who = Producer { id: asked.producer_id, epoch: asked.producer_epoch };
    let done = node.transact(ctx, id, |all, turn| {
        if !asked.verify_only {
            all.add(turn, id, who, partitions.iter().cloned(), 0)?;
        }
        let has = |partition| match all.has(id, who, partition) {
            Err(Refusal::NotAdded) => Ok(ErrorCode::TRANSACTION_ABORTABLE),
            known => known.map(|()| ErrorCode::NONE),
        };
        partitions.iter().map(has).collect()
    });
    match done {
        Ok((codes, more)) => {
            needs.add(more);
            Ok(codes)
        }
        Err(why) => {
            busy(node, ctx, id, why)?;
            all(code(why, version >= KNOWS_FENCED))
        }
    }
}

fn named(topics: &[AddPartitionsToTxnTopic]) -> impl Iterator<Item = (Str, i32)> + '_ {
    topics.iter().flat_map(|t| t.partitions.iter().map(|index| (t.name.clone(), *index)))
}

/// Puts the partitions of a topic together again.
fn shape(
    topics: &[AddPartitionsToTxnTopic],
    codes: Vec<ErrorCode>,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let mut codes = codes.into_iter();
    let partition = |(index, code): (&i32, ErrorCode)| AddPartitionsToTxnPartitionResult {
        partition_index: *index,
        partition_error_code: code.0,
        ..Default::default()
    };
    let topic = |topic: &AddPartitionsToTxnTopic| AddPartitionsToTxnTopicResult {
        name: topic.name.clone(),
        results_by_partition: topic.partitions.iter().zip(&mut codes).map(partition).collect(),
        ..Default::default()
    };
    topics.iter().map(topic).collect()
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;

    pub fn cases() -> Vec<Case> {
        vec![
            case(0, 3, TRANSACTION_DENIED, &add_partitions(0, 0)),
            case(1, 3, TOPIC_DENIED, &add_partitions(0, 0)),
            case(2, 5, CLUSTER_DENIED, &add_partitions(0, 0)),
        ]
    }
}
