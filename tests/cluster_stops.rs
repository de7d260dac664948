//! Responses of a secured cluster after nodes were shut down.

use crate::process::until;
use crate::secured_cluster::SecuredCluster;
use sordini_client::Cluster;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use sordini_wire::message::describe_quorum::{
    DescribeQuorumPartition, DescribeQuorumRequest, DescribeQuorumTopic,
};
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic};
use sordini_wire::message::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

fn brokers(client: &mut Cluster) -> Vec<i32> {
    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    client.call(&request).unwrap().brokers.iter().map(|broker| broker.node_id).collect()
}

/// Creates the topic `pair`, which needs its replicas on both node 1 and node 3.
fn create_pair(client: &mut Cluster) {
    let (name, value) = ("min.insync.replicas".into(), Some("2".into()));
    let topic = CreatableTopic {
        name: "pair".into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![CreatableReplicaAssignment {
            broker_ids: vec![1, 3],
            ..Default::default()
        }],
        configs: vec![CreatableTopicConfig { name, value, ..Default::default() }],
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    assert_eq!(client.call_controller(&request).unwrap().topics[0].error_code, 0);
}

fn produce(client: &mut Cluster) -> ErrorCode {
    let mut batch = BatchBuilder::new(Codec::None);
    batch.push(0, None, Some(b"value"), &[]);
    let records = Some(batch.build().into());
    let partition_data = vec![PartitionProduceData { records, ..Default::default() }];
    let topic = TopicProduceData { name: "pair".into(), partition_data, ..Default::default() };
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: 30_000,
        topic_data: vec![topic],
        ..Default::default()
    };
    let response = client.broker(1).unwrap().call_at(&request, 9).unwrap();
    ErrorCode(response.responses[0].partition_responses[0].error_code)
}

#[test]
fn nodes_that_were_shut_down_leave_metadata_and_their_absence_is_named() {
    // A killed node would stay in Metadata for all of this test.
    let more = ["--set", "broker.session.timeout.ms=600000"].map(String::from);
    let mut cluster = SecuredCluster::found(|_, _| more.to_vec());
    let mut client = cluster.client(1);
    until("three brokers", || brokers(&mut client) == [1, 2, 3]);
    create_pair(&mut client);
    client.broker(1).unwrap();

    let partitions = vec![DescribeQuorumPartition::default()];
    let topic_name = "__cluster_metadata".into();
    let topics = vec![DescribeQuorumTopic { topic_name, partitions, ..Default::default() }];
    let quorum = client.call(&DescribeQuorumRequest { topics, ..Default::default() }).unwrap();
    let listeners: Vec<_> = quorum.nodes.iter().map(|node| &*node.listeners[0].name).collect();
    assert_eq!(listeners, ["CONTROLLER"; 3]);

    cluster.stop(3);
    until("node 3 is not listed", || brokers(&mut client) == [1, 2]);
    until("the cause is named", || produce(&mut client) == ErrorCode::NOT_ENOUGH_REPLICAS);
    cluster.restart(3, &more);
    until("node 3 is listed again", || brokers(&mut client) == [1, 2, 3]);

    cluster.stop(3);
    cluster.stop(2);
    let topic = |name: &str| MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(vec![topic("new"), topic("other")]),
        allow_auto_topic_creation: true,
        ..Default::default()
    };
    let response = client.broker(1).unwrap().call(&request).unwrap();
    let codes: Vec<_> = response.topics.iter().map(|topic| ErrorCode(topic.error_code)).collect();
    assert_eq!(codes, [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION; 2]);
}
