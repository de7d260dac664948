//! The group coordinators of this node.
//!
//! A group belongs to the partition of `__consumer_offsets` that its id hashes to. The leader of
//! that partition is its coordinator ([`super::runtime`]).

mod by_name;

use super::Coordinators;
use super::expiry::Expiry;
use super::kinds::{Kind, LoadRead};
use super::runtime::{Absent, Loading, Runtime, StateMachine};
use crate::acl::Rights;
use crate::base::{Call, ConnId, Need, Needs};
use crate::context::{Cap, CapWarning, Context, Local, Stage, TurnContext};
use crate::digest;
use crate::group::describe::Listed;
use crate::group::{Answer, Groups, Leaves, Refusal, Reply, Turn};
use crate::metadata::Metadata;
use crate::metadata::internal::{OFFSETS, OFFSETS_TOPIC, partition_of};
use crate::partition::marker_of;
use crate::peers::Peers;
use crate::replicas::Replicas;
use crate::response::group::{join_response, sync_response};
use crate::waits::{Served, Wait, Waits};
use sordini_log::{LogId, Mono};
use sordini_mutant::mutant;
use sordini_wire::batch::{Batch, Marker};
use sordini_wire::primitive::Str;

/// Most bytes that a batch of our own opens to.
const REPLAY_BYTES_MAX: usize = 64 << 20;

/// Timers that run this late, ms, mean that the process was paused. The heartbeats that arrived
/// meanwhile are read before any member expires.
const LATE_MS: u64 = 500;
/// How long it has for that, ms.
const CATCH_UP_MS: u64 = 1000;

pub(super) const KIND: Kind = Kind {
    topic: &OFFSETS,
    start: |all, _, replicas, cx| all.start_groups(replicas, cx),
    follow_leaderships: |all, _, replicas, cx| all.follow_group_leaderships(replicas, cx),
    on_read: |all, _, replicas, cx, read| all.on_groups_read(replicas, cx, read),
    tick: |all, _, replicas, cx| all.groups_tick(replicas, cx),
    flush: |all, _, replicas, cx| all.groups_flush(replicas, cx),
    drain: |all, _, replicas, cx| all.close_groups(replicas, cx),
    age: |all, _, replicas, cx, (_, wall)| {
        for index in all.groups.runtime.indexes() {
            all.with_groups(replicas, cx, index, |groups, turn| groups.expire(turn, wall));
        }
    },
    on_topics_deleted: Coordinators::delete_offsets_of_deleted_topics,
    connection_closed: |all, conn| all.groups.closed(conn),
    deadline: |all| all.groups.deadline(),
    memory: |all| all.groups.runtime.memory(),
};

/// The coordinators of groups on this node.
#[derive(Clone, Debug, Default)]
pub struct GroupCoordinators {
    /// By the partition of `__consumer_offsets` that each leads.
    pub(super) runtime: Runtime<Groups>,
    /// Connections that have ended since the last turn, if ids of members end with them.
    closed: Vec<ConnId>,
    /// No timer runs before then.
    grace_until: Mono,
    expiry: Expiry,
    cap_warning: CapWarning,
    /// Responses that wait until the metadata here are known to be current.
    by_name: by_name::ByName,
}

impl StateMachine for Groups {
    const TOPIC: &'static str = OFFSETS_TOPIC;
    const LOSS: &'static str = "consumer groups may get stale committed offsets";

    fn replay(&mut self, batch: &Batch) {
        let Ok(records) = batch.records(REPLAY_BYTES_MAX) else { return };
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
            Absent::Topic | Absent::Elsewhere => Refusal::NotCoordinator,
            Absent::Loading => Refusal::Loading,
        }
    }
}

impl GroupCoordinators {
    /// When `groups_tick` is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        let expire = (!self.runtime.is_empty()).then_some(self.expiry.deadline());
        let first = self.runtime.deadline().map(|at| at.max(self.grace_until));
        expire.into_iter().chain(first).chain(self.by_name.deadline()).min()
    }

    /// A connection has ended.
    pub fn closed(&mut self, conn: ConnId) {
        if self.runtime.states().any(|groups| groups.knows(conn)) {
            self.closed.push(conn);
        }
    }

    /// Requests that wait for other members of their group.
    pub fn waiting(&self) -> usize {
        self.runtime.states().map(Groups::waiting).sum()
    }

    /// Whether the logs of all groups were read.
    pub fn is_loaded(&self) -> bool {
        self.runtime.is_loaded()
    }

    /// The first of these coordinators, from the partition `index` of `__consumer_offsets` on,
    /// whose log was read.
    pub fn from(&self, index: i32) -> Option<(i32, &Groups)> {
        self.runtime.from(index)
    }

    /// A number that two nodes share only if the logs of their groups say the same.
    pub fn digest(&self) -> u64 {
        let known = |groups: &Groups| digest::of(&groups.saved().collect::<Vec<_>>());
        digest::of(&self.runtime.states().map(known).collect::<Vec<_>>())
    }
}

impl Coordinators {
    /// The node serves: loads the group coordinators.
    fn start_groups(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        self.groups.expiry.begin_at(cx.now().after_ms(cx.local.config.groups.retention_check_ms));
        self.follow_group_leaderships(replicas, cx);
    }

    /// Topics were deleted: so are the offsets that groups committed for them. After a snapshot of
    /// the metadata, their `names` are not known.
    fn delete_offsets_of_deleted_topics(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        names: Option<&[Str]>,
    ) {
        for index in self.groups.runtime.indexes() {
            self.with_groups(replicas, cx, index, |groups, turn| match names {
                Some(names) => groups.forget_named_topics(turn, names),
                None => groups.forget_topics(turn),
            });
        }
    }

    /// Starts and stops group coordinators.
    fn follow_group_leaderships(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        for index in self.groups.runtime.deposed(replicas) {
            self.with_groups(replicas, cx, index, |groups, turn| groups.close(turn));
            self.groups.runtime.remove(index);
        }
        if cx.local.stage == Stage::Serving {
            for (index, led) in self.groups.runtime.unclaimed(replicas) {
                let loading = self.groups.runtime.start(
                    &mut self.barriers,
                    replicas,
                    cx.local,
                    cx.turn,
                    index,
                    led,
                );
                self.open_groups_if_loaded(replicas, cx, index, loading);
            }
        }
    }

    /// Runs the timers of the groups, and continues loads.
    fn groups_tick(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        let now = cx.now();
        if self.groups.deadline().is_none_or(|due| due > now) {
            return;
        }
        if let Some(due) = self.groups.runtime.deadline()
            && now.ms_since(due.max(self.groups.grace_until)) > LATE_MS
        {
            self.groups.grace_until = now.after_ms(CATCH_UP_MS);
        }
        if self.groups.grace_until <= now {
            for index in self.groups.runtime.due(now) {
                let loading = self.groups.runtime.continue_load(
                    &mut self.barriers,
                    replicas,
                    cx.local,
                    cx.turn,
                    index,
                );
                self.open_groups_if_loaded(replicas, cx, index, loading);
                if loading == Loading::Idle {
                    let done = self.with_groups(replicas, cx, index, Groups::tick);
                    for key in done.into_iter().flat_map(|(reminders, _)| reminders) {
                        self.remind_leader(replicas, cx, key);
                    }
                }
            }
        }
        let GroupCoordinators { expiry, runtime, .. } = &mut self.groups;
        let (count, every_ms) =
            (cx.local.limits.scan_items_max, cx.local.config.groups.retention_check_ms);
        for (index, ids) in expiry.next(runtime, count, now, every_ms) {
            let wall = replicas.store.wall(cx.turn.now);
            self.with_groups(replicas, cx, index, |groups, turn| {
                groups.expire_ids(turn, wall, ids)
            });
        }
    }

    /// End of a turn: removes the members of closed connections, and advances quorum reads.
    fn groups_flush(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        for conn in std::mem::take(&mut self.groups.closed) {
            for index in self.groups.runtime.indexes() {
                self.with_groups(replicas, cx, index, |groups, turn| groups.forget(turn, conn));
            }
        }
        self.by_name_flush(replicas, cx.local, cx.peers, cx.waits, cx.now());
    }

    /// All groups sorted by id, what a response that shows them needs, and whether all are loaded.
    pub(crate) fn list_groups(
        &self,
        replicas: &Replicas,
        ctx: &mut TurnContext<'_>,
    ) -> (Vec<Listed>, Needs, bool) {
        let read = self.groups.runtime.loaded();
        read.clone().for_each(|(log, _)| replicas.partitions.note_read(ctx, log));
        let mut listed: Vec<Listed> = read.clone().flat_map(|(_, groups)| groups.list()).collect();
        listed.sort_by(|a, b| a.id.cmp(&b.id));
        let needs = read.map(|(log, _)| replicas.partition(log).all_committed()).collect();
        (listed, needs, self.groups.is_loaded())
    }

    /// The node stops: fails the requests that wait for other members.
    fn close_groups(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        for index in self.groups.runtime.indexes() {
            self.with_groups(replicas, cx, index, |groups, turn| groups.close(turn));
        }
    }

    /// Lends the coordinator of a group to `act`. A response that shows its state needs the result.
    ///
    /// # Errors
    /// If this node cannot serve the group now.
    pub(crate) fn coordinate<R>(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        group: &str,
        act: impl FnOnce(&mut Groups, &mut Turn<'_>) -> R,
    ) -> Result<(R, Need), Refusal> {
        let index = self.read_group(replicas, cx.turn, group)?;
        self.with_groups(replicas, cx, index, act).ok_or(Refusal::TooLarge)
    }

    /// The coordinator that serves a request. The response waits until it is confirmed.
    fn read_group(
        &mut self,
        replicas: &Replicas,
        ctx: &mut TurnContext<'_>,
        group: &str,
    ) -> Result<i32, Refusal> {
        let log = self.offsets_log(replicas, group)?;
        replicas.partitions.note_read(ctx, log);
        Ok(replicas.partition(log).index)
    }

    /// Like [`Self::coordinate`], for a request that may wait for other members of its group.
    ///
    /// # Errors
    /// If this node cannot serve the group now.
    pub(crate) fn gather(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        call: Call,
        group: &str,
        act: impl FnOnce(&mut Groups, &mut Turn<'_>),
    ) -> Result<Served, Refusal> {
        let index = self.read_group(replicas, cx.turn, group)?;
        let ((), need, mut answers) =
            self.run_groups(replicas, cx, index, act).ok_or(Refusal::TooLarge)?;
        let own = answers.extract_if(.., |answer| answer.call.id == call.id).next();
        respond_to_members(replicas, cx.peers, cx.waits, need, answers);
        Ok(own.map_or(Served::Waits(Wait::Members), |answer| served(answer, need)))
    }

    /// Lends a loaded coordinator, and sends the responses that it completes.
    fn with_groups<R>(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        index: i32,
        act: impl FnOnce(&mut Groups, &mut Turn<'_>) -> R,
    ) -> Option<(R, Need)> {
        let (done, need, answers) = self.run_groups(replicas, cx, index, act)?;
        respond_to_members(replicas, cx.peers, cx.waits, need, answers);
        Some((done, need))
    }

    /// Lends a loaded coordinator, and appends its records. `None` also if they were too large, and
    /// the change is undone.
    fn run_groups<R>(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        index: i32,
        act: impl FnOnce(&mut Groups, &mut Turn<'_>) -> R,
    ) -> Option<(R, Need, Vec<Answer>)> {
        let record_bytes_max = replicas.record_bytes_max();
        let budget = self.groups.runtime.budget(cx.local.config.caps.group_bytes);
        let coordinator = self.groups.runtime.open_mut(index)?;
        let mut turn = Turn {
            now: cx.turn.now,
            settings: &cx.local.config.groups,
            chance: cx.rng,
            topics: &replicas.metadata,
            rights: Rights::of(&cx.local.config, &replicas.metadata, cx.turn.asker()),
            record_bytes_max,
            budget,
            records: Vec::new(),
            producer: None,
            answers: Vec::new(),
        };
        let done = act(&mut coordinator.state, &mut turn);
        let Turn { records, mut answers, producer, budget, .. } = turn;
        self.groups.cap_warning.report(cx.turn, Cap::Groups, budget.has_refused());
        match self
            .groups
            .runtime
            .append_drafted(replicas, cx.local, cx.turn, index, &records, producer)
        {
            Ok(all) => Some((done, mutant!(G02, all, Need::Nothing), answers)),
            Err(mut undone) => {
                answers.iter_mut().for_each(Answer::withdraw);
                undone.dismiss_all(&mut answers);
                respond_to_members(replicas, cx.peers, cx.waits, Need::Nothing, answers);
                None
            }
        }
    }

    /// The partition of `__consumer_offsets` that a group lives in, or will once the client's
    /// FindCoordinator has created the topic.
    pub(crate) fn offsets_partition(
        &self,
        replicas: &Replicas,
        local: &Local,
        group: &str,
    ) -> (Str, i32) {
        let topic = replicas.metadata.topic(OFFSETS_TOPIC);
        let count = topic.map_or(local.config.groups.partitions as usize, |t| t.partitions.len());
        (Str::of(OFFSETS_TOPIC), partition_of(group, count))
    }

    /// False if this node is the coordinator of a group, and does not have it.
    pub(crate) fn may_know_group(&self, replicas: &Replicas, group: &str) -> bool {
        let index = self.groups.runtime.coordinator_of(replicas, group).ok();
        let groups = index.and_then(|index| self.groups.runtime.from(index));
        groups.is_none_or(|(_, groups)| groups.contains(group))
    }

    /// The log with the offsets of a group.
    ///
    /// # Errors
    /// If this node cannot serve the group now.
    pub(crate) fn offsets_log(
        &mut self,
        replicas: &Replicas,
        group: &str,
    ) -> Result<LogId, Refusal> {
        let index = self.groups.runtime.coordinator_of(replicas, group)?;
        Ok(self.groups.runtime.get_mut(index).expect("it was read").log)
    }

    /// A marker was written to `__consumer_offsets`: the transaction's offsets take effect, or are
    /// dropped.
    pub(super) fn on_offsets_marker(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        index: i32,
        producer_id: i64,
        commits: bool,
    ) {
        self.with_groups(replicas, cx, index, |groups, turn| {
            groups.transaction_ended(turn, producer_id, commits)
        });
    }

    /// The disk has read a piece of a coordinator's log.
    fn on_groups_read(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        LoadRead { index, log, result }: LoadRead,
    ) {
        let loading = self.groups.runtime.on_read(
            &mut self.barriers,
            replicas,
            cx.local,
            cx.turn,
            (index, log),
            result,
        );
        self.open_groups_if_loaded(replicas, cx, index, loading);
    }

    fn open_groups_if_loaded(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        index: i32,
        loading: Loading,
    ) {
        if loading == Loading::Finished {
            self.with_groups(replicas, cx, index, |groups, turn| groups.open(turn));
        }
    }
}

/// Responds to requests that have waited for members, unless their connections have closed.
fn respond_to_members(
    replicas: &mut Replicas,
    peers: &mut Peers,
    waits: &mut Waits,
    need: Need,
    answers: Vec<Answer>,
) {
    for answer in answers {
        let call = answer.call;
        if waits.take(call.id).is_some() {
            let mut served = served(answer, need);
            if let Served::Answer { needs, .. } = &mut served {
                needs.add(replicas.read_index.confirm_leadership(
                    &mut replicas.partitions,
                    peers,
                    need.log(),
                ));
            }
            replicas.partitions.complete_request(waits, call, served);
        }
    }
}

/// The result of a request that a coordinator has completed.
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
