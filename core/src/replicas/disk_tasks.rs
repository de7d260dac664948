//! Disk operations that components have submitted, and whether their results are still valid.
//!
//! A deposed leader's log may be truncated and refilled, so an offset means nothing without the
//! epoch in which it was taken. A wait, a worker job or a disk read therefore carries a [`Scope`].

use super::partitions::Partitions;
use crate::base::Incarnation;
use crate::context::{Ticket, TurnContext};
use crate::response::Reply;
use crate::seam::{DiskOp, Done};
use crate::waits::Waits;
use sordini_btree::BTreeMap;
use sordini_log::disk::OpKind;
use sordini_log::{Epoch, LogId};
use sordini_mutant::mutant;

/// The owner of asynchronous work. The work is void once its owner has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// This process.
    Process,
    /// One incarnation of this node's replica of a log.
    Replica(LogId, Incarnation),
    /// This node's leadership of a log in one epoch.
    Leadership(LogId, Epoch),
}

impl Scope {
    /// The scope of a disk operation that is submitted now.
    fn of(partitions: &Partitions, ticket: Ticket) -> Scope {
        match ticket {
            Ticket::Load { log, .. } | Ticket::Groups(_, log) | Ticket::Transactions(_, log) => {
                mutant!(R04, Scope::Leadership(log, partitions.at(log).epoch()), Scope::Process)
            }
            Ticket::Mirror(log, _) => Scope::Leadership(log, partitions.at(log).epoch()),
            Ticket::Follower(log, _) => {
                Scope::Replica(log, Incarnation::of(partitions.at(log).replicated.replica.me()))
            }
            // These name their request, attempt or log generation, and their owners must see every
            // completion to release what they hold.
            Ticket::Request { .. }
            | Ticket::Damage(_)
            | Ticket::Compaction(_)
            | Ticket::Aborted(_)
            | Ticket::Repair(_)
            | Ticket::Share(_)
            | Ticket::Upload(_)
            | Ticket::Cut
            | Ticket::Scrub(_) => Scope::Process,
        }
    }

    /// Whether the scope still exists.
    pub fn is_live(self, partitions: &Partitions) -> bool {
        match self {
            Scope::Process => true,
            Scope::Replica(log, incarnation) => partitions
                .get(&log)
                .is_some_and(|p| Incarnation::of(p.replicated.replica.me()) == incarnation),
            Scope::Leadership(log, epoch) => {
                partitions.get(&log).is_some_and(|p| p.leads() == Some(epoch))
            }
        }
    }
}

/// The operations in flight, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskTasks {
    tasks: BTreeMap<u64, (Ticket, Scope)>,
    next: u64,
}

impl DiskTasks {
    /// Submits a disk operation whose result comes back under `ticket`.
    pub fn submit(
        &mut self,
        partitions: &Partitions,
        ctx: &mut TurnContext<'_>,
        kind: OpKind,
        ticket: Ticket,
    ) {
        self.tasks.insert(self.next, (ticket, Scope::of(partitions, ticket)));
        ctx.disk.push(DiskOp { kind, done: Done::Ticket(self.next) });
        self.next += 1;
    }

    /// The ticket of a completed operation, unless its scope has ended.
    pub fn complete(&mut self, partitions: &Partitions, number: u64) -> Option<Ticket> {
        let (ticket, scope) = self.tasks.remove(&number)?;
        scope.is_live(partitions).then_some(ticket)
    }

    /// The number of the oldest operation that a client, a coordinator or a follower waits for.
    /// They wait for a repair too, since they cannot read past corrupt records.
    pub(super) fn oldest_awaited(&self) -> Option<u64> {
        use Ticket::{Follower, Load, Repair, Request, Share};
        let is_awaited = |ticket: &Ticket| {
            matches!(ticket, Request { .. } | Load { .. } | Follower(..) | Repair(_) | Share(_))
        };
        self.tasks.iter().find(|(_, (ticket, _))| is_awaited(ticket)).map(|(number, _)| *number)
    }

    /// Closes the connections that wait for a read. If it has stalled, their clients would wait
    /// until their own timeout before they look for the new leader.
    pub(super) fn abandon_requests(&self, waits: &mut Waits) {
        for (ticket, _) in self.tasks.values() {
            if let Ticket::Request { id, .. } = *ticket
                && waits.take(id).is_some()
            {
                waits.respond(id, Reply::Close("the disk does not complete a read".into()));
            }
        }
    }

    /// How many operations are in flight, but for verifications and uploads.
    pub fn count(&self) -> usize {
        let verifies = |ticket: &Ticket| {
            matches!(ticket, Ticket::Scrub(_) | Ticket::Damage(_) | Ticket::Upload(_) | Ticket::Cut)
        };
        self.tasks.values().filter(|(ticket, _)| !verifies(ticket)).count()
    }
}
