//! The APIs, one row and one file each: a request's bytes in, a response or a waiting one out.
//!
//! A handler is thin: it checks, calls the components and builds the response. Only handlers and
//! response builders turn domain errors into Kafka's error codes. ApiVersions advertises what
//! [`TABLE`] lists. The telemetry APIs are left out while no subscription exists, and
//! Sordini's own unless the client asks for them.

pub mod add_offsets_to_txn;
pub mod add_partitions_to_txn;
pub mod alter_client_quotas;
pub mod alter_configs;
pub mod alter_partition_reassignments;
pub mod alter_replica_log_dirs;
pub mod alter_share_group_offsets;
pub mod alter_user_scram_credentials;
pub mod api_versions;
mod commands;
pub mod consumer_group_describe;
pub mod consumer_group_heartbeat;
pub mod create_acls;
pub mod create_delegation_token;
pub mod create_partitions;
pub mod create_topics;
pub mod delete_acls;
pub mod delete_groups;
pub mod delete_records;
pub mod delete_share_group_offsets;
pub mod delete_topics;
pub mod describe_acls;
pub mod describe_client_quotas;
pub mod describe_cluster;
pub mod describe_configs;
pub mod describe_delegation_token;
pub mod describe_groups;
pub mod describe_log_dirs;
pub mod describe_producers;
pub mod describe_quorum;
pub mod describe_share_group_offsets;
pub mod describe_topic_partitions;
pub mod describe_transactions;
pub mod describe_user_scram_credentials;
pub mod elect_leaders;
pub mod end_txn;
pub mod expire_delegation_token;
pub mod fetch;
pub mod find_coordinator;
pub mod get_telemetry_subscriptions;
mod groups;
pub mod heartbeat;
pub mod incremental_alter_configs;
pub mod init_producer_id;
pub mod join_group;
pub mod leave_group;
pub mod list_config_resources;
pub mod list_groups;
pub mod list_offsets;
pub mod list_partition_reassignments;
pub mod list_transactions;
pub mod metadata;
pub mod offset_commit;
pub mod offset_delete;
pub mod offset_fetch;
pub mod offset_for_leader_epoch;
pub mod produce;
pub mod push_telemetry;
pub mod refusal;
pub mod renew_delegation_token;
mod row;
pub mod sasl_authenticate;
pub mod sasl_handshake;
mod serve;
pub mod share_acknowledge;
pub mod share_fetch;
pub mod share_group_describe;
pub mod share_group_heartbeat;
pub mod streams_group_describe;
pub mod streams_group_heartbeat;
pub mod sync_group;
pub(crate) mod tokens;
pub mod transactions;
pub mod txn_offset_commit;
pub mod unregister_broker;
pub mod update_features;
pub mod write_txn_markers;

pub use crate::base::Stop;
pub use row::{Row, Secrets};
pub use serve::needs_controller;

use crate::base::mirror::credentials_of;
use crate::base::{Call, RequestId};
use bytes::Bytes;
use row::apis;
use serve::{
    administered, changed, changed_in_time, decoded, distinct, due, everywhere,
    is_coordinated_elsewhere, wait_as_coordinator, wait_as_leader, wait_for_room,
};
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::primitive::Reader;

// Reasons why no workload of the simulator varies a request.
const RECORDED: &str = "its workload sends one form; recorded responses of Kafka test the others";
const FOR_OPERATORS: &str = "its workload sends the form that administrators use";

// `row.rs` explains the columns. Versions are those of Kafka 4.3.
apis! {
    commands {
        17000 DescribeMirrors 0..=0, Describe, [31, 35, 41], none;
        17001 CreateMirror 0..=0, Alter, [7, 31, 35, 41, 42, 44, 92],
            (|r| Vec::from_iter(r.credentials));
        17002 UpdateMirror 0..=0, Alter, [7, 31, 35, 41, 42, 91],
            (|r| Vec::from_iter(r.credentials));
        17003 DeleteMirror 0..=0, Alter, [7, 31, 35, 41, 42, 44, 91], none;
        17004 StartMirror 0..=0, Alter, [7, 31, 35, 41, 42, 91], none;
        17005 PauseMirror 0..=0, Alter, [7, 31, 35, 41, 42, 91], none;
        17006 ResumeMirror 0..=0, Alter, [7, 31, 35, 41, 42, 91], none;
        17007 StopMirror 0..=0, Alter, [7, 31, 35, 41, 42, 91], none;
        17008 FenceTopics 0..=0, Alter, [7, 31, 35, 41, 42], none;
        17009 UnfenceTopics 0..=0, Alter, [7, 31, 35, 41, 42], none;
        17010 ReleaseMirror 0..=0, Alter, [7, 31, 35, 41, 42, 91], none;
        17011 AdoptTopics 0..=0, Alter, [7, 31, 35, 41, 42, 91], none;
        17012 SetMirrorExclusions 0..=0, Alter, [7, 31, 35, 41, 42, 91], none;
        17013 AssumeOpenSource 0..=0, Alter, [7, 31, 35, 41, 42, 91], none;
        17100 DescribeStore 0..=0, Describe, [31], none;
        17101 PlanStoreMove 0..=0, Alter, [7, 31, 35, 41, 42], none;
        17102 PlanStoreClean 0..=0, Alter, [7, 31, 35, 41, 42], none;
        17103 PollStoreJob 0..=0, Alter, [7, 31, 35, 41, 42, 91], none;
        17104 ExecuteStoreJob 0..=0, Alter, [7, 31, 35, 41, 42, 91], none;
        17105 SkipChunk 0..=0, Alter, [7, 31, 35, 41, 42], none;
        17200 DescribeBalancer 0..=0, Describe, [31, 35, 41], none;
        17201 DescribeBalanceHistory 0..=0, Describe, [31, 35, 41], none;
        17202 ExplainBalance 0..=0, Describe, [31, 35, 41, 42], none;
        17203 PollBalancePlan 0..=0, Describe, [31, 35, 41, 91], none;
    }
    // Versions 0-2 are rejected, yet advertised: librdkafka looks for them (KAFKA-18659).
    0 Produce in produce, versions 3..=13, advertised 0..=13 {
        acls: [Write TransactionalId, Write Topic],
        errors: [2, 3, 6, 7, 10, 18, 19, 20, 21, 29, 32, 42, 43, 44, 45, 46, 47, 48, 49, 53, 56,
                 59, 74, 76, 87, 90, 100, 120],
        secrets: none,
        serve: decoded(produce::handle),
    }
    1 Fetch in fetch, versions 4..=18 {
        acls: [Read Topic | ClusterAction Cluster],
        errors: [1, 2, 3, 6, 29, 42, 43, 56, 70, 71, 74, 75, 78, 100, 103, 106],
        secrets: none,
        serve: decoded(fetch::handle),
    }
    // As in Kafka, an unknown isolation level is -1.
    2 ListOffsets in list_offsets, versions 1..=11 {
        acls: [Describe Topic],
        errors: [-1, 1, 3, 5, 6, 7, 29, 35, 42, 43, 56, 74, 75, 78],
        secrets: none,
        serve: decoded(list_offsets::handle),
    }
    // As in Kafka, a zero topic ID without a name is -1.
    3 Metadata in metadata, versions 0..=13 {
        acls: [Describe Topic, Create Cluster | Create Topic, Describe Cluster],
        errors: [-1, 3, 5, 17, 29, 35, 36, 37, 38, 41, 42, 44, 56, 72, 100, 129],
        secrets: none,
        serve: decoded(metadata::handle),
    }
    8 OffsetCommit in offset_commit, versions 2..=10 {
        acls: [Read Group, Read Topic],
        errors: [3, 7, 12, 14, 15, 16, 22, 24, 25, 27, 28, 29, 30, 35, 42, 69, 82, 100, 110, 113],
        secrets: none,
        serve: decoded(offset_commit::handle),
    }
    9 OffsetFetch in offset_fetch, versions 1..=10 {
        acls: [Describe Group, Describe Topic],
        errors: [3, 14, 15, 16, 24, 25, 29, 30, 42, 69, 88, 100, 110, 113],
        secrets: none,
        serve: decoded(offset_fetch::handle),
    }
    10 FindCoordinator in find_coordinator, versions 0..=6 {
        acls: [Describe Group, Describe TransactionalId],
        errors: [14, 15, 24, 30, 42, 53],
        secrets: none,
        serve: decoded(find_coordinator::handle),
    }
    11 JoinGroup in join_group, versions 0..=9 {
        acls: [Read Group],
        errors: [14, 15, 16, 23, 24, 25, 26, 27, 30, 42, 79, 81, 82, 111],
        secrets: none,
        serve: decoded(join_group::handle),
    }
    12 Heartbeat in heartbeat, versions 0..=4 {
        acls: [Read Group],
        errors: [14, 15, 16, 22, 24, 25, 27, 30, 82],
        secrets: none,
        serve: decoded(heartbeat::handle),
    }
    13 LeaveGroup in leave_group, versions 0..=5 {
        acls: [Read Group],
        errors: [14, 15, 16, 24, 25, 30, 82],
        secrets: none,
        serve: decoded(leave_group::handle),
    }
    14 SyncGroup in sync_group, versions 0..=5 {
        acls: [Read Group],
        errors: [14, 15, 16, 22, 23, 24, 25, 27, 30, 81, 82],
        secrets: none,
        serve: decoded(sync_group::handle),
    }
    15 DescribeGroups in describe_groups, versions 0..=6 {
        acls: [Describe Group],
        errors: [14, 15, 16, 24, 30, 69],
        secrets: none,
        serve: decoded(describe_groups::handle),
    }
    16 ListGroups in list_groups, versions 0..=5 {
        acls: [Describe Cluster | Describe Group],
        errors: [14, 15, 16, 30],
        secrets: none,
        no_workload: RECORDED,
        serve: decoded(list_groups::handle),
    }
    17 SaslHandshake in sasl_handshake, versions 0..=1 {
        acls: [],
        errors: [33, 34],
        secrets: none,
        no_workload: RECORDED,
        serve: decoded(sasl_handshake::handle),
    }
    18 ApiVersions in api_versions, versions 0..=5 {
        acls: [],
        errors: [35, 42, 129],
        secrets: none,
        serve: decoded(api_versions::handle),
    }
    19 CreateTopics in create_topics, versions 2..=7 {
        acls: [Create Cluster | Create Topic, DescribeConfigs Topic],
        errors: [7, 17, 29, 36, 37, 38, 39, 40, 41, 42, 44, 56, 89],
        secrets: none,
        serve: changed_in_time(create_topics::answer, |r| r.timeout_ms),
    }
    20 DeleteTopics in delete_topics, versions 1..=6 {
        acls: [Delete Cluster | Describe Topic, Delete Cluster | Delete Topic],
        errors: [3, 7, 17, 29, 41, 42, 44, 56, 73, 89, 100],
        secrets: none,
        serve: changed_in_time(delete_topics::answer, |r| r.timeout_ms),
    }
    21 DeleteRecords in delete_records, versions 0..=2 {
        acls: [Delete Topic],
        errors: [1, 3, 6, 7, 17, 29, 44, 56],
        secrets: none,
        serve: decoded(delete_records::handle),
    }
    22 InitProducerId in init_producer_id, versions 0..=5 {
        acls: [Write TransactionalId, IdempotentWrite Cluster | Write Topic],
        errors: [7, 14, 15, 16, 31, 42, 47, 48, 49, 50, 51, 53, 56, 90, 120],
        secrets: none,
        serve: decoded(init_producer_id::handle),
    }
    23 OffsetForLeaderEpoch in offset_for_leader_epoch, versions 2..=4 {
        acls: [ClusterAction Cluster | Describe Topic],
        errors: [3, 5, 6, 29, 56, 74, 75],
        secrets: none,
        serve: decoded(offset_for_leader_epoch::handle),
    }
    24 AddPartitionsToTxn in add_partitions_to_txn, versions 0..=5 {
        acls: [Write TransactionalId, Write Topic, ClusterAction Cluster],
        errors: [3, 14, 15, 16, 29, 31, 42, 47, 48, 49, 51, 53, 55, 90, 120],
        secrets: none,
        serve: decoded(add_partitions_to_txn::handle),
    }
    25 AddOffsetsToTxn in add_offsets_to_txn, versions 0..=4 {
        acls: [Write TransactionalId, Read Group],
        errors: [14, 15, 16, 30, 42, 47, 48, 49, 51, 53, 90, 120],
        secrets: none,
        serve: decoded(add_offsets_to_txn::handle),
    }
    26 EndTxn in end_txn, versions 0..=5 {
        acls: [Write TransactionalId],
        errors: [14, 15, 16, 42, 47, 48, 49, 51, 53, 90, 120],
        secrets: none,
        serve: decoded(end_txn::handle),
    }
    27 WriteTxnMarkers in write_txn_markers, versions 1..=2 {
        acls: [Alter Cluster | ClusterAction Cluster],
        errors: [2, 3, 6, 7, 10, 18, 19, 20, 21, 31, 42, 43, 47, 52, 56],
        secrets: none,
        no_workload: FOR_OPERATORS,
        serve: decoded(write_txn_markers::handle),
    }
    28 TxnOffsetCommit in txn_offset_commit, versions 0..=6 {
        acls: [Write TransactionalId, Read Group, Read Topic],
        errors: [3, 7, 12, 14, 15, 16, 22, 24, 25, 27, 28, 29, 30, 35, 42, 43, 47, 48, 49, 51, 53,
                 69, 82, 90, 110, 113, 120],
        secrets: none,
        serve: decoded(txn_offset_commit::handle),
    }
    29 DescribeAcls in describe_acls, versions 1..=3 {
        acls: [Describe Cluster],
        errors: [31, 42, 44, 54],
        secrets: none,
        no_workload: RECORDED,
        serve: administered(|a, r, _| describe_acls::answer(a, r)),
    }
    30 CreateAcls in create_acls, versions 1..=3 {
        acls: [Alter Cluster],
        errors: [31, 35, 42, 44, 54],
        secrets: none,
        no_workload: RECORDED,
        serve: changed(|a, r, _| create_acls::answer(a, r)),
    }
    31 DeleteAcls in delete_acls, versions 1..=3 {
        acls: [Alter Cluster],
        errors: [31, 42, 44, 54],
        secrets: none,
        no_workload: RECORDED,
        serve: changed(|a, r, _| delete_acls::answer(a, r)),
    }
    32 DescribeConfigs in describe_configs, versions 1..=4 {
        acls: [DescribeConfigs Topic, DescribeConfigs Cluster, DescribeConfigs Group],
        errors: [3, 7, 17, 29, 30, 31, 35, 40, 41, 42, 44, 91],
        secrets: none,
        serve: administered(|a, r, _| describe_configs::answer(a, r)),
    }
    33 AlterConfigs in alter_configs, versions 0..=2 {
        acls: [AlterConfigs Topic, AlterConfigs Cluster, AlterConfigs Group],
        errors: [-1, 3, 7, 17, 29, 30, 31, 40, 41, 42, 44, 56, 91],
        secrets: (|r| {
            let mut brokers = r.resources;
            brokers.retain(|resource| alter_configs::is_broker(resource.resource_type));
            let configs = brokers.into_iter().flat_map(|broker| broker.configs);
            configs.filter_map(|config| alter_configs::secret(&config.name, config.value)).collect()
        }),
        serve: changed(|a, r, _| alter_configs::answer(a, r)),
    }
    34 AlterReplicaLogDirs in alter_replica_log_dirs, versions 1..=2 {
        acls: [Alter Cluster],
        errors: [3, 9, 17, 31, 56, 57],
        secrets: none,
        no_workload: FOR_OPERATORS,
        serve: administered(|a, r, _| alter_replica_log_dirs::answer(a, r)),
    }
    35 DescribeLogDirs in describe_log_dirs, versions 1..=5 {
        acls: [Describe Cluster],
        errors: [3, 31, 42, 56, 57],
        secrets: none,
        serve: administered(|a, r, _| describe_log_dirs::answer(a, r)),
    }
    36 SaslAuthenticate in sasl_authenticate, versions 0..=2 {
        acls: [],
        errors: [34, 58],
        secrets: (|r| vec![r.auth_bytes]),
        no_workload: RECORDED,
        serve: decoded(sasl_authenticate::handle),
    }
    37 CreatePartitions in create_partitions, versions 0..=3 {
        acls: [Alter Topic],
        errors: [3, 7, 17, 29, 37, 38, 39, 41, 42, 44, 56, 89],
        secrets: none,
        serve: changed_in_time(create_partitions::answer, |r| r.timeout_ms),
    }
    // As in Kafka, an owner without a principal type is -1.
    38 CreateDelegationToken in create_delegation_token, versions 1..=3 {
        acls: [CreateTokens User],
        errors: [-1, 35, 44, 61, 64, 65, 67],
        secrets: none,
        serve: decoded(create_delegation_token::handle),
    }
    39 RenewDelegationToken in renew_delegation_token, versions 1..=2 {
        acls: [],
        errors: [35, 61, 62, 63, 64, 66],
        secrets: (|r| vec![r.hmac]),
        serve: decoded(renew_delegation_token::handle),
    }
    40 ExpireDelegationToken in expire_delegation_token, versions 1..=2 {
        acls: [],
        errors: [35, 61, 62, 63, 64, 66],
        secrets: (|r| vec![r.hmac]),
        serve: decoded(expire_delegation_token::handle),
    }
    41 DescribeDelegationToken in describe_delegation_token, versions 1..=3 {
        acls: [Describe DelegationToken | DescribeTokens User],
        errors: [35, 61, 64],
        secrets: none,
        serve: decoded(describe_delegation_token::handle),
    }
    42 DeleteGroups in delete_groups, versions 0..=3 {
        acls: [Delete Group],
        errors: [14, 15, 16, 24, 30, 68, 69],
        secrets: none,
        no_workload: RECORDED,
        serve: decoded(delete_groups::handle),
    }
    43 ElectLeaders in elect_leaders, versions 0..=2 {
        acls: [Alter Cluster],
        errors: [3, 31, 41, 42, 80, 83, 84],
        secrets: none,
        serve: decoded(elect_leaders::handle),
    }
    // As in Kafka, an unknown operation is -1.
    44 IncrementalAlterConfigs in incremental_alter_configs, versions 0..=1 {
        acls: [AlterConfigs Topic, AlterConfigs Cluster, AlterConfigs Group],
        errors: [-1, 3, 7, 17, 29, 30, 31, 40, 41, 42, 44, 56, 91],
        secrets: (|r| {
            let mut brokers = r.resources;
            brokers.retain(|resource| alter_configs::is_broker(resource.resource_type));
            let configs = brokers.into_iter().flat_map(|broker| broker.configs);
            configs.filter_map(|config| alter_configs::secret(&config.name, config.value)).collect()
        }),
        serve: changed(|a, r, _| incremental_alter_configs::answer(a, r)),
    }
    45 AlterPartitionReassignments in alter_partition_reassignments, versions 0..=1 {
        acls: [Alter Cluster],
        errors: [3, 7, 29, 31, 38, 39, 41, 42, 44, 85],
        secrets: none,
        no_workload: FOR_OPERATORS,
        serve: changed_in_time(|a, r, _| alter_partition_reassignments::answer(a, r), |r| r.timeout_ms),
    }
    46 ListPartitionReassignments in list_partition_reassignments, versions 0..=0 {
        acls: [Describe Cluster],
        errors: [31, 42],
        secrets: none,
        no_workload: FOR_OPERATORS,
        serve: administered(|a, r, _| list_partition_reassignments::answer(a, r)),
    }
    47 OffsetDelete in offset_delete, versions 0..=0 {
        acls: [Delete Group, Read Topic],
        errors: [3, 14, 15, 16, 24, 29, 30, 42, 68, 69, 86],
        secrets: none,
        no_workload: RECORDED,
        serve: decoded(offset_delete::handle),
    }
    48 DescribeClientQuotas in describe_client_quotas, versions 0..=1 {
        acls: [DescribeConfigs Cluster],
        errors: [31, 35, 42],
        secrets: none,
        no_workload: RECORDED,
        serve: administered(|a, r, _| describe_client_quotas::answer(a, r)),
    }
    49 AlterClientQuotas in alter_client_quotas, versions 0..=1 {
        acls: [AlterConfigs Cluster],
        errors: [31, 42, 44],
        secrets: none,
        no_workload: RECORDED,
        serve: changed(|a, r, _| alter_client_quotas::answer(a, r)),
    }
    50 DescribeUserScramCredentials in describe_user_scram_credentials, versions 0..=0 {
        acls: [Describe Cluster],
        errors: [31, 91, 92],
        secrets: none,
        no_workload: RECORDED,
        serve: administered(|a, r, _| describe_user_scram_credentials::answer(a, r)),
    }
    51 AlterUserScramCredentials in alter_user_scram_credentials, versions 0..=0 {
        acls: [Alter Cluster],
        errors: [31, 33, 44, 91, 92, 93],
        secrets: (|r| r.upsertions.into_iter().map(|user| user.salted_password).collect()),
        no_workload: RECORDED,
        serve: changed(|a, r, _| alter_user_scram_credentials::answer(a, r)),
    }
    55 DescribeQuorum in describe_quorum, versions 0..=2 {
        acls: [Describe Cluster],
        errors: [3, 6, 7, 31, 41, 42],
        secrets: none,
        no_workload: FOR_OPERATORS,
        serve: decoded(describe_quorum::handle),
    }
    57 UpdateFeatures in update_features, versions 0..=2 {
        acls: [Alter Cluster],
        errors: [7, 31, 41, 42, 95, 96],
        secrets: (|request| credentials_of(&request.unknown_tags).into_iter().collect()),
        serve: decoded(update_features::handle),
    }
    60 DescribeCluster in describe_cluster, versions 0..=2 {
        acls: [Describe Cluster],
        errors: [35, 42, 114, 115],
        secrets: none,
        serve: decoded(describe_cluster::handle),
    }
    61 DescribeProducers in describe_producers, versions 0..=0 {
        acls: [Read Topic],
        errors: [3, 6, 17, 29, 42, 56],
        secrets: none,
        no_workload: RECORDED,
        serve: decoded(describe_producers::handle),
    }
    64 UnregisterBroker in unregister_broker, versions 0..=0 {
        acls: [Alter Cluster],
        errors: [7, 31, 41, 42, 102],
        secrets: none,
        no_workload: FOR_OPERATORS,
        serve: changed(|a, r, _| unregister_broker::answer(a, r)),
    }
    65 DescribeTransactions in describe_transactions, versions 0..=0 {
        acls: [Describe TransactionalId, Describe Topic],
        errors: [14, 15, 16, 42, 53, 105],
        secrets: none,
        no_workload: RECORDED,
        serve: decoded(describe_transactions::handle),
    }
    66 ListTransactions in list_transactions, versions 0..=2 {
        acls: [Describe TransactionalId],
        errors: [14, 15, 16, 42, 128],
        secrets: none,
        no_workload: RECORDED,
        serve: decoded(list_transactions::handle),
    }
    68 ConsumerGroupHeartbeat in consumer_group_heartbeat, versions 0..=1 {
        acls: [Read Group, Describe Topic],
        errors: [14, 15, 16, 24, 25, 29, 30, 35, 42, 69, 81, 82, 110, 111, 112, 128],
        secrets: none,
        serve: decoded(consumer_group_heartbeat::handle),
    }
    69 ConsumerGroupDescribe in consumer_group_describe, versions 0..=1 {
        acls: [Describe Group, Describe Topic],
        errors: [14, 15, 16, 24, 29, 30, 42, 69],
        secrets: none,
        serve: decoded(consumer_group_describe::handle),
    }
    71 GetTelemetrySubscriptions in get_telemetry_subscriptions, versions 0..=0 {
        acls: [],
        errors: [42, 89],
        secrets: none,
        serve: decoded(get_telemetry_subscriptions::handle),
    }
    72 PushTelemetry in push_telemetry, versions 0..=0 {
        acls: [],
        errors: [42, 76, 87, 89, 117, 118],
        secrets: none,
        serve: decoded(push_telemetry::handle),
    }
    74 ListConfigResources in list_config_resources, versions 0..=1 {
        acls: [DescribeConfigs Cluster],
        errors: [31, 35],
        secrets: none,
        no_workload: FOR_OPERATORS,
        serve: administered(|a, r, v| list_config_resources::answer(a, r, v)),
    }
    75 DescribeTopicPartitions in describe_topic_partitions, versions 0..=0 {
        acls: [Describe Topic],
        errors: [3, 5, 17, 29, 42, 100],
        secrets: none,
        serve: administered(|a, r, _| describe_topic_partitions::answer(a, r)),
    }
    76 ShareGroupHeartbeat in share_group_heartbeat, versions 1..=1 {
        acls: [Read Group, Describe Topic],
        errors: [14, 15, 16, 18, 25, 29, 30, 35, 42, 44, 69, 81, 110],
        secrets: none,
        serve: decoded(share_group_heartbeat::handle),
    }
    77 ShareGroupDescribe in share_group_describe, versions 1..=1 {
        acls: [Describe Group, Describe Topic],
        errors: [14, 15, 16, 24, 29, 30, 35, 42, 69],
        secrets: none,
        serve: decoded(share_group_describe::handle),
    }
    78 ShareFetch in share_fetch, versions 1..=2 {
        acls: [Read Group, Read Topic],
        errors: [2, 3, 6, 7, 29, 30, 35, 42, 44, 56, 100, 121, 122, 123, 133],
        secrets: none,
        serve: decoded(share_fetch::handle),
    }
    79 ShareAcknowledge in share_acknowledge, versions 1..=2 {
        acls: [Read Group, Read Topic],
        errors: [3, 6, 7, 29, 30, 35, 42, 56, 100, 121, 122, 123],
        secrets: none,
        serve: decoded(share_acknowledge::handle),
    }
    88 StreamsGroupHeartbeat in streams_group_heartbeat, versions 0..=0 {
        acls: [Read Group, Describe Topic, Create Cluster | Create Topic],
        errors: [14, 15, 16, 18, 25, 29, 30, 31, 35, 42, 44, 69, 81, 82, 110, 111, 130, 131, 132],
        secrets: none,
        serve: decoded(streams_group_heartbeat::handle),
    }
    89 StreamsGroupDescribe in streams_group_describe, versions 0..=0 {
        acls: [Describe Group, Describe Topic],
        errors: [14, 15, 16, 24, 29, 30, 35, 42, 69],
        secrets: none,
        serve: decoded(streams_group_describe::handle),
    }
    90 DescribeShareGroupOffsets in describe_share_group_offsets, versions 0..=1 {
        acls: [Describe Group, Describe Topic],
        errors: [14, 15, 16, 24, 29, 30, 35, 42, 69],
        secrets: none,
        serve: decoded(describe_share_group_offsets::handle),
    }
    91 AlterShareGroupOffsets in alter_share_group_offsets, versions 0..=0 {
        acls: [Read Group, Read Topic],
        errors: [3, 14, 15, 16, 18, 24, 29, 30, 35, 42, 44, 56, 68, 69],
        secrets: none,
        serve: decoded(alter_share_group_offsets::handle),
    }
    92 DeleteShareGroupOffsets in delete_share_group_offsets, versions 0..=0 {
        acls: [Delete Group, Read Topic],
        errors: [3, 14, 15, 16, 24, 29, 30, 35, 42, 56, 68, 69],
        secrets: none,
        serve: decoded(delete_share_group_offsets::handle),
    }
}

/// The row of an API, if it is served.
pub fn row(key: i16) -> Option<&'static Row> {
    TABLE.binary_search_by_key(&key, |r| r.key).ok().map(|i| &TABLE[i])
}

/// The first fields of every request.
#[derive(Clone, Debug)]
pub struct Head {
    /// API key.
    pub key: i16,
    /// Version.
    pub version: i16,
    /// Correlation id.
    pub correlation: i32,
}

/// Reads a request that is served before it is known who asks.
pub fn read<M: Message>(id: RequestId, frame: &Bytes) -> Result<(Call, M), Stop> {
    let Head { key, version, correlation } = peek(frame)?;
    let header = request_header_version(ApiKey(key), version);
    let header = header.filter(|_| M::VERSIONS.contains(&version));
    let wrong = || Stop::Close(format!("{} has no version {version}", M::NAME));
    let mut body = Reader::new(frame.clone());
    RequestHeader::decode(&mut body, header.ok_or_else(wrong)?)?;
    Ok((Call { id, key, version, correlation }, M::decode(&mut body, version)?))
}

/// Reads key, version and correlation id, which are the same in every version of the header.
pub fn peek(frame: &Bytes) -> Result<Head, Stop> {
    let mut r = Reader::new(frame.clone());
    Ok(Head { key: r.i16()?, version: r.i16()?, correlation: r.i32()? })
}

/// The former home of [`crate::response::Response`].
pub mod answer {
    pub use crate::response::Response as Answer;
}
