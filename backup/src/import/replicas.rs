//! Chooses among the replicas of a partition, and reads around damage.
//!
//! The replica with the latest leader epoch and then the highest end offset defines the history.
//! Where it is damaged, batches come from other replicas, as far as their epochs prove that they
//! have the same history: two logs with the same epoch at an offset are equal up to there.

use super::batches::{self, Damage};
use super::kafka::{KafkaLog, KafkaSegment};
use crate::disk::Disk;
use crate::host::Course;
use anyhow::Result;
use sordini_mutant::mutant;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

/// The most recent of Kafka's replicas, with the rest as its [`KafkaLog::others`].
pub fn choose(disk: &dyn Disk, mut replicas: Vec<KafkaLog>) -> Result<KafkaLog> {
    if replicas.len() > 1 {
        let mut ranked = Vec::new();
        for log in replicas {
            let (epoch, end) = reach(disk, &log)?;
            let end = mutant!(I01, (end, 0), {
                log.segments.last().map_or((0, 0), |last| (last.base, last.bytes))
            });
            ranked.push(((epoch, end), log));
        }
        ranked.sort_by_key(|(rank, _)| Reverse(*rank));
        replicas = ranked.into_iter().map(|(_, log)| log).collect();
    }
    let mut best = replicas.remove(0);
    // A replica whose last files are missing ranks lower, but knows what was committed.
    let same = replicas.iter().filter(|other| other.epoch == best.epoch);
    best.high_watermark =
        same.map(|other| other.high_watermark).fold(best.high_watermark, Ord::max);
    Ok(KafkaLog { others: replicas, ..best })
}

/// The last epoch and the end offset. An unreadable tail may hide any end, so it counts as the
/// highest: [`repair`] then finds out whether the other replicas have all of it.
fn reach(disk: &dyn Disk, log: &KafkaLog) -> Result<(Option<u32>, u64)> {
    let (mut epoch, mut end) = (None, log.end);
    let mut is_torn = false;
    if let Some(last) = log.segments.iter().rfind(|segment| segment.bytes > 0) {
        // The index is only a shortcut, and may be wrong itself.
        for position in batches::indexed(disk, last).pop().into_iter().chain([0]) {
            let segments = vec![KafkaSegment { position, ..last.clone() }];
            let (tail, mut found) = (KafkaLog { segments, ..KafkaLog::default() }, None);
            let damage = batches::read(disk, &tail, &Course::default(), &mut |batch, _| {
                found = Some((batch.partition_leader_epoch(), batch.next_offset() as u64));
                Ok(ControlFlow::Continue(()))
            })?;
            is_torn = damage.tail_bytes.is_some();
            if let Some((last, next)) = found {
                (epoch, end) = (u32::try_from(last).ok(), end.max(next));
                break;
            }
        }
    }
    Ok((log.epoch.map(|(epoch, _)| epoch).or(epoch), if is_torn { u64::MAX } else { end }))
}

/// Consecutive intact batches of one file.
struct Stretch<'a> {
    segment: &'a KafkaSegment,
    bytes: Range<u64>,
    /// Its offsets, with those before it that compaction has removed.
    offsets: Range<u64>,
}

/// What can be read of a replica.
struct Survey<'a> {
    log: &'a KafkaLog,
    stretches: Vec<Stretch<'a>>,
    /// The offsets that damage hides.
    hidden: Vec<Range<u64>>,
    /// The offset after the last intact batch of each leader epoch.
    epochs: BTreeMap<i32, u64>,
    /// The offset after the last intact batch.
    end: u64,
    damage: Damage,
}

impl<'a> Survey<'a> {
    fn of(disk: &dyn Disk, log: &'a KafkaLog, course: &Course) -> Result<Survey<'a>> {
        let (mut stretches, mut hidden) = (Vec::<Stretch<'a>>::new(), Vec::new());
        // Our cleaner may remove a log's first segments. In a Kafka log that gap is a lost file.
        let is_ours = log.segments.first().is_some_and(|first| first.next.is_some());
        let is_cleaned = is_ours && log.first() <= log.compacted_through;
        let (mut epochs, mut end) =
            (BTreeMap::new(), if is_cleaned { log.start } else { log.first() });
        let damage = batches::read(disk, log, course, &mut |batch, origin| {
            let (base, next) = (batch.base_offset() as u64, batch.next_offset() as u64);
            let bytes = origin.position..origin.position + batch.size() as u64;
            hidden.extend(origin.follows_damage.then_some(end..base));
            let follows_hole = origin.follows_damage || base > end.max(log.compacted_through);
            match stretches.last_mut() {
                Some(last) if !follows_hole && std::ptr::eq(last.segment, origin.segment) => {
                    (last.bytes.end, last.offsets.end) = (bytes.end, next);
                }
                _ => {
                    let offsets = if follows_hole { base } else { end.min(base) }..next;
                    stretches.push(Stretch { segment: origin.segment, bytes, offsets });
                }
            }
            epochs.insert(batch.partition_leader_epoch(), next);
            end = next;
            Ok(ControlFlow::Continue(()))
        })?;
        hidden.extend(damage.tail_bytes.map(|_| end..u64::MAX));
        Ok(Survey { log, stretches, hidden, epochs, end, damage })
    }

    /// An offset that each of its epochs reaches at least. The last one has not ended.
    fn epoch_ends(&self) -> BTreeMap<i32, u64> {
        let (mut ends, history) = (self.epochs.clone(), &self.log.history);
        let nexts = history.iter().skip(1).map(|(_, start)| *start).chain([u64::MAX]);
        ends.extend(history.iter().map(|(epoch, _)| *epoch as i32).zip(nexts));
        if let Some(mut last) = ends.last_entry().filter(|_| history.is_empty()) {
            last.insert(u64::MAX);
        }
        ends
    }

    /// Drops what may belong to another history than the one with these epochs.
    fn confine(&mut self, ends: &BTreeMap<i32, u64>) {
        let shared = self.epochs.iter().filter_map(|(epoch, end)| Some(*end.min(ends.get(epoch)?)));
        let agreed = shared.max().unwrap_or(0);
        self.stretches.retain_mut(|stretch| {
            stretch.offsets.end = stretch.offsets.end.min(agreed);
            !stretch.offsets.is_empty()
        });
    }
}

/// Offsets that are read from a stretch of the replica with this index.
type Piece<'a> = (usize, &'a Stretch<'a>, Range<u64>);

/// Reads on from `start` in the replica `current`, and changes to another where that has a hole.
///
/// Replicas are compacted at their own pace, and a mix of two could have a record without its
/// tombstone or marker. So there is no change below the offset up to which either is compacted.
fn walk<'a>(surveys: &'a [Survey<'a>], start: u64, mut current: usize) -> Vec<Piece<'a>> {
    let (mut pieces, mut at) = (Vec::new(), start);
    loop {
        let next_in = |(replica, survey): (usize, &'a Survey<'a>)| {
            let compacted =
                survey.log.compacted_through.max(surveys[current].log.compacted_through);
            let passed = survey.stretches.partition_point(|stretch| stretch.offsets.end <= at);
            let rest = survey.stretches[passed..].iter();
            let mut rest = rest.map(|s| (replica, s, s.offsets.start.max(at)..s.offsets.end));
            rest.find(|(_, _, offsets)| replica == current || offsets.start >= compacted)
        };
        let candidates = surveys.iter().enumerate().filter_map(next_in);
        let found = candidates.min_by_key(|(replica, _, at)| (at.start, *replica != current));
        let Some(piece) = found else { return pieces };
        (current, at) = (piece.0, piece.2.end);
        pieces.push(piece);
    }
}

/// The most complete log that a replica and its others amount to; `None` if they add nothing.
pub fn repair(disk: &dyn Disk, best: &KafkaLog, course: &Course) -> Result<Option<KafkaLog>> {
    if best.others.is_empty() {
        return Ok(None);
    }
    let mut surveys = vec![Survey::of(disk, best, course)?];
    let (start, ends) = (best.first(), surveys[0].epoch_ends());
    for other in &best.others {
        let mut survey = Survey::of(disk, other, course)?;
        survey.confine(&ends);
        surveys.push(survey);
    }
    let covered = |pieces: &Vec<Piece<'_>>| -> u64 {
        pieces.iter().map(|(_, _, offsets)| offsets.end - offsets.start).sum()
    };
    let walks = (0..surveys.len()).map(|first| walk(&surveys, start, first));
    let pieces = walks.min_by_key(|pieces| Reverse(covered(pieces))).unwrap_or_default();
    if pieces.iter().all(|(replica, ..)| *replica == 0) {
        return Ok(None);
    }
    let segment = |(_, stretch, offsets): &Piece<'_>| KafkaSegment {
        base: offsets.start,
        position: stretch.bytes.start,
        bytes: stretch.bytes.end,
        next: Some(offsets.end),
        is_excerpt: true,
        ..stretch.segment.clone()
    };
    // The pieces may stop short of the best replica's end, where they cannot change back to it.
    let best_end = best.end.max(surveys[0].end);
    let end = pieces.last().map_or(start, |(_, _, offsets)| offsets.end).max(best_end);
    let compacted = pieces.iter().map(|(replica, ..)| surveys[*replica].log.compacted_through);
    let mut log = KafkaLog {
        start,
        end,
        segments: pieces.iter().map(segment).collect(),
        lost: lost(&surveys, &pieces, start..end),
        compacted_through: compacted.max().unwrap_or(0),
        repairs: repairs(&surveys, &pieces),
        others: Vec::new(),
        ..best.clone()
    };
    log.torn = torn(disk, &surveys, &log, course)?;
    Ok(Some(log))
}

/// The holes between the pieces, unless no replica shows that records were there.
fn lost(surveys: &[Survey<'_>], pieces: &[Piece<'_>], all: Range<u64>) -> Vec<Range<u64>> {
    let froms = [all.start].into_iter().chain(pieces.iter().map(|(_, _, offsets)| offsets.end));
    let tos = pieces.iter().map(|(_, _, offsets)| offsets.start).chain([all.end]);
    let known = surveys.iter().flat_map(|survey| &survey.hidden);
    let known = known.chain(surveys[0].stretches.iter().map(|stretch| &stretch.offsets));
    let had_records =
        |hole: &Range<u64>| known.clone().any(|had| had.start < hole.end && hole.start < had.end);
    froms.zip(tos).map(|(from, to)| from..to).filter(|h| !h.is_empty() && had_records(h)).collect()
}

/// Kafka does not store where a log ends. An unreadable tail is made up for only if the repaired
/// log has at least as many bytes from there on. Below the clean point, sizes prove nothing.
fn torn(
    disk: &dyn Disk,
    surveys: &[Survey<'_>],
    repaired: &KafkaLog,
    course: &Course,
) -> Result<Option<String>> {
    let epoch = |log: &KafkaLog| log.epoch.map(|(epoch, _)| epoch);
    for Survey { log, end, damage, .. } in surveys {
        let is_end_known = log.segments.last().is_none_or(|s| s.next.is_some() || s.bytes == 0);
        let is_relevant = !is_end_known && epoch(log) == epoch(repaired);
        let Some(unread) = damage.tail_bytes.filter(|_| is_relevant) else { continue };
        let (tail, mut found) = (KafkaLog { start: *end, ..repaired.clone() }, 0);
        batches::read(disk, &tail, course, &mut |batch, _| {
            found += if batch.next_offset() as u64 > *end { batch.size() as u64 } else { 0 };
            Ok(ControlFlow::Continue(()))
        })?;
        if found < unread || *end < log.compacted_through {
            return Ok(damage.places.last().cloned());
        }
    }
    Ok(None)
}

fn repairs(surveys: &[Survey<'_>], pieces: &[Piece<'_>]) -> Vec<String> {
    let incomplete = format!("{} is incomplete", surveys[0].log.path.display());
    let cause = surveys[0].damage.places.first().unwrap_or(&incomplete);
    let foreign = pieces.chunk_by(|a, b| a.0 == b.0).filter(|run| run[0].0 != 0);
    let note = |run: &[Piece<'_>]| {
        let (from, to) = (run[0].2.start, run[run.len() - 1].2.end - 1);
        let other = surveys[run[0].0].log.path.display();
        format!("{cause}; offsets {from} to {to} were taken from {other}")
    };
    foreign.map(note).collect()
}
