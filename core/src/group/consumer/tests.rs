//! Groups of the new protocol without a node.

mod lost;
mod patterns;

use super::Heard;
use super::saved::{Change, Parts};
use crate::group::offsets::{Commit, Committer};
use crate::group::tests::{GROUP, Rig, member as classic};
use crate::group::{Change as GroupChange, Client, Connection, Leaves, Refusal};
use crate::metadata::{Fold, MetadataRecord, NodeId, Resource, ResourceKind, TopicId};
use sordini_btree::BTreeMap;
use sordini_log::Wall;
use sordini_wire::message::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, TopicPartitions,
};
use sordini_wire::message::heartbeat::HeartbeatRequest;
use sordini_wire::message::join_group::JoinGroupRequest;
use sordini_wire::message::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use sordini_wire::primitive::{Bytes, Str, Uuid};
use sordini_wire::record::group::subscription::{
    self, ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition,
};
use sordini_wire::record::write_versioned;

/// Session timeout, and time to give partitions back, ms.
const SESSION: u64 = 45_000;
const REBALANCE: i32 = 10_000;

/// A consumer: what it was told, and what it reads.
#[derive(Clone, Debug)]
struct Consumer {
    id: Str,
    instance: Option<Str>,
    epoch: i32,
    reads: Parts,
    connection: Connection,
}

fn consumer(id: &'static str) -> Consumer {
    let connection = Connection::default();
    Consumer { id: Str::of(id), instance: None, epoch: 0, reads: Parts::new(), connection }
}

fn static_consumer(id: &'static str, instance: &'static str) -> Consumer {
    Consumer { instance: Some(Str::of(instance)), ..consumer(id) }
}

impl Consumer {
    fn owned(&self) -> Vec<TopicPartitions> {
        let topic = |(topic_id, parts): (&Uuid, &sordini_btree::BTreeSet<i32>)| {
            let (topic_id, partitions) = (*topic_id, parts.iter().copied().collect());
            TopicPartitions { topic_id, partitions, ..Default::default() }
        };
        self.reads.iter().map(topic).collect()
    }

    fn request(&self) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            group_id: GROUP,
            member_id: self.id.clone(),
            instance_id: self.instance.clone(),
            member_epoch: self.epoch,
            ..Default::default()
        }
    }

    fn full(&self, topics: &[&str]) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            rebalance_timeout_ms: REBALANCE,
            subscribed_topic_names: Some(topics.iter().map(|name| Str::from(*name)).collect()),
            topic_partitions: Some(self.owned()),
            ..self.request()
        }
    }

    /// Asks, and does what it is told.
    fn ask(
        &mut self,
        rig: &mut Rig,
        request: ConsumerGroupHeartbeatRequest,
    ) -> Result<Leaves, Refusal> {
        let client = Client { id: Str::of("test"), host: None, connection: self.connection };
        let heard = rig.turn(|groups, turn| groups.consumer_heartbeat(turn, &client, &request));
        let Heard { response, leaves } = heard.map_err(|refused| refused.why)?;
        self.epoch = response.member_epoch;
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.into_iter();
            self.reads = topics.map(|t| (t.topic_id, t.partitions.into_iter().collect())).collect();
        }
        Ok(leaves)
    }

    fn joins(&mut self, rig: &mut Rig, topics: &[&str]) -> Result<Leaves, Refusal> {
        (self.epoch, self.reads) = (0, Parts::new());
        let request = self.full(topics);
        self.ask(rig, request)
    }

    /// A heartbeat that says what it reads.
    fn beats(&mut self, rig: &mut Rig) -> Result<Leaves, Refusal> {
        let request = ConsumerGroupHeartbeatRequest {
            topic_partitions: Some(self.owned()),
            ..self.request()
        };
        self.ask(rig, request)
    }

    fn leaves(&mut self, rig: &mut Rig, epoch: i32) -> Result<Leaves, Refusal> {
        let request = ConsumerGroupHeartbeatRequest { member_epoch: epoch, ..self.request() };
        self.ask(rig, request)
    }

    fn commits(&self, rig: &mut Rig, epoch: i32, offset: i64) -> Result<(), Refusal> {
        let who = Committer {
            member: &self.id,
            instance: None,
            generation: epoch,
            knows_epochs: true,
            is_transactional: false,
        };
        rig.turn(|groups, turn| groups.commit(turn, &GROUP, who, vec![orders(0, offset)]))
    }

    fn count(&self) -> usize {
        self.reads.values().map(|parts| parts.len()).sum()
    }
}

fn orders(partition: i32, offset: i64) -> Commit {
    Commit {
        topic: Str::of("orders"),
        topic_id: Uuid([1; 16]),
        partition,
        offset,
        leader_epoch: -1,
        metadata: Str::EMPTY,
        kept_ms: None,
    }
}

/// A rig whose topic `orders` has four partitions.
fn rig() -> Rig {
    let mut rig = Rig::new();
    grow(&mut rig, [1; 16], 0..4);
    rig
}

fn apply(rig: &mut Rig, record: &MetadataRecord) {
    let at = rig.topics.end();
    rig.topics.apply(at, record).expect("a change that fits");
}

fn grow(rig: &mut Rig, topic: [u8; 16], partitions: std::ops::Range<i32>) {
    for partition in partitions {
        let log = rig.topics.log_next();
        let replicas = vec![NodeId(1)];
        let topic = TopicId(topic);
        apply(rig, &MetadataRecord::PartitionCreated { topic, partition, log, replicas });
    }
}

fn create(rig: &mut Rig, id: u8, name: &str, partitions: i32) {
    let topic = TopicId([id; 16]);
    apply(rig, &MetadataRecord::TopicCreated { topic, name: name.into() });
    grow(rig, topic.0, 0..partitions);
}

/// Lets all beat until nothing changes; no partition may ever have two readers.
fn settle(rig: &mut Rig, members: &mut [&mut Consumer]) {
    for _ in 0..10 {
        for nth in 0..members.len() {
            members[nth].beats(rig).expect("a member");
            let mut readers = BTreeMap::new();
            for member in members.iter() {
                for (topic, part) in
                    member.reads.iter().flat_map(|(t, all)| all.iter().map(move |p| (t, p)))
                {
                    let other = readers.insert((topic, part), &member.id);
                    assert_eq!(other, None, "{} reads {part} too", member.id);
                }
            }
        }
    }
}

#[test]
fn a_member_is_told_at_once_what_to_read() {
    let mut rig = rig();
    let mut one = consumer("one");
    assert_eq!(one.joins(&mut rig, &["orders"]), Ok(Leaves::Committed));
    assert_eq!((one.epoch, one.count()), (2, 4));
    assert_eq!(one.beats(&mut rig), Ok(Leaves::Now), "nothing new need not wait for the disk");
}

#[test]
fn partitions_move_once_they_were_given_back() {
    let mut rig = rig();
    let (mut one, mut two) = (consumer("one"), consumer("two"));
    one.joins(&mut rig, &["orders"]).unwrap();
    two.joins(&mut rig, &["orders"]).unwrap();
    assert_eq!(two.count(), 0, "somebody reads them");
    let all = one.owned();
    one.beats(&mut rig).unwrap();
    assert_eq!(one.count(), 2, "it is told to give two back");
    two.beats(&mut rig).unwrap();
    assert_eq!(two.count(), 0, "it may be reading them yet");
    let still = ConsumerGroupHeartbeatRequest { topic_partitions: Some(all), ..one.request() };
    one.ask(&mut rig, still).unwrap();
    two.beats(&mut rig).unwrap();
    assert_eq!(two.count(), 0, "it says that it reads them");
    settle(&mut rig, &mut [&mut one, &mut two]);
    assert_eq!((one.count(), two.count()), (2, 2));
    assert_eq!(one.epoch, two.epoch);
}

#[test]
fn whoever_does_not_give_back_in_time_is_out() {
    let mut rig = rig();
    let (mut one, mut two) = (consumer("one"), consumer("two"));
    one.joins(&mut rig, &["orders"]).unwrap();
    two.joins(&mut rig, &["orders"]).unwrap();
    let clings = one.owned();
    for _ in 0..4 {
        let request = ConsumerGroupHeartbeatRequest {
            topic_partitions: Some(clings.clone()),
            ..one.request()
        };
        one.ask(&mut rig, request).unwrap();
        rig.wait(REBALANCE as u64 / 4);
    }
    assert_eq!(one.beats(&mut rig), Err(Refusal::UnknownMember));
    two.beats(&mut rig).unwrap();
    assert_eq!(two.count(), 4);
}

#[test]
fn a_silent_member_is_out_after_its_session_and_commits_no_more() {
    let mut rig = rig();
    let (mut one, mut two) = (consumer("one"), consumer("two"));
    one.joins(&mut rig, &["orders"]).unwrap();
    two.joins(&mut rig, &["orders"]).unwrap();
    settle(&mut rig, &mut [&mut one, &mut two]);
    rig.wait(SESSION / 2);
    one.beats(&mut rig).unwrap();
    rig.wait(SESSION / 2);
    assert_eq!(two.commits(&mut rig, two.epoch, 5), Err(Refusal::UnknownMember));
    one.beats(&mut rig).unwrap();
    assert_eq!(one.count(), 4);
    one.leaves(&mut rig, -1).unwrap();
    assert_eq!(rig.groups.deadline(), None, "an empty group waits for nothing");
}

#[test]
fn after_a_restart_members_go_on() {
    let mut rig = rig();
    let (mut one, mut two) = (consumer("one"), consumer("two"));
    one.joins(&mut rig, &["orders"]).unwrap();
    two.joins(&mut rig, &["orders"]).unwrap();
    one.beats(&mut rig).unwrap();
    one.commits(&mut rig, one.epoch, 7).unwrap();
    rig.restart();
    settle(&mut rig, &mut [&mut one, &mut two]);
    assert_eq!((one.count(), two.count(), rig.committed()), (2, 2, Some(7)));
    let before = (one.epoch, one.reads.clone());
    rig.restart();
    assert_eq!(one.beats(&mut rig), Ok(Leaves::Now));
    assert_eq!((one.epoch, one.reads), before);
}

#[test]
fn epochs_whose_records_were_lost_are_not_used_again() {
    for (loses_epoch, loses_target_epoch) in [(true, true), (true, false), (false, true)] {
        let mut rig = rig();
        let (mut one, mut two, mut three) = (consumer("one"), consumer("two"), consumer("three"));
        one.joins(&mut rig, &["orders"]).unwrap();
        let first = one.epoch;
        two.joins(&mut rig, &["orders"]).unwrap();
        settle(&mut rig, &mut [&mut one, &mut two]);
        let reached = one.epoch;
        rig.log.retain(|record| {
            match GroupChange::read(record.key.clone(), record.value.clone()) {
                Some((_, GroupChange::Consumer(Change::Epoch(Some(group))))) => {
                    !loses_epoch || group.epoch == first
                }
                Some((_, GroupChange::Consumer(Change::TargetEpoch(Some(target))))) => {
                    !loses_target_epoch || target.assignment_epoch == first
                }
                _ => true,
            }
        });
        rig.restart();
        three.joins(&mut rig, &["orders"]).unwrap();
        settle(&mut rig, &mut [&mut one, &mut two, &mut three]);
        assert!(three.epoch > reached && three.count() == 1);
        assert_eq!((one.epoch, two.epoch), (three.epoch, three.epoch));
    }
}

#[test]
fn members_whose_group_was_lost_join_anew() {
    let mut rig = rig();
    let mut one = consumer("one");
    one.joins(&mut rig, &["orders"]).unwrap();
    one.commits(&mut rig, one.epoch, 7).unwrap();
    // A damaged disk took the records that hold the group's epoch.
    rig.log.retain(|record| {
        let change = GroupChange::read(record.key.clone(), record.value.clone());
        !matches!(change, Some((_, GroupChange::Consumer(Change::Epoch(_)))))
    });
    rig.restart();
    assert_eq!(one.beats(&mut rig), Err(Refusal::NotFound));
    one.joins(&mut rig, &["orders"]).unwrap();
    assert_eq!((one.count(), rig.committed()), (4, Some(7)));
}

#[test]
fn epochs_that_are_over_are_refused_but_for_a_lost_answer() {
    let mut rig = rig();
    let mut one = consumer("one");
    one.joins(&mut rig, &["orders"]).unwrap();
    let before = one.clone();
    create(&mut rig, 2, "bills", 1);
    let more = one.full(&["orders", "bills"]);
    one.ask(&mut rig, more).unwrap();
    assert_eq!((one.epoch, one.count()), (before.epoch + 1, 5));
    let mut again = before.clone();
    assert_eq!(again.beats(&mut rig), Ok(Leaves::Committed), "the answer may have been lost");
    assert_eq!(again.epoch, one.epoch);
    let request = before.request();
    assert_eq!(before.clone().ask(&mut rig, request), Err(Refusal::MemberEpoch));
    let ahead = Consumer { epoch: one.epoch + 1, ..one.clone() };
    let request = ahead.request();
    assert_eq!(ahead.clone().ask(&mut rig, request), Err(Refusal::MemberEpoch));
}

#[test]
fn a_member_may_commit_what_it_had_before_it_heard_of_its_epoch() {
    let mut rig = rig();
    let (mut one, mut two) = (consumer("one"), consumer("two"));
    one.joins(&mut rig, &["orders"]).unwrap();
    let before = one.epoch;
    two.joins(&mut rig, &["orders"]).unwrap();
    settle(&mut rig, &mut [&mut one, &mut two]);
    assert!(one.epoch > before && one.reads[&Uuid([1; 16])].contains(&0));
    assert_eq!(one.commits(&mut rig, before, 3), Ok(()));
    assert_eq!(two.commits(&mut rig, before, 9), Err(Refusal::StaleEpoch), "it has another part");
    assert_eq!(one.commits(&mut rig, one.epoch + 1, 9), Err(Refusal::StaleEpoch));
    assert_eq!(rig.committed(), Some(3));
}

#[test]
fn new_topics_and_partitions_are_found_by_the_next_heartbeat() {
    let mut rig = rig();
    let mut one = consumer("one");
    one.joins(&mut rig, &["orders", "bills"]).unwrap();
    assert_eq!(one.count(), 4);
    create(&mut rig, 2, "bills", 2);
    one.beats(&mut rig).unwrap();
    assert_eq!(one.count(), 6);
    grow(&mut rig, [1; 16], 4..6);
    one.beats(&mut rig).unwrap();
    assert_eq!(one.count(), 8);
    apply(&mut rig, &MetadataRecord::TopicDeleted { topic: TopicId([1; 16]) });
    one.beats(&mut rig).unwrap();
    assert_eq!(one.count(), 2);
}

#[test]
fn a_static_member_keeps_its_part_while_it_is_away() {
    let mut rig = rig();
    let (mut one, mut two) = (static_consumer("one", "kitchen"), consumer("two"));
    one.joins(&mut rig, &["orders"]).unwrap();
    two.joins(&mut rig, &["orders"]).unwrap();
    settle(&mut rig, &mut [&mut one, &mut two]);
    let mut twin = static_consumer("twin", "kitchen");
    assert_eq!(twin.joins(&mut rig, &["orders"]), Err(Refusal::InstanceTaken));
    let had = one.reads.clone();
    one.leaves(&mut rig, -2).unwrap();
    two.beats(&mut rig).unwrap();
    assert_eq!(two.count(), 2, "nobody takes its part");
    twin.joins(&mut rig, &["orders"]).unwrap();
    assert_eq!(twin.reads, had);
    assert_eq!(one.beats(&mut rig), Err(Refusal::Fenced));
    rig.restart();
    assert_eq!(twin.beats(&mut rig), Ok(Leaves::Now));
    twin.leaves(&mut rig, -2).unwrap();
    for _ in 0..2 {
        rig.wait(SESSION / 2);
        two.beats(&mut rig).unwrap();
    }
    assert_eq!(two.count(), 4, "it did not come back in time");
}

#[test]
fn a_group_may_have_settings_of_its_own() {
    let mut rig = rig();
    let resource = Resource { kind: ResourceKind::Group, name: GROUP.to_string() };
    let (key, value) = ("consumer.session.timeout.ms".to_owned(), "50000".to_owned());
    apply(&mut rig, &MetadataRecord::ConfigSet { resource, key, value });
    let mut one = consumer("one");
    one.joins(&mut rig, &["orders"]).unwrap();
    rig.wait(49_999);
    one.beats(&mut rig).expect("it is a member yet");
    rig.wait(50_000);
    assert_eq!(one.beats(&mut rig), Err(Refusal::UnknownMember));
}

#[test]
fn a_wish_that_fits_into_no_record_is_refused() {
    let mut rig = rig();
    let mut one = consumer("one");
    let long: Vec<String> = (0..40).map(|n| format!("{n:x<32767}")).collect();
    let long: Vec<&str> = long.iter().map(String::as_str).collect();
    assert_eq!(one.joins(&mut rig, &long), Err(Refusal::Full));
    assert_eq!(rig.log, []);
}

#[test]
fn offsets_are_kept_from_the_time_when_the_last_member_left() {
    let mut rig = rig();
    let mut one = consumer("one");
    one.joins(&mut rig, &["orders"]).unwrap();
    one.commits(&mut rig, one.epoch, 5).unwrap();
    let expire = |rig: &mut Rig| {
        let wall = Wall(rig.now as i64);
        rig.turn(|groups, turn| groups.expire(turn, wall));
        rig.committed()
    };
    let retention = rig.settings.retention_ms as u64;
    rig.now += 5 * retention;
    assert_eq!(expire(&mut rig), Some(5), "somebody may need them");
    one.leaves(&mut rig, -1).unwrap();
    rig.now += retention - 1;
    rig.restart();
    assert_eq!(expire(&mut rig), Some(5));
    rig.now += 1;
    assert_eq!(expire(&mut rig), None);
    assert!(rig.log.last().is_some_and(|record| record.value.is_none()));
    assert_eq!(rig.groups.list().count(), 0, "nothing is left of the group");
}

#[test]
fn a_group_takes_no_more_members_than_it_may_have() {
    let mut rig = rig();
    rig.settings.consumer.members_max = 1;
    let (mut one, mut two) = (consumer("one"), consumer("two"));
    one.joins(&mut rig, &["orders"]).unwrap();
    assert_eq!(two.joins(&mut rig, &["orders"]), Err(Refusal::Full));
    one.joins(&mut rig, &["orders"]).expect("it has its place");
}

/// A JoinGroup of a consumer.
fn joins(id: &str, owned: &[i32]) -> JoinGroupRequest {
    let owned = TopicPartition {
        topic: Str::of("orders"),
        partitions: owned.to_vec(),
        ..Default::default()
    };
    let subscription = ConsumerProtocolSubscription {
        topics: vec![Str::of("orders")],
        owned_partitions: vec![owned],
        ..Default::default()
    };
    let mut request = classic(id, &["cooperative"]);
    request.protocols[0].metadata = write_versioned(&subscription, 1);
    request
}

fn sync(rig: &mut Rig, id: &Str, generation: i32, given: &[i32]) -> Result<Vec<i32>, Refusal> {
    let part = TopicPartition {
        topic: Str::of("orders"),
        partitions: given.to_vec(),
        ..Default::default()
    };
    let assignment =
        ConsumerProtocolAssignment { assigned_partitions: vec![part], ..Default::default() };
    let assignment = SyncGroupRequestAssignment {
        member_id: id.clone(),
        assignment: write_versioned(&assignment, 1),
        ..Default::default()
    };
    let request = SyncGroupRequest {
        group_id: GROUP,
        generation_id: generation,
        member_id: id.clone(),
        assignments: vec![assignment],
        ..Default::default()
    };
    let call = rig.call(5);
    rig.turn(|groups, turn| groups.sync(turn, call, &request));
    let part: Bytes = rig.synced(call.id.seq)?;
    let assigned: ConsumerProtocolAssignment = subscription::read(part).expect("an assignment");
    Ok(assigned.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect())
}

fn beat(rig: &mut Rig, id: &Str, generation_id: i32) -> Result<(), Refusal> {
    let (group_id, member_id) = (GROUP, id.clone());
    let request = HeartbeatRequest { group_id, member_id, generation_id, ..Default::default() };
    rig.turn(|groups, turn| groups.heartbeat(turn, &request))
}

#[test]
fn a_group_moves_to_the_new_protocol_and_back_while_it_works() {
    let mut rig = rig();
    let asked = rig.joins(joins("", &[]));
    let old = rig.joined(asked).unwrap();
    let (id, generation) = (old.member_id, old.generation_id);
    assert_eq!(sync(&mut rig, &id, generation, &[0, 1, 2, 3]).unwrap(), [0, 1, 2, 3]);

    let mut new = consumer("new");
    new.joins(&mut rig, &["orders"]).unwrap();
    assert_eq!((new.epoch, new.count()), (generation + 1, 0), "the other reads all of them yet");
    assert_eq!(beat(&mut rig, &id, generation), Err(Refusal::Rebalancing));
    let asked = rig.joins(joins(&id, &[0, 1, 2, 3]));
    let first = rig.joined(asked).unwrap();
    assert_eq!(sync(&mut rig, &id, first.generation_id, &[]).unwrap(), [0, 1]);
    assert_eq!(beat(&mut rig, &id, first.generation_id), Err(Refusal::Rebalancing));
    let asked = rig.joins(joins(&id, &[0, 1]));
    let second = rig.joined(asked).unwrap();
    assert_eq!(sync(&mut rig, &id, second.generation_id, &[]).unwrap(), [0, 1]);
    assert_eq!(beat(&mut rig, &id, second.generation_id), Ok(()));
    new.beats(&mut rig).unwrap();
    assert_eq!(new.count(), 2);
    rig.restart();
    assert_eq!(beat(&mut rig, &id, second.generation_id), Ok(()));

    new.leaves(&mut rig, -1).unwrap();
    assert_eq!(rig.groups.describe(&GROUP).expect("a classic group").members.len(), 1);
    let asked = rig.joins(joins(&id, &[0, 1]));
    let last = rig.joined(asked).unwrap();
    assert!(last.generation_id > second.generation_id && last.members.len() == 1);
}

#[test]
fn an_empty_group_is_of_whoever_comes() {
    let mut rig = rig();
    let mut new = consumer("new");
    new.joins(&mut rig, &["orders"]).unwrap();
    new.commits(&mut rig, new.epoch, 5).unwrap();
    new.leaves(&mut rig, -1).unwrap();
    let asked = rig.joins(joins("", &[]));
    let old = rig.joined(asked).unwrap();
    assert!(old.generation_id > new.epoch, "numbers do not come twice");
    let leaving = [sordini_wire::message::leave_group::MemberIdentity {
        member_id: old.member_id,
        ..Default::default()
    }];
    rig.turn(|groups, turn| groups.leave(turn, &GROUP, &leaving)).expect("a group");
    new.joins(&mut rig, &["orders"]).unwrap();
    assert!(new.epoch > old.generation_id && new.count() == 4);
    assert_eq!(rig.committed(), Some(5), "offsets stay");
}

#[test]
fn groups_stay_as_they_are_where_they_may_not_move() {
    let mut rig = rig();
    (rig.settings.consumer.upgrades, rig.settings.consumer.downgrades) = (false, false);
    let asked = rig.joins(joins("", &[]));
    let old = rig.joined(asked).unwrap();
    let mut new = consumer("new");
    assert_eq!(new.joins(&mut rig, &["orders"]), Err(Refusal::NotFound));
    assert_eq!(sync(&mut rig, &old.member_id, old.generation_id, &[0]).unwrap(), [0]);
}

#[test]
fn a_log_of_another_length_is_no_trouble() {
    // What a compacted log may show: a target and a part of somebody who is no member any more.
    let mut rig = rig();
    let mut one = consumer("one");
    one.joins(&mut rig, &["orders"]).unwrap();
    let stray = super::saved::Change::Target {
        member: Str::of("gone"),
        parts: Some(Parts::from([(Uuid([1; 16]), [0].into())])),
    };
    rig.log.push(stray.record(&GROUP));
    rig.restart();
    one.beats(&mut rig).unwrap();
    assert_eq!(one.count(), 4);
}
