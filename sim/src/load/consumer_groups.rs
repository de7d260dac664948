//! Members of groups that the coordinator assigns (KIP-848): they read what they are told, give it
//! back, commit, fall silent, die and come back.
//!
//! Each client is a member of one group; those of a load are in the same. A member reads a
//! partition from the answer that gives it until it says that it does not read it any more, which
//! it sometimes puts off. It may forget who it was, as a process does that dies; or sleep, and wake
//! with a commit that may be long out of date.
//!
//! Like real clients, it reports its partitions only when they change, and after a failed heartbeat.
//! Like franz-go, it sometimes first repeats a failed heartbeat as it was.
//!
//! With `pipelines`, a commit and a heartbeat are in flight together, in either order.

use super::membership::{AWAY_MAX, LOSES, Losses, Membership, STALLS, STEADY, Stalls};
use super::{Ask, Asked, ClientContext, Load, Outcome, RECONNECTS, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::Part;
use crate::ledger::groups::{CONSUMER, GroupPart, MIXED};
use crate::scenario::{BadInput, Params, keys};
use sordini_btree::BTreeMap;
use sordini_wire::message::Message;
use sordini_wire::message::consumer_group_describe::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
};
use sordini_wire::message::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    OffsetCommitResponse,
};
use sordini_wire::message::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
};
use sordini_wire::primitive::{Reader, Str, Uuid};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "consumer_groups",
    about: "KIP-848 group members that commit, crash, pause and rejoin",
    parameters: &[
        ("group", "0", "group number"),
        ("session", "\"1s\"", "at most group.consumer.session.timeout.ms"),
        ("static", "false", "use static membership"),
        ("mixed", "false", "share the group with groups clients"),
        ("assignor", "", "the server-side assignor to ask for"),
        ("rebalance", "", "rebalance timeout; by default that of the session"),
        ("pipelines", "0", "percentage of commits that are pipelined with a heartbeat"),
        ("omits_instance", "false", "send the instance ID only in full heartbeats"),
        ("keeps_id", "false", "rejoin with the same member ID after leaving"),
        LOSES,
        STALLS,
        STEADY,
        RECONNECTS,
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// What is done next as a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    /// Read so many records more, and commit.
    Commit(i64),
    /// Say that it is alive, and what it reads.
    Beat,
    /// Ask what the coordinator has assigned to it.
    Describe,
    /// Leave the group; a static member comes back.
    Leave,
}

/// What a member knows of a partition that it reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Reading {
    /// The next record; none before it has asked where the group is.
    position: Option<i64>,
    /// Whether it was told to give the partition back.
    ends: bool,
}

#[derive(Clone, Debug)]
struct Member {
    group: u32,
    session: Nanos,
    rebalance: Nanos,
    is_static: bool,
    is_steady: bool,
    pipelines_percent: u64,
    omits_instance: bool,
    keeps_id: bool,
    keeps_connections: bool,
    stalls: Stalls,
    assignor: Option<Str>,
    membership: Membership,
    losses: Losses,
    /// Whether an earlier process may hold its instance ID, or may yet take it.
    has_predecessor: bool,
    act: Option<Act>,
    /// It begins nothing before then.
    sleeps_until: Nanos,
    /// How many requests are in flight.
    asked: u8,
    /// What it sends behind the request in flight.
    follows: Option<Act>,
    /// Whether it knows who coordinates its group.
    knows_coordinator: bool,
    /// How many processes it was before.
    lives: u32,
    /// Its epoch; 0 while it is no member.
    epoch: i32,
    /// Whether it says everything with its next heartbeat: an answer was lost.
    says_all: bool,
    /// The partitions that it last reported.
    reported: Vec<i32>,
    /// While a heartbeat is in flight: whether it has the partitions.
    reports: Option<bool>,
    /// Whether it has repeated a failed heartbeat as it was, and none has succeeded since.
    has_repeated: bool,
    /// Id of the topic, once it was told.
    topic: Uuid,
    reads: BTreeMap<i32, Reading>,
    /// The commit under way: partition, and its number in the ledger.
    commit: Option<(i32, usize)>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let first = if params.flag("mixed")?.unwrap_or(false) { MIXED } else { CONSUMER };
    let session = params.time("session")?.unwrap_or(SECOND);
    Ok(Arc::new(Member {
        membership: Membership::default(),
        losses: Losses::read(params)?,
        has_predecessor: false,
        group: first + params.number("group", 0..1000)?.unwrap_or(0) as u32,
        session,
        rebalance: params.time("rebalance")?.unwrap_or(session),
        is_steady: params.flag("steady")?.unwrap_or(false),
        pipelines_percent: params.number("pipelines", 0..101)?.unwrap_or(0),
        omits_instance: params.flag("omits_instance")?.unwrap_or(false),
        keeps_id: params.flag("keeps_id")?.unwrap_or(false),
        keeps_connections: super::keeps_connections(params)?,
        stalls: Stalls::read(params)?,
        is_static: params.flag("static")?.unwrap_or(false),
        assignor: params.text("assignor")?.map(Str::from),
        act: None,
        sleeps_until: 0,
        asked: 0,
        follows: None,
        knows_coordinator: false,
        lives: 0,
        epoch: 0,
        says_all: false,
        reported: Vec::new(),
        reports: None,
        has_repeated: false,
        topic: Uuid::ZERO,
        reads: BTreeMap::new(),
        commit: None,
    }))
}

fn draw(chance: &mut Chance) -> Table {
    keys!(
        group = chance.below(3),
        static = chance.odds(1, 4),
        loses = chance.pick(&[0, 20]),
        pipelines = chance.pick(&[0, 50]),
        stalls = chance.pick(&[0, 0, 3]),
        omits_instance = chance.odds(1, 2),
        keeps_id = chance.odds(1, 2),
        reconnects = chance.odds(1, 2),
    )
}

impl Load for Member {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if !self.is_finished() || ctx.now < self.sleeps_until {
            return; // slower than the rate that was asked for
        }
        let timeout_ms = self.timeout_ms();
        let is_stalled = !self.is_steady && self.stalls.sample(ctx, timeout_ms);
        let act = match ctx.chance.below(32) {
            _ if is_stalled => Act::Beat,
            0 if !self.is_steady || ctx.chance.odds(1, 2) => Act::Leave,
            0..3 if self.is_steady => Act::Beat,
            1 => {
                // The process dies, and the next one knows nothing of it.
                self.stop(ctx);
                self.lives += 1;
                (self.membership, self.has_predecessor) = (Membership::default(), true);
                Act::Beat
            }
            2 => {
                self.sleeps_until = ctx.now + ctx.chance.below(2 * self.session + 1);
                return;
            }
            3..18 => Act::Beat,
            18..20 => Act::Describe,
            _ => Act::Commit(ctx.chance.below(20) as i64),
        };
        ctx.ledger.tally.begun += 1;
        self.act = Some(act);
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        if let Some(act) = self.follows.take() {
            let ask = match act {
                // The heartbeat has revoked its last partition.
                Act::Commit(_) if self.reads.is_empty() => return None,
                Act::Commit(more) => self.ask_commit(ctx, more),
                _ => self.ask_heartbeat(ctx),
            };
            self.asked += 1;
            return Some(ask);
        }
        let act = self.act.filter(|_| self.asked == 0)?;
        self.asked = 1;
        let is_known = |reading: &Reading| reading.position.is_some();
        Some(match act {
            _ if !self.knows_coordinator => self.ask_coordinator(ctx),
            _ if self.epoch == 0 || self.says_all => self.ask_heartbeat(ctx),
            Act::Leave => self.ask_leave(ctx),
            Act::Describe => {
                let group_ids = vec![self.name(ctx)];
                ctx.ask(&ConsumerGroupDescribeRequest { group_ids, ..Default::default() }, 1, 0)
            }
            Act::Commit(_) if self.reads.is_empty() => self.ask_heartbeat(ctx),
            Act::Commit(_) if !self.reads.values().all(is_known) => self.ask_offsets(ctx),
            Act::Commit(more) if !ctx.happens(self.pipelines_percent) => self.ask_commit(ctx, more),
            Act::Commit(more) if ctx.chance.odds(1, 2) => {
                self.follows = Some(Act::Beat);
                self.ask_commit(ctx, more)
            }
            Act::Commit(_) => {
                self.follows = Some(act);
                self.ask_heartbeat(ctx)
            }
            Act::Beat => self.ask_heartbeat(ctx),
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let assigns = |r: ConsumerGroupHeartbeatResponse| r.assignment.is_some();
        if self.losses.hit(ctx, asked, answer, assigns)? {
            return Ok(Outcome::Unknown(0));
        }
        (self.asked, self.follows) = (self.asked - 1, None);
        match asked.key {
            FindCoordinatorRequest::API_KEY => {
                let found: FindCoordinatorResponse = wire::decoded(answer, asked.version)?;
                match found.coordinators.first().map_or(found.error_code, |one| one.error_code) {
                    0 => {
                        self.knows_coordinator = true;
                        Ok(Outcome::Step)
                    }
                    code => self.told(ctx, asked, code),
                }
            }
            OffsetFetchRequest::API_KEY => self.fetched(ctx, asked, answer),
            OffsetCommitRequest::API_KEY => self.committed(ctx, asked, answer),
            ConsumerGroupDescribeRequest::API_KEY => self.described(ctx, asked, answer),
            _ => {
                let outcome = self.heard(ctx, asked, answer);
                self.reports = None;
                outcome
            }
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.follows = None;
        if std::mem::take(&mut self.asked) > 0 {
            ctx.ledger.tally.unknown += 1;
            self.unanswered(ctx);
        }
        self.membership.disconnect();
        self.commit = None; // it may have been taken, and may be yet
    }

    fn keeps_connections(&self) -> bool {
        self.keeps_connections
    }

    fn is_finished(&self) -> bool {
        self.act.is_none() && self.asked == 0
    }
}

impl Member {
    /// A request may have had an effect that the member has not heard of.
    fn unanswered(&mut self, ctx: &mut ClientContext<'_>) {
        if let Some(has_reported) = self.reports.take() {
            let repeats = !has_reported && !self.has_repeated && ctx.chance.odds(1, 2);
            self.has_repeated |= repeats;
            self.says_all = self.epoch > 0 && !repeats;
        }
        self.membership.has_lost = true;
        self.membership.has_lost_join |= self.epoch == 0;
        self.has_predecessor |= self.epoch == 0;
    }

    /// The shortest timeout that may evict it.
    fn timeout_ms(&self) -> u64 {
        self.session.min(self.rebalance) / MS
    }

    fn name(&self, ctx: &ClientContext<'_>) -> Str {
        ctx.ledger.groups.name(self.group).into()
    }

    fn id(&self, ctx: &ClientContext<'_>) -> Str {
        Str::from(format!("member-{}-{}", ctx.client, self.lives))
    }

    fn instance(&self, ctx: &ClientContext<'_>) -> Option<Str> {
        self.is_static.then(|| Str::from(format!("instance-{}", ctx.client)))
    }

    fn part(&self, ctx: &ClientContext<'_>, partition: i32) -> GroupPart {
        (self.group, Part { topic: ctx.topic, partition })
    }

    /// It reads nothing any more, and is no member.
    fn stop(&mut self, ctx: &mut ClientContext<'_>) {
        for partition in std::mem::take(&mut self.reads).into_keys() {
            let part = self.part(ctx, partition);
            ctx.ledger.groups.stops(part, ctx.client);
        }
        (self.epoch, self.says_all) = (0, false);
    }

    fn ask_coordinator(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let coordinator_keys = vec![self.name(ctx)];
        ctx.ask(&FindCoordinatorRequest { coordinator_keys, ..Default::default() }, 4, 0)
    }

    /// Joins, or says that it is alive and what it reads.
    fn ask_heartbeat(&mut self, ctx: &mut ClientContext<'_>) -> Ask {
        if self.epoch == 0 {
            if self.membership.has_left {
                self.membership = Membership::default();
            }
            self.membership.join(ctx.now);
        }
        // Some take their time for what they have to give back.
        if self.epoch == 0 || self.is_steady || !self.stalls.lasts(ctx.now) && ctx.chance.odds(3, 4)
        {
            let ends: Vec<i32> = self
                .reads
                .iter()
                .filter(|(_, r)| r.ends)
                .map(|(partition, _)| *partition)
                .collect();
            for partition in ends {
                self.reads.remove(&partition);
                let part = self.part(ctx, partition);
                ctx.ledger.groups.stops(part, ctx.client);
            }
        }
        let owned = TopicPartitions {
            topic_id: self.topic,
            partitions: self.reads.keys().copied().collect(),
            ..Default::default()
        };
        let owned = if self.reads.is_empty() { Vec::new() } else { vec![owned] };
        let name = ctx.ledger.topics[usize::from(ctx.topic.0)].name.as_str();
        let says_all = self.epoch == 0 || std::mem::take(&mut self.says_all);
        let reads: Vec<i32> = self.reads.keys().copied().collect();
        let reports = says_all || reads != self.reported;
        (self.reported, self.reports) = (reads, Some(reports));
        let pattern = ctx.chance.odds(1, 4);
        let request = ConsumerGroupHeartbeatRequest {
            group_id: self.name(ctx),
            member_id: self.id(ctx),
            member_epoch: self.epoch,
            instance_id: self.instance(ctx).filter(|_| says_all || !self.omits_instance),
            rebalance_timeout_ms: if says_all { (self.rebalance / MS) as i32 } else { -1 },
            subscribed_topic_names: says_all
                .then(|| if pattern { Vec::new() } else { vec![Str::from(name)] }),
            subscribed_topic_regex: says_all
                .then(|| if pattern { Str::from(name) } else { Str::EMPTY }),
            server_assignor: self.assignor.clone().filter(|_| says_all),
            topic_partitions: reports.then_some(owned),
            ..Default::default()
        };
        ctx.ask(&request, 1, i64::from(self.epoch))
    }

    fn ask_leave(&mut self, ctx: &mut ClientContext<'_>) -> Ask {
        self.stop(ctx);
        let request = ConsumerGroupHeartbeatRequest {
            group_id: self.name(ctx),
            member_id: self.id(ctx),
            member_epoch: if self.is_static { -2 } else { -1 },
            instance_id: self.instance(ctx),
            ..Default::default()
        };
        self.lives += 1;
        self.membership.has_left = true;
        // Meanwhile the others get its partitions, which they must then give back.
        self.sleeps_until = ctx.now + ctx.chance.below(AWAY_MAX);
        ctx.ask(&request, 1, -1)
    }

    fn ask_offsets(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let topic = OffsetFetchRequestTopics {
            name: Str::from(ctx.ledger.topics[usize::from(ctx.topic.0)].name.as_str()),
            partition_indexes: self.reads.keys().copied().collect(),
            ..Default::default()
        };
        let group = OffsetFetchRequestGroup {
            group_id: self.name(ctx),
            member_id: Some(self.id(ctx)),
            member_epoch: self.epoch,
            topics: Some(vec![topic]),
            ..Default::default()
        };
        ctx.ask(&OffsetFetchRequest { groups: vec![group], ..Default::default() }, 9, 0)
    }

    /// Reads on in one of its partitions, and commits where it is then.
    fn ask_commit(&mut self, ctx: &mut ClientContext<'_>, more: i64) -> Ask {
        let nth = ctx.chance.index(self.reads.len());
        let (&partition, reading) = self.reads.iter_mut().nth(nth).expect("it has some");
        let offset = reading.position.expect("it has asked") + more;
        reading.position = Some(offset);
        let part = self.part(ctx, partition);
        self.commit = Some((partition, ctx.ledger.groups.commit(part, offset, ctx.now)));
        let partition = OffsetCommitRequestPartition {
            partition_index: partition,
            committed_offset: offset,
            ..Default::default()
        };
        let topic = OffsetCommitRequestTopic {
            name: Str::from(ctx.ledger.topics[usize::from(ctx.topic.0)].name.as_str()),
            partitions: vec![partition],
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group_id: self.name(ctx),
            generation_id_or_member_epoch: self.epoch,
            member_id: self.id(ctx),
            group_instance_id: self.instance(ctx),
            topics: vec![topic],
            ..Default::default()
        };
        ctx.ask(&request, 9, 0)
    }

    /// What a member makes of an error: who it is now, and that it must ask again.
    fn told(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        code: i16,
    ) -> Result<Outcome, Failure> {
        match code {
            // The coordinator is somewhere else, or has not read its log.
            14..=16 => {
                self.knows_coordinator = false;
                self.unanswered(ctx);
                return Ok(Outcome::Unknown(code));
            }
            // Its epoch is over: the next heartbeat tells it the present one.
            113 => self.says_all = true,
            25 | 69 | 82 | 110 | 111 => {
                let other = |ctx: &mut ClientContext<'_>| match code {
                    110 => self.membership.fencing_cause(ctx, self.reports == Some(true)),
                    111 if self.has_predecessor => Some("an instance ID that was not released"),
                    _ => None,
                };
                let limits = (self.group, self.timeout_ms());
                self.membership.evicted(ctx, (asked, code), limits, other)?;
                self.stop(ctx);
                self.membership.restart();
            }
            _ => {
                let what = format!("a group member got error {code}");
                return Err(Failure::new("legal_answers", what));
            }
        }
        self.act = None;
        Ok(Outcome::Refused(code))
    }

    fn heard(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let heard: ConsumerGroupHeartbeatResponse = wire::decoded(answer, asked.version)?;
        if heard.error_code != 0 {
            return self.told(ctx, asked, heard.error_code);
        }
        if self.epoch == 0 && asked.tag > 0 {
            // The commit ahead of this heartbeat has ended the membership.
            self.membership.has_lost = true;
            return Ok(Outcome::Step);
        }
        if heard.member_epoch < 0 {
            // A request that is still on its way must not meet the next membership.
            self.lives -= u32::from(self.keeps_id && !self.membership.has_lost);
            self.act = None;
            return Ok(Outcome::Success);
        }
        (self.epoch, self.has_repeated) = (heard.member_epoch, false);
        if let Some(assignment) = heard.assignment {
            let parts = assignment.topic_partitions.into_iter().next();
            self.topic = parts.as_ref().map_or(self.topic, |parts| parts.topic_id);
            let given = parts.map(|parts| parts.partitions).unwrap_or_default();
            for (partition, reading) in &mut self.reads {
                reading.ends = !given.contains(partition);
            }
            for partition in given {
                self.reads.entry(partition).or_insert(Reading { position: None, ends: false });
            }
        }
        // The broker's session began when it was asked, or later. Whoever owes something may be out
        // sooner.
        let owes = self.reads.values().any(|reading| reading.ends);
        if !owes {
            self.membership.renew(asked);
        }
        let is_idle = !owes && self.reports == Some(false) && self.reads.keys().eq(&self.reported);
        self.membership.beat(ctx, asked, (self.group, self.epoch), is_idle);
        self.membership.confirm(ctx, asked, self.group, &self.id(ctx));
        let until = self.membership.lease(ctx, self.timeout_ms());
        for partition in self.reads.keys() {
            let part = self.part(ctx, *partition);
            ctx.ledger.groups.reads(part, ctx.client, until, ctx.now)?;
        }
        if self.act == Some(Act::Beat) || self.reads.is_empty() {
            self.act = None;
            return Ok(Outcome::Success);
        }
        Ok(Outcome::Step)
    }

    fn described(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let mut described: ConsumerGroupDescribeResponse = wire::decoded(answer, asked.version)?;
        let group = described.groups.pop().ok_or_else(|| Failure::new("wire", "no group"))?;
        if group.error_code != 0 {
            return self.told(ctx, asked, group.error_code);
        }
        let id = self.id(ctx);
        let own = group.members.iter().filter(|member| member.member_id == id);
        let topics = own.flat_map(|member| &member.assignment.topic_partitions);
        let mut assigned = topics.flat_map(|topic| &topic.partitions);
        self.membership.is_uninformed = assigned.any(|index| !self.reads.contains_key(index));
        self.act = None;
        Ok(Outcome::Success)
    }

    fn fetched(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let fetched: OffsetFetchResponse = wire::decoded(answer, asked.version)?;
        let group = &fetched.groups[0];
        if group.error_code != 0 {
            return self.told(ctx, asked, group.error_code);
        }
        for partition in group.topics.iter().flat_map(|topic| &topic.partitions) {
            let (index, offset) = (partition.partition_index, partition.committed_offset);
            let part = self.part(ctx, index);
            ctx.ledger.groups.read(part, offset, asked.at, ctx.now);
            if let Some(reading) = self.reads.get_mut(&index) {
                reading.position = Some(offset.max(0));
            }
        }
        Ok(Outcome::Step)
    }

    fn committed(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let committed: OffsetCommitResponse = wire::decoded(answer, asked.version)?;
        let code = committed.topics[0].partitions[0].error_code;
        let (partition, number) = self.commit.take().expect("it was sent");
        let part = self.part(ctx, partition);
        if code != 0 {
            ctx.ledger.groups.refused(part, number);
            return self.told(ctx, asked, code);
        }
        ctx.ledger.groups.committed_by_reader(part, number, ctx.client, ctx.now)?;
        self.act = None;
        Ok(Outcome::Success)
    }
}
