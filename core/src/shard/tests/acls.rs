//! Sends each API a request from a principal that lacks exactly one of the ACLs in its row.
//!
//! The request is denied with Kafka's code, or the response omits the resource. Nothing changes,
//! and the response has no data of others. The same request with all ACLs shows that it would be
//! served. The requests are in the module `acl_test` of each handler.

use super::*;
use crate::acl::{ANY, CLUSTER, Kind, Operation};
use crate::api::{Row, TABLE, acl_tests};
use crate::auth::Principal;
use sordini_wire::message::add_partitions_to_txn::*;
use sordini_wire::message::alter_share_group_offsets::AlterShareGroupOffsetsResponse;
use sordini_wire::message::consumer_group_heartbeat::*;
use sordini_wire::message::create_acls::{AclCreation, CreateAclsRequest, CreateAclsResponse};
use sordini_wire::message::create_delegation_token::*;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::offset_commit::*;
use sordini_wire::message::share_fetch::{FetchTopic, ShareFetchRequest, ShareFetchResponse};
use sordini_wire::message::share_group_heartbeat::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use sordini_wire::message::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
};
use sordini_wire::primitive::{Str, Uuid};
use sordini_wire::table::UnknownTags;
use sordini_wire::table::visit::{FieldName, Visitor};

pub const TOPIC: &str = "plans";
pub const GROUP: &str = "team";
pub const NEW_GROUP: &str = "crew";
pub const SHARE_GROUP: &str = "workers";
pub const IDLE_SHARE_GROUP: &str = "sleepers";
pub const STREAMS_GROUP: &str = "counters";
pub const TRANSACTION: &str = "copier";
/// What others have written, and nobody without a right may be sent.
const SECRETS: [&str; 2] = ["launch at dawn", "notes in the margin"];

const STRANGER: ConnId = ConnId(2);

/// How the response shows that the ACL is missing.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Denial {
    /// Kafka's code for it.
    Code(i16),
    /// Nothing that has this name.
    Nothing(&'static str),
    /// No operation on the cluster is listed as authorized.
    NoOperations,
    /// Done, but the settings of what was made are not shown.
    Done(i16),
    /// Done in part, with a text that says what is missing.
    Says(&'static str),
}

pub const TOPIC_DENIED: Denial = Denial::Code(29);
pub const GROUP_DENIED: Denial = Denial::Code(30);
pub const CLUSTER_DENIED: Denial = Denial::Code(31);
pub const TRANSACTION_DENIED: Denial = Denial::Code(53);

/// A request that needs one ACL, given by its index in the row.
pub struct Case {
    acl: usize,
    version: i16,
    pub(super) frame: BytesMut,
    denial: Denial,
}

pub fn case<M: Message>(acl: usize, version: i16, denial: Denial, request: &M) -> Case {
    Case { acl, version, frame: frame(request, version), denial }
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
pub(super) fn broker(denied: &[(Operation, Kind)]) -> Rig {
    let given = [
        ("authorizer.class.name", crate::acl::authorizer::CLASS),
        ("super.users", "User:root"),
        ("delegation.token.secret.key", "key"),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
        ("group.initial.rebalance.delay.ms", "0"),
    ];
    let given = given.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let config = BrokerConfig::new(given).expect("keys that there are");
    // Short files, because tests make thousands of copies.
    let mut storage = StorageConfig::default();
    storage.journal.file_bytes = 256 << 10;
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
    add_queues(&mut rig);
    grant(&mut rig, denied);
    rig.turn(opened(STRANGER));
    be(&mut rig, STRANGER, "mallory");
    // A session that the stranger's acknowledgements can continue.
    let opening = ShareFetchRequest { topics: Vec::new(), ..share_fetch(0) };
    assert_eq!(rig.ask::<_, ShareFetchResponse>(&opening, 2).error_code, 0);
    rig
}

/// Share groups with and without a member, a streams group, and a delegation token.
fn add_queues(rig: &mut Rig) {
    assert_eq!(
        rig.ask::<_, ShareGroupHeartbeatResponse>(&join_share(SHARE_GROUP), 1).error_code,
        0
    );
    let join = join_streams(STREAMS_GROUP, None);
    assert_eq!(rig.ask::<_, StreamsGroupHeartbeatResponse>(&join, 0).error_code, 0);
    let reset = super::shares::reset_request(IDLE_SHARE_GROUP, TOPIC, 0);
    assert_eq!(rig.ask::<_, AlterShareGroupOffsetsResponse>(&reset, 0).error_code, 0);
    let create = CreateDelegationTokenRequest::default();
    assert_eq!(rig.ask::<_, CreateDelegationTokenResponse>(&create, 3).error_code, 0);
}

pub fn join_share(group: &str) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "member".into(),
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        ..Default::default()
    }
}

pub fn join_streams(group: &str, changelog: Option<&str>) -> StreamsGroupHeartbeatRequest {
    super::streams::join_request(group, "member", "process", TOPIC, changelog)
}

/// A fetch from the topic, whose ID the seed of every test's broker decides.
pub fn share_fetch(epoch: i32) -> ShareFetchRequest {
    let topic_id = unsecured().shard.node().metadata().topic(TOPIC).expect("created").id.into();
    let topic = FetchTopic { topic_id, partitions: vec![Default::default()], ..Default::default() };
    ShareFetchRequest {
        group_id: Some(SHARE_GROUP.into()),
        member_id: Some("member".into()),
        share_session_epoch: epoch,
        max_records: 10,
        topics: vec![topic],
        ..Default::default()
    }
}

fn unsecured() -> Rig {
    let (config, storage) = (BrokerConfig::default(), StorageConfig::default());
    let mut rig = Rig::of(Shard::new(config, Limits::default(), storage, [7; 32]));
    rig.create(TOPIC, &[]);
    rig
}

/// All that a broker holds: its metadata, and how far its logs go.
pub(super) fn state(rig: &Rig) -> (u64, Vec<(u64, u64)>) {
    let node = rig.shard.node();
    let logs = node.partitions().values().map(|part| (part.start().0, part.end().0)).collect();
    (node.metadata().digest(), logs)
}

fn send(rig: &mut Rig, row: &Row, case: &Case) -> (Seen, Bytes) {
    rig.turn(Event::Bytes { conn: STRANGER, bytes: case.frame.clone() });
    rig.wait(100);
    let at = rig.answers.iter().position(|(conn, _)| *conn == STRANGER);
    let at = at.unwrap_or_else(|| panic!("{} is not answered", row.name));
    let (_, answer) = rig.answers.remove(at).expect("just seen");
    let mut reader = Reader::new(answer.clone());
    let header = response_header_version(ApiKey(row.key), case.version).expect("known");
    ResponseHeader::decode(&mut reader, header).expect("a header");
    let name = format!("{}Response", row.name);
    let message = sordini_wire::message::MESSAGES.iter().find(|message| message.name == name);
    let mut seen = Seen::default();
    (message.expect("a table").show)(&mut reader, case.version, &mut seen).expect("an answer");
    (seen, answer)
}

#[test]
fn a_request_without_an_acl_is_denied_and_reveals_and_changes_nothing() {
    for (row, cases) in TABLE.iter().zip(acl_tests::CASES) {
        let all = cases();
        for (acl, denied) in row.asks.iter().enumerate() {
            let mut any = false;
            for case in all.iter().filter(|case| case.acl == acl) {
                any = true;
                let label = format!("{} v{} without {denied:?}", row.name, case.version);
                refused(row, case, denied, &label);
                served(row, case, &label);
            }
            assert!(any, "{} needs a case in its `acl_test` that lacks {denied:?}", row.name);
        }
    }
}

fn refused(row: &Row, case: &Case, denied: &[(Operation, Kind)], label: &str) {
    let mut rig = broker(denied);
    let before = state(&rig);
    let (seen, answer) = send(&mut rig, row, case);
    match case.denial {
        Denial::Code(code) => assert!(seen.codes.contains(&code), "{label}: {seen:?}"),
        Denial::Nothing(name) => assert!(!contains(&answer, name), "{label}: {name} is told"),
        Denial::Says(text) => assert!(contains(&answer, text), "{label}: no reason is given"),
        Denial::NoOperations => assert_eq!(seen.cluster_operations, Some(0), "{label}"),
        Denial::Done(code) => assert!(seen.codes.contains(&code), "{label}: {seen:?}"),
    }
    assert!(SECRETS.iter().all(|secret| !contains(&answer, secret)), "{label}: a secret is told");
    if !matches!(case.denial, Denial::Done(_) | Denial::Says(_)) {
        assert_eq!(state(&rig), before, "{label}: something has changed");
    }
}

fn served(row: &Row, case: &Case, label: &str) {
    let (seen, answer) = send(&mut broker(&[]), row, case);
    let denials = [29, 30, 31, 53, 54, 65];
    assert!(!seen.codes.iter().any(|code| denials.contains(code)), "{label}, with all: {seen:?}");
    match case.denial {
        Denial::Nothing(name) => assert!(contains(&answer, name), "{label}, with all: no {name}"),
        Denial::NoOperations => assert!(seen.cluster_operations > Some(0), "{label}, with all"),
        Denial::Says(text) => assert!(!contains(&answer, text), "{label}, with all: {text}"),
        Denial::Code(_) | Denial::Done(_) => {}
    }
}

pub fn commit() -> OffsetCommitRequest {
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

pub fn join(group: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}

pub fn init(transactional_id: Option<&str>) -> InitProducerIdRequest {
    InitProducerIdRequest {
        transactional_id: transactional_id.map(Str::from),
        transaction_timeout_ms: 60_000,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    }
}

pub fn add_partitions(producer_id: i64, epoch: i16) -> AddPartitionsToTxnRequest {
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

/// A topic, a broker and a group, as resources whose settings are case for.
pub const RESOURCES: [(i8, &str, Denial); 3] =
    [(2, TOPIC, TOPIC_DENIED), (4, "1", CLUSTER_DENIED), (32, GROUP, GROUP_DENIED)];
