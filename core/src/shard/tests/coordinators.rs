//! Coordinator and metadata responses that clients rely on.

use super::*;
use sordini_wire::message::add_offsets_to_txn::*;
use sordini_wire::message::alter_partition_reassignments::*;
use sordini_wire::message::consumer_group_heartbeat::*;
use sordini_wire::message::delete_groups::*;
use sordini_wire::message::describe_producers::*;
use sordini_wire::message::end_txn::*;
use sordini_wire::message::find_coordinator::*;
use sordini_wire::message::init_producer_id::*;
use sordini_wire::message::join_group::*;
use sordini_wire::message::leave_group::*;
use sordini_wire::message::metadata::*;
use sordini_wire::message::offset_commit::*;
use sordini_wire::message::offset_delete::*;
use sordini_wire::message::offset_fetch::*;
use sordini_wire::message::txn_offset_commit::*;

impl Rig {
    /// A broker with the smallest journal files, topic `t` and a transaction coordinator.
    pub(super) fn configured(keys: &[(&str, &str)]) -> Rig {
        let usual = [
            ("offsets.topic.num.partitions", "1"),
            ("transaction.state.log.num.partitions", "1"),
            ("group.initial.rebalance.delay.ms", "0"),
        ];
        let keys = usual.iter().chain(keys).map(|(k, v)| (k.to_string(), v.to_string()));
        let config = BrokerConfig::new(keys.collect()).expect("valid keys");
        let mut storage = StorageConfig::default();
        let journal = &mut storage.journal;
        (journal.first_file_bytes, journal.file_bytes, journal.bytes) =
            (1 << 20, 1 << 20, 16 << 20);
        journal.group_bytes_max = 1 << 19;
        let mut rig = Rig::of(Shard::new(config, Limits::default(), storage, [7; 32]));
        rig.create("t", &[]);
        rig.find_coordinator(1);
        rig
    }

    pub(super) fn with_groups(keys: &[(&str, &str)]) -> Rig {
        let mut rig = Rig::configured(keys);
        rig.find_coordinator(0);
        rig
    }

    pub(super) fn find_coordinator(&mut self, key_type: i8) {
        let request = FindCoordinatorRequest { key_type, ..Default::default() };
        assert_eq!(self.ask::<_, FindCoordinatorResponse>(&request, 2).error_code, 0);
    }

    /// Commits `t-0` so many times in one request; the error.
    pub(super) fn commit(&mut self, group: &str, metadata: &str, times: usize) -> i16 {
        let committed_metadata = Some(metadata.into());
        let partition = OffsetCommitRequestPartition { committed_metadata, ..Default::default() };
        let partitions = vec![partition; times];
        let topic = OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() };
        let group_id = group.into();
        let request = OffsetCommitRequest { group_id, topics: vec![topic], ..Default::default() };
        self.ask::<_, OffsetCommitResponse>(&request, 8).topics[0].partitions[0].error_code
    }

    /// The stable offset of `t-0`, named so many times.
    pub(super) fn offsets(&mut self, group: &str, times: usize) -> Vec<(i16, i64)> {
        let (name, partition_indexes) = ("t".into(), vec![0; times]);
        let topic = OffsetFetchRequestTopic { name, partition_indexes, ..Default::default() };
        let request = OffsetFetchRequest {
            group_id: group.into(),
            topics: Some(vec![topic]),
            require_stable: true,
            ..Default::default()
        };
        let response: OffsetFetchResponse = self.ask(&request, 7);
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|p| (p.error_code, p.committed_offset)).collect()
    }

    pub(super) fn init(&mut self, id: &str) -> InitProducerIdResponse {
        let request = InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: 60_000,
            ..Default::default()
        };
        self.ask(&request, 4)
    }

    /// Joins group `g` with so many bytes of metadata.
    pub(super) fn join(&mut self, instance: Option<&str>, bytes: usize) -> JoinGroupResponse {
        let (name, metadata) = ("range".into(), vec![0; bytes].into());
        let request = JoinGroupRequest {
            group_id: "g".into(),
            session_timeout_ms: 10_000,
            group_instance_id: instance.map(Into::into),
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol { name, metadata, ..Default::default() }],
            ..Default::default()
        };
        self.ask(&request, if instance.is_some() { 5 } else { 3 })
    }

    /// Joins group `new` with the consumer protocol; the error.
    pub(super) fn beat(&mut self, member: &str, instance: Option<&str>, regex: &str) -> i16 {
        let request = ConsumerGroupHeartbeatRequest {
            group_id: "new".into(),
            member_id: member.into(),
            instance_id: instance.map(Into::into),
            rebalance_timeout_ms: 10_000,
            subscribed_topic_regex: Some(regex.into()),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        self.ask::<_, ConsumerGroupHeartbeatResponse>(&request, 1).error_code
    }

    /// Commits `t-0` of group `g` in a transaction of `x`; the error.
    fn commit_in_transaction(&mut self, member: Option<&JoinGroupResponse>) -> i16 {
        let InitProducerIdResponse { producer_id, producer_epoch, .. } = self.init("x");
        let (name, partitions) = ("t".into(), vec![Default::default()]);
        let request = TxnOffsetCommitRequest {
            transactional_id: "x".into(),
            group_id: "g".into(),
            producer_id,
            producer_epoch,
            generation_id_or_member_epoch: member.map_or(-1, |member| member.generation_id),
            member_id: member.map(|member| member.member_id.clone()).unwrap_or_default(),
            topics: vec![TxnOffsetCommitRequestTopic { name, partitions, ..Default::default() }],
            ..Default::default()
        };
        self.ask::<_, TxnOffsetCommitResponse>(&request, 5).topics[0].partitions[0].error_code
    }

    fn leave(&mut self, group: &str, instance: &str) -> (i16, Vec<i16>) {
        let member =
            MemberIdentity { group_instance_id: Some(instance.into()), ..Default::default() };
        let request = LeaveGroupRequest {
            group_id: group.into(),
            members: vec![member],
            ..Default::default()
        };
        let response: LeaveGroupResponse = self.ask(&request, 3);
        (response.error_code, response.members.iter().map(|member| member.error_code).collect())
    }
}

#[test]
fn a_transaction_that_commits_to_a_share_group_gets_group_id_not_found() {
    use sordini_wire::message::share_group_heartbeat::*;
    let mut rig = Rig::with_groups(&[]);
    let join = ShareGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "a".into(),
        subscribed_topic_names: Some(vec!["t".into()]),
        ..Default::default()
    };
    assert_eq!(rig.ask::<_, ShareGroupHeartbeatResponse>(&join, 1).error_code, 0);
    assert_eq!(rig.commit_in_transaction(None), 69, "GROUP_ID_NOT_FOUND");
}

#[test]
fn the_first_response_describes_an_auto_created_topic() {
    let mut rig = Rig::configured(&[("offsets.topic.num.partitions", "3")]);
    for (name, partitions) in [("fresh", 1), ("__consumer_offsets", 3)] {
        let topic = MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
        let request = MetadataRequest { topics: Some(vec![topic]), ..Default::default() };
        let topic = rig.ask::<_, MetadataResponse>(&request, 9).topics.remove(0);
        let leaders: Vec<_> =
            topic.partitions.iter().map(|p| (p.error_code, p.leader_id)).collect();
        let own = rig.shard.node.config().node_id.0;
        assert_eq!((topic.error_code, leaders), (0, vec![(0, own); partitions]), "{name}");
    }
    assert!(rig.shard.node.partitions().values().any(|p| p.config.cleanup_compact && p.index == 2));
}

#[test]
fn offsets_join_a_transaction_before_any_group_exists() {
    let mut rig = Rig::configured(&[]);
    let InitProducerIdResponse { producer_id, producer_epoch, .. } = rig.init("x");
    let (transactional_id, group_id) = ("x".into(), "g".into());
    let request = AddOffsetsToTxnRequest {
        transactional_id,
        producer_id,
        producer_epoch,
        group_id,
        ..Default::default()
    };
    assert_eq!(rig.ask::<_, AddOffsetsToTxnResponse>(&request, 3).error_code, 0);
    assert_eq!(rig.init("x").error_code, 0, "the transaction can end without the topic");
}

#[test]
fn a_transaction_commits_offsets_while_the_leader_assigns() {
    let mut rig = Rig::with_groups(&[]);
    let member = rig.join(None, 10);
    assert_eq!(rig.commit_in_transaction(Some(&member)), 0);
}

#[test]
fn a_deleted_offset_is_stable_although_its_transaction_is_open() {
    let mut rig = Rig::with_groups(&[]);
    let other = OffsetCommitRequestPartition::default();
    rig.create("u", &[]);
    let topic = OffsetCommitRequestTopic {
        name: "u".into(),
        partitions: vec![other],
        ..Default::default()
    };
    let request =
        OffsetCommitRequest { group_id: "g".into(), topics: vec![topic], ..Default::default() };
    let _: OffsetCommitResponse = rig.ask(&request, 8);
    assert_eq!(rig.commit_in_transaction(None), 0);
    assert_eq!(rig.offsets("g", 1), [(88, -1)]);
    let (name, partitions) = ("t".into(), vec![Default::default()]);
    let topics = vec![OffsetDeleteRequestTopic { name, partitions, ..Default::default() }];
    let request = OffsetDeleteRequest { group_id: "g".into(), topics, ..Default::default() };
    assert_eq!(rig.ask::<_, OffsetDeleteResponse>(&request, 0).error_code, 0);
    assert_eq!(rig.offsets("g", 1), [(0, -1)]);
}

#[test]
fn an_administrator_removes_a_static_member_of_the_consumer_protocol() {
    let mut rig = Rig::with_groups(&[]);
    assert_eq!(rig.leave("new", "one"), (0, vec![25]), "an unknown group has unknown members");
    assert_eq!(rig.beat("first", Some("one"), "t"), 0);
    assert_eq!(rig.leave("new", "one"), (0, vec![0]));
    assert_eq!(rig.beat("second", Some("one"), "t"), 0);
}

#[test]
fn a_member_that_changes_its_instance_id_releases_the_old_one() {
    let mut rig = Rig::with_groups(&[]);
    assert_eq!(rig.beat("a", Some("one"), "t"), 0);
    assert_eq!(rig.beat("a", Some("two"), "t"), 0);
    assert_eq!(rig.beat("b", Some("two"), "t"), 111, "UNRELEASED_INSTANCE_ID");
    assert_eq!(rig.leave("new", "two"), (0, vec![0]));
    assert_eq!(rig.beat("b", Some("one"), "t"), 0);
}

#[test]
fn the_empty_group_has_offsets_and_is_deleted_once() {
    let mut rig = Rig::with_groups(&[]);
    assert_eq!(rig.commit("", "", 1), 0);
    assert_eq!(rig.offsets("", 1), [(0, 0)]);
    let request = DeleteGroupsRequest { groups_names: vec!["".into(); 2], ..Default::default() };
    let results = rig.ask::<_, DeleteGroupsResponse>(&request, 2).results;
    assert_eq!(results.iter().map(|result| result.error_code).collect::<Vec<_>>(), [0]);
}

#[test]
fn an_empty_replica_list_is_no_cancellation() {
    let partition = ReassignablePartition { replicas: Some(Vec::new()), ..Default::default() };
    let topic =
        ReassignableTopic { name: "t".into(), partitions: vec![partition], ..Default::default() };
    let request = AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() };
    let response: AlterPartitionReassignmentsResponse = Rig::configured(&[]).ask(&request, 0);
    assert_eq!(response.responses[0].partitions[0].error_code, 39);
}

#[test]
fn partitions_of_one_request_join_with_one_record_and_keep_their_producer_time() {
    let mut rig = Rig::configured(&[]);
    let names: Vec<String> = (0..20).map(|n| format!("t{n}")).collect();
    names.iter().for_each(|name| rig.create(name, &[]));
    let InitProducerIdResponse { producer_id, producer_epoch, .. } = rig.init("x");
    let mut builder =
        BatchBuilder::new(Codec::None).producer(producer_id, producer_epoch, 0).transactional();
    builder.push(rig.now.wall.0, None, Some(b"v"), &[]);
    let batch = builder.build();
    let topic_data =
        names.iter().flat_map(|name| produce(name, batch.clone()).topic_data).collect();
    let request =
        ProduceRequest { transactional_id: Some("x".into()), topic_data, ..produce("", batch) };
    let before = rig.log_end("__transaction_state");
    let response: ProduceResponse = rig.ask(&request, 12);
    assert!(response.responses.iter().all(|topic| topic.partition_responses[0].error_code == 0));
    assert_eq!(rig.log_end("__transaction_state"), before + 1);

    let transactional_id = "x".into();
    let end = EndTxnRequest {
        transactional_id,
        producer_id,
        producer_epoch,
        committed: true,
        ..Default::default()
    };
    assert_eq!(rig.ask::<_, EndTxnResponse>(&end, 5).error_code, 0);
    let topic =
        TopicRequest { name: "t0".into(), partition_indexes: vec![0, 0], ..Default::default() };
    let request = DescribeProducersRequest { topics: vec![topic], ..Default::default() };
    let partitions =
        rig.ask::<_, DescribeProducersResponse>(&request, 0).topics.remove(0).partitions;
    assert_eq!(partitions.len(), 1);
    assert!(partitions[0].active_producers[0].last_timestamp > 0);
}
