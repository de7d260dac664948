//! A partition's segments, moved batch by batch: their bytes stay as they are, but for gaps that a
//! compaction has left. In our files a batch reaches over the gap behind it, so that a wrong
//! offset, which no checksum covers, is noticed.

use super::groups::{Commits, Ends};
use super::kafka::{KafkaLog, TieredCommits};
use super::tiered::FirstMarkers;
use super::{batches, replicas};
use crate::bucket::chunks;
use crate::disk::{Disk, File};
use crate::host::{Course, Host};
use crate::owned::{self, OWNER};
use crate::resting::empty_log;
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use sordini_core::base::mirror::COPIED_PRODUCER;
use sordini_core::limits::Limits;
use sordini_core::metadata::TopicId;
use sordini_core::partition::eras;
use sordini_core::partition::{Saved, marker_of};
use sordini_log::checkpoint::SavedLog;
use sordini_log::segment::{LogConfig, Whole};
use sordini_log::{LogDir, Offset, Segment, Wall, directory_owner};
use sordini_wire::batch::{Batch, BatchBuilder, BatchView, HEADER_SIZE, Marker, reach};
use std::collections::{BTreeMap, BTreeSet};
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
    /// The transactions that are committed, by producer ID and first offset in the restored
    /// segments. Others are aborted.
    pub commits: BTreeSet<(i64, u64)>,
    /// By producer, the omitted marker that may end a transaction of the chunks, and its epoch.
    pub tiered_markers: BTreeMap<i64, (Marker, i16)>,
}

/// A partition on its way.
pub struct Job<'a> {
    /// Its new directory.
    pub dir: LogDir,
    /// Its topic's name.
    pub name: &'a str,
    /// Its topic.
    pub topic: TopicId,
    /// Its index.
    pub index: u32,
    /// Where it is.
    pub from: &'a KafkaLog,
    /// Without one, it is copied whole and open transactions stay open.
    pub cut: Option<&'a Cut>,
    /// Whether its topic is compacted, so that gaps are expected.
    pub is_compacted: bool,
    /// Whether consumers may have read on after this state was saved.
    pub is_rewound: bool,
    /// Whether it was the copy of a mirror.
    pub was_copy: bool,
}

/// What the partitions that were copied earlier mean for one.
#[derive(Clone, Copy, Default)]
pub struct Earlier<'a> {
    /// If it holds committed offsets, the ends to which they are clamped.
    pub ends: Option<&'a Ends>,
    /// Whether a transaction coordinator has lost records, and may now decide differently.
    pub has_lost_decisions: bool,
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
    /// What was taken from other replicas.
    pub repairs: Vec<String>,
    /// The transactions that were aborted because of damage: producer ID and first offset.
    pub doubted: Vec<(i64, u64)>,
    /// The first offsets that were in no batch, and are not known to be compacted.
    pub gap: Option<Range<u64>>,
    /// The open transactions that were ended: producer ID, first offset and outcome.
    pub ended: Vec<(i64, u64, Marker)>,
    /// The committed offsets, in a partition of `__consumer_offsets`.
    pub commits: Option<Commits>,
    /// The markers that may end transactions of its chunks, if it has any.
    pub markers: Option<FirstMarkers>,
}

/// A move under way.
struct Move<'a> {
    disk: &'a dyn Disk,
    now_ms: i64,
    dir: PathBuf,
    config: LogConfig,
    producers_max: usize,
    /// The file that is being written.
    target: Option<(Whole, Box<dyn File + 'a>)>,
    /// Its last bytes, which are not written yet.
    buffer: Vec<u8>,
    /// The base of the source segment that it is a copy of.
    source: Option<u64>,
    /// The last batch: how far it reaches is known with the next one.
    held: Vec<u8>,
    segments: Vec<Segment>,
    records: Vec<u64>,
    saved: Saved,
    producer_id: i64,
    commits: Option<Commits>,
    markers: Option<FirstMarkers>,
    /// The producers whose open transaction may have had its marker in data that is missing, with
    /// their epochs then.
    doubtful: BTreeMap<i64, i16>,
    doubted: Vec<(i64, u64)>,
    /// The committed transactions that may have begun in the chunks, and have had no marker yet.
    /// Consumers see their tiered records, so an abort marker would mislead a copy of the log.
    tiered_commits: TieredCommits,
    ended: Vec<(i64, u64, Marker)>,
}

/// Moves a partition into the data directory `data`. All that it writes is durable then, but for
/// the name of its directory. Other replicas are read only if the best one is incomplete.
pub fn copy(
    host: &dyn Host,
    job: &Job<'_>,
    data: &Path,
    earlier: Earlier<'_>,
    course: &Course,
) -> Result<Moved> {
    let moved = copy_from(host, job, job.from, data, earlier, course)?;
    if moved.damage.is_empty() && (moved.gap.is_none() || job.is_compacted) {
        return Ok(moved);
    }
    let Some(repaired) = replicas::repair(host.disk(), job.from, course)? else { return Ok(moved) };
    owned::remove_log(host.disk(), &data.join(&*job.dir.name))?;
    copy_from(host, job, &repaired, data, earlier, course)
}

fn copy_from(
    host: &dyn Host,
    job: &Job<'_>,
    from: &KafkaLog,
    data: &Path,
    Earlier { ends, has_lost_decisions }: Earlier<'_>,
    course: &Course,
) -> Result<Moved> {
    let Job { dir, topic, index, cut, .. } = job;
    let mut copy = Move::new(host, data, dir, *topic)?;
    copy.commits = ends.map(|_| Commits::default());
    copy.markers = (!job.from.tiered.chunks.is_empty()).then(FirstMarkers::default);
    let (start, until) = (from.first(), cut.and_then(|cut| cut.end));
    for (id, first) in from.tiered_aborts.iter().filter(|_| copy.markers.is_some()) {
        copy.saved.transactions.wrote(*id, Offset(*first));
    }
    // A log that starts after the chunks may lack those markers, and have later transactions.
    let is_adjacent = copy.markers.is_some() && start <= from.tiered_commits.at;
    if is_adjacent && until.is_none() && from.rollbacks.is_empty() {
        copy.tiered_commits = from.tiered_commits.clone();
    }
    let (mut gap, mut is_compacted) = (None, job.is_compacted);
    let mut damage = read(host, from, course, &mut |batch, origin| {
        // Their transactions would seem to be the log's first ones.
        if batch.next_offset() as u64 <= from.tiered_until() {
            return Ok(ControlFlow::Continue(()));
        }
        // Kafka's epoch history may be out of date, unlike a node's.
        let history = if origin.segment.is_dense { &from.history[..] } else { &[] };
        let corrected = corrected(batch, history, copy.saved.history.last())?;
        let batch = &corrected.as_ref().map_or(*batch, Batch::view);
        let skipped = copy.saved.end.0.max(start)..batch.base_offset() as u64;
        // A backup has a batch without records where its cluster had a gap.
        let passed =
            if batch.records_count() == 0 { batch.next_offset() as u64 } else { skipped.end };
        let follows_gap = from.has_gap_in(&(skipped.start..passed));
        let is_unexplained =
            !skipped.is_empty() && skipped.end > from.compacted_through && !follows_gap;
        // A missing file leaves a gap before the next one. Only compaction leaves any other.
        is_compacted |=
            is_unexplained && !origin.follows_damage && skipped.end > origin.segment.base;
        let is_hole = follows_gap
            || origin.follows_damage && !skipped.is_empty()
            || is_unexplained && !is_compacted;
        if is_hole {
            copy.doubt();
        }
        if until.is_some_and(|until| batch.next_offset() as u64 > until) {
            return Ok(ControlFlow::Break(()));
        }
        if is_unexplained {
            gap.get_or_insert(skipped);
        }
        let (source, at) = (origin.segment.base, Wall(origin.segment.written_ms));
        if is_hole {
            copy.end_before(batch, from, (source, at))?;
        }
        match copy.abort_instead(batch).or_else(|| rolled_back(from, batch)) {
            Some(abort) => copy.batch(&abort.view(), source, at)?,
            None => copy.batch(batch, source, at)?,
        }
        Ok(ControlFlow::Continue(()))
    })?;
    let copied = copy.saved.end.0.max(start);
    let end = if until.is_some() { copied } else { copied.max(from.end) };
    if let Some(committed) = from.high_watermark.filter(|at| until.is_none() && *at > end)
        && damage.tail_bytes.is_none()
    {
        let path = from.path.display();
        damage.places.push(format!("{path}: ends at {end}, but the high watermark is {committed}"));
        damage.tail_bytes = Some(0);
    }
    let ends_in_gap = from.has_gap_in(&(copied..end));
    let is_short = copied < end && end > from.compacted_through && !ends_in_gap;
    gap = gap.or(is_short.then_some(copied..end));
    let mut lost_commits = BTreeMap::new();
    if damage.tail_bytes.is_some() || ends_in_gap || is_short && !is_compacted || has_lost_decisions
    {
        copy.doubt();
        // The leader of a log that ends with its chunks writes their markers itself.
        if end > from.tiered.end.0 {
            lost_commits = copy.tiered_commits.take_at(copied);
        }
    }
    copy.finish(end)?;
    copy.saved.end = Offset(end);
    if let Some((epoch, _)) = from.epoch.filter(|(e, _)| copy.saved.history.last() < Some(*e)) {
        copy.saved.history.begin(epoch, end);
    }
    if job.is_rewound {
        let last = copy.saved.history.last().unwrap_or(0);
        copy.saved.history.begin(eras::after_restore(last, job.was_copy), end);
    }
    for (id, epoch) in lost_commits {
        let commit = copy.commit(id, epoch, copy.now_ms);
        copy.append(commit)?;
    }
    copy.end_transactions(*cut)?;
    let clamps = copy.commits.as_mut().zip(ends).map(|(all, ends)| all.clamp(ends, host.now_ms()));
    clamps.into_iter().flatten().try_for_each(|batch| copy.append(batch))?;
    copy.finish(copy.saved.end.0)?;
    let Move {
        segments,
        saved,
        producer_id,
        records,
        commits,
        markers,
        doubted,
        ended,
        dir: path,
        ..
    } = copy;
    host.disk().sync(&path)?;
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
    let (damage, repairs) = (damage.places, from.repairs.clone());
    Ok(Moved {
        log,
        saved,
        producer_id,
        damage,
        records,
        repairs,
        doubted,
        gap,
        ended,
        commits,
        markers,
    })
}

fn read<'a>(
    host: &dyn Host,
    log: &'a KafkaLog,
    course: &Course,
    take: &mut batches::Take<'_, 'a>,
) -> Result<batches::Damage> {
    match log.chunks.is_empty() {
        true => batches::read(host.disk(), log, course, take),
        false => chunks::read(host, log, course, take),
    }
}

/// The batch with the leader epoch that it must have, if it has another. No checksum covers that
/// field, and followers refuse a log whose epochs decrease.
fn corrected(
    batch: &BatchView<'_>,
    history: &[(u32, u64)],
    previous: Option<u32>,
) -> Result<Option<Batch>> {
    let own = batch.partition_leader_epoch();
    let begun = history.partition_point(|(_, start)| *start <= batch.base_offset() as u64);
    let epoch = match (history[..begun].last(), history.first()) {
        (Some((known, _)), _) => *known as i32,
        // The history is trimmed to the log start, but the first segment may begin earlier.
        (None, Some((first, _))) => own.min(*first as i32),
        (None, None) => own,
    };
    let epoch = epoch.max(previous.unwrap_or(0) as i32);
    if epoch == own {
        return Ok(None);
    }
    Ok(Some(Batch::parse(Bytes::copy_from_slice(batch.bytes()))?.with_leader_epoch(epoch)))
}

/// The replacement of a commit marker that a recovery point has taken back.
fn rolled_back(log: &KafkaLog, batch: &BatchView<'_>) -> Option<Batch> {
    let from = *log.rollbacks.get(&batch.producer_id())?;
    if !batch.attributes().control() || (batch.base_offset() as u64) < from {
        return None;
    }
    let whole = Batch::parse(Bytes::copy_from_slice(batch.bytes())).ok()?;
    let (marker, coordinator) = marker_of(&whole)?;
    (marker == Marker::Commit).then(|| abort_for(batch, coordinator))
}

/// An abort marker in the place of a commit marker.
fn abort_for(commit: &BatchView<'_>, coordinator_epoch: i32) -> Batch {
    let (id, epoch) = (commit.producer_id(), commit.producer_epoch());
    let abort = Marker::Abort.batch(commit.max_timestamp(), id, epoch, coordinator_epoch);
    let abort = abort.base_offset(commit.base_offset());
    abort.leader_epoch(commit.partition_leader_epoch()).build_batch()
}

impl<'a> Move<'a> {
    fn new(host: &'a dyn Host, data: &Path, dir: &LogDir, topic: TopicId) -> Result<Move<'a>> {
        let (disk, path) = (host.disk(), data.join(&*dir.name));
        disk.create_dir(&path).with_context(|| format!("cannot create {}", path.display()))?;
        disk.write_synced(&path.join(OWNER), directory_owner::encode(dir, &topic.0).as_bytes())?;
        Ok(Move {
            disk,
            now_ms: host.now_ms(),
            dir: path,
            config: LogConfig::default(),
            producers_max: Limits::default().producers_per_partition_max,
            target: None,
            buffer: Vec::new(),
            source: None,
            held: Vec::new(),
            segments: Vec::new(),
            records: Vec::new(),
            saved: Saved::default(),
            producer_id: -1,
            commits: None,
            markers: None,
            doubtful: BTreeMap::new(),
            doubted: Vec::new(),
            tiered_commits: TieredCommits::default(),
            ended: Vec::new(),
        })
    }

    /// Data is missing here, which may have had the abort markers of the open transactions.
    fn doubt(&mut self) {
        for id in self.saved.transactions.open() {
            self.doubtful.insert(id, self.epochs_of(id).0);
        }
    }

    /// The epochs of a producer and of its coordinator.
    fn epochs_of(&self, id: i64) -> (i16, i32) {
        self.saved.producers.seen(id).map_or((0, 0), |s| (s.epoch, s.coordinator_epoch.max(0)))
    }

    /// Ends as many open transactions as the hole before a batch has offsets for markers.
    /// `origin` is that batch's segment and time, in case the log begins with the hole.
    fn end_before(
        &mut self,
        next: &BatchView<'_>,
        from: &KafkaLog,
        origin: (u64, Wall),
    ) -> Result<()> {
        let start = from.first();
        let hole = self.saved.end.0.max(start);
        let room = (next.base_offset() as u64).saturating_sub(hole) as usize;
        let commits = self.tiered_commits.take_at(hole);
        let aborts = self.saved.transactions.open().filter(|id| !commits.contains_key(id));
        for id in commits.keys().copied().chain(aborts).take(room).collect::<Vec<_>>() {
            if self.source.is_none() {
                self.saved.end = Offset(start);
                self.saved.history.begin(next.partition_leader_epoch().max(0) as u32, start);
            }
            let marker = if let Some(epoch) = commits.get(&id) {
                self.commit(id, *epoch, next.max_timestamp())
            } else {
                let first = self.saved.transactions.first_of(id).expect("it is open");
                self.doubted.push((id, first.0));
                // One that began in the chunks is known to be aborted, so a commit ends another.
                if from.tiered_aborts.iter().any(|(of, at)| (*of, *at) == (id, first.0)) {
                    self.doubtful.remove(&id);
                }
                let (epoch, coordinator) = self.epochs_of(id);
                Marker::Abort.batch(next.max_timestamp(), id, epoch, coordinator)
            };
            let (source, at) = self.source.zip(self.saved.last_append).unwrap_or(origin);
            self.batch(&self.stamped(marker).view(), source, at)?;
        }
        Ok(())
    }

    /// The next batch, in the place of a tiered transaction's commit marker that may be lost.
    fn commit(&mut self, id: i64, epoch: i16, time_ms: i64) -> BatchBuilder {
        self.doubtful.remove(&id);
        let first = self.saved.transactions.first_of(id).unwrap_or(self.saved.end);
        self.ended.push((id, first.0, Marker::Commit));
        let (seen, coordinator) = self.epochs_of(id);
        Marker::Commit.batch(time_ms, id, epoch.max(seen), coordinator)
    }

    /// Replaces the first commit marker of a doubtful producer. It may be that of its next
    /// transaction and commit the aborted one too, or commit only a part of the same one.
    fn abort_instead(&mut self, batch: &BatchView<'_>) -> Option<Batch> {
        let id = batch.producer_id();
        let epoch = *self.doubtful.get(&id)?;
        if !batch.attributes().control() {
            // Records with a later epoch begin another transaction.
            if batch.producer_epoch() > epoch && !self.saved.transactions.is_open(id) {
                self.doubtful.remove(&id);
            }
            return None;
        }
        let whole = Batch::parse(Bytes::copy_from_slice(batch.bytes())).ok()?;
        let (marker, coordinator) = marker_of(&whole)?;
        self.doubtful.remove(&id);
        let first = self.saved.transactions.first_of(id).filter(|_| marker == Marker::Commit)?;
        self.doubted.push((id, first.0));
        Some(abort_for(batch, coordinator))
    }

    /// Aborts the doubtful transactions. With a cut, also ends all others.
    fn end_transactions(&mut self, cut: Option<&Cut>) -> Result<()> {
        // Without their markers, a backup or mirror would take these transactions for open.
        for (id, (marker, epoch)) in cut.iter().flat_map(|cut| &cut.tiered_markers) {
            if !self.saved.transactions.is_open(*id) {
                self.append(marker.batch(self.now_ms, *id, *epoch, 0))?;
            }
        }
        for id in self.saved.transactions.open().collect::<Vec<_>>() {
            let first = self.saved.transactions.first_of(id).expect("it is open").0;
            let marker = if self.doubtful.contains_key(&id) {
                self.doubted.push((id, first));
                Marker::Abort
            } else {
                let Some(cut) = cut else { continue };
                let commits = cut.commits.contains(&(id, first));
                let marker = if commits { Marker::Commit } else { Marker::Abort };
                self.ended.push((id, first, marker));
                marker
            };
            let (epoch, coordinator) = self.epochs_of(id);
            // The next epoch fences a producer that is still running. Without a cut its
            // coordinator is kept, whose markers must not be fenced.
            let epoch = epoch.saturating_add(cut.is_some().into());
            self.append(marker.batch(self.now_ms, id, epoch, coordinator))?;
        }
        Ok(())
    }

    /// Gives the next offset to a batch that the source does not have.
    fn stamped(&self, batch: BatchBuilder) -> Batch {
        let epoch = self.saved.history.last().unwrap_or(0) as i32;
        batch.base_offset(self.saved.end.wire()).leader_epoch(epoch).build_batch()
    }

    /// Appends such a batch after those of the source.
    fn append(&mut self, batch: BatchBuilder) -> Result<()> {
        let batch = self.stamped(batch);
        self.batch(&batch.view(), u64::MAX, Wall(self.now_ms))
    }

    /// Takes a batch of the source segment with base `source`, which was last written `at`.
    fn batch(&mut self, batch: &BatchView<'_>, source: u64, at: Wall) -> Result<()> {
        let base = batch.base_offset() as u64;
        if self.source.replace(source) != Some(source) {
            self.finish(base)?;
            let segment = Segment::new(Offset(base), at);
            let path = self.dir.join(format!("{}.log", segment.name()));
            self.target = Some((Whole::new(segment), self.disk.create(&path)?));
            self.records.push(0);
        }
        self.release(base)?;
        self.held.extend_from_slice(batch.bytes());
        // A mirror's producer IDs were never issued here.
        if batch.producer_id() < COPIED_PRODUCER {
            self.producer_id = self.producer_id.max(batch.producer_id());
        }
        self.commits.iter_mut().for_each(|commits| commits.see(batch));
        // Only of a marker the record is looked at.
        let is_marker = batch.attributes().control();
        // The producer's transaction then begins in the segments, or may do so.
        if is_marker || batch.header().base_sequence() == 0 || self.tiered_commits.may_be_late {
            self.tiered_commits.epochs.remove(&batch.producer_id());
        }
        if let Some(records) = self.records.last_mut().filter(|_| !is_marker) {
            *records += batch.records_count().max(0) as u64;
        }
        let len = if is_marker { batch.size() } else { HEADER_SIZE };
        let mut known = batch.bytes()[..len].to_vec();
        known[LENGTH].copy_from_slice(&((len - LENGTH.end) as u32).to_be_bytes());
        let known = Batch::parse(Bytes::from(known)).context("a header")?;
        self.markers.iter_mut().for_each(|markers| markers.see(&known));
        self.saved.replay(&known, at, self.producers_max);
        self.saved.transactions.committed(self.saved.end);
        Ok(())
    }

    /// Writes the last batch, behind which the log goes on at `next`.
    fn release(&mut self, next: u64) -> Result<()> {
        let Some((whole, _)) = &mut self.target else { return Ok(()) };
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
        self.buffer.append(&mut self.held);
        if self.buffer.len() >= WRITE_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<()> {
        let Some((whole, file)) = &self.target else { return Ok(()) };
        let written = file.write_at(&self.buffer, whole.segment.bytes - self.buffer.len() as u64);
        self.buffer.clear();
        written.with_context(|| format!("cannot write to {}", self.dir.display()))
    }

    /// Ends the file at hand, behind which the log goes on at `next`.
    fn finish(&mut self, next: u64) -> Result<()> {
        self.release(next)?;
        self.flush()?;
        let Some((whole, file)) = self.target.take() else { return Ok(()) };
        file.sync().with_context(|| format!("cannot write to {}", self.dir.display()))?;
        let name = whole.segment.name();
        for (kind, bytes) in [("index", &whole.index), ("timeindex", &whole.time_index)] {
            self.disk.write(&self.dir.join(format!("{name}.{kind}")), bytes)?;
        }
        self.segments.push(whole.segment);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
