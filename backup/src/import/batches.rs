//! Reads the batches of a source partition in order, and verifies each.

use super::kafka::{KafkaLog, KafkaSegment};
use crate::disk::{Disk, File, Mode};
use crate::host::Course;
use anyhow::{Context, Result, ensure};
use sordini_wire::batch::{BatchView, HEADER_SIZE, Header, walk};
use std::cell::LazyCell;
use std::io::{self, ErrorKind};
use std::ops::{ControlFlow, Range};
use std::sync::atomic::Ordering::Relaxed;

/// How much is read at a time, but for a larger batch.
const PIECE_BYTES: usize = 4 << 20;
/// The same right after damage, which may go on.
const RESUMED_BYTES: usize = 16 << 10;
/// The size of an entry of an offset index: a relative offset and a position.
const INDEX_ENTRY_BYTES: usize = 8;

/// Where a batch was found.
#[derive(Clone, Copy)]
pub struct Origin<'a> {
    /// Its segment.
    pub segment: &'a KafkaSegment,
    /// Its position in the file.
    pub position: u64,
    /// Whether something before it, and after the previous intact batch, could not be read.
    pub follows_damage: bool,
}

/// What could not be read.
#[derive(Debug, Default)]
pub struct Damage {
    /// A line for each place.
    pub places: Vec<String>,
    /// If there is damage after the last intact batch, the bytes that follow that batch.
    pub tail_bytes: Option<u64>,
}

/// Takes a batch, and says whether more are wanted.
pub type Take<'t, 'a> = dyn FnMut(&BatchView<'_>, Origin<'a>) -> Result<ControlFlow<()>> + 't;

/// Gives `take` every intact batch until it breaks. Returns what could not be read up to there.
pub fn read<'a>(
    disk: &dyn Disk,
    log: &'a KafkaLog,
    course: &Course,
    take: &mut Take<'_, 'a>,
) -> Result<Damage> {
    let (due, damage) = (None, Vec::new());
    let mut reader =
        Reader { log, course, next: 0, due, is_guess: false, damage, passed: 0, unread: 0 };
    let mut until = None;
    let following = log.segments.iter().skip(1).map(|next| Some(next.base)).chain([None]);
    for (segment, following) in log.segments.iter().zip(following) {
        if following.is_some_and(|base| base <= log.first()) {
            course.done.fetch_add(segment.bytes, Relaxed);
        } else if let ControlFlow::Break(offset) = reader.segment(disk, segment, take)? {
            until = Some(offset);
            break;
        }
    }
    let is_torn = until.is_none() && (reader.follows_damage(u64::MAX) || log.torn.is_some());
    let mut places = reader.damage;
    for lost in log.lost.iter().filter(|lost| until.is_none_or(|until| lost.start < until)) {
        let (path, last) = (log.path.display(), lost.end - 1);
        places.push(format!("{path}: offsets {} to {last} are lost", lost.start));
    }
    places.extend(log.torn.clone().filter(|_| until.is_none()));
    Ok(Damage { places, tail_bytes: is_torn.then_some(reader.unread) })
}

struct Reader<'a, 'c> {
    log: &'a KafkaLog,
    course: &'c Course,
    /// The offset after the last intact batch.
    next: u64,
    /// The offset at which the previous batch of this file ends, unless damage hides it.
    due: Option<u64>,
    /// Whether that comes from a header that could not be verified.
    is_guess: bool,
    damage: Vec<String>,
    /// How many of those places precede the last intact batch.
    passed: usize,
    /// The bytes after the last intact batch, in the segments so far.
    unread: u64,
}

impl<'a> Reader<'a, '_> {
    /// Breaks with the base offset of the batch at which `take` does.
    fn segment(
        &mut self,
        disk: &dyn Disk,
        from: &'a KafkaSegment,
        take: &mut Take<'_, 'a>,
    ) -> Result<ControlFlow<u64>> {
        self.unread += from.bytes - from.position;
        // Compaction may have left a gap at the start of the file.
        let is_whole = from.position == 0 && !from.is_excerpt;
        (self.due, self.is_guess) = (is_whole.then_some(from.base), true);
        let file = match disk.open(&from.path, Mode::Read) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            file => Some(file.with_context(|| format!("cannot read {}", from.path.display()))?),
        };
        if file.is_none() && from.unwritten.is_empty() {
            return Ok(self.damaged(from, "the file is missing"));
        }
        let (mut bytes, mut at, mut wanted) = (Vec::new(), from.position, PIECE_BYTES);
        let (mut known, index) = (self.damage.len(), LazyCell::new(|| indexed(disk, from)));
        let after = |place: u64| index[..].get(index.partition_point(|at| *at <= place)).copied();
        // Damage that hides where the next batch begins, and its position.
        let mut broken: Option<(String, u64)> = None;
        // The end of a piece that could not be read, and is read again in small ones.
        let mut suspect_to = 0;
        // Once an excerpt has begun, a lower base offset is corrupt.
        let mut precedes_excerpt = from.is_excerpt;
        'pieces: while at < from.bytes {
            ensure!(!self.course.is_over.load(Relaxed), "cancelled");
            if let Some((what, last)) = broken.take() {
                // One line is enough for damage that spans many index entries.
                if self.damage.len() == known.max(self.passed) {
                    let _ = self.damaged(from, &what);
                }
                let Some(next) = after(last) else {
                    return Ok(ControlFlow::Continue(()));
                };
                self.course.done.fetch_add(next - at, Relaxed);
                (at, wanted, self.due) = (next, RESUMED_BYTES, None);
            }
            bytes.resize(wanted.min((from.bytes - at) as usize), 0);
            if let Err(error) = fill(file.as_deref(), from, at, &mut bytes) {
                match at < suspect_to || bytes.len() <= RESUMED_BYTES {
                    true => broken = Some((format!("from byte {at} on: {error}"), at)),
                    false => (suspect_to, wanted) = (at + bytes.len() as u64, RESUMED_BYTES),
                }
                continue;
            }
            let mut batches = walk(&bytes);
            let mut place = at;
            for placed in batches.by_ref() {
                let batch = match placed {
                    Ok(placed) => placed.batch,
                    Err(error) => {
                        broken = Some((format!("from byte {place} on: {error}"), place));
                        continue 'pieces;
                    }
                };
                let (base, position) = (batch.base_offset() as u64, place);
                place += batch.size() as u64;
                let is_unwanted = precedes_excerpt && batch.next_offset() as u64 <= from.base;
                // A corrupt length would skip wanted batches too.
                if is_unwanted && batch.check_crc().is_ok() {
                    precedes_excerpt = (batch.next_offset() as u64) < from.base;
                    continue;
                }
                let following = Following { file: file.as_deref(), from, position: place };
                if let Some(what) = self.wrong(&batch, from, position, following) {
                    let _ = self.damaged(from, &format!("the batch at byte {position}: {what}"));
                    // Its length may be what is corrupt.
                    if batch.check_crc().is_err() && after(position).is_some_and(|at| at < place) {
                        broken = Some((what, position));
                        continue 'pieces;
                    }
                    continue;
                }
                precedes_excerpt = false;
                // Whatever precedes this batch was deleted, so its damage loses nothing.
                if base <= self.log.first() {
                    self.damage.truncate(self.passed);
                    known = known.min(self.passed);
                }
                let follows_damage = self.follows_damage(base);
                if take(&batch, Origin { segment: from, position, follows_damage })?.is_break() {
                    return Ok(ControlFlow::Break(base));
                }
                self.next = batch.next_offset() as u64;
                (self.passed, self.unread) = (self.damage.len(), from.bytes - place);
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
                    broken = Some((format!("truncated at byte {at}"), at));
                    continue;
                }
                break;
            }
            self.course.done.fetch_add(done as u64, Relaxed);
            at += done as u64;
            let piece = if at < suspect_to { RESUMED_BYTES } else { PIECE_BYTES };
            wanted = if done == 0 { 2 * wanted } else { piece };
        }
        Ok(match from.next.filter(|_| self.damage.len() == known.max(self.passed)) {
            Some(next) => self.damaged(from, &format!("ends at offset {}, not {next}", self.next)),
            None => ControlFlow::Continue(()),
        })
    }

    /// Whether there is damage between the last intact batch and an offset.
    fn follows_damage(&self, offset: u64) -> bool {
        let mut lost = self.log.lost.iter();
        self.damage.len() > self.passed
            || self.next < offset && lost.any(|lost| lost.start < offset && self.next < lost.end)
    }

    fn damaged(&mut self, from: &KafkaSegment, what: &str) -> ControlFlow<u64> {
        self.damage.push(format!("{}: {what}", from.path.display()));
        ControlFlow::Continue(())
    }

    /// Why the batch at byte `place` cannot be taken.
    fn wrong(
        &mut self,
        batch: &BatchView<'_>,
        from: &KafkaSegment,
        place: u64,
        following: Following<'_>,
    ) -> Option<String> {
        let run = from.runs[..from.runs.partition_point(|run| run.position <= place)].last();
        let (mut due, is_guess) = match run {
            Some(run) if run.position == place => (Some(run.base), false),
            Some(_) => (self.due, self.is_guess),
            None => (self.due.filter(|_| from.is_dense), true),
        };
        let after = |base: u64| base.checked_add_signed(batch.last_offset_delta() as i64 + 1);
        if let Err(error) = batch.check_crc() {
            (self.due, self.is_guess) = (due.and_then(after), true);
            return Some(error.to_string());
        }
        let (base, epoch) = (batch.base_offset(), batch.partition_leader_epoch());
        // No checksum covers a base offset, so a neighbour must confirm it.
        if is_guess
            && due.is_some_and(|due| due != base as u64)
            && after(base as u64).is_some_and(|end| following.base() == Some(end))
        {
            due = Some(base as u64);
        }
        // Most of Kafka's batches follow the previous one, and need no further reads.
        if due.is_none()
            && self.due != Some(base as u64)
            && let Some(start) = self.contradicted(batch, following)
        {
            self.due = None;
            return Some(format!("got base offset {base}, but the next batch starts at {start}"));
        }
        self.due = after(due.unwrap_or(base as u64));
        self.is_guess = due.is_none_or(|due| is_guess && due != base as u64);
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
        if next as u64 <= from.base {
            let start = from.base;
            return Some(format!("got offsets {base} to {next}, but the file starts at {start}"));
        }
        let end = from.next.filter(|end| next as u64 > *end)?;
        Some(format!("got offsets {base} to {next}, but the file ends at offset {end}"))
    }

    /// The next batch's base offset, if it and the one after it both contradict this batch's. One
    /// alone could be the corrupt one.
    fn contradicted(&self, batch: &BatchView<'_>, following: Following<'_>) -> Option<u64> {
        let count = u64::try_from(batch.last_offset_delta()).ok()? + 1;
        let end = (batch.base_offset() as u64).wrapping_add(count);
        let (offsets, after) = following.batch()?;
        let (start, is_dense) = (offsets.start, following.from.is_dense);
        // The zeroes at the end of a file leave no room for this batch.
        let has_room = start >= self.next + count;
        let is_contradicted = has_room
            && match is_dense {
                true => start != end && after.base()? == offsets.end,
                false => start < end && after.base()? < end.saturating_add(offsets.end - start),
            };
        is_contradicted.then_some(start)
    }
}

/// The part of a segment after a batch.
#[derive(Clone, Copy)]
struct Following<'a> {
    file: Option<&'a dyn File>,
    from: &'a KafkaSegment,
    position: u64,
}

impl Following<'_> {
    /// The offset at which it starts.
    fn base(self) -> Option<u64> {
        if self.position >= self.from.bytes {
            return self.from.next;
        }
        let mut base = [0; 8];
        fill(self.file, self.from, self.position, &mut base).ok()?;
        Some(u64::from_be_bytes(base))
    }

    /// The unverified offsets of its first batch, and the part after that.
    fn batch(self) -> Option<(Range<u64>, Self)> {
        if self.position >= self.from.bytes {
            return None;
        }
        let mut bytes = [0; HEADER_SIZE];
        fill(self.file, self.from, self.position, &mut bytes).ok()?;
        let header = Header::peek(&bytes).ok()??;
        let start = u64::try_from(header.base_offset()).ok()?;
        let end = start + u64::try_from(header.last_offset_delta()).ok()? + 1;
        Some((start..end, Following { position: self.position + header.size() as u64, ..self }))
    }
}

/// The positions in a segment's offset index and runs, ascending. They are hints, and may be wrong.
pub fn indexed(disk: &dyn Disk, segment: &KafkaSegment) -> Vec<u64> {
    let index = disk.read(&segment.path.with_extension("index")).unwrap_or_default();
    let entries = index.as_chunks::<INDEX_ENTRY_BYTES>().0.iter();
    let positions = entries.map(|entry| u64::from_be_bytes(*entry) & u64::from(u32::MAX));
    let positions = positions.chain(segment.runs.iter().map(|run| run.position));
    // The index of an active segment ends in zeroes.
    let mut positions = Vec::from_iter(positions.filter(|at| (1..segment.bytes).contains(at)));
    positions.sort_unstable();
    positions
}

/// The bytes of a segment from `at` on. Those that neither file nor journal has are zeroes.
fn fill(
    file: Option<&dyn File>,
    segment: &KafkaSegment,
    at: u64,
    bytes: &mut [u8],
) -> io::Result<()> {
    let done = file.map_or(Ok(0), |file| file.read_at(bytes, at))?;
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
