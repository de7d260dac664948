//! Compaction: a log keeps the newest record of each key, and gaps where the others were.
//!
//! A cleaning goes over the segments twice. First it finds the keys of the records that came since
//! the last one, as many as fit into memory. How far it came is how far the log will be clean; with
//! that, whoever leads the log decides, in the metadata log, from where on tombstones and markers
//! must stay. The second time it writes what is left to new files ([`task::Rules`]). So the records
//! that stay depend on the batches and on what was decided, and on nothing else.
//!
//! Offsets and timestamps stay as they are. The batches of a segment stay contiguous
//! ([`RecentBatches`]): that is how a wrong base offset, which no checksum covers, is noticed. A
//! log may have a hole only in front of a segment.
//!
//! If disk space is short, the second pass runs in stages ([`Cleaning::end_stage`]). Each replaces
//! the oldest remaining segments, so a record never outlives its tombstone. Only the last stage
//! moves the clean point; after a crash the whole cleaning is repeated. A stage whose output does
//! not fit is skipped ([`Cleaning::skip_stage`]).
//!
//! [`Cleaning`] is a pure value that says what it needs next ([`Step`]). The files that it writes
//! have names of their own, and nobody reads them before a checkpoint names them
//! ([`crate::storage::Storage::replace`]): whatever a crash interrupts has changed nothing.

mod gaps;
mod keys;
mod new_segments;
mod task;
#[cfg(test)]
mod tests;

pub use gaps::{RecentBatch, RecentBatches};
pub use keys::{KeyHash, NewestOffsets};
pub use new_segments::NewSegments;
pub use task::{Aborted, Aim, Carry, Keys, Output, Preserved, Rules, Task};

use crate::disk::{DiskError, DiskErrorKind, FileName, LogFile, OpKind};
use crate::id::{LogDir, Offset, SegmentName};
use crate::segment::{LogConfig, Segment};
use crate::span::Spans;
use crate::time::Wall;
use bytes::Bytes;
use std::sync::Arc;

/// How far a log was compacted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CleanPoint {
    /// Below, each key has one record at most.
    pub through: Offset,
    /// Below, there are no tombstones, and no markers that nobody needs.
    pub horizon: Offset,
}

/// What is to be cleaned.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Where the log lives.
    pub dir: LogDir,
    /// How its segments are cut and indexed.
    pub config: LogConfig,
    /// Which cleaning this is.
    pub round: u32,
    /// The segments, oldest first, none empty, each with the offset from which on the log goes on
    /// behind it.
    pub sources: Vec<(Segment, Offset)>,
    /// Everything below was cleaned before.
    pub from: Offset,
    /// The log is to be clean up to here, or as far as there is memory for.
    pub until: Offset,
    /// Aborted transactions.
    pub aborted: Aborted,
    /// Keys that may be in memory at once.
    pub keys_max: usize,
    /// Bytes that are read at a time.
    pub piece_bytes: u64,
}

/// What a cleaning has written, all of it durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cleaned {
    /// Which cleaning it was.
    pub round: u32,
    /// Segments that it stands for.
    pub sources: Vec<SegmentName>,
    /// What is left of them.
    pub segments: Vec<Segment>,
    /// How far the log is clean.
    pub point: CleanPoint,
    /// What could not be read in the sources and can be read in these.
    pub mended: Spans,
}

/// What a cleaning needs to go on.
#[derive(Clone, Debug)]
#[allow(missing_docs, clippy::large_enum_variant)] // a variant says what its fields are; moved once
pub enum Step {
    /// These operations, in this order. A read among them is the only one; [`Cleaning::read`] takes
    /// its bytes, and [`Cleaning::go_on`] is asked again when all others are done.
    Disk(Vec<OpKind>),
    /// This work; [`Cleaning::worked`] takes what came of it.
    Work(Task),
    /// To know from where on tombstones and markers stay: [`Cleaning::decided`].
    Decide { through: Offset },
    /// Disk space for another segment of `bytes`, after `written` bytes in this stage. Call
    /// [`Cleaning::go_on`] if there is enough, else [`Cleaning::end_stage`].
    Space { bytes: u64, written: u64 },
    /// These segments to replace their sources, and then [`Cleaning::begin_stage`].
    Stage { sources: Vec<SegmentName>, segments: Vec<Segment> },
    /// Nothing.
    Done(Cleaned),
}

/// Where a cleaning is.
#[derive(Clone, Debug)]
enum Pass {
    /// It finds keys.
    Keys { aborted: Arc<Aborted>, newest: NewestOffsets, through: Offset },
    /// It knows how far it will come.
    Deciding { rules: Rules },
    /// It writes what is left.
    Sifting { rules: Arc<Rules>, carry: Box<Carry> },
    /// Everything is written, and its files are synced.
    Ending { point: CleanPoint, expiring_bytes: u64 },
}

/// A cleaning under way.
#[derive(Clone, Debug)]
pub struct Cleaning {
    plan: Plan,
    pass: Pass,
    /// The source at hand.
    source: usize,
    /// How far it was read, bytes, and the offset of the batch that comes then.
    at: (u64, Offset),
    /// The same for where the first source is read from, if that is not its beginning.
    first_at: Option<(u64, Offset)>,
    /// Bytes that are read next; more than usual if a batch is longer.
    piece_bytes: u64,
    new: NewSegments,
    /// Whether a segment that stays as it is comes behind the one at hand.
    run_ends: bool,
    /// The first source of this stage.
    stage_from: usize,
    /// The last source for which space was requested.
    space_for: usize,
    /// Whether this stage ends before the source at hand.
    stage_ends: bool,
    /// The source that was read last, from which the current writes come.
    last_read: usize,
}

impl Cleaning {
    /// Begins.
    pub fn new(mut plan: Plan) -> Cleaning {
        let aborted = Arc::new(std::mem::take(&mut plan.aborted));
        let pass = Pass::Keys { aborted, newest: NewestOffsets::default(), through: plan.from };
        let piece_bytes = plan.piece_bytes;
        let new = NewSegments::new(plan.dir.clone(), plan.config, plan.round);
        let mut cleaning = Cleaning {
            plan,
            pass,
            source: 0,
            at: (0, Offset(0)),
            first_at: None,
            piece_bytes,
            new,
            run_ends: false,
            stage_from: 0,
            space_for: 0,
            stage_ends: false,
            last_read: 0,
        };
        cleaning.enter(0);
        cleaning
    }

    /// Before the first step: drops the first source's bytes before the batch `base` at byte `at`
    /// without reading them. They must lie below the log start.
    pub fn skip_to(&mut self, at: u64, base: Offset) -> Step {
        self.first_at = Some((at, base));
        self.enter(0);
        self.go_on()
    }

    /// What it needs next.
    pub fn go_on(&mut self) -> Step {
        if let Pass::Keys { .. } = self.pass {
            // What was clean before has no new keys.
            while self.source().is_some_and(|source| source.next <= self.plan.from) {
                self.enter(self.source + 1);
            }
        }
        if self.stage_ends {
            return Step::Stage { sources: self.stage_sources(), segments: self.new.take() };
        }
        if let Some(source) = self.source().copied() {
            if let Pass::Sifting { carry, .. } = &self.pass
                && self.space_for < self.source
            {
                self.space_for = self.source;
                let held = carry.held.as_ref().map_or(0, |batch| batch.size() as u64);
                return Step::Space { bytes: source.bytes, written: self.new.bytes() + held };
            }
            let file = self.file(LogFile::Segment(source.name()));
            let len = self.piece_bytes.min(source.bytes - self.at.0);
            return Step::Disk(vec![OpKind::Read { file, at: self.at.0, len }]);
        }
        match &mut self.pass {
            Pass::Keys { .. } => self.has_keys(self.plan.until),
            Pass::Deciding { rules } => Step::Decide { through: rules.through },
            Pass::Sifting { rules, carry } => {
                let point = CleanPoint { through: rules.through, horizon: rules.horizon };
                self.pass = Pass::Ending { point, expiring_bytes: carry.expiring_bytes };
                Step::Disk(self.new.finish_all())
            }
            Pass::Ending { point, .. } => Step::Done(Cleaned {
                point: *point,
                round: self.plan.round,
                sources: self.stage_sources(),
                segments: self.new.take(),
                mended: Spans::default(),
            }),
        }
    }

    /// In response to [`Step::Space`]: makes what was written so far durable.
    pub fn end_stage(&mut self) -> Step {
        let Pass::Sifting { rules, carry } = &mut self.pass else { panic!("it asked for space") };
        let (source, mut bytes) = (self.plan.sources[self.source].0, Vec::new());
        carry.hand_over(source.base.wire(), rules, &mut bytes);
        let mut ops = self.new.write(&bytes.into(), source.created);
        ops.extend(self.new.finish_all());
        self.stage_ends = true;
        Step::Disk(ops)
    }

    /// Instead of a [`Step::Disk`] that writes: leaves the sources of this stage as they are, and
    /// returns the operations that remove its files. [`Cleaning::begin_stage`] continues behind
    /// them, and the caller must not move the clean point.
    pub fn skip_stage(&mut self) -> Vec<OpKind> {
        if let Pass::Sifting { rules, carry } = &mut self.pass {
            // The skipped records still need their tombstones and markers.
            Arc::make_mut(rules).horizon = Offset(0);
            **carry = Carry::default();
        }
        self.enter(self.last_read + 1);
        self.space_for = self.source;
        let empty = NewSegments::new(self.plan.dir.clone(), self.plan.config, self.plan.round);
        std::mem::replace(&mut self.new, empty).give_up()
    }

    /// Continues after [`Step::Stage`], with files of a new `round`.
    pub fn begin_stage(&mut self, round: u32) -> Step {
        (self.plan.round, self.stage_from, self.stage_ends) = (round, self.source, false);
        self.new = NewSegments::new(self.plan.dir.clone(), self.plan.config, round);
        self.go_on()
    }

    /// After [`Step::Done`]: the bytes of the tombstones and markers that a later horizon removes.
    pub fn expiring_bytes(&self) -> u64 {
        if let Pass::Ending { expiring_bytes, .. } = self.pass { expiring_bytes } else { 0 }
    }

    /// Size of the segment that is read next.
    pub fn source_bytes(&self) -> u64 {
        self.source().map_or(0, |source| source.bytes)
    }

    fn stage_sources(&self) -> Vec<SegmentName> {
        let sources = &self.plan.sources[self.stage_from..self.source];
        sources.iter().map(|(source, _)| source.name()).collect()
    }

    /// A piece was read.
    pub fn read(&mut self, bytes: Bytes) -> Step {
        let (source, behind) = self.plan.sources[self.source];
        self.last_read = self.source;
        let aim = match &mut self.pass {
            Pass::Keys { aborted, .. } => {
                let range = self.plan.from..self.plan.until;
                Aim::Keys { range, aborted: aborted.clone() }
            }
            Pass::Sifting { rules, carry } => {
                let next = self.plan.sources.get(self.source + 1);
                let goes_on = next.is_some_and(|(next, _)| next.base == behind);
                let until = (!goes_on).then_some(behind);
                self.run_ends = until.is_some();
                Aim::Sift { rules: rules.clone(), carry: std::mem::take(carry), until }
            }
            pass => panic!("nothing is read in {pass:?}"),
        };
        Step::Work(Task { bytes, due: self.at.1, end: source.next, aim })
    }

    /// A task was done. An error says that a batch is not whole where it should be.
    pub fn worked(&mut self, output: Output) -> Result<Step, DiskError> {
        let (consumed, next) = match &output {
            Output::Keys { consumed, next, .. } | Output::Sifted { consumed, next, .. } => {
                (*consumed, *next)
            }
        };
        let left = self.source().map_or(0, |source| source.bytes - self.at.0);
        if consumed == 0 && self.piece_bytes >= left {
            let file = self.source().map(|source| self.file(LogFile::Segment(source.name())));
            let path = file.map(|file| file.path()).unwrap_or_default();
            let detail = format!("{path}: a batch is truncated at byte {}", self.at.0);
            return Err(DiskError { kind: DiskErrorKind::Corrupt, detail });
        }
        self.piece_bytes = match consumed {
            0 => self.piece_bytes * 2,
            _ => self.plan.piece_bytes,
        };
        self.at = (self.at.0 + consumed, next);
        let is_over = consumed == left || self.source().is_some_and(|source| source.next == next);
        if is_over {
            self.enter(self.source + 1);
        }
        Ok(match output {
            Output::Keys { keys, .. } => match self.take(keys) {
                Some(full) => self.has_keys(full.min(self.plan.until)),
                None => self.go_on(),
            },
            Output::Sifted { bytes, carry, .. } => {
                if let Pass::Sifting { carry: kept, .. } = &mut self.pass {
                    *kept = carry;
                }
                let source = self.source().or(self.plan.sources.last().map(|(source, _)| source));
                let created = source.map_or(Wall(0), |source| source.created);
                let mut ops = self.new.write(&bytes, created);
                if self.run_ends && is_over {
                    ops.extend(self.new.finish());
                }
                if ops.is_empty() { self.go_on() } else { Step::Disk(ops) }
            }
        })
    }

    /// Tombstones and markers from `horizon` on stay.
    pub fn decided(&mut self, horizon: Offset, preserved: Preserved) -> Step {
        let Pass::Deciding { rules } = &mut self.pass else { panic!("it is decided once") };
        let horizon = horizon.min(rules.through);
        let rules = Arc::new(Rules { horizon, preserved, ..std::mem::take(rules) });
        self.pass = Pass::Sifting { rules, carry: Box::default() };
        self.enter(0);
        self.go_on()
    }

    /// Removes what it has written: it will not go on.
    pub fn give_up(self) -> Vec<OpKind> {
        self.new.give_up()
    }

    /// The segment that a failed read was about, and the offset at hand.
    pub fn place(&self) -> Option<(SegmentName, Offset)> {
        self.source().map(|source| (source.name(), self.at.1))
    }

    fn source(&self) -> Option<&Segment> {
        self.plan.sources.get(self.source).map(|(source, _)| source)
    }

    /// Goes to the beginning of a source.
    fn enter(&mut self, source: usize) {
        self.source = source;
        let beginning = (0, self.source().map_or(Offset(0), |source| source.base));
        self.at = self.first_at.filter(|_| source == 0).unwrap_or(beginning);
    }

    fn file(&self, file: LogFile) -> FileName {
        FileName::Log(self.plan.dir.clone(), file)
    }

    /// Takes keys that were found. Returns where the first batch begins whose keys do not fit.
    fn take(&mut self, keys: Keys) -> Option<Offset> {
        let Pass::Keys { newest, through, .. } = &mut self.pass else { panic!("keys come first") };
        let mut found = keys.found.into_iter();
        for (next, count) in keys.batches {
            let many = newest.len() + count as usize > self.plan.keys_max;
            // However many keys its first batch has, a cleaning gets on.
            if many && !newest.is_empty() {
                return Some(*through);
            }
            found.by_ref().take(count as usize).for_each(|(key, at)| newest.put(key, at));
            *through = next.max(*through);
        }
        None
    }

    /// The log will be clean up to `through`.
    fn has_keys(&mut self, through: Offset) -> Step {
        let Pass::Keys { aborted, newest, .. } = &mut self.pass else { panic!("keys come first") };
        let (aborted, newest) = (std::mem::take(Arc::make_mut(aborted)), std::mem::take(newest));
        let rules =
            Rules { through, horizon: Offset(0), aborted, newest, preserved: Preserved::default() };
        self.pass = Pass::Deciding { rules };
        self.source = self.plan.sources.len();
        Step::Decide { through }
    }
}
