//! Long writes for which no response waits: the zeroes of a new journal file, and a checkpoint.
//!
//! They have their own thread, since large batches would wait behind them in the store lane. While
//! the journal is in use they are paced, since a cloud volume has one quota of bytes for both.

use crate::{Shared, store};
use bytes::Bytes;
use sordini_log::disk::{Data, DiskError, DiskOk, DiskOp, Done, FileName, OpKind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// A quarter of an ordinary cloud volume.
const BYTES_PER_S: u64 = 32 << 20;
/// A journal that has written nothing for so long is idle, or waits for this very write.
const IDLE: Duration = Duration::from_millis(10);
/// Bytes of a checkpoint that are written at once.
const CHUNK_BYTES: usize = 256 << 10;

/// Whether it is such a write. The core submits nothing else for its file until it is answered.
pub(crate) fn is_background(op: &DiskOp) -> bool {
    match (&op.kind, op.done) {
        (OpKind::Create { .. }, Done::JournalFile(_)) => true,
        (OpKind::Write { data: data @ Data::Slices(_), .. }, Done::Checkpoint { .. }) => {
            data.len() > CHUNK_BYTES as u64
        }
        _ => false,
    }
}

/// The journal will need the result, so the write may always be this many times as fast.
fn journal_factor(kind: &OpKind) -> u64 {
    match kind {
        // The first file is small.
        OpKind::Create { file: FileName::Journal(..=2), .. } => 16,
        // The ring grows to four times what is used.
        OpKind::Create { .. } => 4,
        _ => 8,
    }
}

impl Shared {
    pub(crate) fn background_thread(&self) {
        while let Some(DiskOp { kind, done }) = self.background.take() {
            let mut pace = Pace::new(&self.journal_bytes, journal_factor(&kind), Instant::now());
            let result = match kind {
                OpKind::Create { file, len } => {
                    store::create(&self.files, &file, len, |bytes| pace.wait(bytes))
                }
                OpKind::Write { file, at, data: Data::Slices(slices), sync } => {
                    self.write_paced(&file, at, &slices, sync, &mut pace)
                }
                _ => unreachable!("no background write"),
            };
            self.answer(done, result.map(|()| DiskOk::Unit));
            self.background.finish();
        }
    }

    fn write_paced(
        &self,
        file: &FileName,
        mut at: u64,
        slices: &[Bytes],
        sync: bool,
        pace: &mut Pace<'_>,
    ) -> Result<(), DiskError> {
        let (mut chunk, mut room) = (Vec::new(), CHUNK_BYTES);
        for mut slice in slices.iter().cloned() {
            while slice.len() > room {
                chunk.push(slice.split_to(room));
                let data = Data::Slices(std::mem::take(&mut chunk).into());
                store::write(&self.files, file, at, &data, false)?;
                (at, room) = (at + CHUNK_BYTES as u64, CHUNK_BYTES);
                pace.wait(CHUNK_BYTES as u64);
            }
            room -= slice.len();
            chunk.push(slice);
        }
        store::write(&self.files, file, at, &Data::Slices(chunk.into()), sync)
    }
}

struct Pace<'a> {
    journal_bytes: &'a AtomicU64,
    /// Its last value.
    seen: u64,
    factor: u64,
    /// Until when the journal counts as in use.
    idle_at: Instant,
    /// The bytes that the journal's own have earned.
    credit: u64,
    /// When the last chunk began.
    began: Instant,
}

impl Pace<'_> {
    fn new(journal_bytes: &AtomicU64, factor: u64, now: Instant) -> Pace<'_> {
        let seen = journal_bytes.load(Ordering::Relaxed);
        Pace { journal_bytes, seen, factor, idle_at: now, credit: 0, began: now }
    }

    /// Pauses after a chunk of this size.
    fn wait(&mut self, bytes: u64) {
        while !self.may_go_on(bytes, Instant::now()) {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    fn may_go_on(&mut self, bytes: u64, now: Instant) -> bool {
        let total = self.journal_bytes.load(Ordering::Relaxed);
        if total > self.seen {
            self.credit += self.factor * (total - self.seen);
            (self.seen, self.idle_at) = (total, now + IDLE);
        }
        let due = self.began + Duration::from_micros(bytes * 1_000_000 / BYTES_PER_S);
        let may_go_on = self.credit >= bytes || now >= due.min(self.idle_at);
        if may_go_on {
            (self.credit, self.began) = (self.credit.saturating_sub(bytes), now);
        }
        may_go_on
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_waits_only_beside_a_journal_that_fills_slowly() {
        let pause_ms = |journal_bytes_per_ms| {
            let (journal, began) = (AtomicU64::new(7), Instant::now());
            let mut pace = Pace::new(&journal, 16, began);
            (0..100).find(|ms| {
                journal.fetch_add(journal_bytes_per_ms, Ordering::Relaxed);
                pace.may_go_on(CHUNK_BYTES as u64, began + Duration::from_millis(*ms))
            })
        };
        assert_eq!([0, 100, 4096, 1 << 20].map(pause_ms), [0, 8, 3, 0].map(Some));
    }
}
