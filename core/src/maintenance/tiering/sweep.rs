//! The controller deletes the objects that the cluster has released, or has uploaded in vain.
//!
//! It keeps no durable list of its own, because a put can land at any later time. It lists a
//! partition's objects after a deletion, and all objects after its election and periodically. The
//! metadata list the released chunks of earlier claims. A request that fails holds up no other.
//!
//! Garbage goes in groups. The successors of a group are read first, and each object is judged once
//! more when its deletion is sent.

use super::batch::{BATCH_MAX, Batch};
use super::scrub::{Check, Finding};
use super::successors::{Verified, next_reads};
use super::verdict::{Judge, Verdict};
use super::{Output, Warning};
use crate::context::Context;
use crate::metadata::remote::{CHUNK_PREFIX, CUT_PREFIX, partition_prefix};
use crate::metadata::remote::{ChunkId, ChunkName, CustodyChange};
use crate::metadata::{Metadata, PartitionId};
use crate::replicas::Replicas;
use crate::replicas::remote::{CustodyTask, Purpose};
use crate::seam::Fact;
use crate::seam::store::{StoreOk, StoreRequest, StoreResult};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;
use sordini_marks::Mark;

/// Task intervals between two listings of all chunks: an hour by default.
const FULL_INTERVALS: u64 = 120;
/// The most objects in a group: the parts of two full merges.
const GROUP_MAX: usize = 128;
/// The prefixes that have all objects.
const ALL: [&str; 2] = [CHUNK_PREFIX, CUT_PREFIX];

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Sweeper {
    /// The prefixes of the next round.
    dirty: BTreeSet<String>,
    /// The prefixes with chunks that cuts need, or whose successors are lost.
    held: BTreeSet<String>,
    /// The rest of this round, last first.
    round: Vec<Listing>,
    /// Where this round continues among the chunks that the metadata have dropped.
    dropped: Option<Option<ChunkId>>,
    /// The listings that continue in the next round.
    failed: Vec<Listing>,
    listing: Option<Listing>,
    garbage: Vec<String>,
    group: Group,
    /// The reads or deletions of the group.
    batch: Batch,
    /// The deleted chunks that the metadata still remember.
    deleted: Vec<ChunkId>,
    /// The objects that are left over below each of [`ALL`], and their last sum that was logged.
    left_over: ([Option<u64>; 2], u64),
    due: Mono,
    full_due: Mono,
    warning: Warning,
}

#[derive(Clone, Debug, Default)]
struct Group {
    keys: Vec<String>,
    /// The checks without a result. The first ones may be in flight.
    checks: Vec<Check>,
    verified: Verified,
    /// When their results become too old.
    expires: Option<Mono>,
}

#[derive(Clone, Debug)]
struct Listing {
    prefix: String,
    after: Option<String>,
    left_over: u64,
}

impl Sweeper {
    pub fn note(&mut self, place: PartitionId) {
        self.dirty.insert(partition_prefix(place));
    }

    /// A cut was dropped, or has failed.
    pub fn release(&mut self) {
        self.dirty.extend(std::mem::take(&mut self.held));
        self.dirty.insert(CUT_PREFIX.into());
    }

    /// Has all objects listed at once.
    pub fn recount(&mut self) {
        (self.due, self.full_due, self.left_over.0) = (Mono(0), Mono(0), [None; 2]);
    }

    /// How many objects await an operator's decision, once all were listed.
    pub fn left_over(&self) -> Option<u64> {
        self.left_over.0.into_iter().sum()
    }

    pub fn deadline(&self) -> Option<Mono> {
        let is_idle = self.listing.is_none() && self.batch.is_idle();
        is_idle.then_some(if self.is_in_round() { Mono(0) } else { self.due })
    }

    /// There is a judge only on a controller that owns the store.
    pub fn advance(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        judge: Option<Judge<'_>>,
        out: &mut Vec<Output>,
    ) {
        if !self.deleted.is_empty() {
            let chunks = std::mem::take(&mut self.deleted);
            out.push(Output::Propose(CustodyChange::Deleted { chunks }.into()));
        }
        let (now, interval_ms) = (cx.now(), cx.local.config.remote.interval_ms);
        if self.deadline().is_none_or(|due| now < due) {
            return;
        }
        self.due = now.after_ms(interval_ms);
        let Some(judge) = judge else {
            let (due, warning) = (self.due, self.warning.clone());
            return *self = Sweeper { due, warning, ..Sweeper::default() };
        };
        if !self.is_in_round() {
            self.begin_round(now, interval_ms);
        }
        if self.group.expires.is_some_and(|at| at <= now) {
            self.garbage.extend(std::mem::take(&mut self.group).keys);
        }
        let bytes_max = cx.local.limits.chunk_bytes_max;
        if self.group.keys.is_empty() {
            self.next_group(&replicas.metadata, judge, bytes_max);
        }
        if !self.group.checks.is_empty() {
            let requests = next_reads(self.group.checks.iter(), bytes_max);
            self.batch.send(&mut replicas.store_tasks, requests, CustodyTask::Verify);
        } else if !self.group.keys.is_empty() {
            self.delete(replicas, judge);
        } else if let Some(listing) = self.round.pop() {
            let (prefix, after) = (listing.prefix.clone(), listing.after.clone());
            replicas.store_tasks.submit(StoreRequest::List { prefix, after }, Purpose::Sweep);
            self.listing = Some(listing);
        } else if let Some(after) = self.dropped {
            let count = cx.local.limits.scan_items_max;
            let page: Vec<ChunkId> = replicas.metadata.dropped_chunks(after).take(count).collect();
            self.dropped = page.last().map(|last| Some(*last));
            let keys = page.into_iter().map(|(place, name)| name.key(place));
            self.sort(&replicas.metadata, judge, keys);
        }
    }

    pub fn on_listed(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        judge: Option<Judge<'_>>,
        result: StoreResult,
    ) {
        let mut listing = self.listing.take().expect("it has sent the request");
        let (keys, has_more) = match result {
            Ok(StoreOk::Keys { keys, has_more }) => (keys, has_more),
            Ok(_) => return self.failed.push(listing),
            Err(error) => {
                let what = format!("cannot look for expired objects in {}", listing.prefix);
                self.warning.report(cx.turn, &format!("{what}: {error}"));
                return self.failed.push(listing);
            }
        };
        let Some(judge) = judge else { return self.full_due = Mono(0) };
        listing.after = keys.last().cloned();
        listing.left_over += self.sort(&replicas.metadata, judge, keys.into_iter());
        if has_more {
            return self.round.push(listing);
        }
        if let Some(index) = ALL.iter().position(|prefix| *prefix == listing.prefix) {
            self.left_over.0[index] = Some(listing.left_over);
        }
        if let Some(count) = self.left_over().filter(|count| *count > self.left_over.1) {
            self.left_over.1 = count;
            cx.turn.facts.push(Fact::Warning(format!(
                "tiered storage: objects from before a restore, a move or a loss of records stay \
                 in the store until `sordini store clean`: {count}"
            )));
        }
    }

    /// A successor was read. Returns the checks that the scrub must follow up.
    pub fn on_verified(
        &mut self,
        cx: &Context<'_, '_>,
        index: usize,
        result: StoreResult,
    ) -> Vec<Check> {
        let (results, mut failed) = (self.batch.complete(index, result), Vec::new());
        let Group { checks, verified, expires, .. } = &mut self.group;
        for (check, (_, result)) in checks.drain(..results.len()).zip(results) {
            if let Finding::Suspect(again) | Finding::Unknown(again) =
                verified.take(&check, &result)
            {
                failed.push(again);
            }
        }
        *expires = Some(cx.now().after_ms(cx.local.limits.store_timeout_ms));
        failed
    }

    pub fn on_deleted(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        index: usize,
        result: StoreResult,
    ) {
        for (request, result) in self.batch.complete(index, result) {
            let StoreRequest::Delete { key } = request else { continue };
            let chunk = ChunkName::parse(&key);
            if let Err(error) = result {
                self.warning.report(cx.turn, &format!("cannot delete expired objects: {error}"));
                self.dirty.insert(prefix_of(&key));
                continue;
            }
            replicas.store.marks().mark(Mark::ChunkDeleted);
            self.deleted.extend(chunk.filter(|id| replicas.metadata.fate(id.0, id.1).is_some()));
        }
    }

    /// Takes as much garbage as about one batch of reads and the memory of a chunk can clear.
    fn next_group(&mut self, metadata: &Metadata, judge: Judge<'_>, bytes_max: u64) {
        let Group { keys, verified, .. } = &mut self.group;
        verified.keep_point();
        let (mut checks, mut bytes) = (BTreeMap::<String, Check>::new(), 0);
        while let Some(key) = self.garbage.last().filter(|_| keys.len() < GROUP_MAX) {
            let mut more = judge.successors(metadata, key).checks;
            more.retain(|check| !verified.has(check) && !checks.contains_key(&check.object.key()));
            bytes += more.iter().map(|check| check.object.size()).sum::<u64>();
            let is_full = checks.len() + more.len() > BATCH_MAX || bytes > bytes_max;
            if is_full && !more.is_empty() && !keys.is_empty() {
                break;
            }
            checks.extend(more.into_iter().map(|check| (check.object.key(), check)));
            keys.extend(self.garbage.pop());
        }
        self.group.checks = checks.into_values().collect();
    }

    /// Sends the group's next deletions. An object that is not cleared waits for the next round.
    fn delete(&mut self, replicas: &mut Replicas, judge: Judge<'_>) {
        let Group { keys, verified, .. } = &mut self.group;
        for key in keys.drain(..keys.len().min(BATCH_MAX)) {
            let request = match judge.verdict(&replicas.metadata, &key) {
                Verdict::Garbage(successors) => verified.deletion(&key, &successors),
                _ => None,
            };
            self.dirty.extend(request.is_none().then(|| prefix_of(&key)));
            self.batch.send(&mut replicas.store_tasks, request, CustodyTask::Delete);
        }
    }

    fn is_in_round(&self) -> bool {
        let has_garbage = !self.garbage.is_empty() || !self.group.keys.is_empty();
        !self.round.is_empty() || has_garbage || self.dropped.is_some()
    }

    fn begin_round(&mut self, now: Mono, interval_ms: u64) {
        self.group = Group::default();
        if self.full_due <= now {
            self.full_due = now.after_ms(FULL_INTERVALS * interval_ms);
            self.dirty.extend(ALL.map(String::from));
        }
        let dirty = std::mem::take(&mut self.dirty);
        self.round.extend(self.failed.drain(..).filter(|old| !dirty.contains(&old.prefix)));
        let begin = |prefix| Listing { prefix, after: None, left_over: 0 };
        self.round.extend(dirty.into_iter().map(begin));
        self.dropped = Some(None);
    }

    /// Queues the garbage among these keys. Returns how many are left over.
    fn sort(
        &mut self,
        metadata: &Metadata,
        judge: Judge<'_>,
        keys: impl Iterator<Item = String>,
    ) -> u64 {
        let mut left_over = 0;
        for key in keys {
            match judge.verdict(metadata, &key) {
                Verdict::Keep => {}
                Verdict::Hold(place) => _ = self.held.insert(partition_prefix(place)),
                Verdict::LeftOver => left_over += 1,
                Verdict::Garbage(_) => self.garbage.push(key),
            }
        }
        left_over
    }

    pub fn invariants(&self, pending: &[Purpose]) {
        let is_own = |purpose: &&Purpose| {
            matches!(purpose, Purpose::Custody(CustodyTask::Delete(_) | CustodyTask::Verify(_)))
        };
        self.batch.invariants(pending.iter().filter(is_own).count());
    }
}

/// The prefix whose listing finds an object again.
fn prefix_of(key: &str) -> String {
    ChunkName::parse(key).map_or(CUT_PREFIX.into(), |(place, _)| partition_prefix(place))
}
