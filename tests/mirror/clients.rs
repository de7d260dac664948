//! What running clients carry into another cluster: producer IDs, sequences and leader epochs.

use super::{SMALL, broker};
use crate::broker::Broker;
use crate::certificates::path;
use crate::process::{DEADLINE, until};
use crate::shell::{Shell, scratch, sordini, text};
use sordini_client::{ClientConfig, Cluster};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::init_producer_id::InitProducerIdRequest;
use sordini_wire::message::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use sordini_wire::message::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use sordini_wire::primitive::Str;
use std::path::Path;

fn connect(shell: &Shell) -> Cluster {
    let brokers = shell.broker.addr.to_string().parse().expect("an address");
    Cluster::connect(&brokers, ClientConfig::default()).expect("it connects")
}

fn restart(shell: Shell, data: &Path) -> Shell {
    let address = shell.broker.addr.to_string();
    shell.broker.kill();
    Shell { broker: Broker::start_at(&address, data, &SMALL) }
}

fn producer_id(shell: &Shell) -> i64 {
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    let response = connect(shell).call(&request).expect("a response");
    assert_eq!(response.error_code, 0);
    response.producer_id
}

/// Produces one record to `t`, without a retry.
fn send(shell: &Shell, producer: i64, sequence: i32, timestamp: i64) -> Result<i64, ErrorCode> {
    let mut batch = BatchBuilder::new(Codec::None).producer(producer, 0, sequence);
    batch.push(timestamp, None, Some(b"v"), &[]);
    let partition_data =
        vec![PartitionProduceData { records: Some(batch.build().into()), ..Default::default() }];
    let topic_data =
        vec![TopicProduceData { name: Str::of("t"), partition_data, ..Default::default() }];
    let request = ProduceRequest { acks: -1, timeout_ms: 60_000, topic_data, ..Default::default() };
    let mut cluster = connect(shell);
    let node = *cluster.nodes().expect("nodes").keys().next().expect("a node");
    let response =
        cluster.broker(node).and_then(|link| link.call_at(&request, 9)).expect("a response");
    let result = &response.responses[0].partition_responses[0];
    if result.error_code == 0 { Ok(result.base_offset) } else { Err(ErrorCode(result.error_code)) }
}

fn epoch(shell: &Shell) -> i32 {
    connect(shell).topic("t", false, DEADLINE).expect("the topic").partitions[0].leader_epoch
}

/// The highest position that a consumer keeps if its last record has this epoch.
fn end_of(shell: &Shell, leader_epoch: i32) -> i64 {
    let current_leader_epoch = epoch(shell);
    let partitions =
        vec![OffsetForLeaderPartition { current_leader_epoch, leader_epoch, ..Default::default() }];
    let topics =
        vec![OffsetForLeaderTopic { topic: Str::of("t"), partitions, ..Default::default() }];
    let request = OffsetForLeaderEpochRequest { replica_id: -1, topics, ..Default::default() };
    connect(shell).call(&request).expect("a response").topics[0].partitions[0].end_offset
}

fn cut_over(shell: &Shell, options: &str) {
    let before = epoch(shell);
    shell.ok(&format!("mirror stop old {options}"));
    until("the election", || epoch(shell) > before);
}

#[test]
fn a_running_producer_moves_there_and_back_and_is_never_taken_for_another() {
    let dir = scratch();
    let (old, new) = (broker(dir.path(), "old", &[]), broker(dir.path(), "new", &[]));
    old.ok("topic create t --config retention.ms=-1");
    let (running, second, namesake) = (producer_id(&old), producer_id(&old), producer_id(&new));
    assert_eq!((send(&old, running, 0, 1), namesake), (Ok(0), running));
    new.mirror(&old);
    cut_over(&new, "--yes");
    let fresh = producer_id(&new);
    assert_eq!([second, fresh].map(|id| send(&new, id, 0, 2)), [Ok(1), Ok(2)]);
    assert!(fresh.abs_diff(producer_id(&old)) > 1_000_000);

    assert_eq!([3, 3].map(|time| send(&new, running, 1, time)), [Ok(3); 2], "a retry");
    assert_eq!(send(&new, namesake, 1, 4), Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));

    new.ok("mirror reverse old --yes");
    old.await_copy(&new, "t");
    cut_over(&old, "--yes");
    assert_eq!([send(&old, running, 2, 5), send(&old, fresh, 1, 6)], [Ok(4), Ok(5)]);
    assert_eq!(send(&old, running, 4, 7), Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
}

#[test]
fn a_running_consumer_keeps_its_position_up_to_the_cut_over() {
    let dir = scratch();
    let (mut old, mut new) = (broker(dir.path(), "old", &[]), broker(dir.path(), "new", &[]));
    old.put("t", 0..10);
    new.mirror(&old);
    new = restart(new, &dir.path().join("new"));
    while epoch(&old) <= epoch(&new) && epoch(&old) < 3 {
        old = restart(old, &dir.path().join("old"));
    }
    old.put("t", 10..30);
    new.await_copy(&old, "t");
    new.ok("mirror pause old");
    old.put("t", 30..35);
    let epochs = [0, epoch(&old)];
    assert!(epoch(&new) >= epochs[1], "clients would ignore this leader");
    assert!(epochs.iter().all(|epoch| end_of(&new, *epoch) >= 35), "the rest may still arrive");
    assert_eq!(end_of(&old, epoch(&new)), 35, "a consumer may return to the source");

    cut_over(&new, "--force --yes");
    new.put("t", 40..50);
    assert_eq!(epochs.map(|epoch| end_of(&new, epoch)), [30; 2]);
    new.ok("mirror delete old");
    let own = epoch(&new);
    new = restart(new, &dir.path().join("new"));
    assert_eq!([epochs[0], epochs[1], own].map(|epoch| end_of(&new, epoch)), [30, 30, 40]);
}

#[test]
fn epochs_from_after_a_backup_end_where_the_restored_log_does() {
    let dir = scratch();
    let mut old = broker(dir.path(), "old", &[]);
    old.put("t", 0..10);
    let [data, backup, restored] = ["old", "backup", "new"].map(|name| path(dir.path(), name));
    for (command, data) in [("backup", &data), ("restore", &restored)] {
        let out = sordini([command, &backup, "--data", data], "");
        assert!(out.status.success(), "{}", text(&out.stderr));
    }
    old = restart(old, Path::new(&data));
    let new = broker(dir.path(), "new", &[]);
    new.put("t", 10..20);
    assert!(epoch(&new) > epoch(&old));
    assert_eq!(end_of(&new, epoch(&old)), 10);
}
