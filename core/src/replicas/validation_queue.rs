//! Batches that wait for a worker to validate them, or behind one that does.
//!
//! Each partition keeps its own in order ([`crate::partition::queue`]). This accounts for all of
//! them, so that the node can bound their memory and knows when none is left.

use super::disk_tasks::Scope;
use super::partitions::Partitions;
use crate::context::TurnContext;
use crate::limits::Limits;
use crate::partition::Partition;
use crate::partition::queue::Asker;
use crate::partition_answers::PartDone;
use crate::seam::Job;
use crate::validation::{Check, Unfit};
use crate::waits::Waits;
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, LogId, Room};
use sordini_marks::{Mark, MarkCounts};
use sordini_wire::batch::Batch;
use std::collections::VecDeque;

/// The batches in the queues of all partitions, and those that workers have.
#[derive(Clone, Debug, Default)]
pub struct ValidationQueue {
    /// How many batches are in the queues of partitions.
    batches: usize,
    /// Their bytes, and those of batches that workers have though their log is gone.
    bytes: u64,
    /// Bytes of each batch that a worker has, by log and leader epoch.
    away: BTreeMap<(LogId, u32), u64>,
    /// Logs whose next batch waits only for journal capacity, longest waiting first.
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

    /// Whether requests that need a worker must wait.
    pub(crate) fn is_full(&self, limits: &Limits) -> bool {
        self.bytes >= limits.check_bytes_max
    }

    /// Gives a batch that has none queued before it to a worker.
    pub(super) fn send_to_worker(
        &mut self,
        partition: &mut Partition,
        ctx: &mut TurnContext<'_>,
        requester: Asker,
        mut check: Check,
    ) {
        check.batch = detach(ctx, check.batch);
        partition.queue.send_off(requester);
        let (log, epoch, bytes) = (partition.log, partition.epoch().0, check.batch.size() as u64);
        self.batches += 1;
        self.bytes += bytes;
        self.away.insert((log, epoch), bytes);
        ctx.jobs.push(Job::Check { log, epoch, check });
    }

    /// Queues a batch behind the earlier ones of its partition.
    pub(super) fn enqueue(
        &mut self,
        partition: &mut Partition,
        ctx: &TurnContext<'_>,
        requester: Asker,
        batch: Batch,
    ) {
        let batch = detach(ctx, batch);
        self.batches += 1;
        self.bytes += batch.size() as u64;
        partition.queue.push(requester, batch);
    }

    /// A worker has validated a batch. Returns false if its leadership has ended meanwhile.
    pub(super) fn on_validated(
        &mut self,
        partitions: &mut Partitions,
        marks: &mut MarkCounts,
        waits: &mut Waits,
        job @ (log, epoch): (LogId, u32),
        result: Result<Batch, Unfit>,
    ) -> bool {
        self.bytes -= self.away.remove(&job).expect("a leader has one job at a time");
        if !Scope::Leadership(log, Epoch(epoch)).is_live(partitions) {
            marks.mark(Mark::WorkOutlived);
            return false;
        }
        let partition = partitions.get_mut(&log).expect("it leads");
        match result {
            Ok(batch) => {
                self.bytes += batch.size() as u64;
                let is_valid = partition.queue.came_back(batch);
                marks.mark_if(Mark::WorkOutdated, !is_valid);
            }
            Err(why) => {
                let (requester, log_start) = (partition.queue.give_up(), partition.log_start());
                self.batches -= 1;
                marks.mark(Mark::BatchRefused);
                let refused = PartDone::Refused { why: why.into(), log_start, need: None };
                partitions.complete_batch(waits, requester, refused);
            }
        }
        true
    }

    /// Takes the first batch of a partition and whether it is validated, unless it has to wait.
    pub(super) fn dequeue(
        &mut self,
        partition: &mut Partition,
        room: Room,
    ) -> Option<(Asker, Batch, bool)> {
        if room == Room::Full && partition.queue.is_ready() {
            self.held.push_back(partition.log);
            return None;
        }
        let (requester, batch, is_validated) = partition.queue.take_first()?;
        self.batches -= 1;
        self.bytes -= batch.size() as u64;
        Some((requester, batch, is_validated))
    }

    /// Takes a log that has waited for journal capacity, if there is some now.
    pub(super) fn next_held(&mut self, room: Room) -> Option<LogId> {
        self.held.pop_front_if(|_| room != Room::Full)
    }

    /// Fails all batches that wait for a partition, including one that a worker has.
    pub(super) fn fail(
        &mut self,
        partitions: &mut Partitions,
        waits: &mut Waits,
        log: LogId,
        why: &PartDone,
    ) {
        let Some(partition) = partitions.get_mut(&log) else { return };
        let queued: Vec<_> = partition.queue.drain().collect();
        self.held.retain(|held| *held != log);
        for queued in queued {
            self.batches -= 1;
            self.bytes -= queued.batch.map_or(0, |batch| batch.size() as u64);
            partitions.complete_batch(waits, queued.asker, why.clone());
        }
    }
}

/// Copies a batch that is a small part of its request, or it would keep all of that in memory.
fn detach(ctx: &TurnContext<'_>, batch: Batch) -> Batch {
    match ctx.request.bytes > 2 * batch.size() {
        true => Batch::parse(Bytes::copy_from_slice(batch.bytes())).expect("the same bytes"),
        false => batch,
    }
}
