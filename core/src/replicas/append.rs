//! Every append to a log that this node leads: clients' batches, coordinators' records, markers.
//!
//! A batch that is expensive to validate goes to a worker. Later batches of its partition queue
//! behind it ([`crate::partition::queue`]), and their requests have a [`Wait::Produce`]. A queued
//! batch is appended even if its request has timed out or its connection has closed: the client
//! does not know the outcome then, as with a stalled disk.

use super::Replicas;
use crate::base::Record;
use crate::base::scan::Scan;
use crate::env::{Cap, Env, Scope, TurnContext};
use crate::partition::produce::{Refusal, Stale, Taken};
use crate::partition::queue::Asker;
use crate::partition_answers::{PartDone, PartOp};
use crate::seam::Job;
use crate::txn::Producer;
use crate::txn::messages::{End, Marker};
use crate::validation::Unfit;
use crate::waits::Wait;
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, LogId, Mono, Now, Offset, Room};
use sordini_marks::Mark;
use sordini_wire::batch::{Batch, BatchBuilder, HEADER_SIZE, NO_SEQUENCE};
use sordini_wire::codec::Codec;
use std::collections::VecDeque;

/// Pause between two counts of all producers, ms. Replication and expiry change the number too.
const COUNT_MS: u64 = 1000;

/// The number of producer states in all partitions.
#[derive(Clone, Debug, Default)]
pub(super) struct ProducerCount {
    /// Those of the last count, and those admitted since.
    total: u64,
    /// The same for the count that is running.
    partial: u64,
    pub scan: Scan<LogId>,
    due: Mono,
}

/// What waits for workers, or for batches that do.
#[derive(Clone, Debug, Default)]
pub struct ValidationQueue {
    /// How many batches are in the queues of partitions.
    batches: usize,
    /// Their bytes, and those of batches that workers have though their log is gone.
    bytes: u64,
    /// Bytes of each batch that a worker has, by log and leader epoch.
    away: BTreeMap<(LogId, u32), u64>,
    /// Logs whose next batch could be appended if there were room, in the order in which they came.
    held: VecDeque<LogId>,
}

impl ValidationQueue {
    /// Whether a worker has a batch, also one whose leadership has ended.
    pub fn is_away(&self) -> bool {
        !self.away.is_empty()
    }

    /// How many batches wait.
    pub fn batches(&self) -> usize {
        self.batches
    }
}

impl Replicas {
    /// Counts the bytes that are sent to a consumer.
    pub(crate) fn count_bytes_out(&mut self, log: LogId, bytes: u64) {
        if let Some(partition) = self.partitions.get_mut_unmarked(&log) {
            partition.traffic.bytes_out += bytes;
        }
    }

    /// Changes one partition.
    pub(crate) fn run(&mut self, env: &mut Env, ctx: &mut TurnContext<'_>, op: PartOp) -> PartDone {
        match op {
            PartOp::Append { log, batch, asker } => {
                let partition = self.partitions.get_mut(&log).expect("checked by the caller");
                match partition.queue.is_empty() {
                    true => self.append(env, ctx, log, batch, asker),
                    false => self.enqueue(ctx, log, batch, asker),
                }
            }
            PartOp::DeleteRecords { log, to } => {
                self.note_read(ctx, log);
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
        if to <= partition.start() {
            // An earlier request may have moved the log start, which is not durable yet.
            return PartDone::Trimmed {
                low_watermark: partition.start(),
                need: partition.started(),
            };
        }
        partition.trim(to, &mut self.storage);
        PartDone::Trimmed { low_watermark: to, need: partition.started() }
    }

    /// Whether the workers' queue is full.
    pub(crate) fn workers_are_busy(&self, env: &Env) -> bool {
        self.validation.bytes >= env.limits.check_bytes_max
    }

    /// Whether a batch would have to wait for a worker.
    pub(crate) fn needs_worker(&self, env: &Env, now: Now, log: LogId, batch: Batch) -> bool {
        let partition = self.partition(log);
        !partition.queue.is_empty() || partition.is_long(now, batch, &env.limits)
    }

    /// Appends a batch that has none queued before it, or gives it to a worker.
    fn append(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        batch: Batch,
        asker: Asker,
    ) -> PartDone {
        self.note_append(env, log);
        let partition = self.partitions.get_mut(&log).expect("the caller has seen it");
        let log_start = partition.start();
        let done = partition.append(ctx.now, batch, &env.limits, &mut self.storage);
        partition.invariants();
        match done {
            Ok(Taken::Appended(done)) => PartDone::Appended { done, log_start },
            Err(why) => self.refused(env, log, why),
            Ok(Taken::Long(mut check)) => {
                self.storage.marks.mark(Mark::BatchAway);
                check.batch = own(ctx, check.batch);
                partition.queue.send_off(asker);
                let bytes = check.batch.size() as u64;
                self.validation.batches += 1;
                self.validation.bytes += bytes;
                let epoch = partition.epoch().0;
                self.validation.away.insert((log, epoch), bytes);
                ctx.jobs.push(Job::Check { log, epoch, check });
                PartDone::Later
            }
        }
    }

    /// Queues a batch behind the earlier ones of its partition.
    fn enqueue(
        &mut self,
        ctx: &TurnContext<'_>,
        log: LogId,
        batch: Batch,
        asker: Asker,
    ) -> PartDone {
        let batch = own(ctx, batch);
        self.storage.marks.mark(Mark::BatchQueued);
        self.validation.batches += 1;
        self.validation.bytes += batch.size() as u64;
        let partition = self.partitions.get_mut(&log).expect("the caller has seen it");
        partition.queue.push(asker, batch);
        PartDone::Later
    }

    /// A worker has validated a batch.
    pub(crate) fn checked(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        job: (LogId, u32),
        result: Result<Batch, Unfit>,
    ) {
        self.health.checked += 1;
        self.validation.bytes -=
            self.validation.away.remove(&job).expect("a leader has one job at a time");
        let (log, epoch) = job;
        if !self.is_live(Scope::Leadership(log, Epoch(epoch))) {
            self.storage.marks.mark(Mark::WorkOutlived);
            return;
        }
        let partition = self.partitions.get_mut(&log).expect("it leads");
        match result {
            Ok(batch) => {
                self.validation.bytes += batch.size() as u64;
                let checked = partition.queue.came_back(batch);
                self.storage.marks.mark_if(Mark::WorkOutdated, !checked);
            }
            Err(why) => {
                let (asker, log_start) = (partition.queue.give_up(), partition.start());
                self.validation.batches -= 1;
                self.storage.marks.mark(Mark::BatchRefused);
                self.complete_batch(
                    env,
                    asker,
                    PartDone::Refused { why: why.into(), log_start, need: None },
                );
            }
        }
        self.drain_queue(env, ctx, log);
    }

    /// Appends the batches that waited for journal capacity, as far as there is any.
    pub(crate) fn resume_appends(&mut self, env: &mut Env, ctx: &mut TurnContext<'_>) {
        while !self.validation.held.is_empty() && self.storage.room() != Room::Full {
            let log = self.validation.held.pop_front().expect("there is one");
            self.drain_queue(env, ctx, log);
        }
    }

    /// Appends the queued batches of a partition, up to one that has to wait.
    fn drain_queue(&mut self, env: &mut Env, ctx: &mut TurnContext<'_>, log: LogId) {
        loop {
            let partition = self.partitions.get_mut(&log).expect("the caller has seen it");
            let room = self.storage.room();
            if room == Room::Full && partition.queue.is_ready() {
                self.validation.held.push_back(log);
                return;
            }
            let Some((asker, batch, checked)) = partition.queue.take_first() else { return };
            self.validation.batches -= 1;
            self.validation.bytes -= batch.size() as u64;
            let done = match () {
                () if !self.leads(log) => PartDone::NotLeader,
                () if room == Room::ReadOnly => {
                    self.storage.marks.mark(Mark::WriteRefused);
                    PartDone::Full
                }
                () if checked => self.append_checked(env, ctx, log, batch),
                () => self.append(env, ctx, log, batch, asker),
            };
            if matches!(done, PartDone::Later) {
                return;
            }
            self.complete_batch(env, asker, done);
        }
    }

    fn append_checked(
        &mut self,
        env: &mut Env,
        ctx: &TurnContext<'_>,
        log: LogId,
        batch: Batch,
    ) -> PartDone {
        self.note_append(env, log);
        let partition = self.partitions.get_mut(&log).expect("the caller has seen it");
        let log_start = partition.start();
        let done = partition.append_checked(ctx.now, batch, &env.limits, &mut self.storage);
        partition.invariants();
        match done {
            Ok(done) => PartDone::Appended { done, log_start },
            Err(why) => self.refused(env, log, why),
        }
    }

    fn refused(&mut self, env: &mut Env, log: LogId, why: Refusal) -> PartDone {
        // A replaced leader sees a gap where the producer has written to its successor.
        let is_gap = matches!(why, Refusal::OutOfOrder { .. });
        let need = if is_gap { self.confirm_leadership(env, log) } else { None };
        PartDone::Refused { why, log_start: self.partition(log).start(), need }
    }

    /// Fails all batches that wait for a partition, including one that a worker has.
    pub(super) fn fail_queue(&mut self, env: &mut Env, log: LogId, why: &PartDone) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        let queued: Vec<_> = partition.queue.drain().collect();
        self.validation.held.retain(|held| *held != log);
        for queued in queued {
            self.validation.batches -= 1;
            self.validation.bytes -= queued.batch.map_or(0, |batch| batch.size() as u64);
            self.complete_batch(env, queued.asker, why.clone());
        }
    }

    /// Gives the result of a batch to its request, if that still waits.
    fn complete_batch(&self, env: &mut Env, asker: Asker, done: PartDone) {
        let Some(Wait::Produce(produce)) = env.waits.get_mut(asker.id) else { return };
        if produce.fill(asker.slot, done)
            && let Some(Wait::Produce(produce)) = env.waits.take(asker.id)
        {
            self.complete_request(env, produce.call(), produce.finish());
        }
    }

    /// Whether a partition that this node leads may take a batch of a producer.
    pub(crate) fn admits_producer(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        id: i64,
    ) -> bool {
        if id < 0 || self.partition(log).producers.seen(id).is_some() {
            return true;
        }
        let count = &mut self.producer_count;
        if count.due <= ctx.now.mono && !count.scan.is_running() {
            (count.due, count.partial) = (ctx.now.mono.after_ms(COUNT_MS), 0);
            count.scan.restart(ctx.now.mono);
            self.count_producers(env, ctx.now.mono);
        }
        let count = &mut self.producer_count;
        let fits = count.total < env.config.caps.producer_states;
        count.total += u64::from(fits);
        count.partial += u64::from(fits);
        env.caps.report(ctx, Cap::Producers, !fits);
        fits
    }

    /// Continues a count of all producer states.
    pub(crate) fn count_producers(&mut self, env: &Env, now: Mono) {
        let ProducerCount { scan, partial, total, .. } = &mut self.producer_count;
        let Some(logs) = scan.next(&*self.partitions, env.limits.scan_items_max, now) else {
            return;
        };
        *partial += logs.iter().map(|log| self.partitions[log].producers.len() as u64).sum::<u64>();
        if !scan.is_running() {
            *total = *partial;
        }
    }

    /// A log has new records, which go to its followers at the end of the turn.
    pub(super) fn note_append(&mut self, env: &Env, log: LogId) {
        if env.is_clustered() {
            self.transactional.insert(log);
        }
        if env.is_clustered() && self.appended.last() != Some(&log) {
            self.appended.push(log);
            self.active.mark_appended(log);
        }
    }

    /// Takes the logs that were appended to since the last call.
    pub(crate) fn take_appended(&mut self) -> Vec<LogId> {
        std::mem::take(&mut self.appended)
    }

    /// The longest record that a coordinator can append, in bytes.
    pub(crate) fn record_bytes_max(&self) -> usize {
        self.storage.batch_bytes_max().saturating_sub(2 * HEADER_SIZE)
    }

    /// Appends a coordinator's records in as few batches as possible, in the transaction of
    /// `producer` if there is one.
    pub(crate) fn append_records(
        &mut self,
        env: &Env,
        now: Now,
        log: LogId,
        records: &[Record],
        producer: Option<Producer>,
    ) {
        self.note_append(env, log);
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        if partition.leads().is_none() {
            return; // nobody will hear of it
        }
        let bytes_max = self.storage.batch_bytes_max();
        let producers_max = env.limits.producers_per_partition_max;
        let storage = &mut self.storage;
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

    /// Appends the marker of a coordinator's message, unless a later transaction has begun since.
    ///
    /// # Errors
    /// If the message is stale.
    pub(crate) fn append_end(
        &mut self,
        env: &Env,
        now: Now,
        log: LogId,
        end: &End,
    ) -> Result<(), Stale> {
        self.note_append(env, log);
        let joined = &mut self.leadership_mut(log).expect("it leads").joined;
        match joined.ended(end.marker.producer.id, end.decided) {
            true => self.append_marker(env, now, log, &end.marker, end.coordinator_epoch),
            false => Err(Stale::Producer),
        }
    }

    /// Appends a transaction marker to a log that this node leads.
    ///
    /// # Errors
    /// If the epoch of its producer or coordinator is stale.
    pub(crate) fn append_marker(
        &mut self,
        env: &Env,
        now: Now,
        log: LogId,
        marker: &Marker,
        coordinator_epoch: i32,
    ) -> Result<(), Stale> {
        self.note_append(env, log);
        let partition = self.partitions.get_mut(&log).expect("checked by the caller");
        partition.end_transaction(now, marker, coordinator_epoch, &mut self.storage).map(drop)
    }

    /// Drops the state of a log's producers that have not written for so long.
    pub(crate) fn expire_producers(&mut self, log: LogId, now: Now, expiry_ms: i64) {
        let now = self.storage.wall(now);
        let producers = &mut self.partitions.get_mut_unmarked(&log).expect("it exists").producers;
        if producers.expire(now, expiry_ms) {
            self.partitions.mark(log);
        }
    }

    /// Moves the log start offset up.
    pub(crate) fn trim(&mut self, log: LogId, start: Offset) {
        self.partitions.get_mut(&log).expect("the caller has it").trim(start, &mut self.storage);
    }
}

/// A batch that is to be kept for a while. One that is a small part of its request would keep all
/// of that in memory.
fn own(ctx: &TurnContext<'_>, batch: Batch) -> Batch {
    match ctx.request.bytes > 2 * batch.size() {
        true => Batch::parse(Bytes::copy_from_slice(batch.bytes())).expect("the same bytes"),
        false => batch,
    }
}
