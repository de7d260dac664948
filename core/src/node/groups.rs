//! Which groups this node answers for, and their log.
//!
//! A group lives in the partition of `__consumer_offsets` that its id names. Whoever leads that
//! partition reads its log from the start and is the group's coordinator then. What a coordinator
//! changes goes to the log as one batch, and answers that show it leave when it is committed.

mod by_name;

use super::caps::Cap;
use super::coordinators::{Absent, Coordinators, Fold, partition_of};
use super::{Node, Stage, Ticket, TurnContext};
use crate::acl::Rights;
use crate::base::{Call, ConnId, Need, Needs};
use crate::digest;
use crate::group::describe::Listed;
use crate::group::{Answer, Groups, Leaves, Refusal, Reply, Turn};
use crate::metadata::Metadata;
use crate::metadata::topics::TopicError;
use crate::partition::marker_of;
use crate::response::group::{join_response, sync_response};
use crate::waits::{Served, Wait};
use sordini_log::{LogId, Mono};
use sordini_mutant::mutant;
use sordini_wire::batch::{Batch, Marker};
use sordini_wire::primitive::Str;

/// Kafka's name for the topic that holds groups.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// Most bytes that a batch of our own opens to.
const FOLD_BYTES_MAX: usize = 64 << 20;

/// A process that wakes so late, ms, has slept: what its members sent meanwhile is read before any
/// of them is given up.
const LATE_MS: u64 = 500;
/// How long it has for that, ms.
const CATCH_UP_MS: u64 = 1000;

/// The coordinators of groups on this node.
#[derive(Clone, Debug, Default)]
pub struct GroupCoordinators {
    /// By the partition of `__consumer_offsets` that each leads.
    pub(super) all: Coordinators<Groups>,
    /// Connections that have ended since the last turn, if ids of members end with them.
    closed: Vec<ConnId>,
    /// No time is up before then.
    patient_until: Mono,
    /// When old offsets are looked for next.
    expire_at: Mono,
    /// Responses that wait until the metadata here are known to be current.
    by_name: by_name::ByName,
}

impl Fold for Groups {
    const TOPIC: &'static str = OFFSETS_TOPIC;
    const LOSS: &'static str = "groups may find older offsets than they committed there";

    fn all(node: &mut Node) -> &mut Coordinators<Groups> {
        &mut node.groups.all
    }

    fn ticket(index: i32, log: LogId) -> Ticket {
        Ticket::Groups(index, log)
    }

    fn replay(&mut self, batch: &Batch) {
        let Ok(records) = batch.records(FOLD_BYTES_MAX) else { return };
        if let Some((marker, _)) = marker_of(batch) {
            return self.replay_end(batch.producer_id(), marker == Marker::Commit);
        }
        let is_transactional = batch.attributes().transactional();
        for record in records.flatten() {
            match is_transactional {
                true => self.replay_later(batch.producer_id(), record.key, record.value),
                false => Groups::replay(self, record.key, record.value),
            }
        }
    }

    fn agrees_with(&self, metadata: &Metadata) -> bool {
        Groups::agrees_with(self, metadata)
    }

    fn opened(node: &mut Node, ctx: &mut TurnContext<'_>, index: i32) {
        node.lend(ctx, index, |groups, turn| groups.open(turn));
    }

    fn deadline(&self) -> Option<Mono> {
        Groups::deadline(self)
    }

    fn bytes(&self) -> u64 {
        self.saved().map(|(id, saved)| saved.bytes(id)).sum()
    }

    fn memory(&self) -> u64 {
        Groups::memory(self)
    }
}

impl From<Absent> for Refusal {
    fn from(why: Absent) -> Refusal {
        match why {
            Absent::Topic => Refusal::NotAvailable,
            Absent::Elsewhere => Refusal::NotCoordinator,
            Absent::Loading => Refusal::Loading,
        }
    }
}

impl GroupCoordinators {
    /// When [`Node::groups_tick`] is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        let expire = (!self.all.is_empty()).then_some(self.expire_at);
        let first = self.all.deadline().map(|at| at.max(self.patient_until));
        expire.into_iter().chain(first).chain(self.by_name.deadline()).min()
    }

    /// A connection has ended.
    pub fn closed(&mut self, conn: ConnId) {
        if self.all.states().any(|groups| groups.knows(conn)) {
            self.closed.push(conn);
        }
    }

    /// Requests that wait for other members of their group.
    pub fn waiting(&self) -> usize {
        self.all.states().map(Groups::waiting).sum()
    }

    /// Whether the logs of all groups were read.
    pub fn is_loaded(&self) -> bool {
        self.all.is_loaded()
    }

    /// The first of these coordinators, from the partition `index` of `__consumer_offsets` on,
    /// whose log was read.
    pub fn from(&self, index: i32) -> Option<(i32, &Groups)> {
        self.all.from(index)
    }

    /// A number that two nodes share only if the logs of their groups say the same.
    pub fn digest(&self) -> u64 {
        let known = |groups: &Groups| digest::of(&groups.saved().collect::<Vec<_>>());
        digest::of(&self.all.states().map(known).collect::<Vec<_>>())
    }
}

impl Node {
    /// The node is open: it reads the logs of its groups.
    pub(super) fn groups_begin(&mut self, ctx: &mut TurnContext<'_>) {
        self.groups.expire_at = ctx.now.mono.after_ms(self.config.groups.retention_check_ms);
        self.groups_follow(ctx);
    }

    /// Topics have gone, and perhaps some that groups have read.
    pub(super) fn groups_forget_topics(&mut self, ctx: &mut TurnContext<'_>) {
        for index in self.groups.all.indexes() {
            self.lend(ctx, index, |groups, turn| groups.forget_topics(turn));
        }
    }

    /// Topics have come or gone, and perhaps `__consumer_offsets`.
    pub(super) fn groups_follow(&mut self, ctx: &mut TurnContext<'_>) {
        for index in self.gone::<Groups>() {
            self.lend(ctx, index, |groups, turn| groups.close(turn));
            self.forget_coordinator::<Groups>(index);
        }
        if self.stage == Stage::Serving {
            self.lead_own::<Groups>(ctx);
        }
    }

    /// Does what is due.
    pub(super) fn groups_tick(&mut self, ctx: &mut TurnContext<'_>) {
        let now = ctx.now.mono;
        if self.groups.deadline().is_none_or(|due| due > now) {
            return;
        }
        if let Some(due) = self.groups.all.deadline()
            && now.ms_since(due.max(self.groups.patient_until)) > LATE_MS
        {
            self.groups.patient_until = now.after_ms(CATCH_UP_MS);
        }
        if self.groups.patient_until <= now {
            for index in self.groups.all.due(now) {
                if !self.load_on::<Groups>(ctx, index) {
                    self.lend(ctx, index, |groups, turn| groups.tick(turn));
                }
            }
        }
        if self.groups.expire_at <= now {
            self.groups.expire_at = now.after_ms(self.config.groups.retention_check_ms);
            let wall = self.storage.wall(ctx.now);
            for index in self.groups.all.indexes() {
                self.lend(ctx, index, |groups, turn| groups.expire(turn, wall));
            }
        }
    }

    /// End of a turn: nobody waits for those who have gone, and logs are kept short.
    pub(super) fn groups_flush(&mut self, ctx: &mut TurnContext<'_>) {
        for conn in std::mem::take(&mut self.groups.closed) {
            for index in self.groups.all.indexes() {
                self.lend(ctx, index, |groups, turn| groups.forget(turn, conn));
            }
        }
        self.by_name_flush(ctx.now.mono);
    }

    /// All groups, sorted by id, what an answer that shows them waits for, and whether the logs of
    /// all were read.
    pub fn groups_listed(&self, ctx: &mut TurnContext<'_>) -> (Vec<Listed>, Needs, bool) {
        let read = self.groups.all.loaded();
        read.clone().for_each(|(log, _)| self.note_read(ctx, log));
        let mut listed: Vec<Listed> = read.clone().flat_map(|(_, groups)| groups.list()).collect();
        listed.sort_by(|a, b| a.id.cmp(&b.id));
        let needs = read.map(|(log, _)| self.partition(log).all_committed()).collect();
        (listed, needs, self.groups.is_loaded())
    }

    /// The node ends: nobody waits for other members any more.
    pub(super) fn groups_end(&mut self, ctx: &mut TurnContext<'_>) {
        for index in self.groups.all.indexes() {
            self.lend(ctx, index, |groups, turn| groups.close(turn));
        }
    }

    /// Lends the coordinator of a group to `act`. An answer that shows what the coordinator knows
    /// needs what comes back.
    ///
    /// # Errors
    /// If nobody can answer for the group now.
    pub fn coordinate<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        group: &str,
        act: impl FnOnce(&mut Groups, &mut Turn<'_>) -> R,
    ) -> Result<(R, Need), Refusal> {
        let index = self.read_group(ctx, group)?;
        self.lend(ctx, index, act).ok_or(Refusal::TooLarge)
    }

    /// The coordinator that serves a request. The response waits until it is confirmed.
    fn read_group(&mut self, ctx: &mut TurnContext<'_>, group: &str) -> Result<i32, Refusal> {
        let log = self.offsets_log(group)?;
        self.note_read(ctx, log);
        Ok(self.partition(log).index)
    }

    /// The same for a request that may have to wait for other members of its group.
    ///
    /// # Errors
    /// If nobody can answer for the group now.
    pub fn gather(
        &mut self,
        ctx: &mut TurnContext<'_>,
        call: Call,
        group: &str,
        act: impl FnOnce(&mut Groups, &mut Turn<'_>),
    ) -> Result<Served, Refusal> {
        let index = self.read_group(ctx, group)?;
        let ((), need, mut answers) = self.act(ctx, index, act).ok_or(Refusal::TooLarge)?;
        let own = answers.extract_if(.., |answer| answer.call.id == call.id).next();
        self.tell(need, answers);
        Ok(own.map_or(Served::Waits(Wait::Members), |answer| served(answer, need)))
    }

    /// Lends a coordinator whose log was read, and sends its answers.
    pub(super) fn lend<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        index: i32,
        act: impl FnOnce(&mut Groups, &mut Turn<'_>) -> R,
    ) -> Option<(R, Need)> {
        let (done, need, answers) = self.act(ctx, index, act)?;
        self.tell(need, answers);
        Some((done, need))
    }

    /// Answers requests that have waited for members. Some have gone with their connections.
    fn tell(&mut self, need: Need, answers: Vec<Answer>) {
        for answer in answers {
            let call = answer.call;
            if self.waits.take(call.id).is_some() {
                let mut served = served(answer, need);
                if let Served::Answer { needs, .. } = &mut served {
                    needs.add(self.still_leads(need.log()));
                }
                self.settle(call, served);
            }
        }
    }

    /// Lends a coordinator whose log was read, and appends what it has drafted. `None` also if
    /// that was too large and is undone.
    fn act<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        index: i32,
        act: impl FnOnce(&mut Groups, &mut Turn<'_>) -> R,
    ) -> Option<(R, Need, Vec<Answer>)> {
        let record_bytes_max = self.record_bytes_max();
        let budget = self.groups.all.budget(self.config.caps.group_bytes);
        let coordinator = self.groups.all.open_mut(index)?;
        let mut turn = Turn {
            now: ctx.now,
            settings: &self.config.groups,
            chance: &mut self.rng,
            topics: &self.metadata,
            rights: Rights::of(&self.config, &self.metadata, ctx.asker()),
            record_bytes_max,
            budget,
            records: Vec::new(),
            producer: None,
            answers: Vec::new(),
        };
        let done = act(&mut coordinator.state, &mut turn);
        let Turn { records, mut answers, producer, budget, .. } = turn;
        self.caps.report(ctx, Cap::Groups, budget.has_refused());
        match self.append_drafted::<Groups>(ctx, index, &records, producer) {
            Ok(all) => Some((done, mutant!(G02, all, Need::Nothing), answers)),
            Err(mut undone) => {
                answers.iter_mut().for_each(Answer::withdraw);
                undone.dismiss_all(&mut answers);
                self.tell(Need::Nothing, answers);
                None
            }
        }
    }

    /// The partition of `__consumer_offsets` that a group lives in, or will once the client's
    /// FindCoordinator has created the topic.
    pub fn offsets_partition(&self, group: &str) -> (Str, i32) {
        let topic = self.metadata.topic(OFFSETS_TOPIC);
        let count = topic.map_or(self.config.groups.partitions as usize, |t| t.partitions.len());
        (Str::of(OFFSETS_TOPIC), partition_of(group, count))
    }

    /// The log of the offsets of a group for which this node answers.
    ///
    /// # Errors
    /// If it does not do so now.
    pub fn offsets_log(&mut self, group: &str) -> Result<LogId, Refusal> {
        let index = self.coordinator_of::<Groups>(group)?;
        Ok(Groups::all(self).get_mut(index).expect("it was read").log)
    }

    /// A transaction has ended in a partition of `__consumer_offsets`: what it wanted to commit
    /// counts, or is forgotten.
    pub(super) fn offsets_ended(
        &mut self,
        ctx: &mut TurnContext<'_>,
        index: i32,
        producer_id: i64,
        commits: bool,
    ) {
        self.lend(ctx, index, |groups, turn| groups.transaction_ended(turn, producer_id, commits));
    }

    /// Makes `__consumer_offsets` if it is missing. An answer that speaks of it needs what comes
    /// back.
    ///
    /// # Errors
    /// If it cannot be made now.
    pub fn offsets_topic(&mut self, ctx: &mut TurnContext<'_>) -> Result<Need, TopicError> {
        self.own_topic(ctx, OFFSETS_TOPIC)
    }
}

/// What becomes of a request that a coordinator has answered.
fn served(answer: Answer, need: Need) -> Served {
    let Answer { call, reply, leaves } = answer;
    let needs = match leaves {
        Leaves::Now => Needs::none(),
        Leaves::Committed => need.into(),
    };
    match reply {
        Reply::Join { member, done } => {
            Served::after(needs, join_response(call.version, member, done))
        }
        Reply::Sync(done) => Served::after(needs, sync_response(done)),
    }
}
