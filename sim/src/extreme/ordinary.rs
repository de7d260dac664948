//! What an ordinary client would put into a field, by the names in the wire tables.
//!
//! A field that is not named here gets zero or an empty value, so a new API needs no entry.

use super::actor::Actor;
use crate::chance::Chance;
use bytes::Bytes;
use sordini_core::config::table::{BROKER, Row, TOPIC};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::record::group::subscription::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition,
};
use sordini_wire::record::write_versioned;

const TOPIC_RESOURCE: i64 = 2;
const BROKER_RESOURCE: i64 = 4;
const METRICS_RESOURCE: i64 = 16;
const GROUP_RESOURCE: i64 = 32;

/// Where a field is.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    /// Name of the API.
    pub api: &'static str,
    /// Name of the array field that the field's struct is in, or empty.
    pub parent: &'static str,
    pub field: &'static str,
}

/// The values of one request.
pub struct Ordinary<'a> {
    pub actor: &'a Actor,
    pub nodes: u64,
    pub wall_ms: i64,
    /// Whether a request may name a group of another type, or leave its group.
    pub mixes: bool,
    /// The resource type and the configuration key that the following fields belong to.
    resource: i64,
    key: Option<&'static Row>,
}

impl<'a> Ordinary<'a> {
    pub fn new(actor: &'a Actor, nodes: usize, wall_ms: i64) -> Ordinary<'a> {
        let (nodes, resource) = (nodes as u64, TOPIC_RESOURCE);
        Ordinary { actor, nodes, wall_ms, mixes: false, resource, key: None }
    }

    /// `None` is null.
    pub fn string(&mut self, at: Place, chance: &mut Chance) -> Option<String> {
        let actor = self.actor;
        let own = |text: &String| Some(text.clone());
        let choices: &[&str] = match (at.parent, at.field) {
            (_, "group_id" | "group_ids" | "groups" | "groups_names") => {
                // Sometimes the group is of another type.
                let other = *chance.pick(&["", "Share", "Streams"]);
                return Some(actor.group_for(if self.mixes && chance.odds(1, 6) {
                    other
                } else {
                    at.api
                }));
            }
            (_, "member_id") if at.api.starts_with("Share") || at.api.starts_with("Streams") => {
                return Some(actor.transactional_id.trim_start_matches('x').to_owned());
            }
            ("", "name") => &["mirror"],
            (_, "source") => &["localhost:1"],
            (_, "patterns") => &["t.*", "t0", "(a*)*b"],
            (_, "by") => &["other"],
            (_, "topics") if matches!(at.api, "FenceTopics" | "UnfenceTopics") => {
                return own(&actor.topic);
            }
            (_, "subtopology_id") => &["0"],
            (_, "process_id" | "host") if at.api.starts_with("Streams") => &["p0", "p1"],
            ("state_changelog_topics", "name") => &["changelog"],
            ("repartition_source_topics", "name") | (_, "repartition_sink_topics") => &["shuffled"],
            ("topic_configs", "key") => &["cleanup.policy"],
            ("topic_configs", "value") => &["compact"],
            (_, "source_topics") => &["t0"],
            (_, "key" | "coordinator_keys") if at.api == "FindCoordinator" => {
                return own(&actor.group);
            }
            ("assignments", "member_id") if !actor.members.is_empty() => {
                return own(chance.pick(&actor.members));
            }
            (_, "member_id") if at.api == "ConsumerGroupHeartbeat" && actor.member.is_empty() => {
                return Some(format!("m{}", chance.below(1000)));
            }
            (_, "member_id") if at.api == "OffsetFetch" => return None,
            (_, "member_id") => return own(&actor.member),
            (_, "group_instance_id" | "instance_id") => return actor.instance.clone(),
            (_, "transactional_id_pattern" | "subscribed_topic_regex") if chance.odds(1, 4) => {
                &[".*", "t[0-9]+", "(a*)*b", "(", "[\\w]{1,200}"]
            }
            (_, "transactional_id_pattern" | "subscribed_topic_regex") => return None,
            (_, field) if field.contains("transactional_id") => {
                return own(&actor.transactional_id);
            }
            (_, "protocol_type") => &["consumer"],
            ("protocols", "name") | (_, "protocol_name") => &["range"],
            (_, "server_assignor") => &["uniform", "range"],
            ("configs", "name") | (_, "configuration_keys") if self.resource == GROUP_RESOURCE => {
                self.key = None;
                &[
                    "consumer.session.timeout.ms",
                    "consumer.heartbeat.interval.ms",
                    "errors.deadletterqueue.topic.name",
                    "share.auto.offset.reset",
                    "share.record.lock.duration.ms",
                    "streams.num.standby.replicas",
                ]
            }
            ("configs", "name") | (_, "configuration_keys")
                if self.resource == METRICS_RESOURCE =>
            {
                self.key = None;
                &["interval.ms", "match", "metrics"]
            }
            ("configs", "name") | (_, "configuration_keys") => {
                let rows = if self.resource == BROKER_RESOURCE { BROKER } else { TOPIC };
                return Some(self.key.insert(chance.pick(rows)).name.to_owned());
            }
            ("configs", "value") => match self.key.filter(|_| chance.odds(2, 3)) {
                Some(row) => &[row.nasty, row.default.unwrap_or(row.nasty)],
                None => &["0", "1", "-1", "50000", "2147483647", "9223372036854775807", "1e308"],
            },
            (_, "resource_name" | "resource_name_filter") => match self.resource {
                TOPIC_RESOURCE => return own(&actor.topic),
                BROKER_RESOURCE => &["", "0"],
                METRICS_RESOURCE => &["spare"],
                _ => return Some(actor.group_for(chance.pick::<&str>(&["", "Share", "Streams"]))),
            },
            (_, "principal" | "principal_filter") => &["User:ANONYMOUS", "User:alice", "User:*"],
            (_, "principal_type" | "owner_principal_type") => &["User"],
            (_, "principal_name" | "owner_principal_name") => &["alice", "bob"],
            (_, "host" | "host_filter") => &["*"],
            (_, "entity_type") => &["user", "client-id", "ip"],
            (_, "entity_name" | "r#match") => &["alice", "idle", "10.0.0.1"],
            ("ops", "key") => &["producer_byte_rate", "consumer_byte_rate", "request_percentage"],
            ("users" | "deletions" | "upsertions", "name") => &["alice", "bob"],
            (_, "mechanism") => &["PLAIN", "SCRAM-SHA-256"],
            (_, "client_software_name" | "client_software_version") => &["sim"],
            (_, "states_filter" | "state_filters") => &["Stable", "Empty", "Ongoing"],
            (_, "feature") => &["sordini.version", "transaction.version"],
            (_, "path") => &["/tmp/kafka-logs"],
            (_, "types_filter") => &["classic", "consumer", "share", "streams"],
            (_, "topic_name") if at.api == "DescribeQuorum" => &["__cluster_metadata"],
            // Deleting the topic that groups read should be the exception.
            (_, "name" | "topic_names")
                if matches!(at.api, "CreateTopics" | "DeleteTopics") && chance.odds(5, 6) =>
            {
                &["spare0", "spare1"]
            }
            (_, "name" | "topic" | "topic_name" | "topic_names" | "subscribed_topic_names") => {
                return own(&actor.topic);
            }
            _ => return None,
        };
        Some((*chance.pick(choices)).to_owned())
    }

    pub fn number(&mut self, at: Place, chance: &mut Chance) -> i64 {
        let actor = self.actor;
        let (producer_id, epoch) = actor.producer.unwrap_or((-1, -1));
        match at.field {
            "generation_id_or_member_epoch" if actor.member.is_empty() => -1,
            "member_epoch" if at.api == "OffsetFetch" => -1,
            "member_epoch" if self.mixes && chance.odds(1, 10) => *chance.pick(&[0, -1, -2]),
            "member_epoch" if at.api == "ShareGroupHeartbeat" => actor.share_epoch.into(),
            "member_epoch" if at.api == "StreamsGroupHeartbeat" => actor.streams_epoch.into(),
            "share_session_epoch" => actor.share_session.into(),
            "first_offset" => actor.acquired.map_or(0, |(first, _)| first),
            "last_offset" => actor.acquired.map_or(0, |(_, last)| last),
            "acknowledge_types" => 1 + chance.below(3) as i64,
            "share_acquire_mode" => chance.below(2) as i64,
            "max_records" | "batch_size" => *chance.pick(&[1, 500]),
            "max_wait_ms" if at.api == "ShareFetch" => 5,
            "subscription_id" => actor.subscription,
            "max_lifetime_ms" | "renew_period_ms" | "expiry_time_period_ms" => 60_000,
            "partitions" if at.parent.ends_with("_topics") && at.api.starts_with("Streams") => 0,
            "generation_id" | "generation_id_or_member_epoch" | "member_epoch" => {
                actor.generation.into()
            }
            field if field.contains("producer_id") => producer_id,
            field if field.ends_with("producer_epoch") => epoch.into(),
            "partition" | "partitions" | "partition_index" | "partition_indexes" | "index" => {
                let is_first = matches!(at.api, "DescribeQuorum" | "CreateTopics");
                if is_first { 0 } else { actor.partition.into() }
            }
            "session_id" => actor.session.0.into(),
            "session_epoch" => actor.session.1.into(),
            "session_timeout_ms" | "transaction_timeout_ms" => *chance.pick(&[6000, 60_000]),
            "rebalance_timeout_ms" | "timeout_ms" => *chance.pick(&[100, 500]),
            "max_bytes" | "partition_max_bytes" | "response_partition_limit" => 10_000,
            "acks" | "replica_id" | "node_id" | "retention_time_ms" | "duration_filter" => -1,
            "timestamp" => *chance.pick(&[-1, -2, -3, self.wall_ms]),
            field if field.ends_with("leader_epoch") || field == "last_fetched_epoch" => -1,
            "replication_factor" => self.nodes as i64,
            "broker_ids" | "replicas" => chance.below(self.nodes) as i64,
            "broker_id" => self.nodes as i64,
            "num_partitions" | "count" | "committed_offset" => 1 + chance.below(6) as i64,
            "resource_type" | "resource_type_filter" => {
                let group = if at.api.ends_with("Acls") { 3 } else { GROUP_RESOURCE };
                let rare = if at.api.ends_with("Acls") { 6 } else { METRICS_RESOURCE };
                self.resource = *chance.pick(&[TOPIC_RESOURCE, BROKER_RESOURCE, group]);
                self.resource = if self.mixes && chance.odds(1, 4) { rare } else { self.resource };
                self.resource
            }
            "resource_pattern_type" | "pattern_type_filter" => *chance.pick(&[3, 4]),
            // Anything less would soon lock all clients out.
            "operation" => 2,
            "permission_type" => 3,
            "iterations" => 4096,
            "mechanism" | "endpoint_type" | "upgrade_type" => 1,
            "max_version_level" => 3,
            "resource_types" => *chance.pick(&[TOPIC_RESOURCE, BROKER_RESOURCE, GROUP_RESOURCE]),
            "isolation_level" | "key_type" | "election_type" => chance.below(2) as i64,
            "config_operation" => chance.below(4) as i64,
            _ => 0,
        }
    }

    /// How many items an array has; `None` is null.
    pub fn length(&self, at: Place, chance: &mut Chance) -> Option<usize> {
        match (at.api, at.field) {
            ("SyncGroup", "assignments") => Some(self.actor.members.len()),
            ("ConsumerGroupHeartbeat", "topic_partitions")
            | ("CreateTopics", "assignments")
            | (_, "forgotten_topics_data") => Some(0),
            ("CreatePartitions", "assignments") | (_, "task_offsets" | "task_end_offsets") => None,
            (_, "acknowledgement_batches") => Some(usize::from(self.actor.acquired.is_some())),
            (_, "active_tasks" | "standby_tasks" | "warmup_tasks" | "source_topic_regex")
            | (_, "repartition_sink_topics" | "repartition_source_topics")
            | (_, "copartition_groups") => Some(0),
            (_, "deletions" | "configs" | "patterns" | "without") | ("AdoptTopics", "topics") => {
                Some(chance.index(2))
            }
            _ => Some(1),
        }
    }

    /// Whether a nullable struct is present.
    pub fn has_struct(&self, at: Place) -> bool {
        at.field == "user_endpoint" || at.field == "topology" && self.actor.streams_epoch == 0
    }

    pub fn bytes(&self, at: Place, size: usize) -> Bytes {
        let topic = self.actor.topic.as_str().into();
        let user_data = (size > 0).then(|| vec![7; size].into());
        match at.field {
            "metadata" => {
                let topics = vec![topic];
                let value =
                    ConsumerProtocolSubscription { topics, user_data, ..Default::default() };
                write_versioned(&value, 1)
            }
            "assignment" => {
                let partitions = vec![self.actor.partition];
                let value = ConsumerProtocolAssignment {
                    assigned_partitions: vec![TopicPartition {
                        topic,
                        partitions,
                        ..Default::default()
                    }],
                    user_data,
                    ..Default::default()
                };
                write_versioned(&value, 1)
            }
            "hmac" if size == 0 => self.actor.token.clone(),
            "metrics" if size == 0 => Bytes::from_static(&[0x0a, 0]),
            "auth_bytes" if size == 0 => Bytes::from_static(b"\0alice\0secret"),
            _ => vec![7; size.max(32)].into(),
        }
    }

    /// A batch of one record. `number` may replace each number in its header.
    pub fn batch(&self, size: usize, number: &mut dyn FnMut(i64, u32) -> i64) -> Bytes {
        let codec = [Codec::None, Codec::Lz4][usize::from(size % 7 == 1)];
        let mut builder = BatchBuilder::new(codec);
        if let Some((id, epoch)) = self.actor.producer {
            let sequence = number(self.actor.sequence.into(), 32) as i32;
            builder = builder.producer(number(id, 64), number(epoch.into(), 16) as i16, sequence);
            if number(1, 8) == 1 {
                builder = builder.transactional();
            }
        }
        builder.push(number(self.wall_ms, 64), Some(b"key"), Some(&vec![7; size]), &[]);
        builder.build()
    }
}
