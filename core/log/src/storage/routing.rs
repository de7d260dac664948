//! Chooses between the journal and a direct segment write, by the bytes that wait for a commit.
//!
//! A direct write saves the journal's copy, but costs a sync of its own before the journal's. That
//! pays only when the disk's bandwidth is the limit, and only for a log with enough bytes. So a
//! batch that could be written directly is *held* until the journal starts its next commit batch,
//! which it would have waited for anyway. See `docs/internals/journal.md`.

use super::Storage;
use crate::id::{GroupSeq, LogId};
use crate::log::Log;
use crate::writer::{DirectoryOwner, DirectoryState};
use sordini_btree::BTreeSet;
use sordini_marks::Mark;
use sordini_mutant::mutant;

/// A log needs this fraction of `straight_bytes_min` for a direct write ...
const LOG_SHARE: u64 = 4;
/// ... in batches of this fraction, since the journal still gets the last block of each.
const BATCH_SHARE: u64 = 32;

/// The logs whose route is not decided yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Held {
    logs: BTreeSet<LogId>,
    /// At least the bytes that they will add to the journal.
    pub bytes: u64,
    /// The last durable commit batch when the routes were last decided.
    decided: GroupSeq,
}

impl Storage {
    /// Whether a batch of this size may bypass the journal. Recovery replays the metadata log from
    /// the journal, so its batches never do.
    pub(super) fn may_go_straight(&self, log: &Log, bytes: u64) -> bool {
        let home = (log.writer.directory, log.writer.owner);
        bytes >= 2 * self.config.straight_grain_bytes
            && bytes >= self.config.straight_bytes_min / BATCH_SHARE
            && mutant!(S17, log.dir.log != LogId::METADATA, true)
            && home == (DirectoryState::Made, DirectoryOwner::Good)
            && log.vague.is_none()
            && mutant!(S14, log.proof.is_some_and(|seq| seq <= self.durable), true)
            && !self.space.full
            && self.is_serving()
    }

    /// Routes the last `bytes` of a log, which are not in the journal. Behind a direct write, they
    /// are routed when that completes.
    pub(super) fn route(&mut self, id: LogId, bytes: u64) {
        self.untold.insert(id);
        let log = self.log(id);
        if !(log.is_straight() || self.may_go_straight(log, bytes) && self.try_straight(id)) {
            self.held.logs.insert(id);
            self.held.bytes += bytes;
        }
    }

    /// Decides for all held logs, if the journal is ready for a commit batch or has completed one.
    pub(super) fn release_held(&mut self) {
        if self.journal.is_writing() && self.held.decided == self.durable {
            return;
        }
        (self.held.bytes, self.held.decided) = (0, self.durable);
        while let Some(id) = self.held.logs.pop_first() {
            if self.untold.contains(&id) && !self.log(id).is_straight() && !self.try_straight(id) {
                self.marks.mark(Mark::HeldForJournal);
                self.tell_all(id);
            }
        }
    }

    /// Queues a direct write of the log, if that pays.
    fn try_straight(&mut self, id: LogId) -> bool {
        let (log, min) = (self.log(id), self.config.straight_bytes_min);
        let sizes = log.cache.from(log.told).map(|batch| batch.bytes.len() as u64);
        let saved: u64 = sizes.filter(|bytes| self.may_go_straight(log, *bytes)).sum();
        // Behind other segment writes, the journal is faster for all but the largest.
        let is_queued = self.writes.pending(self.is_paced()) >= self.config.pieces_max as usize;
        let needed = if is_queued { min } else { min.div_ceil(LOG_SHARE) };
        if saved < needed.max(1) || !self.has_unsynced_bytes(min) {
            return false;
        }
        self.marks.mark(Mark::DirectWriteBegun);
        self.marks.mark_if(Mark::StraightUnderLoad, saved < min);
        let log = self.logs.get_mut(&id).expect("it was just read");
        log.straight_end = log.end;
        self.writes.hurry(log);
        true
    }

    /// Whether at least `min` bytes of all logs are not durable.
    fn has_unsynced_bytes(&self, min: u64) -> bool {
        let mut bytes = self.journal.unsynced_bytes();
        self.untold.iter().map(|id| self.log(*id)).any(|log| {
            bytes += log.appended_bytes - log.told_bytes;
            bytes >= min
        })
    }
}
