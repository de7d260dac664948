//! What the scripted Kafka does differently as an old release or a hosted service.
//!
//! Mirrors and commands meet its old versions, and only mirrors its old messages.

use super::{Kafka, admin};
use bytes::Bytes;
use sordini_wire::api::ApiKey;
use sordini_wire::batch::{Batch, BatchBuilder, legacy};
use sordini_wire::codec::Codec;
use sordini_wire::message::api_versions::{ApiVersion, ApiVersionsResponse};
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::offset_fetch::*;

/// So many offsets of each log are in the old format.
const OLD_OFFSETS: i64 = 40;

/// The highest version of each API in Kafka 3.4 and later (as far as mirrors go), Kafka 2.8,
/// Kafka 2.4, Redpanda and Event Hubs; -1 if it is absent.
const NEWEST: [(ApiKey, [i16; 5]); 17] = [
    (ApiKey::PRODUCE, [9, 9, 8, 7, 5]),
    (ApiKey::INIT_PRODUCER_ID, [4, 4, 2, 3, 1]),
    (ApiKey::OFFSET_COMMIT, [8, 8, 7, 7, 3]),
    (ApiKey::DESCRIBE_CLUSTER, [0, 0, -1, -1, -1]),
    (ApiKey::FETCH, [13, 12, 11, 11, 6]),
    (ApiKey::LIST_OFFSETS, [7, 6, 5, 4, 2]),
    (ApiKey::METADATA, [12, 11, 9, 8, 5]),
    (ApiKey::OFFSET_FETCH, [8, 7, 6, 7, 3]),
    (ApiKey::FIND_COORDINATOR, [4, 3, 3, 3, 1]),
    (ApiKey::LIST_GROUPS, [4, 4, 3, 3, 1]),
    (ApiKey::API_VERSIONS, [3, 3, 3, 3, 1]),
    (ApiKey::DESCRIBE_ACLS, [3, 2, 1, 2, -1]),
    (ApiKey::CREATE_ACLS, [3, 2, 1, 2, -1]),
    (ApiKey::DELETE_ACLS, [3, 2, 1, 2, -1]),
    (ApiKey::DESCRIBE_CONFIGS, [4, 4, 2, 4, 2]),
    (ApiKey::DESCRIBE_CLIENT_QUOTAS, [1, 1, -1, -1, -1]),
    (ApiKey::DESCRIBE_USER_SCRAM_CREDENTIALS, [0, 0, -1, -1, -1]),
];

impl Kafka {
    /// The highest version of an API that it serves to a mirror, or -1.
    pub fn newest(&self, key: ApiKey) -> i16 {
        let column = match self.traits.release() {
            "2.8" => 1,
            "2.4" => 2,
            "redpanda" => 3,
            "event_hubs" => 4,
            _ => 0,
        };
        NEWEST.iter().find(|(known, _)| *known == key).map_or(-1, |(_, all)| all[column])
    }

    pub(super) fn api_versions(&self) -> ApiVersionsResponse {
        let all = NEWEST.iter().map(|(key, _)| ApiVersion {
            api_key: key.0,
            max_version: self.newest(*key),
            ..Default::default()
        });
        let api_keys = all.filter(|api| api.max_version >= 0).collect();
        ApiVersionsResponse { api_keys, ..Default::default() }
    }

    /// A response that is right in every version.
    pub(super) fn coordinator(
        &self,
        mut request: FindCoordinatorRequest,
    ) -> FindCoordinatorResponse {
        request.coordinator_keys.push(request.key.clone());
        let mut response = admin::find_coordinator(self.brokers()[0], request);
        let single = response.coordinators.pop().expect("it was asked for");
        (response.node_id, response.host, response.port) =
            (single.node_id, single.host, single.port);
        response
    }

    /// OffsetFetch before version 8.
    pub(super) fn committed_of_one(&self, request: OffsetFetchRequest) -> OffsetFetchResponse {
        let group = OffsetFetchRequestGroup { group_id: request.group_id, ..Default::default() };
        let request = OffsetFetchRequest { groups: vec![group], ..Default::default() };
        let OffsetFetchResponseGroup { topics, error_code, .. } =
            self.committed(request).groups.remove(0);
        let partition = |one: OffsetFetchResponsePartitions| OffsetFetchResponsePartition {
            partition_index: one.partition_index,
            committed_offset: one.committed_offset,
            ..Default::default()
        };
        let topics = topics.into_iter().map(|one| OffsetFetchResponseTopic {
            name: one.name,
            partitions: one.partitions.into_iter().map(partition).collect(),
            ..Default::default()
        });
        OffsetFetchResponse { topics: topics.collect(), error_code, ..Default::default() }
    }

    /// Below this offset, batches outside transactions are stored in the old format.
    pub(super) fn old_end(&self) -> i64 {
        if self.traits.has_old_messages { self.first_offset + OLD_OFFSETS } else { 0 }
    }
}

/// What the old format keeps of a batch: neither its producer nor headers.
pub(super) fn downgraded(batch: &Batch) -> Batch {
    let mut builder = BatchBuilder::new(batch.attributes().codec().expect("a codec"));
    for record in batch.records(1 << 20).expect("a batch opens").flatten() {
        builder.push(record.timestamp, record.key.as_deref(), record.value.as_deref(), &[]);
    }
    builder.build_batch()
}

/// A batch as it is on the disk: as messages of magic 1 if it was [`downgraded`]. It starts with
/// the message or wrapper that reaches `from`.
pub(super) fn on_disk(batch: &Batch, from: i64) -> Bytes {
    if batch.producer_id() >= 0 || batch.records_count() == 0 {
        return batch.bytes().clone();
    }
    let codec = batch.attributes().codec().expect("a codec");
    let (base, first) = if codec == Codec::None { (0, from) } else { (batch.base_offset(), 0) };
    let (mut messages, mut last) = (Vec::new(), 0);
    for one in
        batch.records(1 << 20).expect("a batch opens").flatten().filter(|one| one.offset >= first)
    {
        let (key, value) = (one.key.as_deref(), one.value.as_deref());
        messages.extend(legacy::encode(one.offset - base, 0, Some(one.timestamp), key, value));
        last = one.offset;
    }
    if codec == Codec::None {
        return messages.into();
    } else if last < from {
        return Bytes::new();
    }
    let mut value = Vec::new();
    codec.compress(&messages, None, &mut value);
    legacy::encode(last, codec.id(), Some(batch.max_timestamp()), None, Some(&value)).into()
}
