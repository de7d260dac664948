//! OffsetFetch (key 9, versions 1-10): how far groups have read.
//!
//! 2: null asks for all topics. 5: leader epochs (KIP-320). 6: flexible. 7: only offsets that no
//! open transaction may change (KIP-447). 8: several groups in one request (KIP-709). 9: members of
//! the new protocol (KIP-848). 10: topics by id.
//!
//! A partition for which nothing was committed has offset -1 and no error; an error is never an
//! offset.
//!
//! A group that is new to a mirrored topic waits for a fresh copy of its offsets.

use super::Stop;
use crate::acl::{Kind, Operation};
use crate::base::{Call, Need, Needs};
use crate::group::Groups;
use crate::group::saved::Saved;
use crate::metadata::{Metadata, TopicId};
use crate::mirror::Asker;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_btree::BTreeSet;
use sordini_log::LogId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use sordini_wire::primitive::{Str, Uuid};

/// Versions from this one on ask for several groups.
const SEVERAL: i16 = 8;
/// Versions from this one on name topics by id.
const BY_ID: i16 = 10;
/// Version 1 has no error for the whole answer.
const WHOLE_ERROR: i16 = 2;
/// An offset with longer metadata is returned once, however often the request names it.
const SHORT_BYTES: usize = 32;
/// How long a request is held for a mirror before it is told to retry, and how often it looks, ms.
const HOLD_MS: u64 = 1000;
const LOOK_MS: u64 = 10;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: OffsetFetchRequest,
) -> Result<Served, Stop> {
    let (mut needs, stable) = (Needs::none(), request.require_stable);
    let (mut named, mut is_held) = (Vec::new(), false);
    let (mut listed, mut told) = (BTreeSet::new(), BTreeSet::new());
    let mut answer = |node: &mut Node, asked: OffsetFetchRequestGroup| {
        if awaits_mirror(node, ctx, &asked) {
            is_held = true;
            let code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
            return refused(call.version, asked.group_id, asked.topics, code);
        }
        let (mut answer, need) = fetch(node, ctx, call.version, stable, asked);
        for topic in &mut answer.topics {
            topic.partitions.retain(|partition| {
                let is_short = partition.metadata.as_ref().is_none_or(|m| m.len() <= SHORT_BYTES);
                let key = || (answer.group_id.clone(), topic.name.clone(), topic.topic_id);
                is_short || told.insert((key(), partition.partition_index))
            });
        }
        needs.add(need);
        if call.version < BY_ID {
            let has_offset = |topic: &&OffsetFetchResponseTopics| {
                topic.partitions.iter().any(|partition| partition.committed_offset >= 0)
            };
            let topics = answer.topics.iter().filter(has_offset);
            named.extend(topics.filter_map(|topic| Some(node.metadata().topic(&topic.name)?.id)));
        }
        answer
    };
    let answer = match call.version {
        SEVERAL.. => {
            let asked = request.groups.into_iter();
            let asked = asked.filter(|g| g.topics.is_some() || listed.insert(g.group_id.clone()));
            let groups = asked.map(|asked| answer(node, asked)).collect();
            OffsetFetchResponse { groups, ..Default::default() }
        }
        _ => before_groups(call.version, answer(node, one_group(request))),
    };
    if is_held && ctx.request.stalled_ms < HOLD_MS {
        let need = Need::Told { log: LogId::METADATA };
        return Err(Stop::Until { need, wait_ms: ctx.request.stalled_ms + LOOK_MS });
    }
    Ok(node.coordinators.respond_by_name(
        &mut node.replicas,
        &mut node.peers,
        ctx,
        call,
        named,
        (needs, answer.into()),
    ))
}

/// Whether the group's offsets must first be copied from a mirror's source.
fn awaits_mirror(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    asked: &OffsetFetchRequestGroup,
) -> bool {
    let metadata = node.metadata();
    if metadata.mirrors().mirrors.is_empty()
        || !node.rights(ctx).quiet().may(Operation::Describe, Kind::Group, &asked.group_id)
    {
        return false;
    }
    let id_of = |topic: &OffsetFetchRequestTopics| {
        metadata.topic(&topic.name).map_or(topic.topic_id.into(), |known| known.id)
    };
    let topics: BTreeSet<TopicId> = asked.topics.iter().flatten().map(id_of).collect();
    let is_last = ctx.request.stalled_ms >= HOLD_MS;
    node.awaits_offsets(ctx, &asked.group_id, &topics, Asker::Fetch { is_last })
}

/// The group of a request that has only one.
fn one_group(request: OffsetFetchRequest) -> OffsetFetchRequestGroup {
    let topics = request.topics.map(|topics| {
        let topic = |topic: sordini_wire::message::offset_fetch::OffsetFetchRequestTopic| {
            let (name, partition_indexes) = (topic.name, topic.partition_indexes);
            OffsetFetchRequestTopics { name, partition_indexes, ..Default::default() }
        };
        topics.into_iter().map(topic).collect()
    });
    OffsetFetchRequestGroup { group_id: request.group_id, topics, ..Default::default() }
}

/// The answer for one group in the form that it had before there could be several.
fn before_groups(version: i16, group: OffsetFetchResponseGroup) -> OffsetFetchResponse {
    let error = group.error_code;
    let partition = |p: OffsetFetchResponsePartitions| OffsetFetchResponsePartition {
        partition_index: p.partition_index,
        committed_offset: p.committed_offset,
        committed_leader_epoch: p.committed_leader_epoch,
        metadata: p.metadata,
        error_code: p.error_code,
        ..Default::default()
    };
    let topic = |topic: OffsetFetchResponseTopics| OffsetFetchResponseTopic {
        name: topic.name,
        partitions: topic.partitions.into_iter().map(partition).collect(),
        ..Default::default()
    };
    OffsetFetchResponse {
        topics: group.topics.into_iter().map(topic).collect(),
        error_code: if version >= WHOLE_ERROR { error } else { 0 },
        ..Default::default()
    }
}

/// The answer for one group, and the what it needs.
fn fetch(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    version: i16,
    stable: bool,
    asked: OffsetFetchRequestGroup,
) -> (OffsetFetchResponseGroup, Option<Need>) {
    let OffsetFetchRequestGroup { group_id, member_id, member_epoch, topics, .. } = asked;
    if !node.rights(ctx).may(Operation::Describe, Kind::Group, &group_id) {
        let code = ErrorCode::GROUP_AUTHORIZATION_FAILED;
        return (refused(version, group_id, topics, code), None);
    }
    let found = node.coordinate(ctx, &group_id, |groups, turn| {
        if let Some(member) = &member_id {
            groups.may_fetch(&group_id, member, member_epoch)?;
        }
        let nothing = Saved::default();
        let saved = groups.committed(&group_id).unwrap_or(&nothing);
        let mut told = match &topics {
            Some(topics) => some(turn.topics, saved, version, topics),
            None => all(turn.topics, saved, version),
        };
        if stable {
            told.iter_mut().for_each(|topic| withhold(groups, turn.topics, &group_id, topic));
        }
        Ok(told)
    });
    match found {
        Ok((Ok(mut told), need)) => {
            conceal(node, ctx, topics.is_none(), &mut told);
            let mut topics = told;
            topics.sort_by_key(is_refused);
            (OffsetFetchResponseGroup { group_id, topics, ..Default::default() }, Some(need))
        }
        Ok((Err(why), _)) | Err(why) => (refused(version, group_id, topics, why.into()), None),
    }
}

/// Kafka lists such topics last.
fn is_refused(topic: &OffsetFetchResponseTopics) -> bool {
    let codes = [ErrorCode::UNKNOWN_TOPIC_ID.0, ErrorCode::TOPIC_AUTHORIZATION_FAILED.0];
    topic.partitions.first().is_some_and(|partition| codes.contains(&partition.error_code))
}

fn refused(
    version: i16,
    group_id: Str,
    topics: Option<Vec<OffsetFetchRequestTopics>>,
    code: ErrorCode,
) -> OffsetFetchResponseGroup {
    let topics = failed(version, topics.unwrap_or_default(), code);
    OffsetFetchResponseGroup { group_id, topics, error_code: code.0, ..Default::default() }
}

/// Says nothing of topics that the asker may not see: an error where he named them.
fn conceal(
    node: &Node,
    ctx: &TurnContext<'_>,
    all: bool,
    told: &mut Vec<OffsetFetchResponseTopics>,
) {
    let rights = if all { node.rights(ctx).quiet() } else { node.rights(ctx) };
    if !rights.are_checked() {
        return;
    }
    let may_see = |topic: &OffsetFetchResponseTopics| {
        let by_id = node.metadata().topic_by_id(TopicId(topic.topic_id.0));
        let name = by_id.map_or(&*topic.name, |topic| &topic.name);
        by_id.is_none() && !topic.topic_id.is_zero()
            || rights.may(Operation::Describe, Kind::Topic, name)
    };
    if all {
        return told.retain(may_see);
    }
    for topic in told.iter_mut().filter(|topic| !may_see(topic)) {
        for partition in &mut topic.partitions {
            let code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
            *partition = nothing(partition.partition_index, code);
        }
    }
}

/// Whoever wants to know of it is told nothing of partitions where a transaction has not ended that
/// may commit another offset.
fn withhold(
    groups: &Groups,
    metadata: &Metadata,
    group: &str,
    told: &mut OffsetFetchResponseTopics,
) {
    let by_id = metadata.topic_by_id(TopicId(told.topic_id.0)).map(|topic| Str::from(&*topic.name));
    let name = by_id.unwrap_or_else(|| told.name.clone());
    for partition in &mut told.partitions {
        if groups.is_unstable(group, &name, partition.partition_index) {
            *partition = nothing(partition.partition_index, ErrorCode::UNSTABLE_OFFSET_COMMIT);
        }
    }
}

/// Version 1 tells an error with each partition, as it has no other place.
fn failed(
    version: i16,
    topics: Vec<OffsetFetchRequestTopics>,
    code: ErrorCode,
) -> Vec<OffsetFetchResponseTopics> {
    if version >= WHOLE_ERROR {
        return Vec::new();
    }
    let nothing = |partition: i32| nothing(partition, code);
    let topic = |topic: OffsetFetchRequestTopics| OffsetFetchResponseTopics {
        name: topic.name,
        partitions: topic.partition_indexes.into_iter().map(nothing).collect(),
        ..Default::default()
    };
    topics.into_iter().map(topic).collect()
}

/// The partitions that are asked for.
fn some(
    metadata: &Metadata,
    saved: &Saved,
    version: i16,
    topics: &[OffsetFetchRequestTopics],
) -> Vec<OffsetFetchResponseTopics> {
    let topic = |asked: &OffsetFetchRequestTopics| {
        let known = match version {
            BY_ID.. => {
                let topic = metadata.topic_by_id(TopicId(asked.topic_id.0));
                topic.map(|topic| Str::from(&*topic.name)).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)
            }
            _ => Ok(asked.name.clone()),
        };
        let partition = |index: &i32| match &known {
            Ok(name) => partition(saved, name, *index),
            Err(code) => nothing(*index, *code),
        };
        OffsetFetchResponseTopics {
            topic_id: asked.topic_id,
            name: asked.name.clone(),
            partitions: asked.partition_indexes.iter().map(partition).collect(),
            ..Default::default()
        }
    };
    topics.iter().map(topic).collect()
}

/// Everything that was committed.
fn all(metadata: &Metadata, saved: &Saved, version: i16) -> Vec<OffsetFetchResponseTopics> {
    let topic = |name: &Str| {
        let topic_id = match version {
            BY_ID.. => metadata.topic(name)?.id.into(),
            _ => Uuid::ZERO,
        };
        let partitions = saved.offsets[name].keys();
        Some(OffsetFetchResponseTopics {
            topic_id,
            name: name.clone(),
            partitions: partitions.map(|index| partition(saved, name, *index)).collect(),
            ..Default::default()
        })
    };
    saved.offsets.keys().filter_map(topic).collect()
}

fn partition(saved: &Saved, topic: &str, index: i32) -> OffsetFetchResponsePartitions {
    match saved.offsets.get(topic).and_then(|partitions| partitions.get(&index)) {
        None => nothing(index, ErrorCode::NONE),
        Some(committed) => OffsetFetchResponsePartitions {
            partition_index: index,
            committed_offset: committed.offset,
            committed_leader_epoch: committed.leader_epoch,
            metadata: Some(committed.metadata.clone()),
            ..Default::default()
        },
    }
}

fn nothing(partition_index: i32, code: ErrorCode) -> OffsetFetchResponsePartitions {
    let error_code = code.0;
    OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: -1,
        error_code,
        ..Default::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::offset_fetch::*;

    pub fn cases() -> Vec<Case> {
        vec![
            case(0, 9, GROUP_DENIED, &offsets(false)),
            case(1, 9, TOPIC_DENIED, &offsets(false)),
            case(1, 9, Denial::Nothing(TOPIC), &offsets(true)),
        ]
    }

    fn offsets(all: bool) -> OffsetFetchRequest {
        let topic = OffsetFetchRequestTopics {
            name: TOPIC.into(),
            partition_indexes: vec![0],
            ..Default::default()
        };
        let group = OffsetFetchRequestGroup {
            group_id: GROUP.into(),
            topics: (!all).then(|| vec![topic]),
            ..Default::default()
        };
        OffsetFetchRequest { groups: vec![group], ..Default::default() }
    }
}
