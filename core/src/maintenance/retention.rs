//! The periodic retention check, and the expiry of producer state.

use super::Maintenance;
use crate::base::scan::Periodic;
use crate::config::lookup::Lookup;
use crate::context::{Local, TurnContext};
use crate::partition::retention::{SegmentFacts, expired};
use crate::replicas::Replicas;
use sordini_log::segment::Segment;
use sordini_log::{LogId, Mono, Wall};
use sordini_marks::Mark;

/// The journal records append times in whole seconds.
const WALL_GRAIN_MS: i64 = 1000;

/// When periodic work is due next.
#[derive(Clone, Debug, Default)]
pub(super) struct Retention {
    segments: Periodic<LogId>,
    producers: Periodic<LogId>,
}

impl Retention {
    /// Makes everything due.
    pub fn begin(&mut self, now: Mono) {
        (self.segments.due, self.producers.due) = (now, now);
    }

    pub fn deadline(&self) -> Mono {
        self.segments.deadline().min(self.producers.deadline())
    }
}

impl Maintenance {
    /// Expires producers and applies retention in the next partitions, each if it is due.
    pub(super) fn retention_tick(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
    ) {
        let (mono, count, config) = (ctx.now.mono, local.limits.scan_items_max, &local.config);
        let Retention { segments, producers } = &mut self.retention;
        let logs = producers.next(&replicas.partitions, count, mono, config.producer_check_ms);
        if !logs.is_empty() {
            let lookup = Lookup { metadata: &replicas.metadata, config };
            let expiry_ms = lookup.number("producer.id.expiration.ms");
            logs.into_iter().for_each(|log| replicas.expire_producers(log, ctx.now, expiry_ms));
        }
        for log in segments.next(&replicas.partitions, count, mono, config.retention_check_ms) {
            let now = replicas.store.wall(ctx.now);
            if let Some(led) = replicas.partitions.leadership_mut(log) {
                led.joined.expire(mono);
            }
            if log != LogId::METADATA && replicas.partitions.leads(log) {
                self.apply_retention(replicas, log, now);
            }
        }
    }

    /// Drops the segments of one log that are too old or too many.
    pub(crate) fn apply_retention(&self, replicas: &mut Replicas, log: LogId, now: Wall) {
        let partition = replicas.partition(log);
        if !partition.config.cleanup_delete {
            return;
        }
        let config = &partition.config;
        let segments = replicas.storage().segments(log);
        // A segment takes no batch any more once the one after it was begun.
        let grain = |at: Wall| Wall(at.0.saturating_add(WALL_GRAIN_MS));
        let begun = segments.iter().skip(1).map(|s: &Segment| s.created);
        let closed = begun.chain([partition.last_append()]).map(grain);
        let faulty = replicas.storage().faulty(log);
        let facts = |(s, appended): (&Segment, Wall)| SegmentFacts {
            next: s.next,
            bytes: s.bytes,
            // The timestamps of corrupt records are unknown, so the append time counts.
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
            replicas.store.marks().mark(Mark::SegmentsExpired);
            replicas.trim(log, start);
        }
    }
}
