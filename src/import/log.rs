//! A partition's segments, moved batch by batch: their bytes stay as they are, but for gaps that a
//! compaction has left. In our files a batch reaches over the gap behind it, so that a wrong
//! offset, which no checksum covers, is noticed.

use super::batches;
use super::groups::{Commits, Ends};
use super::kafka::KafkaLog;
use super::workers::Course;
use crate::resting::empty_log;
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use sordini_client::time::now_ms;
use sordini_core::limits::Limits;
use sordini_core::metadata::TopicId;
use sordini_core::partition::Saved;
use sordini_log::checkpoint::SavedLog;
use sordini_log::segment::{LogConfig, Whole};
use sordini_log::{LogDir, Offset, Segment, Wall, directory_owner};
use sordini_wire::batch::{Batch, BatchBuilder, BatchView, HEADER_SIZE, Marker, reach};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};

/// How much is written at a time.
const WRITE_BYTES: usize = 1 << 20;
/// Where a header says how long the rest is.
const LENGTH: Range<usize> = 8..12;

/// Where a restored partition ends, and what becomes of the transactions that are open there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    /// Batches that go beyond this offset are omitted.
    pub end: Option<u64>,
    /// The transactions that are committed, by producer ID and first offset. Others are aborted.
    pub commits: BTreeSet<(i64, u64)>,
}

/// A partition on its way.
pub struct Job<'a> {
    /// Its new directory.
    pub dir: LogDir,
    /// Its topic.
    pub topic: TopicId,
    /// Its index.
    pub index: u32,
    /// Where it is.
    pub from: &'a KafkaLog,
    /// Without one, it is copied whole and open transactions stay open.
    pub cut: Option<&'a Cut>,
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
    /// The number of records in each segment.
    pub records: Vec<u64>,
    /// The first offsets that were in no batch.
    pub gap: Option<Range<u64>>,
    /// The open transactions that were ended: producer ID, first offset and outcome.
    pub ended: Vec<(i64, u64, Marker)>,
    /// The committed offsets, in a partition of `__consumer_offsets`.
    pub commits: Option<Commits>,
}

/// A move under way.
struct Move {
    dir: PathBuf,
    config: LogConfig,
    producers_max: usize,
    /// The file that is being written.
    target: Option<(Whole, BufWriter<File>)>,
    /// The base of the source segment that it is a copy of.
    source: Option<u64>,
    /// The last batch: how far it reaches is known with the next one.
    held: Vec<u8>,
    segments: Vec<Segment>,
    records: Vec<u64>,
    saved: Saved,
    producer_id: i64,
    commits: Option<Commits>,
}

/// Moves a partition into the data directory `data`. All that it writes is durable then, but for
/// the name of its directory. With `ends`, it holds committed offsets, which are clamped to those.
pub fn copy(job: &Job<'_>, data: &Path, ends: Option<&Ends>, course: &Course) -> Result<Moved> {
    let Job { dir, topic, index, from, cut } = job;
    let mut copy = Move::new(data, dir, *topic)?;
    copy.commits = ends.map(|_| Commits::default());
    let (start, until) = (from.first(), cut.and_then(|cut| cut.end));
    let mut gap = None;
    let damage = batches::read(from, course, |batch, segment| {
        if until.is_some_and(|until| batch.next_offset() as u64 > until) {
            return Ok(ControlFlow::Break(()));
        }
        let skipped = copy.saved.end.0.max(start)..batch.base_offset() as u64;
        if !skipped.is_empty() {
            gap.get_or_insert(skipped);
        }
        copy.batch(batch, segment.base, Wall(segment.written_ms))?;
        Ok(ControlFlow::Continue(()))
    })?;
    let copied = copy.saved.end.0.max(start);
    let end = if until.is_some() { copied } else { copied.max(from.end) };
    gap = gap.or((copied < end).then_some(copied..end));
    copy.finish(end)?;
    copy.saved.end = Offset(end);
    if let Some((epoch, _)) = from.epoch.filter(|(e, _)| copy.saved.history.last() < Some(*e)) {
        copy.saved.history.begin(epoch, end);
    }
    let ended = cut.map(|cut| copy.end_transactions(cut)).transpose()?.unwrap_or_default();
    let clamps = copy.commits.as_mut().zip(ends).map(|(all, ends)| all.clamp(ends, now_ms()));
    clamps.into_iter().flatten().try_for_each(|batch| copy.append(batch))?;
    copy.finish(copy.saved.end.0)?;
    let Move { segments, saved, producer_id, records, commits, dir: path, .. } = copy;
    super::incomplete::sync(&path)?;
    // A log without segments has no offsets to read.
    let start = if segments.is_empty() { saved.end.0 } else { start };
    let log = SavedLog {
        made: true,
        // What comes next begins a file of its own: nothing of Kafka's is ever written to again.
        closed: true,
        start: Offset(start),
        end: saved.end,
        segments,
        ..empty_log(dir.clone(), *topic, *index)
    };
    Ok(Moved { log, saved, producer_id, damage, records, gap, ended, commits })
}

impl Move {
    fn new(data: &Path, dir: &LogDir, topic: TopicId) -> Result<Move> {
        let path = data.join(&*dir.name);
        if path.exists() {
            // No log has it: it is what another import or a deleted topic left.
            fs::remove_dir_all(&path).with_context(|| format!("remove {}", path.display()))?;
        }
        fs::create_dir(&path).with_context(|| format!("cannot create {}", path.display()))?;
        let owner = path.join("partition.metadata");
        let mut file =
            File::create(&owner).with_context(|| format!("create {}", owner.display()))?;
        file.write_all(directory_owner::encode(dir, &topic.0).as_bytes())?;
        file.sync_all()?;
        Ok(Move {
            dir: path,
            config: LogConfig::default(),
            producers_max: Limits::default().producers_per_partition_max,
            target: None,
            source: None,
            held: Vec::new(),
            segments: Vec::new(),
            records: Vec::new(),
            saved: Saved::default(),
            producer_id: -1,
            commits: None,
        })
    }

    /// Writes a marker for each open transaction.
    fn end_transactions(&mut self, cut: &Cut) -> Result<Vec<(i64, u64, Marker)>> {
        let mut ended = Vec::new();
        for id in self.saved.transactions.open().collect::<Vec<_>>() {
            let first = self.saved.transactions.first_of(id).expect("it is open").0;
            let seen = self.saved.producers.seen(id);
            let (epoch, coordinator) = seen.map_or((0, 0), |s| (s.epoch, s.coordinator_epoch));
            let commits = cut.commits.contains(&(id, first));
            let marker = if commits { Marker::Commit } else { Marker::Abort };
            // The next epoch fences a producer that is still running.
            self.append(marker.batch(now_ms(), id, epoch.saturating_add(1), coordinator.max(0)))?;
            ended.push((id, first, marker));
        }
        Ok(ended)
    }

    /// Appends a batch that the source does not have.
    fn append(&mut self, batch: BatchBuilder) -> Result<()> {
        let epoch = self.saved.history.last().unwrap_or(0) as i32;
        let batch = batch.base_offset(self.saved.end.wire()).leader_epoch(epoch).build_batch();
        self.batch(&batch.view(), u64::MAX, Wall(now_ms()))
    }

    /// Takes a batch of the source segment with base `source`, which was last written `at`.
    fn batch(&mut self, batch: &BatchView<'_>, source: u64, at: Wall) -> Result<()> {
        let base = batch.base_offset() as u64;
        if self.source.replace(source) != Some(source) {
            self.finish(base)?;
            let segment = Segment::new(Offset(base), at);
            let path = self.dir.join(format!("{}.log", segment.name()));
            let file = File::create(&path).with_context(|| format!("create {}", path.display()))?;
            self.target = Some((Whole::new(segment), BufWriter::with_capacity(WRITE_BYTES, file)));
            self.records.push(0);
        }
        self.release(base)?;
        self.held.extend_from_slice(batch.bytes());
        self.producer_id = self.producer_id.max(batch.producer_id());
        self.commits.iter_mut().for_each(|commits| commits.see(batch));
        // Only of a marker the record is looked at.
        let is_marker = batch.attributes().control();
        if let Some(records) = self.records.last_mut().filter(|_| !is_marker) {
            *records += batch.records_count().max(0) as u64;
        }
        let len = if is_marker { batch.size() } else { HEADER_SIZE };
        let mut known = batch.bytes()[..len].to_vec();
        known[LENGTH].copy_from_slice(&((len - LENGTH.end) as u32).to_be_bytes());
        let known = Batch::parse(Bytes::from(known)).context("a header")?;
        self.saved.replay(&known, at, self.producers_max);
        self.saved.transactions.committed(self.saved.end);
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
