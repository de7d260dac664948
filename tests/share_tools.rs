//! Share and streams groups in the client library and on the command line.

mod commands;
mod library;

use crate::process::{DEADLINE, until};
use sordini_client::admin::alter_group_configs;
use sordini_client::share::{AcquireMode, Outcome};
use sordini_client::{
    Acknowledgement, ClientConfig, Cluster, ShareConsumer, ShareConsumerConfig, ShareRecord,
};
use sordini_wire::message::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, Subtopology, TopicInfo, Topology,
};

pub fn connect(brokers: impl ToString) -> Cluster {
    let config = ClientConfig { timeout: DEADLINE, ..ClientConfig::default() };
    Cluster::connect(&brokers.to_string().parse().expect("addresses"), config).expect("connected")
}

pub fn configure(cluster: &mut Cluster, group: &str, configs: &[(&str, &str)]) {
    let configs = configs.iter().map(|(key, value)| (*key, Some(*value)));
    alter_group_configs(cluster, group, configs).expect("valid configs");
}

/// Joins a share group that starts at the beginning of `jobs`.
pub fn join(mut cluster: Cluster, group: &str) -> ShareConsumer {
    configure(&mut cluster, group, &[("share.auto.offset.reset", "earliest")]);
    let config =
        ShareConsumerConfig { acquire_mode: AcquireMode::RecordLimit, ..Default::default() };
    ShareConsumer::join(cluster, group, &["jobs"], config).expect("it joins")
}

/// Acquires exactly `count` records.
#[track_caller]
pub fn take(consumer: &mut ShareConsumer, count: usize) -> Vec<ShareRecord> {
    let mut all = Vec::new();
    until("records", || {
        consumer.config.max_records = (count - all.len()) as i32;
        all.extend(consumer.poll().expect("a poll"));
        all.len() >= count
    });
    assert_eq!(all.len(), count);
    all
}

/// Each record's offset and delivery count.
pub fn deliveries(records: &[ShareRecord]) -> Vec<(i64, i16)> {
    records.iter().map(|record| (record.offset, record.delivery_count)).collect()
}

/// Acknowledges records of one partition.
#[track_caller]
pub fn commit(
    consumer: &mut ShareConsumer,
    records: &[ShareRecord],
    kind: Acknowledgement,
) -> Outcome {
    records.iter().for_each(|record| consumer.acknowledge(record, kind));
    let mut results = consumer.commit();
    assert_eq!(results.len(), 1, "{results:?}");
    results.remove(0).outcome
}

/// The same, which must succeed.
#[track_caller]
pub fn settle(consumer: &mut ShareConsumer, records: &[ShareRecord], kind: Acknowledgement) {
    commit(consumer, records, kind).into_result().expect("committed");
}

/// The first heartbeat of the member `m` of the streams group `app`, which counts `jobs`.
pub fn streams_join() -> StreamsGroupHeartbeatRequest {
    let changelog = TopicInfo { name: "app-counts-changelog".into(), ..Default::default() };
    let part = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["jobs".into()],
        state_changelog_topics: vec![changelog],
        ..Default::default()
    };
    StreamsGroupHeartbeatRequest {
        group_id: "app".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 300_000,
        topology: Some(Topology { subtopologies: vec![part], ..Default::default() }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some("p".into()),
        ..Default::default()
    }
}

/// Joins `app` and waits for tasks. Returns the next heartbeat.
pub fn streams_member(cluster: &mut Cluster) -> StreamsGroupHeartbeatRequest {
    let mut request = streams_join();
    until("tasks", || {
        let Ok(node) = cluster.coordinator(&request.group_id) else { return false };
        let response = cluster.broker(node).unwrap().call(&request).unwrap();
        if sordini_client::ErrorCode(response.error_code).is_retriable() {
            return false;
        }
        assert_eq!(response.error_code, 0, "{response:?}");
        (request.member_epoch, request.topology) = (response.member_epoch, None);
        request.active_tasks = response.active_tasks.or(request.active_tasks.take());
        request.active_tasks.as_ref().is_some_and(|tasks| !tasks.is_empty())
    });
    request
}
