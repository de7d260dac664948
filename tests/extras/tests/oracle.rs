//! A codec written by others, from Kafka's own schema files, agrees with our tables.
//!
//! `kafka-protocol` 0.18 knows most of our versions, but no records of Kafka's own logs. It must
//! never see bytes that may be wrong, since it takes capacities from the wire; here it sees only
//! what we generated.

#[allow(dead_code)]
#[path = "../../../core/wire/tests/messages/generate.rs"]
mod generate;

use crate::generate::Generator;
use bytes::{Bytes, BytesMut};
use kafka_protocol::messages as theirs;
use kafka_protocol::protocol::{Decodable, Encodable, Message as _};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use sordini_wire::message::{self as ours, Descriptor, MESSAGES, Message};
use sordini_wire::primitive::Writer;
use sordini_wire::record::group::subscription;
use sordini_wire::table::{At, Wire};
use std::collections::BTreeSet;

/// What the other codec can do with one message.
struct Oracle {
    name: &'static str,
    versions: std::ops::RangeInclusive<i16>,
    /// Reads and writes again.
    copy: fn(Bytes, i16) -> Result<Bytes, String>,
    /// Its default message, and ours.
    defaults: fn(i16) -> Result<(Bytes, Bytes), String>,
}

/// `None` for the messages of streams groups, which the other codec lacks.
macro_rules! oracle {
    (streams_group_heartbeat $name:ident) => {
        None
    };
    (streams_group_describe $name:ident) => {
        None
    };
    ($module:ident $name:ident) => {
        Some(Oracle {
            name: stringify!($name),
            versions: theirs::$name::VERSIONS.min..=theirs::$name::VERSIONS.max,
            copy: |bytes, version| {
                let mut rest = bytes;
                let message =
                    theirs::$name::decode(&mut rest, version).map_err(|e| e.to_string())?;
                if !rest.is_empty() {
                    return Err(format!("{} bytes are left over", rest.len()));
                }
                encoded(&message, version)
            },
            defaults: |version| {
                let theirs = encoded(&theirs::$name::default(), version)?;
                Ok((theirs, $module::$name::default().to_bytes(version)))
            },
        })
    };
}

macro_rules! oracles {
    ($($module:ident: $($name:ident)*;)*) => {
        [$($(oracle!($module $name),)*)*].into_iter().flatten().collect()
    };
}

fn encoded(message: &impl Encodable, version: i16) -> Result<Bytes, String> {
    let mut buffer = BytesMut::new();
    message.encode(&mut buffer, version).map_err(|e| e.to_string())?;
    Ok(buffer.freeze())
}

fn oracles() -> Vec<Oracle> {
    use sordini_wire::message::*;
    macro_rules! with_headers {
        ($($Api:ident: $module:ident $Request:ident $Response:ident;)*) => {
            oracles! {
                header: RequestHeader ResponseHeader;
                $($module: $Request $Response;)*
                subscription: ConsumerProtocolAssignment ConsumerProtocolSubscription;
            }
        };
    }
    sordini_wire::with_api_messages!(with_headers)
}

macro_rules! nested {
    ($different:ident; $($module:ident $message:ident, $theirs:ident: $($name:ident)*;)*) => { $(
        let ours = ours::$module::$message::VERSIONS;
        let theirs = theirs::$message::VERSIONS;
        for version in *ours.start().max(&theirs.min)..=*ours.end().min(&theirs.max) {
            let at = At::new(version, ours::$module::$message::FLEXIBLE);
            $(
                let mut w = Writer::new();
                ours::$module::$name::default().write(&mut w, at);
                let theirs = encoded(&theirs::$theirs::$name::default(), version);
                if Ok(w.finish_joined()) != theirs {
                    $different.insert(stringify!($name));
                }
            )*
        }
    )* };
}

/// Whether it is a record of an internal topic or a command, which the other codec lacks.
fn is_only_ours(message: &Descriptor) -> bool {
    message.name.ends_with("Key")
        || message.name.ends_with("Value")
        || sordini_wire::api::ApiKey(message.api_key).is_command()
}

/// Every version of a message that both know.
fn common() -> Vec<(&'static Descriptor, Oracle, Vec<i16>)> {
    let oracles = oracles();
    let is_known = |m: &&Descriptor| !is_only_ours(m) && !m.name.starts_with("StreamsGroup");
    let on_the_wire = MESSAGES.iter().filter(is_known).count();
    assert_eq!(oracles.len(), on_the_wire, "every message has an oracle");
    let with_versions = |oracle: Oracle| {
        let message = MESSAGES.iter().find(|m| m.name == oracle.name).expect("it has a table");
        let versions = message.versions.clone().filter(|v| oracle.versions.contains(v)).collect();
        (message, oracle, versions)
    };
    oracles.into_iter().map(with_versions).collect()
}

#[test]
fn a_published_codec_reads_and_writes_the_same_bytes() {
    for (message, oracle, versions) in common() {
        for version in versions {
            let mut config = ProptestConfig::with_cases(32);
            config.failure_persistence = None;
            let choices = prop::collection::vec(any::<u8>(), 0..600);
            TestRunner::new(config)
                .run(&choices, |choices| {
                    let bytes = Generator::new(&choices, false).message(message, version);
                    prop_assert_eq!((oracle.copy)(bytes.clone(), version), Ok(bytes));
                    Ok(())
                })
                .unwrap_or_else(|e| panic!("{} v{version}: {e}", message.name));
        }
    }
}

#[test]
fn a_published_codec_has_the_same_defaults() {
    for (message, oracle, versions) in common() {
        for version in versions {
            let (theirs, ours) = (oracle.defaults)(version)
                .unwrap_or_else(|e| panic!("{} v{version}: {e}", message.name));
            assert_eq!(ours, theirs, "{} v{version}", message.name);
        }
    }
}

#[test]
fn a_published_codec_has_the_same_defaults_inside() {
    let mut different = BTreeSet::new();
    nested! {
        different;
        produce ProduceRequest, produce_request: TopicProduceData PartitionProduceData;
        produce ProduceResponse, produce_response: TopicProduceResponse PartitionProduceResponse BatchIndexAndErrorMessage LeaderIdAndEpoch NodeEndpoint;
        fetch FetchRequest, fetch_request: ReplicaState FetchTopic FetchPartition ForgottenTopic;
        fetch FetchResponse, fetch_response: FetchableTopicResponse PartitionData EpochEndOffset LeaderIdAndEpoch SnapshotId AbortedTransaction NodeEndpoint;
        list_offsets ListOffsetsRequest, list_offsets_request: ListOffsetsTopic ListOffsetsPartition;
        list_offsets ListOffsetsResponse, list_offsets_response: ListOffsetsTopicResponse ListOffsetsPartitionResponse;
        metadata MetadataRequest, metadata_request: MetadataRequestTopic;
        metadata MetadataResponse, metadata_response: MetadataResponseBroker MetadataResponseTopic MetadataResponsePartition;
        api_versions ApiVersionsResponse, api_versions_response: ApiVersion SupportedFeatureKey FinalizedFeatureKey;
        create_topics CreateTopicsRequest, create_topics_request: CreatableTopic CreatableReplicaAssignment CreatableTopicConfig;
        create_topics CreateTopicsResponse, create_topics_response: CreatableTopicResult CreatableTopicConfigs;
        delete_topics DeleteTopicsRequest, delete_topics_request: DeleteTopicState;
        delete_topics DeleteTopicsResponse, delete_topics_response: DeletableTopicResult;
        delete_records DeleteRecordsRequest, delete_records_request: DeleteRecordsTopic DeleteRecordsPartition;
        delete_records DeleteRecordsResponse, delete_records_response: DeleteRecordsTopicResult DeleteRecordsPartitionResult;
        offset_for_leader_epoch OffsetForLeaderEpochRequest, offset_for_leader_epoch_request: OffsetForLeaderTopic OffsetForLeaderPartition;
        offset_for_leader_epoch OffsetForLeaderEpochResponse, offset_for_leader_epoch_response: OffsetForLeaderTopicResult EpochEndOffset;
        describe_configs DescribeConfigsRequest, describe_configs_request: DescribeConfigsResource;
        describe_configs DescribeConfigsResponse, describe_configs_response: DescribeConfigsResult DescribeConfigsResourceResult DescribeConfigsSynonym;
        alter_configs AlterConfigsRequest, alter_configs_request: AlterConfigsResource AlterableConfig;
        alter_configs AlterConfigsResponse, alter_configs_response: AlterConfigsResourceResponse;
        incremental_alter_configs IncrementalAlterConfigsRequest, incremental_alter_configs_request: AlterConfigsResource AlterableConfig;
        incremental_alter_configs IncrementalAlterConfigsResponse, incremental_alter_configs_response: AlterConfigsResourceResponse;
        describe_log_dirs DescribeLogDirsRequest, describe_log_dirs_request: DescribableLogDirTopic;
        describe_log_dirs DescribeLogDirsResponse, describe_log_dirs_response: DescribeLogDirsResult DescribeLogDirsTopic DescribeLogDirsPartition;
        create_partitions CreatePartitionsRequest, create_partitions_request: CreatePartitionsTopic CreatePartitionsAssignment;
        create_partitions CreatePartitionsResponse, create_partitions_response: CreatePartitionsTopicResult;
        describe_cluster DescribeClusterResponse, describe_cluster_response: DescribeClusterBroker;
        elect_leaders ElectLeadersRequest, elect_leaders_request: TopicPartitions;
        elect_leaders ElectLeadersResponse, elect_leaders_response: ReplicaElectionResult PartitionResult;
        alter_partition_reassignments AlterPartitionReassignmentsRequest, alter_partition_reassignments_request: ReassignableTopic ReassignablePartition;
        alter_partition_reassignments AlterPartitionReassignmentsResponse, alter_partition_reassignments_response: ReassignableTopicResponse ReassignablePartitionResponse;
        list_partition_reassignments ListPartitionReassignmentsRequest, list_partition_reassignments_request: ListPartitionReassignmentsTopics;
        list_partition_reassignments ListPartitionReassignmentsResponse, list_partition_reassignments_response: OngoingTopicReassignment OngoingPartitionReassignment;
        describe_quorum DescribeQuorumResponse, describe_quorum_response: ReplicaState Node Listener;
        describe_topic_partitions DescribeTopicPartitionsRequest, describe_topic_partitions_request: TopicRequest Cursor;
        describe_topic_partitions DescribeTopicPartitionsResponse, describe_topic_partitions_response: DescribeTopicPartitionsResponseTopic DescribeTopicPartitionsResponsePartition Cursor;
        add_partitions_to_txn AddPartitionsToTxnRequest, add_partitions_to_txn_request: AddPartitionsToTxnTransaction AddPartitionsToTxnTopic;
        add_partitions_to_txn AddPartitionsToTxnResponse, add_partitions_to_txn_response: AddPartitionsToTxnResult AddPartitionsToTxnTopicResult AddPartitionsToTxnPartitionResult;
        write_txn_markers WriteTxnMarkersRequest, write_txn_markers_request: WritableTxnMarker WritableTxnMarkerTopic;
        write_txn_markers WriteTxnMarkersResponse, write_txn_markers_response: WritableTxnMarkerResult WritableTxnMarkerTopicResult WritableTxnMarkerPartitionResult;
        txn_offset_commit TxnOffsetCommitRequest, txn_offset_commit_request: TxnOffsetCommitRequestTopic TxnOffsetCommitRequestPartition;
        txn_offset_commit TxnOffsetCommitResponse, txn_offset_commit_response: TxnOffsetCommitResponseTopic TxnOffsetCommitResponsePartition;
        describe_producers DescribeProducersRequest, describe_producers_request: TopicRequest;
        describe_producers DescribeProducersResponse, describe_producers_response: TopicResponse PartitionResponse ProducerState;
        describe_transactions DescribeTransactionsResponse, describe_transactions_response: TransactionState TopicData;
        list_transactions ListTransactionsResponse, list_transactions_response: TransactionState;
        find_coordinator FindCoordinatorResponse, find_coordinator_response: Coordinator;
        join_group JoinGroupRequest, join_group_request: JoinGroupRequestProtocol;
        join_group JoinGroupResponse, join_group_response: JoinGroupResponseMember;
        leave_group LeaveGroupRequest, leave_group_request: MemberIdentity;
        leave_group LeaveGroupResponse, leave_group_response: MemberResponse;
        sync_group SyncGroupRequest, sync_group_request: SyncGroupRequestAssignment;
        describe_groups DescribeGroupsResponse, describe_groups_response: DescribedGroup DescribedGroupMember;
        list_groups ListGroupsResponse, list_groups_response: ListedGroup;
        delete_groups DeleteGroupsResponse, delete_groups_response: DeletableGroupResult;
        describe_acls DescribeAclsResponse, describe_acls_response: DescribeAclsResource AclDescription;
        create_acls CreateAclsRequest, create_acls_request: AclCreation;
        create_acls CreateAclsResponse, create_acls_response: AclCreationResult;
        delete_acls DeleteAclsRequest, delete_acls_request: DeleteAclsFilter;
        delete_acls DeleteAclsResponse, delete_acls_response: DeleteAclsFilterResult DeleteAclsMatchingAcl;
        describe_client_quotas DescribeClientQuotasRequest, describe_client_quotas_request: ComponentData;
        describe_client_quotas DescribeClientQuotasResponse, describe_client_quotas_response: EntryData EntityData ValueData;
        alter_client_quotas AlterClientQuotasRequest, alter_client_quotas_request: EntryData EntityData OpData;
        describe_user_scram_credentials DescribeUserScramCredentialsRequest, describe_user_scram_credentials_request: UserName;
        describe_user_scram_credentials DescribeUserScramCredentialsResponse, describe_user_scram_credentials_response: DescribeUserScramCredentialsResult CredentialInfo;
        alter_user_scram_credentials AlterUserScramCredentialsRequest, alter_user_scram_credentials_request: ScramCredentialDeletion ScramCredentialUpsertion;
        alter_user_scram_credentials AlterUserScramCredentialsResponse, alter_user_scram_credentials_response: AlterUserScramCredentialsResult;
        offset_delete OffsetDeleteRequest, offset_delete_request: OffsetDeleteRequestTopic OffsetDeleteRequestPartition;
        offset_delete OffsetDeleteResponse, offset_delete_response: OffsetDeleteResponseTopic OffsetDeleteResponsePartition;
        offset_commit OffsetCommitRequest, offset_commit_request: OffsetCommitRequestTopic OffsetCommitRequestPartition;
        offset_commit OffsetCommitResponse, offset_commit_response: OffsetCommitResponseTopic OffsetCommitResponsePartition;
        offset_fetch OffsetFetchRequest, offset_fetch_request: OffsetFetchRequestGroup OffsetFetchRequestTopic OffsetFetchRequestTopics;
        offset_fetch OffsetFetchResponse, offset_fetch_response: OffsetFetchResponseGroup OffsetFetchResponseTopic OffsetFetchResponseTopics OffsetFetchResponsePartition OffsetFetchResponsePartitions;
        consumer_group_heartbeat ConsumerGroupHeartbeatRequest, consumer_group_heartbeat_request: TopicPartitions;
        consumer_group_heartbeat ConsumerGroupHeartbeatResponse, consumer_group_heartbeat_response: Assignment TopicPartitions;
        consumer_group_describe ConsumerGroupDescribeResponse, consumer_group_describe_response: DescribedGroup Member Assignment TopicPartitions;
    }
    // Kafka's default for records is null, theirs is empty. A snapshot id never stands in a version
    // below 12, but they would write it there.
    let known = BTreeSet::from(["PartitionData", "PartitionProduceData", "SnapshotId"]);
    assert_eq!(different, known);
    assert_eq!(ours::produce::PartitionProduceData::default().records, None);
    assert_eq!(ours::fetch::PartitionData::default().records, None);
}

/// So that the comparison is not empty.
#[test]
fn most_versions_are_compared() {
    let count = |messages: &mut dyn Iterator<Item = usize>| messages.sum::<usize>();
    let on_the_wire = MESSAGES.iter().filter(|m| !is_only_ours(m));
    let all = count(&mut on_the_wire.map(|m| m.versions.clone().count()));
    let compared = count(&mut common().iter().map(|(_, _, versions)| versions.len()));
    println!("{compared} of {all} versions");
    assert!(compared * 100 >= all * 95, "{compared} of {all}");
}
