//! Keeps the files of deleted segments for a while, so that the same log can overwrite them.
//!
//! An overwrite allocates nothing, so its sync need not wait for the file system's own journal. A
//! file serves only its own log: all its old batches then have lower offsets than the new segment.
//!
//! A spare keeps its name until it is reused, so after a crash the sweep removes it like any other
//! file below the log start offset. [`crate::recycled`] deals with the old bytes of a reused file.

use super::Storage;
use crate::disk::{DiskOp, Done, LogFile, OpKind};
use crate::id::{LogId, Offset};
use crate::recycled::Recycled;
use crate::segment::Segment;
use crate::time::{Mono, Now};
use sordini_marks::Mark;
use std::collections::VecDeque;

/// Spares are kept only while the free space above the reserve is this many times their size.
const FREE_SPACE_FACTOR: u64 = 4;

/// Files that hold deleted records, in the order of their deadlines.
#[derive(Clone, Debug, Default)]
pub(super) struct Spares {
    files: VecDeque<Spare>,
    pub bytes: u64,
    /// How many were reused since the start.
    pub reused: u64,
}

#[derive(Clone, Copy, Debug)]
struct Spare {
    log: LogId,
    /// The base offset in its name. `None` once it is reused, as the log's [`Recycled`] file.
    base: Option<Offset>,
    bytes: u64,
    /// When its deleted records must leave the disk.
    until: Mono,
}

impl Spares {
    pub fn deadline(&self) -> Option<Mono> {
        self.files.front().map(|spare| spare.until)
    }

    /// Forgets the spares of a log whose directory is removed.
    pub fn forget(&mut self, log: LogId) {
        self.retain(|spare| spare.log != log);
    }

    /// Makes the spares of a log due, before it writes again.
    pub fn expire(&mut self, log: LogId) {
        self.files.iter_mut().filter(|spare| spare.log == log).for_each(|s| s.until = Mono(0));
        self.files.make_contiguous().sort_by_key(|spare| spare.until);
    }

    /// Forgets the file that a log has reused.
    pub fn forget_reused(&mut self, log: LogId) {
        self.retain(|spare| (spare.log, spare.base) != (log, None));
    }

    fn retain(&mut self, keep: impl Fn(&Spare) -> bool) {
        self.files.retain(keep);
        self.bytes = self.files.iter().map(|spare| spare.bytes).sum();
    }
}

impl Storage {
    /// Removes all deleted records that were kept for recycling, and keeps none from now on. For a
    /// shutdown.
    pub fn stop_recycling(&mut self, now: Now, out: &mut Vec<DiskOp>) {
        self.config.recycle.bytes_max = 0;
        self.release_spares(now, out);
    }

    /// Keeps the file of a segment below the log start offset, if the log is likely to need it.
    pub(super) fn keep_spare(&mut self, now: Now, id: LogId, segment: &Segment) -> bool {
        if self.forget_recycled(id, segment.base) {
            // Its old bytes have an earlier deadline.
            return false;
        }
        let (log, config) = (self.log(id), self.config.recycle);
        let bytes = self.spares.bytes + segment.bytes;
        let is_busy = log.writer.rolled_at.is_some_and(|at| now.mono < at.after_ms(config.keep_ms));
        let is_kept = is_busy
            && segment.round == 0
            && segment.bytes >= config.file_bytes_min.max(1)
            // After a truncation, it may not be known where its own batches end.
            && log.vague.is_none()
            && self.has_room_for_spares(now, bytes);
        if is_kept {
            let (base, until) = (Some(segment.base), now.mono.after_ms(config.keep_ms));
            self.spares.files.push_back(Spare { log: id, base, bytes: segment.bytes, until });
            self.spares.bytes = bytes;
        }
        is_kept
    }

    /// Whether a deleted segment was being written to a recycled file.
    pub(super) fn forget_recycled(&mut self, id: LogId, base: Offset) -> bool {
        let file = self.log_mut(id).writer.recycled.take_if(|file| file.segment == base);
        file.inspect(|_| self.spares.forget_reused(id)).is_some()
    }

    /// Before a log's next piece: if that begins a segment, gives it a spare.
    pub(super) fn reuse_spare(&mut self, now: Now, id: LogId, out: &mut Vec<DiskOp>) {
        let Some(log) = self.logs.get_mut(&id) else { return };
        let Some((segment, at)) = log.next_write() else { return };
        match log.writer.recycled {
            Some(file) if file.segment == segment => return,
            Some(_) => {
                log.cut_recycled(out);
                log.writer.recycled = None;
                self.spares.forget_reused(id);
            }
            None => {}
        }
        if at > 0 {
            return;
        }
        log.writer.rolled_at = Some(now.mono);
        // The piece would first truncate the file, in case an earlier process has left one.
        if log.writer.unswept || log.writer.stale.is_some() {
            return;
        }
        // The newest has the most time to be overwritten.
        let mut own = self.spares.files.iter_mut().rev().filter(|spare| spare.log == id);
        let Some((base, len)) = own.find_map(|spare| Some((spare.base.take()?, spare.bytes)))
        else {
            return;
        };
        let [from, to] = [base, segment].map(|base| log.file(LogFile::Segment(base.into())));
        // If this fails, the piece creates a file, and the sweep removes the spare.
        let recycle = OpKind::Recycle { from, to: to.clone() };
        // The file may go on with batches that were truncated, and whose offsets are yet to come.
        let cut = OpKind::Truncate { file: to, len };
        out.extend([recycle, cut].map(|kind| DiskOp { kind, done: Done::Nothing }));
        log.writer.recycled = Some(Recycled::new(segment, len));
        self.spares.reused += 1;
        self.marks.mark(Mark::SegmentRecycled);
    }

    /// Removes the deleted records whose time is up, or whose space is needed.
    pub(super) fn release_spares(&mut self, now: Now, out: &mut Vec<DiskOp>) {
        while let Some(&Spare { log, base, bytes, until }) = self.spares.files.front()
            && (until <= now.mono || !self.has_room_for_spares(now, self.spares.bytes))
        {
            self.spares.files.pop_front();
            self.spares.bytes -= bytes;
            let Some(log) = self.logs.get_mut_unmarked(&log) else { continue };
            match base {
                Some(base) => {
                    let file = log.file(LogFile::Segment(base.into()));
                    out.push(DiskOp { kind: OpKind::Unlink { file }, done: Done::Nothing });
                }
                None => self.marks.mark_if(Mark::RecycledFileCut, log.cut_recycled(out)),
            }
        }
    }

    fn has_room_for_spares(&self, now: Now, bytes: u64) -> bool {
        bytes <= self.config.recycle.bytes_max
            && !self.space.full
            && !self.journal.is_refused()
            && self.has_room_for(now, bytes.saturating_mul(FREE_SPACE_FACTOR))
    }
}
