//! The check `advances`: whoever waits for the brokers advances.
//!
//! Two rules count responses, and so hold during faults too: a fetch session serves its partitions
//! in turn, and a member's heartbeats move it to its group's epoch.
//!
//! Time is judged only after the faults, in a [`calm`] world. Four times a second, observers
//! list the waiting parties, each with its position, which must change within [`Party::bound`].
//!
//! | observer | parties | reads |
//! |---|---|---|
//! | `clients` | a client's requests of one API | outcomes, and requests that are due |
//! | `consumers` | a connection's position in a partition | the wire |
//! | `members` | members, assignments, tasks and rebalances | the wire |
//! | `queues` | a share group in a partition | the wire and the ledger |
//! | `logs` | partitions, followers, markers, cleaners, uploads, recovery points | the replicas |
//!
//! A client that thinks or pauses is not charged, so workloads declare nothing. Backups run on
//! a fork, and have their own observer (`backup/stall.rs`). The wire is also shown to [`protocol`].

mod calm;
mod clients;
mod consumers;
mod logs;
mod members;
mod protocol;
mod queues;
mod tap;

use super::World;
use crate::check::ADVANCES;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::link::Piece;
use calm::Calm;
pub(super) use consumers::has_records;
use sordini_btree::BTreeMap;
use sordini_core::seam::{CloseReason, ConnId};
use sordini_log::LogId;
use sordini_wire::primitive::Str;

/// The time between two looks.
const PERIOD: Nanos = 250 * MS;
/// A party that has not tried for this long has stopped waiting.
const IDLE: Nanos = SECOND;
/// How long a phase is prolonged at most for those who are waiting.
const AWAITED_MAX: Nanos = 90 * SECOND;
/// From this request timeout on, a client counts as having Kafka's default.
const LONG_TIMEOUT: Nanos = 30 * SECOND;

/// Who waits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Party {
    /// A client, and the API whose requests fail or get no response.
    Client(u32, i16),
    Consumer(ConnId, LogId),
    /// A group and a member that is behind its epoch.
    Member(Str, Str),
    /// A group with a partition or a task that no member has.
    Assignment(Str),
    /// A classic group whose members have all joined.
    Rebalance(Str),
    Queue(Str, LogId),
    /// A log without a leader, or with uncommitted records.
    Partition(LogId),
    Follower(LogId, u32),
    /// A producer's transaction that has ended, and is still open in a log.
    Marker(LogId, i64),
    Cleaner(u32),
    /// One that its configuration throttles.
    SlowCleaner(u32),
    Upload(LogId),
    RecoveryPoint,
}

impl Party {
    /// How long it may wait, beyond any interval that is configured for it.
    fn bound(&self) -> Nanos {
        match self {
            Party::Consumer(..) | Party::Member(..) | Party::Assignment(_) => 10 * SECOND,
            // Enough to stop distrusting a healed node, and less than any default timeout of Kafka.
            Party::Client(..)
            | Party::Rebalance(_)
            | Party::Queue(..)
            | Party::Partition(_)
            | Party::Follower(..)
            | Party::Marker(..)
            | Party::Upload(_) => 20 * SECOND,
            Party::Cleaner(_) | Party::RecoveryPoint => 60 * SECOND,
            Party::SlowCleaner(_) => 1800 * SECOND,
        }
    }

    /// Whether it takes seconds even if all is well, and goes on without clients.
    fn is_background(&self) -> bool {
        matches!(self, Party::Cleaner(_) | Party::SlowCleaner(_) | Party::RecoveryPoint)
    }
}

/// When a party last tried in vain, oldest first. One or two tries prove no stall.
#[derive(Clone, Copy, Debug, Default)]
struct Tries([Option<Nanos>; 3]);

impl Tries {
    /// For a party that waits without asking.
    fn always(now: Nanos) -> Tries {
        Tries([Some(now); 3])
    }

    fn add(&mut self, now: Nanos) {
        self.0 = [self.0[1], self.0[2], Some(now)];
    }

    /// Those of the slower of two parties.
    fn least(self, other: Tries) -> Tries {
        Tries([0, 1, 2].map(|n| self.0[n].min(other.0[n])))
    }

    fn is_recent(&self, now: Nanos) -> bool {
        self.0[2].is_some_and(|last| now <= last + IDLE)
    }
}

#[derive(Clone, Copy, Debug)]
struct Wait {
    position: u64,
    /// The position has been the same since then, in a calm world.
    since: Nanos,
    /// The part of that time in which the party kept trying.
    charged: Nanos,
    bound: Nanos,
    tries: Tries,
}

impl Wait {
    /// The charged time up to the last of enough tries.
    fn proven(&self, now: Nanos) -> Nanos {
        match self.tries.0 {
            [Some(first), _, Some(last)] if first >= self.since => {
                self.charged.saturating_sub(now - last)
            }
            _ => 0,
        }
    }
}

/// The state of the check.
#[derive(Clone, Debug, Default)]
pub struct Advances {
    is_on: bool,
    looked_at: Nanos,
    waits: BTreeMap<Party, Wait>,
    /// Whether a wait beyond its bound fails.
    has_bounds: bool,
    /// The faults, exits and refused writes up to the last look. Each restarts all clocks.
    upsets: u64,
    taps: BTreeMap<ConnId, tap::Tap>,
    clients: clients::Clients,
    groups: members::Groups,
    queues: queues::Queues,
    logs: logs::Logs,
    protocol: protocol::Protocol,
}

/// One look at the world.
struct Survey<'a> {
    world: &'a World,
    calm: &'a Calm<'a>,
    before: &'a BTreeMap<Party, Wait>,
    /// When the previous look was.
    since: Nanos,
    waits: BTreeMap<Party, Wait>,
}

impl Survey<'_> {
    /// A party is waiting, and by its configuration may do so for `interval`.
    fn note(&mut self, party: Party, position: u64, interval: Nanos, tries: Tries) {
        let known = self.before.get(&party).filter(|wait| wait.position == position);
        let elapsed = self.world.now - self.since;
        let (since, charged) = known.map_or((self.since, 0), |w| (w.since, w.charged + elapsed));
        let bound = party.bound() + interval;
        self.waits.insert(party, Wait { position, since, charged, bound, tries });
    }

    /// The same for a party that waits without asking.
    fn note_waiting(&mut self, party: Party, position: u64, interval: Nanos) {
        self.note(party, position, interval, Tries::always(self.world.now));
    }

    /// A party has not tried since the last look: its clock stands still.
    fn note_pause(&mut self, party: Party) {
        if let Some(wait) = self.before.get(&party) {
            self.waits.insert(party, *wait);
        }
    }
}

impl World {
    /// Turns the check on or off. It is off in a new world, and for unrelated brokers.
    pub fn watch_advances(&mut self, is_on: bool) {
        let is_on = is_on && (self.scenario.cluster || self.nodes.len() == 1);
        let groups = std::mem::take(&mut self.advances.groups);
        self.advances = Advances { is_on, looked_at: self.now, groups, ..Advances::default() };
    }

    /// The faults are over: from now on, no wait may exceed its bound.
    pub fn enforce_bounds(&mut self) {
        self.advances.has_bounds = true;
        self.advances.waits.values_mut().for_each(|wait| wait.charged = 0);
        self.advances.looked_at = self.now;
    }

    /// Before each event.
    pub(super) fn check_advances(&mut self) -> Result<(), Failure> {
        match self.advances.is_on && self.now >= self.advances.looked_at + PERIOD {
            true => self.look_at_advances(),
            false => Ok(()),
        }
    }

    fn look_at_advances(&mut self) -> Result<(), Failure> {
        let mut state = std::mem::take(&mut self.advances);
        let since = std::mem::replace(&mut state.looked_at, self.now);
        state.close_taps(self);
        let refusals = self.nodes.iter().map(|n| n.platter.counts.full + n.platter.counts.refused);
        let upsets = self.upsets + refusals.sum::<u64>();
        let mut before = std::mem::take(&mut state.waits);
        let is_upset = std::mem::replace(&mut state.upsets, upsets) != upsets;
        before.retain(|_, _| !is_upset);
        let calm = Calm::of(self, since);
        if let Some(calm) = &calm {
            let (before, waits) = (&before, BTreeMap::new());
            let mut survey = Survey { world: self, calm, before, since, waits };
            state.clients.survey(&mut survey, &state.taps);
            consumers::survey(&mut survey, &state.taps);
            state.groups.survey(&mut survey, &state.taps);
            state.queues.survey(&mut survey, &state.taps);
            state.logs.survey(&mut survey);
            state.waits = survey.waits;
        }
        let (now, is_calm) = (self.now, calm.is_some());
        self.advances = state;
        if !self.advances.has_bounds || self.looks.entry(ADVANCES).or_default().excuses(!is_calm) {
            return Ok(());
        }
        // Counted, so that `--marks` shows when a bound is getting tight.
        for (party, wait) in before.iter().filter(|(_, wait)| 2 * wait.proven(now) > wait.bound) {
            let is_over = self.advances.waits.get(party).is_none_or(|w| w.since != wait.since);
            self.ledger.tolerates("an advance in the second half of its bound", is_over);
        }
        let mut waits = self.advances.waits.iter();
        let Some((party, wait)) = waits.find(|(_, wait)| wait.proven(now) > wait.bound) else {
            return Ok(());
        };
        let (from, to, bound) = (wait.since / MS, now / MS, wait.bound / MS);
        let what = format!(
            "{} from {from} ms to {to} ms, in a calm world; the bound is {bound} ms",
            self.describe_stall(party, wait.position)
        );
        Err(Failure { story: self.troubled_replicas(), ..Failure::new(ADVANCES, what) })
    }

    fn describe_stall(&self, party: &Party, position: u64) -> String {
        let name = |log: &LogId| self.partition_name(*log);
        match party {
            Party::Client(id, key) => self.advances.clients.describe(*id, *key),
            Party::Consumer(_, log) => format!("a consumer gets no records of {}", name(log)),
            Party::Member(group, id) => format!("{id} owes nothing, but stays behind {group}"),
            Party::Assignment(group) => format!("{group} leaves a partition or task unassigned"),
            Party::Rebalance(group) => format!("the rebalance of {group} does not complete"),
            Party::Queue(group, log) => format!("{group} acquires no records of {}", name(log)),
            Party::Partition(log) => format!("{} commits nothing at offset {position}", name(log)),
            Party::Follower(log, node) => {
                format!("node {node} replicates nothing of {} at offset {position}", name(log))
            }
            Party::Marker(log, producer) => {
                format!("{} lacks the marker of producer {producer}", name(log))
            }
            Party::Cleaner(node) | Party::SlowCleaner(node) => {
                let logs = logs::dirty_logs(&self.nodes[*node as usize]).map(|p| name(&p.log));
                format!("node {node} compacts nothing of {:?}", logs.collect::<Vec<_>>())
            }
            Party::Upload(log) => format!("{} uploads nothing at offset {position}", name(log)),
            Party::RecoveryPoint => "no recovery point covers the new records".into(),
        }
    }

    /// Whether such a party has been waiting since `at` or earlier.
    pub(super) fn is_awaited(&self, at: Nanos, is_meant: impl Fn(&Party) -> bool) -> bool {
        let is_open = |wait: &Wait| wait.since < at && wait.tries.is_recent(self.now);
        self.advances.waits.iter().any(|(party, wait)| is_open(wait) && is_meant(party))
    }

    /// Goes on until each such party that is waiting now has advanced, or has failed the check.
    pub(super) fn await_advances(&mut self, is_meant: fn(&Party) -> bool) -> Result<(), Failure> {
        let began = self.now;
        while self.now < began + AWAITED_MAX && self.is_awaited(began, is_meant) {
            self.pause(PERIOD)?;
            self.check_advances()?;
        }
        Ok(())
    }

    /// Only these clients begin new operations from now on.
    pub(super) fn keep_working(&mut self, ids: &[u32]) {
        for id in 0..self.clients.len() as u32 {
            self.clients[id as usize].making = ids.contains(&id);
            if ids.contains(&id) {
                self.wake_client(id, self.now);
            }
        }
        // As after `heal`, a slow reader that has stopped reads the rest at once.
        let stopped =
            self.links.iter_mut().filter(|l| l.client.is_some_and(|id| !ids.contains(&id)));
        stopped.for_each(|link| link.byte_ns = 0);
    }

    /// After the faults, waits until every operation has completed.
    ///
    /// With Kafka's default timeouts, a silent member would hold up its group for minutes. So such
    /// members stay until their groups have settled.
    pub fn converge(&mut self, within: Nanos) -> Result<(), Failure> {
        if self.scenario.loads.iter().any(|spec| spec.timeout >= LONG_TIMEOUT) {
            self.reset_dead_connections();
        }
        let (all, classic) = self.advances.groups.patient_clients();
        if !all.is_empty() {
            self.keep_working(&all);
            self.await_advances(|party| matches!(party, Party::Member(..) | Party::Assignment(_)))?;
            self.keep_working(&classic);
        }
        self.run_until(within, "converged", "convergence", World::is_converged)?;
        self.keep_working(&[]);
        Ok(())
    }

    /// TCP keepalive tells clients of the connections that a broker no longer has.
    fn reset_dead_connections(&mut self) {
        let held = self.links.iter().filter(|link| link.held_by_client && link.client.is_some());
        let dead = held.filter(|link| link.life.is_none() && link.inward.pieces.is_empty());
        for conn in dead.map(|link| link.conn).collect::<Vec<_>>() {
            self.send_outward(conn, Piece::Close(CloseReason::Peer));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_three_tries_in_a_calm_world_prove_a_stall() {
        let proven = |times: &[Nanos]| {
            let mut tries = Tries::default();
            times.iter().for_each(|at| tries.add(*at));
            Wait { position: 0, since: 10, charged: 90, bound: 50, tries }.proven(100)
        };
        assert_eq!(proven(&[20, 90]), 0);
        assert_eq!(proven(&[5, 20, 90]), 0, "the first try was before the calm");
        assert_eq!(proven(&[5, 20, 30, 90]), 80);
        assert_eq!(proven(&[20, 21, 22]), 12, "a client that stops trying is not stalled");
    }
}
