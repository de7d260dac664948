//! What faults need to know of Kafka's messages: what a request names, how to take a part out of
//! it, and how a response reports an error for that part.

mod errors;
mod fetch;
mod frame;
mod partitions;
mod produce;
mod remainder;
mod scope;
mod share;
mod subject;

pub use errors::with_error;
pub use fetch::FetchSession;
pub use frame::{Request, first_half};
pub use produce::{has_errors, with_acks};
pub use remainder::{Remainder, remainder};
#[cfg(test)]
pub use scope::TopicKey;
pub use scope::{Item, Scope};
pub use share::concerns_acknowledgements;
pub use subject::Subject;

use sordini_core::seam::Body;
use sordini_wire::api::ApiKey;

/// Something that only some APIs have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Field {
    Topic,
    Partition,
    Group,
    Transaction,
    Records,
    Acks,
    /// An error that can be injected.
    Error,
}

/// The APIs that faults can look into and answer with an error.
const KNOWN: &[(ApiKey, &[Field])] = {
    use Field::{Acks, Group, Partition, Records, Topic, Transaction};
    &[
        (ApiKey::PRODUCE, &[Topic, Partition, Transaction, Records, Acks]),
        (ApiKey::FETCH, &[Topic, Partition, Records]),
        (ApiKey::LIST_OFFSETS, &[Topic, Partition]),
        (ApiKey::METADATA, &[Topic, Partition]),
        (ApiKey::OFFSET_COMMIT, &[Topic, Partition, Group]),
        (ApiKey::OFFSET_FETCH, &[Topic, Partition, Group]),
        (ApiKey::FIND_COORDINATOR, &[Group, Transaction]),
        (ApiKey::JOIN_GROUP, &[Group]),
        (ApiKey::HEARTBEAT, &[Group]),
        (ApiKey::LEAVE_GROUP, &[Group]),
        (ApiKey::SYNC_GROUP, &[Group]),
        (ApiKey::CREATE_TOPICS, &[Topic]),
        (ApiKey::DELETE_TOPICS, &[Topic]),
        (ApiKey::DELETE_RECORDS, &[Topic, Partition]),
        (ApiKey::INIT_PRODUCER_ID, &[Transaction]),
        (ApiKey::OFFSET_FOR_LEADER_EPOCH, &[Topic, Partition]),
        (ApiKey::ADD_PARTITIONS_TO_TXN, &[Topic, Partition, Transaction]),
        (ApiKey::ADD_OFFSETS_TO_TXN, &[Group, Transaction]),
        (ApiKey::END_TXN, &[Transaction]),
        (ApiKey::TXN_OFFSET_COMMIT, &[Topic, Partition, Group, Transaction]),
        (ApiKey::SASL_AUTHENTICATE, &[]),
        (ApiKey::CREATE_PARTITIONS, &[Topic]),
        (ApiKey::CONSUMER_GROUP_HEARTBEAT, &[Group]),
        (ApiKey::SHARE_GROUP_HEARTBEAT, &[Group]),
        (ApiKey::SHARE_FETCH, &[Topic, Partition, Group, Records]),
        (ApiKey::SHARE_ACKNOWLEDGE, &[Topic, Partition, Group]),
        (ApiKey::STREAMS_GROUP_HEARTBEAT, &[Group]),
    ]
};

/// The APIs that have a field.
pub fn apis_with(field: Field) -> Vec<ApiKey> {
    let able = KNOWN.iter().filter(|(_, fields)| field == Field::Error || fields.contains(&field));
    able.map(|(key, _)| *key).collect()
}

/// The partitions in which a request stored or fetched records.
pub fn with_records(request: &Request, subject: &Subject, response: &Body) -> Vec<Item> {
    let found = match request.key {
        ApiKey::PRODUCE => produce::stored(request, response),
        ApiKey::FETCH => fetch::returned(request, response),
        ApiKey::SHARE_FETCH => share::acquired(request, response),
        _ => return Vec::new(),
    };
    let has_records = |item: &&Item| {
        item.partition.is_some_and(|partition| found.contains(&(item.key.clone(), partition)))
    };
    subject.items.iter().filter(has_records).cloned().collect()
}
