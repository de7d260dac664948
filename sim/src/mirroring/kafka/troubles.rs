//! What the scripted Kafka withholds from a mirror: for missing ACLs, or an offline coordinator.

use super::Kafka;
use crate::mirroring::calls::Request;
use crate::mirroring::history::Place;
use bytes::Bytes;
use sordini_core::metadata::OFFSETS_TOPIC;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::describe_configs::DescribeConfigsResponse;
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::list_groups::ListGroupsResponse;
use sordini_wire::message::metadata::{
    MetadataRequest, MetadataResponse, MetadataResponsePartition, MetadataResponseTopic,
};
use sordini_wire::message::offset_fetch::{OffsetFetchRequest, OffsetFetchResponse};
use sordini_wire::primitive::{Reader, Str, Uuid};

/// These topics match the mirror's pattern, and sort before all others.
const REFUSED_PREFIX: &str = "m-a.";

/// See the module.
#[derive(Clone, Debug, Default)]
pub(in crate::mirroring) struct Troubles {
    /// How many further topics the principal sees, without DescribeConfigs on them.
    pub refused_topics: u64,
    /// It lacks Read on this topic, and Describe on this group.
    pub denied_topic: Option<&'static str>,
    pub denied_group: Option<&'static str>,
    /// The only group in a partition of `__consumer_offsets` that has no leader.
    pub offline_group: Option<&'static str>,
}

fn decode<M: Message>(bytes: &Bytes, version: i16) -> M {
    M::decode(&mut Reader::new(bytes.clone()), version).expect("it was encoded so")
}

fn edit<M: Message>(bytes: &Bytes, version: i16, change: impl FnOnce(&mut M)) -> Bytes {
    let mut message: M = decode(bytes, version);
    change(&mut message);
    message.to_bytes(version)
}

impl Troubles {
    /// The response as the mirror gets it.
    pub fn apply(&self, kafka: &Kafka, request: &Request, response: Bytes) -> Bytes {
        let (version, denied) = (request.version, ErrorCode::TOPIC_AUTHORIZATION_FAILED.0);
        match (ApiKey(request.key), self.denied_topic) {
            (ApiKey::METADATA, _) => {
                edit(&response, version, |r| self.metadata(&decode(&request.body, version), r))
            }
            (ApiKey::OFFSET_FETCH, _) => {
                edit(&response, version, |r| self.offsets(&decode(&request.body, version), r))
            }
            (ApiKey::LIST_GROUPS, _) => edit(&response, version, |r: &mut ListGroupsResponse| {
                r.groups.retain(|group| Some(&*group.group_id) != self.offline_group);
            }),
            (ApiKey::DESCRIBE_CONFIGS, _) => {
                edit(&response, version, |r: &mut DescribeConfigsResponse| {
                    let refused = r
                        .results
                        .iter_mut()
                        .filter(|one| one.resource_name.starts_with(REFUSED_PREFIX));
                    refused.for_each(|one| one.error_code = denied);
                })
            }
            (ApiKey::FETCH, Some(name)) => edit(&response, version, |r: &mut FetchResponse| {
                let id = kafka.topics[name].id;
                let topics =
                    r.responses.iter_mut().filter(|t| &*t.topic == name || t.topic_id == id);
                for one in topics.flat_map(|topic| &mut topic.partitions) {
                    (one.error_code, one.high_watermark, one.records) = (denied, -1, None);
                }
            }),
            _ => response,
        }
    }

    fn metadata(&self, request: &MetadataRequest, response: &mut MetadataResponse) {
        let leader = response.brokers[0].node_id;
        let partition = |partition_index, leader_id| MetadataResponsePartition {
            partition_index,
            leader_id,
            ..Default::default()
        };
        for topic in response.topics.iter_mut().filter(|t| t.name.as_deref() == Some(OFFSETS_TOPIC))
        {
            let second = if self.offline_group.is_some() { -1 } else { leader };
            (topic.error_code, topic.is_internal) = (0, true);
            topic.partitions = vec![partition(0, leader), partition(1, second)];
        }
        if request.topics.is_none() {
            response.topics.extend((0..self.refused_topics).map(|number| MetadataResponseTopic {
                name: Some(format!("{REFUSED_PREFIX}{number}").into()),
                topic_id: Uuid((u128::MAX - u128::from(number)).to_be_bytes()),
                partitions: vec![partition(0, leader)],
                ..Default::default()
            }));
        }
    }

    fn offsets(&self, request: &OffsetFetchRequest, response: &mut OffsetFetchResponse) {
        let denied = ErrorCode::GROUP_AUTHORIZATION_FAILED.0;
        if Some(&*request.group_id) == self.denied_group {
            (response.error_code, response.topics) = (denied, Vec::new());
        }
        for group in response.groups.iter_mut().filter(|g| Some(&*g.group_id) == self.denied_group)
        {
            (group.error_code, group.topics) = (denied, Vec::new());
        }
    }
}

impl Kafka {
    /// Commits an offset, or deletes it for -1.
    pub fn set_offset(&mut self, group: &'static str, (topic, index): Place, offset: i64) {
        let key = (Str::of(group), Str::of(topic), index);
        match offset {
            -1 => self.offsets.remove(&key),
            _ => self.offsets.insert(key, offset),
        };
    }
}
