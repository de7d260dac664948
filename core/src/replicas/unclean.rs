//! A replica's side of an unclean election: its position, and what it does once that is decided.

use super::Replicas;
use super::events::Assignment;
use crate::env::{Env, TurnContext};
use crate::peers::frame::LogPosition;
use crate::seam::Fact;
use sordini_log::LogId;
use sordini_marks::Mark;
use sordini_raft::consensus::{Cause, Configuration, FENCED_EPOCHS};

/// Each version of a replica set is assumed to have had fewer leader epochs than this.
const EPOCHS_PER_VERSION: u64 = 1 << 12;

impl Replicas {
    /// Whether this node's replica leads, or follows a leader.
    pub(crate) fn has_leader(&self, log: LogId) -> bool {
        self.partitions.get(&log).is_some_and(|p| p.replicated.replica.standing().leader.is_some())
    }

    /// How far this node's replica reaches, if it has one.
    pub(crate) fn position(&self, log: LogId) -> Option<LogPosition> {
        let partition = self.partitions.get(&log)?;
        let replica = &partition.replicated.replica;
        let end = replica.log().end();
        // A replica that is still catching up has not adopted the epochs of its records.
        let epoch = replica.hard().log_epoch.max(replica.log().epoch_before(end).unwrap_or(0));
        let is_intact = self.storage.faulty(log).is_empty() && partition.lacks().is_none();
        Some(LogPosition { epoch, end, is_intact })
    }

    /// The first epoch of a log that begins, or continues after an unclean election, with this
    /// version of its replica set. Clients ignore a leader whose epoch is below one that they have
    /// seen, and the replicas that knew the highest one may be gone.
    pub(super) fn first_epoch(&self, env: &Env, log: LogId, version: u64) -> u32 {
        let own = self.partitions.get(&log).map(|partition| partition.epoch().0);
        let reported = self.leaders.epoch(log);
        // An election that is applied late must stay below the leader of a later one.
        if let Some(later) =
            reported.filter(|_| version > 1 && self.leaders.is_superseded(log, version))
        {
            return Self::epoch_above(env, own, version).min(later.saturating_sub(FENCED_EPOCHS));
        }
        Self::epoch_above(env, own.max(reported), version)
    }

    fn epoch_above(env: &Env, known: Option<u32>, version: u64) -> u32 {
        let known = known.filter(|_| version > 1);
        let above_known = known.map_or(0, |epoch| u64::from(epoch) + 2 * u64::from(FENCED_EPOCHS));
        let assumed = u64::from(env.limits.first_leader_epoch) + (version - 1) * EPOCHS_PER_VERSION;
        // Leader epochs are signed on the wire, and later elections need some too.
        assumed.max(above_known).min(i32::MAX as u64 - u64::from(FENCED_EPOCHS)) as u32
    }

    /// What this node's replica is told of a new replica set.
    pub(crate) fn reconfiguration(
        &mut self,
        env: &Env,
        ctx: &mut TurnContext<'_>,
        Assignment { about, members, .. }: &Assignment,
    ) -> Cause {
        let configuration = members.clone();
        let Some(partition) = self.partitions.get(&about.log) else {
            return Cause::Configure(configuration);
        };
        let replica = &partition.replicated.replica;
        let before = &replica.hard().configuration;
        if members.voters == [replica.me()] && members.is_unclean_after(before) {
            self.storage.marks.mark(Mark::UncleanlyElected);
            let epoch = self.first_epoch(env, about.log, members.version);
            return Cause::Salvage { configuration, epoch };
        }
        if self.is_discarded(about.log, members) {
            ctx.facts.push(Fact::Warning(format!(
                "{}-{}: an unclean election has replaced this node's replica, which ended at \
                 offset {} in epoch {}. Its records are deleted",
                about.name,
                about.index,
                replica.log().end(),
                replica.hard().log_epoch
            )));
        }
        Cause::Configure(configuration)
    }

    /// Whether `members` directly follow this node's replica set, and drop its replica uncleanly.
    pub(super) fn is_discarded(&self, log: LogId, members: &Configuration) -> bool {
        self.partitions.get(&log).is_some_and(|partition| {
            let replica = &partition.replicated.replica;
            let before = &replica.hard().configuration;
            before.version + 1 == members.version
                && members.is_unclean_after(before)
                && !members.members().contains(&replica.me())
        })
    }
}
