//! The one place that decides whether a wait, a worker job or a disk read is still valid.
//!
//! A deposed leader's log may be truncated and refilled, so an offset means nothing without the
//! epoch in which it was taken. Whatever outlasts a step therefore carries a [`Scope`].

use super::{Node, Ticket};
use crate::base::{Call, Need, Needs};
use crate::partition_answers::PartDone;
use crate::response::{Reply, Response};
use sordini_log::{Epoch, LogId, Offset};
use sordini_mutant::mutant;

/// What something asynchronous belongs to, and ends with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// This process.
    Process,
    /// One incarnation of this node's replica of a log.
    Replica(LogId, u64),
    /// This node's leadership of a log in one epoch.
    Leadership(LogId, Epoch),
}

impl Node {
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
    pub(super) fn scope_of(&self, ticket: Ticket) -> Scope {
        match ticket {
            Ticket::Groups(_, log) | Ticket::Transactions(_, log) => {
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
    pub(super) fn is_void(&self, needs: &Needs) -> bool {
        // A single node loses a log only by a committed deletion, which meets all its needs.
        let has_ended = |need: Need| {
            need.epoch().is_some_and(|epoch| !self.is_live(Scope::Leadership(need.log(), epoch)))
        };
        self.is_clustered() && needs.iter().any(has_ended)
    }

    /// This node no longer leads a log: fails everything that waited for that leadership.
    pub(super) fn lost_lead(&mut self, log: LogId) {
        if log == LogId::METADATA {
            self.cluster.resign_control();
        }
        let replies = &mut self.replies;
        self.waits.deposed(log, &mut |call, answer| replies.push((call.id, deposed(call, answer))));
        if log == LogId::METADATA {
            // Whatever still waits is committed.
            self.waits.spread(Offset(u64::MAX), &mut |call, answer| {
                replies.push((call.id, answer.reply(call)));
            });
        }
        self.fail_queue(log, &PartDone::NotLeader);
        self.waits.retry_stalled();
        self.abandon_stalled_reads();
    }
}

/// The response to a request whose outcome this node will never learn.
pub(super) fn deposed(call: Call, mut answer: Response) -> Reply {
    match answer.depose() {
        true => answer.reply(call),
        false => Reply::Close("another node leads the partition now".into()),
    }
}
