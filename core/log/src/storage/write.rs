//! Which log is written when, and how many at a time.
//!
//! A log waits until enough durable bytes have come together or the first of them has waited for
//! `write_linger_ms`. A checkpoint, or a cache that cannot shrink otherwise, makes it go at once,
//! and so do segments that are too far behind. Those that waited longest go first: they make the
//! largest pieces. A few pieces of different logs are under way at the same time, so that nothing
//! else in the store lane waits long behind them.
//!
//! Pieces that nothing waits for are *paced*: logs that fill at the same rate become due together,
//! and their writes in a row would hold up the journal's syncs for many milliseconds.
//!
//! With more than `crowded_logs` waiting, a write each second would cost more than the records in
//! it. Logs then linger for as long as appends go on, usually until the next checkpoint, which
//! writes them in [waves](super::waves).

mod invariants;

use super::waves::Waves;
use super::{Storage, StorageConfig};
use crate::disk::{DiskErrorKind, DiskOk, DiskOp, DiskResult, Done, LogFile, OpKind, SegmentStep};
use crate::id::{Generation, LogId, Offset};
use crate::io_errors::{Purpose, Verdict};
use crate::log::Log;
use crate::segment::Segment;
use crate::storage::Note;
use crate::time::{Mono, Now};
use crate::tracked::Tracked;
use crate::writer::{DirectoryOwner, DirectoryState, Progress};
use sordini_btree::BTreeSet;
use sordini_marks::Mark;
use std::collections::VecDeque;

/// The pause after a paced piece of the largest size, ns. In production that is 131 MB/s; under
/// more load the backlog grows until it ends the pacing.
const PAUSE_NS: u64 = 4_000_000;

/// In a crowd, a log lingers up to so many more times `write_linger_ms`.
pub(super) const CROWDED_LINGERS: u64 = 60;

/// The queues of logs that want to be written.
#[derive(Clone, Debug, Default)]
pub(super) struct Writes {
    /// To be written now.
    ready: VecDeque<LogId>,
    /// To be written at the pace. Logs that were written meanwhile are not taken out.
    paced: VecDeque<LogId>,
    /// When the next paced piece may start.
    paced_at: Mono,
    /// To be written at that time, if not sooner: whoever waits longest is in front. Logs that were
    /// written meanwhile are not taken out.
    dirty: VecDeque<(Mono, LogId)>,
    /// How many logs still wait in that queue.
    lingering: usize,
    /// When any log was last appended to.
    pub appended_at: Mono,
    pub waves: Waves,
    /// Pieces under way, except those of a wave.
    pieces: u32,
}

impl Writes {
    pub fn deadline(&self, config: &StorageConfig, is_paced: bool) -> Option<Mono> {
        let earliest = if is_paced { self.paced_at } else { Mono(0) };
        let due = match self.paced.is_empty() {
            true => self.dirty.front().map(|(due, _)| earliest.max(self.linger_end(config, *due))),
            false => Some(self.paced_at),
        };
        due.filter(|_| self.pieces < config.pieces_max)
    }

    /// Whether so many logs wait that none should be written for a few bytes.
    pub fn is_crowded(&self, config: &StorageConfig) -> bool {
        (self.lingering + self.waves.queued()) as u64 > config.crowded_logs
    }

    /// How many logs linger, and a time before which none of them was due.
    pub fn lingering(&self) -> (usize, Option<Mono>) {
        (self.lingering, self.dirty.front().map(|(due, _)| *due))
    }

    /// When a lingering log is written that would be `due` without a crowd.
    fn linger_end(&self, config: &StorageConfig, due: Mono) -> Mono {
        if !self.is_crowded(config) {
            return due;
        }
        let latest = due.after_ms(config.write_linger_ms.saturating_mul(CROWDED_LINGERS));
        self.appended_at.after_ms(config.write_linger_ms).clamp(due, latest)
    }

    /// Whether no piece is under way, and none stands ready.
    pub fn rest(&self) -> bool {
        self.pieces == 0 && self.ready.is_empty() && self.paced.is_empty() && self.waves.rest()
    }

    /// Pieces that are under way or queued, except those that only wait for the pace.
    pub fn pending(&self, is_paced: bool) -> usize {
        self.pieces as usize + self.ready.len() + if is_paced { 0 } else { self.paced.len() }
    }

    pub fn piece_gone(&mut self, id: LogId) {
        if !self.waves.piece_gone(id) {
            self.pieces -= 1;
        }
    }

    /// A log no longer waits in any queue: its turn has come, or it was deleted.
    pub fn dequeue(&mut self, log: &mut Log) {
        let writer = &mut log.writer;
        self.lingering -= usize::from(writer.due.take().is_some());
        (writer.ready, writer.is_paced, writer.awaits_wave) = (false, false, false);
    }

    /// Puts the log into the queue where it belongs, if it wants to be written at all.
    pub fn queue(&mut self, now: Now, config: &StorageConfig, log: &mut Log) {
        self.queue_among(now, config, log, self.is_crowded(config));
    }

    fn queue_among(&mut self, now: Now, config: &StorageConfig, log: &mut Log, is_crowded: bool) {
        if !log.wants_piece() || log.writer.ready {
            return;
        }
        let enough = log.waiting_bytes() >= config.write_bytes_min;
        // The sweep waits for it, and whoever reads.
        let unread = log.writer.owner != DirectoryOwner::Good;
        // What was begun is finished, over the ends of segments.
        let begun = log.written < log.writer.goal;
        let awaited = log.writer.target.is_some_and(|t| log.file_synced < t);
        let joins_wave = is_crowded && !enough;
        let due = now.mono.after_ms(config.write_linger_ms);
        if log.is_straight() || unread || awaited && !joins_wave {
            log.writer.ready = true;
            self.ready.push_back(log.dir.log);
        } else if awaited || joins_wave && log.lacks_files() {
            // A checkpoint that had to make thousands of files might not end in time.
            self.waves.push(due, log);
        } else if enough || begun {
            if !std::mem::replace(&mut log.writer.is_paced, true) {
                self.paced.push_back(log.dir.log);
            }
        } else if log.writer.due.is_none() {
            log.writer.due = Some(due);
            self.lingering += 1;
            self.dirty.push_back((due, log.dir.log));
        }
    }

    /// Queues logs that a checkpoint waits for. First those that would be next anyhow: they have
    /// most to write.
    pub fn queue_all(
        &mut self,
        now: Now,
        config: &StorageConfig,
        logs: &mut Tracked<Log>,
        ids: &BTreeSet<LogId>,
    ) {
        let wanted = |w: &&(Mono, LogId)| ids.contains(&w.1) && still_waits(logs, w);
        let first: Vec<_> = self.dirty.iter().filter(wanted).map(|(_, id)| *id).collect();
        let is_crowded = ids.len() as u64 > config.crowded_logs;
        for id in first.iter().chain(ids) {
            if let Some(log) = logs.get_mut(id) {
                self.queue_among(now, config, log, is_crowded);
            }
        }
    }

    /// Queues a log to be written now, whatever it waits for.
    pub fn hurry(&mut self, log: &mut Log) {
        if log.wants_piece() && !std::mem::replace(&mut log.writer.ready, true) {
            self.ready.push_back(log.dir.log);
        }
    }

    fn next_paced(&mut self, logs: &Tracked<Log>) -> Option<LogId> {
        let mut queued = std::iter::from_fn(|| self.paced.pop_front());
        queued.find(|id| logs.get(id).is_some_and(|log| log.writer.is_paced))
    }

    /// The first of those that may wait no longer. Whoever is `behind` catches up with few large
    /// pieces, not with many small ones, so whoever waited longest goes first then too.
    fn longest_waiting(
        &mut self,
        now: Now,
        config: &StorageConfig,
        behind: bool,
        logs: &Tracked<Log>,
    ) -> Option<LogId> {
        loop {
            let next = *self.dirty.front()?;
            if !behind && now.mono < self.linger_end(config, next.0) {
                return None;
            }
            self.dirty.pop_front();
            if still_waits(logs, &next) {
                return Some(next.1);
            }
        }
    }
}

/// Whether the log was not written since it came to the queue.
fn still_waits(logs: &Tracked<Log>, (due, id): &(Mono, LogId)) -> bool {
    logs.get(id).is_some_and(|log| log.writer.due == Some(*due))
}

impl Storage {
    /// Starts what may start: pieces of logs, steps of a checkpoint, things that a full disk
    /// refused.
    pub(super) fn pump(&mut self, now: Now, out: &mut Vec<DiskOp>) {
        self.asides.submit(now.mono, out);
        self.release_spares(now, out);
        self.release_pinned(now, out);
        if self.space.must_wait(now) {
            return;
        }
        self.removals.submit(out);
        while self.writes.pieces < self.config.pieces_max {
            let Some(id) = self.next_to_write(now) else { break };
            let most = self.config.piece_bytes_max.max(1);
            if let Some(log) = self.start_piece(now, id, out) {
                let bytes = if log.is_straight() { 0 } else { log.writer.piece_bytes().min(most) };
                let paced_at = Mono(now.mono.0 + PAUSE_NS * bytes / most);
                self.writes.paced_at = self.writes.paced_at.max(paced_at);
                self.writes.pieces += 1;
            }
        }
        self.start_wave(now, out);
        self.checkpointing.step(self.durable, out);
    }

    /// Starts the next piece of a log whose turn has come. Returns the log if there was one.
    pub(super) fn start_piece(
        &mut self,
        now: Now,
        id: LogId,
        out: &mut Vec<DiskOp>,
    ) -> Option<&mut Log> {
        self.reuse_spare(now, id, out);
        let log = self.logs.get_mut(&id)?;
        let missing = log.writer.directory == DirectoryState::Missing;
        if missing && self.removals.hold_name(&log.dir.name) {
            self.removals.wait_for_name(&log.dir);
            return None;
        }
        if log.writer.owner == DirectoryOwner::Good {
            log.writer.goal = log.synced;
        }
        if !log.start_piece(log.generation(self.boot), &self.config, out) {
            return None;
        }
        self.marks.mark_if(Mark::BatchSplit, log.writer.splits_a_batch());
        Some(log)
    }

    fn next_to_write(&mut self, now: Now) -> Option<LogId> {
        let id = match self.writes.ready.pop_front() {
            Some(id) => id,
            None if self.is_paced() && now.mono < self.writes.paced_at => return None,
            None => {
                // Those that have lingered come first, or busy logs could starve them.
                let behind = self.is_behind() && self.writes.paced.is_empty();
                let waited = self.writes.longest_waiting(now, &self.config, behind, &self.logs);
                waited.or_else(|| self.writes.next_paced(&self.logs))?
            }
        };
        if let Some(log) = self.logs.get_mut(&id) {
            self.writes.dequeue(log);
        }
        Some(id)
    }

    /// A log's files may have reached what a checkpoint waits for.
    pub(super) fn checkpoint_progress(&mut self, id: LogId) {
        self.checkpointing.progress(id, self.logs.get_mut(&id));
    }

    /// One operation of a piece came back.
    pub(super) fn segment_done(
        &mut self,
        now: Now,
        (id, generation): (LogId, Generation),
        step: SegmentStep,
        result: DiskResult,
        out: &mut Vec<DiskOp>,
        notes: &mut Vec<Note>,
    ) {
        let boot = self.boot;
        let log = self.logs.get(&id).filter(|l| l.generation(boot) == generation);
        // What a full disk did not let be made, the rest of its piece does not find; nor does
        // anybody wait for a piece of another life of the log.
        let follows = log.is_none_or(|l| l.writer.is_refused());
        let mut doubt = false;
        let full = match result {
            _ if step == SegmentStep::Looked => {
                if !self.read_owner(id, generation, &result, notes) {
                    return;
                }
                false
            }
            Err(e) if e.kind == DiskErrorKind::NotFound && follows => true,
            Err(e) => match self.failed(now, Purpose::Store, &e, notes) {
                Verdict::Fatal => return,
                verdict => {
                    doubt = verdict == Verdict::Doubt;
                    true
                }
            },
            Ok(_) => false,
        };
        let Some(log) = self.logs.get_mut(&id).filter(|l| l.generation(boot) == generation) else {
            self.marks.mark(Mark::PieceOutlived);
            return; // another life: the log was deleted or truncated
        };
        if doubt {
            log.writer.doubt();
        }
        match log.piece_done(step, full) {
            Progress::Waiting => return,
            Progress::Full => self.tell_all(id),
            Progress::Done { bytes } => {
                self.space.unwritten_bytes -= bytes;
                self.space.taken();
                if step == SegmentStep::Made {
                    self.lost_owners.remove(&id);
                }
                self.tell(id);
            }
        }
        self.log(id).invariants();
        self.writes.piece_gone(id);
        if matches!(step, SegmentStep::Looked | SegmentStep::Made) {
            self.sweep.next(&self.logs, &self.removals, out);
        }
        self.drop_segments(now, id, out);
        self.checkpoint_progress(id);
        if let Some(log) = self.logs.get_mut(&id) {
            self.writes.queue(now, &self.config, log);
        }
        self.trim_cache();
    }

    /// A log's directory does not say that it is the log's: it is looked at, and told again if need
    /// be.
    pub fn doubt(&mut self, now: Now, id: LogId) {
        if let Some(log) = self.logs.get_mut(&id) {
            log.writer.doubt();
            self.writes.queue(now, &self.config, log);
        }
    }

    /// What the directory of a log says was read. False if it says that it is another log's, which
    /// no fault of a disk comes to: then somebody has moved directories, and nothing may be written
    /// there.
    fn read_owner(
        &mut self,
        id: LogId,
        generation: Generation,
        result: &DiskResult,
        notes: &mut Vec<Note>,
    ) -> bool {
        let boot = self.boot;
        let Some(log) = self.logs.get_mut(&id).filter(|l| l.generation(boot) == generation) else {
            return true;
        };
        let path = log.file(LogFile::Metadata).path();
        let why = match result {
            Ok(DiskOk::Bytes(text)) => match crate::directory_owner::log_id(text) {
                Some(owner) if owner == id => {
                    log.writer.owner = DirectoryOwner::Good;
                    return true;
                }
                Some(owner) => {
                    let why = format!(
                        "{path}: expected {id}, found {owner}: the directory belongs to another \
                         log. Restore the directory of {id}; if this directory is the right one, \
                         remove the file and it is recreated"
                    );
                    self.stop(why, notes);
                    return false;
                }
                None => "it contains no log ID".to_owned(),
            },
            Ok(other) => panic!("a read returned {other:?}"),
            Err(e) => e.to_string(),
        };
        log.writer.owner = DirectoryOwner::Lost;
        self.lost_owners.insert(id);
        notes.push(Note::Warning(format!("{path}: {why}; rewriting it")));
        self.marks.mark(Mark::OwnerLost);
        true
    }

    /// A log whose segments cannot be read until its `partition.metadata` is rewritten.
    pub fn awaited_owner_file(&self) -> Option<LogId> {
        let is_lost = |log: &Log| log.writer.owner == DirectoryOwner::Lost;
        self.lost_owners.iter().copied().find(|id| self.logs.get(id).is_some_and(is_lost))
    }

    /// A log's new first offset is durable.
    pub(super) fn log_start_durable(&mut self, id: LogId, start: Offset) {
        if let Some(log) = self.logs.get_mut(&id) {
            log.durable_start = log.durable_start.max(start);
        }
    }

    /// Removes the files of segments that lie below the log's start, which is durable. What is not
    /// in files yet never gets there; but a checkpoint may vouch for a directory that the next
    /// piece makes, so that one is waited for.
    pub(super) fn drop_segments(&mut self, now: Now, id: LogId, out: &mut Vec<DiskOp>) {
        let Some(log) = self.logs.get_mut(&id) else { return };
        if log.writer.directory == DirectoryState::Made && !log.writer.busy() {
            self.space.unwritten_bytes -= log.skip_below_start();
        }
        let gone = log.drop_below_start();
        log.invariants();
        for segment in gone {
            let has_files = self.log(id).has_files(&segment);
            if has_files && self.keep_pinned(now, id, segment.name()) {
                continue;
            }
            let is_kept = has_files && self.keep_spare(now, id, &segment);
            self.log(id).unlink(&segment, is_kept, out);
        }
        self.checkpoint_progress(id);
    }

    /// Removes the files of segments that the log does not have any more.
    pub(super) fn unlink(&mut self, id: LogId, segments: &[Segment], out: &mut Vec<DiskOp>) {
        let Some(log) = self.logs.get_mut(&id) else { return };
        segments.iter().for_each(|segment| log.unlink(segment, false, out));
    }
}

impl Log {
    /// A rewritten segment has files even if it begins beyond the last that the writer created.
    fn has_files(&self, segment: &Segment) -> bool {
        segment.round > 0 || segment.base < self.writer.laid
    }

    /// Removes a segment's files, or only its indexes if it `is_spare`.
    fn unlink(&self, segment: &Segment, is_spare: bool, out: &mut Vec<DiskOp>) {
        let goes = |file: &LogFile| !(is_spare && matches!(file, LogFile::Segment(_)));
        if self.has_files(segment) {
            for file in segment.name().all_files().into_iter().filter(goes) {
                let kind = OpKind::Unlink { file: self.file(file) };
                out.push(DiskOp { kind, done: Done::Nothing });
            }
        }
    }
}
