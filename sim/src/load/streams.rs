//! Members of a streams group (KIP-1071), two to a process: they run active and standby tasks, give
//! them back late, commit, stall, crash and leave.
//!
//! The ledger treats a task like a partition of a consumer group, and its state directory in each
//! process like another. So two owners of either fail the check `groups`.

pub(crate) mod requests;

use super::membership::{AWAY_MAX, LOSES, Losses, Membership, STALLS, STEADY, Stalls};
use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, RECONNECTS, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::ledger::Part;
use crate::ledger::groups::GroupPart;
use crate::ledger::members::Listing;
use crate::scenario::{BadInput, Params, keys};
use requests::{FIRST, SESSION_MS, Tasks};
use sordini_btree::BTreeSet;
use sordini_wire::message::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse,
};
use sordini_wire::message::offset_commit::OffsetCommitResponse;
use sordini_wire::message::streams_group_describe::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};
use sordini_wire::message::streams_group_heartbeat::{Endpoint, StreamsGroupHeartbeatResponse};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "streams",
    about: "streams group members with standbys and internal topics, in several processes",
    parameters: &[
        ("group", "0", "group number"),
        ("static", "false", "use static membership"),
        ("converts", "false", "begin as a classic group with committed offsets"),
        ("missing", "false", "read a topic that does not exist, in a group of its own"),
        ("rebalance", "\"1s\"", "rebalance timeout"),
        LOSES,
        STALLS,
        STEADY,
        RECONNECTS,
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

const SETTINGS: &[(&str, &str)] = &[
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.min.session.timeout.ms", "1"),
    ("group.streams.heartbeat.interval.ms", "200"),
    ("group.streams.initial.rebalance.delay.ms", "50"),
    ("group.streams.min.heartbeat.interval.ms", "1"),
    ("group.streams.min.session.timeout.ms", "1"),
    ("group.streams.num.standby.replicas", "1"),
    ("group.streams.session.timeout.ms", "1000"),
];
const CLASSIC_SESSION_MS: i32 = 100;
const MISSING_SOURCE_TOPICS: i8 = 1;
const GROUP_ID_NOT_FOUND: i16 = 69;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    FindCoordinator,
    /// Joins as a classic member, which then times out.
    JoinClassic,
    Heartbeat,
    Commit,
    Describe,
    Leave,
}

#[derive(Clone, Debug, Default)]
struct Member {
    group: String,
    is_static: bool,
    lacks_source: bool,
    has_coordinator: bool,
    /// What it does before it first joins, last first.
    prelude: Vec<Act>,
    /// With the commit's entry in the ledger.
    at_hand: Single<Act, Option<(GroupPart, usize)>>,
    stalls_until: Nanos,
    membership: Membership,
    losses: Losses,
    stalls: Stalls,
    rebalance_ms: u64,
    is_steady: bool,
    keeps_connections: bool,
    /// Its earlier member IDs.
    lives: u32,
    /// Whether an earlier ID may still hold its instance ID, or may yet take it.
    has_predecessor: bool,
    /// 0 while it is no member.
    epoch: i32,
    endpoints_epoch: i32,
    /// The active and the standby tasks that it runs, and those that it was assigned.
    running: [Tasks; 2],
    assigned: [Tasks; 2],
    /// What it last reported; `None` after a failed heartbeat, as in Kafka Streams.
    reported: Option<[Tasks; 2]>,
    /// Whether its last heartbeat had its tasks.
    has_reported: bool,
    /// What the ledger has it own.
    owned: BTreeSet<GroupPart>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let number = params.number("group", 0..1000)?.unwrap_or(0);
    let lacks_source = params.flag("missing")?.unwrap_or(false);
    let converts = params.flag("converts")?.unwrap_or(false);
    Ok(Arc::new(Member {
        group: format!("streams-{number}{}", if lacks_source { "-missing" } else { "" }),
        is_static: params.flag("static")?.unwrap_or(false),
        prelude: if converts { vec![Act::JoinClassic, Act::Commit] } else { Vec::new() },
        lacks_source,
        losses: Losses::read(params)?,
        stalls: Stalls::read(params)?,
        rebalance_ms: params.time("rebalance")?.map_or(SESSION_MS, |time| time / MS),
        is_steady: params.flag("steady")?.unwrap_or(false),
        keeps_connections: super::keeps_connections(params)?,
        ..Member::default()
    }))
}

fn draw(chance: &mut Chance) -> Table {
    keys!(
        static = chance.odds(1, 3),
        converts = chance.odds(1, 3),
        group = chance.below(2),
        missing = chance.odds(1, 12),
        loses = chance.pick(&[0, 20]),
        stalls = chance.pick(&[0, 0, 3]),
        reconnects = chance.odds(1, 2),
    )
}

fn wrong(what: String) -> Failure {
    Failure::new("groups", what)
}

impl Member {
    fn id(&self, ctx: &ClientContext<'_>) -> String {
        format!("member-{}-{}", ctx.client, self.lives)
    }

    /// The shortest timeout that may evict it.
    fn timeout_ms(&self) -> u64 {
        self.rebalance_ms.min(SESSION_MS)
    }

    fn instance(&self, ctx: &ClientContext<'_>) -> Option<Str> {
        self.is_static.then(|| format!("instance-{}", ctx.client).into())
    }

    /// Its active tasks, and the state directories of all its tasks, as partitions of the ledger.
    fn parts(&self, ctx: &mut ClientContext<'_>) -> BTreeSet<GroupPart> {
        let (groups, process) = (&mut ctx.ledger.groups, ctx.client / 2);
        let (group, mut parts) = (groups.number(&self.group), BTreeSet::new());
        for (id, partition) in self.running.iter().flatten() {
            let topic =
                groups.topic(&format!("the state of subtopology {id} in process {process}"));
            parts.insert((group, Part { topic, partition: *partition }));
        }
        for (id, partition) in &self.running[0] {
            let topic =
                if **id == *FIRST { ctx.topic } else { groups.topic(&format!("subtopology {id}")) };
            parts.insert((group, Part { topic, partition: *partition }));
        }
        parts
    }

    /// Stops the tasks that it is not assigned.
    fn revoke(&mut self, ctx: &mut ClientContext<'_>) {
        for (running, assigned) in self.running.iter_mut().zip(&self.assigned) {
            running.retain(|task| assigned.contains(task));
        }
        let kept = self.parts(ctx);
        for part in self.owned.iter().filter(|part| !kept.contains(*part)) {
            ctx.ledger.groups.stops(*part, ctx.client);
        }
        self.owned = kept;
    }

    /// It stops all tasks, and goes on under a new member ID.
    fn restart(&mut self, ctx: &mut ClientContext<'_>) {
        self.assigned = Default::default();
        self.revoke(ctx);
        (self.lives, self.epoch, self.membership) = (self.lives + 1, 0, Membership::default());
        self.has_predecessor = true;
    }

    fn ask_heartbeat(&mut self, ctx: &mut ClientContext<'_>) -> Ask {
        if self.is_steady || !self.stalls.lasts(ctx.now) && ctx.chance.odds(3, 4) {
            self.revoke(ctx);
        }
        let [active, standby] = &self.running;
        let mut request =
            requests::heartbeat((&self.group, &self.id(ctx)), self.epoch, [active, standby]);
        request.instance_id = self.instance(ctx);
        request.endpoint_information_epoch = self.endpoints_epoch;
        let reported = self.reported.replace(self.running.clone());
        self.has_reported = self.epoch == 0 || reported != self.reported;
        if !self.has_reported {
            (request.active_tasks, request.standby_tasks, request.warmup_tasks) =
                (None, None, None);
        }
        if self.epoch == 0 {
            self.membership.join(ctx.now);
            let source = if self.lacks_source { "absent" } else { ctx.topic_name() }.to_owned();
            requests::introduce(&mut request, &source, ctx.client / 2);
            request.rebalance_timeout_ms = self.rebalance_ms as i32;
            let (host, port) = (Str::of("host"), (ctx.client / 2) as u16 + 1);
            request.user_endpoint = Some(Endpoint { host, port, ..Default::default() });
            if !self.lacks_source {
                ctx.ledger.groups.streams.insert(self.group.clone(), ctx.topic);
            }
        }
        ctx.ask(&request, 0, 0)
    }

    /// Commits for an active task; before it has joined, as somebody outside the group.
    fn ask_commit(&mut self, ctx: &mut ClientContext<'_>) -> Option<(Ask, (GroupPart, usize))> {
        let mut own = self.running[0].iter().filter(|(id, _)| **id == *FIRST);
        let partition_index = if self.epoch == 0 { 0 } else { own.next()?.1 };
        let group = ctx.ledger.groups.number(&self.group);
        let part = (group, Part { topic: ctx.topic, partition: partition_index });
        let committed_offset = (ctx.now / MS) as i64;
        let (group, topic) = (self.group.as_str().into(), ctx.topic_name().into());
        let mut request = wire::commit_offsets(group, topic, [(partition_index, committed_offset)]);
        if self.epoch > 0 {
            request.generation_id_or_member_epoch = self.epoch;
            (request.member_id, request.group_instance_id) =
                (self.id(ctx).into(), self.instance(ctx));
        }
        let number = ctx.ledger.groups.commit(part, committed_offset, ctx.now);
        Some((ctx.ask(&request, 9, 0), (part, number)))
    }

    fn on_heartbeat(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        response: StreamsGroupHeartbeatResponse,
    ) -> Result<Outcome, Failure> {
        let outcome = self.outcome(ctx, asked, response.error_code)?;
        if outcome != Outcome::Success {
            self.reported = None;
            return Ok(outcome);
        }
        (self.epoch, self.endpoints_epoch) =
            (response.member_epoch, response.endpoint_information_epoch);
        if let (Some(active), Some(standby)) = (&response.active_tasks, &response.standby_tasks) {
            self.assigned = [requests::tasks(active), requests::tasks(standby)];
        }
        let mut statuses = response.status.iter().flatten();
        let is_told = statuses.any(|status| status.status_code == MISSING_SOURCE_TOPICS);
        let [active, standby] = &self.assigned;
        if self.lacks_source && !(is_told && active.is_empty())
            || standby.iter().any(|task| active.contains(task))
        {
            return Err(wrong(format!("{} got {response:?}", self.id(ctx))));
        }
        let mut owes = false;
        for (running, assigned) in self.running.iter_mut().zip(&self.assigned) {
            running.extend(assigned.iter().cloned());
            owes |= running.len() > assigned.len();
        }
        if !owes {
            self.membership.renew(asked);
        }
        let (group, id) = (ctx.ledger.groups.number(&self.group), self.id(ctx));
        let is_idle = !owes && !self.has_reported && self.reported.as_ref() == Some(&self.running);
        self.membership.beat(ctx, asked, (group, self.epoch), is_idle);
        self.membership.confirm(ctx, asked, group, &id);
        let until = self.membership.lease(ctx, self.timeout_ms());
        self.owned = self.parts(ctx);
        for part in &self.owned {
            ctx.ledger.groups.reads(*part, ctx.client, until, ctx.now).map_err(|failure| {
                let name = ctx.ledger.topic_name(part.1.topic);
                wrong(format!("{}, {name}: {}", self.group, failure.what))
            })?;
        }
        Ok(outcome)
    }

    /// The meaning of an error code for a member.
    fn outcome(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        code: i16,
    ) -> Result<Outcome, Failure> {
        let group = ctx.ledger.groups.number(&self.group);
        let may_be_classic = ctx.ledger.groups.converted.contains(&group);
        match code {
            GROUP_ID_NOT_FOUND if self.epoch == 0 && may_be_classic => {
                ctx.ledger.tolerates("a classic group that is not empty yet", true);
            }
            // The next heartbeat brings the new epoch.
            113 => {}
            25 | 69 | 82 | 110 | 111 => {
                let other = |ctx: &mut ClientContext<'_>| match code {
                    110 => self.membership.fencing_cause(ctx, self.has_reported),
                    111 if self.has_predecessor => Some("an instance ID that was not released"),
                    _ => None,
                };
                self.membership.evicted(ctx, (asked, code), (group, self.timeout_ms()), other)?;
                self.restart(ctx);
            }
            _ => {
                if code != 0 {
                    self.unanswered();
                }
                return ctx.outcome_at_latest_level(asked, code);
            }
        }
        Ok(Outcome::Refused(code))
    }

    /// A request may have had an effect that the member has not heard of.
    fn unanswered(&mut self) {
        self.membership.has_lost = true;
        self.membership.has_lost_join |= self.epoch == 0;
    }

    fn on_description(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        mut response: StreamsGroupDescribeResponse,
    ) -> Result<Outcome, Failure> {
        let found = response.groups.pop().ok_or_else(|| Failure::new("wire", "no group"))?;
        let group = ctx.ledger.groups.number(&self.group);
        if !matches!(found.error_code, 0 | GROUP_ID_NOT_FOUND) {
            return ctx.outcome_at_latest_level(asked, found.error_code);
        }
        if !ctx.ledger.groups.is_damaged(group) {
            requests::check_description(&found).map_err(wrong)?;
        }
        let id = self.id(ctx);
        let mut own = found.members.iter().filter(|member| *member.member_id == *id);
        self.membership.is_uninformed = own.any(|member| {
            let active = requests::tasks(&member.assignment.active_tasks);
            active.iter().any(|task| !self.running[0].contains(task))
        });
        let members = found.members.iter().map(|member| member.member_id.to_string()).collect();
        let (within, api) = ((asked.at, ctx.now), "StreamsGroupDescribe");
        ctx.ledger.groups.members.listings.push(Listing { group, within, members, api });
        Ok(Outcome::Success)
    }
}

impl Load for Member {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if ctx.now < self.stalls_until || !self.at_hand.begins(ctx) {
            return;
        }
        if !self.has_coordinator {
            return self.at_hand.want(Act::FindCoordinator);
        }
        let timeout_ms = self.timeout_ms();
        let is_stalled = !self.is_steady && self.stalls.sample(ctx, timeout_ms);
        let act = self.prelude.pop().unwrap_or_else(|| match ctx.chance.below(48) {
            _ if self.epoch == 0 || is_stalled => Act::Heartbeat,
            1..4 if self.is_steady => Act::Heartbeat,
            0 | 1 => Act::Leave,
            2 => {
                self.restart(ctx);
                Act::Heartbeat
            }
            3 => {
                self.stalls_until = ctx.now + ctx.chance.below(2 * SESSION_MS) * MS;
                Act::Heartbeat
            }
            4..10 => Act::Describe,
            10..20 => Act::Commit,
            _ => Act::Heartbeat,
        });
        self.at_hand.want(act);
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let (act, group_id) = (self.at_hand.due()?, Str::from(self.group.as_str()));
        let mut commit = None;
        let ask = match act {
            Act::FindCoordinator => ctx.find_coordinator(&self.group),
            Act::JoinClassic => {
                let group = ctx.ledger.groups.number(&self.group);
                ctx.ledger.groups.converted.insert(group);
                let name = Str::of("stream");
                let request = JoinGroupRequest {
                    group_id,
                    session_timeout_ms: CLASSIC_SESSION_MS,
                    rebalance_timeout_ms: CLASSIC_SESSION_MS,
                    protocol_type: Str::of("consumer"),
                    protocols: vec![JoinGroupRequestProtocol { name, ..Default::default() }],
                    ..Default::default()
                };
                let mut ask = ctx.ask(&request, 3, 0);
                ask.asked.patience = SESSION_MS * MS;
                ask
            }
            Act::Commit if let Some((ask, entry)) = self.ask_commit(ctx) => {
                commit = Some(entry);
                ask
            }
            Act::Heartbeat | Act::Commit => {
                self.at_hand.want(Act::Heartbeat);
                self.ask_heartbeat(ctx)
            }
            Act::Describe => {
                let group_ids = vec![group_id];
                ctx.ask(&StreamsGroupDescribeRequest { group_ids, ..Default::default() }, 0, 0)
            }
            Act::Leave => {
                let (epoch, none) = (if self.is_static { -2 } else { -1 }, &Tasks::new());
                let mut request =
                    requests::heartbeat((&self.group, &self.id(ctx)), epoch, [none; 2]);
                request.instance_id = self.instance(ctx);
                self.restart(ctx);
                self.stalls_until = ctx.now + ctx.chance.below(AWAY_MAX);
                ctx.ask(&request, 0, 0)
            }
        };
        self.at_hand.sent(commit);
        Some(ask)
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let assigns = |r: StreamsGroupHeartbeatResponse| r.active_tasks.is_some();
        if self.losses.hit(ctx, asked, body, assigns)? {
            return Ok(Outcome::Unknown(0));
        }
        let (&act, &commit) = self.at_hand.asked()?;
        self.at_hand.done();
        match act {
            Act::FindCoordinator => {
                let outcome = ctx.found_coordinator(asked, body)?;
                self.has_coordinator = outcome == Outcome::Success;
                Ok(outcome)
            }
            Act::JoinClassic => {
                match wire::decoded::<JoinGroupResponse>(body, asked.version)?.error_code {
                    // It is a streams group already, or the classic one was converted meanwhile.
                    code @ (23 | 25 | 27 | GROUP_ID_NOT_FOUND) => Ok(Outcome::Refused(code)),
                    code => ctx.outcome(asked, code),
                }
            }
            Act::Heartbeat => self.on_heartbeat(ctx, asked, wire::decoded(body, asked.version)?),
            Act::Commit => {
                let response: OffsetCommitResponse = wire::decoded(body, asked.version)?;
                let first = response.topics.first().and_then(|topic| topic.partitions.first());
                let code = first.map_or(-1, |partition| partition.error_code);
                let ((part, number), groups) =
                    (commit.expect("it was sent"), &mut ctx.ledger.groups);
                match code {
                    0 if self.epoch == 0 => groups.acked(part, number, ctx.now),
                    0 => groups.committed_by_reader(part, number, ctx.client, ctx.now)?,
                    _ => groups.refused(part, number),
                }
                match code {
                    // Others have joined first.
                    22 | 25 | 27 if self.epoch == 0 => Ok(Outcome::Refused(code)),
                    _ if self.epoch == 0 || code == 0 => ctx.outcome(asked, code),
                    _ => self.outcome(ctx, asked, code),
                }
            }
            Act::Describe => self.on_description(ctx, asked, wire::decoded(body, asked.version)?),
            Act::Leave => {
                let response: StreamsGroupHeartbeatResponse = wire::decoded(body, asked.version)?;
                match response.error_code {
                    code @ (25 | GROUP_ID_NOT_FOUND | 82) => Ok(Outcome::Refused(code)),
                    code => ctx.outcome_at_latest_level(asked, code),
                }
            }
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        let is_heartbeat = self.at_hand.asked().is_ok_and(|(act, _)| *act == Act::Heartbeat);
        self.at_hand.lost(ctx);
        self.membership.disconnect();
        if is_heartbeat {
            self.reported = None;
            self.unanswered();
        }
    }

    fn keeps_connections(&self) -> bool {
        self.keeps_connections
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }

    fn settings(&self) -> &'static [(&'static str, &'static str)] {
        SETTINGS
    }
}
