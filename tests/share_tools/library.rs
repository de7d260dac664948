//! The share consumer and the admin calls of the client library.

use super::{commit, configure, connect, deliveries, join, settle, take};
use crate::broker::Broker;
use crate::cluster::wait_until_whole;
use crate::members::lines;
use crate::nodes::{Layout, together};
use crate::process::{DEADLINE, until};
use crate::shell::{Shell, scratch};
use sordini_client::Acknowledgement::{Accept, Reject, Release, Renew};
use sordini_client::admin::groups;
use sordini_client::share::{AcquireMode, Outcome};
use sordini_client::share_offsets::{self, Progress};
use sordini_client::{ErrorCode, Producer, Record, ShareConsumer, Str, error_code};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

/// A broker that allows short locks and sessions, with ten records in `jobs`.
pub fn filled(data: &Path) -> Shell {
    let settings = [
        "group.share.min.record.lock.duration.ms=1000",
        "group.share.min.heartbeat.interval.ms=10",
        "group.share.heartbeat.interval.ms=200",
        "group.share.min.session.timeout.ms=100",
        "group.streams.initial.rebalance.delay.ms=0",
    ];
    let shell = Shell { broker: Broker::start(data, &settings.map(|one| ["--set", one]).concat()) };
    shell.ok("topic create jobs --partitions 1");
    shell.fed("produce jobs", &lines(0..10));
    shell
}

#[test]
fn records_are_accepted_released_and_rejected_and_offsets_are_administered() {
    let dir = scratch();
    let shell = filled(dir.path());
    let (mut admin, group) = (connect(shell.broker.addr), Str::of("workers"));
    let mut first = join(connect(shell.broker.addr), "workers");
    let held = take(&mut first, 5);
    assert_eq!(deliveries(&held), [(0, 1), (1, 1), (2, 1), (3, 1), (4, 1)]);
    assert_eq!((&*held[2].topic, held[2].value.as_deref()), ("jobs", Some(&b"2"[..])));
    assert_eq!(first.lock_duration(), Some(Duration::from_secs(30)));
    for (record, kind) in held.iter().zip([Accept, Release, Reject]) {
        first.acknowledge(record, kind);
    }
    assert!(first.poll().unwrap_err().to_string().contains("commit before polling"));
    settle(&mut first, &held[3..4], Renew);
    let progress = share_offsets::of_group(&mut admin, &group, DEADLINE).unwrap();
    let expected =
        Progress { start: Some(1), lag: Some(8), in_flight: Some(2), redelivering: Some(1) };
    assert_eq!(progress, [(("jobs".into(), 0), expected)].into());
    let Outcome::Failed(error) = commit(&mut first, &held[..1], Accept) else { panic!("settled") };
    assert_eq!(error_code(&error), Some(ErrorCode::INVALID_RECORD_STATE));

    let described = groups::describe(&mut admin, [group.clone()].into(), DEADLINE).unwrap();
    let described = described[&group].as_ref().unwrap();
    assert_eq!(described.kind, groups::SHARE);
    assert_eq!(described.members[first.member_id()].owns["jobs"], [0]);
    let start = [(("jobs".into(), 0), 8)].into();
    let busy = share_offsets::set(&mut admin, &group, &start, DEADLINE).unwrap_err();
    assert_eq!(error_code(&busy), Some(ErrorCode::NON_EMPTY_GROUP));

    // Closing commits what is pending, and releases the rest.
    first.acknowledge(&held[3], Accept);
    assert!(
        matches!(&first.close().unwrap()[..], [one] if matches!(one.outcome, Outcome::Committed))
    );
    let mut second = join(connect(shell.broker.addr), "workers");
    assert_eq!(deliveries(&take(&mut second, 3)), [(1, 2), (4, 2), (5, 1)]);
    drop(second);

    share_offsets::set(&mut admin, &group, &start, DEADLINE).unwrap();
    let mut third = join(connect(shell.broker.addr), "workers");
    assert_eq!(deliveries(&take(&mut third, 2)), [(8, 1), (9, 1)]);
    third.close().unwrap();
    share_offsets::delete(&mut admin, &group, &["jobs"], DEADLINE).unwrap();
    assert!(share_offsets::of_group(&mut admin, &group, DEADLINE).unwrap().is_empty());
}

#[test]
fn the_default_mode_acquires_whole_batches() {
    let dir = scratch();
    let shell = filled(dir.path());
    shell.ok("group reset workers --share --topic jobs --to end --execute");
    let mut producer =
        Producer::new(connect(shell.broker.addr), "jobs", Default::default()).unwrap();
    producer.send_batch(0, [(); 5].map(|()| Record::new(b"job"))).unwrap();
    let mut consumer = join(connect(shell.broker.addr), "workers");
    (consumer.config.acquire_mode, consumer.config.max_records) = (AcquireMode::default(), 2);
    let mut records = Vec::new();
    until("a batch", || {
        records = consumer.poll().unwrap();
        !records.is_empty()
    });
    assert_eq!(records.len(), 5);

    shell.ok("group reset billing --topic jobs --to end --execute");
    let cluster = connect(shell.broker.addr);
    let refused = ShareConsumer::join(cluster, "billing", &["jobs"], Default::default());
    assert!(refused.unwrap_err().to_string().contains("cannot join the share group billing"));
}

#[test]
fn a_member_that_does_not_poll_stays_in_the_group_but_loses_its_locks() {
    let dir = scratch();
    let shell = filled(dir.path());
    let configs = [("share.record.lock.duration.ms", "1000"), ("share.session.timeout.ms", "3000")];
    configure(&mut connect(shell.broker.addr), "workers", &configs);
    let mut slow = join(connect(shell.broker.addr), "workers");
    let (held, since) = (take(&mut slow, 10), Instant::now());
    let mut other = join(connect(shell.broker.addr), "workers");
    assert!(take(&mut other, 1)[0].delivery_count > 1);
    assert!(matches!(commit(&mut slow, &held, Accept), Outcome::Failed(_)));
    until("a member after its session timeout", || {
        since.elapsed() > Duration::from_secs(4)
            && shell.ok("group describe workers").contains(slow.member_id())
    });
}

#[test]
fn no_record_is_lost_and_none_accepted_twice_when_one_of_three_nodes_is_killed() {
    let dir = scratch();
    let (layout, args) = (Layout::new(3), ["--set", "offsets.topic.num.partitions=3"]);
    let nodes = together([1, 2, 3], |id| layout.start(id, dir.path(), &args));
    let (mut nodes, brokers) = (Vec::from(nodes.map(|broker| Shell { broker })), layout.brokers());
    nodes[0].ok("topic create jobs --partitions 3 --replicas 3");
    for index in 0..3 {
        nodes[0].fed(&format!("produce jobs --partition {index}"), &lines(0..100));
    }
    nodes[0].ok("group reset workers --share --topic jobs --to beginning --execute");
    wait_until_whole(&brokers);
    let mut consumer = join(connect(&brokers), "workers");

    // Even one record at a time, every leader gets its turn long before another runs dry.
    let mut held: Vec<_> = Vec::new();
    while BTreeSet::from_iter(held.iter().map(|r: &sordini_client::ShareRecord| r.partition)).len()
        < 3
    {
        held.extend(take(&mut consumer, 1));
    }
    assert!(held.len() < 200, "{held:?}");

    let coordinator = connect(&brokers).coordinator(&"workers".into()).unwrap();
    nodes.remove(coordinator as usize - 1).broker.kill();
    let (mut seen, mut confirmed) = (BTreeSet::new(), BTreeSet::new());
    consumer.config.max_records = 20;
    until("all records", || {
        for record in &held {
            assert!(!confirmed.contains(&(record.partition, record.offset)), "{record:?}");
            seen.insert((record.partition, record.offset));
            consumer.acknowledge(record, Accept);
        }
        for result in consumer.commit().iter().filter(|r| matches!(r.outcome, Outcome::Committed)) {
            confirmed.extend(result.offsets.iter().map(|offset| (result.partition, *offset)));
        }
        held = consumer.poll().unwrap();
        held.is_empty() && seen.len() == 300 && {
            let shown = crate::members::described(&nodes[0], "workers");
            shown["partitions"].as_array().unwrap().iter().all(|one| one["lag"] == 0)
        }
    });
    consumer.close().unwrap();
    nodes[1].fed("produce jobs", "last\n");
    assert_eq!(nodes[0].ok("consume jobs --share workers"), "last\n");
}
