//! The periodic retention check, and the expiry of producer state.

use super::Maintenance;
use crate::base::scan::Periodic;
use crate::config::lookup::Lookup;
use crate::context::{Local, TurnContext};
use crate::partition::retention::expired;
use crate::replicas::Replicas;
use sordini_log::{LogId, Mono, Wall};
use sordini_marks::Mark;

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
        // Before its claim, a leader may not know all chunks.
        if !partition.config.cleanup_delete || partition.is_tiered() && !partition.has_claimed() {
            return;
        }
        if replicas.is_copy(log) {
            return; // its start follows the source's
        }
        let config = &partition.config;
        let segments = replicas.extents(log);
        let high_watermark = partition.high_watermark();
        let start =
            expired(&segments, now, config.retention_ms, config.retention_bytes, high_watermark);
        if let Some(start) = start.filter(|s| *s > partition.log_start()) {
            replicas.store.marks().mark(Mark::SegmentsExpired);
            replicas.raise_log_start(log, start);
        }
    }
}
