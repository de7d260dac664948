//! The thread of the store lane.
//!
//! A checkpoint of many logs submits hundreds of short operations at once. While more are queued,
//! their completions and syncs are collected: the loop is woken once, and the syncs begin when all
//! their data are on the way to the device.

use crate::background::is_background;
use crate::store::{self, CACHED_WRITE_BYTES_MAX, Ran, SyncJob};
use crate::{FAST_SYNC_THREADS, SYNC_THREADS, Shared};
use sordini_log::disk::{Completion, DirName, DiskOk, OpKind};
use std::sync::atomic::Ordering;

/// The most completions and syncs that are collected. Each sync holds a file open.
const COLLECTED_MAX: usize = 64;
/// Fewer syncs gain nothing from starting their writes early.
const WRITEBACK_SYNCS_MIN: usize = 4;

#[derive(Default)]
struct Collected {
    completions: Vec<Completion>,
    syncs: Vec<SyncJob>,
}

impl Shared {
    pub(crate) fn store_thread(&self) {
        let mut collected = Collected::default();
        // Set while the last operation was a successful sync of the data directory, and another
        // was already queued: nothing can have changed since that this one must make durable.
        let mut is_root_synced = false;
        while let Some(op) = self.store.take() {
            let syncs_root = matches!(op.kind, OpKind::SyncDir { dir: DirName::Root });
            let is_repeated = syncs_root && is_root_synced;
            if !is_repeated && !is_short(&op.kind) {
                self.release(&mut collected);
            }
            let ran = match is_repeated {
                true => Ran::Over(op.done, Ok(DiskOk::Unit)),
                false if is_background(&op) => {
                    self.background.append(std::iter::once(op));
                    Ran::Elsewhere
                }
                false => store::run(&self.files, &self.removals, op),
            };
            let is_last = self.store.len() == 0;
            is_root_synced = syncs_root && !is_last && matches!(ran, Ran::Over(_, Ok(_)));
            if let Ran::Syncing(job) = &ran {
                self.completions.expect_sync(job.done);
            }
            match ran {
                Ran::Over(done, result) => {
                    collected.completions.push(self.completion(done, result));
                }
                Ran::Elsewhere => {}
                Ran::Syncing(job) if job.is_urgent() => self.start_sync(job),
                Ran::Syncing(job) => collected.syncs.push(job),
            }
            if is_last || collected.completions.len().max(collected.syncs.len()) >= COLLECTED_MAX {
                self.release(&mut collected);
            }
            self.store.finish();
        }
        self.background.close();
        self.syncs.close();
        self.removals.close();
    }

    fn release(&self, Collected { completions, syncs }: &mut Collected) {
        if !completions.is_empty() {
            self.completions.wake(self.completions.append(completions));
        }
        if syncs.len() >= WRITEBACK_SYNCS_MIN {
            syncs.iter().for_each(SyncJob::start_writeback);
        }
        syncs.drain(..).for_each(|job| self.start_sync(job));
    }

    fn start_sync(&self, job: SyncJob) {
        let awake = match self.slow_sync.load(Ordering::Relaxed) {
            _ if job.is_urgent() => usize::MAX,
            true => SYNC_THREADS,
            false => FAST_SYNC_THREADS,
        };
        assert!(self.syncs.push(job, awake).is_ok(), "only this thread closes it");
    }
}

/// Whether an operation normally waits for no device while it is in the lane.
fn is_short(kind: &OpKind) -> bool {
    match kind {
        OpKind::Write { data, sync: false, .. } => data.len() <= CACHED_WRITE_BYTES_MAX,
        OpKind::MakeDir { .. } => true,
        _ => kind.syncs_beside().is_some(),
    }
}
