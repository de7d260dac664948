//! The metadata barrier, and the numbers of this node's queries.
//!
//! A topic that this node's metadata lack may be deleted, or too new. Whoever would act on a
//! deletion first passes a [`Barrier`].

use sordini_log::Offset;

/// Ticks to wait for the heartbeats of a controller that predates queries.
const HEARTBEAT_TICKS: u32 = 10;

/// Passed once this node has applied all metadata that were committed when it was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Barrier(pub u64);

#[derive(Clone, Debug, Default)]
pub(super) struct Barriers {
    /// The number of the last query of any kind.
    number: u64,
    /// The last barrier that was created.
    wanted: Barrier,
    /// The last one that was passed.
    passed: Barrier,
    /// The next one, and the metadata offset at which it is passed.
    next: Option<(Barrier, Offset)>,
    /// Ticks spent waiting for a controller that predates queries.
    waited: u32,
}

/// A barrier whose offset the controller is asked for in this tick.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    barrier: Barrier,
    waited: u32,
}

impl Request {
    pub fn number(self) -> u64 {
        self.barrier.0
    }
}

impl Barriers {
    /// Starts at a random number, so that a response to an earlier process matches no request.
    pub fn start_numbers(&mut self, random: u64) {
        self.number = random >> 1;
    }

    pub fn next_number(&mut self) -> u64 {
        self.number += 1;
        self.number
    }

    /// Creates a barrier. The next tick asks the controller, once for all barriers.
    pub fn create(&mut self) -> Barrier {
        self.wanted = Barrier(self.next_number());
        self.wanted
    }

    pub fn has_passed(&self, barrier: Barrier) -> bool {
        barrier <= self.passed
    }

    /// The metadata are applied up to here. Returns whether that passes a barrier.
    pub fn advance(&mut self, applied: Offset) -> bool {
        let reached = self.next.take_if(|(_, end)| *end <= applied);
        reached.map(|(barrier, _)| self.passed = barrier).is_some()
    }

    /// What to ask the controller in this tick, if anything.
    pub fn next_request(&mut self) -> Option<Request> {
        let request = Request { barrier: self.wanted, waited: std::mem::take(&mut self.waited) };
        (!self.has_passed(self.wanted) && self.next.is_none()).then_some(request)
    }

    /// The controller has responded with its high watermark.
    pub fn on_response(&mut self, number: u64, end: Offset) {
        if self.passed.0 < number && number <= self.wanted.0 {
            self.next.get_or_insert((Barrier(number), end));
        }
    }

    /// The controller will not respond. After a while, the `end` in its heartbeats must do.
    pub fn wait_for_heartbeats(&mut self, request: Request, end: Offset) {
        self.waited = request.waited + 1;
        self.next = (request.waited >= HEARTBEAT_TICKS).then_some((request.barrier, end));
    }
}
