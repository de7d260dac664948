//! Enforces `max.producer.states` over all partitions, without visiting them for each batch.

use super::partitions::Partitions;
use crate::base::scan::Scan;
use crate::config::broker::BrokerConfig;
use crate::context::{Cap, CapWarning, TurnContext};
use crate::limits::Limits;
use sordini_log::{LogId, Mono};

/// Pause between two counts of all producers, ms. Replication and expiry change the number too.
const COUNT_MS: u64 = 1000;

/// The number of producer states in all partitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProducerCount {
    /// Those of the last count, and those admitted since.
    total: u64,
    /// The same for the count that is running.
    partial: u64,
    scan: Scan<LogId>,
    due: Mono,
    cap_warning: CapWarning,
}

impl ProducerCount {
    /// When the count continues.
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.scan.deadline()
    }

    /// Whether a partition that this node leads may take a batch of a producer.
    pub fn admits(
        &mut self,
        partitions: &Partitions,
        config: &BrokerConfig,
        limits: &Limits,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        id: i64,
    ) -> bool {
        if id < 0 || partitions.at(log).producers.seen(id).is_some() {
            return true;
        }
        let now = ctx.now.mono;
        if self.due <= now && !self.scan.is_running() {
            (self.due, self.partial) = (now.after_ms(COUNT_MS), 0);
            self.scan.restart(now);
            self.continue_count(partitions, limits, now);
        }
        let fits = self.total < config.caps.producer_states;
        self.total += u64::from(fits);
        self.partial += u64::from(fits);
        self.cap_warning.report(ctx, Cap::Producers, !fits);
        fits
    }

    /// Counts the producers of the next slice of partitions, if a count is running.
    pub fn continue_count(&mut self, partitions: &Partitions, limits: &Limits, now: Mono) {
        let Some(logs) = self.scan.next(partitions, limits.scan_items_max, now) else { return };
        self.partial += logs.iter().map(|log| partitions[log].producers.len() as u64).sum::<u64>();
        if !self.scan.is_running() {
            self.total = self.partial;
        }
    }
}
