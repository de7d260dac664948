//! DescribeShareGroupOffsets (key 90, versions 0-1): the start offsets of share groups (KIP-932).
//!
//! 1: the lag (KIP-1226), which counts unsettled records.
//!
//! The request is held briefly while the partitions' leaders are asked for their end offsets. The
//! lag is -1 if one does not respond. An unknown group or partition has start offset -1, as in
//! Kafka.

use super::refusal::Refusal;
use super::{Stop, groups};
use crate::acl::{Kind, Operation};
use crate::base::{Call, Need, Needs};
use crate::group::share::saved::Saved;
use crate::metadata::Metadata;
use crate::node::{Lent, Node, TurnContext};
use crate::share::messages::Status;
use crate::share::stored;
use crate::share::window::Window;
use crate::waits::Served;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::LogId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_share_group_offsets::{
    DELIVERY_TAG, DescribeShareGroupOffsetsRequest as Request,
    DescribeShareGroupOffsetsRequestGroup as RequestGroup,
    DescribeShareGroupOffsetsResponse as Response,
    DescribeShareGroupOffsetsResponseGroup as ResponseGroup,
    DescribeShareGroupOffsetsResponsePartition as ResponsePartition,
    DescribeShareGroupOffsetsResponseTopic as ResponseTopic,
};
use sordini_wire::primitive::Str;

/// How long a request waits for the leaders, ms.
const LEADERS_MS: u64 = 1000;

/// The partitions to describe by topic, with the log and the window of those that have one.
type Windows = BTreeMap<Str, BTreeMap<i32, Option<(LogId, Window)>>>;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: Request,
) -> Result<Served, Stop> {
    let wants_more = request.unknown_tags.as_slice().iter().any(|tag| tag.tag == DELIVERY_TAG);
    let (mut needs, mut response, mut is_waiting) = (Needs::none(), Response::default(), false);
    for asked in super::distinct(request.groups, |group| group.group_id.clone()) {
        let mut group = ResponseGroup { group_id: asked.group_id.clone(), ..Default::default() };
        match windows(node, ctx, &asked, &mut needs) {
            Ok(windows) => {
                let all = windows.values().flat_map(|topic| topic.values().flatten());
                let logs: Vec<LogId> = all.map(|(log, _)| *log).collect();
                let since = ctx.request.held_since.unwrap_or(ctx.now.mono);
                let (Lent { deliveries, replicas, .. }, cx) = node.lend(ctx);
                let (known, waits) =
                    deliveries.statuses(replicas, &cx, (&asked.group_id, since), &logs);
                is_waiting |= waits;
                group.topics = topics(node, ctx, asked.topics.is_some(), windows, |log, window| {
                    partition(window, known.get(&log), wants_more)
                });
            }
            Err(why) => (group.error_code, group.error_message) = (why.code.0, why.text()),
        }
        response.groups.push(group);
    }
    if is_waiting && ctx.request.stalled_ms < LEADERS_MS {
        return Err(Stop::Until { need: Need::Told { log: LogId::METADATA }, wait_ms: LEADERS_MS });
    }
    Ok(Served::after(needs, response))
}

fn windows(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    asked: &RequestGroup,
    needs: &mut Needs,
) -> Result<Windows, Refusal> {
    let id = &asked.group_id;
    groups::admit_named(node, ctx, Operation::Describe, id)?;
    let (windows, need) = node.coordinate(ctx, id, |groups, turn| {
        let nothing = Saved::default();
        select(groups.share_group(id).unwrap_or(&nothing), turn.topics, asked)
    })?;
    needs.add([need]);
    Ok(windows)
}

fn select(saved: &Saved, metadata: &Metadata, asked: &RequestGroup) -> Windows {
    let mut wanted: BTreeMap<Str, BTreeSet<i32>> = BTreeMap::new();
    for topic in asked.topics.iter().flatten() {
        wanted.entry(topic.topic_name.clone()).or_default().extend(&topic.partitions);
    }
    let added: BTreeSet<_> = saved.added_partitions(metadata).collect();
    if asked.topics.is_none() {
        for topic in saved.subscribed().into_iter().filter_map(|name| metadata.topic(name)) {
            wanted.insert((&*topic.name).into(), (0..topic.partitions.len() as i32).collect());
        }
        let started = saved.windows.iter().filter(|(_, window)| window.start_offset >= 0);
        for (topic, index) in started.map(|(key, _)| key).chain(added.iter()) {
            let Some(topic) = metadata.topic_by_id((*topic).into()) else { continue };
            wanted.entry((&*topic.name).into()).or_default().insert(*index);
        }
    }
    let window = |name: &Str, index: i32| {
        let topic = metadata.topic(name)?;
        let key = (topic.id.into(), index);
        let window = match added.contains(&key) {
            true => Window::new(0, []),
            false => stored::decode(saved.windows.get(&key)?)?,
        };
        Some((topic.partition(index)?.log, window))
    };
    let topic = |(name, indexes): (Str, BTreeSet<i32>)| {
        let partitions = indexes.into_iter().map(|index| (index, window(&name, index))).collect();
        (name, partitions)
    };
    wanted.into_iter().map(topic).collect()
}

/// A topic that the client may not describe is an error if it was named, and omitted otherwise.
fn topics(
    node: &Node,
    ctx: &TurnContext<'_>,
    were_named: bool,
    windows: Windows,
    describe: impl Fn(LogId, &Window) -> ResponsePartition,
) -> Vec<ResponseTopic> {
    let rights = if were_named { node.rights(ctx) } else { node.rights(ctx).quiet() };
    let mut topics = Vec::new();
    for (topic_name, partitions) in windows {
        let is_visible = rights.may(Operation::Describe, Kind::Topic, &topic_name);
        let error_code = if is_visible { 0 } else { ErrorCode::TOPIC_AUTHORIZATION_FAILED.0 };
        let partition = |(partition_index, known): (i32, Option<(LogId, Window)>)| {
            let described =
                known.filter(|_| is_visible).map(|(log, window)| describe(log, &window));
            let unknown = ResponsePartition { start_offset: -1, ..Default::default() };
            ResponsePartition { partition_index, error_code, ..described.unwrap_or(unknown) }
        };
        let topic = node.metadata().topic(&topic_name).filter(|_| is_visible);
        let topic_id = topic.map(|topic| topic.id.into()).unwrap_or_default();
        let partitions = partitions.into_iter().map(partition).collect();
        let topic = ResponseTopic { topic_name, topic_id, partitions, ..Default::default() };
        topics.extend((is_visible || were_named).then_some(topic));
    }
    topics
}

fn partition(window: &Window, status: Option<&Status>, wants_more: bool) -> ResponsePartition {
    let mut partition =
        ResponsePartition { start_offset: window.start() as i64, ..Default::default() };
    if let Some(status) = status {
        partition.lag = window.lag(status.log_start..status.high_watermark) as i64;
        if wants_more {
            // The leader knows none while the group has no session there.
            let stored = window.count(|entry| entry.is_waiting() && entry.count > 0);
            let counts =
                [status.acquired, status.retrying.max(stored)].map(u64::to_be_bytes).concat();
            partition.unknown_tags.insert(DELIVERY_TAG, counts.into());
        }
    }
    partition
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;

    pub fn cases() -> Vec<Case> {
        let group = super::RequestGroup {
            group_id: SHARE_GROUP.into(),
            topics: None,
            ..Default::default()
        };
        let request = super::Request { groups: vec![group], ..Default::default() };
        vec![case(0, 1, GROUP_DENIED, &request), case(1, 1, Denial::Nothing(TOPIC), &request)]
    }
}
