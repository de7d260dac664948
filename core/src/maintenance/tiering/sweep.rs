//! The controller deletes the objects that no manifest and no cut names.
//!
//! It keeps no durable list of them, because a put can land at any later time. It lists a
//! partition's objects after a deletion, and all objects after its election and periodically.

use super::Warning;
use super::cuts::Cuts;
use super::verdict::{Verdict, judge};
use crate::context::Context;
use crate::metadata::PartitionId;
use crate::metadata::remote::{CHUNK_PREFIX, CUT_PREFIX, partition_prefix};
use crate::replicas::Replicas;
use crate::replicas::remote::Purpose;
use crate::seam::store::{StoreOk, StoreRequest, StoreResult};
use sordini_btree::BTreeSet;
use sordini_log::Mono;
use sordini_marks::Mark;

/// Task intervals between two listings of all chunks: an hour by default.
const FULL_INTERVALS: u64 = 120;
/// Deletions in flight.
const DELETES_MAX: usize = 16;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Sweeper {
    /// The prefixes of the next round.
    dirty: BTreeSet<String>,
    /// The prefixes with chunks that only cuts still need.
    held: BTreeSet<String>,
    /// The rest of this round, last first, each with the key at which its listing continues.
    round: Vec<(String, Option<String>)>,
    /// The prefix of the last listing, and the garbage that it found.
    page: (String, Vec<String>),
    in_flight: usize,
    due: Mono,
    full_due: Mono,
    warning: Warning,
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

    pub fn deadline(&self) -> Option<Mono> {
        match self.in_flight {
            0 if self.round.is_empty() && self.page.1.is_empty() => Some(self.due),
            0 => Some(Mono(0)),
            _ => None,
        }
    }

    pub fn advance(&mut self, replicas: &mut Replicas, cx: &Context<'_, '_>, owns_store: bool) {
        let (now, interval_ms) = (cx.now(), cx.local.config.remote.interval_ms);
        if self.deadline().is_none_or(|due| now < due) {
            return;
        }
        if !owns_store || !replicas.is_controller() {
            let (due, warning) = (now.after_ms(interval_ms), self.warning.clone());
            *self = Sweeper { due, warning, ..Sweeper::default() };
            return;
        }
        self.due = now.after_ms(interval_ms);
        let (tasks, garbage) = (&mut replicas.store_tasks, &mut self.page.1);
        for key in garbage.drain(garbage.len().saturating_sub(DELETES_MAX)..) {
            tasks.submit(StoreRequest::Delete { key }, Purpose::Sweep);
            self.in_flight += 1;
        }
        if self.in_flight > 0 {
            return;
        }
        if self.round.is_empty() {
            if self.full_due <= now || self.dirty.contains(CHUNK_PREFIX) {
                self.full_due = now.after_ms(FULL_INTERVALS * interval_ms);
                self.dirty = BTreeSet::from_iter([CHUNK_PREFIX, CUT_PREFIX].map(String::from));
            }
            self.round.extend(std::mem::take(&mut self.dirty).into_iter().map(|p| (p, None)));
        }
        if let Some((prefix, after)) = self.round.pop() {
            (self.page.0, self.in_flight) = (prefix.clone(), 1);
            tasks.submit(StoreRequest::List { prefix, after }, Purpose::Sweep);
        }
    }

    pub fn on_store(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        cuts: &Cuts,
        result: StoreResult,
    ) {
        self.in_flight -= 1;
        match result {
            Ok(StoreOk::Keys { mut keys, has_more }) => {
                if has_more {
                    self.round.push((self.page.0.clone(), keys.last().cloned()));
                }
                let Some(schedule) = cuts.schedule(replicas) else {
                    return self.full_due = Mono(0);
                };
                keys.retain(|key| {
                    let verdict = judge(&replicas.metadata, cx.local, schedule, key);
                    if let Verdict::Hold(place) = verdict {
                        self.held.insert(partition_prefix(place));
                    }
                    verdict == Verdict::Delete
                });
                self.page.1 = keys;
            }
            Ok(_) => replicas.store.marks().mark(Mark::ChunkDeleted),
            Err(error) => {
                self.warning.report(cx.turn, &format!("cannot delete expired objects: {error}"));
                self.dirty.insert(self.page.0.clone());
                self.page.1.clear();
            }
        }
    }
}
