//! Batches that wait for a worker to validate them, or behind one that does.
//!
//! Each partition keeps its own in order ([`crate::partition::queue`]). This accounts for all of
//! them, so that the node can bound their memory and knows when none is left.
//!
//! It also decides what the event loop validates itself: at most `check_ns_max` in a turn. A lone
//! request may use all of that, since a worker would only add to its latency. Under load a batch
//! waits for the next commit batch anyway, and stays only if it costs less than its hand-over.

mod invariants;

use super::partitions::Partitions;
use crate::base::{ConnId, RequestId};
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
use sordini_log::{LogId, Room, Storage};
use sordini_marks::{Mark, MarkCounts};
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;
use std::collections::VecDeque;

/// Under load, a batch may take this fraction of `check_ns_max` on the event loop.
const BUSY_SHARE: u64 = 10;

/// The batches in the queues of all partitions, and those that workers have.
#[derive(Clone, Debug, Default)]
pub struct ValidationQueue {
    /// How many batches are in the queues of partitions.
    batches: usize,
    /// Their bytes, and those of batches that workers have though their log is gone.
    bytes: u64,
    /// Bytes of each batch that a worker has, by the number of its job.
    away: BTreeMap<u32, u64>,
    /// The number of the last job. It wraps around.
    last_job: u32,
    /// The expected time of the validations on the event loop: in this turn, and since the start.
    turn_ns: u64,
    total_ns: u64,
    /// The request that has found the node idle in this turn.
    lone: Option<RequestId>,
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

    /// The size of the batches that wait or are with workers.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The expected time of all validations on the event loop since the start.
    pub(crate) fn inline_ns(&self) -> u64 {
        self.total_ns
    }

    /// The longest validation that stays on the event loop under load.
    pub(super) fn busy_ns_max(&self, limits: &Limits) -> u64 {
        self.left_ns(limits).min(limits.check_ns_max / BUSY_SHARE)
    }

    /// The same for a batch of this request, now.
    pub(super) fn inline_ns_max(
        &mut self,
        limits: &Limits,
        storage: &Storage,
        id: RequestId,
    ) -> u64 {
        if !self.is_away() && storage.is_synced() {
            self.lone = Some(id);
        }
        if self.lone == Some(id) { self.left_ns(limits) } else { self.busy_ns_max(limits) }
    }

    fn left_ns(&self, limits: &Limits) -> u64 {
        limits.check_ns_max.saturating_sub(mutant!(L05, self.turn_ns, 0))
    }

    /// The event loop has validated for so long.
    pub(super) fn spend(&mut self, ns: u64) {
        self.turn_ns += ns;
        self.total_ns += ns;
    }

    /// Renews the budget.
    pub(crate) fn end_turn(&mut self) {
        (self.turn_ns, self.lone) = (0, None);
    }

    /// Gives a batch whose turn has come to a worker.
    pub(super) fn send_to_worker(
        &mut self,
        partition: &mut Partition,
        ctx: &mut TurnContext<'_>,
        requester: Asker,
        mut check: Check,
    ) {
        check.batch = detach(ctx, check.batch);
        let job = self.submit(ctx, requester.id.conn, partition.log, check);
        partition.queue.send_off(requester, job);
    }

    /// Queues a batch behind the earlier ones of its partition. A worker validates it meanwhile,
    /// unless that is cheap, or recompresses it: the results could then outgrow the memory bound.
    pub(super) fn enqueue(
        &mut self,
        partition: &mut Partition,
        ctx: &mut TurnContext<'_>,
        limits: &Limits,
        requester: Asker,
        batch: Batch,
    ) {
        let batch = detach(ctx, batch);
        let check = partition.long_check(ctx.now, batch.clone(), self.busy_ns_max(limits));
        let check = check.filter(|check| check.codec.is_none());
        let job = check.map(|check| self.submit(ctx, requester.id.conn, partition.log, check));
        if job.is_none() {
            self.batches += 1;
            self.bytes += batch.size() as u64;
        }
        partition.queue.push(requester, batch, job);
    }

    fn submit(&mut self, ctx: &mut TurnContext<'_>, conn: ConnId, log: LogId, check: Check) -> u32 {
        self.last_job = self.last_job.wrapping_add(1);
        let (number, bytes) = (self.last_job, check.batch.size() as u64);
        self.batches += 1;
        self.bytes += bytes;
        self.away.insert(number, bytes);
        ctx.jobs.push(Job::Check { log, number, check, conn });
        number
    }

    /// A worker has validated a batch. Returns whether its partition's queue can go on.
    pub(super) fn on_validated(
        &mut self,
        partitions: &mut Partitions,
        marks: &mut MarkCounts,
        waits: &mut Waits,
        (log, job): (LogId, u32),
        result: Result<Batch, Unfit>,
    ) -> bool {
        let bytes = self.away.remove(&job).expect("a job completes once");
        // A queue ends with its leadership.
        let Some(place) = partitions.get(&log).and_then(|p| p.queue.place_of(job)) else {
            self.bytes -= mutant!(L04, bytes, 0);
            marks.mark(Mark::WorkOutlived);
            return false;
        };
        self.bytes -= bytes;
        let partition = partitions.get_mut(&log).expect("it was just seen");
        match result {
            Ok(batch) => {
                let queued = partition.queue.came_back(place, batch);
                self.bytes += queued.bytes();
                marks.mark_if(Mark::WorkOutdated, !queued.checked);
            }
            Err(why) => match partition.queue.give_up(place) {
                Err(kept_bytes) => self.bytes += kept_bytes,
                Ok(requester) => {
                    let log_start = partition.log_start();
                    self.batches -= 1;
                    marks.mark(Mark::BatchRefused);
                    let refused = PartDone::Refused { why: why.into(), log_start, need: None };
                    partitions.complete_batch(waits, requester, refused);
                }
            },
        }
        mutant!(L02, place == 0, true)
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

    /// Whether any log waits for journal capacity.
    pub(crate) fn has_held(&self) -> bool {
        !self.held.is_empty()
    }

    /// Takes a log that has waited for journal capacity, if there is some now.
    pub(super) fn next_held(&mut self, storage: &Storage) -> Option<LogId> {
        self.held.pop_front_if(|_| storage.room() != Room::Full)
    }

    /// Fails all batches that wait for a partition, including those that workers have.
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
            self.bytes -= queued.bytes();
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
