//! Members of consumer groups: they join, share the partitions, commit, fall silent, die, leave, and come back.
//!
//! Each client is a member of one group; those of a load are in the same. The leader deals the partitions out in turn. A member
//! begins where the group is, goes on a little, and commits. Some operations are what goes wrong in real life: a member
//! forgets who it was, as a process does that dies; or it sleeps, and wakes with a commit that may be long out of date.
//!
//! Parameters: `group` (0), the group's number; `session` ("6s") and `rebalance` ("3s"), the times of a member; `static`
//! (false), whether members have instance ids: then two clients share one, and put each other out.

use super::{Ask, Asked, ClientContext, Load, Outcome, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::{Ledger, Part, TopicNo};
use crate::scenario::{BadInput, Params};
use sordini_btree::BTreeMap;
use sordini_wire::message::Message;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use sordini_wire::message::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse,
};
use sordini_wire::message::leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberIdentity};
use sordini_wire::message::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    OffsetCommitResponse,
};
use sordini_wire::message::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestTopic, OffsetFetchResponse,
};
use sordini_wire::message::sync_group::{
    SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse,
};
use sordini_wire::primitive::{Bytes, Reader, Str};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "groups",
    about: "classic group members that commit, crash, pause and rejoin",
    parameters: &[
        ("group", "0", "group number"),
        ("session", "\"6s\"", "session timeout"),
        ("rebalance", "\"3s\"", "rebalance timeout"),
        ("static", "false", "use static membership; two clients share an ID"),
    ],
    make,
    draw,
};

/// What is done next as a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    /// Read so many records more, and commit.
    Commit(i64),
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
    /// The commit under way: partition, and its number in the ledger.
    commit: Option<(i32, usize)>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let ms = |time: Nanos| (time / MS) as i32;
    Ok(Arc::new(Member {
        group: params.number("group", 0..1000)?.unwrap_or(0) as u32,
        session_ms: ms(params.time("session")?.unwrap_or(6 * SECOND)),
        rebalance_ms: ms(params.time("rebalance")?.unwrap_or(3 * SECOND)),
        is_static: params.flag("static")?.unwrap_or(false),
        act: None,
        sleeps_until: 0,
        asked: false,
        stage: Stage::Lost,
        id: Str::EMPTY,
        generation: -1,
        former: None,
        positions: BTreeMap::new(),
        commit: None,
    }))
}

fn draw(chance: &mut Chance) -> String {
    let (group, is_static) = (chance.below(3), chance.odds(1, 4));
    let session = chance.pick(&["100ms", "1s", "3s"]);
    let rebalance = chance.pick(&["50ms", "500ms", "3s"]);
    format!(
        "group = {group}\nsession = \"{session}\"\nrebalance = \"{rebalance}\"\nstatic = {is_static}\n"
    )
}

impl Load for Member {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.act.is_some() || ctx.now < self.sleeps_until {
            return; // slower than the rate that was asked for
        }
        let act = match ctx.chance.below(24) {
            0 => Act::Leave,
            1 => {
                // The process dies, and the next one knows nothing of it.
                (self.id, self.generation) = (Str::EMPTY, -1);
                self.leave_generation();
                Act::Beat
            }
            2 => {
                let ms = ctx.chance.below(2 * self.session_ms as u64 + 1);
                self.sleeps_until = ctx.now + ms * MS;
                return;
            }
            3..8 => Act::Beat,
            _ => Act::Commit(ctx.chance.below(20) as i64),
        };
        ctx.ledger.tally.begun += 1;
        self.act = Some(act);
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let act = self.act.filter(|_| !self.asked)?;
        self.asked = true;
        Some(match &self.stage {
            Stage::Lost => self.ask_coordinator(ctx),
            Stage::Out => self.ask_join(ctx),
            Stage::Joined(_) => self.ask_sync(ctx),
            Stage::Assigned if !self.positions.is_empty() => self.ask_offsets(ctx),
            Stage::Assigned | Stage::Working => match act {
                Act::Leave => self.ask_leave(ctx),
                Act::Commit(more) if !self.positions.is_empty() => self.ask_commit(ctx, more),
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
        self.asked = false;
        match asked.key {
            FindCoordinatorRequest::API_KEY => self.found(asked, answer),
            JoinGroupRequest::API_KEY => self.joined(asked, answer),
            SyncGroupRequest::API_KEY => self.synced(ctx, asked, answer),
            OffsetFetchRequest::API_KEY => self.fetched(ctx, asked, answer),
            OffsetCommitRequest::API_KEY => self.committed(ctx, asked, answer),
            HeartbeatRequest::API_KEY => {
                let heard: HeartbeatResponse = wire::decoded(answer, asked.version)?;
                self.done(heard.error_code)
            }
            _ => {
                let left: LeaveGroupResponse = wire::decoded(answer, asked.version)?;
                let code = left.members.first().map_or(left.error_code, |m| m.error_code);
                let done = self.done(code);
                (self.id, self.generation) = (Str::EMPTY, -1);
                self.leave_generation();
                done
            }
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        if std::mem::take(&mut self.asked) {
            ctx.ledger.tally.unknown += 1;
        }
        self.commit = None; // it may have been taken, and may be yet
    }

    fn is_finished(&self) -> bool {
        self.act.is_none()
    }

    fn is_due(&self, ledger: &Ledger, _: TopicNo, asked: &Asked, now: Nanos) -> bool {
        let slowest = ledger.groups.slowest.get(&self.group).copied().unwrap_or(0);
        let waits = if asked.patience > 0 { slowest } else { 0 };
        now >= asked.at + 2 * waits
    }
}

impl Member {
    fn name(&self) -> Str {
        Str::from(format!("group-{}", self.group))
    }

    fn instance(&self, ctx: &ClientContext<'_>) -> Option<Str> {
        self.is_static.then(|| Str::from(format!("instance-{}", ctx.client / 2)))
    }

    fn leave_generation(&mut self) {
        self.positions.clear();
        if self.stage != Stage::Lost {
            self.stage = Stage::Out;
        }
    }

    fn ask_coordinator(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let version = *ctx.chance.pick(&[0, 3, 4, 6]);
        let request = FindCoordinatorRequest {
            key: self.name(),
            coordinator_keys: vec![self.name()],
            ..Default::default()
        };
        ctx.ask(&request, version, 0)
    }

    fn ask_join(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let version = *ctx.chance.pick(if self.is_static { &[5, 7, 9] } else { &[0, 3, 4, 9] });
        let protocol = JoinGroupRequestProtocol {
            name: Str::of("deal"),
            metadata: Bytes::from_static(b"sim"),
            ..Default::default()
        };
        let request = JoinGroupRequest {
            group_id: self.name(),
            session_timeout_ms: self.session_ms,
            rebalance_timeout_ms: self.rebalance_ms,
            member_id: self.id.clone(),
            group_instance_id: self.instance(ctx),
            protocol_type: Str::of("sim"),
            protocols: vec![protocol],
            ..Default::default()
        };
        let mut ask = ctx.ask(&request, version, 0);
        ask.asked.patience = self.patience(ctx);
        ask
    }

    /// All others may have to fall silent first, and each does so in a time of its own.
    fn patience(&self, ctx: &mut ClientContext<'_>) -> Nanos {
        let own = 4 * (self.session_ms + self.rebalance_ms) as u64 * MS;
        let slowest = ctx.ledger.groups.slowest.entry(self.group).or_default();
        *slowest = own.max(*slowest);
        own
    }

    fn ask_sync(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let Stage::Joined(members) = &self.stage else { unreachable!("the caller has looked") };
        let partitions = ctx.ledger.topics[usize::from(ctx.topic.0)].partitions;
        let mut parts = vec![Vec::new(); members.len()];
        for (partition, member) in (0..partitions).zip((0..members.len()).cycle()) {
            parts[member].push(partition as u8);
        }
        let part = |(member, part): (&Str, Vec<u8>)| SyncGroupRequestAssignment {
            member_id: member.clone(),
            assignment: part.into(),
            ..Default::default()
        };
        let request = SyncGroupRequest {
            group_id: self.name(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            group_instance_id: self.instance(ctx),
            protocol_type: Some(Str::of("sim")),
            protocol_name: Some(Str::of("deal")),
            assignments: members.iter().zip(parts).map(part).collect(),
            ..Default::default()
        };
        let version = *ctx.chance.pick(&[3, 4, 5]);
        let mut ask = ctx.ask(&request, version, 0);
        ask.asked.patience = self.patience(ctx);
        ask
    }

    fn ask_offsets(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let topic = OffsetFetchRequestTopic {
            name: Str::from(ctx.ledger.topics[usize::from(ctx.topic.0)].name.as_str()),
            partition_indexes: self.positions.keys().copied().collect(),
            ..Default::default()
        };
        let request = OffsetFetchRequest {
            group_id: self.name(),
            topics: Some(vec![topic]),
            ..Default::default()
        };
        let version = *ctx.chance.pick(&[2, 5, 7]);
        ctx.ask(&request, version, 0)
    }

    /// Reads on in one of its partitions, and commits where it is then.
    fn ask_commit(&mut self, ctx: &mut ClientContext<'_>, more: i64) -> Ask {
        let nth = ctx.chance.index(self.positions.len());
        let (&partition, position) = self.positions.iter_mut().nth(nth).expect("it has some");
        *position += more;
        let offset = *position;
        let part = (self.group, Part { topic: ctx.topic, partition });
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
        // Another thread of the process may not have heard of the new generation.
        let former = self.former.filter(|_| ctx.chance.odds(1, 8));
        let generation = former.unwrap_or(self.generation);
        let request = OffsetCommitRequest {
            group_id: self.name(),
            generation_id_or_member_epoch: generation,
            member_id: self.id.clone(),
            group_instance_id: self.instance(ctx),
            topics: vec![topic],
            ..Default::default()
        };
        let version = *ctx.chance.pick(if self.is_static { &[7, 8, 9] } else { &[2, 5, 6, 9] });
        ctx.ask(&request, version, i64::from(generation))
    }

    fn ask_heartbeat(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let request = HeartbeatRequest {
            group_id: self.name(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            group_instance_id: self.instance(ctx),
            ..Default::default()
        };
        let version = *ctx.chance.pick(if self.is_static { &[3, 4] } else { &[0, 4] });
        ctx.ask(&request, version, 0)
    }

    fn ask_leave(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let member = MemberIdentity {
            member_id: self.id.clone(),
            group_instance_id: self.instance(ctx),
            ..Default::default()
        };
        let request = LeaveGroupRequest {
            group_id: self.name(),
            members: vec![member],
            member_id: self.id.clone(),
            ..Default::default()
        };
        let version = *ctx.chance.pick(if self.is_static { &[3, 5] } else { &[0, 2, 4] });
        ctx.ask(&request, version, 0)
    }

    /// An act was answered.
    fn done(&mut self, code: i16) -> Result<Outcome, Failure> {
        match code {
            0 => {
                self.act = None;
                Ok(Outcome::Success)
            }
            code => self.told(code),
        }
    }

    /// What a member makes of an error: who it is now, and that it must ask again.
    fn told(&mut self, code: i16) -> Result<Outcome, Failure> {
        match code {
            // The coordinator is somewhere else, or has not read its log.
            14..=16 => {
                self.stage = Stage::Lost;
                return Ok(Outcome::Unknown(code));
            }
            // Another generation, which it is in, or is not.
            22 | 27 => {}
            // It is no member any more, or somebody else is in its place; or all that was said of its
            // group is damaged.
            25 | 69 | 82 => (self.id, self.generation) = (Str::EMPTY, -1),
            _ => {
                let what = format!("a group member got error {code}");
                return Err(Failure::new("legal_answers", what));
            }
        }
        self.leave_generation();
        self.act = None;
        Ok(Outcome::Refused(code))
    }

    fn found(&mut self, asked: &Asked, answer: &mut Reader) -> Result<Outcome, Failure> {
        let found: FindCoordinatorResponse = wire::decoded(answer, asked.version)?;
        match found.coordinators.first().map_or(found.error_code, |one| one.error_code) {
            0 => {
                self.stage = Stage::Out;
                Ok(Outcome::Step)
            }
            code => self.told(code),
        }
    }

    fn joined(&mut self, asked: &Asked, answer: &mut Reader) -> Result<Outcome, Failure> {
        let joined: JoinGroupResponse = wire::decoded(answer, asked.version)?;
        match joined.error_code {
            79 => {
                self.id = joined.member_id.detached();
                return Ok(Outcome::Step);
            }
            // The record of the group is as long as the log takes.
            81 => {
                self.act = None;
                return Ok(Outcome::Refused(81));
            }
            0 => {}
            code => return self.told(code),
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
            return self.told(synced.error_code);
        }
        let mine = || synced.assignment.iter().map(|partition| i32::from(*partition));
        let parts = mine().map(|partition| Part { topic: ctx.topic, partition });
        let generation = (self.group, self.generation);
        // Two processes that follow each other as one instance are one owner.
        let owner = self.instance(ctx).unwrap_or_else(|| self.id.clone());
        ctx.ledger.groups.owns(generation, &owner, parts, ctx.now)?;
        self.positions = mine().map(|partition| (partition, -1)).collect();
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
            return self.told(fetched.error_code);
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

    fn committed(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let committed: OffsetCommitResponse = wire::decoded(answer, asked.version)?;
        let code = committed.topics[0].partitions[0].error_code;
        let (partition, number) = self.commit.take().expect("it was sent");
        let part = (self.group, Part { topic: ctx.topic, partition });
        let generation = asked.tag as i32;
        match code {
            0 => ctx.ledger.groups.committed(part, number, generation, ctx.now)?,
            _ => ctx.ledger.groups.refused(part, number),
        }
        if code == 22 && generation != self.generation {
            self.act = None; // as it should be: the member itself goes on
            return Ok(Outcome::Refused(code));
        }
        self.done(code)
    }
}
