//! Every append to a log that this node leads: clients' batches, coordinators' records, markers.
//!
//! A batch that is expensive to validate goes to a worker. Later batches of its partition queue
//! behind it ([`super::validation_queue`]), and their requests have a `Wait::Produce`. A queued
//! batch is appended even if its request has timed out or its connection has closed: the client
//! does not know the outcome then, as with a stalled disk.

use super::Replicas;
use crate::base::{Need, Needs, Record};
use crate::config::topic::TimestampType;
use crate::context::{Local, TurnContext};
use crate::metadata::FeatureLevel;
use crate::partition::produce::{Allowance, Refusal, Stale, Taken};
use crate::partition::producers::Sequenced;
use crate::partition::queue::Asker;
use crate::partition_answers::{PartDone, PartOp};
use crate::peers::Peers;
use crate::txn::Producer;
use crate::txn::messages::{End, Marker};
use crate::validation::Unfit;
use crate::waits::Waits;
use sordini_log::{LogId, Now, Offset, Room};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_wire::batch::{Batch, BatchBuilder, BatchError, HEADER_SIZE, NO_SEQUENCE};
use sordini_wire::codec::Codec;

impl Replicas {
    /// Changes one partition.
    pub(crate) fn run(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        op: PartOp,
    ) -> PartDone {
        match op {
            PartOp::Append { log, batch, .. } if self.lacks_space_for(ctx.now, log, &batch) => {
                PartDone::Full
            }
            PartOp::Append { log, batch, asker } => {
                let partition = self.partitions.get_mut(&log).expect("checked by the caller");
                if partition.queue.is_empty() {
                    return self.append(local, peers, ctx, log, batch, asker);
                }
                self.store.marks().mark(Mark::BatchQueued);
                self.validation.enqueue(partition, ctx, &local.limits, asker, batch);
                PartDone::Later
            }
            PartOp::DeleteRecords { log, to } => {
                self.partitions.note_read(ctx, log);
                self.delete_records(log, to)
            }
        }
    }

    fn delete_records(&mut self, log: LogId, to: Option<Offset>) -> PartDone {
        let partition = self.partitions.get_mut(&log).expect("checked by the caller");
        let high_watermark = partition.high_watermark();
        let to = to.unwrap_or(high_watermark);
        if to > high_watermark {
            return PartDone::OutOfRange;
        }
        if to <= partition.log_start() {
            // An earlier request may have moved the log start, which is not durable yet.
            return PartDone::Trimmed {
                low_watermark: partition.log_start(),
                need: partition.started(),
            };
        }
        let need = Need::Started { log, epoch: partition.epoch(), start: to };
        self.raise_log_start(log, to);
        PartDone::Trimmed { low_watermark: to, need }
    }

    /// Whether a batch would have to wait for a worker.
    pub(crate) fn needs_worker(&self, local: &Local, now: Now, log: LogId, batch: Batch) -> bool {
        let (partition, limit_ns) =
            (self.partition(log), self.validation.busy_ns_max(&local.limits));
        !partition.queue.is_empty() || partition.long_check(now, batch, limit_ns).is_some()
    }

    /// The longest batch that a producer can append, whatever its topic allows.
    pub(crate) fn batch_bytes_max(&self) -> usize {
        match self.metadata.feature_level() >= FeatureLevel::LARGE_BATCHES {
            true => usize::MAX,
            false => self.store.storage.batch_bytes_max(),
        }
    }

    /// Whether a batch of a permitted size needs a journal file of its own, and that does not fit.
    fn lacks_space_for(&self, now: Now, log: LogId, batch: &Batch) -> bool {
        let storage = &self.store.storage;
        storage.oversized_bytes(batch.size()).is_some_and(|bytes| {
            let permitted = self.partition(log).config.message_bytes_max as usize;
            batch.size() <= permitted.min(self.batch_bytes_max())
                && !storage.has_room_for(now, bytes)
        })
    }

    /// Appends a batch that has none queued before it, or gives it to a worker.
    fn append(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        batch: Batch,
        asker: Asker,
    ) -> PartDone {
        self.note_append(log);
        let validation_ns =
            self.validation.inline_ns_max(&local.limits, &self.store.storage, asker.id);
        let mut left = Allowance { batch_bytes: self.batch_bytes_max(), validation_ns };
        let partition = self.partitions.get_mut(&log).expect("the caller has seen it");
        let log_start = partition.log_start();
        let done =
            partition.append(ctx.now, batch, &local.limits, &mut left, &mut self.store.storage);
        self.validation.spend(validation_ns - left.validation_ns);
        partition.invariants();
        match done {
            Ok(Taken::Appended(done)) => PartDone::Appended { done, log_start },
            Err(why) => self.refused(peers, log, why),
            Ok(Taken::Long(check)) => {
                self.store.marks().mark(Mark::BatchAway);
                self.validation.send_to_worker(partition, ctx, asker, check);
                PartDone::Later
            }
        }
    }

    /// A worker has validated a batch.
    pub(crate) fn checked(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        waits: &mut Waits,
        ctx: &mut TurnContext<'_>,
        job @ (log, _): (LogId, u32),
        result: Result<Batch, Unfit>,
    ) {
        self.health.on_batch_validated();
        let Replicas { validation, partitions, store, .. } = self;
        if validation.on_validated(partitions, store.marks(), waits, job, result) {
            self.drain_queue(local, peers, waits, ctx, log);
        }
    }

    /// Appends the batches that waited for journal capacity, as far as there is any.
    pub(crate) fn resume_appends(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        waits: &mut Waits,
        ctx: &mut TurnContext<'_>,
    ) {
        while let Some(log) = self.validation.next_held(&self.store.storage) {
            self.drain_queue(local, peers, waits, ctx, log);
        }
    }

    /// Appends the queued batches of a partition, up to one that has to wait.
    fn drain_queue(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        waits: &mut Waits,
        ctx: &mut TurnContext<'_>,
        log: LogId,
    ) {
        loop {
            let partition = self.partitions.get_mut(&log).expect("the caller has seen it");
            let (room, overtakes) = (self.store.storage.room(), partition.queue.first_overtakes());
            let Some((asker, batch, checked)) = self.validation.dequeue(partition, room) else {
                return;
            };
            let sequenced = crate::partition::sequenced(&batch);
            let has_been_away = partition.has_been_away(&batch);
            let done = match () {
                () if !self.partitions.leads(log) => PartDone::NotLeader,
                () if room == Room::ReadOnly || self.lacks_space_for(ctx.now, log, &batch) => {
                    self.store.marks().mark(Mark::WriteRefused);
                    PartDone::Full
                }
                () if overtakes => PartDone::NotLeader,
                () if checked => self.append_checked(local, peers, ctx, log, batch),
                () => self.append(local, peers, ctx, log, batch, asker),
            };
            if matches!(done, PartDone::Later) {
                return;
            }
            if let Some(batch) = sequenced {
                self.keep_order(log, asker, (batch, has_been_away), &done);
            }
            self.partitions.complete_batch(waits, asker, done);
        }
    }

    /// If a batch that has left the queue will be retried, so must those behind it.
    fn keep_order(
        &mut self,
        log: LogId,
        asker: Asker,
        (batch, has_been_away): (Sequenced, bool),
        done: &PartDone,
    ) {
        let partition = self.partitions.get_mut(&log).expect("the caller has seen it");
        let is_retried = match done {
            PartDone::Full | PartDone::NotLeader => true,
            // Java's producer retries its parts. A known producer's sequences keep those in order.
            PartDone::Refused { why: Refusal::Batch(BatchError::TooLarge { .. }), .. } => {
                let is_new = partition.producers.seen(batch.producer_id).is_none();
                batch.first != batch.last && (is_new || has_been_away)
            }
            _ => false,
        };
        if is_retried {
            partition.queue.fail_successor(batch);
            self.pipelines.fail(asker.id.conn, partition.index, batch);
        }
    }

    fn append_checked(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        ctx: &TurnContext<'_>,
        log: LogId,
        batch: Batch,
    ) -> PartDone {
        self.note_append(log);
        let allowance = Allowance { batch_bytes: self.batch_bytes_max(), validation_ns: 0 };
        let partition = self.partitions.get_mut(&log).expect("the caller has seen it");
        let (log_start, storage) = (partition.log_start(), &mut self.store.storage);
        let done = partition.append_checked(ctx.now, batch, &local.limits, allowance, storage);
        partition.invariants();
        match done {
            Ok(done) => PartDone::Appended { done, log_start },
            Err(why) => self.refused(peers, log, why),
        }
    }

    fn refused(&mut self, peers: &mut Peers, log: LogId, why: Refusal) -> PartDone {
        // A replaced leader sees a gap where the producer has written to its successor.
        let is_gap = matches!(why, Refusal::OutOfOrder { .. });
        let need = if is_gap {
            self.read_index.confirm_leadership(&mut self.partitions, peers, log)
        } else {
            None
        };
        PartDone::Refused { why, log_start: self.partition(log).log_start(), need }
    }

    /// A log has new records, which go to its followers at the end of the turn.
    pub(super) fn note_append(&mut self, log: LogId) {
        if !self.partitions.is_clustered() {
            return;
        }
        self.partitions.note_transactional(log);
        if self.appended.last() != Some(&log) {
            self.appended.push(log);
            self.active.wake_briefly(log);
        }
    }

    /// Takes the logs that were appended to since the last call.
    pub(crate) fn take_appended(&mut self) -> Vec<LogId> {
        std::mem::take(&mut self.appended)
    }

    /// The longest record that a coordinator can append, in bytes.
    pub(crate) fn record_bytes_max(&self) -> usize {
        self.store.storage.batch_bytes_max().saturating_sub(2 * HEADER_SIZE)
    }

    /// Appends a coordinator's records in as few batches as possible, in the transaction of
    /// `producer` if there is one.
    pub(crate) fn append_records(
        &mut self,
        local: &Local,
        now: Now,
        log: LogId,
        records: &[Record],
        producer: Option<Producer>,
    ) {
        self.note_append(log);
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        if partition.leads().is_none() {
            return; // the response fails, since its leadership has ended
        }
        let bytes_max = self.store.storage.batch_bytes_max();
        let producers_max = local.limits.producers_per_partition_max;
        let storage = &mut self.store.storage;
        let new = || match producer {
            None => BatchBuilder::new(Codec::None),
            Some(Producer { id, epoch }) => {
                BatchBuilder::new(Codec::None).producer(id, epoch, NO_SEQUENCE).transactional()
            }
        };
        let mut builder = new();
        for record in records {
            if builder.records_count() > 0 && builder.size() + record.bytes() > bytes_max {
                let full = std::mem::replace(&mut builder, new());
                partition.append_trusted(now, full.build_batch(), None, producers_max, storage);
            }
            builder.push(now.wall.0, Some(&record.key), record.value.as_deref(), &[]);
        }
        if builder.records_count() > 0 {
            partition.append_trusted(now, builder.build_batch(), None, producers_max, storage);
        }
    }

    /// Appends a batch that a broker has built to a user's topic, as for `acks=all`.
    pub(crate) fn append_own(
        &mut self,
        local: &Local,
        now: Now,
        log: LogId,
        batch: Batch,
    ) -> Needs {
        self.note_append(log);
        let partition = self.partitions.get_mut(&log).expect("checked by the caller");
        let is_stamped = partition.config.timestamp_type == TimestampType::LogAppendTime;
        let (time, max) =
            (is_stamped.then_some(now.wall.0), local.limits.producers_per_partition_max);
        partition.append_trusted(now, batch, time, max, &mut self.store.storage);
        let copied = Need::Copied { log, epoch: partition.epoch(), end: partition.end() };
        // Also under flush=relaxed: the source is archived on the strength of this response.
        let committed = [partition.all_committed()].into_iter();
        committed.chain(partition.may_want_copies().then_some(copied)).collect()
    }

    /// Appends the marker of a coordinator's message, unless a later transaction has begun since.
    ///
    /// # Errors
    /// If the message is stale.
    pub(crate) fn append_end(&mut self, now: Now, log: LogId, end: &End) -> Result<(), Stale> {
        self.note_append(log);
        let joined = &mut self.partitions.leadership_mut(log).expect("it leads").joined;
        match joined.ended(end.marker.producer.id, end.decided) {
            true => self.append_marker(now, log, &end.marker, end.coordinator_epoch),
            false => Err(Stale::Producer),
        }
    }

    /// Appends a transaction marker to a log that this node leads.
    ///
    /// # Errors
    /// If the epoch of its producer or coordinator is stale.
    pub(crate) fn append_marker(
        &mut self,
        now: Now,
        log: LogId,
        marker: &Marker,
        coordinator_epoch: i32,
    ) -> Result<(), Stale> {
        // Every offset of a copy belongs to its source.
        if mutant!(W02, self.is_copy(log), false) {
            let is_open = self.partition(log).transactions.is_open(marker.producer.id);
            return if is_open { Err(Stale::Coordinator) } else { Ok(()) };
        }
        self.note_append(log);
        let partition = self.partitions.get_mut(&log).expect("checked by the caller");
        partition.end_transaction(now, marker, coordinator_epoch, &mut self.store.storage).map(drop)
    }

    /// Drops the state of a log's producers that have not written for so long.
    pub(crate) fn expire_producers(&mut self, log: LogId, now: Now, expiry_ms: i64) {
        let now = self.store.storage.wall(now);
        let producers =
            &mut self.partitions.tracked().get_mut_unmarked(&log).expect("it exists").producers;
        if producers.expire(now, expiry_ms) {
            self.partitions.tracked().mark(log);
        }
    }

    /// Moves the log start offset up.
    pub(crate) fn trim(&mut self, log: LogId, start: Offset) {
        self.partitions
            .get_mut(&log)
            .expect("the caller has it")
            .trim(start, &mut self.store.storage);
    }
}
