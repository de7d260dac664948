//! Every API, asked by somebody who lacks one of the rights that its row names, and no other.
//!
//! He is refused with Kafka's code, or not told of what he may not see; nothing changes, and no
//! answer has what others have written. The same request of somebody with all rights shows that it
//! would be served. [`asked`] has a request for each right of each row: one of a new API belongs
//! there.

use super::*;
use crate::acl::{ANY, CLUSTER, Kind, Operation};
use crate::api::{Row, TABLE};
use crate::auth::Principal;
use crate::auth::scram::{Hash, ITERATIONS_MIN};
use sordini_wire::message::add_offsets_to_txn::AddOffsetsToTxnRequest;
use sordini_wire::message::add_partitions_to_txn::*;
use sordini_wire::message::alter_client_quotas::{
    self, AlterClientQuotasRequest, EntryData, OpData,
};
use sordini_wire::message::alter_configs::{self, AlterConfigsRequest};
use sordini_wire::message::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use sordini_wire::message::alter_replica_log_dirs::*;
use sordini_wire::message::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};
use sordini_wire::message::consumer_group_describe::ConsumerGroupDescribeRequest;
use sordini_wire::message::consumer_group_heartbeat::*;
use sordini_wire::message::create_acls::{AclCreation, CreateAclsRequest, CreateAclsResponse};
use sordini_wire::message::create_delegation_token::CreateDelegationTokenRequest;
use sordini_wire::message::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use sordini_wire::message::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use sordini_wire::message::delete_groups::DeleteGroupsRequest;
use sordini_wire::message::delete_records::*;
use sordini_wire::message::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use sordini_wire::message::describe_acls::DescribeAclsRequest;
use sordini_wire::message::describe_client_quotas::DescribeClientQuotasRequest;
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use sordini_wire::message::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use sordini_wire::message::describe_groups::DescribeGroupsRequest;
use sordini_wire::message::describe_log_dirs::DescribeLogDirsRequest;
use sordini_wire::message::describe_producers::{self, DescribeProducersRequest};
use sordini_wire::message::describe_quorum::DescribeQuorumRequest;
use sordini_wire::message::describe_topic_partitions::{self, DescribeTopicPartitionsRequest};
use sordini_wire::message::describe_transactions::DescribeTransactionsRequest;
use sordini_wire::message::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use sordini_wire::message::elect_leaders::ElectLeadersRequest;
use sordini_wire::message::end_txn::EndTxnRequest;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::heartbeat::HeartbeatRequest;
use sordini_wire::message::incremental_alter_configs::{self, IncrementalAlterConfigsRequest};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use sordini_wire::message::leave_group::{LeaveGroupRequest, MemberIdentity};
use sordini_wire::message::list_config_resources::ListConfigResourcesRequest;
use sordini_wire::message::list_groups::ListGroupsRequest;
use sordini_wire::message::list_offsets::*;
use sordini_wire::message::list_partition_reassignments::ListPartitionReassignmentsRequest;
use sordini_wire::message::list_transactions::ListTransactionsRequest;
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic};
use sordini_wire::message::offset_commit::*;
use sordini_wire::message::offset_delete::*;
use sordini_wire::message::offset_fetch::*;
use sordini_wire::message::offset_for_leader_epoch::*;
use sordini_wire::message::sync_group::SyncGroupRequest;
use sordini_wire::message::txn_offset_commit::*;
use sordini_wire::message::unregister_broker::UnregisterBrokerRequest;
use sordini_wire::message::update_features::UpdateFeaturesRequest;
use sordini_wire::message::write_txn_markers::*;
use sordini_wire::primitive::{Str, Uuid};
use sordini_wire::table::UnknownTags;
use sordini_wire::table::visit::{FieldName, Visitor};

const TOPIC: &str = "plans";
const GROUP: &str = "team";
const NEW_GROUP: &str = "crew";
const TRANSACTION: &str = "copier";
/// What others have written, and nobody without a right may be sent.
const SECRETS: [&str; 2] = ["launch at dawn", "notes in the margin"];

const STRANGER: ConnId = ConnId(2);

/// What is told to somebody without the right.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Told {
    /// Kafka's code for it.
    Code(i16),
    /// Nothing that has this name.
    Nothing(&'static str),
    /// That he may do nothing with the cluster.
    NoOperations,
    /// Done, but the settings of what was made are not shown.
    Done(i16),
}

const TOPIC_DENIED: Told = Told::Code(29);
const GROUP_DENIED: Told = Told::Code(30);
const CLUSTER_DENIED: Told = Told::Code(31);
const TRANSACTION_DENIED: Told = Told::Code(53);

/// A request for one of the rights of a row, by its place there.
struct Asked {
    right: usize,
    version: i16,
    frame: BytesMut,
    told: Told,
}

/// Error codes of an answer, and what it says of authorized operations.
#[derive(Debug, Default)]
struct Seen {
    field: &'static str,
    codes: Vec<i16>,
    cluster_operations: Option<i64>,
}

impl Visitor for Seen {
    fn begin_struct(&mut self) {}
    fn field(&mut self, name: FieldName) {
        self.field = name.0;
    }
    fn end_struct(&mut self, _: &UnknownTags) {}
    fn begin_array(&mut self, _: usize) {}
    fn end_array(&mut self) {}
    fn null(&mut self) {}
    fn bool(&mut self, _: bool) {}
    fn int(&mut self, value: i64) {
        if self.field.ends_with("error_code") {
            self.codes.push(value as i16);
        }
        if self.field == "cluster_authorized_operations" {
            self.cluster_operations = Some(value);
        }
    }
    fn float(&mut self, _: f64) {}
    fn uuid(&mut self, _: Uuid) {}
    fn string(&mut self, _: &str) {}
    fn bytes(&mut self, _: &[u8]) {}
    fn records(&mut self, _: &Records) {}
}

fn contains(answer: &[u8], text: &str) -> bool {
    answer.windows(text.len()).any(|piece| piece == text.as_bytes())
}

/// Who may what: everything, but for what is denied.
fn grant(rig: &mut Rig, denied: &[(Operation, Kind)]) {
    let acl = |operation: Operation, kind: Kind, permission_type| AclCreation {
        resource_type: kind as i8,
        resource_name: if kind == Kind::Cluster { CLUSTER } else { ANY }.into(),
        principal: "User:mallory".into(),
        host: ANY.into(),
        operation: operation as i8,
        permission_type,
        ..Default::default()
    };
    let kinds = [Kind::Topic, Kind::Group, Kind::Cluster, Kind::TransactionalId, Kind::User];
    let allowed = kinds.iter().map(|kind| acl(Operation::Every, *kind, 3));
    let denied = denied.iter().map(|(operation, kind)| acl(*operation, *kind, 2));
    let creations = allowed.chain(denied).collect();
    let request = CreateAclsRequest { creations, ..Default::default() };
    let answer: CreateAclsResponse = rig.ask(&request, 3);
    assert!(answer.results.iter().all(|result| result.error_code == 0), "{answer:?}");
}

/// A broker with something of each kind, an administrator, and somebody who lacks some rights.
fn broker(denied: &[(Operation, Kind)]) -> Rig {
    let given = [
        ("authorizer.class.name", crate::acl::authorizer::CLASS),
        ("super.users", "User:root"),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
        ("group.initial.rebalance.delay.ms", "0"),
    ];
    let given = given.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let config = BrokerConfig::new(given).expect("keys that there are");
    let storage = StorageConfig::default();
    let mut rig = Rig::of(Shard::new(config, Limits::default(), storage, [7; 32]));
    let be = |rig: &mut Rig, conn: ConnId, name: &str| {
        let session = rig.shard.sessions.get_mut(&conn).expect("it was opened");
        session.principal = Principal::user(name.to_owned());
    };
    be(&mut rig, CONN, "root");
    rig.create(TOPIC, &[]);
    assert_eq!(rig.produce(TOPIC, batch(Codec::None, 0, SECRETS[0].as_bytes())), 0);
    for key_type in [0, 1] {
        let request = FindCoordinatorRequest { key: GROUP.into(), key_type, ..Default::default() };
        let answer: FindCoordinatorResponse = rig.ask(&request, 3);
        assert_eq!(answer.error_code, 0);
    }
    let answer: OffsetCommitResponse = rig.ask(&commit(), 9);
    assert_eq!(answer.topics[0].partitions[0].error_code, 0);
    let answer: ConsumerGroupHeartbeatResponse = rig.ask(&join(NEW_GROUP), 1);
    assert_eq!(answer.error_code, 0);
    let answer: InitProducerIdResponse = rig.ask(&init(Some(TRANSACTION)), 4);
    assert_eq!(answer.error_code, 0);
    let request = add_partitions(answer.producer_id, answer.producer_epoch);
    let answer: AddPartitionsToTxnResponse = rig.ask(&request, 3);
    assert_eq!(answer.results_by_topic_v3_and_below[0].results_by_partition.len(), 1);
    grant(&mut rig, denied);
    rig.turn(opened(STRANGER));
    be(&mut rig, STRANGER, "mallory");
    rig
}

/// All that a broker holds: its metadata, and how far its logs go.
fn state(rig: &Rig) -> (u64, Vec<(u64, u64)>) {
    let node = rig.shard.node();
    let logs = node.partitions().values().map(|part| (part.start().0, part.end().0)).collect();
    (node.metadata().digest(), logs)
}

fn send(rig: &mut Rig, row: &Row, asked: &Asked) -> (Seen, Bytes) {
    rig.turn(Event::Bytes { conn: STRANGER, bytes: asked.frame.clone() });
    rig.wait(100);
    let at = rig.answers.iter().position(|(conn, _)| *conn == STRANGER);
    let at = at.unwrap_or_else(|| panic!("{} is not answered", row.name));
    let (_, answer) = rig.answers.remove(at).expect("just seen");
    let mut reader = Reader::new(answer.clone());
    let header = response_header_version(ApiKey(row.key), asked.version).expect("known");
    ResponseHeader::decode(&mut reader, header).expect("a header");
    let name = format!("{}Response", row.name);
    let message = sordini_wire::message::MESSAGES.iter().find(|message| message.name == name);
    let mut seen = Seen::default();
    (message.expect("a table").show)(&mut reader, asked.version, &mut seen).expect("an answer");
    (seen, answer)
}

#[test]
fn whoever_lacks_a_right_is_refused_and_told_nothing_and_changes_nothing() {
    for row in TABLE {
        let all = asked(row.key);
        for (right, denied) in row.asks.iter().enumerate() {
            let mut any = false;
            for asked in all.iter().filter(|asked| asked.right == right) {
                any = true;
                let case = format!("{} v{} without {denied:?}", row.name, asked.version);
                refused(row, asked, denied, &case);
                served(row, asked, &case);
            }
            assert!(any, "{} needs a request in `asked` that takes {denied:?}", row.name);
        }
    }
}

fn refused(row: &Row, asked: &Asked, denied: &[(Operation, Kind)], case: &str) {
    let mut rig = broker(denied);
    let before = state(&rig);
    let (seen, answer) = send(&mut rig, row, asked);
    match asked.told {
        Told::Code(code) => assert!(seen.codes.contains(&code), "{case}: {seen:?}"),
        Told::Nothing(name) => assert!(!contains(&answer, name), "{case}: {name} is told"),
        Told::NoOperations => assert_eq!(seen.cluster_operations, Some(0), "{case}"),
        Told::Done(code) => assert!(seen.codes.contains(&code), "{case}: {seen:?}"),
    }
    assert!(SECRETS.iter().all(|secret| !contains(&answer, secret)), "{case}: a secret is told");
    if !matches!(asked.told, Told::Done(_)) {
        assert_eq!(state(&rig), before, "{case}: something has changed");
    }
}

fn served(row: &Row, asked: &Asked, case: &str) {
    let (seen, answer) = send(&mut broker(&[]), row, asked);
    let denials = [29, 30, 31, 53, 54, 65];
    assert!(!seen.codes.iter().any(|code| denials.contains(code)), "{case}, with all: {seen:?}");
    match asked.told {
        Told::Nothing(name) => assert!(contains(&answer, name), "{case}, with all: no {name}"),
        Told::NoOperations => assert!(seen.cluster_operations > Some(0), "{case}, with all"),
        Told::Code(_) | Told::Done(_) => {}
    }
}

fn commit() -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition {
        committed_offset: 1,
        committed_metadata: Some(SECRETS[1].into()),
        ..Default::default()
    };
    let topic = OffsetCommitRequestTopic {
        name: TOPIC.into(),
        partitions: vec![partition],
        ..Default::default()
    };
    OffsetCommitRequest { group_id: GROUP.into(), topics: vec![topic], ..Default::default() }
}

fn join(group: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}

fn init(transactional_id: Option<&str>) -> InitProducerIdRequest {
    InitProducerIdRequest {
        transactional_id: transactional_id.map(Str::from),
        transaction_timeout_ms: 60_000,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    }
}

fn add_partitions(producer_id: i64, epoch: i16) -> AddPartitionsToTxnRequest {
    let topics = vec![AddPartitionsToTxnTopic {
        name: TOPIC.into(),
        partitions: vec![0],
        ..Default::default()
    }];
    AddPartitionsToTxnRequest {
        transactions: vec![AddPartitionsToTxnTransaction {
            transactional_id: TRANSACTION.into(),
            producer_id,
            producer_epoch: epoch,
            topics: topics.clone(),
            ..Default::default()
        }],
        v3_and_below_transactional_id: TRANSACTION.into(),
        v3_and_below_producer_id: producer_id,
        v3_and_below_producer_epoch: epoch,
        v3_and_below_topics: topics,
        ..Default::default()
    }
}

fn create(topic: &str) -> CreateTopicsRequest {
    let topic = CreatableTopic {
        name: topic.into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, ..Default::default() }
}

fn metadata(name: Option<&str>) -> MetadataRequest {
    let topic = |name: &str| MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
    MetadataRequest {
        topics: name.map(|name| vec![topic(name)]),
        allow_auto_topic_creation: true,
        include_cluster_authorized_operations: true,
        ..Default::default()
    }
}

fn offsets(all: bool) -> OffsetFetchRequest {
    let topic = OffsetFetchRequestTopics {
        name: TOPIC.into(),
        partition_indexes: vec![0],
        ..Default::default()
    };
    let group = OffsetFetchRequestGroup {
        group_id: GROUP.into(),
        topics: (!all).then(|| vec![topic]),
        ..Default::default()
    };
    OffsetFetchRequest { groups: vec![group], ..Default::default() }
}

/// A topic, a broker and a group, as resources whose settings are asked for.
const RESOURCES: [(i8, &str, Told); 3] =
    [(2, TOPIC, TOPIC_DENIED), (4, "1", CLUSTER_DENIED), (32, GROUP, GROUP_DENIED)];

/// Requests for an API, at least one for each right of its row.
fn asked(key: i16) -> Vec<Asked> {
    fn ask<M: Message>(right: usize, version: i16, told: Told, request: &M) -> Asked {
        Asked { right, version, frame: frame(request, version), told }
    }
    let (topic, group): (Str, Str) = (TOPIC.into(), GROUP.into());
    let transaction: Str = TRANSACTION.into();
    match key {
        0 => {
            let by_name = produce(TOPIC, batch(Codec::None, 1, b"x"));
            let transactional_id = Some(transaction);
            let mut transactional = by_name.clone();
            transactional.transactional_id = transactional_id;
            vec![ask(0, 9, TRANSACTION_DENIED, &transactional), ask(1, 9, TOPIC_DENIED, &by_name)]
        }
        1 => vec![ask(0, 12, TOPIC_DENIED, &fetch(TOPIC, 0))],
        2 => {
            let partition = ListOffsetsPartition { timestamp: -1, ..Default::default() };
            let topic =
                ListOffsetsTopic { name: topic, partitions: vec![partition], ..Default::default() };
            let request = ListOffsetsRequest { topics: vec![topic], ..Default::default() };
            vec![ask(0, 7, TOPIC_DENIED, &request)]
        }
        3 => vec![
            ask(0, 12, TOPIC_DENIED, &metadata(Some(TOPIC))),
            ask(0, 12, Told::Nothing(TOPIC), &metadata(None)),
            ask(1, 12, TOPIC_DENIED, &metadata(Some("new"))),
            ask(2, 10, Told::NoOperations, &metadata(None)),
        ],
        8 => vec![ask(0, 9, GROUP_DENIED, &commit()), ask(1, 9, TOPIC_DENIED, &commit())],
        9 => vec![
            ask(0, 9, GROUP_DENIED, &offsets(false)),
            ask(1, 9, TOPIC_DENIED, &offsets(false)),
            ask(1, 9, Told::Nothing(TOPIC), &offsets(true)),
        ],
        10 => {
            let find = |key: Str, key_type| FindCoordinatorRequest {
                key: key.clone(),
                key_type,
                coordinator_keys: vec![key],
                ..Default::default()
            };
            vec![
                ask(0, 2, GROUP_DENIED, &find(group.clone(), 0)),
                ask(0, 6, GROUP_DENIED, &find(group, 0)),
                ask(1, 6, TRANSACTION_DENIED, &find(transaction, 1)),
            ]
        }
        11 => {
            let request = JoinGroupRequest {
                group_id: group,
                session_timeout_ms: 10_000,
                rebalance_timeout_ms: 10_000,
                protocol_type: "consumer".into(),
                protocols: vec![JoinGroupRequestProtocol::default()],
                ..Default::default()
            };
            vec![ask(0, 9, GROUP_DENIED, &request)]
        }
        12 => {
            let request = HeartbeatRequest { group_id: group, ..Default::default() };
            vec![ask(0, 4, GROUP_DENIED, &request)]
        }
        13 => {
            let members = vec![MemberIdentity::default()];
            let request = LeaveGroupRequest { group_id: group, members, ..Default::default() };
            vec![ask(0, 5, GROUP_DENIED, &request)]
        }
        14 => {
            let request = SyncGroupRequest { group_id: group, ..Default::default() };
            vec![ask(0, 4, GROUP_DENIED, &request)]
        }
        15 => {
            let request = DescribeGroupsRequest { groups: vec![group], ..Default::default() };
            vec![ask(0, 5, GROUP_DENIED, &request)]
        }
        16 => vec![ask(0, 5, Told::Nothing(GROUP), &ListGroupsRequest::default())],
        19 => {
            vec![ask(0, 7, TOPIC_DENIED, &create("new")), ask(1, 7, Told::Done(29), &create("new"))]
        }
        20 => {
            let topic = DeleteTopicState { name: Some(topic), ..Default::default() };
            let request =
                DeleteTopicsRequest { topics: vec![topic], timeout_ms: 1000, ..Default::default() };
            vec![ask(0, 6, TOPIC_DENIED, &request), ask(1, 6, TOPIC_DENIED, &request)]
        }
        21 => {
            let partition = DeleteRecordsPartition { offset: -1, ..Default::default() };
            let partitions = vec![partition];
            let topic = DeleteRecordsTopic { name: topic, partitions, ..Default::default() };
            let request = DeleteRecordsRequest {
                topics: vec![topic],
                timeout_ms: 1000,
                ..Default::default()
            };
            vec![ask(0, 2, TOPIC_DENIED, &request)]
        }
        22 => vec![
            ask(0, 4, TRANSACTION_DENIED, &init(Some(TRANSACTION))),
            ask(1, 4, CLUSTER_DENIED, &init(None)),
        ],
        23 => {
            let partitions = vec![OffsetForLeaderPartition::default()];
            let topic = OffsetForLeaderTopic { topic, partitions, ..Default::default() };
            let request = OffsetForLeaderEpochRequest { topics: vec![topic], ..Default::default() };
            vec![ask(0, 4, TOPIC_DENIED, &request)]
        }
        24 => vec![
            ask(0, 3, TRANSACTION_DENIED, &add_partitions(0, 0)),
            ask(1, 3, TOPIC_DENIED, &add_partitions(0, 0)),
            ask(2, 5, CLUSTER_DENIED, &add_partitions(0, 0)),
        ],
        25 => {
            let request = AddOffsetsToTxnRequest {
                transactional_id: transaction,
                group_id: group,
                ..Default::default()
            };
            vec![ask(0, 3, TRANSACTION_DENIED, &request), ask(1, 3, GROUP_DENIED, &request)]
        }
        26 => {
            let transactional_id = transaction;
            let request = EndTxnRequest { transactional_id, ..Default::default() };
            vec![ask(0, 4, TRANSACTION_DENIED, &request)]
        }
        27 => {
            let topic = WritableTxnMarkerTopic {
                name: topic,
                partition_indexes: vec![0],
                ..Default::default()
            };
            let marker = WritableTxnMarker { topics: vec![topic], ..Default::default() };
            let request = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
            vec![ask(0, 1, CLUSTER_DENIED, &request)]
        }
        28 => {
            let partitions = vec![TxnOffsetCommitRequestPartition::default()];
            let topic =
                TxnOffsetCommitRequestTopic { name: topic, partitions, ..Default::default() };
            let request = TxnOffsetCommitRequest {
                transactional_id: transaction,
                group_id: group,
                topics: vec![topic],
                ..Default::default()
            };
            vec![
                ask(0, 3, TRANSACTION_DENIED, &request),
                ask(1, 3, GROUP_DENIED, &request),
                ask(2, 3, TOPIC_DENIED, &request),
            ]
        }
        29 => {
            let request = DescribeAclsRequest {
                resource_type_filter: 1,
                resource_name_filter: None,
                pattern_type_filter: 1,
                principal_filter: None,
                host_filter: None,
                operation: 1,
                permission_type: 1,
                ..Default::default()
            };
            vec![ask(0, 3, CLUSTER_DENIED, &request)]
        }
        30 => {
            let entry = AclCreation {
                resource_type: 2,
                resource_name: topic,
                principal: "User:mallory".into(),
                host: ANY.into(),
                operation: 3,
                permission_type: 3,
                ..Default::default()
            };
            let request = CreateAclsRequest { creations: vec![entry], ..Default::default() };
            vec![ask(0, 3, CLUSTER_DENIED, &request)]
        }
        31 => {
            let filter = DeleteAclsFilter {
                resource_type_filter: 1,
                resource_name_filter: None,
                pattern_type_filter: 1,
                principal_filter: None,
                host_filter: None,
                operation: 1,
                permission_type: 1,
                ..Default::default()
            };
            let request = DeleteAclsRequest { filters: vec![filter], ..Default::default() };
            vec![ask(0, 3, CLUSTER_DENIED, &request)]
        }
        32 => {
            let request = |(resource_type, name, told): (i8, &str, Told)| {
                let configuration_keys = None;
                let resource_name = name.into();
                let resource = DescribeConfigsResource {
                    resource_type,
                    resource_name,
                    configuration_keys,
                    ..Default::default()
                };
                let resources = vec![resource];
                (told, DescribeConfigsRequest { resources, ..Default::default() })
            };
            let all = RESOURCES.into_iter().map(request).enumerate();
            all.map(|(right, (told, request))| ask(right, 4, told, &request)).collect()
        }
        33 => {
            let request = |(resource_type, name, told): (i8, &str, Told)| {
                let resource = alter_configs::AlterConfigsResource {
                    resource_type,
                    resource_name: name.into(),
                    ..Default::default()
                };
                (told, AlterConfigsRequest { resources: vec![resource], ..Default::default() })
            };
            let all = RESOURCES.into_iter().map(request).enumerate();
            all.map(|(right, (told, request))| ask(right, 2, told, &request)).collect()
        }
        34 => {
            let topic =
                AlterReplicaLogDirTopic { name: topic, partitions: vec![0], ..Default::default() };
            let dirs = vec![AlterReplicaLogDir { topics: vec![topic], ..Default::default() }];
            let request = AlterReplicaLogDirsRequest { dirs, ..Default::default() };
            vec![ask(0, 2, CLUSTER_DENIED, &request)]
        }
        35 => {
            let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
            vec![ask(0, 4, CLUSTER_DENIED, &request)]
        }
        37 => {
            let topic = CreatePartitionsTopic {
                name: topic,
                count: 2,
                assignments: None,
                ..Default::default()
            };
            let request = CreatePartitionsRequest {
                topics: vec![topic],
                timeout_ms: 1000,
                ..Default::default()
            };
            vec![ask(0, 3, TOPIC_DENIED, &request)]
        }
        38 => {
            let request = CreateDelegationTokenRequest {
                owner_principal_type: Some("User".into()),
                owner_principal_name: Some("root".into()),
                ..Default::default()
            };
            vec![ask(0, 3, Told::Code(65), &request)]
        }
        42 => {
            let request = DeleteGroupsRequest { groups_names: vec![group], ..Default::default() };
            vec![ask(0, 2, GROUP_DENIED, &request)]
        }
        43 => vec![ask(0, 2, CLUSTER_DENIED, &ElectLeadersRequest::default())],
        44 => {
            let request = |(resource_type, name, told): (i8, &str, Told)| {
                let resource = incremental_alter_configs::AlterConfigsResource {
                    resource_type,
                    resource_name: name.into(),
                    ..Default::default()
                };
                let resources = vec![resource];
                (told, IncrementalAlterConfigsRequest { resources, ..Default::default() })
            };
            let all = RESOURCES.into_iter().map(request).enumerate();
            all.map(|(right, (told, request))| ask(right, 1, told, &request)).collect()
        }
        45 => {
            let partitions =
                vec![ReassignablePartition { replicas: Some(vec![1]), ..Default::default() }];
            let topic = ReassignableTopic { name: topic, partitions, ..Default::default() };
            let request =
                AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() };
            vec![ask(0, 1, CLUSTER_DENIED, &request)]
        }
        46 => vec![ask(0, 0, CLUSTER_DENIED, &ListPartitionReassignmentsRequest::default())],
        47 => {
            let partitions = vec![OffsetDeleteRequestPartition::default()];
            let topic = OffsetDeleteRequestTopic { name: topic, partitions, ..Default::default() };
            let topics = vec![topic];
            let request = OffsetDeleteRequest { group_id: group, topics, ..Default::default() };
            vec![ask(0, 0, GROUP_DENIED, &request), ask(1, 0, TOPIC_DENIED, &request)]
        }
        48 => vec![ask(0, 1, CLUSTER_DENIED, &DescribeClientQuotasRequest::default())],
        49 => {
            let part = alter_client_quotas::EntityData {
                entity_type: "user".into(),
                entity_name: Some("mallory".into()),
                ..Default::default()
            };
            let op = OpData { key: "producer_byte_rate".into(), value: 1e9, ..Default::default() };
            let (entity, ops) = (vec![part], vec![op]);
            let entries = vec![EntryData { entity, ops, ..Default::default() }];
            let request = AlterClientQuotasRequest { entries, ..Default::default() };
            vec![ask(0, 1, CLUSTER_DENIED, &request)]
        }
        50 => {
            let request = DescribeUserScramCredentialsRequest::default();
            vec![ask(0, 0, CLUSTER_DENIED, &request)]
        }
        51 => {
            let salted_password = Hash::Sha256.salted("", b"", 1).into();
            let upsertion = ScramCredentialUpsertion {
                name: "mallory".into(),
                mechanism: Hash::Sha256.code(),
                iterations: ITERATIONS_MIN as i32,
                salted_password,
                ..Default::default()
            };
            let upsertions = vec![upsertion];
            let request = AlterUserScramCredentialsRequest { upsertions, ..Default::default() };
            vec![ask(0, 0, CLUSTER_DENIED, &request)]
        }
        55 => vec![ask(0, 2, CLUSTER_DENIED, &DescribeQuorumRequest::default())],
        57 => vec![ask(0, 2, CLUSTER_DENIED, &UpdateFeaturesRequest::default())],
        60 => {
            let request = DescribeClusterRequest {
                include_cluster_authorized_operations: true,
                ..Default::default()
            };
            vec![ask(0, 1, Told::NoOperations, &request)]
        }
        61 => {
            let topic = describe_producers::TopicRequest {
                name: topic,
                partition_indexes: vec![0],
                ..Default::default()
            };
            let request = DescribeProducersRequest { topics: vec![topic], ..Default::default() };
            vec![ask(0, 0, TOPIC_DENIED, &request)]
        }
        64 => vec![ask(0, 0, CLUSTER_DENIED, &UnregisterBrokerRequest::default())],
        65 => {
            let transactional_ids = vec![transaction];
            let request = DescribeTransactionsRequest { transactional_ids, ..Default::default() };
            vec![ask(0, 0, TRANSACTION_DENIED, &request), ask(1, 0, Told::Nothing(TOPIC), &request)]
        }
        66 => vec![ask(0, 1, Told::Nothing(TRANSACTION), &ListTransactionsRequest::default())],
        68 => {
            vec![ask(0, 1, GROUP_DENIED, &join("other")), ask(1, 1, TOPIC_DENIED, &join("other"))]
        }
        69 => {
            let group_ids = vec![NEW_GROUP.into()];
            let request = ConsumerGroupDescribeRequest { group_ids, ..Default::default() };
            vec![ask(0, 1, GROUP_DENIED, &request), ask(1, 1, TOPIC_DENIED, &request)]
        }
        74 => vec![ask(0, 1, CLUSTER_DENIED, &ListConfigResourcesRequest::default())],
        75 => {
            let topic =
                describe_topic_partitions::TopicRequest { name: topic, ..Default::default() };
            let named =
                DescribeTopicPartitionsRequest { topics: vec![topic], ..Default::default() };
            let all = DescribeTopicPartitionsRequest::default();
            vec![ask(0, 0, TOPIC_DENIED, &named), ask(0, 0, Told::Nothing(TOPIC), &all)]
        }
        _ => Vec::new(),
    }
}
