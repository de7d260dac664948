//! Bounds the memory of large Produce requests that are being received or wait for room.
//!
//! Beyond the limit, connections take turns, and the rest of their requests stays in the sockets.
//! A slow sender must not block the others, so a turn expires, and then two are given in its place.

use crate::base::ConnId;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;

/// How long a request counts while it is being received, ms.
const TURN_MS: u64 = 200;
/// The longest wait for a turn, ms. A connection that is not read is not seen to close.
const WAIT_MS_MAX: u64 = 10_000;
/// Shorter requests arrive in one read anyway.
const LARGE_BYTES: u64 = 64 << 10;

/// The Produce request that a connection has not got past.
#[derive(Clone, Copy, Debug)]
pub(super) struct Demand {
    /// Its number on the connection.
    pub seq: u64,
    pub bytes: u64,
    /// Whether it is complete, and waits for room.
    pub is_stalled: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// With its deadline and its arrival number.
    Queued(Mono, u64),
    /// With the end of its turn.
    Receiving(Mono),
    Uncounted,
    Stalled,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Intake {
    entries: BTreeMap<ConnId, (Demand, State)>,
    queue: BTreeSet<(Mono, u64, ConnId)>,
    turns: BTreeSet<(Mono, ConnId)>,
    arrivals: u64,
    /// The requests that are `Receiving` or `Stalled`.
    bytes: u64,
    /// What expired turns add to the limit, until the queue is empty or the node lacks room.
    extra_bytes: u64,
}

impl Intake {
    /// Takes a connection's current demand, and returns whether it must wait for its turn.
    pub fn update(&mut self, now: Mono, conn: ConnId, demand: Option<Demand>, limit: u64) -> bool {
        let Some(demand) = demand.filter(|demand| demand.bytes > LARGE_BYTES.min(limit / 4)) else {
            self.remove(conn);
            return false;
        };
        if let Some((known, state)) = self.entries.get(&conn)
            && (known.seq, known.is_stalled) == (demand.seq, demand.is_stalled)
        {
            return matches!(state, State::Queued(..));
        }
        let is_known = self.remove(conn).is_some_and(|known| known.seq == demand.seq);
        let state = if demand.is_stalled && !is_known {
            // It arrived in one read. If such requests counted, they could starve the queue.
            State::Uncounted
        } else if demand.is_stalled {
            self.extra_bytes = 0;
            State::Stalled
        } else if self.queue.is_empty() && self.bytes < limit {
            State::Receiving(now.after_ms(TURN_MS))
        } else {
            self.arrivals += 1;
            State::Queued(now.after_ms(WAIT_MS_MAX), self.arrivals)
        };
        self.insert(conn, demand, state);
        matches!(state, State::Queued(..))
    }

    /// The next connection whose turn has come.
    pub fn next(&mut self, now: Mono, limit: u64) -> Option<ConnId> {
        let Some(&(due, _, conn)) = self.queue.first() else {
            self.extra_bytes = 0;
            return None;
        };
        while let Some(&(_, slow)) = self.turns.first().filter(|(until, _)| *until <= now) {
            self.extra_bytes += self.change(slow, State::Uncounted).bytes;
        }
        if self.bytes >= limit.saturating_add(self.extra_bytes) && now < due {
            return None;
        }
        self.change(conn, State::Receiving(now.after_ms(TURN_MS)));
        Some(conn)
    }

    /// When [`Intake::next`] may return a connection, although no demand has changed.
    pub fn deadline(&self) -> Option<Mono> {
        let &(due, ..) = self.queue.first()?;
        Some(self.turns.first().map_or(due, |&(until, _)| until.min(due)))
    }

    pub fn remove(&mut self, conn: ConnId) -> Option<Demand> {
        let (demand, state) = self.entries.remove(&conn)?;
        match state {
            State::Queued(due, arrival) => _ = self.queue.remove(&(due, arrival, conn)),
            State::Receiving(until) => {
                self.turns.remove(&(until, conn));
                self.bytes -= demand.bytes;
            }
            State::Stalled => self.bytes -= demand.bytes,
            State::Uncounted => {}
        }
        assert!(self.bytes == 0 || !self.entries.is_empty(), "only entries are counted");
        Some(demand)
    }

    fn insert(&mut self, conn: ConnId, demand: Demand, state: State) {
        match state {
            State::Queued(due, arrival) => _ = self.queue.insert((due, arrival, conn)),
            State::Receiving(until) => {
                self.turns.insert((until, conn));
                self.bytes += demand.bytes;
            }
            State::Stalled => self.bytes += demand.bytes,
            State::Uncounted => {}
        }
        self.entries.insert(conn, (demand, state));
    }

    fn change(&mut self, conn: ConnId, state: State) -> Demand {
        let demand = self.remove(conn).expect("it is listed");
        self.insert(conn, demand, state);
        demand
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: u64 = 2000;

    fn demand(seq: u64, is_stalled: bool) -> Option<Demand> {
        Some(Demand { seq, bytes: 1000, is_stalled })
    }

    /// Connections 0 and 1 have a turn, and the others wait in descending order.
    fn crowded() -> Intake {
        let mut intake = Intake::default();
        for n in [0, 1].into_iter().chain((2..100).rev()) {
            assert_eq!(intake.update(Mono(0), ConnId(n), demand(0, false), LIMIT), n > 1);
        }
        intake
    }

    fn admitted(intake: &mut Intake, now: Mono) -> Vec<ConnId> {
        std::iter::from_fn(|| intake.next(now, LIMIT)).collect()
    }

    #[test]
    fn connections_take_turns_in_order_and_small_requests_pass() {
        let mut intake = crowded();
        assert_eq!(admitted(&mut intake, Mono(0)), []);
        assert!(intake.update(Mono(0), ConnId(0), demand(1, false), LIMIT), "its next request");
        intake.remove(ConnId(1));
        assert_eq!(admitted(&mut intake, Mono(0)), [ConnId(99), ConnId(98)]);
        let small = Demand { seq: 0, bytes: 500, is_stalled: false };
        assert!(!intake.update(Mono(0), ConnId(100), Some(small), LIMIT));
    }

    #[test]
    fn silent_senders_delay_the_others_only_logarithmically() {
        let mut intake = crowded();
        let round = || intake.deadline().map(|now| admitted(&mut intake, now).len());
        assert_eq!(Vec::from_iter(std::iter::from_fn(round)), [4, 8, 16, 32, 38]);
    }

    #[test]
    fn stalled_requests_count_until_the_others_have_waited_too_long() {
        let mut intake = crowded();
        for n in [0, 1] {
            intake.update(Mono(0), ConnId(n), demand(0, true), LIMIT);
        }
        assert_eq!(admitted(&mut intake, Mono(0).after_ms(WAIT_MS_MAX - 1)), []);
        let due = intake.deadline().unwrap();
        assert_eq!(admitted(&mut intake, due).len(), 98);
    }
}
