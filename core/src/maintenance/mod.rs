//! Background work on logs: retention, compaction, scrubbing, repair and tiering.

mod compaction;
mod repair;
mod retention;
mod scrub;
pub(crate) mod tiering;

use crate::context::{Local, Stage, TurnContext};
use crate::replicas::Replicas;
use compaction::Compactor;
use repair::Repairs;
use retention::Retention;
use scrub::{Scrubber, TotalSize};
use sordini_log::{LogId, Mono};

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Maintenance {
    retention: Retention,
    compactor: Compactor,
    /// As the controller, this node decides no compaction until then, because a backup has asked.
    pub compaction_held_until: Mono,
    scrubber: Scrubber,
    total_size: TotalSize,
    repairs: Repairs,
    pub tiering: tiering::Tiering,
}

impl Maintenance {
    /// Whether a cleaning or a repair is rewriting segments of a log.
    pub(crate) fn is_rewriting(&self, log: LogId) -> bool {
        self.compactor.has(log) || self.repairs.has(log)
    }

    /// Makes retention due at once, as the node begins to serve.
    pub(crate) fn start(&mut self, now: Mono) {
        self.retention.begin(now);
    }

    /// Runs the scrubber and the retention check, each if it is due.
    pub(crate) fn tick(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
    ) {
        self.scrub(replicas, local, ctx);
        if local.stage == Stage::Serving {
            self.retention_tick(replicas, local, ctx);
        }
    }

    /// When any of the tasks is due next.
    pub(crate) fn deadline(&self, replicas: &Replicas, local: &Local) -> Option<Mono> {
        let compactor = self.compactor.deadline(replicas.store.rolled_at());
        let deadlines = [Some(self.retention.deadline()), compactor, self.scrubber.deadline()];
        deadlines.into_iter().flatten().min().filter(|_| local.stage == Stage::Serving)
    }
}
