//! Whether a log is worth a cleaning, which of its segments may be cleaned, and what must stay.

use super::Partition;
use super::replica::{spans, suffix};
use crate::config::topic::TopicConfig;
use sordini_log::clean::{Preserved, RecentBatch, RecentBatches};
use sordini_log::segment::{OPENED_BYTES_MAX, Segment};
use sordini_log::{Offset, Wall};
use sordini_mutant::mutant;
use sordini_raft::consensus::Span;
use sordini_wire::batch::{Batch, BatchBuilder, Retained};
use sordini_wire::codec::Codec;
use std::ops::Range;

/// Expiring bytes shrink a log's clean part by at most this factor. That bounds the cost of
/// cleanings while a replica that is down holds back the horizon.
const DISCOUNT_MAX: u64 = 8;

/// What is known of a log.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// Its topic's settings.
    pub config: &'a TopicConfig,
    /// Its segments, oldest first; the last one is being written.
    pub segments: &'a [Segment],
    /// Everything below was cleaned before.
    pub clean: Offset,
    /// The tombstones and markers in that part, which the dirty ratio leaves out. They outlast
    /// several cleanings, so counting them would put off each one for longer than the last.
    pub expiring_bytes: u64,
    /// Nothing from here on may be looked at: it could still be taken back.
    pub stable: Offset,
    /// The time, as far as it is believed.
    pub now: Wall,
}

/// A log that is worth it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dirt {
    /// Whether something has waited for `max.compaction.lag.ms`.
    pub is_late: bool,
    /// How much of what may be cleaned is new, in millionths.
    pub millionths: u64,
    /// How many segments may be cleaned, from the first one on.
    pub segments: usize,
}

/// How dirty a log is; `None` if a cleaning would have to wait for more. Kafka's rules: whole
/// segments, none of which has records that are younger than `min.compaction.lag.ms` and were never
/// cleaned.
pub fn dirt(facts: Facts<'_>) -> Option<Dirt> {
    let Facts { config, segments, clean, expiring_bytes, stable, now } = facts;
    let old_enough = |s: &Segment| {
        let lag_ms = i64::try_from(config.compaction_lag_ms_min).unwrap_or(i64::MAX);
        s.next <= clean || lag_ms == 0 || s.max_timestamp <= now.0.saturating_sub(lag_ms)
    };
    let followed = segments.iter().zip(segments.iter().skip(1));
    let may = followed.take_while(|(s, next)| next.base <= stable && old_enough(s));
    let (mut count, mut clean_bytes, mut dirty_bytes, mut oldest) = (0, 0, 0, i64::MAX);
    for (segment, _) in may {
        count += 1;
        if segment.next <= clean {
            clean_bytes += segment.bytes;
            continue;
        }
        dirty_bytes += segment.bytes;
        if segment.first_timestamp > 0 {
            oldest = oldest.min(segment.first_timestamp);
        }
    }
    if dirty_bytes == 0 {
        return None;
    }
    let lag_ms = i64::try_from(config.compaction_lag_ms_max).unwrap_or(i64::MAX);
    let is_late = oldest < now.0.saturating_sub(lag_ms);
    clean_bytes -= expiring_bytes.min(clean_bytes - clean_bytes / DISCOUNT_MAX);
    let millionths = dirty_bytes.saturating_mul(1_000_000) / (clean_bytes + dirty_bytes);
    let is_dirty = millionths > u64::from(config.cleanable_dirty_millionths_min);
    (is_late || is_dirty).then_some(Dirt { is_late, millionths, segments: count })
}

/// The part of `batch` within `range`, if they overlap.
pub fn clip(batch: Batch, range: Range<u64>) -> Option<Batch> {
    let (from, to) = (range.start as i64, range.end as i64);
    if batch.base_offset().max(from) >= batch.next_offset().min(to) {
        return None;
    }
    let batch = suffix(batch, range.start);
    if batch.next_offset() <= to {
        return Some(batch);
    }
    let batch = match batch.retain(OPENED_BYTES_MAX, |record| record.offset < to) {
        Ok(Retained::Some(prefix)) => prefix,
        Ok(Retained::Nothing) if batch.records_count() > 0 => BatchBuilder::new(Codec::None)
            .base_offset(batch.base_offset())
            .leader_epoch(batch.partition_leader_epoch())
            .build_batch(),
        Ok(Retained::All | Retained::Nothing) | Err(_) => batch,
    };
    Some(batch.reaching(to))
}

impl Partition {
    /// `batches` as another replica needs them: contiguous over all of `span`, in its epoch, and
    /// with the headers of the producers' last batches, whatever compaction did to them.
    pub fn for_replica(&self, batches: Vec<Batch>, span: Span) -> Vec<Batch> {
        let (mut at, end, epoch) = (span.from as i64, span.to as i64, span.epoch as i32);
        mutant!(R06, (), {
            if span.from == self.replicated.replica.log().start()
                && batches.first().is_some_and(|first| first.base_offset() < at)
            {
                return batches.into_iter().filter(|batch| batch.base_offset() < end).collect();
            }
        });
        let batches: Vec<_> = batches
            .into_iter()
            .filter_map(|batch| clip(batch, span.from..span.to))
            .map(|batch| batch.with_leader_epoch(epoch))
            .collect();
        let records: i64 = batches.iter().map(|batch| i64::from(batch.records_count())).sum();
        if records == end - at {
            return batches;
        }
        let recent = self.recent_batches(Offset(span.from)..Offset(span.to));
        let mut all = Vec::with_capacity(batches.len());
        for batch in batches {
            recent.fill(at..batch.base_offset(), epoch, &mut all);
            at = batch.next_offset();
            recent.cover(batch, at, &mut all);
        }
        recent.fill(at..end, epoch, &mut all);
        all
    }

    /// The batches of the producers' deduplication windows that begin in `range`.
    pub fn recent_batches(&self, range: Range<Offset>) -> RecentBatches {
        let recent = self.producers.recent().filter(|(_, base, _)| range.contains(base));
        let headers = recent.filter_map(|(batch, base, timestamp)| {
            let last_delta = batch.last.wrapping_sub(batch.first) & i32::MAX;
            let header = RecentBatch {
                next: base.wire() + i64::from(last_delta) + 1,
                producer_id: batch.producer_id,
                producer_epoch: batch.epoch,
                base_sequence: batch.first,
                timestamp,
                leader_epoch: self.epoch_of(base)? as i32,
            };
            Some((base.wire(), header))
        });
        mutant!(R12, RecentBatches(headers.collect()), RecentBatches::default())
    }

    /// What a cleaning must preserve, including all markers from `markers_from` on.
    pub fn preserved(&self, markers_from: Offset) -> Preserved {
        let log = self.replicated.replica.log();
        let epochs = spans(log, Offset(0), self.end()).into_iter();
        let epochs = epochs.filter(|_| self.replicated.is_shared());
        Preserved {
            epochs: epochs.map(|span| (Offset(span.from), span.epoch as i32)).collect(),
            producers: self.producers.list().map(|producer| producer.id).collect(),
            recent: self.recent_batches(Offset(0)..self.high_watermark()),
            markers_from,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn segment(base: u64, next: u64, bytes: u64, time: i64) -> Segment {
        let new = Segment::new(Offset(base), Wall(0));
        let (next, max_timestamp, first_timestamp) = (Offset(next), time, time);
        Segment { next, bytes, max_timestamp, first_timestamp, ..new }
    }

    fn found(change: impl Fn(&mut TopicConfig), clean: u64, stable: u64) -> Option<(bool, usize)> {
        let mut config = TopicConfig::default();
        change(&mut config);
        let segments = [(0, 600), (10, 200), (20, 200), (30, 50)]
            .map(|(at, b)| segment(at, at + 10, b, at as i64));
        let (clean, stable) = (Offset(clean), Offset(stable));
        let facts = Facts {
            config: &config,
            segments: &segments,
            clean,
            expiring_bytes: 0,
            stable,
            now: Wall(100),
        };
        dirt(facts).map(|dirt| (dirt.is_late, dirt.segments))
    }

    #[test]
    fn a_log_is_cleaned_when_enough_of_it_is_new() {
        assert_eq!(found(|_| {}, 0, 40), Some((false, 3)), "but for the last segment");
        assert_eq!(found(|_| {}, 10, 40), None, "four tenths");
        assert_eq!(found(|c| c.cleanable_dirty_millionths_min = 399_999, 10, 40), Some((false, 3)));
        assert_eq!(found(|c| c.cleanable_dirty_millionths_min = 0, 30, 40), None, "nothing is new");
    }

    #[test]
    fn what_may_be_taken_back_or_is_young_stays() {
        assert_eq!(found(|_| {}, 0, 29), Some((false, 2)));
        assert_eq!(found(|_| {}, 0, 9), None);
        assert_eq!(found(|c| c.compaction_lag_ms_min = 90, 0, 40), Some((false, 2)));
    }

    #[test]
    fn what_has_waited_long_is_cleaned_however_little_it_is() {
        assert_eq!(found(|c| c.compaction_lag_ms_max = 80, 20, 40), None);
        assert_eq!(found(|c| c.compaction_lag_ms_max = 79, 20, 40), Some((true, 3)));
    }
}
