//! An injected error stays in its topic, partition or group, in every API and version.

use super::*;
use serde_json::json;
use sordini_wire::api::ApiKey;
use sordini_wire::message::Message;
use sordini_wire::message::add_partitions_to_txn::*;
use sordini_wire::message::create_partitions::*;
use sordini_wire::message::create_topics::*;
use sordini_wire::message::delete_records::*;
use sordini_wire::message::delete_topics::*;
use sordini_wire::message::describe_transactions::*;
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use sordini_wire::message::find_coordinator::*;
use sordini_wire::message::list_offsets::*;
use sordini_wire::message::metadata::MetadataRequestTopic;
use sordini_wire::message::offset_commit::*;
use sordini_wire::message::offset_fetch::*;
use sordini_wire::message::offset_for_leader_epoch::*;
use sordini_wire::message::txn_offset_commit::*;
use sordini_wire::primitive::Str;
use std::ops::RangeInclusive;

/// An error that the broker never returns to these requests by itself.
const ERROR: (&str, i16) = ("POLICY_VIOLATION", 44);

/// A struct with these fields, and defaults for the others.
macro_rules! new {
    ($Struct:ident { $($field:ident $(: $value:expr)?),* $(,)? }) => {
        $Struct { $($field $(: $value)?,)* ..Default::default() }
    };
}

/// The error codes of a response's partitions, topic by topic.
macro_rules! codes {
    ($topics:expr, $partitions:ident, $index:ident, $code:ident) => {
        $topics
            .iter()
            .map(|t| t.$partitions.iter().map(|p| (p.$index, p.$code)).collect())
            .collect()
    };
}

/// The topics of a request for all of [`LAYOUT`].
fn topics<T, P>(
    wire: &mut Wire,
    topic: impl Fn(Str, Uuid, Vec<P>) -> T,
    partition: impl Fn(i32) -> P,
) -> Vec<T> {
    let one = |(name, indexes): (&str, &[i32])| {
        topic(name.into(), topic_id(wire, name), indexes.iter().copied().map(&partition).collect())
    };
    LAYOUT.map(one).into()
}

/// Checks that an error for partition 1 of `orders` changes nothing else in the response, except
/// that a transaction gets all partitions or none.
fn check<Q: Message, A: Message>(
    broker: &TestBroker,
    request: &Q,
    versions: RangeInclusive<i16>,
    codes: impl Fn(A) -> Vec<Vec<(i32, i16)>>,
) {
    let (mut wire, api) = (connect(broker), ApiKey(Q::API_KEY).to_string());
    for version in versions {
        let mut expected = codes(wire.ask(request, version).expect("a response"));
        expected[0][1] = (1, ERROR.1);
        for when in ["before", "after"] {
            let mut expected = expected.clone();
            if Q::API_KEY == ApiKey::ADD_PARTITIONS_TO_TXN.0 && when == "before" {
                (expected[0][0].1, expected[1][0].1) = (ERROR.1, ERROR.1);
            }
            let matches = json!({ "api": api, "topic": "orders", "partition": 1 });
            inject(broker, json!({ "match": matches, "when": when, "do": { "error": ERROR.0 } }));
            let found = codes(wire.ask(request, version).expect("a response"));
            assert_eq!(found, expected, "{api} v{version} {when}");
        }
        // Without a filter, everything fails.
        if Q::API_KEY != ApiKey::OFFSET_FETCH.0 && Q::API_KEY != ApiKey::METADATA.0 {
            inject(broker, json!({ "match": { "api": api }, "do": { "error": ERROR.0 } }));
            let found = codes(wire.ask(request, version).expect("a response")).concat();
            assert_eq!(found.iter().map(|(_, code)| *code).collect::<Vec<_>>(), [ERROR.1; 3]);
        }
    }
}

#[test]
fn an_error_stays_in_its_partition_in_the_apis_of_logs() {
    let broker = start();
    let wire = &mut connect(&broker);
    let topic_data = topics(
        wire,
        |name, topic_id, partition_data| new!(TopicProduceData { name, topic_id, partition_data }),
        |index| {
            new!(PartitionProduceData { index, records: batch(BatchBuilder::new(Codec::None), "") })
        },
    );
    check(
        &broker,
        &ProduceRequest { topic_data, ..write(&[], "") },
        3..=13,
        |r: ProduceResponse| codes!(r.responses, partition_responses, index, error_code),
    );
    // In each version: a plain write, an error before, one after, and one for everything.
    let counts =
        [("orders", 0), ("orders", 1), ("other", 0)].map(|(t, p)| stored(wire, t, p).len());
    assert_eq!(counts, [33, 22, 33]);

    let asked = topics(
        wire,
        |topic, topic_id, partitions| new!(FetchTopic { topic, topic_id, partitions }),
        |partition| new!(FetchPartition { partition, partition_max_bytes: 1 << 20 }),
    );
    check(&broker, &new!(FetchRequest { topics: asked }), 4..=17, |r: FetchResponse| {
        for partition in r.responses.iter().flat_map(|topic| &topic.partitions) {
            let has_records = partition.records.as_ref().is_some_and(|records| !records.is_empty());
            assert_eq!(has_records, partition.error_code == 0);
        }
        codes!(r.responses, partitions, partition_index, error_code)
    });
    let asked = topics(
        wire,
        |name, _, partitions| new!(ListOffsetsTopic { name, partitions }),
        |partition_index| new!(ListOffsetsPartition { partition_index, timestamp: -1 }),
    );
    let request = new!(ListOffsetsRequest { topics: asked, replica_id: -1, timeout_ms: 30_000 });
    check(&broker, &request, 1..=10, |r: ListOffsetsResponse| {
        codes!(r.topics, partitions, partition_index, error_code)
    });
    let asked = topics(
        wire,
        |topic, _, partitions| new!(OffsetForLeaderTopic { topic, partitions }),
        |partition| new!(OffsetForLeaderPartition { partition }),
    );
    let request = new!(OffsetForLeaderEpochRequest { topics: asked });
    check(&broker, &request, 2..=4, |r: OffsetForLeaderEpochResponse| {
        codes!(r.topics, partitions, partition, error_code)
    });
    let asked = topics(
        wire,
        |name, _, partitions| new!(DeleteRecordsTopic { name, partitions }),
        |partition_index| new!(DeleteRecordsPartition { partition_index }),
    );
    let request = new!(DeleteRecordsRequest { topics: asked, timeout_ms: 30_000 });
    check(&broker, &request, 0..=2, |r: DeleteRecordsResponse| {
        codes!(r.topics, partitions, partition_index, error_code)
    });
    let asked = LAYOUT.map(|(name, _)| new!(MetadataRequestTopic { name: Some(name.into()) }));
    let request = new!(MetadataRequest { topics: Some(asked.into()) });
    check(&broker, &request, 0..=13, |r: MetadataResponse| {
        codes!(r.topics, partitions, partition_index, error_code)
    });
}

#[test]
fn an_error_stays_in_its_partition_in_the_apis_of_coordinators() {
    let broker = start();
    let (wire, id) = (&mut connect(&broker), || Str::of("g"));
    find_coordinator(wire, 0);
    find_coordinator(wire, 1);
    let asked = topics(
        wire,
        |name, topic_id, partitions| new!(OffsetCommitRequestTopic { name, topic_id, partitions }),
        |partition_index| new!(OffsetCommitRequestPartition { partition_index }),
    );
    let request = new!(OffsetCommitRequest { group_id: id(), topics: asked });
    check(&broker, &request, 2..=10, |r: OffsetCommitResponse| {
        codes!(r.topics, partitions, partition_index, error_code)
    });
    let topic =
        |name, _, partition_indexes| new!(OffsetFetchRequestTopic { name, partition_indexes });
    let asked = Some(topics(wire, topic, |index| index));
    let request = new!(OffsetFetchRequest { group_id: id(), topics: asked });
    check(&broker, &request, 1..=7, |r: OffsetFetchResponse| {
        codes!(r.topics, partitions, partition_index, error_code)
    });
    let topic = |name, topic_id, partition_indexes| {
        new!(OffsetFetchRequestTopics { name, topic_id, partition_indexes })
    };
    let asked = Some(topics(wire, topic, |index| index));
    let groups = vec![new!(OffsetFetchRequestGroup { group_id: id(), topics: asked })];
    check(&broker, &new!(OffsetFetchRequest { groups }), 8..=10, |r: OffsetFetchResponse| {
        codes!(r.groups[0].topics, partitions, partition_index, error_code)
    });
    let topic = |name, _, partitions| new!(AddPartitionsToTxnTopic { name, partitions });
    let asked = topics(wire, topic, |index| index);
    let request = new!(AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: id(),
        v3_and_below_topics: asked,
    });
    check(&broker, &request, 0..=3, |r: AddPartitionsToTxnResponse| {
        let topics = r.results_by_topic_v3_and_below;
        codes!(topics, results_by_partition, partition_index, partition_error_code)
    });
    let asked = topics(
        wire,
        |name, _, partitions| new!(TxnOffsetCommitRequestTopic { name, partitions }),
        |partition_index| new!(TxnOffsetCommitRequestPartition { partition_index }),
    );
    let request =
        new!(TxnOffsetCommitRequest { transactional_id: id(), group_id: id(), topics: asked });
    check(&broker, &request, 0..=5, |r: TxnOffsetCommitResponse| {
        codes!(r.topics, partitions, partition_index, error_code)
    });
}

#[test]
fn an_error_stays_in_its_group() {
    let broker = start();
    let (wire, keys) = (&mut connect(&broker), ["a", "b"].map(Str::of));
    find_coordinator(wire, 0);
    let matches = json!({ "api": ["FindCoordinator", "OffsetFetch"], "group": "b" });
    inject(&broker, json!({ "match": matches, "do": { "error": ERROR.0 }, "times": 2 }));
    let request = new!(FindCoordinatorRequest { coordinator_keys: keys.to_vec() });
    let found: FindCoordinatorResponse = wire.ask(&request, 4).unwrap();
    assert_eq!(found.coordinators.iter().map(|c| c.error_code).collect::<Vec<_>>(), [0, ERROR.1]);
    let groups = keys.map(|group_id| new!(OffsetFetchRequestGroup { group_id })).into();
    let found: OffsetFetchResponse = wire.ask(&new!(OffsetFetchRequest { groups }), 8).unwrap();
    assert_eq!(found.groups.iter().map(|g| g.error_code).collect::<Vec<_>>(), [0, ERROR.1]);
}

/// The names and partition counts of the topics.
fn existing(wire: &mut Wire) -> Vec<String> {
    let all: MetadataResponse = wire.ask(&new!(MetadataRequest { topics: None }), 12).unwrap();
    let topics = all.topics.into_iter().filter(|topic| !topic.is_internal);
    let mut all: Vec<_> =
        topics.map(|t| format!("{}:{}", &*t.name.unwrap(), t.partitions.len())).collect();
    all.sort();
    all
}

#[test]
fn an_error_stays_in_its_topic_and_the_rest_takes_effect() {
    let broker = start();
    let wire = &mut connect(&broker);
    let apis = ["CreateTopics", "CreatePartitions", "DeleteTopics"];
    let matches = json!({ "api": apis, "topic": "ord*" });
    inject(&broker, json!({ "match": matches, "do": { "error": ERROR.0 }, "times": 0 }));
    let timeout_ms = 30_000;

    let topics = ["new", "ordinal"].map(Str::of);
    let topics =
        topics.map(|name| new!(CreatableTopic { name, num_partitions: 1, replication_factor: 1 }));
    let request = new!(CreateTopicsRequest { topics: topics.into() });
    let r: CreateTopicsResponse = wire.ask(&request, 7).unwrap();
    let results: Vec<_> = r.topics.iter().map(|t| (&*t.name, t.error_code)).collect();
    assert_eq!(results, [("new", 0), ("ordinal", ERROR.1)]);

    let topics = ["new", "orders"].map(Str::of);
    let topics =
        topics.map(|name| new!(CreatePartitionsTopic { name, count: 3, assignments: None }));
    let request = new!(CreatePartitionsRequest { topics: topics.into(), timeout_ms });
    let r: CreatePartitionsResponse = wire.ask(&request, 3).unwrap();
    let results: Vec<_> = r.results.iter().map(|t| (&*t.name, t.error_code)).collect();
    assert_eq!(results, [("new", 0), ("orders", ERROR.1)]);

    let ids = ["other", "orders"].map(|name| topic_id(wire, name));
    let topics = ids.map(|topic_id| new!(DeleteTopicState { topic_id })).into();
    let request = new!(DeleteTopicsRequest { topics, timeout_ms });
    let r: DeleteTopicsResponse = wire.ask(&request, 6).unwrap();
    let results: Vec<_> = r.responses.iter().map(|t| (t.topic_id, t.error_code)).collect();
    assert_eq!(results, [(ids[0], 0), (ids[1], ERROR.1)]);
    assert_eq!(existing(wire), ["new:3", "orders:2"]);
}

#[test]
fn a_metadata_error_keeps_the_brokers_and_creates_no_topic() {
    let broker = start();
    let wire = &mut connect(&broker);
    let matches = json!({ "api": "Metadata", "topic": "absent" });
    inject(&broker, json!({ "match": matches, "do": { "error": ERROR.0 }, "times": 0 }));
    for version in 0..=13 {
        for expected in [&[("other", 0), ("absent", ERROR.1)][..], &[("absent", ERROR.1)]] {
            let topic =
                |&(name, _): &(&str, _)| new!(MetadataRequestTopic { name: Some(name.into()) });
            let request =
                new!(MetadataRequest { topics: Some(expected.iter().map(topic).collect()) });
            let r: MetadataResponse = wire.ask(&request, version).unwrap();
            let results = r.topics.iter().map(|t| (t.name.as_deref().unwrap(), t.error_code));
            assert_eq!(results.collect::<Vec<_>>(), expected, "v{version}");
            assert_eq!((r.brokers.len(), r.error_code), (1, 0));
        }
    }
    assert_eq!(existing(wire), ["orders:2", "other:1"]);

    // A request for the brokers alone has no place for the error, and does not use it up.
    inject(&broker, json!({ "match": { "api": "Metadata" }, "do": { "error": ERROR.0 } }));
    assert!(wire.ask::<_, MetadataResponse>(&MetadataRequest::default(), 12).is_ok());
    let all: MetadataResponse = wire.ask(&new!(MetadataRequest { topics: None }), 12).unwrap();
    assert!(all.topics.len() >= 2 && all.topics.iter().all(|t| t.error_code == ERROR.1));
}

#[test]
fn pipelined_idempotent_writes_fail_behind_an_error_as_in_kafka() {
    const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;
    let broker = start();
    let wire = &mut connect(&broker);
    let mut send = |sequences: &[i32]| {
        for sequence in sequences {
            let mut request = write(&[("orders", 0)], "");
            let builder = BatchBuilder::new(Codec::None).producer(7, 0, *sequence);
            request.topic_data[0].partition_data[0].records = batch(builder, &sequence.to_string());
            wire.send(&request, 9).unwrap();
        }
        sequences.iter().map(|_| acknowledgement(wire).unwrap()).collect::<Vec<_>>()
    };
    let fault = |when| {
        let error = json!({ "error": "NOT_LEADER_OR_FOLLOWER" });
        inject(
            &broker,
            json!({ "match": { "api": "Produce" }, "when": when, "do": error, "nth": 2 }),
        )
    };
    fault("before");
    assert_eq!(send(&[0, 1, 2]), [0, NOT_LEADER, OUT_OF_ORDER_SEQUENCE_NUMBER]);
    fault("after");
    assert_eq!(send(&[1, 2, 3]), [0, NOT_LEADER, 0]);
    assert_eq!(send(&[2]), [0]);
    assert_eq!(stored(wire, "orders", 0), ["0", "1", "2", "3"]);
}

#[test]
fn an_error_for_one_partition_adds_none_to_a_transaction() {
    let broker = start();
    let begun = begin(&broker);
    let wire = &mut connect(&broker);
    let topic = |name, _, partitions| new!(AddPartitionsToTxnTopic { name, partitions });
    let request = new!(AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: begun.id.clone(),
        v3_and_below_producer_id: begun.producer_id,
        v3_and_below_producer_epoch: begun.producer_epoch,
        v3_and_below_topics: topics(wire, topic, |index| index),
    });
    let describe = new!(DescribeTransactionsRequest { transactional_ids: vec![begun.id] });
    // The error codes of the three partitions, and how many the transaction has afterwards.
    let mut add = || {
        let response: AddPartitionsToTxnResponse = wire.ask(&request, 3).unwrap();
        let topics = response.results_by_topic_v3_and_below;
        let results = topics.iter().flat_map(|topic| &topic.results_by_partition);
        let found: DescribeTransactionsResponse = wire.ask(&describe, 0).unwrap();
        let added = found.transaction_states[0].topics.iter().map(|topic| topic.partitions.len());
        (results.map(|result| result.partition_error_code).collect(), added.sum::<usize>())
    };
    // 55 is OPERATION_NOT_ATTEMPTED.
    for (error, codes) in [
        ("TOPIC_AUTHORIZATION_FAILED", vec![55, 55, 29]),
        ("UNKNOWN_TOPIC_OR_PARTITION", vec![55, 55, 3]),
        ("CONCURRENT_TRANSACTIONS", vec![51; 3]),
    ] {
        let matches = json!({ "api": "AddPartitionsToTxn", "topic": "other" });
        inject(&broker, json!({ "match": matches, "do": { "error": error } }));
        assert_eq!(add(), (codes, 0), "{error}");
    }
    assert_eq!(add(), (vec![0; 3], 3));
}
