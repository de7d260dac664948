//! Reads the batches of a source partition in order, and verifies each.

use super::kafka::{KafkaLog, KafkaSegment};
use super::workers::Course;
use anyhow::{Context, Result, ensure};
use sordini_wire::batch::{BatchView, walk};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering::Relaxed;

/// How much is read at a time, but for a larger batch.
const PIECE_BYTES: usize = 4 << 20;

/// Gives `take` every intact batch until it breaks. Returns what could not be read up to there.
pub fn read(
    log: &KafkaLog,
    course: &Course,
    mut take: impl FnMut(&BatchView<'_>, &KafkaSegment) -> Result<ControlFlow<()>>,
) -> Result<Vec<String>> {
    let mut reader = Reader { course, next: 0, due: None, damage: Vec::new() };
    let mut until = u64::MAX;
    let following = log.segments.iter().skip(1).map(|next| Some(next.base)).chain([None]);
    for (segment, following) in log.segments.iter().zip(following) {
        if following.is_some_and(|base| base <= log.first()) {
            course.done.fetch_add(segment.bytes, Relaxed);
        } else if let ControlFlow::Break(offset) = reader.segment(segment, &mut take)? {
            until = offset;
            break;
        }
    }
    for lost in log.lost.iter().filter(|lost| lost.start < until) {
        let (path, last) = (log.path.display(), lost.end - 1);
        reader.damage.push(format!("{path}: offsets {} to {last} are lost", lost.start));
    }
    Ok(reader.damage)
}

struct Reader<'a> {
    course: &'a Course,
    /// The offset after the last intact batch.
    next: u64,
    /// The offset at which the run of the previous batch goes on, unless damage hides it.
    due: Option<u64>,
    damage: Vec<String>,
}

impl Reader<'_> {
    /// Breaks with the base offset of the batch at which `take` does.
    fn segment(
        &mut self,
        from: &KafkaSegment,
        take: &mut impl FnMut(&BatchView<'_>, &KafkaSegment) -> Result<ControlFlow<()>>,
    ) -> Result<ControlFlow<u64>> {
        let named = || format!("cannot read {}", from.path.display());
        let file = match File::open(&from.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            file => Some(file.with_context(named)?),
        };
        if file.is_none() && from.unwritten.is_empty() {
            return Ok(self.damaged(from, "the file is missing"));
        }
        let (mut bytes, mut at, mut wanted) = (Vec::new(), 0, PIECE_BYTES);
        let known = self.damage.len();
        while at < from.bytes {
            ensure!(!self.course.is_over.load(Relaxed), "cancelled");
            bytes.resize(wanted.min((from.bytes - at) as usize), 0);
            fill(file.as_ref(), from, at, &mut bytes).with_context(named)?;
            let mut batches = walk(&bytes);
            let mut place = at;
            for placed in batches.by_ref() {
                let batch = match placed {
                    Ok(placed) => placed.batch,
                    Err(error) => {
                        return Ok(self.damaged(from, &format!("from byte {place} on: {error}")));
                    }
                };
                if let Some(what) = self.wrong(&batch, from, place) {
                    let _ = self.damaged(from, &format!("the batch at byte {place}: {what}"));
                } else if take(&batch, from)?.is_break() {
                    return Ok(ControlFlow::Break(batch.base_offset() as u64));
                } else {
                    self.next = batch.next_offset() as u64;
                }
                place += batch.size() as u64;
                // What follows was truncated from the log, but not from the file.
                if from.next.is_some_and(|next| self.next >= next) {
                    self.course.done.fetch_add(from.bytes - at, Relaxed);
                    return Ok(ControlFlow::Continue(()));
                }
            }
            let done = batches.position();
            if done == 0 && at + bytes.len() as u64 == from.bytes {
                // A file that was made longer in advance ends with zeroes.
                if bytes.iter().any(|byte| *byte != 0) {
                    return Ok(self.damaged(from, &format!("truncated at byte {at}")));
                }
                break;
            }
            self.course.done.fetch_add(done as u64, Relaxed);
            at += done as u64;
            wanted = if done == 0 { 2 * wanted } else { PIECE_BYTES };
        }
        Ok(match from.next.filter(|_| self.damage.len() == known) {
            Some(next) => self.damaged(from, &format!("ends at offset {}, not {next}", self.next)),
            None => ControlFlow::Continue(()),
        })
    }

    fn damaged(&mut self, from: &KafkaSegment, what: &str) -> ControlFlow<u64> {
        self.damage.push(format!("{}: {what}", from.path.display()));
        ControlFlow::Continue(())
    }

    /// Why the batch at byte `place` cannot be taken.
    fn wrong(&mut self, batch: &BatchView<'_>, from: &KafkaSegment, place: u64) -> Option<String> {
        let run = from.runs[..from.runs.partition_point(|run| run.position <= place)].last();
        let previous = self.due.take();
        let due = run.and_then(|run| if run.position == place { Some(run.base) } else { previous });
        if let Err(error) = batch.check_crc() {
            return Some(error.to_string());
        }
        self.due = due.and_then(|due| due.checked_add_signed(batch.last_offset_delta() as i64 + 1));
        let (base, epoch) = (batch.base_offset(), batch.partition_leader_epoch());
        if let Some(due) = due.filter(|due| *due != base as u64) {
            return Some(format!("got base offset {base}, expected {due}"));
        }
        if let Some(run) = run.filter(|run| run.epoch != epoch) {
            return Some(format!("got leader epoch {epoch}, expected {}", run.epoch));
        }
        let next = batch.next_offset();
        if base < self.next as i64 || next <= base {
            return Some(format!("got offsets {base} to {next}, expected {}", self.next));
        }
        let end = from.next.filter(|end| next as u64 > *end)?;
        Some(format!("got offsets {base} to {next}, but the file ends at offset {end}"))
    }
}

/// The bytes of a segment from `at` on. Those that neither file nor journal has are zeroes.
fn fill(file: Option<&File>, segment: &KafkaSegment, at: u64, bytes: &mut [u8]) -> io::Result<()> {
    let mut done = 0;
    while let Some(file) = file.filter(|_| done < bytes.len()) {
        match file.read_at(&mut bytes[done..], at + done as u64) {
            Ok(0) => break,
            Ok(read) => done += read,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    bytes[done..].fill(0);
    for (position, patch) in &segment.unwritten {
        let (from, to) = (at.max(*position), position + patch.len() as u64);
        let to = to.min(at + bytes.len() as u64);
        if from < to {
            let within = |base: u64| (from - base) as usize..(to - base) as usize;
            bytes[within(at)].copy_from_slice(&patch[within(*position)]);
        }
    }
    Ok(())
}
