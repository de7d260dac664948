//! Details of responses that Kafka's own tests rely on.

use super::*;
use sordini_log::LogId;
use sordini_wire::message::alter_partition_reassignments::*;
use sordini_wire::message::consumer_group_heartbeat::*;
use sordini_wire::message::describe_quorum::*;
use sordini_wire::message::join_group::*;
use sordini_wire::message::offset_commit::*;
use sordini_wire::message::offset_fetch::*;
use sordini_wire::primitive::Uuid;

/// A classic join without a subscription, to a group that has a member of the consumer protocol.
fn join_consumer_group(policy: &str, member: &str, protocol_type: &str) -> JoinGroupResponse {
    let mut rig = Rig::with_groups(&[("group.consumer.migration.policy", policy)]);
    let heartbeat = ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "first".into(),
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    assert_eq!(rig.ask::<_, ConsumerGroupHeartbeatResponse>(&heartbeat, 1).error_code, 0);
    let join = JoinGroupRequest {
        group_id: "g".into(),
        member_id: member.into(),
        session_timeout_ms: 10_000,
        protocol_type: protocol_type.into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), ..Default::default() }],
        ..Default::default()
    };
    rig.ask(&join, 9)
}

#[test]
fn classic_joins_of_a_consumer_group_are_refused_in_kafkas_order_and_without_an_id() {
    let first = join_consumer_group("downgrade", "", "consumer");
    assert!(first.error_code == 79 && !first.member_id.is_empty(), "{first:?}");
    for (policy, member, kind) in [("disabled", "", "consumer"), ("bidirectional", "m", "connect")]
    {
        let refused = join_consumer_group(policy, member, kind);
        assert_eq!((refused.error_code, &*refused.member_id), (23, ""), "{policy}");
    }
}

#[test]
fn there_is_no_coordinator_before_the_offsets_topic_exists() {
    let request = OffsetFetchRequest { group_id: "g".into(), ..Default::default() };
    assert_eq!(Rig::configured(&[]).ask::<_, OffsetFetchResponse>(&request, 7).error_code, 16);
}

#[test]
fn offset_responses_omit_empty_topics_and_list_unknown_ones_last() {
    let mut rig = Rig::with_groups(&[]);
    let topics = vec![OffsetCommitRequestTopic { name: "t".into(), ..Default::default() }];
    let commit = OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() };
    assert_eq!(rig.ask::<_, OffsetCommitResponse>(&commit, 8).topics, []);

    let (unknown, known) = (Uuid([9; 16]), rig.shard.node.metadata().topic("t").unwrap().id.into());
    let topic = |topic_id| OffsetFetchRequestTopics {
        topic_id,
        partition_indexes: vec![0],
        ..Default::default()
    };
    let topics = Some(vec![topic(unknown), topic(known)]);
    let groups =
        vec![OffsetFetchRequestGroup { group_id: "g".into(), topics, ..Default::default() }];
    let fetched: OffsetFetchResponse =
        rig.ask(&OffsetFetchRequest { groups, ..Default::default() }, 10);
    let ids: Vec<Uuid> = fetched.groups[0].topics.iter().map(|topic| topic.topic_id).collect();
    assert_eq!(ids, [known, unknown]);
}

#[test]
fn reassignments_are_refused_with_kafkas_codes_and_messages() {
    let mut rig = Rig::configured(&[]);
    let mut request = AlterPartitionReassignmentsRequest {
        allow_replication_factor_change: false,
        ..Default::default()
    };
    let nothing: AlterPartitionReassignmentsResponse = rig.ask(&request, 1);
    assert_eq!(nothing.error_message.as_deref(), Some(""));
    let partition = |replicas| ReassignablePartition { replicas, ..Default::default() };
    let partitions = vec![partition(Some(vec![1, 7])), partition(None)];
    request.topics = vec![ReassignableTopic { name: "t".into(), partitions, ..Default::default() }];
    let response: AlterPartitionReassignmentsResponse = rig.ask(&request, 1);
    let results = response.responses[0].partitions.iter();
    let results: Vec<_> = results.map(|p| (p.error_code, p.error_message.is_some())).collect();
    assert_eq!(results, [(39, true), (85, false)]);
}

#[test]
fn only_the_metadata_partition_has_a_quorum_with_nodes() {
    let mut rig = Rig::configured(&[]);
    for (name, nodes) in [("__cluster_metadata", 1), ("t", 0)] {
        let (topic_name, partitions) = (name.into(), vec![DescribeQuorumPartition::default()]);
        let topics = vec![DescribeQuorumTopic { topic_name, partitions, ..Default::default() }];
        let request = DescribeQuorumRequest { topics, ..Default::default() };
        let quorum: DescribeQuorumResponse = rig.ask(&request, 2);
        assert_eq!((quorum.nodes.len(), quorum.error_message.as_deref()), (nodes, Some("")));
    }
}

#[test]
fn the_internal_segment_size_may_be_tiny() {
    let mut rig = Rig::configured(&[]);
    rig.create("small", &[("internal.segment.bytes", "200")]);
    for sequence in 0..3 {
        assert_eq!(rig.produce("small", batch(Codec::None, sequence, &[7; 100])), 0);
    }
    let node = &rig.shard.node;
    let log: LogId = node.metadata().topic("small").unwrap().partitions[0].log;
    assert_eq!(node.replicas.storage().segments(log).len(), 3);
}
