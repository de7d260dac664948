//! Election timeouts: who stands when, and how many at once.
//!
//! Nodes detect failures for all their logs, so a log's own timer is only a fallback while its
//! leader's node is heard. Once the leader is lost, voters stand in the order of the replica list,
//! which avoids split votes. Each failed election doubles the timeout, and the voters then draw
//! theirs from disjoint ticks.

use super::health::suits;
use super::leaders::Leaders;
use super::successors::{Handicap, Successors};
use super::transfer::Transfers;
use crate::partition::eras::ERA_EPOCHS;
use sordini_log::LogId;
use sordini_mutant::mutant;
use sordini_raft::consensus::Timing;

/// Ticks for an election, and for a leader whose quorum is silent.
const ELECTION_TICKS: u16 = 5;
/// Ticks of silence that a log bears while the nodes are heard.
const FALLBACK_TICKS: u16 = 20;
/// Ticks between the turns of two voters, and between two pre-votes.
const TURN_TICKS: u16 = 2;
/// A node that should not lead waits so much longer. It may still be the only one that can win.
const UNFIT_TICKS: u16 = 10;
/// The other founders leave the first election to the lowest node for so long, and each further one
/// for a quarter of the time before.
const FOUNDING_TICKS: u16 = 100;
/// How often failed elections double the timeout.
const DOUBLINGS_MAX: u32 = 3;

/// What a tick does to the election timer of a replica.
#[derive(Clone, Copy, Debug)]
pub(super) enum Timer {
    /// No election can be won until a node comes back, which wakes the log.
    Stopped,
    /// The election waits for this node's own disk.
    Paused,
    /// Time passes, towards this timeout.
    Running(Timing),
}

/// Chooses election timeouts. It only reads: the timers themselves are in the Raft replicas.
#[derive(Clone, Copy)]
pub(super) struct Elections<'a> {
    pub successors: Successors<'a>,
    pub transfers: &'a Transfers,
    pub leaders: &'a Leaders,
}

impl Elections<'_> {
    /// The timer of a log in this tick.
    pub fn timer(self, log: LogId) -> Timer {
        let Successors { partitions, peers, .. } = self.successors;
        let Some(partition) = partitions.get(&log) else { return Timer::Stopped };
        let (replicated, replica) = (&partition.replicated, &partition.replicated.replica);
        let has_quorum = replica.hard().configuration.is_quorum(|id| peers.is_present(id));
        let leader = replica.standing().leader;
        if leader.is_none() && !has_quorum && replica.log().faulty().is_empty() {
            return Timer::Stopped;
        }
        if leader != Some(replica.me()) && mutant!(A04, !replicated.is_hard_durable(), false) {
            return Timer::Paused;
        }
        let timing = mutant!(A04, self.timing(log, has_quorum), Timing { election: 5, spread: 5 });
        Timer::Running(timing)
    }

    /// The random number for a tick, of which the replica takes its share of the spread.
    pub fn chance(self, log: LogId, timing: Timing, drawn: u32) -> u32 {
        let replica = &self.successors.partitions.at(log).replicated.replica;
        let voters = &replica.hard().configuration.voters;
        match voters.iter().position(|id| *id == replica.me()) {
            Some(place) if replica.standing().leader.is_none() && self.failed(log) > 0 => {
                interleave(drawn, u32::from(timing.spread) + 1, place as u32, voters.len() as u32)
            }
            _ => drawn,
        }
    }

    /// How many elections in a row have had no winner.
    fn failed(self, log: LogId) -> u32 {
        let replicated = &self.successors.partitions.at(log).replicated;
        let hard = replicated.replica.hard();
        // An epoch had its leader even if that could not bring this replica up to date.
        hard.epoch.saturating_sub(replicated.led_epoch.max(hard.log_epoch)) % ERA_EPOCHS
    }

    /// Whether this node's last process won the latest election, and stored no sign of a commit. In
    /// a crash loop it might otherwise win every election, and never lead long enough to step down.
    /// A data log's stored high watermark lags, so a leader that did commit can wait too.
    fn crashed_before_committing(self, log: LogId) -> bool {
        let replicated = &self.successors.partitions.at(log).replicated;
        let (replica, hard) = (&replicated.replica, replicated.replica.hard());
        let own =
            replica.log().history().entries().last().filter(|(epoch, _)| *epoch == hard.epoch);
        let start = own.map_or(replica.log().end(), |(_, start)| *start);
        (hard.voted_for, hard.log_epoch) == (Some(replica.me()), hard.epoch)
            && replicated.led_epoch < hard.epoch
            && replica.high_watermark() < start
            && !hard.configuration.is_quorum(|id| id == replica.me())
    }

    fn timing(self, log: LogId, has_quorum: bool) -> Timing {
        let Successors { partitions, peers, health } = self.successors;
        let replica = &partitions.at(log).replicated.replica;
        let (hard, me) = (replica.hard(), replica.me());
        // An election takes three syncs in a row, of which the timer covers two.
        let slow = 2 * health.sync_ticks();
        let fallback = FALLBACK_TICKS + slow + peers.margin();
        let fixed = |election| Timing { election, spread: 0 };
        match replica.standing().leader {
            Some(leader) if leader == me => {
                return fixed(if has_quorum { fallback } else { ELECTION_TICKS });
            }
            Some(leader) if peers.is_present(leader) => {
                return Timing { election: fallback, spread: ELECTION_TICKS };
            }
            _ => {}
        }
        let voters = hard.configuration.voters.iter();
        let before = voters.take_while(|id| **id != me);
        let is_fit = suits(health.condition(), log)
            && self.successors.handicap(log, me.node) == Handicap::None
            && !self.transfers.has(log)
            && !self.successors.lacks_links(log);
        let mut delay = if is_fit { 0 } else { UNFIT_TICKS + 2 * slow };
        if self.crashed_before_committing(log) {
            delay += UNFIT_TICKS + 2 * slow;
        }
        if log == LogId::METADATA && hard.log_epoch == 0 && before.clone().next().is_some() {
            delay += FOUNDING_TICKS >> (2 * hard.epoch.min(4));
        }
        let failed = self.failed(log);
        // A sole voter has no rival to back off from, and skips epochs in an unclean election.
        if failed > 0 && !hard.configuration.is_quorum(|id| id == me) {
            let base = (ELECTION_TICKS + slow) << (failed - 1).min(DOUBLINGS_MAX);
            let delay = if is_fit { delay } else { delay + base };
            return Timing { election: base + peers.margin() + delay, spread: base };
        }
        let turn = before.filter(|id| peers.is_present(**id)).count() as u16;
        if replica.is_candidate() {
            // Behind a broken link, pre-votes fail for as long as the others have their leader.
            let leader = self.leaders.of(partitions, log).map(|(node, _)| node);
            let is_led = leader.is_some_and(|node| peers.is_reachable(node));
            if turn == 0 && !is_led {
                // The others may have noticed the loss a moment later. Ask again before their turn.
                return fixed(1 + peers.margin() + delay);
            }
            let base = if is_led { ELECTION_TICKS } else { TURN_TICKS } + peers.margin();
            return Timing { election: base + delay, spread: base };
        }
        let first = if replica.standing().leader.is_some() { ELECTION_TICKS } else { 1 };
        fixed(first + turn * (TURN_TICKS + slow + peers.margin() / 2) + delay)
    }
}

/// Changes `drawn` so that its remainder by `ticks` is one that only the voter at `place` gets.
/// Rivals restart their timers together after a split vote, and the same draw would repeat it.
fn interleave(drawn: u32, ticks: u32, place: u32, voters: u32) -> u32 {
    let Some(last_round) = (ticks / voters).checked_sub(1) else { return drawn };
    // Halved, so that the sum cannot overflow.
    let (drawn, tick) = (drawn / 2, drawn / 2 % ticks);
    drawn - tick + (tick / voters).min(last_round) * voters + place
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_voters_draw_the_same_tick() {
        for (ticks, voters) in [(6, 2), (6, 3), (6, 5), (11, 3), (41, 4)] {
            for drawn in (0..100).chain(u32::MAX - 100..=u32::MAX) {
                for place in 0..voters {
                    assert_eq!(interleave(drawn, ticks, place, voters) % ticks % voters, place);
                }
            }
        }
    }
}
