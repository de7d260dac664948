//! CreatePartitions (key 37, versions 0-3): let topics grow (KIP-195).
//!
//! 2: flexible. 3: THROTTLING_QUOTA_EXCEEDED may be answered (KIP-599).
//!
//! Refused per topic: a name that comes twice (INVALID_REQUEST), an unknown topic, one that belongs
//! to the broker itself (INVALID_REQUEST), a number of partitions that is none above today's
//! (INVALID_PARTITIONS), no room on disk, a wrong assignment, too many (POLICY_VIOLATION).

use super::create_topics::check_even;
use super::refusal::Refusal;
use crate::acl::{Kind, Operation};
use crate::metadata::draft::Admin;
use crate::metadata::{Metadata, Topic};
use sordini_btree::BTreeMap;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
    CreatePartitionsTopicResult,
};

/// The first version whose clients understand that they ask for too much.
const STRICT: i16 = 3;

/// The answer to a request.
pub fn answer(
    admin: &mut Admin<'_>,
    request: &CreatePartitionsRequest,
    version: i16,
) -> CreatePartitionsResponse {
    let mut times: BTreeMap<&str, usize> = BTreeMap::new();
    request.topics.iter().for_each(|topic| *times.entry(&topic.name).or_default() += 1);
    let mut results = Vec::new();
    for topic in &request.topics {
        let grown = match times.insert(&topic.name, 0) {
            Some(0) | None => continue, // a name that comes twice is answered once
            Some(1) => grow(admin, topic, request.validate_only, version >= STRICT),
            Some(_) => Err(Refusal::invalid("Duplicate topic name.")),
        };
        results.push(CreatePartitionsTopicResult {
            name: topic.name.clone(),
            error_code: grown.as_ref().map_or_else(|why| why.code.0, |()| 0),
            error_message: grown.err().and_then(|why| why.text()),
            ..CreatePartitionsTopicResult::default()
        });
    }
    let throttle_time_ms = admin.mutations.owed_ms();
    CreatePartitionsResponse { throttle_time_ms, results, ..CreatePartitionsResponse::default() }
}

fn grow(
    admin: &mut Admin<'_>,
    asked: &CreatePartitionsTopic,
    validate_only: bool,
    is_strict: bool,
) -> Result<(), Refusal> {
    if !admin.rights().may(Operation::Alter, Kind::Topic, &asked.name) {
        return Err(Refusal { code: ErrorCode::TOPIC_AUTHORIZATION_FAILED, message: None });
    }
    let unknown = Refusal { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message: None };
    let topic = admin.metadata().topic(&asked.name).ok_or(unknown)?;
    if topic.internal() {
        // Groups would be looked for where they are not.
        let words = "the partition count of an internal topic cannot be changed";
        return Err(Refusal::invalid(words));
    }
    if let Some(why) = admin.metadata().refusal_of_growth(&asked.name) {
        return Err(Refusal::new(ErrorCode::POLICY_VIOLATION, why));
    }
    let id = topic.id;
    let nodes = asked.assignments.as_ref().map(|all| all.iter().map(|a| a.broker_ids.as_slice()));
    let placement = admin.place_growth(topic, asked.count, nodes)?;
    if asked.assignments.is_some() {
        let (given, counts) = (placement[0].len(), replica_counts(admin.metadata(), topic));
        check_even(&placement, if counts.contains(&given) { given } else { counts[0] })?;
    }
    if !validate_only {
        Refusal::unless_paid(admin, placement.len(), is_strict)?;
        admin.grow_topic(id, placement);
    }
    Ok(())
}

/// The numbers of replicas that new partitions may be assigned. They differ only in a topic that
/// is uneven, is being reassigned, or lacks replicas.
fn replica_counts(metadata: &Metadata, topic: &Topic) -> [usize; 5] {
    let first = &topic.partitions[0];
    let (now, assigned) = (first.replication_factor(), first.assigned());
    // Kafka expects as many as Metadata lists, which includes those that are being added.
    let listed = assigned.len() + first.target.iter().filter(|n| !assigned.contains(n)).count();
    let most = topic.partitions.iter().map(|partition| partition.destination().len()).max();
    let wanted = metadata.wanted_replicas(topic);
    [now, first.destination().len(), listed, most.unwrap_or(now), wanted.unwrap_or(now)]
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::create_partitions::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let topic = Str::from(TOPIC);
        let topic = CreatePartitionsTopic {
            name: topic,
            count: 2,
            assignments: None,
            ..Default::default()
        };
        let request =
            CreatePartitionsRequest { topics: vec![topic], timeout_ms: 1000, ..Default::default() };
        vec![case(0, 3, TOPIC_DENIED, &request)]
    }
}
