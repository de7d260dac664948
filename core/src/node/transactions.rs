//! Which transactional ids this node answers for, and how their ends reach the partitions.

use super::caps::Cap;
use super::coordinators::{Absent, Coordinators, Fold};
use super::groups::OFFSETS_TOPIC;
use super::{Node, Stage, Ticket, TurnContext};
use crate::base::{Need, Needs, Stop};
use crate::metadata::MetadataRecord;
use crate::metadata::topics::TopicError;
use crate::partition::produce::Stale;
use crate::seam::Fact;
use crate::txn::end::TELL_AGAIN_MS;
use crate::txn::messages::{End, Marker};
use crate::txn::saved::Saved;
use crate::txn::{OWN_EPOCHS, Producer, Refusal, Status, Transactions, Turn};
use rand_core::Rng;
use sordini_log::{LogId, Mono, Offset};
use sordini_wire::batch::Batch;
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Kafka's name for the topic that holds transactions.
pub const TRANSACTION_TOPIC: &str = "__transaction_state";

/// Most bytes that a batch of our own opens to.
const FOLD_BYTES_MAX: usize = 64 << 20;
/// Producer ids of one block: what a crash may waste.
const BLOCK: i64 = 1000;
/// How long a request waits for producer ids of another node, ms.
const IDS_WAIT_MS: u64 = 5000;
/// Pause before another node is asked for them again, ms.
const IDS_ASK_AGAIN_MS: u64 = 100;

/// The coordinators of transactions on this node.
#[derive(Clone, Debug, Default)]
pub struct TransactionCoordinators {
    /// By the partition of `__transaction_state` that each leads.
    pub(super) all: Coordinators<Transactions>,
    /// Those that have transactions to end.
    ending: BTreeSet<i32>,
    /// When partitions are told again that have not answered.
    tell_again_at: Mono,
    /// Whether partitions were asked for transactions of which no coordinator knows.
    is_swept: bool,
    /// When ids are looked for next that nobody uses.
    expire_at: Mono,
}

impl TransactionCoordinators {
    /// When [`Node::transactions_tick`] is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        let expire = (!self.all.is_empty()).then_some(self.expire_at);
        let tell_again = (!self.ending.is_empty()).then_some(self.tell_again_at);
        expire.into_iter().chain(tell_again).chain(self.all.deadline()).min()
    }

    /// The first loaded coordinator from this partition of `__transaction_state` on.
    pub fn from(&self, index: i32) -> Option<(i32, &Transactions)> {
        self.all.from(index)
    }

    /// Whether all logs were read.
    pub fn is_loaded(&self) -> bool {
        self.all.is_loaded()
    }
}

impl Fold for Transactions {
    const TOPIC: &'static str = TRANSACTION_TOPIC;
    const LOSS: &'static str = "transactions that are under way may be unknown there";

    fn all(node: &mut Node) -> &mut Coordinators<Transactions> {
        &mut node.transactions.all
    }

    fn ticket(index: i32, log: LogId) -> Ticket {
        Ticket::Transactions(index, log)
    }

    fn replay(&mut self, batch: &Batch) {
        let Ok(records) = batch.records(FOLD_BYTES_MAX) else { return };
        for record in records.flatten() {
            Transactions::replay(self, record.key, record.value);
        }
    }

    fn lost(&mut self) {
        Transactions::lost(self);
    }

    fn opened(node: &mut Node, ctx: &mut TurnContext<'_>, index: i32) {
        let log = node.transactions.all.get_mut(index).expect("its log was read").log;
        let end = node.partitions.get(&log).map_or(Offset(0), |partition| partition.end());
        node.lend_transactions(ctx, index, |transactions, turn| transactions.open(turn, end));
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
            Absent::Topic => Refusal::NotAvailable,
            Absent::Elsewhere => Refusal::NotCoordinator,
            Absent::Loading => Refusal::Loading,
        }
    }
}

impl Node {
    /// The node is open: it reads the logs of its transactions.
    pub(super) fn transactions_begin(&mut self, ctx: &mut TurnContext<'_>) {
        self.transactions.expire_at = ctx.now.mono.after_ms(self.config.transactional_id_check_ms);
        if self.is_clustered() {
            self.post.start_numbers(self.rng.next_u64());
        }
        self.transactions_follow(ctx);
    }

    /// Topics have come or gone, and perhaps `__transaction_state`.
    pub(super) fn transactions_follow(&mut self, ctx: &mut TurnContext<'_>) {
        for index in self.gone::<Transactions>() {
            self.transactions.is_swept = false;
            self.transactions.ending.remove(&index);
            self.forget_coordinator::<Transactions>(index);
        }
        if self.stage == Stage::Serving {
            self.lead_own::<Transactions>(ctx);
        }
    }

    /// Does what is due.
    pub(super) fn transactions_tick(&mut self, ctx: &mut TurnContext<'_>) {
        let now = ctx.now.mono;
        for index in self.transactions.all.due(now) {
            if !self.load_on::<Transactions>(ctx, index) {
                self.lend_transactions(ctx, index, |transactions, turn| transactions.tick(turn));
            }
        }
        if self.transactions.expire_at <= now {
            self.transactions.expire_at = now.after_ms(self.config.transactional_id_check_ms);
            let wall = self.storage.wall(ctx.now);
            for index in self.transactions.all.indexes() {
                self.lend_transactions(ctx, index, |all, turn| all.expire(turn, wall));
            }
        }
    }

    /// End of a turn: partitions hear how transactions ended that were decided for good.
    pub(super) fn transactions_flush(&mut self, ctx: &mut TurnContext<'_>) {
        if !self.transactions.is_swept && self.stage == Stage::Serving {
            self.sweep_transactions(ctx);
        }
        for index in self.transactions.ending.clone() {
            let Some(coordinator) = self.transactions.all.get_mut(index) else { continue };
            let Some(partition) = self.partitions.get(&coordinator.log) else { continue };
            let (committed, epoch) = (partition.high_watermark(), partition.epoch().wire());
            let ends = self.lend_transactions(ctx, index, |transactions, turn| {
                transactions.carry_on(turn, committed, epoch)
            });
            self.tell_ends(ends.unwrap_or_default());
        }
        if self.transactions.tell_again_at <= ctx.now.mono {
            self.transactions.tell_again_at = ctx.now.mono.after_ms(TELL_AGAIN_MS);
        }
    }

    /// A partition has written down how a transaction ended.
    pub(super) fn marked(&mut self, ctx: &mut TurnContext<'_>, end: &End) {
        if let Ok(index) = self.coordinator_of::<Transactions>(&end.id) {
            self.lend_transactions(ctx, index, |transactions, turn| transactions.marked(turn, end));
        }
    }

    /// Once all coordinators have read their logs: ends what is open in partitions and of which none
    /// of them knows. The record that said it was lost, or the marker.
    fn sweep_transactions(&mut self, ctx: &mut TurnContext<'_>) {
        // In a cluster no node knows all transactions: see `orphans`.
        if !self.transactions.is_loaded() || self.is_clustered() {
            return;
        }
        self.transactions.is_swept = true;
        let known: BTreeMap<i64, &Saved> = self
            .transactions
            .all
            .states()
            .flat_map(|transactions| transactions.all())
            .map(|(_, saved)| (saved.producer.id, saved))
            .collect();
        let mut orphans = Vec::new();
        for (log, partition) in &self.partitions {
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
            let partition = self.partition(log);
            ctx.facts.push(Fact::Warning(format!(
                "{}-{}: no coordinator knows of the transaction of producer {}, which was open \
                 there: it was {}",
                partition.name,
                partition.index,
                marker.producer.id,
                if marker.commits { "committed" } else { "aborted" }
            )));
            let _ = self.end_transaction(ctx, log, &marker, coordinator_epoch);
        }
    }

    /// Lends the coordinator of a transactional id to `act`. An answer that shows what it knows of
    /// the id needs what comes back.
    ///
    /// # Errors
    /// If nobody can answer for the id now, and what `act` says.
    pub fn transact<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        id: &str,
        act: impl FnOnce(&mut Transactions, &mut Turn<'_>) -> Result<R, Refusal>,
    ) -> Result<(R, Needs), Refusal> {
        let index = self.coordinator_of::<Transactions>(id)?;
        let coordinator = self.transactions.all.get_mut(index).expect("it was found");
        let (log, shown) = (coordinator.log, coordinator.state.through(id));
        // A producer must not be fenced by an epoch bump that is never committed.
        self.note_read_through(ctx, log, shown);
        let done = self.lend_transactions(ctx, index, act).ok_or(Refusal::TooLarge)??;
        let end = self.transaction_through(id);
        let saved = self.partition(log).committed_to(end);
        Ok((done, [saved, self.producer_ids_last()].into_iter().collect()))
    }

    /// What must come true before it makes sense to ask again for something that is busy: the log of
    /// the transactional id has moved.
    pub fn transaction_moves(&mut self, id: &str) -> Option<Need> {
        let index = self.coordinator_of::<Transactions>(id).ok()?;
        let log = self.transactions.all.get_mut(index)?.log;
        let partition = self.partitions.get(&log)?;
        let end = partition.high_watermark().max(partition.end()).0 + 1;
        Some(partition.committed_to(Offset(end)))
    }

    /// Lends a coordinator whose log was read, and appends what it has drafted. `None` also if
    /// that was too large and is undone.
    pub(super) fn lend_transactions<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        index: i32,
        act: impl FnOnce(&mut Transactions, &mut Turn<'_>) -> R,
    ) -> Option<R> {
        let record_bytes_max = self.record_bytes_max();
        let budget = self.transactions.all.budget(self.config.caps.transaction_bytes);
        let coordinator = self.transactions.all.open_mut(index)?;
        let mut turn = Turn {
            now: ctx.now,
            settings: &self.config.transactions,
            producer_ids: &mut self.producer_ids,
            first_epoch: self.limits.first_producer_epoch as i16,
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
        self.caps.report(ctx, Cap::Transactions, budget.has_refused());
        let need = self.append_drafted::<Transactions>(ctx, index, &records, None).ok()?;
        if let Need::Committed { end, .. } = need {
            let coordinator = self.transactions.all.get_mut(index).expect("it has drafted");
            coordinator.state.appended(end);
        }
        Some(done)
    }

    /// All transactional ids, sorted, and what an answer that shows them needs.
    pub fn transactions_listed(&self, ctx: &mut TurnContext<'_>) -> (Vec<(&Str, &Saved)>, Needs) {
        let read = self.transactions.all.loaded();
        read.clone().for_each(|(log, _)| self.note_read(ctx, log));
        let mut listed: Vec<(&Str, &Saved)> = read.clone().flat_map(|(_, all)| all.all()).collect();
        listed.sort_by_key(|(id, _)| *id);
        (listed, read.map(|(log, _)| self.partition(log).all_committed()).collect())
    }

    /// Up to where the log of a transactional id says what its coordinator knows of it.
    pub(super) fn transaction_through(&mut self, id: &str) -> Offset {
        let index = self.coordinator_of::<Transactions>(id).ok();
        let coordinator = index.and_then(|index| self.transactions.all.get_mut(index));
        coordinator.map_or(Offset(0), |coordinator| coordinator.state.through(id))
    }

    /// Ends the transaction of a producer in one partition, past its coordinator. An answer that
    /// tells of it needs what comes back.
    ///
    /// # Errors
    /// If it comes too late.
    pub fn end_transaction(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        marker: &Marker,
        coordinator_epoch: i32,
    ) -> Result<Need, Stale> {
        self.note_read(ctx, log);
        self.note_append(log);
        let partition = self.partitions.get_mut(&log).expect("checked by the caller");
        partition.end_transaction(ctx.now, marker, coordinator_epoch, &mut self.storage)?;
        let (need, index) = (partition.all_committed(), partition.index);
        if *partition.name == *OFFSETS_TOPIC {
            self.offsets_ended(ctx, index, marker.producer.id, marker.commits);
        }
        Ok(need)
    }

    /// Makes `__transaction_state` if it is missing. An answer that speaks of it needs what comes
    /// back.
    ///
    /// # Errors
    /// If it cannot be made now.
    pub fn transaction_topic(&mut self, ctx: &mut TurnContext<'_>) -> Result<Need, TopicError> {
        self.own_topic(ctx, TRANSACTION_TOPIC)
    }

    /// Sets a new block of producer ids aside if the last one is used up: whoever asks a coordinator
    /// for an identity needs one at most. False if the cluster's controller did not give any for a
    /// while.
    ///
    /// # Errors
    /// If it must be asked first.
    pub fn keep_producer_ids(&mut self, ctx: &mut TurnContext<'_>) -> Result<bool, Stop> {
        if !self.producer_ids.is_empty() {
            return Ok(true);
        }
        // Even the controller waits for the commit: a coordinator's log could keep an id whose
        // block is truncated from the metadata log.
        if self.is_clustered() {
            let need = self.want_producer_ids(ctx);
            // The controller may have gone, or be another one, before it has answered.
            let wait_ms = ctx.stalled_ms + IDS_ASK_AGAIN_MS;
            return match ctx.stalled_ms < IDS_WAIT_MS {
                true => Err(Stop::Until { need, wait_ms }),
                false => Ok(false),
            };
        }
        self.producer_ids = self.set_producer_ids_aside(ctx);
        self.producer_ids_end = self.partition(LogId::METADATA).end();
        Ok(true)
    }

    /// Ids that nobody else will give out, once that is committed.
    pub(super) fn set_producer_ids_aside(&mut self, ctx: &mut TurnContext<'_>) -> Range<i64> {
        let (first, _) = self.admin(ctx, |admin| {
            let first = admin.metadata().producer_id_next();
            admin.draft.put(MetadataRecord::ProducerIdBlock { next: first + BLOCK });
            first
        });
        first..first + BLOCK
    }

    /// An id of a block that is not set aside durably yet must not be heard of.
    pub fn producer_ids_last(&self) -> Need {
        match self.is_clustered() {
            true => Need::Nothing,
            false => self.partition(LogId::METADATA).committed_to(self.producer_ids_end),
        }
    }
}
