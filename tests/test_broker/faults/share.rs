//! Faults and history of share and streams groups.

use super::{hits, inject};
use crate::process::{DEADLINE, until};
use crate::share_tools::{commit, connect, deliveries, join, settle, streams_member, take};
use crate::wire::Wire;
use serde_json::json;
use sordini_broker::testing::TestBroker;
use sordini_broker::{Builder, parse_topic};
use sordini_client::Acknowledgement::Accept;
use sordini_client::share::Outcome;
use sordini_client::{ErrorCode, Producer, Record, ShareConsumer, error_code};
use sordini_wire::message::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest, ShareFetchResponse,
};
use std::time::Duration;

/// A broker with ten records in partition 0 of `jobs`, and a member of `workers`.
fn start(nodes: u16) -> (TestBroker, ShareConsumer) {
    let builder = Builder::ephemeral().topics([parse_topic("jobs:2").unwrap()]);
    let broker = builder.start_cluster_in_memory(nodes, 0).unwrap();
    produce(&broker, 0);
    let consumer = join(connect(broker.bootstrap_servers()), "workers");
    (broker, consumer)
}

fn produce(broker: &TestBroker, partition: i32) {
    let mut producer =
        Producer::new(broker.connect().unwrap(), "jobs", Default::default()).unwrap();
    producer.send_batch(partition, [(); 10].map(|()| Record::new(b"job"))).unwrap();
}

#[test]
fn an_error_before_a_share_fetch_locks_nothing_and_spares_other_partitions() {
    let (broker, mut consumer) = start(1);
    let effect = json!({ "error": "NOT_LEADER_OR_FOLLOWER" });
    let fault = |matches| json!({ "match": matches, "times": 0, "do": effect });
    let elsewhere = inject(&broker, fault(json!({ "api": "ShareFetch", "group": "other" })));
    let held = take(&mut consumer, 1);
    // The session has the partition already, so requests do not name it.
    let matches = json!({ "api": "ShareFetch", "group": "work*", "topic": "jobs", "partition": 0 });
    let failing = inject(&broker, fault(matches));
    produce(&broker, 1);
    assert!(take(&mut consumer, 10).iter().all(|record| record.partition == 1));
    assert!(hits(&broker, failing) > 0 && hits(&broker, elsewhere) == 0);
    broker.faults().cancel(None);
    assert_eq!(deliveries(&take(&mut consumer, 2)), [(1, 1), (2, 1)]);
    settle(&mut consumer, &held, Accept);

    let matches = json!({ "api": "ShareFetch" });
    inject(&broker, json!({ "match": matches, "do": { "error": "SHARE_SESSION_NOT_FOUND" } }));
    until("a redelivery", || take(&mut consumer, 1)[0].delivery_count == 2);
}

#[test]
fn acknowledgements_fail_before_or_after_they_take_effect() {
    let (broker, mut consumer) = start(1);
    let held = take(&mut consumer, 10);
    let lag = || broker.lag("workers", &[], Duration::ZERO).unwrap().lag;
    let fault = |when, effect| {
        let matches = json!({ "api": "ShareAcknowledge", "group": "workers", "topic": "jobs" });
        inject(&broker, json!({ "match": matches, "when": when, "do": effect }));
    };
    fault("before", json!({ "error": "INVALID_RECORD_STATE" }));
    assert!(matches!(commit(&mut consumer, &held[1..3], Accept), Outcome::Failed(_)));
    assert_eq!(lag(), 10);
    fault("after", json!({ "error": "REQUEST_TIMED_OUT" }));
    assert!(matches!(commit(&mut consumer, &held[1..3], Accept), Outcome::Unknown(_)));
    assert_eq!(lag(), 8);
    fault("before", json!({ "delay": "100ms" }));
    settle(&mut consumer, &held[..1], Accept);
    fault("after", json!("disconnect"));
    assert!(matches!(commit(&mut consumer, &held[3..8], Accept), Outcome::Unknown(_)));
    assert!(matches!(commit(&mut consumer, &held[8..], Accept), Outcome::Failed(_)));
    let again = take(&mut consumer, 2);
    assert_eq!(deliveries(&again), [(8, 2), (9, 2)]);
    settle(&mut consumer, &again, Accept);
    assert_eq!(broker.lag("workers", &[], DEADLINE).unwrap().lag, 0);

    let log = broker.history().log(0);
    let mut acknowledged = log.iter().filter(|line| line.api == "ShareAcknowledge");
    let first = acknowledged.next().unwrap();
    assert_eq!((first.group.as_deref(), first.handled), (Some("workers"), false));
    let partition = &first.partitions[0];
    assert_eq!((&*partition.topic, partition.acknowledged), ("jobs", Some(2)));
    assert_eq!(partition.injected_error, Some("INVALID_RECORD_STATE"));
    let fetched = log.iter().filter(|line| line.api == "ShareFetch").flat_map(|l| &l.partitions);
    let ranges = Vec::from_iter(fetched.filter_map(|p| p.offset.zip(p.end_offset)));
    assert_eq!(ranges, [(0, 10), (8, 10)]);
    assert!(broker.report().is_clean());
}

#[test]
fn an_acknowledgement_error_hits_only_a_share_fetch_that_acknowledges() {
    let (broker, _member) = start(1);
    let matches = json!({ "api": "ShareFetch" });
    inject(&broker, json!({ "match": matches, "do": { "error": "INVALID_RECORD_STATE" } }));
    let mut wire = Wire::connect(broker.address(), DEADLINE).unwrap();
    let topic_id = super::topic_id(&mut wire, "jobs");
    let mut epochs = 0..;
    let mut fetch = |acknowledgement_batches| {
        let partitions = vec![FetchPartition { acknowledgement_batches, ..Default::default() }];
        let request = ShareFetchRequest {
            group_id: Some("workers".into()),
            member_id: Some("m".into()),
            share_session_epoch: epochs.next().unwrap(),
            max_records: 1,
            batch_size: 1,
            share_acquire_mode: 1,
            topics: vec![FetchTopic { topic_id, partitions, ..Default::default() }],
            ..Default::default()
        };
        let response: ShareFetchResponse = wire.ask(&request, 2).unwrap();
        assert_eq!(response.error_code, 0);
        response.responses.into_iter().flat_map(|t| t.partitions).next().unwrap_or_default()
    };
    until("a record", || !fetch(Vec::new()).acquired_records.is_empty());
    let accept = || vec![AcknowledgementBatch { acknowledge_types: vec![1], ..Default::default() }];
    let hit = fetch(accept());
    assert_eq!(
        (hit.error_code, hit.acknowledge_error_code),
        (0, ErrorCode::INVALID_RECORD_STATE.0)
    );
    assert_eq!(hit.acquired_records[0].first_offset, 1);
    assert_eq!(fetch(accept()).acknowledge_error_code, 0, "the broker did not get the first");
}

#[test]
fn a_share_consumer_survives_lost_responses_moves_and_eviction() {
    let (broker, mut consumer) = start(3);
    let matches = json!({ "api": "ShareFetch", "records": true });
    inject(&broker, json!({ "match": matches, "when": "after", "do": "cut" }));
    let held = take(&mut consumer, 1);
    until("a redelivery", || {
        held[0].delivery_count == 2 || take(&mut consumer, 1)[0].delivery_count == 2
    });

    let matches = json!({ "api": "ShareGroupHeartbeat", "group": "workers" });
    inject(&broker, json!({ "match": matches, "do": { "action": { "do": "rebalance" } } }));
    until("the eviction", || super::log(&broker).contains("UNKNOWN_MEMBER_ID"));
    let effects = [
        json!({ "error": "FENCED_MEMBER_EPOCH" }),
        json!({ "error": "NOT_COORDINATOR" }),
        json!({ "action": { "do": "move_coordinator" } }),
    ];
    let faults = effects.map(|effect| inject(&broker, json!({ "match": matches, "do": effect })));
    until("all faults", || faults.iter().all(|fault| hits(&broker, *fault) == 1));
    let action = json!({ "do": "move_leader", "topic": "jobs" });
    broker.perform(&serde_json::from_value(action).unwrap()).unwrap();
    consumer.config.max_records = 10;
    until("all records", || {
        consumer.poll().unwrap().iter().for_each(|record| consumer.acknowledge(record, Accept));
        drop(consumer.commit());
        broker.lag("workers", &[], Duration::ZERO).unwrap().lag == 0
    });

    inject(
        &broker,
        json!({ "match": matches, "times": 0, "do": { "error": "GROUP_AUTHORIZATION_FAILED" } }),
    );
    let denied = |error| error_code(&error) == Some(ErrorCode::GROUP_AUTHORIZATION_FAILED);
    until("the error", || consumer.poll().is_err_and(denied));
}

#[test]
fn a_streams_member_gets_errors_and_is_evicted() {
    let (broker, _member) = start(1);
    let mut cluster = connect(broker.bootstrap_servers());
    let heartbeat = streams_member(&mut cluster);
    assert_eq!(broker.lag("app", &[], Duration::ZERO).unwrap().lag, 10);
    let matches = json!({ "api": "StreamsGroupHeartbeat", "group": "app" });
    inject(&broker, json!({ "match": matches, "do": { "error": "NOT_COORDINATOR" } }));
    let mut beat = || ErrorCode(cluster.call(&heartbeat).unwrap().error_code);
    assert_eq!([beat(), beat()], [ErrorCode::NOT_COORDINATOR, ErrorCode::NONE]);
    inject(&broker, json!({ "match": matches, "do": { "action": { "do": "rebalance" } } }));
    assert_eq!(beat(), ErrorCode::UNKNOWN_MEMBER_ID);
}
