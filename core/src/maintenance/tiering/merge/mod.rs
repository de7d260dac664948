//! A leader merges small chunks, so that a slow partition does not gain one with every upload.
//!
//! It downloads a run of them, one at a time, and hands the result to [`Uploads`]. The old objects
//! stay for as long as a kept recovery point names them.

mod invariants;
mod plan;

use super::Warning;
use super::upload::Uploads;
use crate::chunk::{self, ChunkBuilder, Footer};
use crate::context::Context;
use crate::metadata::remote::{Chunk, ChunkName};
use crate::metadata::{FeatureLevel, PartitionId};
use crate::partition::aborted::Aborted;
use crate::replicas::Replicas;
use crate::replicas::remote::Purpose;
use crate::seam::store::{StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use bytes::Bytes;
use plan::{Bounds, RUN_MIN};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;
use std::collections::VecDeque;

/// The most merges that are being downloaded, or wait for their upload.
const MERGES_MAX: usize = 4;
/// The most manifests that a turn searches.
const PLANS_MAX: usize = 16;
/// Task intervals after which unusable chunks are tried again.
const RETRY_INTERVALS: u64 = 120;

/// The merges of a node.
#[derive(Clone, Debug, Default)]
pub(super) struct Merges {
    queue: VecDeque<LogId>,
    queued: BTreeSet<LogId>,
    active: BTreeMap<LogId, Merge>,
    /// The logs whose last merge has succeeded, so that the next need not wait for an interval.
    continued: BTreeSet<LogId>,
    is_full: bool,
    /// The chunks that could not be read, and when they are forgotten.
    unusable: (BTreeSet<ChunkName>, Mono),
    /// The chunks with one failed read since then. A second makes them unusable.
    failed: BTreeSet<ChunkName>,
    warning: Warning,
}

/// A merged chunk that has no name yet.
#[derive(Clone, Debug)]
pub(super) struct Merged {
    /// The chunks that it replaces.
    pub run: Vec<Chunk>,
    pub chunk: Chunk,
    pub body: Vec<Bytes>,
}

#[derive(Clone, Debug)]
struct Merge {
    place: PartitionId,
    run: Vec<Chunk>,
    /// How many of them the builder has.
    done: usize,
    builder: ChunkBuilder,
    aborted: Vec<Aborted>,
}

impl Merges {
    /// A log that this node leads and uploads is visited.
    pub fn note(&mut self, replicas: &Replicas, uploads: &Uploads, log: LogId, is_periodic: bool) {
        if self.active.contains_key(&log) || uploads.is_replacing(log) {
            return;
        }
        let manifest = replicas.metadata.manifest(replicas.partition(log).place());
        if (self.continued.remove(&log) || is_periodic)
            && mutant!(O24, manifest.is_some_and(|m| m.chunks.len() > RUN_MIN), false)
            && replicas.metadata.feature_level() >= FeatureLevel::STORE_REPAIR
            && self.queued.insert(log)
        {
            self.queue.push_back(log);
        }
    }

    pub fn deadline(&self) -> Option<Mono> {
        (!self.queue.is_empty() && !self.is_full).then_some(Mono(0))
    }

    /// Begins the merges that are due.
    pub fn advance(&mut self, replicas: &mut Replicas, cx: &Context<'_, '_>, uploads: &Uploads) {
        if self.unusable.1 <= cx.now() {
            let until = cx.now().after_ms(RETRY_INTERVALS * cx.local.config.remote.interval_ms);
            self.unusable = (BTreeSet::new(), until);
            self.failed.clear();
        }
        for _ in 0..PLANS_MAX {
            let runs =
                || self.active.values().map(|merge| &merge.run[..]).chain(uploads.merged_runs());
            self.is_full = runs().count() >= MERGES_MAX
                || runs().flatten().map(|chunk| chunk.bytes).sum::<u64>()
                    >= cx.local.limits.chunk_bytes_max;
            if self.is_full {
                return;
            }
            let Some(log) = self.queue.pop_front() else { return };
            self.queued.remove(&log);
            if let Some(merge) = self.begin(replicas, cx, log) {
                self.read(replicas, log, merge);
            }
        }
    }

    pub fn on_store(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        uploads: &mut Uploads,
        log: LogId,
        result: StoreResult,
    ) {
        let mut merge = self.active.remove(&log).expect("it waits for its read");
        let chunk = merge.run[merge.done];
        let is_listed =
            replicas.metadata.manifest(merge.place).and_then(|m| m.object(chunk.name)).is_some();
        let is_usable = match result {
            _ if !is_listed || !replicas.partitions.leads(log) => return,
            Ok(StoreOk::Bytes(bytes)) => merge.take(&bytes).is_some(),
            Err(error)
                if error.kind != StoreErrorKind::NotFound && self.failed.insert(chunk.name) =>
            {
                return self
                    .warning
                    .report(cx.turn, &format!("cannot merge small chunks: {error}"));
            }
            _ => false,
        };
        if !is_usable {
            // The scrub confirms and reports a loss.
            self.unusable.0.insert(chunk.name);
        } else if merge.done < merge.run.len() {
            self.read(replicas, log, merge);
        } else {
            uploads.offer(log, merge.finish());
            self.continued.insert(log);
        }
    }

    fn begin(&self, replicas: &Replicas, cx: &Context<'_, '_>, log: LogId) -> Option<Merge> {
        let partition = replicas.partitions.get(&log).filter(|p| p.has_claimed())?;
        let (place, limits) = (partition.place(), &cx.local.limits);
        let chunks = &replicas.metadata.manifest(place)?.chunks;
        let is_usable = |chunk: &Chunk| !self.unusable.0.contains(&chunk.name);
        let bounds = Bounds::new(&partition.config, limits.chunk_bytes_max);
        let run = chunks[bounds.run(chunks, partition.start(), &is_usable)?].to_vec();
        let builder = ChunkBuilder::new(limits.chunk_block_bytes);
        Some(Merge { place, run, done: 0, builder, aborted: Vec::new() })
    }

    fn read(&mut self, replicas: &mut Replicas, log: LogId, merge: Merge) {
        let chunk = &merge.run[merge.done];
        let (key, len) = (chunk.name.key(merge.place), chunk.bytes + u64::from(chunk.footer_bytes));
        replicas.store_tasks.submit(StoreRequest::Get { key, at: 0, len }, Purpose::Merge(log));
        self.active.insert(log, merge);
    }
}

impl Merge {
    /// Appends the next chunk. None if it is corrupt, or a batch crosses one of its ends.
    fn take(&mut self, object: &Bytes) -> Option<()> {
        let chunk = self.run[self.done];
        let (Footer { mut aborted, .. }, mut batches) = chunk::open(&chunk, object)?;
        // A chunk that was truncated has more than the manifest lists.
        batches.retain(|batch| batch.base_offset() < chunk.next.wire());
        aborted.retain(|one| one.first < chunk.next);
        let is_exact = batches.first()?.base_offset() >= chunk.name.base.wire()
            && batches.last()?.next_offset() == chunk.next.wire();
        is_exact.then_some(())?;
        batches.into_iter().for_each(|batch| self.builder.push(batch));
        if mutant!(O25, false, true) {
            self.aborted.clear();
        }
        join(&mut self.aborted, aborted, chunk.name.base);
        self.done += 1;
        Some(())
    }

    fn finish(self) -> Merged {
        let appended_ms = self.run.iter().map(|chunk| chunk.appended_ms).fold(i64::MIN, i64::max);
        let (chunk, body) = self.builder.finish(self.run[0].name, appended_ms, self.aborted);
        Merged { run: self.run, chunk, body }
    }
}

/// Appends the aborted transactions of the chunk that begins at `base`.
///
/// One that spans both chunks is in both lists. If the log was truncated between them, the later
/// list knows better where it ends, and the earlier where it began.
fn join(all: &mut Vec<Aborted>, mut later: Vec<Aborted>, base: Offset) {
    for open in all.split_off(all.partition_point(|one| one.marker < base)) {
        let is_same = |one: &&mut Aborted| {
            one.producer_id == open.producer_id && (one.first < base || one.marker == open.marker)
        };
        match later.iter_mut().find(is_same) {
            Some(same) => same.first = same.first.min(open.first),
            None => all.push(Aborted { marker: Offset(base.0 - 1), ..open }),
        }
    }
    all.extend(later);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_aborted_transaction_is_listed_once_and_reaches_no_further_than_before() {
        let list = |all: &[(i64, u64, u64)]| -> Vec<Aborted> {
            let one = |&(producer_id, first, marker)| Aborted {
                producer_id,
                first: Offset(first),
                marker: Offset(marker),
            };
            all.iter().map(one).collect()
        };
        let mut all = list(&[(1, 0, 5), (2, 3, 12), (3, 4, 14), (4, 6, 30)]);
        join(&mut all, list(&[(2, 3, 12), (3, 11, 14), (2, 13, 25)]), Offset(10));
        assert_eq!(all, list(&[(1, 0, 5), (4, 6, 9), (2, 3, 12), (3, 4, 14), (2, 13, 25)]));
    }
}
