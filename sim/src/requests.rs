//! What the simulated clients ask for: every field of every request that is served, and the load
//! that varies it.
//!
//! A field that always has the same value, or a list that never has two items, hides the bugs of
//! all others. So each has a place in [`REQUESTS`]: with the load that gives it different values
//! (of a list: several items), or with the reason why none does. `tests/tidy.rs` holds the table
//! complete against the tables of `sordini_wire`, and `sim/tests/requests.rs` against what the
//! loads of a swarm really send, which [`Said`] writes down. An API that no workload varies at all
//! gives one reason, in its row of `api::TABLE`.

use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::api::TABLE;
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::message::MESSAGES;
use sordini_wire::message::Message;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::primitive::{Reader, Records, Uuid};
use sordini_wire::table::UnknownTags;
use sordini_wire::table::visit::{FieldName, Visitor};

/// The fields of one request.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    /// Name of the API.
    pub api: &'static str,
    /// By load: the fields that it varies, separated by spaces. Those of the items of a list are
    /// written behind its name and a dot.
    pub varied: &'static [(&'static str, &'static str)],
    /// By reason: the fields that no load varies.
    pub fixed: &'static [(&'static str, &'static str)],
}

const ONE_ELECTION: &str = "the unclean load requests one kind of election, for one partition";
const ONE_TOPIC: &str = "the clients of a load share one topic";
const ONE_NODE: &str = "the broker decides about replicas";
const FOR_BROKERS: &str = "only brokers and administrators ask so";
const NO_SECURITY: &str = "everybody may do everything here; the load rights looks at the rest";
const ONE_USER: &str = "the tokens load is one user, who owns and renews its tokens";
const SHARE_ADMIN: &str = "`share_admin` varies them once members have made a group";
const ONLY_EXTREME: &str = "only `sim requests` varies them";
const SOURCES: &str = "`share` names several topics when it is given `sources`";
const WORDS: &str = "words for people";
const TESTED_BESIDE: &str = "recorded answers of Kafka test it";

// A served API is listed here unless its row says why no workload varies it.
const _: () = {
    let (mut row, mut listed) = (0, 0);
    while row < TABLE.len() {
        if TABLE[row].no_workload.is_none() {
            let name = TABLE[row].name.as_bytes();
            assert!(
                listed < REQUESTS.len()
                    && name.eq_ignore_ascii_case(REQUESTS[listed].api.as_bytes()),
                "REQUESTS must list the rows of api::TABLE that have no `no_workload`, in order"
            );
            listed += 1;
        }
        row += 1;
    }
    assert!(listed == REQUESTS.len(), "REQUESTS lists an API that is not served");
};

/// The requests that workloads vary, in the order of `api::TABLE`.
#[rustfmt::skip]
pub const REQUESTS: &[Request] = &[
    Request {
        api: "Produce",
        varied: &[
            ("spread", "acks timeout_ms topic_data.partition_data topic_data.partition_data.index topic_data.partition_data.records"),
            ("recreate", "topic_data.topic_id topic_data.name"),
            ("transactions", "transactional_id"),
            ("pipelined", "topic_data"),
        ],
        fixed: &[],
    },
    Request {
        api: "Fetch",
        varied: &[
            ("poll", "max_wait_ms min_bytes max_bytes isolation_level session_id session_epoch rack_id topics.partitions \
                      topics.partitions.partition topics.partitions.fetch_offset \
                      topics.partitions.partition_max_bytes forgotten_topics_data.partitions"),
            ("recreate", "topics.topic_id"),
            ("backups", "cluster_id"),
        ],
        fixed: &[
            (ONE_NODE, "replica_id replica_state replica_state.replica_id replica_state.replica_epoch \
                        topics.partitions.last_fetched_epoch topics.partitions.log_start_offset \
                        topics.partitions.replica_directory_id topics.partitions.high_watermark"),
            ("`poll` tells what `epochs` has learnt", "topics.partitions.current_leader_epoch"),
            (ONE_TOPIC, "topics topics.topic forgotten_topics_data forgotten_topics_data.topic_id forgotten_topics_data.topic"),
        ],
    },
    Request {
        api: "ListOffsets",
        varied: &[("seek", "isolation_level topics.partitions topics.partitions.partition_index topics.partitions.timestamp timeout_ms")],
        fixed: &[
            (ONE_NODE, "replica_id"),
            (ONE_TOPIC, "topics topics.name"),
            ("`epochs` and `poll` vary the same check", "topics.partitions.current_leader_epoch"),
        ],
    },
    Request {
        api: "Metadata",
        varied: &[("topics", "topics topics.name include_topic_authorized_operations")],
        fixed: &[
            ("every client varies it when it begins", "allow_auto_topic_creation"),
            (TESTED_BESIDE, "topics.topic_id"),
            (NO_SECURITY, "include_cluster_authorized_operations"),
        ],
    },
    Request {
        api: "OffsetCommit",
        varied: &[("groups", "group_id generation_id_or_member_epoch member_id group_instance_id topics.partitions topics.partitions.partition_index topics.partitions.committed_offset")],
        fixed: &[
            ("gone since version 5", "retention_time_ms"),
            (ONE_TOPIC, "topics topics.topic_id topics.name"),
            (WORDS, "topics.partitions.committed_metadata"),
            ("only stored, and given back", "topics.partitions.committed_leader_epoch"),
        ],
    },
    Request {
        api: "OffsetFetch",
        varied: &[
            ("groups", "group_id topics.partition_indexes"),
            ("consumer_groups", "groups.group_id groups.member_id groups.member_epoch groups.topics.partition_indexes"),
        ],
        fixed: &[
            (ONE_TOPIC, "topics topics.name groups.topics groups.topics.topic_id groups.topics.name"),
            ("`monitor` varies it once a group has committed", "require_stable"),
            ("a member has one group", "groups"),
        ],
    },
    Request {
        api: "FindCoordinator",
        varied: &[("groups", "key")],
        fixed: &[("`groups` asks for groups, `transactions` for the other", "key_type"), ("a member has one group", "coordinator_keys")],
    },
    Request {
        api: "JoinGroup",
        varied: &[("groups", "group_id session_timeout_ms rebalance_timeout_ms member_id group_instance_id")],
        fixed: &[
            ("the leader deals in one way", "protocol_type protocols protocols.name protocols.metadata"),
            (WORDS, "reason"),
        ],
    },
    Request {
        api: "Heartbeat",
        varied: &[("groups", "group_id generation_id member_id group_instance_id")],
        fixed: &[],
    },
    Request {
        api: "LeaveGroup",
        varied: &[("groups", "group_id member_id members.member_id members.group_instance_id")],
        fixed: &[("a member leaves alone", "members"), (WORDS, "members.reason")],
    },
    Request {
        api: "SyncGroup",
        varied: &[("groups", "group_id generation_id member_id group_instance_id assignments assignments.member_id assignments.assignment")],
        fixed: &[("the leader deals in one way", "protocol_type protocol_name")],
    },
    Request {
        api: "DescribeGroups",
        varied: &[],
        fixed: &[("`monitor` names one group at a time", "groups"), (NO_SECURITY, "include_authorized_operations")],
    },
    Request {
        api: "ApiVersions",
        varied: &[],
        fixed: &[(WORDS, "client_software_name client_software_version"), (TESTED_BESIDE, "cluster_id node_id")],
    },
    Request {
        api: "CreateTopics",
        varied: &[("topics", "topics topics.name topics.num_partitions timeout_ms validate_only")],
        fixed: &[
            (ONE_NODE, "topics.replication_factor topics.assignments topics.assignments.partition_index topics.assignments.broker_ids"),
            ("`configs` varies them", "topics.configs topics.configs.name topics.configs.value"),
        ],
    },
    Request {
        api: "DeleteTopics",
        varied: &[("topics", "topics topics.name topic_names timeout_ms"), ("recreate", "topics.topic_id")],
        fixed: &[],
    },
    Request {
        api: "DeleteRecords",
        varied: &[("delete_records", "topics.partitions topics.partitions.partition_index topics.partitions.offset timeout_ms")],
        fixed: &[(ONE_TOPIC, "topics topics.name")],
    },
    Request {
        api: "InitProducerId",
        varied: &[("producer_ids", "producer_id producer_epoch"), ("transactions", "transactional_id transaction_timeout_ms")],
        fixed: &[],
    },
    Request {
        api: "OffsetForLeaderEpoch",
        varied: &[("epochs", "topics.partitions topics.partitions.partition topics.partitions.current_leader_epoch topics.partitions.leader_epoch")],
        fixed: &[(ONE_NODE, "replica_id"), (ONE_TOPIC, "topics topics.topic")],
    },
    Request {
        api: "AddPartitionsToTxn",
        varied: &[
            ("transactions", "v3_and_below_transactional_id v3_and_below_producer_id v3_and_below_producer_epoch v3_and_below_topics.partitions"),
            ("pipelined", "v3_and_below_topics v3_and_below_topics.name"),
        ],
        fixed: &[
            (FOR_BROKERS, "transactions transactions.transactional_id transactions.producer_id transactions.producer_epoch \
                           transactions.verify_only transactions.topics transactions.topics.name transactions.topics.partitions"),
        ],
    },
    Request {
        api: "AddOffsetsToTxn",
        varied: &[("exactly_once", "producer_id producer_epoch")],
        fixed: &[(TESTED_BESIDE, "transactional_id group_id")],
    },
    Request {
        api: "EndTxn",
        varied: &[("transactions", "transactional_id producer_id producer_epoch committed")],
        fixed: &[],
    },
    Request {
        api: "TxnOffsetCommit",
        varied: &[
            ("exactly_once", "transactional_id group_id producer_id producer_epoch topics.name \
                              topics.partitions.partition_index topics.partitions.committed_offset"),
            ("groups", "generation_id_or_member_epoch member_id"),
            ("pipelined", "topics topics.partitions"),
        ],
        fixed: &[
            (TESTED_BESIDE, "topics.topic_id topics.partitions.committed_leader_epoch topics.partitions.committed_metadata"),
            ("only when `groups` draws both static and transactional", "group_instance_id"),
        ],
    },
    Request {
        api: "DescribeConfigs",
        varied: &[("configs", "resources.configuration_keys include_synonyms include_documentation")],
        fixed: &[(ONE_TOPIC, "resources resources.resource_type resources.resource_name")],
    },
    Request {
        api: "AlterConfigs",
        varied: &[("configs", "resources.configs resources.configs.name resources.configs.value")],
        fixed: &[
            (ONE_TOPIC, "resources resources.resource_type resources.resource_name"),
            ("IncrementalAlterConfigs shares the code", "validate_only"),
        ],
    },
    Request {
        api: "DescribeLogDirs",
        varied: &[("look", "topics.partitions")],
        fixed: &[(ONE_TOPIC, "topics topics.topic")],
    },
    Request {
        api: "CreatePartitions",
        varied: &[("topics", "topics topics.name topics.count timeout_ms validate_only")],
        fixed: &[(ONE_NODE, "topics.assignments topics.assignments.broker_ids")],
    },
    Request {
        api: "CreateDelegationToken",
        varied: &[("tokens", "max_lifetime_ms")],
        fixed: &[(ONE_USER, "owner_principal_type owner_principal_name renewers \
                             renewers.principal_type renewers.principal_name")],
    },
    Request {
        api: "RenewDelegationToken",
        varied: &[("tokens", "hmac renew_period_ms")],
        fixed: &[],
    },
    Request {
        api: "ExpireDelegationToken",
        varied: &[("tokens", "hmac")],
        fixed: &[("short lifetimes cover a later expiry", "expiry_time_period_ms")],
    },
    Request {
        api: "DescribeDelegationToken",
        varied: &[],
        fixed: &[(ONE_USER, "owners owners.principal_type owners.principal_name")],
    },
    Request { api: "ElectLeaders", varied: &[], fixed: &[(ONE_ELECTION, "election_type topic_partitions topic_partitions.topic topic_partitions.partitions timeout_ms")] },
    Request {
        api: "IncrementalAlterConfigs",
        varied: &[("configs", "resources.configs resources.configs.name resources.configs.config_operation resources.configs.value validate_only")],
        fixed: &[(ONE_TOPIC, "resources resources.resource_type resources.resource_name")],
    },
    Request {
        api: "UpdateFeatures",
        varied: &[("features", "timeout_ms validate_only feature_updates feature_updates.feature \
                                feature_updates.max_version_level feature_updates.allow_downgrade \
                                feature_updates.upgrade_type")],
        fixed: &[],
    },
    Request {
        api: "DescribeCluster",
        varied: &[("look", "include_cluster_authorized_operations endpoint_type include_fenced_brokers")],
        fixed: &[],
    },
    Request {
        api: "ConsumerGroupHeartbeat",
        varied: &[("consumer_groups", "group_id member_id member_epoch instance_id rebalance_timeout_ms subscribed_topic_regex topic_partitions.partitions")],
        fixed: &[
            (ONE_TOPIC, "topic_partitions topic_partitions.topic_id subscribed_topic_names"),
            (TESTED_BESIDE, "rack_id server_assignor"),
        ],
    },
    Request {
        api: "ConsumerGroupDescribe",
        varied: &[],
        fixed: &[("`monitor` names one group at a time", "group_ids"), (NO_SECURITY, "include_authorized_operations")],
    },
    Request {
        api: "GetTelemetrySubscriptions",
        varied: &[],
        fixed: &[("each request begins a new instance", "client_instance_id")],
    },
    Request {
        api: "PushTelemetry",
        varied: &[("telemetry", "client_instance_id subscription_id metrics")],
        fixed: &[(ONLY_EXTREME, "terminating compression_type")],
    },
    Request {
        api: "DescribeTopicPartitions",
        varied: &[("look", "response_partition_limit cursor.partition_index")],
        fixed: &[(ONE_TOPIC, "topics topics.name"), ("topics have one page each", "cursor cursor.topic_name")],
    },
    Request {
        api: "ShareGroupHeartbeat",
        varied: &[("share", "group_id member_id member_epoch")],
        fixed: &[(SOURCES, "subscribed_topic_names"), (ONLY_EXTREME, "rack_id")],
    },
    Request {
        api: "ShareGroupDescribe",
        varied: &[],
        fixed: &[(SHARE_ADMIN, "group_ids"), (NO_SECURITY, "include_authorized_operations")],
    },
    Request {
        api: "ShareFetch",
        varied: &[("share", "group_id member_id share_session_epoch max_wait_ms min_bytes \
                             max_bytes max_records batch_size share_acquire_mode is_renew_ack \
                             topics.topic_id topics.partitions topics.partitions.partition_index \
                             topics.partitions.acknowledgement_batches \
                             topics.partitions.acknowledgement_batches.first_offset \
                             topics.partitions.acknowledgement_batches.last_offset \
                             topics.partitions.acknowledgement_batches.acknowledge_types \
                             forgotten_topics_data forgotten_topics_data.topic_id")],
        fixed: &[
            (SOURCES, "topics"),
            ("each forgotten partition has its own entry", "forgotten_topics_data.partitions"),
        ],
    },
    Request {
        api: "ShareAcknowledge",
        varied: &[("share", "group_id member_id share_session_epoch is_renew_ack \
                             topics.topic_id topics.partitions topics.partitions.partition_index \
                             topics.partitions.acknowledgement_batches \
                             topics.partitions.acknowledgement_batches.first_offset \
                             topics.partitions.acknowledgement_batches.last_offset \
                             topics.partitions.acknowledgement_batches.acknowledge_types")],
        fixed: &[(SOURCES, "topics")],
    },
    Request {
        api: "StreamsGroupHeartbeat",
        varied: &[("streams", "group_id member_id member_epoch endpoint_information_epoch \
                               instance_id rebalance_timeout_ms process_id user_endpoint.port \
                               active_tasks active_tasks.subtopology_id active_tasks.partitions \
                               standby_tasks standby_tasks.subtopology_id \
                               standby_tasks.partitions")],
        fixed: &[
            ("all members have the same topology; `sim requests` varies it", "\
                topology topology.epoch topology.subtopologies \
                topology.subtopologies.subtopology_id topology.subtopologies.source_topics \
                topology.subtopologies.source_topic_regex \
                topology.subtopologies.repartition_sink_topics \
                topology.subtopologies.state_changelog_topics \
                topology.subtopologies.state_changelog_topics.name \
                topology.subtopologies.state_changelog_topics.partitions \
                topology.subtopologies.state_changelog_topics.replication_factor \
                topology.subtopologies.state_changelog_topics.topic_configs \
                topology.subtopologies.state_changelog_topics.topic_configs.key \
                topology.subtopologies.state_changelog_topics.topic_configs.value \
                topology.subtopologies.repartition_source_topics \
                topology.subtopologies.repartition_source_topics.name \
                topology.subtopologies.repartition_source_topics.partitions \
                topology.subtopologies.repartition_source_topics.replication_factor \
                topology.subtopologies.repartition_source_topics.topic_configs \
                topology.subtopologies.repartition_source_topics.topic_configs.key \
                topology.subtopologies.repartition_source_topics.topic_configs.value \
                topology.subtopologies.copartition_groups \
                topology.subtopologies.copartition_groups.source_topics \
                topology.subtopologies.copartition_groups.source_topic_regex \
                topology.subtopologies.copartition_groups.repartition_source_topics"),
            (ONLY_EXTREME, "rack_id user_endpoint user_endpoint.host shutdown_application \
                            warmup_tasks warmup_tasks.subtopology_id warmup_tasks.partitions \
                            client_tags client_tags.key client_tags.value \
                            task_offsets task_offsets.subtopology_id task_offsets.partition \
                            task_offsets.offset task_end_offsets task_end_offsets.subtopology_id \
                            task_end_offsets.partition task_end_offsets.offset"),
        ],
    },
    Request {
        api: "StreamsGroupDescribe",
        varied: &[],
        fixed: &[
            ("a member has one group", "group_ids"),
            (NO_SECURITY, "include_authorized_operations"),
        ],
    },
    Request {
        api: "DescribeShareGroupOffsets",
        varied: &[],
        fixed: &[
            (SHARE_ADMIN, "groups.group_id"),
            (ONLY_EXTREME, "groups groups.topics groups.topics.topic_name \
                            groups.topics.partitions"),
        ],
    },
    Request {
        api: "AlterShareGroupOffsets",
        varied: &[],
        fixed: &[
            (SHARE_ADMIN, "group_id topics.partitions topics.partitions.partition_index \
                           topics.partitions.start_offset"),
            (ONE_TOPIC, "topics topics.topic_name"),
        ],
    },
    Request {
        api: "DeleteShareGroupOffsets",
        varied: &[],
        fixed: &[(SHARE_ADMIN, "group_id"), (ONE_TOPIC, "topics topics.topic_name")],
    },
];

/// More different values than this are not told apart.
const VALUES_MAX: usize = 3;

/// What was said of a field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Values {
    /// A few of its values.
    pub seen: BTreeSet<String>,
    /// Of a list: the most items that it had.
    pub items_max: Option<usize>,
}

/// What requests said: by API and path of the field.
#[derive(Clone, Debug, Default)]
pub struct Said(pub BTreeMap<(&'static str, String), Values>);

impl Said {
    /// A whole frame was sent.
    pub fn hear(&mut self, frame: &[u8]) {
        let mut reader = Reader::new(Bytes::copy_from_slice(&frame[4..]));
        let [key, version] = [4, 6].map(|at| i16::from_be_bytes([frame[at], frame[at + 1]]));
        let Some(header) = request_header_version(ApiKey(key), version) else { return };
        let is_its = |m: &&sordini_wire::message::Descriptor| {
            m.api_key == key && m.name.ends_with("Request")
        };
        let Some(message) = MESSAGES.iter().find(is_its) else { return };
        let api = message.name.trim_end_matches("Request");
        let mut ear = Ear { api, said: self, path: Vec::new() };
        let read = RequestHeader::decode(&mut reader, header)
            .and_then(|_| (message.show)(&mut reader, version, &mut ear));
        read.expect("a load sends what can be read");
    }
}

/// Walks over a request.
struct Ear<'a> {
    api: &'static str,
    said: &'a mut Said,
    /// Names of the fields that lead to the value at hand.
    path: Vec<&'static str>,
}

impl Ear<'_> {
    fn values(&mut self) -> &mut Values {
        let path = self.path.iter().filter(|name| !name.is_empty()).copied();
        let path = path.collect::<Vec<_>>().join(".");
        self.said.0.entry((self.api, path)).or_default()
    }

    fn value(&mut self, value: impl ToString) {
        let seen = &mut self.values().seen;
        if seen.len() < VALUES_MAX {
            seen.insert(value.to_string());
        }
    }
}

impl Visitor for Ear<'_> {
    fn begin_struct(&mut self) {
        self.path.push("");
    }

    fn field(&mut self, name: FieldName) {
        *self.path.last_mut().expect("a field lies in a struct") = name.0;
    }

    fn end_struct(&mut self, _: &UnknownTags) {
        self.path.pop();
    }

    fn begin_array(&mut self, len: usize) {
        let most = &mut self.values().items_max;
        *most = Some(most.unwrap_or(0).max(len));
    }

    fn end_array(&mut self) {}

    fn null(&mut self) {
        self.value("null");
    }

    fn bool(&mut self, value: bool) {
        self.value(value);
    }

    fn int(&mut self, value: i64) {
        self.value(value);
    }

    fn float(&mut self, value: f64) {
        self.value(value);
    }

    fn uuid(&mut self, value: Uuid) {
        self.value(format!("{value:?}"));
    }

    fn string(&mut self, value: &str) {
        self.value(value);
    }

    fn bytes(&mut self, value: &[u8]) {
        self.value(format!("{value:?}"));
    }

    fn records(&mut self, value: &Records) {
        self.value(value.len());
    }
}
