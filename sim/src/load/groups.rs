//! Members of consumer groups: they join, share the partitions, commit, fall silent, die, leave, and come back.
//!
//! Each client is a member of one group; those of a load are in the same. The leader deals the partitions out in turn. A member
//! begins where the group is, goes on a little, and commits. Some operations are what goes wrong in real life: a member
//! forgets who it was, as a process does that dies; or it sleeps, and wakes with a commit that may be long out of date.
//!
//! With `static`, two clients share an instance ID and fence each other.

mod assignment;
mod committer;
mod requests;

use super::membership::{LOSES, Losses, Membership, STALLS, Stalls};
use super::{Ask, Asked, ClientContext, Load, Outcome, RECONNECTS, Row, offsets, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::causes::Claims;
use crate::ledger::groups::{GroupPart, MIXED};
use crate::ledger::{Ledger, Part, TopicNo};
use crate::scenario::{BadInput, Params, keys};
use assignment::Protocol;
use committer::Committer;
use sordini_btree::BTreeMap;
use sordini_wire::message::Message;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use sordini_wire::message::join_group::{JoinGroupRequest, JoinGroupResponse};
use sordini_wire::message::leave_group::LeaveGroupResponse;
use sordini_wire::message::offset_commit::{OffsetCommitRequest, OffsetCommitResponse};
use sordini_wire::message::offset_fetch::{OffsetFetchRequest, OffsetFetchResponse};
use sordini_wire::message::sync_group::{SyncGroupRequest, SyncGroupResponse};
use sordini_wire::message::txn_offset_commit::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "groups",
    about: "classic group members that commit, crash, pause and rejoin",
    parameters: &[
        ("group", "0", "group number"),
        ("session", "\"6s\"", "session timeout"),
        ("rebalance", "\"3s\"", "rebalance timeout"),
        ("static", "false", "use static membership; two clients share an ID"),
        ("mixed", "false", "share the group with consumer_groups clients"),
        ("settles", "", "members never crash or pause, and are assigned within this time"),
        ("transactional", "0", "percentage of commits in a transaction"),
        ("reads_back", "false", "fetch stable offsets after each transaction"),
        ("lists", "false", "commit all assigned partitions in one request"),
        LOSES,
        STALLS,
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
    /// The same in a transaction.
    Transact(i64),
    /// Fetch the group's offsets with `require_stable`, while the markers may still be under way.
    ReadBack,
    /// Say that it is alive.
    Beat,
    /// Leave the group.
    Leave,
}

/// How far it is with becoming a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Stage {
    /// It does not know who coordinates its group.
    #[default]
    Lost,
    /// It is in no generation.
    Out,
    /// It is in one; the leader knows all members.
    Joined(Vec<Str>),
    /// It has its part, and does not know where the group is.
    Assigned,
    /// It works.
    Working,
}

#[derive(Clone, Debug)]
struct Member {
    group: u32,
    session_ms: i32,
    rebalance_ms: i32,
    is_static: bool,
    protocol: Protocol,
    transactional_percent: u64,
    reads_back: bool,
    lists: bool,
    /// How long a rebalance may take, and since when it has waited for one.
    settles: Option<Nanos>,
    waits_since: Option<Nanos>,
    membership: Membership,
    losses: Losses,
    stalls: Stalls,
    keeps_connections: bool,
    /// Of a static member: the join that gave it its ID, and whether that is in flight.
    claim: (usize, bool),
    committer: Committer,
    act: Option<Act>,
    /// It begins nothing before then.
    sleeps_until: Nanos,
    /// Whether an answer is waited for.
    asked: bool,
    stage: Stage,
    id: Str,
    generation: i32,
    /// The generation before, in which it was under the same id.
    former: Option<i32>,
    /// The next record of each partition that it has.
    positions: BTreeMap<i32, i64>,
    /// The commit under way: each partition, and its number in the ledger.
    commits: Vec<(i32, usize)>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let ms = |time: Nanos| (time / MS) as i32;
    let is_mixed = params.flag("mixed")?.unwrap_or(false);
    let is_static = params.flag("static")?.unwrap_or(false);
    if is_mixed && is_static {
        return Err(params.bad_at("static", "mixed groups have no static members"));
    }
    let first = if is_mixed { MIXED } else { 0 };
    Ok(Arc::new(Member {
        group: first + params.number("group", 0..1000)?.unwrap_or(0) as u32,
        session_ms: ms(params.time("session")?.unwrap_or(6 * SECOND)),
        rebalance_ms: ms(params.time("rebalance")?.unwrap_or(3 * SECOND)),
        is_static,
        protocol: if is_mixed { Protocol::Consumer } else { Protocol::Opaque },
        transactional_percent: params.number("transactional", 0..101)?.unwrap_or(0),
        reads_back: params.flag("reads_back")?.unwrap_or(false),
        lists: params.flag("lists")?.unwrap_or(false),
        settles: params.time("settles")?,
        waits_since: None,
        losses: Losses::read(params)?,
        stalls: Stalls::read(params)?,
        keeps_connections: super::keeps_connections(params)?,
        membership: Membership::default(),
        claim: (0, false),
        committer: Committer::default(),
        act: None,
        sleeps_until: 0,
        asked: false,
        stage: Stage::Lost,
        id: Str::EMPTY,
        generation: -1,
        former: None,
        positions: BTreeMap::new(),
        commits: Vec::new(),
    }))
}

fn draw(chance: &mut Chance) -> Table {
    keys!(
        group = chance.below(3),
        static = chance.odds(1, 4),
        session = chance.pick(&["100ms", "1s", "3s"]),
        rebalance = chance.pick(&["50ms", "500ms", "3s"]),
        transactional = chance.pick(&[0, 0, 30]),
        reads_back = true,
        lists = chance.odds(1, 2),
        stalls = chance.pick(&[0, 0, 3]),
        reconnects = chance.odds(1, 2),
    )
}

impl Load for Member {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if let Some((limit, since)) = self.settles.zip(self.waits_since)
            && ctx.now - since > limit
        {
            let overdue = (self.group, ctx.client, ctx.now - since);
            ctx.ledger.groups.members.overdue.get_or_insert(overdue);
        }
        if self.act.is_some() || ctx.now < self.sleeps_until {
            return; // slower than the rate that was asked for
        }
        let is_stalled =
            self.settles.is_none() && self.stalls.sample(ctx, self.rebalance_ms as u64);
        let act = match ctx.chance.below(24) {
            _ if is_stalled => Act::Beat,
            0 => Act::Leave,
            1 | 2 if self.settles.is_some() => Act::Beat,
            1 => {
                // The process dies, and the next one knows nothing of it.
                self.forget_id();
                self.leave_generation(ctx);
                Act::Beat
            }
            2 => {
                let ms = ctx.chance.below(2 * self.session_ms as u64 + 1);
                self.sleeps_until = ctx.now + ms * MS;
                return;
            }
            3..8 => Act::Beat,
            _ if ctx.happens(self.transactional_percent) => {
                Act::Transact(ctx.chance.below(20) as i64)
            }
            _ => Act::Commit(ctx.chance.below(20) as i64),
        };
        ctx.ledger.tally.begun += 1;
        self.act = Some(act);
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let act = self.act.filter(|_| !self.asked)?;
        self.asked = true;
        if matches!(act, Act::Transact(_))
            && let Some(ask) = self.committer.ask(ctx)
        {
            return Some(ask);
        }
        Some(match &self.stage {
            _ if act == Act::ReadBack => {
                ctx.ask(&offsets::fetch_stable(ctx.ledger, self.group), 8, 0)
            }
            Stage::Lost => self.ask_coordinator(ctx),
            Stage::Out => self.ask_join(ctx),
            Stage::Joined(_) => self.ask_sync(ctx),
            Stage::Assigned if !self.positions.is_empty() => self.ask_offsets(ctx),
            Stage::Assigned | Stage::Working => match act {
                Act::Leave => self.ask_leave(ctx),
                Act::Commit(more) | Act::Transact(more) if !self.positions.is_empty() => {
                    self.ask_commit(ctx, more)
                }
                _ => self.ask_heartbeat(ctx),
            },
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        if self.losses.hit::<JoinGroupResponse>(ctx, asked, answer, |_| true)?
            || self.losses.hit::<SyncGroupResponse>(ctx, asked, answer, |_| true)?
        {
            return Ok(Outcome::Unknown(0));
        }
        self.asked = false;
        if self.committer.is_asking {
            let was_ending = self.committer.must_end();
            let outcome = self.committer.classify(ctx, asked, answer)?;
            if !was_ending || self.committer.must_end() {
                return Ok(outcome);
            }
            self.act = self.reads_back.then_some(Act::ReadBack);
            return Ok(Outcome::Success);
        }
        match asked.key {
            _ if self.act == Some(Act::ReadBack) => self.read_back(ctx, asked, answer),
            FindCoordinatorRequest::API_KEY => self.found(ctx, asked, answer),
            JoinGroupRequest::API_KEY => self.joined(ctx, asked, answer),
            SyncGroupRequest::API_KEY => self.synced(ctx, asked, answer),
            OffsetFetchRequest::API_KEY => self.fetched(ctx, asked, answer),
            OffsetCommitRequest::API_KEY | TxnOffsetCommitRequest::API_KEY => {
                self.committed(ctx, asked, answer)
            }
            HeartbeatRequest::API_KEY => {
                let heard: HeartbeatResponse = wire::decoded(answer, asked.version)?;
                if heard.error_code == 0 {
                    self.membership.allow_undone_eviction(
                        ctx,
                        self.timeout_ms(),
                        self.group >= MIXED,
                    );
                    self.membership.renew(asked);
                    self.membership.beat(ctx, asked, (self.group, self.generation), true);
                    self.membership.confirm(ctx, asked, self.group, &self.id);
                    self.lease(ctx)?;
                }
                if heard.error_code == 27 && self.stalls.lasts(ctx.now) {
                    // Only the application's thread joins.
                    self.act = None;
                    return Ok(Outcome::Refused(27));
                }
                self.done(ctx, asked, heard.error_code)
            }
            _ => {
                let left: LeaveGroupResponse = wire::decoded(answer, asked.version)?;
                let code = left.members.first().map_or(left.error_code, |m| m.error_code);
                let done = self.done(ctx, asked, code);
                self.forget_id();
                self.leave_generation(ctx);
                done
            }
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        if std::mem::take(&mut self.asked) {
            ctx.ledger.tally.unknown += 1;
            self.membership.has_lost_join |= self.stage == Stage::Out;
        }
        if let (claim, true) = self.claim {
            self.claims(ctx).lose(claim);
            self.claim.1 = false;
        }
        self.membership.disconnect();
        self.committer.lost(ctx);
        self.commits.clear(); // they may have been taken, and may be yet
    }

    fn keeps_connections(&self) -> bool {
        self.keeps_connections
    }

    fn is_finished(&self) -> bool {
        self.act.is_none()
    }

    fn is_due(&self, ledger: &Ledger, _: TopicNo, asked: &Asked, now: Nanos) -> bool {
        let slowest = ledger.groups.slowest.get(&self.group).copied().unwrap_or(0);
        let waits = match asked.key {
            JoinGroupRequest::API_KEY | SyncGroupRequest::API_KEY => slowest,
            _ => asked.patience,
        };
        now >= asked.at + 2 * waits
    }
}

fn name(ctx: &ClientContext<'_>, group: u32) -> Str {
    ctx.ledger.groups.name(group).into()
}

impl Member {
    fn instance(&self, ctx: &ClientContext<'_>) -> Option<Str> {
        self.is_static.then(|| Str::from(format!("instance-{}", ctx.client / 2)))
    }

    fn claims<'a>(&self, ctx: &'a mut ClientContext<'_>) -> &'a mut Claims {
        let instance = self.instance(ctx).unwrap_or_default().to_string();
        ctx.ledger.groups.instances.entry((self.group, instance)).or_default()
    }

    fn part(&self, ctx: &ClientContext<'_>, partition: i32) -> GroupPart {
        (self.group, Part { topic: ctx.topic, partition })
    }

    /// The shortest timeout that may evict it. JoinGroup v0 has one timeout for both.
    fn timeout_ms(&self) -> u64 {
        self.session_ms.min(self.rebalance_ms) as u64
    }

    /// A mixed group has no common generation, so its members hold leases on their partitions.
    fn lease(&self, ctx: &mut ClientContext<'_>) -> Result<(), Failure> {
        let until = self.membership.lease(ctx, self.timeout_ms());
        for partition in self.positions.keys().filter(|_| self.group >= MIXED) {
            let part = self.part(ctx, *partition);
            ctx.ledger.groups.reads(part, ctx.client, until, ctx.now)?;
        }
        Ok(())
    }

    fn release(&mut self, ctx: &mut ClientContext<'_>) {
        for partition in std::mem::take(&mut self.positions).into_keys() {
            let part = self.part(ctx, partition);
            ctx.ledger.groups.stops(part, ctx.client);
        }
    }

    fn forget_id(&mut self) {
        (self.id, self.generation, self.membership) = (Str::EMPTY, -1, Membership::default());
    }

    fn leave_generation(&mut self, ctx: &mut ClientContext<'_>) {
        self.release(ctx);
        if self.stage != Stage::Lost {
            self.stage = Stage::Out;
        }
    }

    /// An act was answered.
    fn done(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        code: i16,
    ) -> Result<Outcome, Failure> {
        match code {
            0 => {
                self.act = None;
                Ok(Outcome::Success)
            }
            code => self.told(ctx, asked, code),
        }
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
                self.stage = Stage::Lost;
                return Ok(Outcome::Unknown(code));
            }
            // As in Kafka, the coordinator may learn of a topic later than the group's leader.
            3 if ctx.is_retriable(asked, code) => return Ok(Outcome::Unknown(code)),
            // Another generation, which it is in, or is not.
            22 | 27 => {}
            25 | 69 | 82 => {
                let other = |ctx: &mut ClientContext<'_>| {
                    // As in Kafka, a consumer group hands out IDs without keeping them.
                    let is_first_join =
                        asked.key == JoinGroupRequest::API_KEY && self.generation < 0;
                    if code == 25 && is_first_join && self.group >= MIXED {
                        return Some("an unused member ID in a group that changes its protocol");
                    }
                    let has_rival = self.is_static && self.claims(ctx).has_rival(self.claim.0);
                    has_rival.then_some("fencing by another process of a static member")
                };
                let limits = (self.group, self.timeout_ms());
                self.membership.evicted(ctx, (asked, code), limits, other)?;
                self.forget_id();
            }
            _ => {
                let what = format!("a group member got error {code}");
                return Err(Failure::new("legal_answers", what));
            }
        }
        self.leave_generation(ctx);
        self.act = None;
        Ok(Outcome::Refused(code))
    }

    fn found(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let found: FindCoordinatorResponse = wire::decoded(answer, asked.version)?;
        match found.coordinators.first().map_or(found.error_code, |one| one.error_code) {
            0 => {
                self.stage = Stage::Out;
                Ok(Outcome::Step)
            }
            code => self.told(ctx, asked, code),
        }
    }

    fn joined(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let joined: JoinGroupResponse = wire::decoded(answer, asked.version)?;
        if let (claim, true) = self.claim {
            self.claims(ctx).answer(claim);
            self.claim.1 = false;
        }
        match joined.error_code {
            79 => {
                self.id = joined.member_id.detached();
                // Some clients open a connection for each request.
                let reconnects = ctx.chance.odds(1, 4);
                return Ok(if reconnects { Outcome::Unknown(79) } else { Outcome::Step });
            }
            // The record of the group is as long as the log takes.
            81 => {
                self.act = None;
                return Ok(Outcome::Refused(81));
            }
            0 => {}
            code => return self.told(ctx, asked, code),
        }
        let was_in =
            self.id == joined.member_id && (0..joined.generation_id).contains(&self.generation);
        self.former = was_in.then_some(self.generation);
        self.id = joined.member_id.detached();
        self.generation = joined.generation_id;
        let members = joined.members.iter().map(|member| member.member_id.detached()).collect();
        self.stage = Stage::Joined(if joined.skip_assignment { Vec::new() } else { members });
        Ok(Outcome::Step)
    }

    fn synced(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let synced: SyncGroupResponse = wire::decoded(answer, asked.version)?;
        if synced.error_code != 0 {
            return self.told(ctx, asked, synced.error_code);
        }
        self.membership.allow_undone_eviction(ctx, self.timeout_ms(), self.group >= MIXED);
        self.membership.confirm(ctx, asked, self.group, &self.id);
        self.membership.beat(ctx, asked, (self.group, self.generation), false);
        self.waits_since = None;
        let mine = self.protocol.partitions(synced.assignment)?;
        self.positions = mine.iter().map(|partition| (*partition, -1)).collect();
        if self.group < MIXED {
            let parts = mine.into_iter().map(|partition| Part { topic: ctx.topic, partition });
            // Two processes that follow each other as one instance are one owner.
            let owner = self.instance(ctx).unwrap_or_else(|| self.id.clone());
            ctx.ledger.groups.owns((self.group, self.generation), &owner, parts, ctx.now)?;
        }
        self.lease(ctx)?;
        self.stage = Stage::Assigned;
        Ok(Outcome::Step)
    }

    fn fetched(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let fetched: OffsetFetchResponse = wire::decoded(answer, asked.version)?;
        if fetched.error_code != 0 {
            return self.told(ctx, asked, fetched.error_code);
        }
        for partition in fetched.topics.iter().flat_map(|topic| &topic.partitions) {
            let (index, offset) = (partition.partition_index, partition.committed_offset);
            let part = (self.group, Part { topic: ctx.topic, partition: index });
            ctx.ledger.groups.read(part, offset, asked.at, ctx.now);
            self.positions.insert(index, offset.max(0));
        }
        self.stage = Stage::Working;
        Ok(Outcome::Step)
    }

    /// It follows a coordinator that has moved, and so meets the pending offsets of a loaded log.
    fn read_back(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        match offsets::found(wire::decoded(answer, asked.version)?) {
            Ok(found) => offsets::record(ctx.ledger, self.group, &found, true, (asked.at, ctx.now)),
            Err(code @ 14..=16) => return Ok(Outcome::Unknown(code)),
            Err(code) => _ = ctx.outcome(asked, code)?,
        }
        self.act = None;
        Ok(Outcome::Step)
    }

    fn committed(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let is_plain = asked.key == OffsetCommitRequest::API_KEY;
        let codes: Vec<i16> = if is_plain {
            let response: OffsetCommitResponse = wire::decoded(answer, asked.version)?;
            response.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code).collect()
        } else {
            let response: TxnOffsetCommitResponse = wire::decoded(answer, asked.version)?;
            response.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code).collect()
        };
        let generation = asked.tag as i32;
        for ((partition, number), code) in std::mem::take(&mut self.commits).into_iter().zip(&codes)
        {
            let (part, groups) = (self.part(ctx, partition), &mut ctx.ledger.groups);
            match code {
                0 if self.group >= MIXED => {
                    groups.committed_by_reader(part, number, ctx.client, ctx.now)?
                }
                0 => groups.committed(part, number, generation, ctx.now)?,
                _ => groups.refused(part, number),
            }
        }
        let code = codes.into_iter().find(|code| *code != 0).unwrap_or(0);
        match code {
            0 if !is_plain => {
                self.committer.accepted(ctx);
                return Ok(Outcome::Step);
            }
            14..=16 | 22 | 25 | 27 | 69 | 82 => {}
            _ if !is_plain => return self.committer.failed(ctx, asked, code),
            _ => {}
        }
        if code == 22 && generation != self.generation {
            self.act = None; // as it should be: the member itself goes on
            return Ok(Outcome::Refused(code));
        }
        self.done(ctx, asked, code)
    }
}
