//! Holds transaction commits while a backup reads the end offsets of all partitions.

use super::Coordinators;
use crate::base::Needs;
use crate::context::TurnContext;
use crate::replicas::Replicas;
use crate::txn::{Status, Transactions};
use sordini_log::{LogId, Mono};

/// The pause only helps a backup to succeed. Its consistency rests on the count.
#[derive(Clone, Debug, Default)]
pub struct CommitGate {
    /// EndTxn requests that commit wait until then.
    pub paused_until: Mono,
    /// How many of them this process has let through.
    pub commits: i64,
}

impl Coordinators {
    pub(crate) fn commit_gate(&mut self) -> &mut CommitGate {
        &mut self.commit_gate
    }

    /// The log of each loaded transaction coordinator and whether it is writing commit markers, and
    /// what a response that says so needs.
    pub(crate) fn committing(
        &self,
        replicas: &Replicas,
        ctx: &mut TurnContext<'_>,
    ) -> (Vec<(LogId, bool)>, Needs) {
        let loaded = self.transactions.runtime.loaded();
        loaded.clone().for_each(|(log, _)| replicas.partitions.note_read(ctx, log));
        let needs = loaded.clone().map(|(log, _)| replicas.partition(log).all_committed());
        let is_committing = |all: &Transactions| {
            all.has_ending() && all.all().any(|(_, saved)| saved.status == Status::PrepareCommit)
        };
        (loaded.map(|(log, all)| (log, is_committing(all))).collect(), needs.collect())
    }
}
