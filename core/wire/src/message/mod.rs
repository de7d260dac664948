//! Kafka's messages: one table per API, in a file of its own.
//!
//! The notation is explained in [`crate::table`]; names are those of Kafka's own schemas. A new API
//! is a file with its two tables, and a line in the list below.

pub mod commands;
mod descriptor;
pub mod header;

pub use descriptor::{Descriptor, MESSAGES};

use crate::primitive::{DecodeError, Problem, Reader, Writer};
use crate::table::visit::Visitor;
use crate::table::{At, Wire};
use bytes::Bytes;
use std::ops::RangeInclusive;

/// A request, a response, a header, or a key or value of [`crate::record`]: a struct that has
/// versions of its own.
pub trait Message: Wire {
    /// Kafka's name for it.
    const NAME: &'static str;
    /// Key of its API; -1 for headers and records.
    const API_KEY: i16;
    /// Versions that the table has.
    const VERSIONS: RangeInclusive<i16>;
    /// The first flexible version (KIP-482); [`i16::MAX`] if none is.
    const FLEXIBLE: i16;

    /// Takes a message from the reader and leaves there what follows it.
    fn decode(r: &mut Reader, version: i16) -> Result<Self, DecodeError> {
        if !Self::VERSIONS.contains(&version) {
            let (min, max) = Self::VERSIONS.into_inner();
            return Err(r.error(Problem::Version { min, max }).of(Self::NAME, version));
        }
        Self::read(r, At::new(version, Self::FLEXIBLE)).map_err(|e| e.of(Self::NAME, version))
    }

    /// Appends the message to the writer. The version must be one of [`Message::VERSIONS`].
    fn encode(&self, w: &mut Writer, version: i16) {
        assert!(Self::VERSIONS.contains(&version), "{} has no version {version}", Self::NAME);
        self.write(w, At::new(version, Self::FLEXIBLE));
    }

    /// The message alone, in one piece; it must hold no external records.
    fn to_bytes(&self, version: i16) -> Bytes {
        let mut w = Writer::new();
        self.encode(&mut w, version);
        w.finish_joined()
    }

    /// Shows the fields that the version has.
    fn walk(&self, version: i16, visitor: &mut dyn Visitor) {
        self.visit(At::new(version, Self::FLEXIBLE), visitor);
    }
}

/// Passes the list of APIs that have tables, ascending by key, to the macro `$callback`.
///
/// The modules here, [`MESSAGES`], the broker's `Response` enum and the comparison with a published
/// codec are all generated from it, so none of them can miss an API.
#[macro_export]
macro_rules! with_api_messages { ($callback:ident $($more:tt)*) => { $callback! {
    Produce: produce ProduceRequest ProduceResponse;
    Fetch: fetch FetchRequest FetchResponse;
    ListOffsets: list_offsets ListOffsetsRequest ListOffsetsResponse;
    Metadata: metadata MetadataRequest MetadataResponse;
    OffsetCommit: offset_commit OffsetCommitRequest OffsetCommitResponse;
    OffsetFetch: offset_fetch OffsetFetchRequest OffsetFetchResponse;
    FindCoordinator: find_coordinator FindCoordinatorRequest FindCoordinatorResponse;
    JoinGroup: join_group JoinGroupRequest JoinGroupResponse;
    Heartbeat: heartbeat HeartbeatRequest HeartbeatResponse;
    LeaveGroup: leave_group LeaveGroupRequest LeaveGroupResponse;
    SyncGroup: sync_group SyncGroupRequest SyncGroupResponse;
    DescribeGroups: describe_groups DescribeGroupsRequest DescribeGroupsResponse;
    ListGroups: list_groups ListGroupsRequest ListGroupsResponse;
    SaslHandshake: sasl_handshake SaslHandshakeRequest SaslHandshakeResponse;
    ApiVersions: api_versions ApiVersionsRequest ApiVersionsResponse;
    CreateTopics: create_topics CreateTopicsRequest CreateTopicsResponse;
    DeleteTopics: delete_topics DeleteTopicsRequest DeleteTopicsResponse;
    DeleteRecords: delete_records DeleteRecordsRequest DeleteRecordsResponse;
    InitProducerId: init_producer_id InitProducerIdRequest InitProducerIdResponse;
    OffsetForLeaderEpoch: offset_for_leader_epoch OffsetForLeaderEpochRequest OffsetForLeaderEpochResponse;
    AddPartitionsToTxn: add_partitions_to_txn AddPartitionsToTxnRequest AddPartitionsToTxnResponse;
    AddOffsetsToTxn: add_offsets_to_txn AddOffsetsToTxnRequest AddOffsetsToTxnResponse;
    EndTxn: end_txn EndTxnRequest EndTxnResponse;
    WriteTxnMarkers: write_txn_markers WriteTxnMarkersRequest WriteTxnMarkersResponse;
    TxnOffsetCommit: txn_offset_commit TxnOffsetCommitRequest TxnOffsetCommitResponse;
    DescribeAcls: describe_acls DescribeAclsRequest DescribeAclsResponse;
    CreateAcls: create_acls CreateAclsRequest CreateAclsResponse;
    DeleteAcls: delete_acls DeleteAclsRequest DeleteAclsResponse;
    DescribeConfigs: describe_configs DescribeConfigsRequest DescribeConfigsResponse;
    AlterConfigs: alter_configs AlterConfigsRequest AlterConfigsResponse;
    AlterReplicaLogDirs: alter_replica_log_dirs AlterReplicaLogDirsRequest AlterReplicaLogDirsResponse;
    DescribeLogDirs: describe_log_dirs DescribeLogDirsRequest DescribeLogDirsResponse;
    SaslAuthenticate: sasl_authenticate SaslAuthenticateRequest SaslAuthenticateResponse;
    CreatePartitions: create_partitions CreatePartitionsRequest CreatePartitionsResponse;
    CreateDelegationToken: create_delegation_token CreateDelegationTokenRequest CreateDelegationTokenResponse;
    RenewDelegationToken: renew_delegation_token RenewDelegationTokenRequest RenewDelegationTokenResponse;
    ExpireDelegationToken: expire_delegation_token ExpireDelegationTokenRequest ExpireDelegationTokenResponse;
    DescribeDelegationToken: describe_delegation_token DescribeDelegationTokenRequest DescribeDelegationTokenResponse;
    DeleteGroups: delete_groups DeleteGroupsRequest DeleteGroupsResponse;
    ElectLeaders: elect_leaders ElectLeadersRequest ElectLeadersResponse;
    IncrementalAlterConfigs: incremental_alter_configs IncrementalAlterConfigsRequest IncrementalAlterConfigsResponse;
    AlterPartitionReassignments: alter_partition_reassignments AlterPartitionReassignmentsRequest AlterPartitionReassignmentsResponse;
    ListPartitionReassignments: list_partition_reassignments ListPartitionReassignmentsRequest ListPartitionReassignmentsResponse;
    OffsetDelete: offset_delete OffsetDeleteRequest OffsetDeleteResponse;
    DescribeClientQuotas: describe_client_quotas DescribeClientQuotasRequest DescribeClientQuotasResponse;
    AlterClientQuotas: alter_client_quotas AlterClientQuotasRequest AlterClientQuotasResponse;
    DescribeUserScramCredentials: describe_user_scram_credentials DescribeUserScramCredentialsRequest DescribeUserScramCredentialsResponse;
    AlterUserScramCredentials: alter_user_scram_credentials AlterUserScramCredentialsRequest AlterUserScramCredentialsResponse;
    DescribeQuorum: describe_quorum DescribeQuorumRequest DescribeQuorumResponse;
    UpdateFeatures: update_features UpdateFeaturesRequest UpdateFeaturesResponse;
    DescribeCluster: describe_cluster DescribeClusterRequest DescribeClusterResponse;
    DescribeProducers: describe_producers DescribeProducersRequest DescribeProducersResponse;
    UnregisterBroker: unregister_broker UnregisterBrokerRequest UnregisterBrokerResponse;
    DescribeTransactions: describe_transactions DescribeTransactionsRequest DescribeTransactionsResponse;
    ListTransactions: list_transactions ListTransactionsRequest ListTransactionsResponse;
    ConsumerGroupHeartbeat: consumer_group_heartbeat ConsumerGroupHeartbeatRequest ConsumerGroupHeartbeatResponse;
    ConsumerGroupDescribe: consumer_group_describe ConsumerGroupDescribeRequest ConsumerGroupDescribeResponse;
    GetTelemetrySubscriptions: get_telemetry_subscriptions
        GetTelemetrySubscriptionsRequest GetTelemetrySubscriptionsResponse;
    PushTelemetry: push_telemetry PushTelemetryRequest PushTelemetryResponse;
    ListConfigResources: list_config_resources ListConfigResourcesRequest ListConfigResourcesResponse;
    DescribeTopicPartitions: describe_topic_partitions DescribeTopicPartitionsRequest DescribeTopicPartitionsResponse;
    ShareGroupHeartbeat: share_group_heartbeat
        ShareGroupHeartbeatRequest ShareGroupHeartbeatResponse;
    ShareGroupDescribe: share_group_describe ShareGroupDescribeRequest ShareGroupDescribeResponse;
    ShareFetch: share_fetch ShareFetchRequest ShareFetchResponse;
    ShareAcknowledge: share_acknowledge ShareAcknowledgeRequest ShareAcknowledgeResponse;
    StreamsGroupHeartbeat: streams_group_heartbeat
        StreamsGroupHeartbeatRequest StreamsGroupHeartbeatResponse;
    StreamsGroupDescribe: streams_group_describe
        StreamsGroupDescribeRequest StreamsGroupDescribeResponse;
    DescribeShareGroupOffsets: describe_share_group_offsets
        DescribeShareGroupOffsetsRequest DescribeShareGroupOffsetsResponse;
    AlterShareGroupOffsets: alter_share_group_offsets
        AlterShareGroupOffsetsRequest AlterShareGroupOffsetsResponse;
    DeleteShareGroupOffsets: delete_share_group_offsets
        DeleteShareGroupOffsetsRequest DeleteShareGroupOffsetsResponse;
    $($more)*
} }; }

/// Like [`with_api_messages`], followed by Sordini's own APIs.
#[macro_export]
macro_rules! with_all_messages { ($callback:ident) => { $crate::with_api_messages! { $callback
    DescribeMirrors: commands DescribeMirrorsRequest DescribeMirrorsResponse;
    CreateMirror: commands CreateMirrorRequest CreateMirrorResponse;
    UpdateMirror: commands UpdateMirrorRequest UpdateMirrorResponse;
    DeleteMirror: commands DeleteMirrorRequest DeleteMirrorResponse;
    StartMirror: commands StartMirrorRequest StartMirrorResponse;
    PauseMirror: commands PauseMirrorRequest PauseMirrorResponse;
    ResumeMirror: commands ResumeMirrorRequest ResumeMirrorResponse;
    StopMirror: commands StopMirrorRequest StopMirrorResponse;
    FenceTopics: commands FenceTopicsRequest FenceTopicsResponse;
    UnfenceTopics: commands UnfenceTopicsRequest UnfenceTopicsResponse;
    ReleaseMirror: commands ReleaseMirrorRequest ReleaseMirrorResponse;
    AdoptTopics: commands AdoptTopicsRequest AdoptTopicsResponse;
    SetMirrorExclusions: commands SetMirrorExclusionsRequest SetMirrorExclusionsResponse;
    AssumeOpenSource: commands AssumeOpenSourceRequest AssumeOpenSourceResponse;
    DescribeStore: commands DescribeStoreRequest DescribeStoreResponse;
    PlanStoreMove: commands PlanStoreMoveRequest PlanStoreMoveResponse;
    PlanStoreClean: commands PlanStoreCleanRequest PlanStoreCleanResponse;
    PollStoreJob: commands PollStoreJobRequest PollStoreJobResponse;
    ExecuteStoreJob: commands ExecuteStoreJobRequest ExecuteStoreJobResponse;
    SkipChunk: commands SkipChunkRequest SkipChunkResponse;
    DescribeBalancer: commands DescribeBalancerRequest DescribeBalancerResponse;
    DescribeBalanceHistory: commands DescribeBalanceHistoryRequest DescribeBalanceHistoryResponse;
    ExplainBalance: commands ExplainBalanceRequest ExplainBalanceResponse;
    PollBalancePlan: commands PollBalancePlanRequest PollBalancePlanResponse;
} }; }

macro_rules! modules {
    ($($Api:ident: $module:ident $Request:ident $Response:ident;)*) => {
        $(pub mod $module;)*
    };
}

with_api_messages!(modules);
