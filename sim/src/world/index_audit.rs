//! Compares the index files of every replica at rest with its segments.
//!
//! Indexes are hints, so no response shows a wrong or missing entry: reads only get slower.

use super::{Node, World};
use crate::check::INDEXES;
use crate::failure::Failure;
use sordini_btree::BTreeMap;
use sordini_core::config::topic::TopicConfig;
use sordini_log::LogId;
use sordini_log::disk::{BLOCK_BYTES, FileName, LogFile};
use sordini_log::segment::{IndexEntry, Segment, TimeEntry};
use sordini_marks::Mark;
use sordini_wire::batch::walk;

const DEFAULT_INTERVAL: u64 = 4096;

/// A batch in a segment file.
struct Placed {
    position: u64,
    bytes: u64,
    /// The largest timestamp of this and all earlier batches.
    timestamp: i64,
}

impl World {
    pub(super) fn audit_indexes(&mut self) -> Result<(), Failure> {
        const INTERVAL: &str = "index.interval.bytes";
        let given = self.scenario.broker.given.get("log.index.interval.bytes");
        let default = given.and_then(|value| value.parse().ok()).unwrap_or(DEFAULT_INTERVAL as i64);
        let touched = self.ledger.configs.touched().filter(|(_, key)| *key == INTERVAL);
        let all = touched.flat_map(|setting| self.ledger.numbers(setting, 0, (0, i64::MAX)));
        let interval = all.fold(default, i64::max) as u64;
        // In a crowd, small writes get entries only every so many bytes.
        let is_thinned = self.all_marks().of(Mark::IndexThinned) > 0;
        let thinned = if is_thinned { self.scenario.storage.write_bytes_min } else { 0 };
        let is_constant = !self.ledger.configs.changed_keys().any(|key| key.contains("index"));
        let looks = self.looks.entry(INDEXES).or_default();
        for node in self.nodes.iter().filter(|node| node.listening) {
            let counts = node.platter.counts;
            let is_harmed = counts.faults + counts.bites + counts.full + counts.refused > 0
                || !node.platter.is_sound()
                || self.scenario.image.is_some();
            if looks.excuses(is_harmed) {
                continue;
            }
            // Recovery may index a log before it knows the topic's configuration.
            let interval = if node.life > 1 { interval.max(DEFAULT_INTERVAL) } else { interval };
            for (log, partition) in node.shard.node().partitions() {
                // A mirror's copy has its source's interval.
                let interval = interval.max(partition.config.index_interval_bytes.into());
                let segments = node.shard.node().storage().segments(*log).iter();
                for segment in segments.filter(|s| s.bytes > 0 && s.next > partition.start()) {
                    let mut compared = compare(node, *log, segment, interval + thinned);
                    // A truncated segment keeps the entries of the batches that it has lost.
                    let is_plain = node.life == 1 && node.marks.of(Mark::LogTruncated) == 0;
                    if is_plain {
                        compared = compared.and_then(|()| has_no_old_bytes(node, *log, segment));
                    }
                    if is_constant && is_plain && *log != LogId::METADATA {
                        compared = compared.and_then(|()| obeys_limits(segment, &partition.config));
                    }
                    compared.map_err(|what| {
                        let (id, name, index) = (node.id, &partition.name, partition.index);
                        let what = format!("node {id}, {name}-{index}: {what}; {segment:?}");
                        Failure::new(INDEXES, what)
                    })?;
                }
            }
        }
        Ok(())
    }
}

/// The deleted records in a recycled file must be gone by now.
fn has_no_old_bytes(node: &Node, log: LogId, segment: &Segment) -> Result<(), String> {
    let dir = node.shard.node().storage().dir(log);
    let path = FileName::Log(dir.clone(), LogFile::Segment(segment.name())).path();
    let bytes = node.platter.content(&path).unwrap_or_default();
    let rest = bytes.get(segment.bytes as usize..).unwrap_or_default();
    match rest.len() < BLOCK_BYTES && rest.iter().all(|byte| *byte == 0) {
        true => Ok(()),
        false => Err(format!("{path} has {} old bytes beyond its batches", rest.len())),
    }
}

fn obeys_limits(segment: &Segment, config: &TopicConfig) -> Result<(), String> {
    let (entries, interval) = (u64::from(segment.index_entries), config.index_interval_bytes);
    // Compaction rewrites a segment whole, however many entries that takes.
    let is_large = entries * size_of::<u64>() as u64 > u64::from(config.segment_index_bytes);
    if is_large && !config.cleanup_compact {
        return Err(format!("the offset index exceeds {} bytes", config.segment_index_bytes));
    }
    if entries.saturating_sub(2) * u64::from(interval) > segment.bytes {
        return Err(format!("the offset index is too dense for an interval of {interval}"));
    }
    Ok(())
}

fn compare(node: &Node, log: LogId, segment: &Segment, interval: u64) -> Result<(), String> {
    let dir = node.shard.node().storage().dir(log);
    let read = |file| node.platter.content(&FileName::Log(dir.clone(), file).path());
    let mut bytes = read(LogFile::Segment(segment.name())).unwrap_or_default();
    bytes.truncate(segment.bytes as usize);
    // By the last offset, relative to the segment.
    let mut batches: BTreeMap<u32, Placed> = BTreeMap::new();
    let mut timestamp = -1;
    for placed in walk(&bytes).map_while(Result::ok) {
        timestamp = placed.batch.max_record_timestamp().max(timestamp);
        let delta = placed.batch.next_offset() as u64 - 1 - segment.base.0;
        let (position, bytes) = (placed.position as u64, placed.batch.size() as u64);
        batches.insert(delta as u32, Placed { position, bytes, timestamp });
    }
    let longest = batches.values().map(|batch| batch.bytes).max().unwrap_or(0);
    if u64::from(segment.index_entries) + 1 < segment.bytes / (interval + 2 * longest).max(1) {
        return Err(format!("the offset index is too sparse for an interval of {interval}"));
    }
    // An index is synced when its segment is closed. Until then a crash may leave anything there.
    if node.life > 1 {
        return Ok(());
    }
    // A truncation leaves the entries of the batches that it removes.
    let is_kept = |delta: u32| u64::from(delta) < segment.next.0 - segment.base.0;
    let index = read(LogFile::Index(segment.name())).unwrap_or_default();
    let entries = index.as_chunks().0.iter().take(segment.index_entries as usize);
    for entry in entries.map(IndexEntry::decode).filter(|entry| is_kept(entry.offset_delta)) {
        let batch = batches.get(&entry.offset_delta);
        if batch.is_none_or(|batch| batch.position != u64::from(entry.position)) {
            return Err(format!("{entry:?} does not lead to its batch"));
        }
    }
    let index = read(LogFile::TimeIndex(segment.name())).unwrap_or_default();
    let entries = index.as_chunks().0.iter().take(segment.time_entries as usize);
    for entry in entries.map(TimeEntry::decode).filter(|entry| is_kept(entry.offset_delta)) {
        if batches.get(&entry.offset_delta).is_none_or(|batch| batch.timestamp > entry.timestamp) {
            return Err(format!("{entry:?} hides a later timestamp"));
        }
    }
    Ok(())
}
