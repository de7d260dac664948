//! The transaction coordinators of this node, and the markers that they send.

use super::Coordinators;
use super::expiry::Expiry;
use super::kinds::{Kind, LoadRead};
use super::messages::waits_for_topics;
use super::runtime::{Absent, Loading, Runtime, StateMachine};
use crate::base::{Need, Needs};
use crate::context::{Cap, CapWarning, Context, Local, Stage, TurnContext};
use crate::controller::Controller;
use crate::metadata::Metadata;
use crate::metadata::internal::{OFFSETS_TOPIC, TRANSACTION_TOPIC, TRANSACTIONS};
use crate::partition::produce::Stale;
use crate::replicas::Replicas;
use crate::seam::Fact;
use crate::txn::end::TELL_AGAIN_MS;
use crate::txn::messages::{End, Marker};
use crate::txn::saved::Saved;
use crate::txn::{OWN_EPOCHS, Producer, Refusal, Status, Transactions, Turn};
use rand_core::Rng;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;
use sordini_wire::primitive::Str;

/// Most bytes that a batch of our own opens to.
const REPLAY_BYTES_MAX: usize = 64 << 20;

pub(super) const KIND: Kind = Kind {
    topic: &TRANSACTIONS,
    start: Coordinators::start_transactions,
    follow_leaderships: |all, controller, replicas, cx| {
        all.follow_transaction_leaderships(controller, replicas, cx.local, cx.turn)
    },
    on_read: |all, controller, replicas, cx, read| {
        all.on_transactions_read(controller, replicas, cx.local, cx.turn, read)
    },
    tick: |all, controller, replicas, cx| {
        all.transactions_tick(controller, replicas, cx.local, cx.turn)
    },
    flush: Coordinators::transactions_flush,
    // No request waits in this coordinator, and none of its state belongs to a connection.
    drain: |_, _, _, _| {},
    connection_closed: |_, _| {},
    age: |all, controller, replicas, cx, (until, wall)| {
        for index in all.transactions.runtime.indexes() {
            all.with_transactions(
                controller,
                replicas,
                cx.local,
                cx.turn,
                index,
                |transactions, turn| {
                    transactions.time_out(turn, until);
                    transactions.expire(turn, wall);
                },
            );
        }
    },
    // A deleted partition is noticed when its marker is sent.
    on_topics_deleted: |_, _, _, _| {},
    deadline: |all| all.transactions.deadline(),
    memory: |all| all.transactions.runtime.memory(),
};

/// The coordinators of transactions on this node.
#[derive(Clone, Debug, Default)]
pub struct TransactionCoordinators {
    /// By the partition of `__transaction_state` that each leads.
    pub(super) runtime: Runtime<Transactions>,
    /// Those that have transactions to end.
    ending: BTreeSet<i32>,
    /// When unacknowledged markers are sent again.
    tell_again_at: Mono,
    /// Whether partitions were asked for transactions of which no coordinator knows.
    is_swept: bool,
    expiry: Expiry,
    cap_warning: CapWarning,
}

impl TransactionCoordinators {
    /// When `transactions_tick` is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        let expire = (!self.runtime.is_empty()).then_some(self.expiry.deadline());
        let tell_again = (!self.ending.is_empty()).then_some(self.tell_again_at);
        expire.into_iter().chain(tell_again).chain(self.runtime.deadline()).min()
    }

    /// The first loaded coordinator from this partition of `__transaction_state` on.
    pub fn from(&self, index: i32) -> Option<(i32, &Transactions)> {
        self.runtime.from(index)
    }

    /// Whether all logs were read.
    pub fn is_loaded(&self) -> bool {
        self.runtime.is_loaded()
    }
}

impl StateMachine for Transactions {
    const TOPIC: &'static str = TRANSACTION_TOPIC;
    const LOSS: &'static str = "ongoing transactions may be forgotten";

    fn replay(&mut self, batch: &Batch) {
        self.advance_to(Offset(batch.base_offset() as u64));
        let Ok(records) = batch.records(REPLAY_BYTES_MAX) else { return };
        for record in records.flatten() {
            Transactions::replay(self, record.key, record.value);
        }
    }

    fn lost(&mut self) {
        Transactions::lost(self);
    }

    /// Transactions name their partitions, and a name may belong to a newer topic by now.
    fn agrees_with(&self, _: &Metadata) -> bool {
        self.all().all(|(_, saved)| saved.is_at_rest()) || !waits_for_topics()
    }

    fn deadline(&self) -> Option<Mono> {
        Transactions::deadline(self)
    }

    fn bytes(&self) -> u64 {
        self.all().map(|(id, saved)| saved.record(id).bytes() as u64).sum()
    }

    fn memory(&self) -> u64 {
        Transactions::memory(self)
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

impl Coordinators {
    /// The node serves: loads the transaction coordinators.
    fn start_transactions(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) {
        let first_check = cx.now().after_ms(cx.local.config.transactional_id_check_ms);
        self.transactions.expiry.begin_at(first_check);
        if cx.local.is_clustered() {
            self.barriers.start_numbers(cx.rng.next_u64());
        }
        self.follow_transaction_leaderships(controller, replicas, cx.local, cx.turn);
    }

    /// Starts and stops transaction coordinators.
    fn follow_transaction_leaderships(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
    ) {
        for index in self.transactions.runtime.deposed(replicas) {
            self.transactions.is_swept = false;
            self.transactions.ending.remove(&index);
            self.transactions.runtime.remove(index);
        }
        if local.stage == Stage::Serving {
            for (index, led) in self.transactions.runtime.unclaimed(replicas) {
                let loading = self.transactions.runtime.start(
                    &mut self.barriers,
                    replicas,
                    local,
                    ctx,
                    index,
                    led,
                );
                self.open_transactions_if_loaded(controller, replicas, local, ctx, index, loading);
            }
        }
    }

    /// Runs the timers of the transactions, and continues loads.
    fn transactions_tick(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
    ) {
        let now = ctx.now.mono;
        for index in self.transactions.runtime.due(now) {
            let loading = self.transactions.runtime.continue_load(
                &mut self.barriers,
                replicas,
                local,
                ctx,
                index,
            );
            self.open_transactions_if_loaded(controller, replicas, local, ctx, index, loading);
            if loading == Loading::Idle {
                self.with_transactions(
                    controller,
                    replicas,
                    local,
                    ctx,
                    index,
                    |transactions, turn| transactions.tick(turn),
                );
            }
        }
        let TransactionCoordinators { expiry, runtime, .. } = &mut self.transactions;
        let (count, every_ms) =
            (local.limits.scan_items_max, local.config.transactional_id_check_ms);
        for (index, ids) in expiry.next(runtime, count, now, every_ms) {
            let wall = replicas.store.wall(ctx.now);
            self.with_transactions(controller, replicas, local, ctx, index, |all, turn| {
                all.expire_ids(turn, wall, ids)
            });
        }
    }

    /// End of a turn: sends the markers of transactions whose decision is committed.
    fn transactions_flush(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) {
        if !self.transactions.is_swept && cx.local.stage == Stage::Serving {
            self.end_orphans(replicas, cx);
        }
        for index in self.transactions.ending.clone() {
            let Some(coordinator) = self.transactions.runtime.get_mut(index) else { continue };
            let Some(partition) = replicas.partitions.get(&coordinator.log) else { continue };
            let (committed, epoch) = (partition.high_watermark(), partition.epoch().wire());
            let ends = self.with_transactions(
                controller,
                replicas,
                cx.local,
                cx.turn,
                index,
                |transactions, turn| transactions.carry_on(turn, committed, epoch),
            );
            self.send_markers(ends.unwrap_or_default());
        }
        if self.transactions.tell_again_at <= cx.now() {
            self.transactions.tell_again_at = cx.now().after_ms(TELL_AGAIN_MS);
        }
    }

    /// A partition has committed a marker.
    pub(super) fn on_marker_written(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        end: &End,
    ) {
        if let Ok(index) = self.transactions.runtime.coordinator_of(replicas, &end.id) {
            self.with_transactions(
                controller,
                replicas,
                local,
                ctx,
                index,
                |transactions, turn| transactions.marked(turn, end),
            );
        }
    }

    /// On a single node, once all coordinators are loaded: ends the open transactions that none of
    /// them knows. The coordinator's record or the marker was lost.
    fn end_orphans(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        // In a cluster no node knows all transactions: see `orphans`.
        if !self.transactions.is_loaded() || cx.local.is_clustered() {
            return;
        }
        // Such a state may be that of an earlier transaction, whose markers end no later one.
        if self.transactions.runtime.states().any(Transactions::has_doubtful) {
            return;
        }
        self.transactions.is_swept = true;
        let known: BTreeMap<i64, &Saved> = self
            .transactions
            .runtime
            .states()
            .flat_map(|transactions| transactions.all())
            .map(|(_, saved)| (saved.producer.id, saved))
            .collect();
        let mut orphans = Vec::new();
        for (log, partition) in replicas.partitions.iter() {
            if mutant!(W02, replicas.is_copy(*log), false) {
                continue;
            }
            let place = (Str::from(&*partition.name), partition.index);
            for id in partition.transactions.open() {
                let saved = known.get(&id);
                if saved.is_some_and(|s| !s.is_at_rest() && s.partitions.contains(&place)) {
                    continue;
                }
                let seen = partition.producers.seen(id);
                let epoch = seen.map_or(0, |seen| seen.epoch).saturating_add(1);
                // It may be known how it ended, if the producer has begun no other one since.
                let commits = saved.is_some_and(|saved| {
                    saved.status == Status::CompleteCommit && saved.producer.epoch == epoch
                });
                let producer = Producer { id, epoch };
                let marker = Marker { producer, commits, version: OWN_EPOCHS };
                orphans.push((*log, marker, seen.map_or(0, |seen| seen.coordinator_epoch.max(0))));
            }
        }
        for (log, marker, coordinator_epoch) in orphans {
            let partition = replicas.partition(log);
            cx.turn.facts.push(Fact::Warning(format!(
                "{}-{}: no coordinator knows the open transaction of producer {}: it was {}",
                partition.name,
                partition.index,
                marker.producer.id,
                if marker.commits { "committed" } else { "aborted" }
            )));
            let _ = self.end_transaction(replicas, cx, log, &marker, coordinator_epoch);
        }
    }

    /// Lends the coordinator of a transactional id to `act`. A response that shows its state needs
    /// the result.
    ///
    /// # Errors
    /// If this node cannot serve the id now, or `act` fails.
    pub(crate) fn transact<R>(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        id: &str,
        act: impl FnOnce(&mut Transactions, &mut Turn<'_>) -> Result<R, Refusal>,
    ) -> Result<(R, Needs), Refusal> {
        let index = self.transactions.runtime.coordinator_of(replicas, id)?;
        let coordinator = self.transactions.runtime.get_mut(index).expect("it was found");
        let (log, shown) = (coordinator.log, coordinator.state.through(id));
        // A producer must not be fenced by an epoch bump that is never committed.
        replicas.partitions.note_read_through(ctx, log, shown);
        let done = self
            .with_transactions(controller, replicas, local, ctx, index, act)
            .ok_or(Refusal::TooLarge)??;
        let end = self.transaction_through(replicas, id);
        let saved = replicas.partition(log).committed_to(end);
        Ok((done, [saved, controller.producer_ids_need(replicas, local)].into_iter().collect()))
    }

    /// What a request for a busy transactional id waits for: the next commit in its log.
    pub(crate) fn transaction_progress(&mut self, replicas: &Replicas, id: &str) -> Option<Need> {
        let index = self.transactions.runtime.coordinator_of(replicas, id).ok()?;
        let log = self.transactions.runtime.get_mut(index)?.log;
        let partition = replicas.partitions.get(&log)?;
        let end = partition.high_watermark().max(partition.end()).0 + 1;
        Some(partition.committed_to(Offset(end)))
    }

    /// Lends a loaded coordinator, and appends its records. `None` also if they were too large, and
    /// the change is undone.
    fn with_transactions<R>(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        index: i32,
        act: impl FnOnce(&mut Transactions, &mut Turn<'_>) -> R,
    ) -> Option<R> {
        let record_bytes_max = replicas.record_bytes_max();
        let budget = self.transactions.runtime.budget(local.config.caps.transaction_bytes);
        let coordinator = self.transactions.runtime.open_mut(index)?;
        let mut turn = Turn {
            now: ctx.now,
            settings: &local.config.transactions,
            producer_ids: controller.unused_producer_ids(),
            first_epoch: local.limits.first_producer_epoch as i16,
            record_bytes_max,
            budget,
            records: Vec::new(),
        };
        let done = act(&mut coordinator.state, &mut turn);
        let Turn { records, budget, .. } = turn;
        match coordinator.state.has_ending() {
            true => self.transactions.ending.insert(index),
            false => self.transactions.ending.remove(&index),
        };
        self.transactions.cap_warning.report(ctx, Cap::Transactions, budget.has_refused());
        let need = self
            .transactions
            .runtime
            .append_drafted(replicas, local, ctx, index, &records, None)
            .ok()?;
        if let Need::Committed { end, .. } = need {
            let coordinator = self.transactions.runtime.get_mut(index).expect("it has drafted");
            coordinator.state.appended(end);
        }
        Some(done)
    }

    /// All transactional ids, sorted, and what a response that shows them needs.
    pub(crate) fn list_transactions(
        &self,
        replicas: &Replicas,
        ctx: &mut TurnContext<'_>,
    ) -> (Vec<(&Str, &Saved)>, Needs) {
        let read = self.transactions.runtime.loaded();
        read.clone().for_each(|(log, _)| replicas.partitions.note_read(ctx, log));
        let mut listed: Vec<(&Str, &Saved)> = read.clone().flat_map(|(_, all)| all.all()).collect();
        listed.sort_by_key(|(id, _)| *id);
        (listed, read.map(|(log, _)| replicas.partition(log).all_committed()).collect())
    }

    /// The offset below which the log has all state of a transactional id.
    pub(super) fn transaction_through(&mut self, replicas: &Replicas, id: &str) -> Offset {
        let index = self.transactions.runtime.coordinator_of(replicas, id).ok();
        let coordinator = index.and_then(|index| self.transactions.runtime.get_mut(index));
        coordinator.map_or(Offset(0), |coordinator| coordinator.state.through(id))
    }

    /// Writes a marker without the producer's coordinator. The response needs the result.
    ///
    /// # Errors
    /// If the epoch of its producer or coordinator is stale.
    pub(crate) fn end_transaction(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        log: LogId,
        marker: &Marker,
        coordinator_epoch: i32,
    ) -> Result<Need, Stale> {
        replicas.partitions.note_read(cx.turn, log);
        replicas.append_marker(cx.turn.now, log, marker, coordinator_epoch)?;
        let partition = replicas.partition(log);
        let (need, index) = (partition.all_committed(), partition.index);
        if *partition.name == *OFFSETS_TOPIC {
            self.on_offsets_marker(replicas, cx, index, marker.producer.id, marker.commits);
        }
        Ok(need)
    }

    /// The disk has read a piece of a coordinator's log.
    fn on_transactions_read(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        LoadRead { index, log, result }: LoadRead,
    ) {
        let loading = self.transactions.runtime.on_read(
            &mut self.barriers,
            replicas,
            local,
            ctx,
            (index, log),
            result,
        );
        self.open_transactions_if_loaded(controller, replicas, local, ctx, index, loading);
    }

    fn open_transactions_if_loaded(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        index: i32,
        loading: Loading,
    ) {
        if loading == Loading::Finished {
            let log = self.transactions.runtime.get_mut(index).expect("it is loaded").log;
            let partition = replicas.partitions.get(&log);
            let end = partition.map_or(Offset(0), |partition| partition.end());
            let compacted = partition.map_or(Offset(0), |p| {
                replicas.metadata.compaction_of(p.topic, p.index).point.through.max(p.start())
            });
            self.with_transactions(
                controller,
                replicas,
                local,
                ctx,
                index,
                |transactions, turn| {
                    transactions.note_loaded(turn.now.mono, compacted);
                    transactions.open(turn, end)
                },
            );
        }
    }
}
