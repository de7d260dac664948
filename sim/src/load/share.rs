//! Members of a share group (KIP-932): they acquire records, acknowledge them in every way, stall,
//! vanish and leave.
//!
//! The first member configures the group. A member keeps a share session with each leader
//! ([`session`]), and may go on using it after it has left the group, as a slow client does.

mod growth;
pub(crate) mod requests;
mod session;

use super::membership::{LOSES, Losses, Membership, STEADY};
use super::{Ask, Asked, ClientContext, Load, Outcome, RECONNECTS, Row, unclean, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::ledger::shares::{PartitionKey, Settings, ShareGroup};
use crate::scenario::{BadInput, Keys, Params, keys};
use session::{Call, Sessions};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_topics::CreateTopicsResponse;
use sordini_wire::message::metadata::MetadataResponse;
use sordini_wire::message::share_group_heartbeat::ShareGroupHeartbeatResponse;
use sordini_wire::primitive::Reader;
use std::collections::VecDeque;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "share",
    about: "share group members that accept, release, reject, renew, stall and vanish",
    parameters: &[
        ("group", "0", "group number; its first member's parameters configure it"),
        ("sources", "", "further topics to read, separated by spaces"),
        ("reset", "\"earliest\"", "share.auto.offset.reset"),
        ("read_committed", "false", "share.isolation.level"),
        ("lock", "\"300ms\"", "share.record.lock.duration.ms"),
        ("attempts", "5", "share.delivery.count.limit"),
        ("locks", "100", "share.partition.max.record.locks"),
        ("dead_letters", "false", "use a dead letter queue"),
        ("copies", "true", "copy records to the dead letter queue"),
        ("queue_insync", "", "min.insync.replicas of the dead letter queue"),
        ("queue_codec", "", "compression.type of the dead letter queue: gzip, snappy, lz4 or zstd"),
        ("pause", "\"0ms\"", "share.redelivery.backoff.ms; the longest pause is three times that"),
        ("grows", "false", "also read a topic to which the members add partitions"),
        ("releases", "15", "percentage of records that are released"),
        ("breaks", "false", "all members leave regularly, so that offsets can be reset"),
        LOSES,
        STEADY,
        RECONNECTS,
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

const SESSION_MS: u64 = 1000;
const WRITE_TIMEOUT_MS: u64 = 500;
const SETTINGS: &[(&str, &str)] = &[
    ("group.share.heartbeat.interval.ms", "200"),
    ("group.share.min.heartbeat.interval.ms", "1"),
    ("group.share.min.partition.max.record.locks", "1"),
    ("group.share.min.record.lock.duration.ms", "1"),
    ("group.share.min.session.timeout.ms", "1"),
    ("group.share.session.timeout.ms", "1000"),
    ("share.coordinator.write.timeout.ms", "500"),
];
const HEARTBEAT: Nanos = 200 * MS;
/// With `breaks`, members are away for the last part of each period.
const PERIOD: Nanos = 1300 * MS;
const BREAK: Nanos = 350 * MS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Configure,
    CreateQueue,
    Grow(growth::Act),
    FindCoordinator,
    Heartbeat,
    /// Looks up names and leaders, if any are missing.
    Locate,
    Call(Call),
    Leave,
    /// A last heartbeat, after which the process dies.
    Vanish,
}

#[derive(Clone, Debug, Default)]
struct Member {
    group: String,
    /// Without the scenario's topic.
    settings: Settings,
    takes_breaks: bool,
    is_steady: bool,
    keeps_connections: bool,
    /// Whether its last response belongs to a share session, which ends with its connection.
    is_in_session: bool,
    /// The rest of the current operation.
    plan: VecDeque<Step>,
    is_asking: bool,
    has_coordinator: bool,
    stalls_until: Nanos,
    membership: Membership,
    losses: Losses,
    /// Its earlier member IDs.
    lives: u32,
    /// 0 while it is no member.
    epoch: i32,
    heartbeat_due: Nanos,
    /// Whether its last heartbeat has failed.
    has_failed: bool,
    assigned: BTreeSet<PartitionKey>,
    /// The topic name and the leader of each partition.
    leaders: BTreeMap<PartitionKey, (String, u32)>,
    sessions: Sessions,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let group = format!("share-{}", params.number("group", 0..1000)?.unwrap_or(0));
    let sources = params.text("sources")?.unwrap_or_default();
    let growing = params.flag("grows")?.unwrap_or(false).then(|| format!("jobs.{group}"));
    let settings = Settings {
        topics: sources.split_whitespace().map(str::to_owned).chain(growing.clone()).collect(),
        reset: params.text("reset")?.unwrap_or_else(|| "earliest".into()),
        read_committed: params.flag("read_committed")?.unwrap_or(false),
        lock_ms: params.time("lock")?.unwrap_or(300 * MS) / MS,
        attempts: params.number("attempts", 2..11)?.unwrap_or(5) as i16,
        locks: params.number("locks", 1..4001)?.unwrap_or(100),
        queue: params.flag("dead_letters")?.unwrap_or(false).then(|| format!("dlq.{group}")),
        copies: params.flag("copies")?.unwrap_or(true),
        queue_insync: params.number("queue_insync", 1..17)?,
        queue_codec: params.text("queue_codec")?,
        pause_ms: params.time("pause")?.unwrap_or(0) / MS,
        growing,
    };
    let sessions = Sessions::new(&group, params.number("releases", 0..101)?.unwrap_or(15));
    let takes_breaks = params.flag("breaks")?.unwrap_or(false);
    let losses = Losses::read(params)?;
    Ok(Arc::new(Member {
        group,
        settings,
        takes_breaks,
        sessions,
        losses,
        is_steady: params.flag("steady")?.unwrap_or(false),
        keeps_connections: super::keeps_connections(params)?,
        ..Member::default()
    }))
}

fn draw(chance: &mut Chance) -> Table {
    let resets = ["earliest", "earliest", "latest", "latest", "by_duration:PT0.2S"];
    keys!(
        group = chance.below(3),
        reset = chance.pick(&resets),
        read_committed = chance.odds(1, 2),
        lock = chance.pick(&["100ms", "300ms", "2s"]),
        attempts = chance.pick(&[2, 3, 5, 10]),
        locks = chance.pick(&[3, 20, 100, 2000]),
        dead_letters = chance.odds(1, 3),
        copies = chance.odds(2, 3),
        releases = chance.pick(&[5, 15, 50]),
        breaks = chance.odds(1, 3),
        pause = chance.pick(&["0ms", "0ms", "0ms", "30ms", "200ms"]),
        grows = chance.odds(1, 3)
    )
    .maybe("queue_codec", *chance.pick(&[None, None, Some("lz4"), Some("snappy")]))
    .and(keys!(reconnects = chance.odds(1, 2)))
}

impl Member {
    fn id(&self, ctx: &ClientContext<'_>) -> String {
        format!("member-{}-{}", ctx.client, self.lives)
    }

    fn register(&self, ctx: &mut ClientContext<'_>) {
        if !ctx.ledger.shares.groups.contains_key(&self.group) {
            let mut settings = self.settings.clone();
            settings.topics.insert(0, ctx.topic_name().to_owned());
            let group = ShareGroup { settings, ..ShareGroup::default() };
            ctx.ledger.shares.groups.insert(self.group.clone(), group);
            ctx.ledger.shares.lossy.insert(unclean::TOPIC.into());
        }
    }

    fn plan(&mut self, ctx: &mut ClientContext<'_>) -> Vec<Step> {
        let group = ctx.ledger.share_group(&self.group);
        let (configured_ms, lock_ms) = (group.configured_ms, group.settings.lock_ms);
        let lacks_queue = group.settings.queue.is_some() && !group.has_queue;
        if configured_ms.is_none() || !self.has_coordinator {
            return vec![Step::FindCoordinator, Step::Configure, Step::Heartbeat];
        }
        // Sometimes records are given up before their queue exists.
        if lacks_queue && ctx.chance.odds(1, 3) {
            return vec![Step::CreateQueue];
        }
        let growth = growth::plan(ctx, &self.group);
        if !growth.is_empty() {
            return growth.into_iter().map(Step::Grow).collect();
        }
        if self.takes_breaks && ctx.now % PERIOD > PERIOD - BREAK {
            return match ctx.chance.below(6) {
                0..2 if self.epoch > 0 => vec![Step::Call(Call::Close), Step::Leave],
                _ if self.epoch > 0 => vec![Step::Leave],
                0 => vec![Step::Call(Call::Acknowledge)],
                _ => Vec::new(),
            };
        }
        let call = match ctx.chance.below(64) {
            _ if !ctx.ledger.has_propagated(configured_ms, ctx.wall_ms) => None,
            0 if self.epoch > 0 => return vec![Step::Leave],
            1..4 if self.is_steady => Some(Call::Fetch),
            1 => return vec![Step::Vanish],
            2 | 3 => {
                self.stalls_until = ctx.now + ctx.chance.below(2 * lock_ms.min(600)) * MS;
                return Vec::new();
            }
            4..6 => Some(Call::Close),
            6..11 => Some(Call::Renew),
            11..22 => Some(Call::Acknowledge),
            _ => Some(Call::Fetch),
        };
        let beat = (self.epoch == 0 || ctx.now >= self.heartbeat_due).then_some(Step::Heartbeat);
        let rest = call.into_iter().flat_map(|call| [Step::Locate, Step::Call(call)]);
        beat.into_iter().chain(rest).collect()
    }

    /// `None` if the step has nothing to do.
    fn request(&mut self, ctx: &mut ClientContext<'_>, step: Step) -> Option<Ask> {
        let settings = ctx.ledger.share_group(&self.group).settings.clone();
        Some(match step {
            Step::FindCoordinator => ctx.find_coordinator(&self.group),
            Step::Configure if ctx.ledger.share_group(&self.group).configured_ms.is_some() => None?,
            Step::Configure => ctx.ask(&requests::configure(&self.group, &settings), 1, 0),
            Step::CreateQueue => {
                ctx.ask(&requests::create_queue(settings.queue.as_ref()?, &settings), 7, 0)
            }
            Step::Grow(act) => growth::request(ctx, settings.growing.as_ref()?, act),
            Step::Heartbeat | Step::Vanish => {
                if self.epoch == 0 {
                    self.membership.join(ctx.now);
                }
                let says_all = self.epoch == 0 || self.has_failed;
                let (id, topics) = (self.id(ctx), says_all.then_some(&settings.topics[..]));
                ctx.ask(&requests::heartbeat(&self.group, &id, self.epoch, topics), 1, 0)
            }
            Step::Leave => {
                let request = requests::heartbeat(&self.group, &self.id(ctx), -1, None);
                self.restart();
                ctx.ask(&request, 1, 0)
            }
            Step::Locate if self.assigned.iter().all(|key| self.leaders.contains_key(key)) => None?,
            Step::Locate => ctx.ask(&requests::locate(&settings.topics), 12, 0),
            Step::Call(call) => {
                let known = self.leaders.iter().filter(|(key, _)| self.assigned.contains(*key));
                self.sessions.request(ctx, call, known)?
            }
        })
    }

    /// It goes on under a new member ID.
    fn restart(&mut self) {
        // Leaders drain a member only while its sessions have its ID.
        self.lives = self.sessions.generation.max(self.lives + 1);
        (self.epoch, self.membership) = (0, Membership::default());
        self.assigned.clear();
    }

    fn on_heartbeat(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        response: ShareGroupHeartbeatResponse,
    ) -> Result<Outcome, Failure> {
        let (code, number) = (response.error_code, ctx.ledger.groups.number(&self.group));
        if matches!(code, 25 | 69 | 110) && self.epoch > 0 {
            let cause = self.membership.fencing_cause(ctx, true).filter(|_| code == 110);
            let cause = |_: &mut ClientContext<'_>| cause;
            self.membership.evicted(ctx, (asked, code), (number, SESSION_MS), cause)?;
            self.restart();
            return Ok(Outcome::Refused(code));
        }
        let outcome = ctx.outcome_at_latest_level(asked, code)?;
        self.has_failed = outcome != Outcome::Success;
        if self.has_failed {
            self.membership.has_lost = true;
            return Ok(outcome);
        }
        (self.epoch, self.heartbeat_due) = (response.member_epoch, ctx.now + HEARTBEAT);
        self.membership.renew(asked);
        self.membership.beat(ctx, asked, (number, self.epoch), response.assignment.is_none());
        self.membership.confirm(ctx, asked, number, &self.id(ctx));
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.iter();
            let keys = topics.flat_map(|t| t.partitions.iter().map(|index| (t.topic_id.0, *index)));
            self.assigned = keys.collect();
        }
        Ok(outcome)
    }

    fn on_metadata(&mut self, ctx: &ClientContext<'_>, response: MetadataResponse) {
        self.leaders.clear();
        for topic in response.topics {
            let name = topic.name.as_deref().unwrap_or_default();
            for partition in topic.partitions.iter().filter(|p| p.leader_id >= 0) {
                let node = if ctx.ledger.is_cluster { partition.leader_id as u32 } else { 0 };
                let key = (topic.topic_id.0, partition.partition_index);
                self.leaders.insert(key, (name.to_owned(), node));
            }
        }
    }

    fn on_response(
        &mut self,
        ctx: &mut ClientContext<'_>,
        step: Step,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        match step {
            Step::FindCoordinator => {
                let outcome = ctx.found_coordinator(asked, body)?;
                self.has_coordinator = outcome == Outcome::Success;
                Ok(outcome)
            }
            Step::Configure => {
                let outcome = ctx.configured(asked, body)?;
                if outcome == Outcome::Success {
                    ctx.ledger.share_group(&self.group).configured_ms.get_or_insert(ctx.wall_ms);
                }
                Ok(outcome)
            }
            Step::CreateQueue => {
                let response: CreateTopicsResponse = wire::decoded(body, asked.version)?;
                let code = response.topics.first().map_or(-1, |topic| topic.error_code);
                let exists = code == 0 || code == ErrorCode::TOPIC_ALREADY_EXISTS.0;
                ctx.ledger.share_group(&self.group).has_queue |= exists;
                Ok(if exists { Outcome::Success } else { Outcome::Unknown(code) })
            }
            Step::Grow(act) => growth::on_response(ctx, (&self.group, act), asked, body),
            Step::Heartbeat => self.on_heartbeat(ctx, asked, wire::decoded(body, asked.version)?),
            Step::Vanish => {
                self.on_heartbeat(ctx, asked, wire::decoded(body, asked.version)?)?;
                self.restart();
                Ok(Outcome::Unknown(0))
            }
            Step::Leave => {
                let response: ShareGroupHeartbeatResponse = wire::decoded(body, asked.version)?;
                match response.error_code {
                    code @ (25 | 69) => Ok(Outcome::Refused(code)),
                    0 if response.member_epoch != -1 => {
                        Err(Failure::new("legal_answers", format!("a leave got {response:?}")))
                    }
                    code => ctx.outcome_at_latest_level(asked, code),
                }
            }
            Step::Locate => {
                self.on_metadata(ctx, wire::decoded(body, asked.version)?);
                Ok(Outcome::Step)
            }
            Step::Call(_) => {
                let outcome = self.sessions.on_response(ctx, asked, body)?;
                if matches!(outcome, Outcome::Refused(3 | 6 | 100)) {
                    self.leaders.clear();
                }
                Ok(outcome)
            }
        }
    }
}

impl Load for Member {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.plan.is_empty() && ctx.now >= self.stalls_until {
            self.register(ctx);
            self.plan = self.plan(ctx).into();
            ctx.ledger.tally.begun += u64::from(!self.plan.is_empty());
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        while !self.is_asking {
            let ask = self.request(ctx, *self.plan.front()?);
            self.is_asking = ask.is_some();
            if self.is_asking {
                return ask;
            }
            self.plan.pop_front();
        }
        None
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let assigns = |r: ShareGroupHeartbeatResponse| r.assignment.is_some();
        if self.losses.hit(ctx, asked, body, assigns)? {
            return Ok(Outcome::Unknown(0));
        }
        self.is_asking = false;
        let step = self.plan.pop_front().expect("a request was sent");
        self.is_in_session = matches!(step, Step::Call(_));
        let outcome = self.on_response(ctx, step, asked, body)?;
        if matches!(outcome, Outcome::Refused(_) | Outcome::Unknown(_)) {
            self.plan.clear();
        }
        Ok(outcome)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        if std::mem::take(&mut self.is_asking) {
            ctx.ledger.tally.unknown += 1;
            self.has_failed |= self.plan.front() == Some(&Step::Heartbeat);
            self.membership.has_lost |= self.has_failed;
            self.membership.has_lost_join |= self.has_failed && self.epoch == 0;
            if self.plan.front() == Some(&Step::Vanish) {
                self.restart();
            }
            self.plan.clear();
        }
        self.sessions.lost(ctx, self.lives);
        self.leaders.clear();
    }

    fn keeps_connections(&self) -> bool {
        self.keeps_connections && !self.is_in_session
    }

    /// Its sessions and locks outlive an error of the coordinator.
    fn retry(&mut self, _: &mut ClientContext<'_>) {
        self.leaders.clear();
    }

    fn is_finished(&self) -> bool {
        self.plan.is_empty()
    }

    fn settings(&self) -> &'static [(&'static str, &'static str)] {
        SETTINGS
    }
}
