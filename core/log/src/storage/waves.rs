//! Small pieces of many logs are written in waves: first all writes, then all syncs.
//!
//! A checkpoint needs a sync of every log that has changed, and a new log needs five. One after the
//! other, each sync waits for its data, then for the file system's metadata, then for a flush. In a
//! wave the disk writes the data together, and the first sync takes the metadata of all.
//!
//! While appends go on, a wave is followed by a pause as long as itself, so that the journal has
//! the disk for half of the time.

use super::Storage;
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
/// The longest pause after a wave, ns.
const PAUSE_NS_MAX: u64 = 20_000_000;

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

    /// The piece of a log is over. Returns whether it was part of the wave.
    pub fn piece_gone(&mut self, id: LogId) -> bool {
        self.running.remove(&id)
    }
}

impl Storage {
    fn wave_pieces_max(&self) -> usize {
        (WAVE_FACTOR * u64::from(self.config.pieces_max)) as usize
    }

    /// When the next wave may begin.
    pub(super) fn wave_due(&self) -> Option<Mono> {
        let waves = &self.writes.waves;
        let (due, _) = waves.queue.front().filter(|_| waves.running.is_empty())?;
        // Appends would soon have to wait.
        if self.is_behind() || self.journal.used() * 6 > self.journal.size() * 5 {
            return Some(Mono(0));
        }
        let is_ready = waves.queue.len() >= self.wave_pieces_max() || self.is_checkpointing();
        Some(if is_ready { waves.pause_until } else { waves.pause_until.max(*due) })
    }

    /// Begins the next wave if it is due.
    pub(super) fn start_wave(&mut self, now: Now, out: &mut Vec<DiskOp>) {
        let (appended_at, waves) = (self.writes.appended_at, &mut self.writes.waves);
        if waves.running.is_empty()
            && let Some(began) = waves.began.take().filter(|began| *began <= appended_at)
        {
            let took = now.mono.0.saturating_sub(began.0);
            waves.pause_until = Mono(now.mono.0 + took.min(PAUSE_NS_MAX));
        }
        if self.wave_due().is_none_or(|due| now.mono < due) {
            return;
        }
        let (mut ops, mut bytes) = (Vec::new(), 0);
        while self.writes.waves.running.len() < self.wave_pieces_max()
            && bytes <= WAVE_FACTOR * self.config.piece_bytes_max
            && let Some((_, id)) = self.writes.waves.queue.pop_front()
        {
            let Some(log) = self.logs.get_mut(&id) else { continue };
            if !std::mem::take(&mut log.writer.awaits_wave) || log.writer.ready {
                continue;
            }
            self.writes.dequeue(log);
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

    /// Before a checkpoint of many logs: spares their small pieces the index files.
    pub(super) fn thin_indexes(&mut self) {
        if !self.writes.is_crowded(&self.config) {
            return;
        }
        let span = self.config.write_bytes_min.div_ceil(2).max(1);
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
