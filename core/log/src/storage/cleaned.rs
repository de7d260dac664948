//! What a cleaning has written takes the place of what it was made from.
//!
//! | step                             | read is       | a crash before the next step        |
//! |----------------------------------|---------------|-------------------------------------|
//! | [`Storage::replace`]: all synced | the old files | leaves new ones that nobody knows   |
//! | a checkpoint names the new ones  | the old files | the same                            |
//! | it is durable                    | the new files | leaves old ones, which are replaced |
//! | so is another one                | the new files | leaves old ones that nobody knows   |
//! | [`LINGER_MS`] later: unlink      | the new files |                                     |
//!
//! So what a start reads is what was read before it. The old files wait for another checkpoint,
//! since a start may have to believe the one before the last; and then for a while, for answers
//! that are on their way to clients.

use super::{Note, Storage};
use crate::clean::{CleanPoint, Cleaned};
use crate::disk::{DiskOp, Done, FileName, OpKind};
use crate::id::{LogId, Offset, SegmentName};
use crate::log::{Log, Unnamed};
use crate::segment::Segment;
use crate::span::{Span, Spans};
use crate::time::Now;
use crate::writer::{DirectoryOwner, DirectoryState};
use sordini_marks::Mark;
use sordini_mutant::mutant;

/// How long replaced files are kept.
const LINGER_MS: u64 = 5000;

impl Log {
    /// The segments as they will be, and how far they are compacted then.
    pub fn renewed(&self) -> (Vec<Segment>, CleanPoint) {
        let Some(Unnamed { cleaned, .. }) = &self.cleaned else {
            return (self.segments.clone(), self.clean);
        };
        let stays = |s: &&Segment| cleaned.sources.binary_search(&s.name()).is_err();
        let stay = self.segments.iter().filter(stays);
        let written = cleaned.segments.iter().filter(|s| s.next > self.durable_start);
        let mut segments: Vec<Segment> = stay.chain(written).copied().collect();
        segments.sort_unstable_by_key(|s| s.base);
        let in_order = segments.is_sorted_by(|a, b| a.next <= b.base);
        assert!(in_order, "{}: {segments:?}, of {:?} and {cleaned:?}", self.dir.log, self.segments);
        (segments, cleaned.point)
    }

    /// What cannot be read of the segments as they will be.
    pub fn faulty_then(&self) -> Spans {
        let mut faulty = self.faulty.clone();
        for span in self.cleaned.iter().flat_map(|unnamed| unnamed.cleaned.mended.iter()) {
            faulty.remove(span.from, span.to);
        }
        faulty
    }

    /// Everything from `to` on was cut off: also of what has no name yet. Returns the segments of
    /// it that are gone.
    pub fn cut_cleaned(&mut self, to: Offset) -> Vec<Segment> {
        let Some(Unnamed { cleaned, .. }) = &mut self.cleaned else { return Vec::new() };
        let kept = cleaned.segments.partition_point(|s| s.base < to);
        let gone = cleaned.segments.split_off(kept);
        if let Some(last) = cleaned.segments.last_mut() {
            last.next = last.next.min(to);
        }
        // A new segment may take the name of a truncated source.
        cleaned.sources.retain(|name| name.base() < to);
        cleaned.mended.remove(to, Offset(u64::MAX));
        gone
    }

    /// A checkpoint is taken: it names what a cleaning has written.
    pub fn name_cleaned(&mut self, number: u64) {
        if let Some(unnamed) = &mut self.cleaned {
            unnamed.checkpoint = Some(number);
        }
        mutant!(R13, self.mend_sources(), ());
    }

    /// Damage that was found in a source after it had been copied is not in the new files, and its
    /// mark would not match their batch boundaries.
    fn mend_sources(&mut self) {
        let Some(Unnamed { cleaned, .. }) = &mut self.cleaned else { return };
        let is_source = |s: &&Segment| cleaned.sources.binary_search(&s.name()).is_ok();
        for source in self.segments.iter().filter(is_source) {
            for mark in self.faulty.iter().filter(|m| m.from < source.next && source.base < m.to) {
                cleaned.mended.add(mark.from.max(source.base), mark.to.min(source.next));
            }
        }
    }
}

impl Storage {
    /// How far the segments of a log are compacted.
    pub fn clean_point(&self, log: LogId) -> CleanPoint {
        self.log(log).clean
    }

    /// Segments up to here may be compacted: a start would find them as they are.
    pub fn checkpointed(&self, log: LogId) -> Offset {
        self.log(log).checkpointed
    }

    /// The cleaning of a log that was begun last.
    pub fn round(&self, log: LogId) -> u32 {
        self.log(log).round
    }

    /// Whether what was compacted of a log waits for a checkpoint.
    pub fn needs_checkpoint(&self, log: LogId) -> bool {
        self.log(log).cleaned.is_some()
    }

    /// Whether anything that was compacted does.
    pub fn has_cleaned(&self) -> bool {
        let waits = |log: &Log| log.cleaned.is_some() || !log.replaced.is_empty();
        let mut dirty = self.logs.dirty().iter().filter_map(|id| self.logs.get(id));
        self.replaced.is_empty() && dirty.any(waits)
    }

    /// Whether files that a cleaning of this log made obsolete still take up space.
    pub fn has_replaced(&self, log: LogId) -> bool {
        self.needs_checkpoint(log) || !self.log(log).replaced.is_empty()
    }

    /// Whether so many bytes may be written though nobody needs them now.
    pub fn has_room_for(&self, now: Now, bytes: u64) -> bool {
        let wanted = self.config.reserve_bytes.saturating_add(self.space.unwritten_bytes);
        now.disk_free > wanted.saturating_add(wanted / 4).saturating_add(bytes)
    }

    /// Whether the next batch of a log begins a new segment, so that its last one is complete.
    pub fn is_closed(&self, log: LogId) -> bool {
        self.log(log).writer.closed
    }

    /// A cleaning of the log begins. Returns its number, or none if the log is not ready for one:
    /// what the last one wrote has no name yet, or leftovers of a former life may lie about.
    pub fn begin_cleaning(&mut self, log: LogId) -> Option<u32> {
        let log = self.log_mut(log);
        let home = (log.writer.directory, log.writer.owner);
        let ready = home == (DirectoryState::Made, DirectoryOwner::Good) && !log.writer.unswept;
        if log.cleaned.is_some() || !ready {
            return None;
        }
        log.round += 1;
        log.is_cleaned = true;
        Some(log.round)
    }

    /// The cleaning of a log ends early. What it has written goes.
    pub fn give_up_cleaning(&mut self, log: LogId, written: Vec<OpKind>, out: &mut Vec<DiskOp>) {
        let Some(log) = self.logs.get_mut(&log) else { return };
        log.is_cleaned = false;
        out.extend(written.into_iter().map(|kind| DiskOp { kind, done: Done::Nothing }));
        self.marks.mark(Mark::CleaningGivenUp);
    }

    /// A cleaning is over: what it wrote counts once a checkpoint is durable that names it.
    pub fn replace(&mut self, log: LogId, cleaned: Cleaned) {
        let log = self.log_mut(log);
        assert!(log.cleaned.is_none() && cleaned.round == log.round, "one cleaning at a time");
        log.is_cleaned = false;
        log.cleaned = Some(Unnamed { cleaned, checkpoint: None });
    }

    /// A checkpoint is durable: what it names counts, and what only the one before the last named
    /// goes.
    pub(super) fn adopt_cleaned(&mut self, now: Now, number: u64, notes: &mut Vec<Note>) {
        let goes = now.mono.after_ms(LINGER_MS);
        for id in &self.logs.dirty().clone() {
            let Some(log) = self.logs.get_mut(id) else { continue };
            let is_known = |name: &SegmentName| {
                self.replaced.iter().any(|(_, of, known)| (of, known) == (id, name))
            };
            let old: Vec<_> = log.replaced.iter().copied().filter(|name| !is_known(name)).collect();
            self.replaced.extend(old.into_iter().map(|name| (goes, *id, name)));
            if log.cleaned.as_ref().is_none_or(|unnamed| unnamed.checkpoint != Some(number)) {
                continue;
            }
            let named = log.faulty_then();
            mutant!(R13, log.mend_sources(), ());
            if log.faulty_then() != named {
                notes.push(Note::CheckpointWanted); // a restart would replay the obsolete marks
            }
            let (segments, clean) = log.renewed();
            let unnamed = log.cleaned.take().expect("just seen");
            let before = std::mem::replace(&mut log.segments, segments);
            // What lies below the start by now has never been read.
            let unread = unnamed.cleaned.segments.iter().filter(|s| s.next <= log.durable_start);
            let sources = unnamed.cleaned.sources;
            let replaced = before.iter().filter(|s| sources.binary_search(&s.name()).is_ok());
            log.replaced.extend(replaced.chain(unread).map(Segment::name));
            log.clean = clean;
            for Span { from, to } in unnamed.cleaned.mended.iter().copied() {
                log.faulty.remove(from, to);
                notes.push(Note::Mended { log: *id, from, to });
            }
            // What memory has is as it was: without what was lost, or with records of which nobody
            // knows any more that they were aborted.
            let mended = unnamed.cleaned.mended.iter().last().map_or(Offset(0), |span| span.to);
            self.cached_bytes -= log.forget(clean.through.max(mended));
            log.invariants();
            self.marks.mark(Mark::Compacted);
            notes.push(Note::Cleaned { log: *id, horizon: clean.horizon });
        }
    }

    /// Removes segments that were replaced a while ago.
    pub(super) fn remove_replaced(&mut self, now: Now, out: &mut Vec<DiskOp>) {
        while let Some((_, id, name)) = self.replaced.pop_front_if(|(at, ..)| *at <= now.mono) {
            let Some(log) = self.logs.get_mut(&id) else { continue };
            log.replaced.retain(|replaced| *replaced != name);
            if self.keep_pinned(now, id, name) {
                continue;
            }
            for file in name.all_files() {
                let file = FileName::Log(self.log(id).dir.clone(), file);
                out.push(DiskOp { kind: OpKind::Unlink { file }, done: Done::Nothing });
            }
        }
    }
}
