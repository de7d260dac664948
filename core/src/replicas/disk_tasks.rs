//! Disk operations that components have submitted, and whether their results are still valid.
//!
//! A deposed leader's log may be truncated and refilled, so an offset means nothing without the
//! epoch in which it was taken. A wait, a worker job or a disk read therefore carries a [`Scope`].
//!
//! The disk reads in the order of arrival. So that a request for thousands of partitions does not
//! delay all others, each [`Reader`] has only a few reads there, and the rest wait here.

use super::partitions::Partitions;
use crate::base::{ConnId, Incarnation};
use crate::context::{Ticket, TurnContext};
use crate::response::Reply;
use crate::seam::{DiskOp, Done};
use crate::waits::Waits;
use sordini_btree::BTreeMap;
use sordini_log::disk::{Lane, OpKind};
use sordini_log::{Epoch, LogId};
use sordini_mutant::mutant;
use std::collections::VecDeque;

/// The reads of one reader that the disk has at once: two for each of its threads, at most.
const READS_MAX: usize = 32;
const READS_MIN: usize = 4;

/// Who may want a read for each of many partitions at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reader {
    Client(ConnId),
    Followers,
    Coordinators,
    Shares,
    AbortedIndexes,
    Background,
}

impl Reader {
    fn of(ticket: Ticket) -> Reader {
        match ticket {
            Ticket::Request { id, .. } => Reader::Client(id.conn),
            Ticket::Follower(..) | Ticket::Repair(_) => Reader::Followers,
            Ticket::Load { .. } => Reader::Coordinators,
            Ticket::Share(_) => Reader::Shares,
            Ticket::Aborted(_) => Reader::AbortedIndexes,
            _ => Reader::Background,
        }
    }
}

/// The reads of one reader: the numbers of those that the disk has, and those that wait.
#[derive(Clone, Debug, Default)]
struct Window {
    submitted: Vec<u64>,
    waiting: VecDeque<(u64, OpKind)>,
}

impl Window {
    /// A read has completed. Drops the next ones for as long as `cancel` takes them.
    fn advance(&mut self, done: u64, mut cancel: impl FnMut(u64) -> bool) {
        self.submitted.retain(|other| *other != done);
        while self.waiting.pop_front_if(|(number, _)| cancel(*number)).is_some() {}
    }

    fn fill(&mut self, reads_max: usize, disk: &mut Vec<DiskOp>) {
        while mutant!(J12, self.submitted.len() < reads_max, true)
            && let Some((number, kind)) = self.waiting.pop_front()
        {
            self.submitted.push(number);
            disk.push(DiskOp { kind, done: Done::Ticket(number) });
        }
    }
}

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
#[derive(Clone, Debug)]
pub(crate) struct DiskTasks {
    tasks: BTreeMap<u64, (Ticket, Scope)>,
    windows: BTreeMap<Reader, Window>,
    reads_max: usize,
    next: u64,
}

impl DiskTasks {
    /// A window shrinks with the slices of scans, so that the simulator's few partitions fill it.
    pub fn new(scan_items_max: usize) -> DiskTasks {
        let reads_max = scan_items_max.clamp(READS_MIN, READS_MAX);
        DiskTasks { tasks: BTreeMap::new(), windows: BTreeMap::new(), reads_max, next: 0 }
    }

    /// Submits a disk operation whose result comes back under `ticket`.
    pub fn submit(
        &mut self,
        partitions: &Partitions,
        ctx: &mut TurnContext<'_>,
        kind: OpKind,
        ticket: Ticket,
    ) {
        self.tasks.insert(self.next, (ticket, Scope::of(partitions, ticket)));
        if kind.lane() == Lane::Reads {
            let window = self.windows.entry(Reader::of(ticket)).or_default();
            window.waiting.push_back((self.next, kind));
            window.fill(self.reads_max, ctx.disk);
        } else {
            ctx.disk.push(DiskOp { kind, done: Done::Ticket(self.next) });
        }
        self.next += 1;
    }

    /// The ticket of a completed operation, unless its scope has ended. Queued reads whose request
    /// or scope has ended never reach the disk.
    pub fn complete(
        &mut self,
        partitions: &Partitions,
        waits: &Waits,
        ctx: &mut TurnContext<'_>,
        number: u64,
    ) -> Option<Ticket> {
        let (ticket, scope) = self.tasks.remove(&number)?;
        let reader = Reader::of(ticket);
        if let Some(window) = self.windows.get_mut(&reader) {
            window.advance(number, |next| {
                let is_wanted = match self.tasks[&next] {
                    (Ticket::Request { id, .. }, _) => waits.has(id),
                    (_, scope) => scope.is_live(partitions),
                };
                !is_wanted && self.tasks.remove(&next).is_some()
            });
            window.fill(self.reads_max, ctx.disk);
            if window.submitted.is_empty() {
                self.windows.remove(&reader);
            }
        }
        scope.is_live(partitions).then_some(ticket)
    }

    /// No reader has more than its share of the disk's queue, and no read waits needlessly.
    pub fn invariants(&self) {
        for (reader, Window { submitted, waiting }) in self.windows.iter() {
            let share = self.reads_max.min(submitted.len() + waiting.len());
            assert_eq!(submitted.len(), share, "the reads of {reader:?} in the disk's queue");
            assert!(submitted.iter().all(|number| self.tasks.contains_key(number)));
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_log::disk::FileName;

    #[test]
    fn cancelled_reads_leave_their_place_to_the_next() {
        let read = |at| (at, OpKind::Read { file: FileName::Journal(0), at, len: 1 });
        let mut window = Window { submitted: vec![0], waiting: (1..5).map(read).collect() };
        let mut disk = Vec::new();
        window.advance(0, |number| number < 3);
        window.fill(1, &mut disk);
        assert_eq!((window.submitted, window.waiting.len(), disk.len()), (vec![3], 1, 1));
    }
}
