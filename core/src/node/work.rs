//! Batches whose records take long to look at: to the workers, and from them into their logs.
//!
//! While a worker has a batch, those that come for the same partition wait behind it
//! ([`crate::partition::queue`]), and whoever asked for them has a [`Wait::Produce`]. What waits is
//! appended also if nobody waits for its answer any more: a client that is gone, or whose time is
//! up, does not know what became of its batch, as with a disk that hangs.

use super::epochs::Scope;
use super::{Node, TurnContext};
use crate::partition::produce::{Refusal, Taken};
use crate::partition::queue::Asker;
use crate::partition_answers::PartDone;
use crate::seam::Job;
use crate::validation::Unfit;
use crate::waits::Wait;
use bytes::Bytes;
use sordini_log::{Epoch, LogId, Now, Room};
use sordini_marks::Mark;
use sordini_wire::batch::Batch;
use std::collections::{BTreeMap, VecDeque};

/// What waits for workers, or for batches that do.
#[derive(Clone, Debug, Default)]
pub struct Work {
    /// How many batches are in the queues of partitions.
    batches: usize,
    /// Their bytes, and those of batches that workers have though their log is gone.
    bytes: u64,
    /// Bytes of each batch that a worker has, by log and leader epoch.
    away: BTreeMap<(LogId, u32), u64>,
    /// Logs whose next batch could be appended if there were room, in the order in which they came.
    held: VecDeque<LogId>,
}

impl Work {
    /// Whether a worker has a batch, also one whose leadership has ended.
    pub fn is_away(&self) -> bool {
        !self.away.is_empty()
    }

    /// How many batches wait.
    pub fn batches(&self) -> usize {
        self.batches
    }
}

impl Node {
    /// Whether workers have so much to do that nothing may be added.
    pub fn workers_are_busy(&self) -> bool {
        self.work.bytes >= self.limits.check_bytes_max
    }

    /// Whether a batch would have to wait for a worker.
    pub fn needs_worker(&self, now: Now, log: LogId, batch: Batch) -> bool {
        let partition = self.partition(log);
        !partition.queue.is_empty() || partition.is_long(now, batch, &self.limits)
    }

    /// Appends a batch that nothing is before, or gives it to a worker.
    pub(super) fn append(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        batch: Batch,
        asker: Asker,
    ) -> PartDone {
        self.note_append(log);
        let partition = self.partitions.get_mut(&log).expect("the caller has seen it");
        let log_start = partition.start();
        let done = partition.append(ctx.now, batch, &self.limits, &mut self.storage);
        partition.invariants();
        match done {
            Ok(Taken::Appended(done)) => PartDone::Appended { done, log_start },
            Err(why) => self.refused(log, why),
            Ok(Taken::Long(mut check)) => {
                self.storage.marks.mark(Mark::BatchAway);
                check.batch = own(ctx, check.batch);
                partition.queue.send_off(asker);
                let bytes = check.batch.size() as u64;
                self.work.batches += 1;
                self.work.bytes += bytes;
                let epoch = partition.epoch().0;
                self.work.away.insert((log, epoch), bytes);
                ctx.jobs.push(Job::Check { log, epoch, check });
                PartDone::Later
            }
        }
    }

    /// Puts a batch behind those that came before it.
    pub(super) fn queue(
        &mut self,
        ctx: &TurnContext<'_>,
        log: LogId,
        batch: Batch,
        asker: Asker,
    ) -> PartDone {
        let batch = own(ctx, batch);
        self.storage.marks.mark(Mark::BatchQueued);
        self.work.batches += 1;
        self.work.bytes += batch.size() as u64;
        let partition = self.partitions.get_mut(&log).expect("the caller has seen it");
        partition.queue.push(asker, batch);
        PartDone::Later
    }

    /// A worker is done with a batch.
    pub fn checked(
        &mut self,
        ctx: &mut TurnContext<'_>,
        job: (LogId, u32),
        result: Result<Batch, Unfit>,
    ) {
        self.work.bytes -= self.work.away.remove(&job).expect("a leader has one job at a time");
        let (log, epoch) = job;
        if !self.is_live(Scope::Leadership(log, Epoch(epoch))) {
            self.storage.marks.mark(Mark::WorkOutlived);
            return;
        }
        let partition = self.partitions.get_mut(&log).expect("it leads");
        match result {
            Ok(batch) => {
                self.work.bytes += batch.size() as u64;
                let checked = partition.queue.came_back(batch);
                self.storage.marks.mark_if(Mark::WorkOutdated, !checked);
            }
            Err(why) => {
                let (asker, log_start) = (partition.queue.give_up(), partition.start());
                self.work.batches -= 1;
                self.storage.marks.mark(Mark::BatchRefused);
                self.tell_asker(
                    asker,
                    PartDone::Refused { why: why.into(), log_start, need: None },
                );
            }
        }
        self.take_up(ctx, log);
    }

    /// Appends what was held up by a lack of room, as far as there is some.
    pub fn take_up_held(&mut self, ctx: &mut TurnContext<'_>) {
        while !self.work.held.is_empty() && self.room() != Room::Full {
            let log = self.work.held.pop_front().expect("there is one");
            self.take_up(ctx, log);
        }
    }

    /// Goes on with the batches of a partition, up to one that has to wait.
    fn take_up(&mut self, ctx: &mut TurnContext<'_>, log: LogId) {
        loop {
            let partition = self.partitions.get_mut(&log).expect("the caller has seen it");
            let room = self.storage.room();
            if room == Room::Full && partition.queue.is_ready() {
                self.work.held.push_back(log);
                return;
            }
            let Some((asker, batch, checked)) = partition.queue.take_first() else { return };
            self.work.batches -= 1;
            self.work.bytes -= batch.size() as u64;
            let done = match () {
                () if !self.leads(log) => PartDone::NotLeader,
                () if room == Room::ReadOnly => {
                    self.storage.marks.mark(Mark::WriteRefused);
                    PartDone::Full
                }
                () if checked => self.append_checked(ctx, log, batch),
                () => self.append(ctx, log, batch, asker),
            };
            if matches!(done, PartDone::Later) {
                return;
            }
            self.tell_asker(asker, done);
        }
    }

    fn append_checked(&mut self, ctx: &TurnContext<'_>, log: LogId, batch: Batch) -> PartDone {
        self.note_append(log);
        let partition = self.partitions.get_mut(&log).expect("the caller has seen it");
        let log_start = partition.start();
        let done = partition.append_checked(ctx.now, batch, &self.limits, &mut self.storage);
        partition.invariants();
        match done {
            Ok(done) => PartDone::Appended { done, log_start },
            Err(why) => self.refused(log, why),
        }
    }

    fn refused(&mut self, log: LogId, why: Refusal) -> PartDone {
        // A replaced leader sees a gap where the producer has written to its successor.
        let is_gap = matches!(why, Refusal::OutOfOrder { .. });
        let need = if is_gap { self.still_leads(log) } else { None };
        PartDone::Refused { why, log_start: self.partition(log).start(), need }
    }

    /// A partition is deleted, and with it all that waits there.
    pub(super) fn forget_queue(&mut self, log: LogId) {
        self.fail_queue(log, &PartDone::Deleted);
    }

    /// Fails all batches that wait for a partition, including one that a worker has.
    pub(super) fn fail_queue(&mut self, log: LogId, why: &PartDone) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        let queued: Vec<_> = partition.queue.drain().collect();
        self.work.held.retain(|held| *held != log);
        for queued in queued {
            self.work.batches -= 1;
            self.work.bytes -= queued.batch.map_or(0, |batch| batch.size() as u64);
            self.tell_asker(queued.asker, why.clone());
        }
    }

    /// Tells a request what became of a batch, if it still waits.
    fn tell_asker(&mut self, asker: Asker, done: PartDone) {
        let Some(Wait::Produce(produce)) = self.waits.get_mut(asker.id) else { return };
        if produce.fill(asker.slot, done)
            && let Some(Wait::Produce(produce)) = self.waits.take(asker.id)
        {
            self.settle(produce.call(), produce.finish());
        }
    }
}

/// A batch that is to be kept for a while. One that is a small part of its request would keep all
/// of that in memory.
fn own(ctx: &TurnContext<'_>, batch: Batch) -> Batch {
    match ctx.request_bytes > 2 * batch.size() {
        true => Batch::parse(Bytes::copy_from_slice(batch.bytes())).expect("the same bytes"),
        false => batch,
    }
}
