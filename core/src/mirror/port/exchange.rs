//! One request to a source, in a version that its broker serves.
//!
//! Callers build requests and read responses in the newest shape. That version is always tried
//! first: the adapter refuses it without a round trip, so no versions are cached that a rolling
//! upgrade could outdate. A request for several groups becomes one for each on an older broker.

use crate::base::source_versions::usable;
use crate::seam::source::{SourceCall, SourceResult};
use bytes::Bytes;
use sordini_mutant::mutant;
use sordini_wire::api::ApiKey;
use sordini_wire::message::Message;
use sordini_wire::message::find_coordinator::*;
use sordini_wire::message::offset_fetch::*;
use sordini_wire::primitive::{Reader, Str};
use std::collections::VecDeque;
use std::ops::RangeInclusive;

/// Part of the error for an API without a common version.
pub(super) const UNSUPPORTED: &str = "the source has no usable version of";
/// The last version of Fetch with topic names.
const FETCH_BY_NAME: i16 = 12;
/// The first versions for several groups (KIP-699, KIP-709).
const SEVERAL_KEYS: i16 = 4;
const SEVERAL_GROUPS: i16 = 8;

/// A request, from which all its versions can be made.
#[derive(Clone, Debug)]
pub(super) struct Encoded {
    pub key: i16,
    pub versions: RangeInclusive<i16>,
    /// In the last of them.
    pub body: Bytes,
    convert: fn(&Encoded, i16) -> Bytes,
}

impl Encoded {
    pub fn of<M: Message>(request: &M) -> Encoded {
        let (key, oldest) = (ApiKey(M::API_KEY), *M::VERSIONS.start());
        let (min, max) = usable(key).map_or((oldest, oldest), RangeInclusive::into_inner);
        let max = if key == ApiKey::FETCH { FETCH_BY_NAME } else { max };
        Encoded {
            key: key.0,
            versions: min..=max,
            body: request.to_bytes(max),
            convert: |encoded, version| encoded.decode::<M>().to_bytes(version),
        }
    }

    fn decode<M: Message>(&self) -> M {
        let decoded = M::decode(&mut Reader::trusted(self.body.clone()), *self.versions.end());
        decoded.expect("this node has encoded it")
    }
}

/// The responses for single groups so far.
#[derive(Clone, Debug)]
enum Merged {
    Coordinators(FindCoordinatorResponse),
    Offsets(OffsetFetchResponse),
}

/// A request until its result.
#[derive(Clone, Debug)]
pub(super) struct Exchange {
    /// The latest call. Its version is also that of the result.
    pub call: SourceCall,
    request: Encoded,
    /// The remaining groups of a split request, with their bodies. The first is in flight.
    parts: VecDeque<(Str, Bytes)>,
    merged: Option<Merged>,
    has_reconnected: bool,
}

impl Exchange {
    pub fn new(call: SourceCall, request: Encoded) -> Exchange {
        Exchange { call, request, parts: VecDeque::new(), merged: None, has_reconnected: false }
    }

    /// Takes the result of `call`, and returns the request's. None if `call` is to be sent again.
    pub fn advance(&mut self, result: SourceResult) -> Option<SourceResult> {
        match result {
            SourceResult::Unsupported { min, max } => self.fall_back(min, max),
            SourceResult::Response { body, is_first } if self.merged.is_some() => {
                self.has_reconnected |= is_first;
                match self.merge(body) {
                    Ok(()) => self.next_part(),
                    Err(why) => Some(SourceResult::Failed(why)),
                }
            }
            SourceResult::Rejected(why) => Some(SourceResult::Failed(why)),
            other => Some(other),
        }
    }

    fn fall_back(&mut self, min: i16, max: i16) -> Option<SourceResult> {
        let (key, oldest) = (ApiKey(self.call.key), *self.request.versions.start());
        // The version only ever falls, so the exchange ends.
        let version = max.min(self.call.version - 1);
        if version < min.max(oldest) || mutant!(Y12, false, true) {
            let name = key.api().map_or("this API", |api| api.name);
            let detail = match max < min {
                true => "it does not serve that API".into(),
                false if max < oldest => format!(
                    "it serves up to {max}, and a mirror needs {oldest}. Use Kafka 2.4 or later"
                ),
                false => format!("it serves {min} to {max}. Upgrade Sordini"),
            };
            return Some(SourceResult::Failed(format!("{UNSUPPORTED} {name}: {detail}")));
        }
        self.call.version = version;
        if key == ApiKey::FIND_COORDINATOR && version < SEVERAL_KEYS {
            self.parts = split_keys(self.request.decode(), version);
            self.merged = Some(Merged::Coordinators(Default::default()));
        } else if key == ApiKey::OFFSET_FETCH && version < SEVERAL_GROUPS {
            self.parts = split_groups(self.request.decode(), version);
            self.merged = Some(Merged::Offsets(Default::default()));
        } else {
            self.call.body = (self.request.convert)(&self.request, version);
            return None;
        }
        self.next_part()
    }

    fn next_part(&mut self) -> Option<SourceResult> {
        if let Some((_, body)) = self.parts.front() {
            self.call.body = body.clone();
            return None;
        }
        self.call.version = *self.request.versions.end();
        let body = match self.merged.take().expect("the request was split") {
            Merged::Coordinators(all) => all.to_bytes(self.call.version),
            Merged::Offsets(all) => all.to_bytes(self.call.version),
        };
        Some(SourceResult::Response { body, is_first: self.has_reconnected })
    }

    fn merge(&mut self, body: Bytes) -> Result<(), String> {
        let (group, _) = self.parts.pop_front().expect("one was in flight");
        // All responses together have the limit of one.
        let SourceCall { response_bytes_max, version, .. } = &mut self.call;
        *response_bytes_max = response_bytes_max.saturating_sub(body.len() as u64);
        match self.merged.as_mut().expect("the request was split") {
            Merged::Coordinators(all) => {
                all.coordinators.push(of_key(group, read(body, *version)?))
            }
            Merged::Offsets(all) => all.groups.push(of_group(group, read(body, *version)?)),
        }
        Ok(())
    }
}

/// Decodes a response.
pub(super) fn read<R: Message>(body: Bytes, version: i16) -> Result<R, String> {
    R::decode(&mut Reader::new(body), version).map_err(|why| why.to_string())
}

fn split_keys(all: FindCoordinatorRequest, version: i16) -> VecDeque<(Str, Bytes)> {
    let key_type = all.key_type;
    let one = |key: Str| {
        let request = FindCoordinatorRequest { key: key.clone(), key_type, ..Default::default() };
        (key, request.to_bytes(version))
    };
    all.coordinator_keys.into_iter().map(one).collect()
}

fn of_key(key: Str, one: FindCoordinatorResponse) -> Coordinator {
    let FindCoordinatorResponse { node_id, host, port, error_code, error_message, .. } = one;
    Coordinator { key, node_id, host, port, error_code, error_message, ..Default::default() }
}

fn split_groups(all: OffsetFetchRequest, version: i16) -> VecDeque<(Str, Bytes)> {
    let require_stable = all.require_stable;
    let topic = |topic: OffsetFetchRequestTopics| OffsetFetchRequestTopic {
        name: topic.name,
        partition_indexes: topic.partition_indexes,
        ..Default::default()
    };
    let one = |group: OffsetFetchRequestGroup| {
        let request = OffsetFetchRequest {
            group_id: group.group_id.clone(),
            topics: group.topics.map(|topics| topics.into_iter().map(topic).collect()),
            require_stable,
            ..Default::default()
        };
        (group.group_id, request.to_bytes(version))
    };
    all.groups.into_iter().map(one).collect()
}

fn of_group(group_id: Str, one: OffsetFetchResponse) -> OffsetFetchResponseGroup {
    let partition = |old: OffsetFetchResponsePartition| OffsetFetchResponsePartitions {
        partition_index: old.partition_index,
        committed_offset: old.committed_offset,
        committed_leader_epoch: old.committed_leader_epoch,
        metadata: old.metadata,
        error_code: old.error_code,
        ..Default::default()
    };
    let topic = |old: OffsetFetchResponseTopic| OffsetFetchResponseTopics {
        name: old.name,
        partitions: old.partitions.into_iter().map(partition).collect(),
        ..Default::default()
    };
    let topics = mutant!(Y17, one.topics.into_iter().map(topic).collect(), Vec::new());
    OffsetFetchResponseGroup { group_id, topics, error_code: one.error_code, ..Default::default() }
}
