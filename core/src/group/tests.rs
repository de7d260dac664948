//! Groups without a node: members come, work, fall silent and go, and the log says the same as the
//! coordinator.

use super::offsets::{Commit, Committer};
use super::saved::Saved;
use super::{Answer, Client, Groups, Leaves, Refusal, Reply, Turn};
use crate::acl::Rights;
use crate::base::{Call, ConnId, Record, RequestId};
use crate::config::broker::BrokerConfig;
use crate::config::group_coordinator::GroupSettings;
use crate::metadata::{Fold, Metadata, MetadataRecord, TopicId};
use crate::txn::Producer;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use sordini_btree::BTreeMap;
use sordini_log::{Mono, Now, Offset, Wall};
use sordini_wire::message::heartbeat::HeartbeatRequest;
use sordini_wire::message::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse,
};
use sordini_wire::message::leave_group::MemberIdentity;
use sordini_wire::message::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use sordini_wire::primitive::{Bytes, Str, Uuid};
use sordini_wire::record::group::subscription::ConsumerProtocolSubscription;
use sordini_wire::record::write_versioned;

/// Session timeout of the members, ms.
const SESSION: i32 = 10_000;
/// How long they may take to join again, ms.
const REBALANCE: i32 = 60_000;

/// ms.
const DAY: i64 = 24 * 3600 * 1000;

/// A coordinator, its log, and a clock.
pub(super) struct Rig {
    pub groups: Groups,
    pub log: Vec<Record>,
    pub settings: GroupSettings,
    chance: ChaCha8Rng,
    pub topics: Metadata,
    /// ms since the start; the wall clock shows the same.
    pub now: u64,
    calls: u64,
    /// Answers that nobody has looked at, by the number of their request.
    answers: BTreeMap<u64, Answer>,
}

impl Rig {
    pub fn new() -> Rig {
        let mut topics = Metadata::new();
        let orders =
            MetadataRecord::TopicCreated { topic: TopicId([1; 16]), name: "orders".into() };
        topics.apply(Offset(0), &orders).expect("the first topic");
        Rig {
            groups: Groups::default(),
            log: Vec::new(),
            settings: GroupSettings {
                initial_delay_ms: 0,
                session_ms_min: 0,
                session_ms_max: i32::MAX,
                members_max: 100,
                metadata_bytes_max: 4096,
                retention_ms: 7 * DAY,
                retention_check_ms: 600_000,
                partitions: 1,
                segment_bytes: 1 << 20,
                consumer: BrokerConfig::default().groups.consumer,
                share: BrokerConfig::default().groups.share,
                streams: BrokerConfig::default().groups.streams,
            },
            chance: ChaCha8Rng::from_seed([7; 32]),
            topics,
            now: 0,
            calls: 0,
            answers: BTreeMap::new(),
        }
    }

    pub fn turn<R>(&mut self, act: impl FnOnce(&mut Groups, &mut Turn<'_>) -> R) -> R {
        let mono = Mono(0).after_ms(self.now);
        let now = Now { mono, wall: Wall(self.now as i64), disk_free: u64::MAX };
        let mut turn = Turn {
            now,
            settings: &self.settings,
            chance: &mut self.chance,
            topics: &self.topics,
            rights: Rights::default(),
            record_bytes_max: 1 << 20,
            budget: crate::caps::Budget::new(self.groups.memory(), 0, u64::MAX),
            producer: None,
            records: Vec::new(),
            answers: Vec::new(),
        };
        let done = act(&mut self.groups, &mut turn);
        let Turn { records, answers, .. } = turn;
        self.log.extend(records);
        for answer in answers {
            let seq = answer.call.id.seq;
            assert!(self.answers.insert(seq, answer).is_none(), "request {seq} has two answers");
        }
        assert_eq!(self.read_again(), self.known(), "the log says what the coordinator knows");
        done
    }

    /// What a coordinator finds that reads the log.
    fn read_again(&self) -> BTreeMap<Str, Saved> {
        let mut groups = Groups::default();
        self.log.iter().for_each(|r| groups.replay(Some(r.key.clone()), r.value.clone()));
        groups.saved().map(|(id, saved)| (id.clone(), saved.clone())).collect()
    }

    fn known(&self) -> BTreeMap<Str, Saved> {
        self.groups.saved().map(|(id, saved)| (id.clone(), saved.clone())).collect()
    }

    /// The process ends, and the next one reads the log. Who waited is gone.
    pub fn restart(&mut self) {
        self.groups = Groups::default();
        self.log.iter().for_each(|r| self.groups.replay(Some(r.key.clone()), r.value.clone()));
        self.answers.clear();
        self.turn(|groups, turn| groups.open(turn));
    }

    /// Time goes by, timer by timer.
    pub fn wait(&mut self, ms: u64) {
        let until = self.now + ms;
        while let Some(due) = self.groups.deadline().map(|at| at.0.div_ceil(1_000_000)) {
            if due > until {
                break;
            }
            self.now = self.now.max(due);
            self.turn(|groups, turn| groups.tick(turn));
        }
        self.now = until;
    }

    pub fn call(&mut self, version: i16) -> Call {
        self.calls += 1;
        let id = RequestId { conn: ConnId(1), seq: self.calls };
        Call { id, key: 0, version, correlation: 0 }
    }

    /// Asks to join; returns the number of the request.
    fn ask(&mut self, version: i16, request: JoinGroupRequest) -> u64 {
        let call = self.call(version);
        let client = Client { id: Str::of("test"), ..Client::default() };
        self.turn(|groups, turn| groups.join(turn, call, &client, &request));
        call.id.seq
    }

    /// Joins as who has no id needs it, and waits for the others.
    pub fn joins(&mut self, request: JoinGroupRequest) -> u64 {
        self.ask(3, request)
    }

    pub fn joined(&mut self, request: u64) -> Result<JoinGroupResponse, Refusal> {
        match self.answers.remove(&request).expect("an answer").reply {
            Reply::Join { done, .. } => done,
            Reply::Sync(_) => panic!("{request} was a JoinGroup"),
        }
    }

    /// The successful responses to JoinGroup so far. All other responses are dropped.
    pub fn take_joined(&mut self) -> Vec<JoinGroupResponse> {
        let joined = |answer: Answer| match answer.reply {
            Reply::Join { done, .. } => done.ok(),
            Reply::Sync(_) => None,
        };
        std::mem::take(&mut self.answers).into_values().filter_map(joined).collect()
    }

    /// Fetches the assignment; the leader gives everybody his own id as a part.
    fn syncs(&mut self, joined: &JoinGroupResponse) -> u64 {
        let call = self.call(5);
        let part = |member: &Str| SyncGroupRequestAssignment {
            member_id: member.clone(),
            assignment: member.as_bytes().clone(),
            ..Default::default()
        };
        let request = SyncGroupRequest {
            group_id: GROUP,
            generation_id: joined.generation_id,
            member_id: joined.member_id.clone(),
            assignments: joined.members.iter().map(|m| part(&m.member_id)).collect(),
            ..Default::default()
        };
        self.turn(|groups, turn| groups.sync(turn, call, &request));
        call.id.seq
    }

    pub fn synced(&mut self, request: u64) -> Result<Bytes, Refusal> {
        let answer = self.answers.remove(&request).expect("an answer");
        match answer.reply {
            Reply::Sync(Ok(part)) => {
                assert_eq!(answer.leaves, Leaves::Committed, "nobody works on what could be lost");
                Ok(part.assignment)
            }
            Reply::Sync(Err(why)) => Err(why),
            Reply::Join { .. } => panic!("{request} was a SyncGroup"),
        }
    }

    fn beats(&mut self, joined: &JoinGroupResponse) -> Result<(), Refusal> {
        let request = HeartbeatRequest {
            group_id: GROUP,
            generation_id: joined.generation_id,
            member_id: joined.member_id.clone(),
            ..Default::default()
        };
        self.turn(|groups, turn| groups.heartbeat(turn, &request))
    }

    fn leaves(&mut self, member: &Str) -> Result<(), Refusal> {
        let leaving = [MemberIdentity { member_id: member.clone(), ..Default::default() }];
        let left = self.turn(|groups, turn| groups.leave(turn, &GROUP, &leaving));
        left.expect("a group")[0]
    }

    fn commits(&mut self, joined: &JoinGroupResponse, offset: i64) -> Result<(), Refusal> {
        let who = Committer {
            is_transactional: false,
            member: &joined.member_id,
            instance: None,
            generation: joined.generation_id,
            knows_epochs: true,
        };
        let commit = Commit {
            topic: Str::of("orders"),
            topic_id: Default::default(),
            partition: 0,
            offset,
            leader_epoch: -1,
            metadata: Str::EMPTY,
            kept_ms: None,
        };
        self.turn(|groups, turn| groups.commit(turn, &GROUP, who, vec![commit]))
    }

    pub fn committed(&self) -> Option<i64> {
        let saved = self.groups.committed(&GROUP)?;
        Some(saved.offsets.get("orders")?.get(&0)?.offset)
    }

    /// One member alone, with its assignment.
    pub fn one(&mut self) -> JoinGroupResponse {
        let asked = self.joins(member("", &["range"]));
        let joined = self.joined(asked).expect("a generation");
        let synced = self.syncs(&joined);
        self.synced(synced).expect("an assignment");
        joined
    }

    /// Two members, the leader first.
    fn two(&mut self) -> [JoinGroupResponse; 2] {
        let first = self.one();
        let other = self.joins(member("", &["range"]));
        let again = self.joins(member(&first.member_id, &["range"]));
        let joined = [self.joined(again).unwrap(), self.joined(other).unwrap()];
        let synced = [self.syncs(&joined[0]), self.syncs(&joined[1])];
        for request in synced {
            self.synced(request).expect("an assignment");
        }
        joined
    }
}

pub(super) const GROUP: Str = Str::of("billing");

pub(super) fn member(id: &str, protocols: &[&str]) -> JoinGroupRequest {
    let protocol = |name: &&str| JoinGroupRequestProtocol {
        name: Str::from(*name),
        metadata: Bytes::from_static(b"topics"),
        ..Default::default()
    };
    JoinGroupRequest {
        group_id: GROUP,
        session_timeout_ms: SESSION,
        rebalance_timeout_ms: REBALANCE,
        member_id: id.into(),
        protocol_type: Str::of("consumer"),
        protocols: protocols.iter().map(protocol).collect(),
        ..Default::default()
    }
}

#[test]
fn a_member_works_at_once_where_no_delay_is_wanted() {
    let mut rig = Rig::new();
    let asked = rig.joins(member("", &["range", "sticky"]));
    let joined = rig.joined(asked).unwrap();
    assert_eq!((joined.generation_id, joined.leader.clone()), (1, joined.member_id.clone()));
    assert_eq!(joined.protocol_name.as_deref(), Some("range"));
    let synced = rig.syncs(&joined);
    assert_eq!(rig.synced(synced).unwrap(), *joined.member_id.as_bytes());
    assert_eq!(rig.beats(&joined), Ok(()));
}

#[test]
fn the_first_members_of_a_group_have_time_to_come() {
    let mut rig = Rig::new();
    rig.settings.initial_delay_ms = 3000;
    let first = rig.joins(member("", &["range"]));
    rig.wait(2000);
    let second = rig.joins(member("", &["range"]));
    rig.wait(3999);
    assert!(rig.answers.is_empty(), "somebody came while it waited: it waits once more");
    rig.wait(1);
    let joined = [rig.joined(first).unwrap(), rig.joined(second).unwrap()];
    assert_eq!(joined.map(|j| j.generation_id), [1, 1]);
}

#[test]
fn a_newcomer_waits_until_the_others_have_joined_again() {
    let mut rig = Rig::new();
    let first = rig.one();
    let newcomer = rig.joins(member("", &["range"]));
    assert!(rig.answers.is_empty());
    assert_eq!(rig.beats(&first), Err(Refusal::Rebalancing), "so it learns of it");
    let again = rig.joins(member(&first.member_id, &["range"]));
    let joined = [rig.joined(again).unwrap(), rig.joined(newcomer).unwrap()];
    assert_eq!(joined.each_ref().map(|j| j.generation_id), [2, 2]);
    assert_eq!(joined.each_ref().map(|j| j.members.len()), [2, 0], "the leader is told of all");
    let waits = rig.syncs(&joined[1]);
    assert!(rig.answers.is_empty(), "the leader has not assigned yet");
    let leads = rig.syncs(&joined[0]);
    assert_eq!(rig.synced(leads).unwrap(), *joined[0].member_id.as_bytes());
    assert_eq!(rig.synced(waits).unwrap(), *joined[1].member_id.as_bytes());
}

#[test]
fn a_silent_member_is_put_out_and_commits_no_more() {
    let mut rig = Rig::new();
    let [lively, silent] = rig.two();
    assert_eq!(rig.commits(&silent, 5), Ok(()));
    for _ in 0..2 {
        rig.wait(SESSION as u64 - 1);
        let _ = rig.beats(&lively);
    }
    assert_eq!(rig.beats(&silent), Err(Refusal::UnknownMember));
    assert_eq!(rig.commits(&silent, 9), Err(Refusal::UnknownMember), "however late it comes");
    assert_eq!(rig.committed(), Some(5));
    assert_eq!(rig.commits(&lively, 6), Ok(()), "who is there commits while others are awaited");
}

#[test]
fn after_a_restart_members_go_on_in_their_generation() {
    let mut rig = Rig::new();
    let members = rig.two();
    rig.commits(&members[0], 7).unwrap();
    rig.restart();
    assert_eq!(rig.committed(), Some(7));
    for member in &members {
        assert_eq!(rig.beats(member), Ok(()));
        let synced = rig.syncs(member);
        assert_eq!(rig.synced(synced).unwrap(), *member.member_id.as_bytes());
    }
    assert_eq!(rig.commits(&members[1], 8), Ok(()));
}

#[test]
fn members_that_do_not_come_back_hold_up_a_newcomer_for_one_session() {
    let mut rig = Rig::new();
    rig.two();
    rig.wait(SESSION as u64 / 2);
    rig.restart();
    let newcomer = rig.joins(member("", &["range"]));
    rig.wait(SESSION as u64 - 1);
    assert!(rig.answers.is_empty());
    rig.wait(1);
    assert_eq!(rig.joined(newcomer).unwrap().members.len(), 1);
}

#[test]
fn an_id_that_is_not_used_holds_up_nobody_for_long() {
    let mut rig = Rig::new();
    let first = rig.one();
    let told = rig.ask(4, member("", &["range"]));
    assert_eq!(rig.joined(told), Err(Refusal::IdRequired));
    let newcomer = rig.joins(member("", &["range"]));
    let again = rig.joins(member(&first.member_id, &["range"]));
    rig.wait(1000);
    assert_eq!(rig.joined(newcomer).unwrap().generation_id, 2);
    assert_eq!(rig.joined(again).unwrap().generation_id, 2);
}

#[test]
fn the_last_one_who_leaves_leaves_an_empty_group() {
    let mut rig = Rig::new();
    let joined = rig.one();
    rig.commits(&joined, 3).unwrap();
    assert_eq!(rig.leaves(&joined.member_id), Ok(()));
    assert_eq!(rig.commits(&joined, 4), Err(Refusal::UnknownMember));
    assert_eq!(rig.groups.deadline(), None, "an empty group waits for nothing");
    assert_eq!(rig.one().generation_id, 3);
    assert_eq!(rig.committed(), Some(3));
}

/// Whoever is no member: an administrator, or a consumer that assigns its partitions itself.
const NOBODY: Committer<'_> = Committer {
    member: "",
    instance: None,
    generation: -1,
    knows_epochs: true,
    is_transactional: false,
};

fn at(offset: i64) -> Vec<Commit> {
    let topic = Str::of("orders");
    let (topic_id, leader_epoch, metadata) = (Uuid([1; 16]), -1, Str::EMPTY);
    vec![Commit { topic, topic_id, partition: 0, offset, leader_epoch, metadata, kept_ms: None }]
}

#[test]
fn a_member_of_a_group_that_nobody_knows_hears_it_in_the_words_of_its_version() {
    let mut rig = Rig::new();
    let mut commits = |knows_epochs| {
        let who = Committer { member: "lost", generation: 3, knows_epochs, ..NOBODY };
        rig.turn(|groups, turn| groups.commit(turn, &GROUP, who, at(1)))
    };
    assert_eq!(commits(true), Err(Refusal::NotFound));
    assert_eq!(commits(false), Err(Refusal::Generation));
}

#[test]
fn an_administrator_resets_the_offsets_of_an_empty_group_only() {
    let mut rig = Rig::new();
    let commits = |rig: &mut Rig, offset| {
        rig.turn(|groups, turn| groups.commit(turn, &GROUP, NOBODY, at(offset)))
    };
    assert_eq!(commits(&mut rig, 1), Ok(()), "a group comes to be with its offsets");
    let joined = rig.one();
    assert_eq!(commits(&mut rig, 2), Err(Refusal::UnknownMember));
    assert_eq!(rig.turn(|groups, turn| groups.delete(turn, &GROUP)), Err(Refusal::NotEmpty));
    rig.leaves(&joined.member_id).unwrap();
    assert_eq!(commits(&mut rig, 3), Ok(()));
    assert_eq!(rig.committed(), Some(3));
    assert_eq!(rig.turn(|groups, turn| groups.delete(turn, &GROUP)), Ok(()));
    assert_eq!(rig.committed(), None);
    assert!(rig.groups.describe(&GROUP).is_err());
    assert_eq!(rig.turn(|groups, turn| groups.delete(turn, &GROUP)), Err(Refusal::NotFound));
}

#[test]
fn deleting_a_group_deletes_the_offsets_of_its_open_transactions() {
    for restarts in [false, true] {
        let mut rig = Rig::new();
        let joined = rig.one();
        rig.leaves(&joined.member_id).unwrap();
        let (producer, other) = (Producer { id: 1, epoch: 0 }, Str::of("other"));
        // The rig would replay them as plain commits, so they stay out of its log.
        let pending = rig.turn(|groups, turn| {
            for group in [GROUP, other.clone()] {
                groups.commit_later(turn, &group, NOBODY, producer, at(5)).unwrap();
            }
            std::mem::take(&mut turn.records)
        });
        let end = rig.log.len();
        assert_eq!(rig.turn(|groups, turn| groups.delete(turn, &GROUP)), Ok(()));
        let mut groups = rig.groups;
        if restarts {
            groups = Groups::default();
            rig.log[..end].iter().for_each(|r| groups.replay(Some(r.key.clone()), r.value.clone()));
            pending.into_iter().for_each(|r| groups.replay_later(1, Some(r.key), r.value));
            rig.log[end..].iter().for_each(|r| groups.replay(Some(r.key.clone()), r.value.clone()));
        }
        assert!(!groups.is_unstable(&GROUP, "orders", 0));
        groups.replay_end(producer.id, true);
        assert!(groups.committed(&GROUP).is_none());
        assert!(groups.committed(&other).is_some());
    }
}

#[test]
fn commits_are_taken_while_a_rebalance_prepares_and_not_while_it_completes() {
    let mut rig = Rig::new();
    let first = rig.one();
    let newcomer = rig.joins(member("", &["range"]));
    assert_eq!(rig.commits(&first, 5), Ok(()), "it still owns what it had");
    let again = rig.joins(member(&first.member_id, &["range"]));
    let first = rig.joined(again).unwrap();
    rig.joined(newcomer).unwrap();
    assert_eq!(rig.commits(&first, 6), Err(Refusal::Rebalancing));
    assert_eq!(rig.committed(), Some(5));
}

#[test]
fn a_client_with_another_protocol_is_refused_alone() {
    let mut rig = Rig::new();
    let members = rig.two();
    let stranger = rig.joins(member("", &["sticky"]));
    assert_eq!(rig.joined(stranger), Err(Refusal::Protocol));
    for member in &members {
        assert_eq!(rig.beats(member), Ok(()), "nobody is disturbed");
    }
}

#[test]
fn votes_choose_among_the_protocols_that_all_speak() {
    let mut rig = Rig::new();
    rig.settings.initial_delay_ms = 1000;
    let lists: [&[&str]; 3] = [&["new", "old"], &["odd", "old", "new"], &["old", "new"]];
    let asked = lists.map(|list| rig.joins(member("", list)));
    rig.wait(10_000);
    for request in asked {
        assert_eq!(rig.joined(request).unwrap().protocol_name.as_deref(), Some("old"));
    }
}

#[test]
fn a_static_member_comes_back_without_a_rebalance_and_ends_its_twin() {
    let mut rig = Rig::new();
    let instance = || Some(Str::of("kitchen"));
    let join = || JoinGroupRequest { group_instance_id: instance(), ..member("", &["range"]) };
    let asked = rig.ask(9, join());
    let before = rig.joined(asked).unwrap();
    let synced = rig.syncs(&before);
    let part = rig.synced(synced).unwrap();
    let other = rig.joins(member("", &["range"]));
    let again =
        JoinGroupRequest { group_instance_id: instance(), ..member(&before.member_id, &["range"]) };
    let again = rig.ask(9, again);
    let (before, other) = (rig.joined(again).unwrap(), rig.joined(other).unwrap());
    for request in [rig.syncs(&before), rig.syncs(&other)] {
        rig.synced(request).unwrap();
    }

    let asked = rig.ask(9, join());
    assert_eq!(rig.answers[&asked].leaves, Leaves::Committed, "the new id is the instance's");
    let after = rig.joined(asked).unwrap();
    assert_eq!(after.generation_id, before.generation_id);
    assert!(after.skip_assignment && after.member_id != before.member_id);
    assert_eq!(rig.beats(&before), Err(Refusal::UnknownMember));
    assert_eq!(rig.beats(&other), Ok(()));
    let fetched = rig.syncs(&after);
    assert_eq!(rig.synced(fetched).unwrap(), part, "it goes on with what it had");
    rig.restart();
    assert_eq!(rig.beats(&after), Ok(()), "a restart does not bring its twin back");
}

#[test]
fn a_rebalance_does_not_wait_for_the_ids_of_a_closed_connection() {
    let mut rig = Rig::new();
    let first = rig.one();
    rig.ask(4, member("", &["range"]));
    rig.joins(member("", &["range"]));
    rig.answers.clear();
    let again = rig.joins(member(&first.member_id, &["range"]));
    assert!(rig.answers.is_empty(), "the use of an id is awaited");
    assert!(rig.groups.knows(ConnId(1)));
    rig.turn(|groups, turn| groups.forget(turn, ConnId(1)));
    assert_eq!(rig.joined(again).unwrap().members.len(), 1, "those who have gone are not there");
    assert!(!rig.groups.knows(ConnId(1)));
}

#[test]
fn an_id_outlasts_its_connection_until_the_session_timeout() {
    for (pause_ms, is_accepted) in [(SESSION - 1, true), (SESSION, false)] {
        let mut rig = Rig::new();
        let asked = rig.ask(4, member("", &["range"]));
        let Reply::Join { member: id, .. } = rig.answers[&asked].reply.clone() else { panic!() };
        rig.turn(|groups, turn| groups.forget(turn, ConnId(1)));
        rig.wait(pause_ms as u64);
        let asked = rig.ask(4, member(&id, &["range"]));
        assert_eq!(rig.joined(asked).is_ok(), is_accepted, "after {pause_ms} ms");
    }
}

#[test]
fn a_group_begins_with_an_empty_record() {
    let mut rig = Rig::new();
    rig.ask(4, member("", &["range"]));
    let first = rig.known()[&GROUP].classic.clone().expect("a record");
    assert_eq!((&*first.protocol_type, first.generation, first.members.len()), ("", 0, 0));
}

#[test]
fn a_static_member_that_returns_with_other_topics_causes_a_rebalance() {
    let join = |topics: &[&str], user_data: &'static [u8]| {
        let subscription = ConsumerProtocolSubscription {
            topics: topics.iter().map(|topic| Str::from(*topic)).collect(),
            user_data: Some(Bytes::from_static(user_data)),
            ..Default::default()
        };
        let mut request = member("", &["range"]);
        request.protocols[0].metadata = write_versioned(&subscription, 0);
        JoinGroupRequest { group_instance_id: Some(Str::of("kitchen")), ..request }
    };
    let mut rig = Rig::new();
    let steps = [(&["a", "b"][..], b"1", 1), (&["b", "a"], b"2", 1), (&["a", "b", "c"], b"2", 2)];
    for (topics, user_data, generation) in steps {
        let asked = rig.ask(9, join(topics, user_data));
        let joined = rig.joined(asked).unwrap();
        assert_eq!(joined.generation_id, generation, "{topics:?}");
        let synced = rig.syncs(&joined);
        rig.synced(synced).unwrap();
    }
}

#[test]
fn offsets_end_with_their_topic_also_when_nobody_was_there_to_see_it() {
    let mut rig = Rig::new();
    let commit = |rig: &mut Rig| {
        let done = rig.turn(|groups, turn| groups.commit(turn, &GROUP, NOBODY, at(5)));
        assert_eq!((done, rig.committed()), (Ok(()), Some(5)));
    };
    commit(&mut rig);
    // Another topic has the name now.
    let deleted = MetadataRecord::TopicDeleted { topic: TopicId([1; 16]) };
    let made = MetadataRecord::TopicCreated { topic: TopicId([2; 16]), name: "orders".into() };
    rig.topics.apply(Offset(1), &deleted).unwrap();
    rig.topics.apply(Offset(2), &made).unwrap();
    let before = rig.log.clone();
    rig.turn(|groups, turn| groups.forget_topics(turn));
    assert_eq!(rig.committed(), None);
    rig.log = before;
    rig.restart();
    assert_eq!(rig.committed(), None);
}

#[test]
fn what_a_transaction_commits_for_a_topic_that_is_gone_does_not_count() {
    let mut rig = Rig::new();
    let change = at(5)[0].change(0);
    assert!(!change.is_of_gone_topic(&rig.topics));
    let deleted = MetadataRecord::TopicDeleted { topic: TopicId([1; 16]) };
    rig.topics.apply(Offset(1), &deleted).unwrap();
    assert!(change.is_of_gone_topic(&rig.topics));
}

#[test]
fn offsets_are_kept_from_the_time_when_the_last_member_left() {
    let mut rig = Rig::new();
    let joined = rig.one();
    rig.commits(&joined, 5).unwrap();
    let expire = |rig: &mut Rig| {
        let wall = Wall(rig.now as i64);
        rig.turn(|groups, turn| groups.expire(turn, wall));
        rig.committed()
    };
    rig.now += 30 * DAY as u64;
    assert_eq!(expire(&mut rig), Some(5), "somebody may need them");
    rig.leaves(&joined.member_id).unwrap();
    rig.now += 7 * DAY as u64 - 1;
    assert_eq!(expire(&mut rig), Some(5));
    rig.restart();
    assert_eq!(expire(&mut rig), Some(5));
    rig.now += 1;
    assert_eq!(expire(&mut rig), None);
    assert!(rig.groups.describe(&GROUP).is_err(), "nothing is left of the group");
}

#[test]
fn offsets_of_a_group_without_members_are_kept_from_their_commit() {
    let mut rig = Rig::new();
    for offset in [1, 2] {
        rig.turn(|groups, turn| groups.commit(turn, &GROUP, NOBODY, at(offset))).unwrap();
        rig.now += 5 * DAY as u64;
        let wall = Wall(rig.now as i64);
        rig.turn(|groups, turn| groups.expire(turn, wall));
        assert_eq!(rig.committed(), Some(offset));
    }
    rig.now += 2 * DAY as u64;
    let wall = Wall(rig.now as i64);
    rig.turn(|groups, turn| groups.expire(turn, wall));
    assert_eq!(rig.committed(), None);
}

#[test]
fn a_group_takes_no_more_members_than_its_record_may_have() {
    let mut rig = Rig::new();
    let metadata = Bytes::from(vec![7; 200_000]);
    let large = || {
        let mut request = member("", &["range"]);
        request.protocols[0].metadata = metadata.clone();
        request
    };
    rig.settings.initial_delay_ms = 1000;
    let asked: Vec<u64> = (0..5).map(|_| rig.joins(large())).collect();
    rig.wait(10_000);
    let joined: Vec<_> = asked.into_iter().map(|request| rig.joined(request)).collect();
    assert_eq!(joined.iter().filter(|j| j.is_ok()).count(), 3);
    assert!(joined[3..].iter().all(|j| *j == Err(Refusal::Full)));
}

#[test]
fn the_last_record_of_each_key_says_all_of_the_groups() {
    let mut rig = Rig::new();
    for n in 0..40 {
        let id = Str::from(format!("group-{}", n % 20));
        rig.turn(|groups, turn| groups.commit(turn, &id, NOBODY, at(n))).unwrap();
    }
    rig.two();
    let log = std::mem::take(&mut rig.log);
    let is_last = |n: usize| !log[n + 1..].iter().any(|later| later.key == log[n].key);
    rig.log = (0..log.len()).filter(|n| is_last(*n)).map(|n| log[n].clone()).collect();
    assert!(rig.log.len() + 20 <= log.len());
    assert_eq!(rig.read_again(), rig.known());
}
