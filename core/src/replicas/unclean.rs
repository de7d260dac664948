//! A replica's side of an unclean election: its position, and what it does once that is decided.

use super::Replicas;
use super::events::Assignment;
use crate::context::{Local, TurnContext};
use crate::peers::frame::LogPosition;
use crate::seam::Fact;
use sordini_log::LogId;
use sordini_marks::Mark;
use sordini_raft::consensus::Cause;

impl Replicas {
    /// How far this node's replica reaches, if it has one.
    pub(crate) fn position(&self, log: LogId) -> Option<LogPosition> {
        let partition = self.partitions.get(&log)?;
        let replica = &partition.replicated.replica;
        let end = replica.log().end();
        // A replica that is still catching up has not adopted the epochs of its records.
        let epoch = replica.hard().log_epoch.max(replica.log().epoch_before(end).unwrap_or(0));
        let is_intact = self.store.storage.faulty(log).is_empty() && partition.lacks().is_none();
        Some(LogPosition { epoch, end, is_intact })
    }

    /// What this node's replica is told of a new replica set.
    pub(crate) fn reconfiguration(
        &mut self,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        Assignment { about, members, .. }: &Assignment,
    ) -> Cause {
        let configuration = members.clone();
        let Some(partition) = self.partitions.get(&about.log) else {
            let own = self.partitions.own_replica(local.me(), members);
            let has_records = self.local_records(about.log).is_some_and(|(_, own)| !own.is_empty());
            if has_records && own.is_some_and(|own| !members.learners.contains(&own)) {
                ctx.facts.push(Fact::Warning(format!(
                    "{}-{}: this node is needed as a voter, so it deletes its removed replica, \
                     although the chunks of its records may be lost",
                    about.name, about.index
                )));
            }
            return Cause::Configure(configuration);
        };
        let replica = &partition.replicated.replica;
        let before = &replica.hard().configuration;
        if members.voters == [replica.me()] && members.is_unclean_after(before) {
            self.store.marks().mark(Mark::UncleanlyElected);
            let epoch = self.leaders.first_epoch(
                &self.partitions,
                &local.limits,
                about.log,
                members.version,
            );
            return Cause::Salvage { configuration, epoch };
        }
        if self.partitions.is_discarded(about.log, members) {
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
}
