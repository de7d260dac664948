//! DescribeProducers (key 61, version 0): the producers that a partition remembers, and their open
//! transactions (KIP-664).

use super::Stop;
use super::refusal::Refusal;
use crate::acl::{Kind, Operation};
use crate::base::{Call, Needs};
use crate::metadata::TopicRef;
use crate::metadata::topics::check_name;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_btree::BTreeSet;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState,
    TopicResponse,
};
use sordini_wire::primitive::Str;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    request: DescribeProducersRequest,
) -> Result<Served, Stop> {
    let mut needs = Needs::none();
    let mut topics = Vec::new();
    let mut described = BTreeSet::new();
    for mut topic in request.topics {
        topic.partition_indexes.retain(|index| {
            let log = node.replicas.metadata.log_of(&TopicRef::Name(&topic.name), *index);
            log.is_none_or(|log| described.insert(log))
        });
        let may_read = node.rights(ctx).may(Operation::Read, Kind::Topic, &topic.name);
        let describe = |index: &i32| {
            if !may_read {
                let code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
                return PartitionResponse {
                    partition_index: *index,
                    error_code: code.0,
                    error_message: Some(Str::of(code.message())),
                    ..Default::default()
                };
            }
            let Some(log) = node.replicas.metadata.log_of(&TopicRef::Name(&topic.name), *index)
            else {
                let code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
                let why = match check_name(&topic.name) {
                    // As Kafka: words only where the whole topic is unknown.
                    Ok(()) if node.metadata().topic(&topic.name).is_some() => {
                        Refusal { code, message: None }
                    }
                    Ok(()) => Refusal::new(code, "the topic does not exist"),
                    Err(why) => why.into(),
                };
                return PartitionResponse {
                    partition_index: *index,
                    error_code: why.code.0,
                    error_message: why.text(),
                    ..Default::default()
                };
            };
            if !node.replicas.partitions.leads(log) && !node.replicas.partitions.follows(log) {
                return PartitionResponse {
                    partition_index: *index,
                    error_code: ErrorCode::NOT_LEADER_OR_FOLLOWER.0,
                    ..Default::default()
                };
            }
            let partition = node.replicas.partition(log);
            needs.add(node.replicas.partitions.leads(log).then(|| partition.all_committed()));
            let producers = partition.producers.list().map(|producer| {
                let open = partition.transactions.first_of(producer.id);
                ProducerState {
                    producer_id: producer.id,
                    producer_epoch: i32::from(producer.epoch),
                    last_sequence: producer.last_sequence,
                    last_timestamp: partition.producers.last_timestamp(producer.id),
                    coordinator_epoch: producer.coordinator_epoch,
                    current_txn_start_offset: open.map_or(-1, |first| first.wire()),
                    ..Default::default()
                }
            });
            PartitionResponse {
                partition_index: *index,
                active_producers: producers.collect(),
                ..Default::default()
            }
        };
        let partitions = topic.partition_indexes.iter().map(describe).collect();
        topics.push(TopicResponse { name: topic.name.clone(), partitions, ..Default::default() });
    }
    Ok(Served::after(needs, DescribeProducersResponse { topics, ..Default::default() }))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::describe_producers::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let topic = Str::from(TOPIC);
        let topic = TopicRequest { name: topic, partition_indexes: vec![0], ..Default::default() };
        let request = DescribeProducersRequest { topics: vec![topic], ..Default::default() };
        vec![case(0, 0, TOPIC_DENIED, &request)]
    }
}
