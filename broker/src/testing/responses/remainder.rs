//! What the broker still gets of a request that an error hits beforehand.

use super::fetch::{self, FetchSession};
use super::frame::Request;
use super::partitions::{Partitioned, remove};
use super::scope::Scope;
use super::share;
use super::subject::Subject;
use sordini_btree::BTreeSet;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::add_partitions_to_txn::AddPartitionsToTxnRequest;
use sordini_wire::message::create_partitions::CreatePartitionsRequest;
use sordini_wire::message::create_topics::CreateTopicsRequest;
use sordini_wire::message::delete_records::DeleteRecordsRequest;
use sordini_wire::message::delete_topics::DeleteTopicsRequest;
use sordini_wire::message::list_offsets::ListOffsetsRequest;
use sordini_wire::message::metadata::MetadataRequest;
use sordini_wire::message::offset_commit::OffsetCommitRequest;
use sordini_wire::message::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
use sordini_wire::message::produce::ProduceRequest;
use sordini_wire::message::txn_offset_commit::TxnOffsetCommitRequest;
use sordini_wire::primitive::{Str, Uuid};

/// What is left of a request without the part that fails.
pub enum Remainder {
    /// The error is the whole response.
    Nothing,
    /// The broker handles this, and the error is merged into its response.
    Rest(Request),
    /// All of it fails, but the error needs the broker's response to this read as its frame.
    Lookup(Request),
}

/// What the broker gets of a well-formed request, given the error that has hit it.
pub fn remainder(
    request: &Request,
    subject: &Subject,
    error: Option<(&Scope, ErrorCode)>,
    session: &mut FetchSession,
) -> Remainder {
    if ![ApiKey::SHARE_FETCH, ApiKey::SHARE_ACKNOWLEDGE].contains(&request.key) {
        let whole = || Remainder::Rest(request.clone());
        return error.map_or_else(whole, |(scope, _)| without(request, subject, scope));
    }
    let rest = session.share.for_broker(request, error);
    let is_all = |(scope, code): (&Scope, ErrorCode)| {
        let failing: usize = scope.topics.values().map(BTreeSet::len).sum();
        let fetches = request.key == ApiKey::SHARE_FETCH && share::concerns_acknowledgements(code);
        share::fails_whole(scope, code) || failing == subject.items.len() && !fetches
    };
    if error.is_some_and(is_all) { Remainder::Lookup(rest) } else { Remainder::Rest(rest) }
}

/// Takes `scope` out of a request.
fn without(request: &Request, subject: &Subject, scope: &Scope) -> Remainder {
    let keeps = |name: Option<&Str>, id| scope.topic(name, id).is_none();
    let read = |read| {
        let failing: usize = scope.topics.values().map(|indexes| indexes.len().max(1)).sum();
        let spares_keys = scope.groups.len() < subject.groups.len()
            || scope.transactional_ids.len() < subject.transactional_ids.len();
        match failing < subject.items.len() || spares_keys {
            true => Remainder::Rest(read),
            false => Remainder::Lookup(read),
        }
    };
    match request.key {
        ApiKey::PRODUCE => partitions(request, scope, |r: &mut ProduceRequest| &mut r.topic_data),
        ApiKey::LIST_OFFSETS => {
            partitions(request, scope, |r: &mut ListOffsetsRequest| &mut r.topics)
        }
        ApiKey::OFFSET_COMMIT => {
            partitions(request, scope, |r: &mut OffsetCommitRequest| &mut r.topics)
        }
        ApiKey::TXN_OFFSET_COMMIT => {
            partitions(request, scope, |r: &mut TxnOffsetCommitRequest| &mut r.topics)
        }
        ApiKey::DELETE_RECORDS => {
            partitions(request, scope, |r: &mut DeleteRecordsRequest| &mut r.topics)
        }
        ApiKey::OFFSET_FOR_LEADER_EPOCH => {
            partitions(request, scope, |r: &mut OffsetForLeaderEpochRequest| &mut r.topics)
        }
        ApiKey::ADD_PARTITIONS_TO_TXN => {
            // Kafka adds all partitions of a transaction or none. Faults see only the first one.
            reduce(request, |r: &mut AddPartitionsToTxnRequest| {
                r.transactions.drain(..r.transactions.len().min(1));
                !r.transactions.is_empty()
            })
        }
        ApiKey::CREATE_TOPICS => reduce(request, |r: &mut CreateTopicsRequest| {
            r.topics.retain(|topic| keeps(Some(&topic.name), Uuid::ZERO));
            !r.topics.is_empty()
        }),
        ApiKey::CREATE_PARTITIONS => reduce(request, |r: &mut CreatePartitionsRequest| {
            r.topics.retain(|topic| keeps(Some(&topic.name), Uuid::ZERO));
            !r.topics.is_empty()
        }),
        ApiKey::DELETE_TOPICS => reduce(request, |r: &mut DeleteTopicsRequest| {
            r.topic_names.retain(|name| keeps(Some(name), Uuid::ZERO));
            r.topics.retain(|topic| keeps(topic.name.as_ref(), topic.topic_id));
            !r.topic_names.is_empty() || !r.topics.is_empty()
        }),
        ApiKey::METADATA if scope.topics.values().all(BTreeSet::is_empty) => {
            // The failing topics must not be created, and the response must list the brokers.
            let mut r: MetadataRequest = request.message();
            if let Some(topics) = &mut r.topics {
                topics.retain(|topic| keeps(topic.name.as_ref(), topic.topic_id));
            }
            read(request.with(&r))
        }
        ApiKey::METADATA => Remainder::Rest(request.clone()),
        ApiKey::FETCH => read(fetch::without_wait(request)),
        ApiKey::OFFSET_FETCH | ApiKey::FIND_COORDINATOR => read(request.clone()),
        _ => Remainder::Nothing,
    }
}

/// `shrink` returns whether anything is left.
fn reduce<M: Message>(request: &Request, shrink: impl FnOnce(&mut M) -> bool) -> Remainder {
    let mut message = request.message();
    match shrink(&mut message) {
        true => Remainder::Rest(request.with(&message)),
        false => Remainder::Nothing,
    }
}

fn partitions<M: Message, T: Partitioned>(
    request: &Request,
    scope: &Scope,
    topics: impl FnOnce(&mut M) -> &mut Vec<T>,
) -> Remainder {
    reduce(request, |message| remove(topics(message), scope))
}
