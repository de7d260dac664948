//! Partitions, their replicas, offsets and reassignments.

use super::kafka::{offset_range, read};
use super::links::Place;
use super::{Call, Response, brokers, not_found, topics};
use crate::error::ApiError;
use crate::rest::PARTITION_UNKNOWN;
use serde_json::{Value, json};
use sordini_client::admin::describe_topics;
use sordini_client::{Partition, check_code};
use sordini_wire::message::list_partition_reassignments::ListPartitionReassignmentsRequest;

/// Serves `path` below a topic's `partitions`.
pub(super) fn get(call: &Call<'_>, name: &str, path: &[&str]) -> Response {
    if let ["-", "reassignment"] = path {
        let topic = Some(name).filter(|name| *name != "-");
        topic.map(|name| topics::find(call, name)).transpose()?;
        let all = reassignments(call, |of, _| topic.is_none_or(|name| name == of))?;
        let place = Place::topic(name).join("partitions/-/reassignment");
        return call.list("KafkaReassignmentList", &place, all);
    }
    let topic = topics::find(call, name)?;
    let [index, path @ ..] = path else {
        let all = topic.partitions.iter().map(|partition| shown(call, name, partition));
        return call.list("KafkaPartitionList", &Place::topic(name).join("partitions"), all);
    };
    let partition = topic.partitions.iter().find(|p| p.index.to_string() == *index);
    let partition = partition.ok_or_else(|| {
        ApiError::new(PARTITION_UNKNOWN, format!("{name} has no partition {index}"))
    })?;
    let place = Place::topic(name).partition(partition.index);
    let missing = |what: &str| not_found(format!("partition {index} of {name} has no {what}"));
    match path {
        [] => Ok(shown(call, name, partition).into()),
        ["replicas"] => {
            let all = partition.replicas.iter().map(|node| replica(call, name, partition, *node));
            call.list("KafkaReplicaList", &place.join("replicas"), all)
        }
        ["replicas", id] => {
            let node = partition.replicas.iter().find(|node| node.to_string() == *id);
            let node = node.ok_or_else(|| missing(&format!("replica on broker {id}")))?;
            Ok(replica(call, name, partition, *node).into())
        }
        ["reassignment"] => {
            let found = reassignments(call, |of, index| (of, index) == (name, partition.index))?;
            Ok(found.into_iter().next().ok_or_else(|| missing("reassignment in progress"))?.into())
        }
        ["offset"] => {
            const BOTH: &str = "earliest_and_latest";
            if call.request.query.get("offset_type").is_some_and(|kind| kind != BOTH) {
                return Err(ApiError::new(400, format!("offset_type must be {BOTH}")));
            }
            let (earliest, latest) = offset_range(call.caller, name, partition.index)?;
            let fields = json!({ "topic_name": name, "partition_id": partition.index,
                                 "earliest_offset": earliest, "latest_offset": latest });
            Ok(call.resource("KafkaPartitionWithOffsets", &place.join("offset"), fields).into())
        }
        _ => Err(call.request.unknown()),
    }
}

/// Lists the replicas on a broker.
pub(super) fn of_broker(call: &Call<'_>, id: &str) -> Response {
    let node = brokers::find(call, id)?.broker_id;
    let topics = read(call.caller, describe_topics)?;
    let all = topics.iter().flat_map(|topic| {
        let own = topic.partitions.iter().filter(|partition| partition.replicas.contains(&node));
        own.map(|partition| replica(call, &topic.name, partition, node))
    });
    call.list("KafkaReplicaList", &Place::broker(node).join("partition-replicas"), all)
}

fn shown(call: &Call<'_>, topic: &str, partition: &Partition) -> Value {
    let place = Place::topic(topic).partition(partition.index);
    let leader = Some(partition.leader).filter(|leader| *leader >= 0);
    let fields = json!({
        "topic_name": topic,
        "partition_id": partition.index,
        "leader": leader.map(|node| call.related(&place.child("replicas", "replica", node))),
        "replicas": call.related(&place.join("replicas")),
        "reassignment": call.related(&place.join("reassignment")),
    });
    call.resource("KafkaPartition", &place, fields)
}

fn replica(call: &Call<'_>, topic: &str, partition: &Partition, node: i32) -> Value {
    let place = Place::topic(topic).partition(partition.index).child("replicas", "replica", node);
    let fields = json!({
        "topic_name": topic,
        "partition_id": partition.index,
        "broker_id": node,
        "is_leader": node == partition.leader,
        "is_in_sync": partition.in_sync.contains(&node),
        "broker": call.related(&Place::broker(node)),
    });
    call.resource("KafkaReplica", &place, fields)
}

/// The reassignments in progress of the partitions that are `wanted`, sorted.
fn reassignments(
    call: &Call<'_>,
    wanted: impl Fn(&str, i32) -> bool,
) -> Result<Vec<Value>, ApiError> {
    let topics = read(call.caller, |cluster| {
        let response = cluster.call_controller(&ListPartitionReassignmentsRequest::default())?;
        let why = response.error_message.as_deref();
        check_code(response.error_code, why, || "list reassignments".into())?;
        Ok(response.topics)
    })?;
    let all = topics.iter().flat_map(|topic| topic.partitions.iter().map(|p| (&*topic.name, p)));
    let mut all: Vec<_> = all.filter(|(topic, p)| wanted(topic, p.partition_index)).collect();
    all.sort_by_key(|(topic, partition)| (*topic, partition.partition_index));
    let shown = all.into_iter().map(|(topic, partition)| {
        let place = Place::topic(topic).partition(partition.partition_index);
        let fields = json!({
            "topic_name": topic,
            "partition_id": partition.partition_index,
            "adding_replicas": partition.adding_replicas,
            "removing_replicas": partition.removing_replicas,
            "replicas": call.related(&place.join("replicas")),
        });
        call.resource("KafkaReassignment", &place.join("reassignment"), fields)
    });
    Ok(shown.collect())
}
