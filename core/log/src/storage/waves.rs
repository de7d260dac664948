//! Small pieces of many logs are written in waves: first all writes, then all syncs.
//!
//! A checkpoint needs a sync of every log that has changed, and a new log needs five. One after the
//! other, each sync waits for its data, then for the file system's metadata, then for a flush. In a
//! wave the disk writes the data together, and the first sync takes the metadata of all.
//!
//! A commit batch may have to wait for a whole wave. So while appends go on, waves are small and
//! have pauses between them. They grow, and lose their pauses, only as far as they must to be done
//! before the journal is full.

use super::Storage;
use super::write::CROWDED_LINGERS;
use crate::disk::{DirName, DiskOp, FileName, LogFile, OpKind};
use crate::id::LogId;
use crate::log::Log;
use crate::time::{Mono, Now};
use sordini_btree::BTreeSet;
use sordini_marks::Mark;
use sordini_mutant::mutant;
use std::collections::VecDeque;

/// A wave has up to so many times `pieces_max` pieces, with so many times `piece_bytes_max` bytes.
const WAVE_FACTOR: u64 = 4;
/// The pieces of a wave beside appends.
const SMALL_WAVE: u32 = 4;
/// In production that is 200 pieces a second: a fifth of a volume with 3,000 IOPS.
const WAVES_PER_LINGER: u64 = 50;
/// A wave of an awaited checkpoint takes at least this fraction of the queue.
const AWAITED_WAVES: usize = 1024;
/// A journal that fills within so many lingers needs throughput, and so few checkpoints.
const EARLY_LINGERS_MIN: u64 = 4;

/// How much of the disk a checkpoint of many logs may take from appends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Urgency {
    /// Only the journal needs it: a quarter.
    #[default]
    Background,
    /// A compaction, repair or backup waits: half.
    Awaited,
    /// The node is stopping: all.
    Immediate,
}

/// The logs that wait for a wave, and the wave under way.
#[derive(Clone, Debug, Default)]
pub(super) struct Waves {
    /// Each with the time until which it waits for a full wave. Logs that were written meanwhile
    /// are not taken out.
    queue: VecDeque<(Mono, LogId)>,
    running: BTreeSet<LogId>,
    /// When the last wave began, until its end is noticed.
    began: Option<Mono>,
    pause_until: Mono,
    /// How much of the journal was used when the last wave began, or the queue got its first log.
    journal_used: u64,
    /// Of the checkpoint under way.
    pub urgency: Urgency,
    /// When the last checkpoint was taken.
    checkpoint_at: Mono,
}

impl Waves {
    pub fn queued(&self) -> usize {
        self.queue.len()
    }

    pub fn rest(&self) -> bool {
        self.queue.is_empty() && self.running.is_empty()
    }

    pub fn push(&mut self, due: Mono, log: &mut Log) {
        if !std::mem::replace(&mut log.writer.awaits_wave, true) {
            self.queue.push_back((due, log.dir.log));
        }
    }

    /// A checkpoint's logs are about to join. They owe nothing for the wait of those before them.
    pub fn begin_checkpoint(&mut self, now: Mono, is_awaited: bool) {
        (self.checkpoint_at, self.journal_used) = (now, u64::MAX);
        self.urgency = if is_awaited { Urgency::Awaited } else { Urgency::Background };
    }

    /// The piece of a log is over. Returns whether it was part of the wave.
    pub fn piece_gone(&mut self, id: LogId) -> bool {
        self.running.remove(&id)
    }
}

impl Storage {
    fn wave_pieces_max(&self) -> usize {
        (WAVE_FACTOR * u64::from(self.config.pieces_max)) as usize
    }

    fn wave_pieces_min(&self) -> usize {
        mutant!(M03, self.config.pieces_max.min(SMALL_WAVE) as usize, self.wave_pieces_max())
    }

    /// Somebody waits for the checkpoint that is under way, if there is one.
    pub fn hurry_checkpoint(&mut self, urgency: Urgency) {
        if self.is_checkpointing() {
            self.writes.waves.urgency = self.writes.waves.urgency.max(urgency);
        }
    }

    /// The size that the ring has, or will grow to.
    fn journal_capacity(&self) -> u64 {
        let size = self.journal.size();
        if self.journal.used() * 3 < size { size.max(self.config.journal.bytes) } else { size }
    }

    /// Whether a crowd needs its checkpoint now, so that the waves have time. Otherwise the backlog
    /// or the end of the linger would write all logs in a burst, and the checkpoint once more.
    pub(super) fn wants_early_checkpoint(&self, now: Now) -> bool {
        let lingers = |since: Mono| now.mono.ms_since(since) / self.config.write_linger_ms.max(1);
        let last = self.writes.waves.checkpoint_at;
        if !self.writes.is_crowded(&self.config) || lingers(last) < EARLY_LINGERS_MIN {
            return false;
        }
        // The file lists idle logs too, so it is not worth writing for a small part of them.
        let (lingering, since) = self.writes.lingering();
        let is_old = lingering * 4 >= self.logs.len()
            && since.is_some_and(|since| lingers(since.max(last)) * 3 >= CROWDED_LINGERS * 2);
        let is_filling = self.journal.used() * 2 > self.journal_capacity()
            || self.space.unwritten_bytes > self.backlog_bytes_max() / 3 * 2;
        mutant!(M04, is_old || is_filling, false)
    }

    /// The pieces that must begin now, for the queue to be empty when four fifths of the journal
    /// are used.
    fn pieces_owed(&self) -> usize {
        let (waves, used) = (&self.writes.waves, self.journal.used());
        // Appends would soon have to wait.
        let is_pressed =
            self.is_behind() || used * 6 > self.journal.size() * 5 || self.journal.room() == 0;
        if is_pressed || waves.urgency == Urgency::Immediate {
            return usize::MAX;
        }
        let room = (self.journal_capacity() / 5 * 4).saturating_sub(waves.journal_used);
        let spent = used.saturating_sub(waves.journal_used);
        mutant!(M05, (waves.queue.len() as u64 * spent / room.max(1)) as usize, 0)
    }

    /// From when on the journal counts as idle.
    fn idle_at(&self) -> Mono {
        self.writes.appended_at.after_ms(self.config.write_linger_ms.div_ceil(4))
    }

    /// When the next wave may begin.
    pub(super) fn wave_due(&self) -> Option<Mono> {
        let waves = &self.writes.waves;
        let (due, _) = waves.queue.front().filter(|_| waves.running.is_empty())?;
        if self.pieces_owed() >= self.wave_pieces_min() {
            return Some(Mono(0));
        }
        let rested = waves.pause_until.min(self.idle_at());
        let is_ready = waves.queue.len() >= self.wave_pieces_max() || self.is_checkpointing();
        Some(if is_ready { rested } else { rested.max(*due) })
    }

    /// The pause after a wave that `took` so long, ns. A volume with a quota is fast until that is
    /// used up, so the duration alone would not do.
    fn wave_pause(&self, took: u64) -> u64 {
        let linger = Mono(0).after_ms(self.config.write_linger_ms).0;
        let period = linger / WAVES_PER_LINGER;
        match self.writes.waves.urgency {
            // Offline tools have no clock.
            _ if took == 0 => 0,
            Urgency::Background => period.saturating_sub(took).max(3 * took).min(linger / 10),
            _ => (period / 4).saturating_sub(took).max(took).min(period),
        }
    }

    /// The size of a wave that begins now.
    fn wave_pieces(&self, now: Now) -> usize {
        let waves = &self.writes.waves;
        let wanted = match waves.urgency {
            _ if now.mono >= self.idle_at() => usize::MAX,
            Urgency::Background => 0,
            _ => waves.queue.len() / AWAITED_WAVES,
        };
        wanted.max(self.pieces_owed()).clamp(self.wave_pieces_min(), self.wave_pieces_max())
    }

    /// Begins the next wave if it is due.
    pub(super) fn start_wave(&mut self, now: Now, out: &mut Vec<DiskOp>) {
        if self.writes.waves.running.is_empty()
            && let Some(began) = self.writes.waves.began.take()
        {
            let pause = self.wave_pause(now.mono.0.saturating_sub(began.0));
            self.writes.waves.pause_until = Mono(now.mono.0.saturating_add(pause));
        }
        let waves = &mut self.writes.waves;
        if waves.queue.is_empty() {
            waves.journal_used = u64::MAX;
            return;
        }
        waves.journal_used = waves.journal_used.min(self.journal.used());
        if self.wave_due().is_none_or(|due| now.mono < due) {
            return;
        }
        let (pieces, span) = (self.wave_pieces(now), self.index_span());
        self.writes.waves.journal_used = self.journal.used();
        let (mut ops, mut bytes) = (Vec::new(), 0);
        while self.writes.waves.running.len() < pieces
            && bytes <= WAVE_FACTOR * self.config.piece_bytes_max
            && let Some((_, id)) = self.writes.waves.queue.pop_front()
        {
            let Some(log) = self.logs.get_mut(&id) else { continue };
            if !std::mem::take(&mut log.writer.awaits_wave) || log.writer.ready {
                continue;
            }
            self.writes.dequeue(log);
            // Batches have come since the checkpoint was taken. The entries that it counts stay.
            if log.marks.front().zip(log.writer.target).is_some_and(|(m, end)| m.last() >= end) {
                self.marks.mark_if(Mark::IndexThinned, log.thin_index(span));
            }
            let first = ops.len();
            if let Some(log) = self.start_piece(now, id, &mut ops) {
                bytes += log.writer.piece_bytes();
                if let Some(sync) = ops[first..].iter_mut().find_map(split_sync) {
                    log.writer.extend_piece();
                    ops.push(sync);
                }
                self.writes.waves.running.insert(id);
            }
        }
        self.marks.mark_if(Mark::WaveBegun, self.writes.waves.running.len() > 1);
        self.writes.waves.began = Some(now.mono);
        ops.sort_by_key(|op| rank(&op.kind));
        out.append(&mut ops);
    }

    fn index_span(&self) -> u64 {
        self.config.write_bytes_min.div_ceil(2).max(1)
    }

    /// Before a checkpoint of many logs: spares their small pieces the index files.
    pub(super) fn thin_indexes(&mut self) {
        if !self.writes.is_crowded(&self.config) {
            return;
        }
        let span = self.index_span();
        for id in self.logs.dirty().iter().copied().collect::<Vec<_>>() {
            let is_thinned = self.logs.get_mut_unmarked(&id).is_some_and(|l| l.thin_index(span));
            self.marks.mark_if(Mark::IndexThinned, is_thinned);
        }
    }
}

/// Takes the sync off a write of `partition.metadata`, and returns it as an operation of its own.
fn split_sync(op: &mut DiskOp) -> Option<DiskOp> {
    let OpKind::Write { file: file @ FileName::Log(_, LogFile::Metadata), sync, .. } = &mut op.kind
    else {
        return None;
    };
    *sync = false;
    Some(DiskOp { kind: OpKind::Sync { file: file.clone() }, done: op.done })
}

/// The order within a wave. A piece is over only when all its operations are, so its syncs may
/// follow its writes in any order. The disk needs one sync for equal ones in a row.
fn rank(kind: &OpKind) -> u8 {
    match kind {
        OpKind::Write { file: FileName::Log(_, LogFile::Segment(_)), at: 1.., .. } => {
            mutant!(M01, 1, 3)
        }
        OpKind::Sync { .. } => 2,
        OpKind::SyncDir { dir: DirName::Root } => mutant!(M02, 4, 0),
        OpKind::SyncDir { .. } => 3,
        _ => 1,
    }
}
