//! Decides which connections are read, so that unserved requests fit the memory budget.
//!
//! A request's length is known only after its first read. Thousands of those would exceed any
//! budget, so once they add up, the network *rations* its reads. Every request that is longer than
//! such a read then needs a turn ([`Intake`]). Heartbeats are shorter, and peers are exempt.

use super::intake::{Action, Awaits, Demand, Intake, POOL_BYTES_MIN, SHORT_BYTES};
use super::{Shard, refuse};
use crate::base::ConnId;
use crate::limits::Limits;
use crate::seam::{Mono, NetOp, Outbox, RATIONED_READ_BYTES};
use crate::session::Session;
use sordini_marks::Mark;
use sordini_wire::message::Message;
use sordini_wire::message::produce::ProduceRequest;

const EVICTED: &str = "its request makes no progress, and others wait for its memory: check the \
     client and its network, or raise memory.budget.bytes";

/// Each class has its own queue, so that only producers wait for the disk, and nobody for clients
/// that have not logged in.
#[derive(Clone, Copy)]
enum Class {
    Produce,
    Other,
    Unauthenticated,
}

/// The memory of all requests that are not served yet.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    /// By [`Class`].
    intakes: [Intake; 3],
    /// The sum of [`Session::loose_bytes`].
    loose_bytes: u64,
    /// Rationing begins above so many bytes without a reservation, and ends at half of that.
    ration_bytes: u64,
    is_rationed: bool,
}

impl Reading {
    pub fn new(limits: &Limits) -> Reading {
        let share = |parts: u64| (limits.intake_bytes_max / parts).max(POOL_BYTES_MIN);
        let intakes = [limits.intake_bytes_max, share(4), share(16)].map(Intake::new);
        Reading { intakes, loose_bytes: 0, ration_bytes: share(2), is_rationed: false }
    }

    /// A connection has closed.
    pub fn forget(&mut self, session: &Session) {
        self.intakes.iter_mut().for_each(|intake| intake.remove(session.conn));
        self.loose_bytes -= session.loose_bytes;
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.intakes.iter().filter_map(Intake::deadline).min()
    }
}

impl Shard {
    /// Like [`Node::invariants`](crate::node::Node::invariants), which it includes.
    ///
    /// # Panics
    /// If a counter differs from its recomputation, or a bound is exceeded.
    pub fn invariants(&self) {
        self.node.invariants();
        self.connection_invariants();
        self.reading.intakes.iter().for_each(Intake::invariants);
        let loose_bytes: u64 = self.sessions.values().map(|session| session.loose_bytes).sum();
        assert_eq!(self.reading.loose_bytes, loose_bytes, "the bytes of unserved requests");
    }

    /// Decides whether a connection is read.
    pub(super) fn steer(&mut self, now: Mono, conn: ConnId, out: &mut Outbox) {
        let Some(session) = self.sessions.get_mut(&conn) else { return };
        let (limits, reading) = (&self.node.local.limits, &mut self.reading);
        let buffered = session.buffered_bytes();
        let next = session.next_request().map(|(id, key, bytes)| {
            let class = match key {
                _ if session.entry.is_stranger() => Class::Unauthenticated,
                _ if key == ProduceRequest::API_KEY => Class::Produce,
                _ => Class::Other,
            };
            let awaits = match (session.is_blocked(limits), session.is_stalled()) {
                (false, false) => Awaits::Sender,
                (false, true) if self.node.waits.is_stalled(id) => Awaits::Capacity,
                _ => Awaits::Other,
            };
            let bytes = bytes as u64;
            (class as usize, Demand { seq: id.seq, bytes, received: buffered.min(bytes), awaits })
        });
        let short = if reading.is_rationed { RATIONED_READ_BYTES as u64 } else { SHORT_BYTES };
        for (index, intake) in reading.intakes.iter_mut().enumerate() {
            match next {
                Some((class, demand)) if class == index => intake.update(now, conn, demand, short),
                _ => intake.remove(conn),
            }
        }
        let status = next.and_then(|(class, _)| reading.intakes[class].status(conn));
        let (is_queued, is_counted) = status.unwrap_or_default();
        reading.loose_bytes -= session.loose_bytes;
        session.loose_bytes = if is_counted { 0 } else { buffered };
        reading.loose_bytes += session.loose_bytes;
        self.node.replicas.store.marks().mark_if(Mark::RequestQueued, is_queued);
        session.set_queued(is_queued);
        session.steer(limits, &mut out.net);
        if status.is_some() && !session.is_stalled() {
            session.announce(0, &mut out.net);
        }
        session.invariants(limits);
    }

    /// Hands out the turns that are due, and begins or ends the rationing.
    pub(super) fn admit_requests(&mut self, now: Mono, out: &mut Outbox) {
        while let Some(action) = self.reading.intakes.iter_mut().find_map(|one| one.next(now)) {
            match action {
                Action::Steer(conn) => self.steer(now, conn, out),
                Action::Evict(conn) => {
                    let session = self.sessions.get_mut(&conn).expect("it has a request");
                    refuse(session, None, EVICTED.into(), out);
                }
            }
        }
        let Reading { intakes, loose_bytes, ration_bytes, is_rationed } = &mut self.reading;
        let bytes = *loose_bytes + intakes.iter().map(Intake::pooled_bytes).sum::<u64>();
        let bytes_max = if *is_rationed { *ration_bytes / 2 } else { *ration_bytes };
        if *is_rationed != (bytes > bytes_max) {
            *is_rationed = !*is_rationed;
            out.net.push(NetOp::Ration(*is_rationed));
        }
    }
}
