//! Responses as values. Each is encoded once, when it is sent.
//!
//! A response that waits can still time out ([`Response::time_out`]) or lose its leader
//! ([`Response::depose`]). Its successful items then get an error that leaves the outcome open.

mod errors;
pub mod group;
pub mod produce;

use crate::base::Call;
use crate::counts::Errors;
use crate::fetch::ReadError;
use crate::seam::{Body, Part};
use smallvec::SmallVec;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::add_offsets_to_txn::AddOffsetsToTxnResponse;
use sordini_wire::message::add_partitions_to_txn::AddPartitionsToTxnResponse;
use sordini_wire::message::alter_client_quotas::AlterClientQuotasResponse;
use sordini_wire::message::alter_configs::AlterConfigsResponse;
use sordini_wire::message::alter_partition_reassignments::AlterPartitionReassignmentsResponse;
use sordini_wire::message::alter_replica_log_dirs::AlterReplicaLogDirsResponse;
use sordini_wire::message::alter_user_scram_credentials::AlterUserScramCredentialsResponse;
use sordini_wire::message::api_versions::ApiVersionsResponse;
use sordini_wire::message::consumer_group_describe::ConsumerGroupDescribeResponse;
use sordini_wire::message::consumer_group_heartbeat::ConsumerGroupHeartbeatResponse;
use sordini_wire::message::create_acls::CreateAclsResponse;
use sordini_wire::message::create_delegation_token::CreateDelegationTokenResponse;
use sordini_wire::message::create_partitions::CreatePartitionsResponse;
use sordini_wire::message::create_topics::CreateTopicsResponse;
use sordini_wire::message::delete_acls::DeleteAclsResponse;
use sordini_wire::message::delete_groups::DeleteGroupsResponse;
use sordini_wire::message::delete_records::DeleteRecordsResponse;
use sordini_wire::message::delete_topics::DeleteTopicsResponse;
use sordini_wire::message::describe_acls::DescribeAclsResponse;
use sordini_wire::message::describe_client_quotas::DescribeClientQuotasResponse;
use sordini_wire::message::describe_cluster::DescribeClusterResponse;
use sordini_wire::message::describe_configs::DescribeConfigsResponse;
use sordini_wire::message::describe_delegation_token::DescribeDelegationTokenResponse;
use sordini_wire::message::describe_groups::DescribeGroupsResponse;
use sordini_wire::message::describe_log_dirs::DescribeLogDirsResponse;
use sordini_wire::message::describe_producers::DescribeProducersResponse;
use sordini_wire::message::describe_quorum::DescribeQuorumResponse;
use sordini_wire::message::describe_topic_partitions::DescribeTopicPartitionsResponse;
use sordini_wire::message::describe_transactions::DescribeTransactionsResponse;
use sordini_wire::message::describe_user_scram_credentials::DescribeUserScramCredentialsResponse;
use sordini_wire::message::elect_leaders::ElectLeadersResponse;
use sordini_wire::message::end_txn::EndTxnResponse;
use sordini_wire::message::expire_delegation_token::ExpireDelegationTokenResponse;
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::find_coordinator::FindCoordinatorResponse;
use sordini_wire::message::heartbeat::HeartbeatResponse;
use sordini_wire::message::incremental_alter_configs::IncrementalAlterConfigsResponse;
use sordini_wire::message::init_producer_id::InitProducerIdResponse;
use sordini_wire::message::join_group::JoinGroupResponse;
use sordini_wire::message::leave_group::LeaveGroupResponse;
use sordini_wire::message::list_config_resources::ListConfigResourcesResponse;
use sordini_wire::message::list_groups::ListGroupsResponse;
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use sordini_wire::message::list_partition_reassignments::ListPartitionReassignmentsResponse;
use sordini_wire::message::list_transactions::ListTransactionsResponse;
use sordini_wire::message::metadata::MetadataResponse;
use sordini_wire::message::offset_commit::OffsetCommitResponse;
use sordini_wire::message::offset_delete::OffsetDeleteResponse;
use sordini_wire::message::offset_fetch::OffsetFetchResponse;
use sordini_wire::message::offset_for_leader_epoch::OffsetForLeaderEpochResponse;
use sordini_wire::message::produce::ProduceResponse;
use sordini_wire::message::renew_delegation_token::RenewDelegationTokenResponse;
use sordini_wire::message::sasl_authenticate::SaslAuthenticateResponse;
use sordini_wire::message::sasl_handshake::SaslHandshakeResponse;
use sordini_wire::message::sync_group::SyncGroupResponse;
use sordini_wire::message::txn_offset_commit::TxnOffsetCommitResponse;
use sordini_wire::message::unregister_broker::UnregisterBrokerResponse;
use sordini_wire::message::update_features::UpdateFeaturesResponse;
use sordini_wire::message::write_txn_markers::WriteTxnMarkersResponse;
use sordini_wire::primitive::{self, EncodeError, Writer};

/// Why the outcome of a request stays unknown.
#[derive(Clone, Copy)]
enum Unknown {
    TimedOut,
    Deposed,
}

impl Unknown {
    /// The error to return. Clients retry after `moved`, at the new leader.
    fn code(self, moved: ErrorCode) -> i16 {
        match self {
            Unknown::TimedOut => ErrorCode::REQUEST_TIMED_OUT.0,
            Unknown::Deposed => moved.0,
        }
    }
}

/// Takes back success, and the error that only a confirmed leader may return.
fn late<'a>(codes: impl Iterator<Item = &'a mut i16>, unconfirmed: ErrorCode, why: Unknown) {
    let codes = codes.filter(|code| [0, unconfirmed.0].contains(code));
    codes.for_each(|code| *code = why.code(ErrorCode::NOT_LEADER_OR_FOLLOWER));
}

/// The same for topic changes. An error that shows whether a topic exists, or its partition count,
/// also depends on metadata that may never be committed.
fn late_topics<'a>(codes: impl Iterator<Item = &'a mut i16>, why: Unknown) {
    let tells = [
        ErrorCode::NONE,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode::TOPIC_ALREADY_EXISTS,
        ErrorCode::INVALID_PARTITIONS,
        ErrorCode::UNKNOWN_TOPIC_ID,
    ];
    let telling = codes.filter(|code| tells.iter().any(|tells| tells.0 == **code));
    telling.for_each(|code| *code = why.code(ErrorCode::NOT_CONTROLLER));
}

macro_rules! responses {
    ($($name:ident($type:ty) $(late $codes:expr)?;)*) => {
        /// The response to a request.
        #[derive(Clone, Debug)]
        #[allow(missing_docs)] // a variant says what its field is
        pub enum Response {
            $($name($type),)*
            /// Record batches that lie in files are named by their place in the list.
            Fetch(FetchResponse, Vec<Part>),
            /// Boxed: it is twice as large as the others.
            FindCoordinator(Box<FindCoordinatorResponse>),
            /// The same.
            JoinGroup(Box<JoinGroupResponse>),
            /// The same.
            CreateDelegationToken(Box<CreateDelegationTokenResponse>),
        }

        $(impl From<$type> for Response {
            fn from(response: $type) -> Response {
                Response::$name(response)
            }
        })*

        impl Response {
            /// The response as a frame.
            fn try_encode(&self, call: Call) -> Result<Body, EncodeError> {
                match self {
                    $(Response::$name(response) => encode(call, response, &[]),)*
                    Response::Fetch(response, files) => encode(call, response, files),
                    Response::FindCoordinator(response) => encode(call, &**response, &[]),
                    Response::JoinGroup(response) => encode(call, &**response, &[]),
                    Response::CreateDelegationToken(response) => encode(call, &**response, &[]),
                }
            }

            fn visit_errors(&self, call: Call, errors: &mut Errors) {
                match self {
                    $(Response::$name(response) => errors::visit(call, response, errors),)*
                    Response::Fetch(response, _) => errors::visit(call, response, errors),
                    Response::FindCoordinator(response) => errors::visit(call, &**response, errors),
                    Response::JoinGroup(response) => errors::visit(call, &**response, errors),
                    Response::CreateDelegationToken(response) => {
                        errors::visit(call, &**response, errors)
                    }
                }
            }

            /// The request has timed out before its changes were committed. False if the API has
            /// no error for that.
            pub fn time_out(&mut self) -> bool {
                self.take_back(Unknown::TimedOut)
            }

            /// The same where this node has lost the leadership, and will never know the outcome.
            pub fn depose(&mut self) -> bool {
                self.take_back(Unknown::Deposed)
            }

            fn take_back(&mut self, why: Unknown) -> bool {
                match self {
                    $($(Response::$name(response) => {
                        let codes: fn(&mut $type, Unknown) = $codes;
                        codes(response, why);
                        true
                    })?)*
                    _ => false,
                }
            }
        }
    };
}

responses! {
    Produce(ProduceResponse) late |a, why| {
        let partitions = a.responses.iter_mut().flat_map(|t| &mut t.partition_responses);
        late(partitions.map(|p| &mut p.error_code), ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, why);
    };
    ListOffsets(ListOffsetsResponse) late |a, _| {
        let partitions = a.topics.iter_mut().flat_map(|t| &mut t.partitions);
        for p in partitions.filter(|p| p.error_code == 0) {
            p.error_code = ErrorCode::NOT_LEADER_OR_FOLLOWER.0;
            (p.offset, p.timestamp, p.leader_epoch) = (-1, -1, -1);
        }
    };
    Metadata(MetadataResponse);
    OffsetCommit(OffsetCommitResponse);
    OffsetFetch(OffsetFetchResponse);
    Heartbeat(HeartbeatResponse) late |a, _| a.error_code = ErrorCode::NOT_COORDINATOR.0;
    LeaveGroup(LeaveGroupResponse);
    SyncGroup(SyncGroupResponse);
    DescribeGroups(DescribeGroupsResponse);
    ListGroups(ListGroupsResponse);
    ApiVersions(ApiVersionsResponse);
    CreateTopics(CreateTopicsResponse) late |a, why| {
        late_topics(a.topics.iter_mut().map(|t| &mut t.error_code), why);
    };
    DeleteTopics(DeleteTopicsResponse) late |a, why| {
        late_topics(a.responses.iter_mut().map(|t| &mut t.error_code), why);
    };
    DeleteRecords(DeleteRecordsResponse) late |a, why| {
        let partitions = a.topics.iter_mut().flat_map(|t| &mut t.partitions);
        late(partitions.map(|p| &mut p.error_code), ErrorCode::OFFSET_OUT_OF_RANGE, why);
    };
    InitProducerId(InitProducerIdResponse);
    OffsetForLeaderEpoch(OffsetForLeaderEpochResponse);
    DescribeAcls(DescribeAclsResponse);
    CreateAcls(CreateAclsResponse);
    DeleteAcls(DeleteAclsResponse);
    DescribeConfigs(DescribeConfigsResponse);
    AlterConfigs(AlterConfigsResponse);
    DescribeLogDirs(DescribeLogDirsResponse);
    CreatePartitions(CreatePartitionsResponse) late |a, why| {
        late_topics(a.results.iter_mut().map(|t| &mut t.error_code), why);
    };
    DeleteGroups(DeleteGroupsResponse);
    IncrementalAlterConfigs(IncrementalAlterConfigsResponse);
    OffsetDelete(OffsetDeleteResponse);
    DescribeCluster(DescribeClusterResponse);
    ConsumerGroupHeartbeat(ConsumerGroupHeartbeatResponse);
    ConsumerGroupDescribe(ConsumerGroupDescribeResponse);
    DescribeTopicPartitions(DescribeTopicPartitionsResponse);
    AddPartitionsToTxn(AddPartitionsToTxnResponse);
    EndTxn(EndTxnResponse);
    TxnOffsetCommit(TxnOffsetCommitResponse);
    AddOffsetsToTxn(AddOffsetsToTxnResponse);
    WriteTxnMarkers(WriteTxnMarkersResponse);
    DescribeProducers(DescribeProducersResponse);
    DescribeTransactions(DescribeTransactionsResponse);
    ListTransactions(ListTransactionsResponse);
    SaslHandshake(SaslHandshakeResponse);
    SaslAuthenticate(SaslAuthenticateResponse);
    DescribeClientQuotas(DescribeClientQuotasResponse);
    AlterClientQuotas(AlterClientQuotasResponse);
    DescribeUserScramCredentials(DescribeUserScramCredentialsResponse);
    AlterUserScramCredentials(AlterUserScramCredentialsResponse);
    ElectLeaders(ElectLeadersResponse);
    AlterPartitionReassignments(AlterPartitionReassignmentsResponse) late |a, why| {
        let partitions = a.responses.iter_mut().flat_map(|t| &mut t.partitions);
        late_topics(partitions.map(|p| &mut p.error_code), why);
    };
    ListPartitionReassignments(ListPartitionReassignmentsResponse);
    DescribeQuorum(DescribeQuorumResponse);
    UnregisterBroker(UnregisterBrokerResponse);
    AlterReplicaLogDirs(AlterReplicaLogDirsResponse);
    RenewDelegationToken(RenewDelegationTokenResponse);
    ExpireDelegationToken(ExpireDelegationTokenResponse);
    DescribeDelegationToken(DescribeDelegationTokenResponse);
    ListConfigResources(ListConfigResourcesResponse);
    UpdateFeatures(UpdateFeaturesResponse) late |a, why| {
        (a.error_code, a.error_message) = (why.code(ErrorCode::NOT_CONTROLLER), None);
        a.results.clear();
    };
}

impl Response {
    /// Sends the response, or closes the connection if the wire format cannot hold it.
    pub fn reply(&self, call: Call) -> Reply {
        match self.try_encode(call) {
            Ok(body) => Reply::Answer(body),
            Err(why) => Reply::Close(format!("its response cannot be encoded: {why}")),
        }
    }

    /// The frame of a response that quotes no client or operator.
    pub fn encode(&self, call: Call) -> Body {
        self.try_encode(call).expect("our own strings are short")
    }

    /// Whether it is a lookup that has found no leader for something.
    pub fn lacks_leader(&self) -> bool {
        let absent = ErrorCode::COORDINATOR_NOT_AVAILABLE.0;
        match self {
            Response::Metadata(response) => {
                response.topics.iter().flat_map(|t| &t.partitions).any(|p| p.leader_id < 0)
            }
            Response::FindCoordinator(response) => {
                response.error_code == absent
                    || response.coordinators.iter().any(|one| one.error_code == absent)
            }
            _ => false,
        }
    }
}

impl From<FindCoordinatorResponse> for Response {
    fn from(response: FindCoordinatorResponse) -> Response {
        Response::FindCoordinator(Box::new(response))
    }
}

impl From<JoinGroupResponse> for Response {
    fn from(response: JoinGroupResponse) -> Response {
        Response::JoinGroup(Box::new(response))
    }
}

impl From<CreateDelegationTokenResponse> for Response {
    fn from(response: CreateDelegationTokenResponse) -> Response {
        Response::CreateDelegationToken(Box::new(response))
    }
}

/// Encodes a response as a frame. `files` are the parts that the message names by their token.
fn encode<M: Message>(call: Call, message: &M, files: &[Part]) -> Result<Body, EncodeError> {
    let mut out = Writer::frame();
    out.i32(call.correlation);
    // The header of ApiVersions stays at version 0: the client does not know yet what the broker
    // speaks.
    if M::FLEXIBLE <= call.version && call.key != ApiKey::API_VERSIONS.0 {
        out.uvarint(0);
    }
    message.encode(&mut out, call.version);
    let mut parts: SmallVec<[Part; 2]> = SmallVec::new();
    for part in out.try_finish()? {
        parts.push(match part {
            primitive::Part::Bytes(bytes) => Part::Memory(bytes),
            primitive::Part::External { token, .. } => files[token as usize].clone(),
        });
    }
    Ok(Body { parts })
}

// A response moves by value into the table of waiting requests, and out of it.
const _: () = assert!(size_of::<Response>() <= 128);

/// How a request ends.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // nearly always a response
pub enum Reply {
    /// With an encoded response.
    Answer(Body),
    /// Without one (acks=0).
    Silence,
    /// With its connection, for this reason.
    Close(String),
}

/// Kafka's error code for a failed read.
pub fn read_error_code(why: ReadError) -> ErrorCode {
    match why {
        ReadError::UnknownPartition => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ReadError::UnknownTopicId => ErrorCode::UNKNOWN_TOPIC_ID,
        ReadError::FencedEpoch => ErrorCode::FENCED_LEADER_EPOCH,
        ReadError::UnknownEpoch => ErrorCode::UNKNOWN_LEADER_EPOCH,
        ReadError::OutOfRange => ErrorCode::OFFSET_OUT_OF_RANGE,
        ReadError::Storage => ErrorCode::KAFKA_STORAGE_ERROR,
        ReadError::NotLeader => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ReadError::TimedOut => ErrorCode::REQUEST_TIMED_OUT,
        ReadError::Denied => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::message::delete_topics::DeletableTopicResult;

    #[test]
    fn a_refusal_that_tells_of_a_deletion_is_as_late_as_a_success() {
        let topic =
            |code: ErrorCode| DeletableTopicResult { error_code: code.0, ..Default::default() };
        let codes =
            [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ErrorCode::NONE, ErrorCode::INVALID_REQUEST];
        let responses = codes.into_iter().map(topic).collect();
        let mut response = Response::from(DeleteTopicsResponse { responses, ..Default::default() });
        response.time_out();
        let Response::DeleteTopics(response) = response else { panic!("another response") };
        let late = ErrorCode::REQUEST_TIMED_OUT.0;
        let told: Vec<i16> = response.responses.iter().map(|topic| topic.error_code).collect();
        assert_eq!(told, [late, late, ErrorCode::INVALID_REQUEST.0], "what nobody can undo stays");
    }
}
