//! The one place that decides whether a wait, a worker job or a disk read is still valid.
//!
//! A deposed leader's log may be truncated and refilled, so an offset means nothing without the
//! epoch in which it was taken. Whatever outlasts a step therefore carries a [`Scope`].

use super::Replicas;
use crate::base::{Need, Needs};
use crate::env::{Env, Scope, Ticket, TurnContext};
use crate::seam::DiskResult;
use sordini_log::disk::OpKind;
use sordini_mutant::mutant;

impl Replicas {
    /// Whether a scope still exists.
    pub(super) fn is_live(&self, scope: Scope) -> bool {
        match scope {
            Scope::Process => true,
            Scope::Replica(log, life) => {
                self.partitions.get(&log).is_some_and(|p| p.replicated.replica.me().life == life)
            }
            Scope::Leadership(log, epoch) => {
                self.partitions.get(&log).is_some_and(|p| p.leads() == Some(epoch))
            }
        }
    }

    /// The scope of a disk operation that is submitted now.
    fn scope_of(&self, ticket: Ticket) -> Scope {
        match ticket {
            Ticket::Load { log, .. } | Ticket::Groups(_, log) | Ticket::Transactions(_, log) => {
                mutant!(R04, Scope::Leadership(log, self.partition(log).epoch()), Scope::Process)
            }
            Ticket::Follower(log, _) => {
                Scope::Replica(log, self.partition(log).replicated.replica.me().life)
            }
            // These name their request, attempt or log generation, and their owners must see every
            // completion to release what they hold.
            Ticket::Request { .. }
            | Ticket::Damage(_)
            | Ticket::Compaction(_)
            | Ticket::Aborted(_)
            | Ticket::Repair(_)
            | Ticket::Scrub(_) => Scope::Process,
        }
    }

    /// Whether any of the needs belongs to a leadership that has ended, and so can never be met.
    pub(crate) fn is_void(&self, env: &Env, needs: &Needs) -> bool {
        // A single node loses a log only by a committed deletion, which meets all its needs.
        let has_ended = |need: Need| {
            need.epoch().is_some_and(|epoch| !self.is_live(Scope::Leadership(need.log(), epoch)))
        };
        env.is_clustered() && needs.iter().any(has_ended)
    }

    /// Submits a disk operation whose result comes back under `ticket`.
    pub(crate) fn submit(
        &self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        kind: OpKind,
        ticket: Ticket,
    ) {
        env.disk_tasks.submit(ctx.disk, kind, ticket, self.scope_of(ticket));
    }

    /// The ticket of a completed disk task, unless its scope has ended.
    pub(crate) fn complete_disk_task(
        &mut self,
        env: &mut Env,
        number: u64,
        result: &DiskResult,
    ) -> Option<Ticket> {
        if let Err(error) = result {
            self.health.read_failed(error);
        }
        let (ticket, scope) = env.disk_tasks.complete(number)?;
        self.is_live(scope).then_some(ticket)
    }
}
