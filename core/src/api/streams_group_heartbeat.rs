//! StreamsGroupHeartbeat (key 88, version 0): join, stay in and leave a streams group (KIP-1071).
//!
//! Missing internal topics are created in the member's name; the status says why they cannot be.
//! Rejected: an incomplete request, and what Kafka 4.3 lacks too, namely warm-up tasks, task
//! offsets and source patterns (INVALID_REQUEST); a topology that cannot run
//! (STREAMS_INVALID_TOPOLOGY); a group of another type that has members (GROUP_ID_NOT_FOUND).

use super::Stop;
use super::groups::{JOINS, admit_heartbeat, beat};
use super::refusal::Refusal;
use crate::acl::{Kind, Operation};
use crate::base::{Call, Needs};
use crate::group::streams::topology::{self, Condition};
use crate::metadata::draft::Admin;
use crate::metadata::topics::Size;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_topics::{CreatableTopic, CreatableTopicConfig};
use sordini_wire::message::streams_group_heartbeat::{
    KeyValue, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TaskIds, TopicInfo,
};
use sordini_wire::primitive::Str;

/// The epoch of a static member that leaves for a while.
const AWAY: i32 = -2;
/// The heartbeat interval while internal topics are being created, ms.
const CREATING_MS: i32 = 500;
/// Internal topics that one heartbeat creates.
const CREATED_MAX: usize = 100;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: StreamsGroupHeartbeatRequest,
) -> Result<Served, Stop> {
    Ok(match serve(node, ctx, &request) {
        Ok((needs, response)) => Served::after(needs, response),
        Err(why) => Served::now(StreamsGroupHeartbeatResponse {
            error_code: why.code.0,
            error_message: why.text(),
            ..Default::default()
        }),
    })
}

fn serve(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<(Needs, StreamsGroupHeartbeatResponse), Refusal> {
    let group = &request.group_id;
    let subtopologies = request.topology.as_ref().map_or(&[][..], |t| &t.subtopologies);
    let topics = topology::topics(subtopologies);
    admit_heartbeat(node, ctx, (group, request.member_epoch), &mut topics.into_iter())?;
    check(request).map_err(Refusal::invalid)?;
    topology::check(subtopologies)
        .map_err(|why| Refusal::new(ErrorCode::STREAMS_INVALID_TOPOLOGY, why))?;
    let client = ctx.request.client.clone();
    let (done, need) = node
        .coordinate(ctx, group, |groups, turn| groups.streams_heartbeat(turn, &client, request))?;
    let (done, missing) = done?;
    let (needs, mut response) = beat(done, need);
    if !missing.is_empty() {
        create(node, ctx, &missing, &mut response);
    }
    Ok((needs, response))
}

fn check(request: &StreamsGroupHeartbeatRequest) -> Result<(), &'static str> {
    let is_blank = |text: &Option<Str>| text.as_ref().is_some_and(|text| text.trim().is_empty());
    let tasks = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let is_empty = |tasks: &&Option<Vec<TaskIds>>| tasks.as_ref().is_some_and(Vec::is_empty);
    let (epoch, topology) = (request.member_epoch, request.topology.as_ref());
    let mut subtopologies = topology.iter().flat_map(|topology| &topology.subtopologies);
    Err(match () {
        () if request.member_id.trim().is_empty() => "MemberId can't be empty.",
        () if request.group_id.trim().is_empty() => "GroupId can't be empty.",
        () if is_blank(&request.instance_id) => "InstanceId can't be empty.",
        () if is_blank(&request.rack_id) => "RackId can't be empty.",
        () if epoch == JOINS && request.rebalance_timeout_ms == -1 => {
            "RebalanceTimeoutMs must be provided in first request."
        }
        () if epoch == JOINS && !tasks.iter().all(is_empty) => {
            "The lists of tasks must be empty when (re-)joining."
        }
        () if (epoch == JOINS) != topology.is_some() => {
            "Topology must be provided when (re-)joining, and only then."
        }
        () if epoch == AWAY && request.instance_id.is_none() => "InstanceId can't be null.",
        () if epoch < AWAY => "MemberEpoch is invalid.",
        () if tasks.iter().any(|list| list.is_some() != tasks[0].is_some()) => {
            "The lists of tasks must be all null or all non-null."
        }
        () if request.warmup_tasks.as_ref().is_some_and(|tasks| !tasks.is_empty())
            || request.task_offsets.is_some()
            || request.task_end_offsets.is_some() =>
        {
            "Warm-up tasks and task offsets are not supported."
        }
        () if subtopologies.any(|subtopology| !subtopology.source_topic_regex.is_empty()) => {
            "Source topic patterns are not supported: use group.protocol=classic."
        }
        () => return Ok(()),
    })
}

/// Has the controller create the topics, or adds to the status why it would not.
fn create(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    missing: &[TopicInfo],
    response: &mut StreamsGroupHeartbeatResponse,
) {
    let missing = &missing[..missing.len().min(CREATED_MAX)];
    let check = |admin: &mut Admin<'_>| {
        let check = |topic| check_creation(admin, topic).map_err(|why| (topic, why));
        missing.iter().try_for_each(check)
    };
    match node.read_metadata(ctx, check).expect("checks change nothing") {
        Ok(()) => {
            let topics = missing.iter().map(creatable).collect();
            let Node { controller, replicas, peers, .. } = node;
            controller.request_topics(replicas, peers, ctx.now.mono, &ctx.request, topics);
            response.heartbeat_interval_ms = response.heartbeat_interval_ms.min(CREATING_MS);
        }
        Err((topic, why)) => {
            let all = response.status.iter_mut().flatten();
            for status in all.filter(|s| s.status_code == Condition::MissingInternalTopics as i8) {
                let (known, name) = (&status.status_detail, &topic.name);
                status.status_detail =
                    Str::message(&format!("{known} Cannot create {name}: {why}"));
            }
        }
    }
}

fn check_creation(admin: &Admin<'_>, topic: &TopicInfo) -> Result<(), String> {
    let rights = admin.rights();
    if !rights.quiet().may_cluster(Operation::Create)
        && !rights.may(Operation::Create, Kind::Topic, &topic.name)
    {
        return Err("the member lacks the ACL Create on it.".into());
    }
    let settings = topic.topic_configs.iter().map(|c| (c.key.to_string(), c.value.to_string()));
    let replicas = Some(topic.replication_factor).filter(|factor| *factor > 0);
    let size = Size { partitions: Some(topic.partitions), replicas };
    let checked = admin.check_new_name(&topic.name).and_then(|()| admin.place(size));
    let checked =
        checked.and_then(|at| admin.check_new_topic(&topic.name, &settings.collect(), &at));
    checked.map_err(|why| why.to_string())
}

fn creatable(topic: &TopicInfo) -> CreatableTopic {
    let config = |KeyValue { key, value, .. }: &KeyValue| CreatableTopicConfig {
        name: key.clone(),
        value: Some(value.clone()),
        ..Default::default()
    };
    CreatableTopic {
        name: topic.name.clone(),
        num_partitions: topic.partitions,
        replication_factor: Some(topic.replication_factor).filter(|n| *n > 0).unwrap_or(-1),
        configs: topic.topic_configs.iter().map(config).collect(),
        ..Default::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;

    pub fn cases() -> Vec<Case> {
        let (request, stateful) = (join_streams("other", None), join_streams("other", Some("log")));
        vec![
            case(0, 0, GROUP_DENIED, &request),
            case(1, 0, TOPIC_DENIED, &request),
            case(2, 0, Denial::Says("lacks the ACL Create"), &stateful),
        ]
    }
}
