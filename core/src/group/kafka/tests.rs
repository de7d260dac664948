//! Kafka loads every history of a group ID, wherever compaction stands.

use super::{Replay, tombstone};
use crate::group::offsets::{Commit, Committer};
use crate::group::saved::{Change, Record};
use crate::group::tests::{GROUP, Rig, member};
use crate::group::{Client, Refusal};
use crate::metadata::{Fold, MetadataRecord, NodeId, TopicId};
use crate::txn::Producer;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Wall};
use sordini_wire::message::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use sordini_wire::message::share_group_heartbeat::ShareGroupHeartbeatRequest;
use sordini_wire::message::streams_group_heartbeat::{
    KeyValue, StreamsGroupHeartbeatRequest, Subtopology, Topology,
};
use sordini_wire::message::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use sordini_wire::primitive::{Bytes, Str};
use sordini_wire::record::group::subscription::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition,
};
use sordini_wire::record::write_versioned;

const TOPIC: Str = Str::of("orders");
const TOPIC_ID: TopicId = TopicId([1; 16]);
const ADMIN: Committer<'static> = Committer {
    member: "",
    instance: None,
    generation: -1,
    knows_epochs: true,
    is_transactional: false,
};

/// A step of a history. A member joins with the epoch 0, and leaves with -1.
#[derive(Clone, Copy, Debug)]
enum Step {
    Classic,
    Consumer(&'static str, i32),
    Share(&'static str, i32),
    Streams(&'static str, i32),
    Commit,
    DeleteOffset,
    TimeOut,
    Delete,
    Expire,
    Restart,
}
use Step::*;

fn rig() -> Rig {
    let mut rig = Rig::new();
    for partition in 0..2 {
        let (log, replicas) = (LogId(partition as u64 + 1), vec![NodeId(1)]);
        let record = MetadataRecord::PartitionCreated { topic: TOPIC_ID, partition, log, replicas };
        rig.topics.apply(rig.topics.end(), &record).expect("a new partition");
    }
    rig
}

fn commits() -> Vec<Commit> {
    let (topic_id, metadata) = (TOPIC_ID.into(), Str::EMPTY);
    let (partition, offset, leader_epoch, kept_ms) = (0, 7, -1, None);
    vec![Commit { topic: TOPIC, topic_id, partition, offset, leader_epoch, metadata, kept_ms }]
}

/// A new member joins, and the leader gives both partitions to every member.
fn join_classic(rig: &mut Rig) {
    let subscription = ConsumerProtocolSubscription { topics: vec![TOPIC], ..Default::default() };
    let join = |rig: &mut Rig, id: &str| {
        let mut request = member(id, &["range"]);
        request.protocols[0].metadata = write_versioned(&subscription, 1);
        rig.joins(request);
    };
    let stored = |rig: &Rig| rig.groups.committed(&GROUP).and_then(|saved| saved.classic.clone());
    let before = stored(rig).unwrap_or_default();
    join(rig, "");
    before.members.iter().for_each(|known| join(rig, &known.member_id));
    let Some(leader) = rig.take_joined().into_iter().find(|j| j.leader == j.member_id) else {
        return;
    };
    let both = TopicPartition { topic: TOPIC, partitions: vec![0, 1], ..Default::default() };
    let both = ConsumerProtocolAssignment { assigned_partitions: vec![both], ..Default::default() };
    let assignments = leader.members.iter().map(|member| SyncGroupRequestAssignment {
        member_id: member.member_id.clone(),
        assignment: write_versioned(&both, 1),
        ..Default::default()
    });
    let request = SyncGroupRequest {
        group_id: GROUP,
        generation_id: leader.generation_id,
        member_id: leader.member_id.clone(),
        assignments: assignments.collect(),
        ..Default::default()
    };
    let call = rig.call(5);
    rig.turn(|groups, turn| groups.sync(turn, call, &request));
}

/// A step may be refused, as a client's request may.
fn take(rig: &mut Rig, step: Step) {
    let (client, topics) = (&Client::default(), Some(vec![TOPIC]));
    match step {
        Classic => join_classic(rig),
        Consumer(id, member_epoch) => {
            let request = ConsumerGroupHeartbeatRequest {
                group_id: GROUP,
                member_id: id.into(),
                member_epoch,
                rebalance_timeout_ms: 10_000,
                subscribed_topic_names: topics,
                subscribed_topic_regex: Some("ord.*".into()),
                topic_partitions: Some(Vec::new()),
                ..Default::default()
            };
            _ = rig.turn(|groups, turn| groups.consumer_heartbeat(turn, client, &request));
        }
        Share(id, member_epoch) => {
            let request = ShareGroupHeartbeatRequest {
                group_id: GROUP,
                member_id: id.into(),
                member_epoch,
                subscribed_topic_names: topics,
                ..Default::default()
            };
            _ = rig.turn(|groups, turn| groups.share_heartbeat(turn, client, &request));
        }
        Streams(id, member_epoch) => {
            let subtopology = Subtopology { source_topics: vec![TOPIC], ..Default::default() };
            let request = StreamsGroupHeartbeatRequest {
                group_id: GROUP,
                member_id: id.into(),
                member_epoch,
                rebalance_timeout_ms: 10_000,
                topology: Some(Topology { subtopologies: vec![subtopology], ..Default::default() }),
                process_id: Some(id.into()),
                client_tags: Some(vec![KeyValue::default(); 2]),
                ..Default::default()
            };
            _ = rig.turn(|groups, turn| groups.streams_heartbeat(turn, client, &request));
        }
        Step::Commit => _ = rig.turn(|groups, turn| groups.commit(turn, &GROUP, ADMIN, commits())),
        DeleteOffset => {
            _ = rig.turn(|groups, turn| groups.forget_offsets(turn, &GROUP, &[(TOPIC, 0)]));
        }
        TimeOut => rig.wait(200_000),
        Delete => _ = rig.turn(|groups, turn| groups.delete(turn, &GROUP)),
        Expire => rig.turn(|groups, turn| groups.expire(turn, Wall(i64::MAX))),
        Restart => rig.restart(),
    }
}

fn load<'a>(mut log: impl Iterator<Item = &'a Record>) -> Result<(), String> {
    let mut replay = Replay::default();
    log.try_for_each(|record| replay.take(record.key.clone(), record.value.clone()))
}

/// Loads the log as it is compacted up to each step, wholly or in part, with and without its
/// tombstones. Returns the kinds of its tombstones.
fn check(steps: &[Step]) -> BTreeSet<u8> {
    let (mut rig, mut ends) = (rig(), BTreeSet::from([0]));
    for step in steps {
        take(&mut rig, *step);
        ends.insert(rig.log.len());
    }
    for &point in &ends {
        let last: BTreeMap<&Bytes, usize> =
            rig.log[..point].iter().map(|record| &record.key).zip(0..).collect();
        let half = *ends.range(..=point / 2).next_back().expect("0 is one");
        for (done, horizon) in [(point, 0), (point, half), (point, point), (half, 0)] {
            let stays = |(record, at): &(&Record, usize)| {
                *at >= done
                    || last[&record.key] == *at && (record.value.is_some() || *at >= horizon)
            };
            let loaded = load(rig.log.iter().zip(0..).filter(stays).map(|(record, _)| record));
            assert_eq!(loaded, Ok(()), "{steps:?} compacted to {done} of {point}, {horizon}");
        }
    }
    rig.log.iter().filter(|record| record.value.is_none()).map(|record| record.key[1]).collect()
}

#[test]
fn a_deleted_or_expired_group_has_all_of_kafkas_tombstones() {
    for end in [Delete, Expire] {
        let kinds = |join| Vec::from_iter(check(&[join, TimeOut, end]));
        assert_eq!(kinds(Classic), [2]);
        assert_eq!(kinds(Consumer("a", 0)), [3, 4, 5, 6, 7, 8, 16]);
        assert_eq!(kinds(Share("a", 0)), [2, 10, 11, 12, 13, 14, 15]);
        assert_eq!(kinds(Streams("a", 0)), [17, 19, 20, 21, 22, 23]);
    }
}

#[test]
fn a_group_changes_its_type() {
    let online = [Classic, Classic, Consumer("a", 0), Consumer("a", -1)];
    assert!(check(&online).contains(&3), "it is a classic group again");
    assert!(check(&[Step::Commit, DeleteOffset, Share("a", 0), Share("a", -1)]).contains(&10));
    let there_and_back =
        [Streams("a", 0), TimeOut, Consumer("b", 0), TimeOut, Streams("c", 0), TimeOut, Classic];
    check(&[&[Step::Commit], &there_and_back[..], &[TimeOut], &there_and_back[2..]].concat());
}

#[test]
fn a_streams_group_continues_after_epochs_whose_records_were_lost() {
    use crate::group::streams::saved::Change::{Group, TargetEpoch};
    let mut rig = rig();
    let epochs = |rig: &Rig| {
        let saved = &rig.groups.committed(&GROUP).expect("it has members").streams;
        (saved.epoch(), saved.current.values().map(|current| current.member_epoch).max())
    };
    take(&mut rig, Streams("a", 0));
    rig.wait(5000);
    let intact = rig.log.len();
    take(&mut rig, Streams("b", 0));
    let (reached, newest) = epochs(&rig);
    assert_eq!(newest, Some(reached));
    rig.restart();
    assert_eq!(epochs(&rig).0, reached, "an intact group keeps its epoch");

    let is_epoch = |record: &mut Record| {
        let change = Change::read(record.key.clone(), record.value.clone());
        matches!(change, Some((_, Change::Streams(Group(_) | TargetEpoch(_)))))
    };
    assert_eq!(rig.log.extract_if(intact.., is_epoch).count(), 2);
    for _ in 0..2 {
        rig.restart();
        assert_eq!(epochs(&rig), (reached + 1, newest));
    }
}

#[test]
fn random_histories_load() {
    let mut steps = vec![Classic, Classic, Step::Commit, DeleteOffset, Delete, Expire, Restart];
    steps.extend([TimeOut; 5]);
    for (id, epoch) in [("a", 0), ("b", 0), ("a", -1)] {
        steps.extend([Consumer(id, epoch), Share(id, epoch), Streams(id, epoch)]);
    }
    for seed in 0..60 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        check(&[(); 16].map(|()| steps[rng.next_u32() as usize % steps.len()]));
    }
}

#[test]
fn the_model_refuses_what_kafka_refuses() {
    let id = &Str::of("a");
    let stored = |kind, ids: &[&Str]| Record { value: Some(Bytes::new()), ..tombstone(kind, ids) };
    let committed = Some(Default::default());
    let offset = Change::Offset { topic: TOPIC, partition: 0, committed }.record(&GROUP);
    for (log, why) in [
        ([stored(11, &[&GROUP]), tombstone(11, &[&GROUP])], "target epoch was not deleted"),
        ([stored(7, &[&GROUP, id]), tombstone(6, &[&GROUP])], "still have targets"),
        ([stored(5, &[&GROUP, id]), tombstone(3, &[&GROUP])], "it has members"),
        ([stored(19, &[&GROUP, id]), tombstone(19, &[&GROUP, id])], "assignment was not deleted"),
        ([stored(17, &[&GROUP]), tombstone(3, &[&GROUP])], "it is a Streams group"),
        ([offset, stored(11, &[&GROUP])], "it is a Simple group"),
    ] {
        let refused = load(log.iter()).expect_err(why);
        assert!(refused.contains(why), "{refused}");
    }
}

#[test]
fn a_transaction_cannot_commit_offsets_of_a_share_group() {
    let mut rig = rig();
    take(&mut rig, Share("a", 0));
    let (producer, end) = (Producer { id: 1, epoch: 0 }, rig.log.len());
    let who = Committer { is_transactional: true, ..ADMIN };
    let done = rig.turn(|groups, turn| groups.commit_later(turn, &GROUP, who, producer, commits()));
    assert_eq!((done, rig.log.len()), (Err(Refusal::NotFound), end));
}
