//! Holds transaction commits while a backup or a cut reads the end offsets of all partitions.

use super::Coordinators;
use crate::base::Needs;
use crate::context::TurnContext;
use crate::metadata::Metadata;
use crate::replicas::Replicas;
use crate::txn::trace::Trace;
use crate::txn::{Status, Transactions};
use sordini_log::{LogId, Mono, Now, Offset};

/// The pause only helps a backup to succeed. Its consistency rests on the count.
#[derive(Clone, Debug, Default)]
pub struct CommitGate {
    /// EndTxn requests that commit wait until then.
    pub paused_until: Mono,
    /// How many of them this process has let through.
    pub commits: i64,
    /// The newest cut that has paused them, and until when.
    cut: (u64, Mono),
}

impl CommitGate {
    pub(crate) fn is_paused(&self, now: Mono) -> bool {
        now < self.paused_until.max(self.cut.1)
    }

    /// A repeated or late request never lengthens the pause of its cut.
    pub(crate) fn pause_for_cut(&mut self, number: u64, until: Mono) {
        if number > self.cut.0 || number == self.cut.0 && until < self.cut.1 {
            self.cut = (number, until);
        }
    }
}

fn is_committing(all: &Transactions) -> bool {
    all.has_ending() && all.all().any(|(_, saved)| saved.status == Status::PrepareCommit)
}

impl Coordinators {
    pub(crate) fn commit_gate(&mut self) -> &mut CommitGate {
        &mut self.commit_gate
    }

    /// The count of commits, if this log's coordinator is loaded and writes no commit markers.
    pub(crate) fn commits_if_quiet(&self, log: LogId) -> Option<i64> {
        let (_, all) = self.transactions.runtime.loaded().find(|(loaded, _)| *loaded == log)?;
        (!is_committing(all)).then_some(self.commit_gate.commits)
    }

    /// The same, but a commit that is stuck does not count. With the commits since an offset.
    pub(crate) fn trace_if_quiet(
        &self,
        metadata: &Metadata,
        now: Now,
        log: LogId,
        since: Option<Offset>,
    ) -> Option<(i64, Option<Trace>)> {
        let (_, all) = self.transactions.runtime.loaded().find(|(loaded, _)| *loaded == log)?;
        let trace = all.trace(now, since, &|place| metadata.log_at(place))?;
        Some((self.commit_gate.commits, Some(trace)))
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
        (loaded.map(|(log, all)| (log, is_committing(all))).collect(), needs.collect())
    }
}
