//! Segments that are to take the place of others, in files of their own.

use crate::disk::{Data, DirName, FileName, LogFile, OpKind};
use crate::id::{LogDir, Offset};
use crate::segment::{Head, LogConfig, Segment, Whole};
use crate::time::Wall;
use bytes::Bytes;
use smallvec::SmallVec;
use sordini_wire::batch::split;
use std::ops::Range;

/// What is written of them.
#[derive(Clone, Debug)]
pub struct NewSegments {
    dir: LogDir,
    config: LogConfig,
    /// It is part of their names.
    round: u32,
    target: Option<Whole>,
    done: Vec<Segment>,
}

impl NewSegments {
    /// Nothing is written yet. The number of the `round` has never been used for this log.
    pub fn new(dir: LogDir, config: LogConfig, round: u32) -> NewSegments {
        NewSegments { dir, config, round, target: None, done: Vec::new() }
    }

    /// Writes whole batches behind those that are written. A file that begins here is as old as
    /// `created`.
    pub fn write(&mut self, bytes: &Bytes, created: Wall) -> Vec<OpKind> {
        let mut ops = Vec::new();
        let mut run = 0..0;
        let batches = if bytes.is_empty() { SmallVec::new() } else { whole(bytes) };
        for head in batches {
            let is_full = |target: &Whole| is_full_for(target, &head, &self.config);
            if self.target.as_ref().is_none_or(is_full) {
                self.write_run(bytes, &mut run, &mut ops);
                ops.extend(self.finish());
                self.begin(head.base, created, &mut ops);
            }
            let target = self.target.as_mut().expect("it was just begun");
            target.add(&head, &self.config);
            run.end += head.bytes as usize;
        }
        self.write_run(bytes, &mut run, &mut ops);
        ops
    }

    /// Makes the file at hand durable, with its indexes. What comes next begins another one.
    pub fn finish(&mut self) -> Vec<OpKind> {
        let Some(Whole { segment, index, time_index }) = self.target.take() else {
            return Vec::new();
        };
        self.done.push(segment);
        let [log, offsets, times] = segment.files().map(|file| self.file(file));
        let write = |file, bytes: Vec<u8>| {
            let data = Data::Slices(SmallVec::from_iter([Bytes::from(bytes)]));
            OpKind::Write { file, at: 0, data, sync: true }
        };
        vec![OpKind::Sync { file: log }, write(offsets, index), write(times, time_index)]
    }

    /// Makes everything durable, names included.
    pub fn finish_all(&mut self) -> Vec<OpKind> {
        let mut ops = self.finish();
        ops.push(OpKind::SyncDir { dir: DirName::Log(self.dir.clone()) });
        ops
    }

    /// Bytes of batches written so far.
    pub fn bytes(&self) -> u64 {
        let target = self.target.iter().map(|target| &target.segment);
        self.done.iter().chain(target).map(|segment| segment.bytes).sum()
    }

    /// Takes the segments that are finished.
    pub fn take(&mut self) -> Vec<Segment> {
        std::mem::take(&mut self.done)
    }

    /// Removes what is written.
    pub fn give_up(self) -> Vec<OpKind> {
        let target = self.target.iter().map(|target| target.segment);
        let segments = self.done.iter().copied().chain(target);
        let files = segments.flat_map(|segment| segment.files());
        files.map(|file| OpKind::Unlink { file: self.file(file) }).collect()
    }

    fn file(&self, file: LogFile) -> FileName {
        FileName::Log(self.dir.clone(), file)
    }

    /// Writes a part of `bytes` whose batches are in the target already.
    fn write_run(&self, bytes: &Bytes, run: &mut Range<usize>, ops: &mut Vec<OpKind>) {
        if let Some(target) = self.target.as_ref().filter(|_| run.start < run.end) {
            let file = self.file(LogFile::Segment(target.segment.name()));
            let at = target.segment.bytes - run.len() as u64;
            let data = Data::Slices(SmallVec::from_iter([bytes.slice(run.clone())]));
            ops.push(OpKind::Write { file, at, data, sync: false });
        }
        run.start = run.end;
    }

    /// Begins a file. A life that ended in the middle may have left one with its name.
    fn begin(&mut self, base: Offset, created: Wall, ops: &mut Vec<OpKind>) {
        let segment = Segment { round: self.round, ..Segment::new(base, created) };
        let files = segment.files().map(|file| self.file(file));
        ops.extend(files.map(|file| OpKind::Truncate { file, len: 0 }));
        self.target = Some(Whole::new(segment));
    }
}

/// Time does not count: what is replaced was cut before. A file has no holes.
fn is_full_for(target: &Whole, batch: &Head, config: &LogConfig) -> bool {
    let config = LogConfig { segment_ms: u64::MAX, ..*config };
    target.segment.next != batch.base || target.segment.is_full_for(batch, &config, Wall(0))
}

/// The heads of batches that are whole.
fn whole(bytes: &Bytes) -> SmallVec<[Head; 1]> {
    let batches = split(bytes.clone()).expect("whole batches");
    batches.iter().map(|batch| Head::of(batch).expect("with their offsets")).collect()
}
