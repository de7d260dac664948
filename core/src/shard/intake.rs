//! Bounds the memory of long requests that are being received or wait to be served.
//!
//! A request needs a *turn*, which reserves its whole length, so it can always complete. Beyond the
//! limit requests queue, shorter ones first, and their bytes stay in the sockets.
//!
//! A slow sender must not block the others. Its turn expires, and it is then read without a
//! reservation: only the bytes that have arrived count, in a *pool* of the same size as the limit.
//! If the pool overflows, all slow senders queue again. While others wait and the pool is half
//! full, a connection whose sender makes no progress is closed.
//!
//! So the total is about twice the limit, plus two requests and the reads that are in flight.

#[cfg(test)]
mod tests;

use crate::base::ConnId;
use crate::seam::RATIONED_READ_BYTES;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;
use sordini_mutant::mutant;

/// How long a turn lasts, ms. Progress is checked at the same interval.
const TURN_MS: u64 = 200;
/// If the queue stands still for so long, it is read as far as the pool allows, ms. A connection
/// that is not read is not seen to close.
const STANDSTILL_MS: u64 = 10_000;
/// So many more bytes count as progress.
const PROGRESS_BYTES: u64 = 16 << 10;
/// The checks without progress after which a connection may be closed. Each wave of evictions
/// halves that, down to the minimum. Unlike time, checks count a pause of this process only once.
const STRIKES_MAX: u32 = 50;
const STRIKES_MIN: u32 = 3;
/// Shorter requests arrive in one read, unless reads are rationed. They may exceed the limit by a
/// quarter, so that stalled senders of long ones do not hold them up.
pub(super) const SHORT_BYTES: u64 = 64 << 10;
/// Longer requests queue like those of this length.
const RANK_BYTES_MAX: u64 = 256 << 10;
/// The pool has room for a few reads, however low the limit is.
pub(super) const POOL_BYTES_MIN: u64 = 256 << 10;

/// The request that a connection has not got past.
#[derive(Clone, Copy, Debug)]
pub(super) struct Demand {
    /// Its number on the connection.
    pub seq: u64,
    pub bytes: u64,
    pub received: u64,
    pub awaits: Awaits,
}

/// What keeps a request from being served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Awaits {
    /// The rest of its bytes.
    Sender,
    /// Room in the journal, or a worker. The queued requests would wait for that too.
    Capacity,
    /// Something that must not delay others, such as its quota or its partition.
    Other,
}

/// What the shard must do about a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// It has entered or left the queue.
    Steer(ConnId),
    Evict(ConnId),
}

/// The times are those of the next check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Queued,
    Turn(Mono),
    Slow(Mono),
    /// The one slow request that does not fit the pool, and is not counted.
    Oversized(Mono),
    /// It is complete, and keeps its reservation while it awaits capacity.
    Stalled,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    demand: Demand,
    state: State,
    /// Its place in the queue: a time of [`Intake::clock`], and its arrival number.
    rank: (u64, u64),
    /// Whether it has been read beyond its beginning.
    was_admitted: bool,
    has_expired: bool,
    /// The checks since it had received `progress` bytes.
    strikes: u32,
    progress: u64,
}

impl Entry {
    /// Its bytes beyond those that any connection may hold.
    fn held(&self) -> u64 {
        self.demand.received.saturating_sub(RATIONED_READ_BYTES as u64)
    }

    /// Its reserved and its pooled bytes.
    fn charges(&self) -> (u64, u64) {
        match self.state {
            State::Turn(_) | State::Stalled => (self.demand.bytes, 0),
            State::Slow(_) | State::Queued if self.was_admitted => (0, self.held()),
            _ => (0, 0),
        }
    }

    fn check_at(&self) -> Option<Mono> {
        match self.state {
            State::Turn(at) | State::Slow(at) | State::Oversized(at) => Some(at),
            State::Queued | State::Stalled => None,
        }
    }
}

/// The long requests of one class.
#[derive(Clone, Debug, Default)]
pub(super) struct Intake {
    limit: u64,
    entries: BTreeMap<ConnId, Entry>,
    queue: BTreeMap<(u64, u64), ConnId>,
    checks: BTreeSet<(Mono, ConnId)>,
    slow: BTreeSet<ConnId>,
    has_oversized: bool,
    reserved: u64,
    pooled: u64,
    /// The bytes that each queued request would have got, had all been read at the same rate.
    clock: u64,
    arrivals: u64,
    /// How many queued requests may be read without a reservation. Each slow sender adds two, so
    /// silent ones delay the others only logarithmically.
    spare: usize,
    /// Since the queue was last empty, or a sender that seemed stalled went on.
    evicted_bytes: u64,
    standstill_at: Option<Mono>,
}

impl Intake {
    pub fn new(limit: u64) -> Intake {
        Intake { limit, ..Intake::default() }
    }

    /// Takes a connection's current demand. A request up to `short_bytes` needs no turn.
    pub fn update(&mut self, now: Mono, conn: ConnId, demand: Demand, short_bytes: u64) {
        if let Some(mut entry) = self.take(conn).filter(|entry| entry.demand.seq == demand.seq) {
            let has_changed = entry.demand.awaits != demand.awaits;
            entry.state = match (demand.awaits, entry.state) {
                (Awaits::Capacity, _) => {
                    self.spare = 0;
                    State::Stalled
                }
                (Awaits::Other, State::Turn(_) | State::Stalled) if has_changed => State::Turn(now),
                (_, state) => state,
            };
            if demand.received >= entry.progress + PROGRESS_BYTES {
                if entry.strikes >= STRIKES_MIN {
                    self.evicted_bytes = 0;
                }
                (entry.strikes, entry.progress) = (0, demand.received);
            }
            self.insert(conn, Entry { demand, ..entry });
        } else if demand.awaits == Awaits::Sender && demand.bytes > short_bytes.min(self.limit / 4)
        {
            let was_admitted = self.queue.is_empty() && self.reserved < self.limit;
            let state =
                if was_admitted { State::Turn(now.after_ms(TURN_MS)) } else { State::Queued };
            let (rank, progress) = (self.next_rank(demand), demand.received);
            let (has_expired, strikes) = (false, 0);
            let entry = Entry { demand, state, rank, was_admitted, has_expired, strikes, progress };
            self.insert(conn, entry);
        }
    }

    pub fn remove(&mut self, conn: ConnId) {
        self.take(conn);
    }

    /// If a connection's request is listed: whether it is queued, and whether its bytes count here.
    pub fn status(&self, conn: ConnId) -> Option<(bool, bool)> {
        self.entries.get(&conn).map(|entry| (entry.state == State::Queued, entry.was_admitted))
    }

    pub fn pooled_bytes(&self) -> u64 {
        self.pooled
    }

    /// The next action that is due. It is called until there is none.
    pub fn next(&mut self, now: Mono) -> Option<Action> {
        if mutant!(J14, self.unreserved() > self.pool_max(), false)
            && let Some(&conn) = self.slow.first()
        {
            let mut entry = self.take(conn).expect("it is listed");
            // Those that hold memory keep their rank, so that they free it first.
            if entry.held() == 0 {
                entry.rank = self.next_rank(entry.demand);
            }
            self.spare = 0;
            self.insert(conn, Entry { state: State::Queued, ..entry });
            return Some(Action::Steer(conn));
        }
        let Some((_, &conn)) = self.queue.first_key_value() else {
            (self.spare, self.evicted_bytes, self.standstill_at) = (0, 0, None);
            return None;
        };
        while let Some(&(_, late)) = self.checks.first().filter(|(at, _)| *at <= now) {
            if !self.check(now, late) {
                return Some(Action::Evict(late));
            }
        }
        let standstill_at = now.after_ms(STANDSTILL_MS);
        if *self.standstill_at.get_or_insert(standstill_at) <= now {
            (self.spare, self.standstill_at) = (self.queue.len(), Some(standstill_at));
        }
        let is_short = self.entries[&conn].demand.bytes <= SHORT_BYTES;
        let headroom = if is_short { self.limit / 4 } else { 0 };
        let state = if self.reserved.saturating_sub(headroom) < self.limit {
            State::Turn(now.after_ms(TURN_MS))
        } else if self.spare > 0 && self.unreserved() < self.pool_max() / 2 {
            self.spare -= 1;
            State::Slow(now.after_ms(TURN_MS))
        } else {
            self.spare = 0;
            return None;
        };
        let waiting = self.queue.len() as u64;
        let entry = self.take(conn).expect("it is listed");
        self.clock += entry.demand.bytes.min(RANK_BYTES_MAX).div_ceil(waiting);
        self.standstill_at = Some(standstill_at);
        self.insert(conn, Entry { state, was_admitted: true, ..entry });
        Some(Action::Steer(conn))
    }

    /// When [`Intake::next`] may have an action, although no demand has changed.
    pub fn deadline(&self) -> Option<Mono> {
        let standstill_at = self.standstill_at?;
        Some(self.checks.first().map_or(standstill_at, |&(at, _)| at.min(standstill_at)))
    }

    /// Checks the counters and the bound, once all actions are taken.
    pub fn invariants(&self) {
        let charges = self.entries.values().map(Entry::charges);
        let sums = charges.fold((0, 0), |sums, (a, b)| (sums.0 + a, sums.1 + b));
        assert_eq!(sums, (self.reserved, self.pooled), "the bytes of incomplete requests");
        assert!(self.queue.is_empty() || self.reserved >= self.limit, "a turn is unused");
        let is_bounded = self.slow.is_empty() || self.unreserved() <= self.pool_max();
        assert!(is_bounded, "slow senders hold {} bytes, and are still read", self.pooled);
    }

    /// A request has taken another [`TURN_MS`] while others wait. False if it is evicted.
    fn check(&mut self, now: Mono, conn: ConnId) -> bool {
        let mut entry = self.take(conn).expect("it is listed");
        let bytes = self.unreserved() + entry.held();
        // If the broker holds a request, a close would lose batches that were sent with acks=0.
        let is_late = entry.demand.awaits == Awaits::Sender;
        entry.strikes = if is_late { entry.strikes.saturating_add(1) } else { 0 };
        let waves = (self.evicted_bytes / self.pool_max() / 2).min(8);
        let strikes_max = (STRIKES_MAX >> waves).max(STRIKES_MIN);
        if entry.strikes >= strikes_max && bytes > self.pool_max() / 2 {
            self.evicted_bytes += entry.demand.bytes.min(self.pool_max() / 4);
            return false;
        }
        if !std::mem::replace(&mut entry.has_expired, true) {
            self.spare += 2;
        }
        let at = now.after_ms(TURN_MS);
        entry.state = if bytes <= self.pool_max() {
            State::Slow(at)
        } else if self.has_oversized {
            State::Turn(at)
        } else {
            State::Oversized(at)
        };
        self.insert(conn, entry);
        true
    }

    fn pool_max(&self) -> u64 {
        self.limit.max(POOL_BYTES_MIN)
    }

    /// The pool, and the excess over the limit: a slow request that completes may stall.
    fn unreserved(&self) -> u64 {
        self.pooled + self.reserved.saturating_sub(self.limit)
    }

    fn next_rank(&mut self, demand: Demand) -> (u64, u64) {
        self.arrivals += 1;
        (self.clock + demand.bytes.min(RANK_BYTES_MAX), self.arrivals)
    }

    fn take(&mut self, conn: ConnId) -> Option<Entry> {
        let entry = self.entries.remove(&conn)?;
        let (reserved, pooled) = entry.charges();
        (self.reserved, self.pooled) = (self.reserved - reserved, self.pooled - pooled);
        if let Some(at) = entry.check_at() {
            self.checks.remove(&(at, conn));
        }
        match entry.state {
            State::Queued => _ = self.queue.remove(&entry.rank),
            State::Slow(_) => _ = self.slow.remove(&conn),
            State::Oversized(_) => self.has_oversized = false,
            State::Turn(_) | State::Stalled => {}
        }
        Some(entry)
    }

    fn insert(&mut self, conn: ConnId, entry: Entry) {
        let (reserved, pooled) = entry.charges();
        (self.reserved, self.pooled) = (self.reserved + reserved, self.pooled + pooled);
        if let Some(at) = entry.check_at() {
            self.checks.insert((at, conn));
        }
        match entry.state {
            State::Queued => _ = self.queue.insert(entry.rank, conn),
            State::Slow(_) => _ = self.slow.insert(conn),
            State::Oversized(_) => self.has_oversized = true,
            State::Turn(_) | State::Stalled => {}
        }
        self.entries.insert(conn, entry);
    }
}
