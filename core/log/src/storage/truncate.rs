//! Truncating a log, and restarting it empty at another offset.

use super::{After, Storage};
use crate::clean::CleanPoint;
use crate::id::{Epoch, GroupSeq, LogId, Offset};
use crate::journal::Frame;
use crate::log::Log;
use crate::segment::Segment;
use crate::tail::Tail;
use bytes::Bytes;

impl Log {
    /// Unsynced writes of batches from `to` on may share a block with the batches before, which a
    /// power failure would destroy. So the last of those counts as unsynced again.
    pub(crate) fn resync_last_block(&mut self, to: Offset) {
        let is_dirty = self.file_synced < self.written || self.writer.overshoots();
        let is_here = self.segments.last().is_some_and(|s| self.file_synced < s.next);
        if is_dirty && is_here && to <= self.file_synced {
            self.file_synced = Offset(to.0 - 1);
            self.checkpointed = self.checkpointed.min(self.file_synced);
        }
    }

    /// Forgets the start offset and compaction, so that a truncation to 0 leaves a new log.
    /// Returns the segments that a cleaning wrote and no checkpoint names yet.
    pub(super) fn rewind(&mut self) -> Vec<Segment> {
        (self.start, self.durable_start) = (Offset(0), Offset(0));
        (self.clean, self.tail) = (CleanPoint::default(), Tail::default());
        (self.writer.stale, self.writer.mend) = (None, None);
        self.missing.clear();
        self.cleaned.take().map(|unnamed| unnamed.cleaned.segments).unwrap_or_default()
    }
}

impl Storage {
    /// Removes everything from `to` on, which is where a batch begins. The log is in another
    /// generation from now on: what was under way for the removed part is dropped when it comes
    /// back.
    pub fn truncate(&mut self, log: LogId, to: Offset) -> GroupSeq {
        self.cut(log, to, Frame::Truncate { log, to })
    }

    /// Empties a log, which continues at `start`. The record before had the epoch `previous`, and
    /// `state` is an opaque snapshot. A recovery finds the log as it was, or with the snapshot.
    ///
    /// Unless `start` is above the log's own, nothing of the old log remains, not even its
    /// compaction point.
    pub fn restart(
        &mut self,
        log: LogId,
        start: Offset,
        previous: Epoch,
        state: &Bytes,
    ) -> GroupSeq {
        let piece_bytes =
            (self.config.journal.group_bytes_max as usize).min(self.batch_bytes_max());
        for at in (0..state.len()).step_by(piece_bytes) {
            let bytes = state.slice(at..state.len().min(at + piece_bytes));
            self.put(Frame::State { log, bytes });
        }
        let state_bytes = state.len() as u64;
        let frame = Frame::Restart { log, start, previous, state_bytes };
        let mut unnamed = Vec::new();
        if start <= self.start(log) {
            unnamed = self.log_mut(log).rewind();
            // Start offsets of the old log must not delete segments of the new one.
            self.after
                .retain(|(_, what)| !matches!(what, After::DropSegments(of, _) if *of == log));
        }
        // The new log may come to the names and offsets of its spares.
        self.spares.expire(log);
        self.pins.expire(log);
        let seq = self.cut(log, self.start(log), frame);
        self.after.push_back((seq, After::Unlink(log, unnamed)));
        let entry = self.logs.get_mut(&log).expect("the log exists");
        // Batches below the old start may still be in memory, and on their way to their segment.
        self.cached_bytes -= entry.cache.bytes();
        self.space.unwritten_bytes -= entry.appended_bytes - entry.written_bytes;
        entry.restart(seq, start);
        entry.invariants();
        self.after.push_back((seq, After::DropSegments(log, start)));
        seq
    }

    fn cut(&mut self, log: LogId, to: Offset, frame: Frame) -> GroupSeq {
        self.marks.mark(sordini_marks::Mark::LogTruncated);
        self.tell_until(log, to);
        let seq = self.put(frame);
        let entry = self.logs.get_mut(&log).expect("the log exists");
        if entry.writer.busy() {
            self.writes.piece_gone(log);
        }
        let mut gone = entry.truncate(seq, to);
        gone.segments.extend(entry.cut_cleaned(to));
        if entry.writer.recycled.take_if(|file| file.segment >= to).is_some() {
            self.spares.forget_reused(log);
        }
        self.replaced.retain(|(_, id, name)| (*id, name.base() < to) != (log, false));
        entry.invariants();
        self.cached_bytes -= gone.cached_bytes;
        self.space.unwritten_bytes -= gone.unwritten_bytes;
        if gone.joined {
            self.joined.push_back((seq, log));
        }
        self.after.push_back((seq, After::Unlink(log, gone.segments)));
        self.checkpointing.cut(log, to, seq);
        self.checkpoint_progress(log);
        seq
    }
}
