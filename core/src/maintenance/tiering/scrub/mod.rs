//! The controller looks for lost objects among those of the newest point and of the manifests.
//!
//! | how | finds | costs at most |
//! |---|---|---|
//! | a listing of `cuts/` | missing tails and points | one listing before each attempt |
//! | a listing of `topics/` | missing chunks | one page in a round, and one listing in 120 |
//! | reads of footers, and of small objects | empty and corrupt objects | 8 requests in a round |
//! | reads of large objects | corrupt blocks | one request in a round |
//!
//! A round is a task interval. Both kinds of reads get [`BYTES_PER_S`], and none while clients of
//! this node read from the store. No listing is believed: a loss is always confirmed by a read.
//! An object also counts as lost if its reads fail in several rounds in which others succeed.

mod census;
mod check;
mod losses;
mod reader;
mod rotation;

pub(super) use check::{Check, Damage, Finding, Object, Part};
pub(super) use losses::Losses;

use super::Output;
use crate::context::Context;
use crate::metadata::remote::CutEntry;
use crate::metadata::{Metadata, PartitionId};
use crate::replicas::Replicas;
use crate::replicas::remote::{Purpose, StoreTasks};
use crate::seam::store::{StoreOk, StoreRequest, StoreResult};
use census::Census;
use reader::Reader;
use rotation::Rotation;
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, Mono};
use sordini_mutant::mutant;
use std::collections::VecDeque;

/// The shortest round, ms.
const ROUND_MS_MIN: u64 = 100;
/// The objects that a round checks, and the checks in flight.
const CHECKS_MAX: usize = 8;
/// The rate at which small objects are read whole, and that for large ones.
const BYTES_PER_S: u64 = 16 << 10;
/// The most bytes that either saves up.
const BURST_BYTES: u64 = 512 << 10;
/// The round of the first listing of all chunks, and the rounds between two.
const CENSUS_ROUNDS: (u64, u64) = (10, 120);
/// With so many lost or suspect objects, a listing adds only those that can be uploaded again.
const SUSPECTS_MAX: usize = 4096;

type Index = BTreeMap<PartitionId, CutEntry>;

/// What names the objects.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub metadata: &'a Metadata,
    /// That of the newest point.
    pub index: Option<&'a Index>,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scrub {
    pub losses: Losses,
    epoch: Epoch,
    round: u64,
    due: Mono,
    /// The checks of suspect points and tails are at its front.
    queue: VecDeque<Check>,
    /// The checks that have ended with an error, by key. They wait for a sign that the store works.
    failed: BTreeMap<String, Check>,
    /// The bytes that this node had read from the store at the last round.
    bytes_read: u64,
    running: BTreeMap<u64, Task>,
    next_task: u64,
    rotation: Rotation,
    reader: Reader,
    /// The bytes of small objects that may be read.
    credit: u64,
    /// The clients' reads up to the last round.
    client_reads: u64,
    cuts: Option<Census>,
    chunks: Option<Census>,
    chunks_round: u64,
}

#[derive(Clone, Debug)]
enum Task {
    Check(Box<Check>),
    Slice,
    Cuts,
    Chunks,
}

impl Scrub {
    pub fn new(epoch: Epoch) -> Scrub {
        Scrub { epoch, chunks_round: CENSUS_ROUNDS.0, ..Scrub::default() }
    }

    pub fn deadline(&self) -> Mono {
        match self.cuts.iter().chain(&self.chunks).any(Census::is_comparing) {
            true => Mono(0),
            false => self.due,
        }
    }

    /// Begins to look for missing objects of the newest point.
    pub fn survey(&mut self, view: View<'_>) {
        self.cuts.get_or_insert_with(|| Census::new(view, true));
    }

    /// Whether that, or the check of a suspect point or tail, goes on.
    pub fn is_surveying(&self) -> bool {
        let mut checks = self.checks().chain(self.queue.front());
        self.cuts.is_some() || checks.any(is_urgent)
    }

    /// Follows up a check that has failed elsewhere.
    pub fn suspect(&mut self, check: Check) {
        let is_known = self.losses.has(check.object) || self.is_checking(check.object);
        if check.errors > 0 {
            self.postpone(check);
        } else if !is_known && self.queue.len() < SUSPECTS_MAX {
            self.enqueue(check);
        }
    }

    /// A lost object may be back.
    pub fn recheck(&mut self, key: &str) {
        self.queue.extend(self.losses.failed_check(key));
    }

    /// Whether a lost object has failed as many checks as a new loss needs, counted from the first
    /// of these calls since its skip was planned.
    pub fn confirms_skip(&mut self, key: &str) -> bool {
        self.losses.confirms_skip(key, self.next_task)
    }

    /// Whether a check of an object is queued or in flight.
    pub fn is_checking(&self, object: Object) -> bool {
        self.checks().chain(&self.queue).any(|check| check.object == object)
    }

    /// End of a turn. A store that is not known to be ours would seem to lack everything.
    pub fn flush(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        index: Option<&Index>,
        owns_store: bool,
        out: &mut Vec<Output>,
    ) {
        if !owns_store {
            self.queue.clear();
        }
        if self.due <= cx.now() {
            let round_ms = cx.local.config.remote.interval_ms.max(ROUND_MS_MIN);
            self.due = cx.now().after_ms(round_ms);
            let view = View { metadata: &replicas.metadata, index };
            self.losses.prune(view);
            self.reader.prune(view);
            if owns_store {
                self.begin_round(&mut replicas.store_tasks, view, cx, round_ms);
                self.losses.request_repairs(replicas, cx, out);
            }
        }
        let (view, tasks) =
            (View { metadata: &replicas.metadata, index }, &mut replicas.store_tasks);
        if let Some(request) = self.cuts.as_mut().and_then(Census::request) {
            self.submit(tasks, request, Task::Cuts);
        }
        self.compare(view, cx.local.limits.scan_items_max);
        while !self.queue.is_empty() && self.checks().count() < CHECKS_MAX {
            if let Some(check) = self.queue.pop_front().filter(|c| c.object.is_needed(view)) {
                self.submit(tasks, check.request(), Task::Check(Box::new(check)));
            }
        }
    }

    /// Returns whether an object was found to be lost, or to be back.
    pub fn on_store(
        &mut self,
        view: View<'_>,
        cx: &mut Context<'_, '_>,
        number: u64,
        result: StoreResult,
    ) -> bool {
        let census = match self.running.remove(&number) {
            Some(Task::Check(check)) => return self.on_check(view, cx, (number, *check), &result),
            Some(Task::Slice) => {
                self.reader.on_store(result).into_iter().for_each(|check| self.enqueue(check));
                return false;
            }
            Some(Task::Cuts) => &mut self.cuts,
            Some(Task::Chunks) => &mut self.chunks,
            None => return false,
        };
        match result {
            Ok(StoreOk::Keys { keys, has_more }) => {
                census.as_mut().expect("it waits for its page").on_page(keys, has_more);
            }
            _ => *census = None,
        }
        false
    }

    fn begin_round(
        &mut self,
        tasks: &mut StoreTasks,
        view: View<'_>,
        cx: &Context<'_, '_>,
        round_ms: u64,
    ) {
        self.round += 1;
        let reads = tasks.counts.reads.0;
        let is_idle = std::mem::replace(&mut self.client_reads, reads) == reads;
        let bytes = (BYTES_PER_S * round_ms / 1000).min(BURST_BYTES);
        self.credit = if is_idle { (self.credit + bytes).min(BURST_BYTES) } else { 0 };
        if self.queue.is_empty() {
            self.queue.extend(self.losses.recheck());
            let (count, places) = (CHECKS_MAX - self.queue.len(), cx.local.limits.scan_items_max);
            for object in self.rotation.next(view, self.round, count, places) {
                // Another part of a lost object may well be intact.
                if !self.losses.has(object) {
                    let rest = self.credit.checked_sub(object.size());
                    self.credit = rest.unwrap_or(self.credit);
                    self.queue
                        .push_back(Check::new(object, rest.map_or(Part::Summary, |_| Part::Whole)));
                }
            }
        }
        if std::mem::replace(&mut self.bytes_read, tasks.counts.bytes_read) < self.bytes_read {
            self.queue.extend(std::mem::take(&mut self.failed).into_values());
            self.losses.count_errors();
        }
        if is_idle && let Some(request) = self.reader.request(bytes) {
            self.submit(tasks, request, Task::Slice);
        }
        if self.chunks.is_none() && self.chunks_round <= self.round {
            self.chunks_round = self.round + CENSUS_ROUNDS.1;
            self.chunks = view.metadata.manifests().next().map(|_| Census::new(view, false));
        }
        if let Some(request) = self.chunks.as_mut().and_then(Census::request) {
            self.submit(tasks, request, Task::Chunks);
        }
    }

    /// Has the objects checked that a complete listing lacks.
    fn compare(&mut self, view: View<'_>, count: usize) {
        let mut absent = Vec::new();
        for census in [&mut self.cuts, &mut self.chunks] {
            absent.extend(census.iter_mut().flat_map(|census| census.compare(view, count)));
            census.take_if(|census| census.is_done());
        }
        for object in absent {
            let is_history = match object {
                Object::Chunk(place, chunk) => {
                    view.metadata.manifest(place).is_none_or(|manifest| {
                        let first = rotation::local(view, place, manifest).first();
                        first.is_none_or(|first| chunk.next <= first.name.base)
                    })
                }
                _ => false,
            };
            let is_full = self.queue.len() + self.losses.count() >= SUSPECTS_MAX;
            if !(self.losses.has(object) || is_history && is_full) {
                self.enqueue(Check::confirming(object, Part::Summary));
            }
        }
    }

    fn on_check(
        &mut self,
        view: View<'_>,
        cx: &mut Context<'_, '_>,
        (task, check): (u64, Check),
        result: &StoreResult,
    ) -> bool {
        let failed = self.losses.failed_check(&check.object.key());
        match check.judge(result) {
            // Only the check that has failed can clear a loss.
            Finding::Intact(_) if failed.is_some_and(|failed| failed.part == check.part) => {
                self.losses.remove(check.object);
                // Objects are mostly put back together, and each loss holds up deletions.
                self.queue.extend(self.losses.recheck());
                return true;
            }
            Finding::Intact(unread) => self.reader.offer(check.object, unread),
            _ if mutant!(O20, false, true) => {}
            Finding::Suspect(again) => self.enqueue(again),
            Finding::Lost(damage) => return self.losses.add(view, cx, (task, check), damage),
            Finding::Unknown(again) => {
                // Otherwise an outage would cost a timeout for every suspect.
                if check.errors == 0 {
                    self.queue.retain(|other| other.errors > 0);
                }
                self.losses.on_error(&check.object.key());
                self.postpone(again);
            }
        }
        false
    }

    fn postpone(&mut self, check: Check) {
        if self.failed.len() < CHECKS_MAX && !self.losses.has(check.object) {
            let known = self.failed.entry(check.object.key()).or_insert(check);
            known.errors = known.errors.max(check.errors);
        }
    }

    fn enqueue(&mut self, check: Check) {
        if is_urgent(&check) { self.queue.push_front(check) } else { self.queue.push_back(check) }
    }

    fn checks(&self) -> impl Iterator<Item = &Check> {
        self.running.values().filter_map(|task| match task {
            Task::Check(check) => Some(&**check),
            _ => None,
        })
    }

    fn submit(&mut self, tasks: &mut StoreTasks, request: StoreRequest, task: Task) {
        self.next_task += 1;
        self.running.insert(self.next_task, task);
        tasks.submit(request, Purpose::Scrub(self.epoch, self.next_task));
    }

    pub fn invariants(&self, pending: &[Purpose]) {
        for number in self.running.keys() {
            let is_own = |one: &Purpose| matches!(one, Purpose::Scrub(_, n) if n == number);
            assert!(pending.iter().any(is_own), "a task of the scrub has no request");
        }
        assert!(self.checks().count().max(self.failed.len()) <= CHECKS_MAX, "too many checks");
        assert!(self.credit <= BURST_BYTES, "the scrub's credit exceeds its burst");
        self.reader.invariants(self.running.values().filter(|t| matches!(t, Task::Slice)).count());
    }
}

/// Whether the next point must wait for a check.
fn is_urgent(check: &Check) -> bool {
    check.strikes > 0 && !matches!(check.object, Object::Chunk(..))
}
