//! A fetch of many partitions whose records lie in files: what each may give does not keep the others out.

use super::broker::{Broker, FETCH, PRODUCE, produce};
use super::cold;
use sordini_wire::message::create_topics::{
    CreatableTopic, CreateTopicsRequest, CreateTopicsResponse,
};
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use sordini_wire::message::produce::ProduceResponse;

const CREATE_TOPICS: i16 = 5;
/// More than one answer could have if each brought as much as it may.
const PARTITIONS: i32 = 80;

#[test]
fn one_answer_has_the_short_segments_of_all_partitions() {
    let mut broker = Broker::new(cold());
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: PARTITIONS,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let _: CreateTopicsResponse = broker.ask(&request, CREATE_TOPICS).expect("memory");
    for index in 0..PARTITIONS {
        let mut request = produce("t", b"value", -1, 5000);
        request.topic_data[0].partition_data[0].index = index;
        let answer: ProduceResponse = broker.ask(&request, PRODUCE).expect("memory");
        assert_eq!(answer.responses[0].partition_responses[0].error_code, 0);
    }
    broker.rest();
    let partition = |partition| FetchPartition {
        partition,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    };
    let partitions = (0..PARTITIONS).map(partition).collect();
    let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
    let request = FetchRequest { topics, max_bytes: 50 << 20, ..Default::default() };
    let answer: FetchResponse = broker.ask(&request, FETCH).expect("whole files");
    let partitions = &answer.responses[0].partitions;
    let records = partitions.iter().filter_map(|partition| partition.records.as_ref());
    let full = records.filter(|records| !records.is_empty()).count();
    assert_eq!(full, PARTITIONS as usize);
}
