//! The in-sync replicas of one leadership.
//!
//! A follower leaves the ISR when its node is gone, or when it lacks committed records and has not
//! caught up for `replica.lag.time.max.ms` or is stalled, or when it ignores a new log start. It
//! joins when it reaches the high watermark. The ISR informs clients and operators; commits and
//! elections need a majority anyway.

use sordini_log::Mono;
use sordini_mutant::mutant;
use sordini_raft::consensus::{Follower, Replica, ReplicaId};

/// Under load a follower is always a little behind. It joins once it has reached a log end that is
/// no older than this, ms.
const JOIN_MS: u64 = 500;
/// A follower that has not responded to a new log start for so many ticks ignores it.
const SILENT_TICKS: u16 = 20;

/// The voters that follow a leader.
#[derive(Clone, Debug, Default)]
pub struct Isr {
    followers: Vec<Tracked>,
    has_begun: bool,
}

/// What the leader knows of a follower now.
#[derive(Clone, Copy, Debug)]
pub struct Progress<'a> {
    /// Its acknowledgements.
    pub follower: &'a Follower,
    /// Whether its node is alive, with the directory that holds it.
    pub is_alive: bool,
    /// Whether its node reports a stall, or the link to it is down. Each new leader restarts the
    /// lag time, so that alone might never remove it.
    pub is_stalled: bool,
    /// Whether it was in the previous leader's ISR.
    pub was_in_sync: bool,
}

#[derive(Clone, Copy, Debug)]
struct Tracked {
    id: ReplicaId,
    in_sync_since: Option<Mono>,
    /// It has had the leader's whole log of this moment.
    caught_up_at: Mono,
    /// The log end that it is to reach next, and when the leader had that.
    goal: (u64, Mono),
    /// Whether it lacked nothing at the last update, however long ago.
    was_level: bool,
}

impl Isr {
    /// Whether it was updated before.
    pub fn has_begun(&self) -> bool {
        self.has_begun
    }

    /// The followers that are in sync.
    pub fn followers(&self) -> impl Iterator<Item = ReplicaId> {
        self.followers.iter().filter(|f| f.in_sync_since.is_some()).map(|f| f.id)
    }

    /// Since when a follower has been in sync.
    pub fn since(&self, id: ReplicaId) -> Option<Mono> {
        self.followers.iter().find(|follower| follower.id == id)?.in_sync_since
    }

    /// Takes the progress of all voters. Returns whether the set has changed.
    pub fn update<'a>(
        &mut self,
        now: Mono,
        leader: &Replica,
        lag_ms: u64,
        voters: impl Iterator<Item = Progress<'a>>,
    ) -> bool {
        let positions = (leader.high_watermark(), leader.log().end());
        let track = |mut progress: Progress<'_>| {
            let Follower { id, ack, quiet, .. } = *progress.follower;
            // It keeps offloaded records. On an idle log it would never lag, and yet cannot commit.
            progress.is_alive &= !(ack.held >= Some(positions.1)
                && ack.floor < leader.hard().floor
                && quiet > SILENT_TICKS);
            let known = self.followers.iter().find(|known| known.id == id).copied();
            let mut tracked = known.unwrap_or(Tracked {
                id,
                in_sync_since: (progress.was_in_sync && !self.has_begun).then_some(now),
                caught_up_at: now,
                goal: (positions.1, now),
                was_level: false,
            });
            tracked.update(now, positions, lag_ms, progress);
            tracked
        };
        let next = Isr { followers: voters.map(track).collect(), has_begun: true };
        let has_changed = !self.has_begun || !next.followers().eq(self.followers());
        *self = next;
        has_changed
    }
}

impl Tracked {
    fn update(&mut self, now: Mono, (committed, end): (u64, u64), lag_ms: u64, seen: Progress<'_>) {
        let has = |offset| seen.follower.ack.held >= Some(offset);
        let reached = has(self.goal.0).then_some(self.goal.1);
        if let Some(since) = reached {
            (self.caught_up_at, self.goal) = (self.caught_up_at.max(since), (end, now));
        }
        if std::mem::replace(&mut self.was_level, has(end)) || has(end) {
            self.caught_up_at = now;
        }
        let is_in_sync = match self.in_sync_since {
            _ if seen.is_stalled && !has(committed) => false,
            Some(_) => has(committed) || now.ms_since(self.caught_up_at) <= lag_ms,
            // What it acknowledged before a restart counts once it responds again.
            None if seen.follower.quiet > 1 => false,
            None => {
                has(committed) || reached.is_some_and(|at| now.ms_since(at) <= JOIN_MS.min(lag_ms))
            }
        };
        match mutant!(A03, is_in_sync, true) && seen.is_alive {
            true if self.in_sync_since.is_none() => {
                (self.in_sync_since, self.caught_up_at) = (Some(now), now);
            }
            true => {}
            false => self.in_sync_since = None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_raft::consensus::Ack;

    /// Whether a follower is in sync after each step of (ms, log end, what it holds). All but the
    /// last record is committed, and the lag limit is 1 s.
    fn in_sync(at_first: bool, steps: &[(u64, u64, u64)]) -> Vec<bool> {
        let (id, start) = (ReplicaId::default(), Mono(0));
        let mut tracked = Tracked {
            id,
            in_sync_since: at_first.then_some(start),
            caught_up_at: start,
            goal: (steps[0].1, start),
            was_level: false,
        };
        let step = |&(ms, end, held): &(u64, u64, u64)| {
            let ack = Ack { held: Some(held), ..Ack::default() };
            let follower =
                &Follower { id, next: held, waiting: false, since: 0, patience: 1, ack, quiet: 0 };
            let seen = Progress { follower, is_alive: true, is_stalled: false, was_in_sync: false };
            tracked.update(start.after_ms(ms), (end - 1, end), 1000, seen);
            tracked.in_sync_since.is_some()
        };
        steps.iter().map(step).collect()
    }

    #[test]
    fn a_follower_that_keeps_up_stays_though_it_never_has_everything() {
        let steps: Vec<_> = (1..30).map(|n| (200 * n, 10 * n + 10, 10 * n)).collect();
        assert!(in_sync(true, &steps).into_iter().all(|is| is));
    }

    #[test]
    fn a_follower_leaves_after_the_lag_time_and_idle_time_is_no_lag() {
        let steps = [(0, 10, 10), (60_000, 20, 10), (60_900, 30, 10), (61_100, 30, 10)];
        assert_eq!(in_sync(true, &steps), [true, true, true, false]);
    }

    #[test]
    fn a_follower_joins_at_the_high_watermark_and_not_at_an_old_one() {
        let steps = [(0, 100, 5), (5000, 200, 100), (5100, 210, 150), (5200, 220, 219)];
        assert_eq!(in_sync(false, &steps), [false, false, false, true]);
    }
}
