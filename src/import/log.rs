//! A partition's segments, moved batch by batch: their bytes stay as they are, but for gaps that a
//! compaction has left. In our files a batch reaches over the gap behind it, so that a wrong
//! offset, which no checksum covers, is noticed.

use super::kafka::{KafkaLog, KafkaSegment};
use crate::resting::empty_log;
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use sordini_core::limits::Limits;
use sordini_core::metadata::TopicId;
use sordini_core::partition::Saved;
use sordini_log::checkpoint::SavedLog;
use sordini_log::segment::{LogConfig, Whole};
use sordini_log::{LogDir, Offset, Segment, Wall, directory_owner};
use sordini_wire::batch::{Batch, BatchView, HEADER_SIZE, reach, walk};
use std::fs::{self, File};
use std::io::{BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// How much is read at a time, but for a larger batch.
const PIECE_BYTES: usize = 4 << 20;
/// How much is written at a time.
const WRITE_BYTES: usize = 1 << 20;
/// Where a header says how long the rest is.
const LENGTH: std::ops::Range<usize> = 8..12;

/// Where a partition ends, if not with its last record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Until {
    /// In front of the first batch that has a later record, ms.
    pub time_ms: i64,
    /// In front of the first batch that has this offset or a later one.
    pub offset: i64,
}

impl Until {
    /// With its last record.
    pub const END: Until = Until { time_ms: i64::MAX, offset: i64::MAX };
}

/// A partition that is there now.
pub struct Moved {
    /// Its files.
    pub log: SavedLog,
    /// What its records amount to.
    pub saved: Saved,
    /// The largest producer id in it.
    pub producer_id: i64,
    /// What could not be read.
    pub damage: Vec<String>,
}

/// How all moves come on, and whether they go on.
#[derive(Default)]
pub struct Course {
    /// Bytes that were read.
    pub bytes: AtomicU64,
    /// Nobody wants the rest.
    pub is_over: AtomicBool,
}

/// A move under way.
struct Move<'a> {
    dir: PathBuf,
    course: &'a Course,
    config: LogConfig,
    producers_max: usize,
    /// The file that is being written.
    target: Option<(Whole, BufWriter<File>)>,
    /// The last batch: how far it reaches is known with the next one.
    held: Vec<u8>,
    segments: Vec<Segment>,
    saved: Saved,
    producer_id: i64,
    damage: Vec<String>,
    until: Until,
    /// Whether it has come there.
    is_cut: bool,
}

/// Moves a partition into the data directory `data`. All that it writes is durable then, but for
/// the name of its directory.
pub fn copy(
    from: &KafkaLog,
    data: &Path,
    (dir, topic, partition): (LogDir, TopicId, u32),
    until: Until,
    course: &Course,
) -> Result<Moved> {
    let path = data.join(&*dir.name);
    fs::create_dir(&path).with_context(|| format!("cannot create {}", path.display()))?;
    let owner = path.join("partition.metadata");
    let mut file = File::create(&owner).with_context(|| format!("create {}", owner.display()))?;
    file.write_all(directory_owner::encode(&dir, &topic.0).as_bytes())?;
    file.sync_all()?;
    let mut copy = Move {
        dir: path,
        course,
        config: LogConfig::default(),
        producers_max: Limits::default().producers_per_partition_max,
        target: None,
        held: Vec::new(),
        segments: Vec::new(),
        saved: Saved::default(),
        producer_id: -1,
        damage: Vec::new(),
        until,
        is_cut: false,
    };
    let bases = from.segments.iter().map(|segment| segment.base);
    let start = bases.clone().next().unwrap_or(0).max(from.start);
    // What lies below the start is on its way out.
    let wanted = |(segment, next): &(&KafkaSegment, Option<u64>)| {
        let is_wanted = next.is_none_or(|next| next > start);
        if !is_wanted {
            course.bytes.fetch_add(segment.bytes, Relaxed);
        }
        is_wanted
    };
    let next = bases.skip(1).map(Some).chain([None]);
    for (segment, _) in from.segments.iter().zip(next).filter(wanted) {
        copy.segment(segment)?;
        if copy.is_cut {
            break;
        }
    }
    let known = if copy.is_cut { start } else { from.end.max(start) };
    let end = copy.saved.end.0.max(known);
    copy.finish(end)?;
    let Move { segments, mut saved, producer_id, damage, dir: path, .. } = copy;
    File::open(&path).and_then(|dir| dir.sync_all()).context("cannot sync a directory")?;
    saved.end = Offset(end);
    if let Some((epoch, _)) = from.epoch.filter(|(epoch, _)| saved.history.last() < Some(*epoch)) {
        saved.history.begin(epoch, end);
    }
    let log = SavedLog {
        made: true,
        // What comes next begins a file of its own: nothing of Kafka's is ever written to again.
        closed: true,
        start: Offset(start),
        end: Offset(end),
        segments,
        ..empty_log(dir, topic, partition)
    };
    Ok(Moved { log, saved, producer_id, damage })
}

impl Move<'_> {
    fn segment(&mut self, from: &KafkaSegment) -> Result<()> {
        let named = || format!("cannot read {}", from.path.display());
        let mut file = File::open(&from.path).with_context(named)?.take(from.bytes);
        let (mut bytes, mut at, mut wanted) = (Vec::new(), 0, PIECE_BYTES);
        let mut is_begun = false;
        loop {
            ensure!(!self.course.is_over.load(Relaxed), "cancelled");
            let missing = wanted.saturating_sub(bytes.len()) as u64;
            let came = (&mut file).take(missing).read_to_end(&mut bytes).with_context(named)?;
            self.course.bytes.fetch_add(came as u64, Relaxed);
            let mut batches = walk(&bytes);
            for placed in batches.by_ref() {
                let (place, batch) = match placed {
                    Ok(placed) => (at + placed.position as u64, placed.batch),
                    Err(error) => {
                        let what = format!("from byte {at} on: {error}");
                        self.damaged(from, &what);
                        return Ok(());
                    }
                };
                if let Some(what) = self.wrong(&batch) {
                    self.damaged(from, &format!("the batch at byte {place}: {what}"));
                    continue;
                }
                let Until { time_ms, offset } = self.until;
                if batch.max_timestamp() > time_ms || batch.next_offset() > offset {
                    self.is_cut = true;
                    return Ok(());
                }
                self.batch(&batch, from, &mut is_begun)?;
            }
            let done = batches.position();
            bytes.drain(..done);
            at += done as u64;
            if came == 0 && missing > 0 {
                break;
            }
            wanted = if done == 0 { 2 * wanted } else { PIECE_BYTES };
        }
        // A file that was made longer in advance ends with zeroes.
        if bytes.iter().any(|byte| *byte != 0) {
            self.damaged(from, &format!("truncated at byte {at}"));
        }
        self.saved.transactions.committed(self.saved.end);
        Ok(())
    }

    fn damaged(&mut self, from: &KafkaSegment, what: &str) {
        self.damage.push(format!("{}: {what}", from.path.display()));
    }

    /// Why a batch cannot be taken.
    fn wrong(&self, batch: &BatchView<'_>) -> Option<String> {
        let (base, next, due) = (batch.base_offset(), batch.next_offset(), self.saved.end.0);
        match batch.check_crc() {
            Err(error) => Some(error.to_string()),
            Ok(()) if base < due as i64 || next <= base => {
                Some(format!("got offsets {base} to {next}, expected {due}"))
            }
            Ok(()) => None,
        }
    }

    fn batch(
        &mut self,
        batch: &BatchView<'_>,
        from: &KafkaSegment,
        is_begun: &mut bool,
    ) -> Result<()> {
        let base = batch.base_offset() as u64;
        if !std::mem::replace(is_begun, true) {
            self.finish(base)?;
            let segment = Segment::new(Offset(base), Wall(from.written_ms));
            let path = self.dir.join(format!("{}.log", segment.name()));
            let file = File::create(&path).with_context(|| format!("create {}", path.display()))?;
            self.target = Some((Whole::new(segment), BufWriter::with_capacity(WRITE_BYTES, file)));
        }
        self.release(base)?;
        self.held.extend_from_slice(batch.bytes());
        self.producer_id = self.producer_id.max(batch.producer_id());
        // Only of a marker the record is looked at.
        let is_marker = batch.attributes().control();
        let len = if is_marker { batch.size() } else { HEADER_SIZE };
        let mut known = batch.bytes()[..len].to_vec();
        known[LENGTH].copy_from_slice(&((len - LENGTH.end) as u32).to_be_bytes());
        let known = Batch::parse(Bytes::from(known)).context("a header")?;
        self.saved.replay(&known, Wall(from.written_ms), self.producers_max);
        Ok(())
    }

    /// Writes the last batch, behind which the log goes on at `next`.
    fn release(&mut self, next: u64) -> Result<()> {
        let Some((whole, file)) = &mut self.target else { return Ok(()) };
        if self.held.is_empty() {
            return Ok(());
        }
        let batch = BatchView::parse(&self.held)?;
        let is_near = next.saturating_sub(whole.segment.base.0) <= i32::MAX as u64;
        if batch.next_offset() != next as i64 && is_near {
            reach(&mut self.held, next as i64);
        }
        let batch = BatchView::parse(&self.held)?;
        ensure!(
            whole.push(&batch.header(), &self.config),
            "{}: offset {} does not fit its segment",
            self.dir.display(),
            batch.base_offset()
        );
        file.write_all(&self.held).with_context(|| format!("write to {}", self.dir.display()))?;
        self.held.clear();
        Ok(())
    }

    /// Ends the file at hand, behind which the log goes on at `next`.
    fn finish(&mut self, next: u64) -> Result<()> {
        self.release(next)?;
        let Some((whole, file)) = self.target.take() else { return Ok(()) };
        let failed = || format!("cannot write to {}", self.dir.display());
        let file = file.into_inner().map_err(|error| error.into_error()).with_context(failed)?;
        file.sync_data().with_context(failed)?;
        let name = whole.segment.name();
        for (kind, bytes) in [("index", &whole.index), ("timeindex", &whole.time_index)] {
            fs::write(self.dir.join(format!("{name}.{kind}")), bytes).with_context(failed)?;
        }
        self.segments.push(whole.segment);
        Ok(())
    }
}
