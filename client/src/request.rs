//! Pairs each request type with its response type.

use sordini_wire::message::Message;
use sordini_wire::message::{
    add_partitions_to_txn, alter_client_quotas, alter_partition_reassignments,
    alter_share_group_offsets, alter_user_scram_credentials, api_versions, consumer_group_describe,
    create_acls, create_delegation_token, create_partitions, create_topics, delete_acls,
    delete_groups, delete_records, delete_share_group_offsets, delete_topics, describe_acls,
    describe_client_quotas, describe_cluster, describe_configs, describe_delegation_token,
    describe_groups, describe_log_dirs, describe_producers, describe_quorum,
    describe_share_group_offsets, describe_transactions, describe_user_scram_credentials,
    elect_leaders, end_txn, expire_delegation_token, fetch, find_coordinator, heartbeat,
    incremental_alter_configs, init_producer_id, join_group, leave_group, list_config_resources,
    list_groups, list_offsets, list_partition_reassignments, list_transactions, metadata,
    offset_commit, offset_delete, offset_fetch, offset_for_leader_epoch, produce,
    renew_delegation_token, sasl_authenticate, sasl_handshake, share_acknowledge, share_fetch,
    share_group_describe, share_group_heartbeat, streams_group_describe, streams_group_heartbeat,
    sync_group, unregister_broker, update_features, write_txn_markers,
};

/// A request that the client can send.
pub trait Request: Message {
    /// Its response, which has the same version.
    type Response: Message;
}

macro_rules! pairs {
    ($($module:ident: $request:ident => $response:ident;)*) => { $(
        impl Request for $module::$request {
            type Response = $module::$response;
        }
    )* };
}

pairs! {
    add_partitions_to_txn: AddPartitionsToTxnRequest => AddPartitionsToTxnResponse;
    alter_partition_reassignments: AlterPartitionReassignmentsRequest
        => AlterPartitionReassignmentsResponse;
    api_versions: ApiVersionsRequest => ApiVersionsResponse;
    consumer_group_describe: ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse;
    create_acls: CreateAclsRequest => CreateAclsResponse;
    create_partitions: CreatePartitionsRequest => CreatePartitionsResponse;
    create_topics: CreateTopicsRequest => CreateTopicsResponse;
    delete_acls: DeleteAclsRequest => DeleteAclsResponse;
    delete_groups: DeleteGroupsRequest => DeleteGroupsResponse;
    delete_records: DeleteRecordsRequest => DeleteRecordsResponse;
    delete_topics: DeleteTopicsRequest => DeleteTopicsResponse;
    describe_acls: DescribeAclsRequest => DescribeAclsResponse;
    describe_cluster: DescribeClusterRequest => DescribeClusterResponse;
    describe_configs: DescribeConfigsRequest => DescribeConfigsResponse;
    describe_log_dirs: DescribeLogDirsRequest => DescribeLogDirsResponse;
    describe_quorum: DescribeQuorumRequest => DescribeQuorumResponse;
    describe_groups: DescribeGroupsRequest => DescribeGroupsResponse;
    elect_leaders: ElectLeadersRequest => ElectLeadersResponse;
    end_txn: EndTxnRequest => EndTxnResponse;
    fetch: FetchRequest => FetchResponse;
    find_coordinator: FindCoordinatorRequest => FindCoordinatorResponse;
    heartbeat: HeartbeatRequest => HeartbeatResponse;
    incremental_alter_configs: IncrementalAlterConfigsRequest => IncrementalAlterConfigsResponse;
    init_producer_id: InitProducerIdRequest => InitProducerIdResponse;
    join_group: JoinGroupRequest => JoinGroupResponse;
    leave_group: LeaveGroupRequest => LeaveGroupResponse;
    list_groups: ListGroupsRequest => ListGroupsResponse;
    list_partition_reassignments: ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse;
    list_offsets: ListOffsetsRequest => ListOffsetsResponse;
    metadata: MetadataRequest => MetadataResponse;
    offset_commit: OffsetCommitRequest => OffsetCommitResponse;
    offset_fetch: OffsetFetchRequest => OffsetFetchResponse;
    offset_for_leader_epoch: OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse;
    produce: ProduceRequest => ProduceResponse;
    share_acknowledge: ShareAcknowledgeRequest => ShareAcknowledgeResponse;
    share_fetch: ShareFetchRequest => ShareFetchResponse;
    share_group_describe: ShareGroupDescribeRequest => ShareGroupDescribeResponse;
    share_group_heartbeat: ShareGroupHeartbeatRequest => ShareGroupHeartbeatResponse;
    alter_share_group_offsets: AlterShareGroupOffsetsRequest => AlterShareGroupOffsetsResponse;
    delete_share_group_offsets: DeleteShareGroupOffsetsRequest => DeleteShareGroupOffsetsResponse;
    describe_share_group_offsets: DescribeShareGroupOffsetsRequest
        => DescribeShareGroupOffsetsResponse;
    streams_group_describe: StreamsGroupDescribeRequest => StreamsGroupDescribeResponse;
    streams_group_heartbeat: StreamsGroupHeartbeatRequest => StreamsGroupHeartbeatResponse;
    sync_group: SyncGroupRequest => SyncGroupResponse;
    update_features: UpdateFeaturesRequest => UpdateFeaturesResponse;
    sasl_handshake: SaslHandshakeRequest => SaslHandshakeResponse;
    sasl_authenticate: SaslAuthenticateRequest => SaslAuthenticateResponse;
    create_delegation_token: CreateDelegationTokenRequest => CreateDelegationTokenResponse;
    describe_delegation_token: DescribeDelegationTokenRequest => DescribeDelegationTokenResponse;
    expire_delegation_token: ExpireDelegationTokenRequest => ExpireDelegationTokenResponse;
    describe_user_scram_credentials: DescribeUserScramCredentialsRequest => DescribeUserScramCredentialsResponse;
    alter_user_scram_credentials: AlterUserScramCredentialsRequest => AlterUserScramCredentialsResponse;
    describe_client_quotas: DescribeClientQuotasRequest => DescribeClientQuotasResponse;
    alter_client_quotas: AlterClientQuotasRequest => AlterClientQuotasResponse;
    describe_producers: DescribeProducersRequest => DescribeProducersResponse;
    describe_transactions: DescribeTransactionsRequest => DescribeTransactionsResponse;
    list_config_resources: ListConfigResourcesRequest => ListConfigResourcesResponse;
    list_transactions: ListTransactionsRequest => ListTransactionsResponse;
    offset_delete: OffsetDeleteRequest => OffsetDeleteResponse;
    renew_delegation_token: RenewDelegationTokenRequest => RenewDelegationTokenResponse;
    unregister_broker: UnregisterBrokerRequest => UnregisterBrokerResponse;
    write_txn_markers: WriteTxnMarkersRequest => WriteTxnMarkersResponse;
}
