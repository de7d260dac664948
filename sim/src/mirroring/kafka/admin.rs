//! The scripted Kafka's topics, groups and ACLs.

use super::checks::INHERITED;
use super::{BROKERS, Kafka, Partition, Topic};
use crate::heap::MS;
use crate::mirroring::{Side, acls};
use crate::scenario::Mirroring;
use bytes::Bytes;
use sordini_btree::BTreeSet;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_cluster::DescribeClusterResponse;
use sordini_wire::message::{Message, create_acls, create_partitions, create_topics};
use sordini_wire::message::{delete_acls, describe_acls, describe_client_quotas, describe_configs};
use sordini_wire::message::{describe_user_scram_credentials as scram, find_coordinator};
use sordini_wire::message::{list_groups, metadata, offset_commit, offset_fetch};
use sordini_wire::primitive::{Str, Uuid};

const STATIC_BROKER_CONFIG: i8 = 4;
/// The bits of all operations on the cluster.
const ALL_RIGHTS: i32 = i32::MAX;

/// It has no quotas or users, and restricts nothing on the cluster.
pub(super) fn empty_response(key: ApiKey, version: i16) -> Bytes {
    match key {
        ApiKey::DESCRIBE_CLUSTER => {
            let cluster_authorized_operations = ALL_RIGHTS;
            DescribeClusterResponse { cluster_authorized_operations, ..Default::default() }
                .to_bytes(version)
        }
        ApiKey::DESCRIBE_CLIENT_QUOTAS => {
            describe_client_quotas::DescribeClientQuotasResponse::default().to_bytes(version)
        }
        ApiKey::DESCRIBE_USER_SCRAM_CREDENTIALS => {
            scram::DescribeUserScramCredentialsResponse::default().to_bytes(version)
        }
        _ => panic!("the scripted Kafka does not serve {key:?}"),
    }
}

pub(super) fn find_coordinator(
    broker: u32,
    request: find_coordinator::FindCoordinatorRequest,
) -> find_coordinator::FindCoordinatorResponse {
    let node_id = broker as i32;
    let (host, port) = (Str::of(Side::Old.host()), i32::from(Mirroring::FIRST_PORT) + node_id);
    let one = |key| find_coordinator::Coordinator {
        key,
        node_id,
        host: host.clone(),
        port,
        ..Default::default()
    };
    let coordinators = request.coordinator_keys.into_iter().map(one).collect();
    find_coordinator::FindCoordinatorResponse { coordinators, ..Default::default() }
}

impl Kafka {
    pub(super) fn metadata(
        &self,
        request: metadata::MetadataRequest,
    ) -> metadata::MetadataResponse {
        let names: Vec<Str> = match request.topics {
            Some(topics) => topics.into_iter().filter_map(|topic| topic.name).collect(),
            None => self.topics.keys().cloned().collect(),
        };
        let partition =
            |(partition_index, one): (i32, &Partition)| metadata::MetadataResponsePartition {
                partition_index,
                leader_id: one.leader(partition_index) as i32,
                leader_epoch: one.epoch,
                replica_nodes: (0..BROKERS as i32).collect(),
                ..Default::default()
            };
        let topic = |name: Str| match self.topics.get(&name) {
            Some(topic) => {
                let partitions = (0..).zip(&topic.partitions).map(partition).collect();
                metadata::MetadataResponseTopic {
                    name: Some(name),
                    topic_id: if self.traits.release() == "3.4" { Uuid::ZERO } else { topic.id },
                    partitions,
                    ..Default::default()
                }
            }
            None => metadata::MetadataResponseTopic {
                name: Some(name),
                error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0,
                ..Default::default()
            },
        };
        let broker = |node_id| metadata::MetadataResponseBroker {
            node_id,
            host: Str::of(Side::Old.host()),
            port: i32::from(Mirroring::FIRST_PORT) + node_id,
            ..Default::default()
        };
        metadata::MetadataResponse {
            brokers: self.brokers().into_iter().map(|id| broker(id as i32)).collect(),
            cluster_authorized_operations: match request.include_cluster_authorized_operations {
                true => ALL_RIGHTS,
                false => i32::MIN,
            },
            cluster_id: Some(Str::of("kafka")),
            topics: names.into_iter().map(topic).collect(),
            ..Default::default()
        }
    }

    fn resize(&mut self, name: &str, count: i32) {
        let new = || Partition {
            start: self.first_offset,
            end: self.first_offset,
            ..Partition::default()
        };
        self.topics
            .get_mut(name)
            .expect("it was created")
            .partitions
            .resize_with(count as usize, new);
    }

    pub(super) fn create_topic(
        &mut self,
        request: create_topics::CreateTopicsRequest,
    ) -> create_topics::CreateTopicsResponse {
        for asked in request.topics {
            let id = Uuid(u128::from(self.chance.bits() | 1 << 63).to_le_bytes());
            let configs =
                asked.configs.into_iter().map(|config| (config.name, config.value)).collect();
            let (partitions, fence, is_opened) = Default::default();
            let topic = Topic { id, configs, partitions, fence, is_opened };
            if self.topics.entry(asked.name.clone()).or_insert(topic).partitions.is_empty() {
                self.resize(&asked.name, asked.num_partitions);
            }
        }
        create_topics::CreateTopicsResponse {
            topics: vec![Default::default()],
            ..Default::default()
        }
    }

    pub(super) fn grow_topic(
        &mut self,
        request: create_partitions::CreatePartitionsRequest,
    ) -> create_partitions::CreatePartitionsResponse {
        self.resize(&request.topics[0].name, request.topics[0].count);
        create_partitions::CreatePartitionsResponse {
            results: vec![Default::default()],
            ..Default::default()
        }
    }

    pub(super) fn describe_configs(
        &self,
        request: describe_configs::DescribeConfigsRequest,
    ) -> describe_configs::DescribeConfigsResponse {
        use describe_configs::*;
        let config = |(name, value)| DescribeConfigsResourceResult {
            name,
            value,
            config_source: 1,
            ..Default::default()
        };
        let result = |asked: DescribeConfigsResource| {
            let topic = self.topics.get(&asked.resource_name);
            let own = topic.into_iter().flat_map(|one| &one.configs).cloned().map(config);
            let inherited = topic.filter(|_| self.traits.inherits_configs).map(|_| {
                let default = config((Str::of(INHERITED.0), Some(Str::of(INHERITED.1))));
                DescribeConfigsResourceResult { config_source: STATIC_BROKER_CONFIG, ..default }
            });
            let keys = asked.configuration_keys.unwrap_or_default();
            let all = own.chain(inherited);
            let configs = all.filter(|one| keys.is_empty() || keys.contains(&one.name)).collect();
            DescribeConfigsResult {
                resource_type: asked.resource_type,
                resource_name: asked.resource_name,
                configs,
                ..Default::default()
            }
        };
        DescribeConfigsResponse {
            results: request.resources.into_iter().map(result).collect(),
            ..Default::default()
        }
    }

    pub(super) fn list_groups(
        &self,
        broker: u32,
        _: list_groups::ListGroupsRequest,
    ) -> list_groups::ListGroupsResponse {
        let ids: BTreeSet<&Str> = self
            .offsets
            .keys()
            .map(|(group, ..)| group)
            .filter(|_| broker == self.brokers()[0])
            .collect();
        let groups = ids
            .into_iter()
            .map(|id| list_groups::ListedGroup { group_id: id.clone(), ..Default::default() });
        list_groups::ListGroupsResponse { groups: groups.collect(), ..Default::default() }
    }

    pub(super) fn commit(
        &mut self,
        request: offset_commit::OffsetCommitRequest,
    ) -> offset_commit::OffsetCommitResponse {
        let (topic, asked) = (&request.topics[0].name, &request.topics[0].partitions[0]);
        self.offsets.insert(
            (request.group_id.clone(), topic.clone(), asked.partition_index),
            asked.committed_offset,
        );
        let topics = vec![offset_commit::OffsetCommitResponseTopic {
            name: topic.clone(),
            partitions: vec![offset_commit::OffsetCommitResponsePartition {
                partition_index: asked.partition_index,
                ..Default::default()
            }],
            ..Default::default()
        }];
        offset_commit::OffsetCommitResponse { topics, ..Default::default() }
    }

    pub(super) fn committed(
        &self,
        request: offset_fetch::OffsetFetchRequest,
    ) -> offset_fetch::OffsetFetchResponse {
        use offset_fetch::*;
        let topic = |((_, name, index), offset): (&(Str, Str, i32), &i64)| {
            let partition = OffsetFetchResponsePartitions {
                partition_index: *index,
                committed_offset: *offset,
                ..Default::default()
            };
            OffsetFetchResponseTopics {
                name: name.clone(),
                partitions: vec![partition],
                ..Default::default()
            }
        };
        let group = |asked: OffsetFetchRequestGroup| {
            let topics = self
                .offsets
                .iter()
                .filter(|((group, ..), _)| *group == asked.group_id)
                .map(topic)
                .collect();
            OffsetFetchResponseGroup { group_id: asked.group_id, topics, ..Default::default() }
        };
        OffsetFetchResponse {
            groups: request.groups.into_iter().map(group).collect(),
            ..Default::default()
        }
    }

    pub(super) fn describe_acls(
        &self,
        broker: u32,
        _: describe_acls::DescribeAclsRequest,
    ) -> describe_acls::DescribeAclsResponse {
        let fenced = self.topics.iter().filter(|(_, topic)| topic.is_fenced_at(broker, self.now));
        let fences = fenced.flat_map(|(name, topic)| acls::fence(name, topic.is_opened));
        let lasting = self.topics.keys().filter_map(|name| acls::of_topic(name));
        let all = fences.chain(lasting).chain(self.acls.iter().cloned());
        describe_acls::DescribeAclsResponse {
            resources: all.map(acls::describe).collect(),
            ..Default::default()
        }
    }

    fn set_fence(&mut self, name: &str, is_fenced: bool) {
        let known_at = [0, *self.chance.pick(&[0, 10, 300])].map(|ms| self.now + ms * MS);
        if let Some(topic) = self.topics.get_mut(name).filter(|topic| topic.fence.0 != is_fenced) {
            topic.fence = (is_fenced, known_at);
            topic.is_opened &= is_fenced;
        }
    }

    pub(super) fn create_acls(
        &mut self,
        request: create_acls::CreateAclsRequest,
    ) -> create_acls::CreateAclsResponse {
        for acl in &request.creations {
            let parsed = sordini_core::api::create_acls::acl(acl).ok();
            let fence = acls::fence(&acl.resource_name, self.traits.allows_everyone);
            assert!(parsed.is_some_and(|acl| fence.contains(&acl)), "only a fence is needed");
            if acl.permission_type == acls::DENY {
                self.set_fence(&acl.resource_name, true);
            } else if let Some(topic) = self.topics.get_mut(&*acl.resource_name) {
                topic.is_opened = true;
            }
        }
        create_acls::CreateAclsResponse {
            results: vec![Default::default(); request.creations.len()],
            ..Default::default()
        }
    }

    pub(super) fn delete_acls(
        &mut self,
        request: delete_acls::DeleteAclsRequest,
    ) -> delete_acls::DeleteAclsResponse {
        for filter in &request.filters {
            self.set_fence(
                filter.resource_name_filter.as_deref().expect("a filter names its topic"),
                false,
            );
        }
        delete_acls::DeleteAclsResponse::default()
    }
}
