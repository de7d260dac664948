//! What is done now and then: retention, expiry of producers, checkpoints.

use super::dynamic::Applied;
use super::{Node, TurnContext};
use crate::config::lookup::Lookup;
use crate::partition::retention::{SegmentFacts, expired};
use bytes::Bytes;
use sordini_log::format::section;
use sordini_log::segment::Segment;
use sordini_log::{LogId, Mono, Section, Wall};
use sordini_marks::Mark;

/// A journal says in whole seconds when something was appended, and so does who recovers from it.
const WALL_GRAIN_MS: i64 = 1000;

/// When periodic work is due next.
#[derive(Clone, Debug, Default)]
pub(super) struct Upkeep {
    retention_at: Mono,
    producers_at: Mono,
    /// The dynamic broker settings that were last put into effect.
    pub applied: Applied,
}

impl Upkeep {
    /// Makes everything due.
    pub fn begin(&mut self, now: Mono) {
        (self.retention_at, self.producers_at) = (now, now);
    }

    pub fn deadline(&self) -> Mono {
        self.retention_at.min(self.producers_at)
    }
}

impl Node {
    /// Expires producers and applies retention in all partitions, each if it is due.
    pub(super) fn upkeep(&mut self, ctx: &mut TurnContext<'_>) {
        let mono = ctx.now.mono;
        if self.upkeep.producers_at <= mono {
            self.upkeep.producers_at = mono.after_ms(self.config.producer_check_ms);
            let lookup = Lookup { metadata: &self.metadata, config: &self.config };
            let expiry_ms = lookup.number("producer.id.expiration.ms");
            let now = self.storage.wall(ctx.now);
            for partition in self.partitions.values_mut() {
                partition.producers.expire(now, expiry_ms);
            }
        }
        if self.upkeep.retention_at > mono {
            return;
        }
        self.upkeep.retention_at = mono.after_ms(self.config.retention_check_ms);
        let logs: Vec<LogId> = self.partitions.keys().copied().collect();
        let now = self.storage.wall(ctx.now);
        for log in logs {
            let partition = self.partitions.get_mut(&log).expect("listed above");
            if let Some(led) = partition.leadership_mut() {
                led.joined.expire(mono);
            }
            if log != LogId::METADATA && self.leads(log) {
                self.retain(log, now);
            }
        }
    }

    /// Drops the segments of one log that are too old or too many.
    pub(super) fn retain(&mut self, log: LogId, now: Wall) {
        let partition = self.partitions.get_mut(&log).expect("listed by the caller");
        if !partition.config.cleanup_delete {
            return;
        }
        let config = &partition.config;
        let segments = self.storage.segments(log);
        // A segment takes no batch any more once the one after it was begun.
        let grain = |at: Wall| Wall(at.0.saturating_add(WALL_GRAIN_MS));
        let begun = segments.iter().skip(1).map(|s: &Segment| s.created);
        let closed = begun.chain([partition.last_append()]).map(grain);
        let faulty = self.storage.faulty(log);
        let facts = |(s, appended): (&Segment, Wall)| SegmentFacts {
            next: s.next,
            bytes: s.bytes,
            // Of records that are lost nobody knows the time; none of them is older than its append.
            max_timestamp: match faulty.touches(s.base, s.next) {
                true => s.max_timestamp.max(appended.0),
                false => s.max_timestamp,
            },
            appended,
        };
        let segments: Vec<SegmentFacts> = segments.iter().zip(closed).map(facts).collect();
        let high_watermark = partition.high_watermark();
        let start =
            expired(&segments, now, config.retention_ms, config.retention_bytes, high_watermark);
        if let Some(start) = start.filter(|s| *s > partition.start()) {
            self.storage.marks.mark(Mark::SegmentsExpired);
            partition.trim(start, &mut self.storage);
        }
    }

    /// Answers the storage's wish for a checkpoint with everything that a boot needs and the journal would have to tell.
    pub(super) fn checkpoint(&mut self, ctx: &mut TurnContext<'_>) {
        let metadata = self.metadata.save();
        let mut sections = vec![Section::new(section::METADATA, None, metadata)];
        for (log, partition) in &self.partitions {
            let mut bytes = Vec::new();
            partition.save(&mut bytes);
            sections.push(Section::new(section::PARTITION, Some(*log), Bytes::from(bytes)));
        }
        // Metadata that are not applied yet may still claim these logs.
        for (log, saved) in &self.found {
            let is_unclaimed = self.storage.contains(*log) && !self.partitions.contains_key(log);
            let has_records = is_unclaimed && self.storage.start(*log) < self.storage.end(*log);
            if has_records {
                sections.push(Section::new(section::PARTITION, Some(*log), saved.save().into()));
            }
        }
        self.metadata_saved = self.metadata.end();
        self.storage.checkpoint(ctx.now, sections, ctx.disk);
    }

    /// The checkpoint holds the fold of the metadata log up to where it was taken: what lies before is not needed.
    /// Another node that lags is given what it amounts to ([`super::catch_up`]).
    pub(super) fn trim_metadata(&mut self) {
        let partition = self.partitions.get_mut(&LogId::METADATA).expect("there since boot");
        let start = self.metadata_saved.min(partition.high_watermark());
        if start > partition.start() {
            partition.trim(start, &mut self.storage);
        }
    }
}
