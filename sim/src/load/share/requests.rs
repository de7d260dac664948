//! The requests and responses that members, administrators and the auditor have in common.

use crate::failure::Failure;
use crate::ledger::shares::{PartitionKey, Progress, Settings, ShareGroup, Verdict};
use crate::load::transactional::create_topic;
use crate::load::wire;
use sordini_btree::BTreeMap;
use sordini_wire::batch::{Record, split};
use sordini_wire::message::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
    AlterShareGroupOffsetsRequestTopic,
};
use sordini_wire::message::create_topics::{CreatableTopicConfig, CreateTopicsRequest};
use sordini_wire::message::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponse,
};
use sordini_wire::message::incremental_alter_configs::IncrementalAlterConfigsRequest;
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic};
use sordini_wire::message::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, PartitionData,
};
use sordini_wire::message::share_group_heartbeat::ShareGroupHeartbeatRequest;
use sordini_wire::primitive::{Str, Uuid};

/// Verdicts by offset, ascending, for each partition that a request names.
pub type Acks = BTreeMap<PartitionKey, Vec<(i64, Verdict)>>;

/// The topic name, start offset and lag of each partition.
pub type Offsets = BTreeMap<PartitionKey, (String, i64, i64)>;

/// Sets a group's configuration.
pub fn configure(group: &str, settings: &Settings) -> IncrementalAlterConfigsRequest {
    let isolation = if settings.read_committed { "read_committed" } else { "read_uncommitted" };
    let mut configs = vec![
        ("share.auto.offset.reset", settings.reset.clone()),
        ("share.isolation.level", isolation.into()),
        ("share.record.lock.duration.ms", settings.lock_ms.to_string()),
        ("share.delivery.count.limit", settings.attempts.to_string()),
        ("share.partition.max.record.locks", settings.locks.to_string()),
    ];
    if settings.pause_ms > 0 {
        configs.push(("share.redelivery.backoff.ms", settings.pause_ms.to_string()));
        configs.push(("share.redelivery.backoff.max.ms", settings.pause_ms_max().to_string()));
    }
    if let Some(queue) = &settings.queue {
        configs.push(("errors.deadletterqueue.topic.name", queue.clone()));
        configs.push(("errors.deadletterqueue.copy.record.enable", settings.copies.to_string()));
    }
    wire::set_configs((wire::GROUP_RESOURCE, group), &configs)
}

/// Creates a dead letter queue that keeps everything, with the time at which each letter was made.
pub fn create_queue(name: &str, settings: &Settings) -> CreateTopicsRequest {
    let mut request = create_topic(name, 1);
    let own = [
        ("errors.deadletterqueue.group.enable", Some("true".to_owned())),
        ("message.timestamp.type", Some("CreateTime".to_owned())),
        ("min.insync.replicas", settings.queue_insync.map(|replicas| replicas.to_string())),
        ("compression.type", settings.queue_codec.clone()),
    ];
    let configs = &mut request.topics[0].configs;
    for (name, value) in own.into_iter().filter(|(_, value)| value.is_some()) {
        configs.retain(|config| &*config.name != name);
        let (name, value) = (Str::of(name), value.map(Str::from));
        configs.push(CreatableTopicConfig { name, value, ..Default::default() });
    }
    request
}

/// A heartbeat, with or without the subscription.
pub fn heartbeat(
    group: &str,
    member: &str,
    member_epoch: i32,
    topics: Option<&[String]>,
) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        member_epoch,
        subscribed_topic_names: topics.map(|all| all.iter().map(|t| t.as_str().into()).collect()),
        ..Default::default()
    }
}

/// Asks for the IDs and leaders of topics.
pub fn locate(topics: &[String]) -> MetadataRequest {
    let topic = |name: &String| MetadataRequestTopic {
        name: Some(name.as_str().into()),
        ..Default::default()
    };
    let topics = Some(topics.iter().map(topic).collect());
    MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() }
}

/// The partitions of a ShareFetch or ShareAcknowledge. Adjacent offsets share a batch.
pub fn topics(acks: &Acks) -> Vec<FetchTopic> {
    let batch = |run: &[(i64, Verdict)]| {
        let is_uniform = run.iter().all(|(_, verdict)| *verdict == run[0].1);
        let typed = if is_uniform { &run[..1] } else { run };
        AcknowledgementBatch {
            first_offset: run[0].0,
            last_offset: run[run.len() - 1].0,
            acknowledge_types: typed.iter().map(|(_, verdict)| *verdict as i8).collect(),
            ..Default::default()
        }
    };
    let mut topics: Vec<FetchTopic> = Vec::new();
    for (&(id, partition_index), acks) in acks {
        if topics.last().is_none_or(|topic| topic.topic_id.0 != id) {
            topics.push(FetchTopic { topic_id: Uuid(id), ..Default::default() });
        }
        let acknowledgement_batches = acks.chunk_by(|a, b| a.0 + 1 == b.0).map(batch).collect();
        let partition =
            FetchPartition { partition_index, acknowledgement_batches, ..Default::default() };
        topics.last_mut().expect("just added").partitions.push(partition);
    }
    topics
}

/// The acquired records of a response, with their delivery counts. Gaps and markers take no locks.
pub fn acquired(data: &PartitionData) -> Result<Vec<(Record, i16)>, Failure> {
    let corrupt = |e: &dyn ToString| Failure::new("served_bytes", e.to_string());
    let mut records = BTreeMap::new();
    let bytes = data.records.contiguous().filter(|bytes| !bytes.is_empty());
    for batch in bytes.map(split).transpose().map_err(|e| corrupt(&e))?.unwrap_or_default() {
        batch.check_crc().map_err(|e| corrupt(&e))?;
        for record in batch.records(1 << 20).map_err(|e| corrupt(&e))? {
            let record = record.map_err(|e| corrupt(&e))?;
            records.extend((!batch.attributes().control()).then_some((record.offset, record)));
        }
    }
    let ranges = data.acquired_records.iter();
    let locks =
        ranges.flat_map(|r| (r.first_offset..=r.last_offset).map(|at| (at, r.delivery_count)));
    let with_record = |(offset, count)| match records.remove(&offset) {
        Some(record) => Ok((record, count)),
        None => {
            let what = format!("offset {offset} was acquired twice, or without a record");
            Err(Failure::new("shares", what))
        }
    };
    locks.map(with_record).collect()
}

/// Asks for all start offsets of a group.
pub fn describe_offsets(group: &str) -> DescribeShareGroupOffsetsRequest {
    let (group_id, topics) = (group.into(), None);
    let group = DescribeShareGroupOffsetsRequestGroup { group_id, topics, ..Default::default() };
    DescribeShareGroupOffsetsRequest { groups: vec![group], ..Default::default() }
}

/// The offsets in a response, or its first error code.
pub fn offsets(response: DescribeShareGroupOffsetsResponse) -> Result<Offsets, i16> {
    let mut found = Offsets::new();
    for group in response.groups {
        let partitions = group.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
        let codes = partitions.clone().map(|(_, partition)| partition.error_code);
        if let Some(code) = codes.chain([group.error_code]).find(|code| *code != 0) {
            return Err(code);
        }
        found.extend(partitions.map(|(t, p)| {
            ((t.topic_id.0, p.partition_index), (t.topic_name.to_string(), p.start_offset, p.lag))
        }));
    }
    Ok(found)
}

/// Records the offsets that were described. Those of the scenario's topic cannot just disappear.
pub fn record(group: &mut ShareGroup, found: &Offsets, seen: Progress) {
    for (key, (topic, start, _)) in found {
        group.window(*key, topic).progress.push(Progress { start: *start, ..seen });
    }
    for (key, window) in &mut group.windows {
        if !found.contains_key(key) && window.topic == group.settings.topics[0] {
            window.progress.push(Progress { start: -1, ..seen });
        }
    }
}

/// Sets the start offsets of a topic's first partitions.
pub fn alter_offsets(group: &str, topic: &str, starts: &[i64]) -> AlterShareGroupOffsetsRequest {
    let partition =
        |(partition_index, start): (i32, &i64)| AlterShareGroupOffsetsRequestPartition {
            partition_index,
            start_offset: *start,
            ..Default::default()
        };
    let topic = AlterShareGroupOffsetsRequestTopic {
        topic_name: topic.into(),
        partitions: (0..).zip(starts).map(partition).collect(),
        ..Default::default()
    };
    let (group_id, topics) = (group.into(), vec![topic]);
    AlterShareGroupOffsetsRequest { group_id, topics, ..Default::default() }
}
