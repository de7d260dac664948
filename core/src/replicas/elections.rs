//! Election timeouts: who stands when, and how many at once.
//!
//! Nodes detect failures for all their logs, so a log's own timer is only a fallback while its
//! leader's node is heard. Once the leader is lost, voters stand in the order of the replica list,
//! which avoids split votes. Each failed election doubles the timeout.

use super::Replicas;
use super::events::Step;
use super::health::suits;
use crate::env::Env;
use rand_core::Rng;
use sordini_log::LogId;
use sordini_mutant::mutant;
use sordini_raft::consensus::{Cause, Timing};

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
/// Logs without a leader that get a tick at a time. The timers of more run slower.
const ELECTIONS_PER_TICK: usize = 1000;
/// The same for logs with a leader, whose heartbeats would take all of a starved node's time.
const LED_PER_TICK: usize = 2000;
/// Both numbers halve with each tick that heartbeats wait in queues, up to so often.
const HALVINGS_MAX: u16 = 4;

impl Replicas {
    /// The logs that get this tick. Under overload they take turns.
    pub(crate) fn logs_to_tick(&mut self, env: &Env) -> Vec<LogId> {
        let is_led = |log| {
            let standing = self.partitions.get(&log).map(|p| p.replicated.replica.standing());
            standing.is_none_or(|standing| standing.leader.is_some())
        };
        let halvings = env.peers.overload().min(HALVINGS_MAX);
        self.active.next((LED_PER_TICK >> halvings, ELECTIONS_PER_TICK >> halvings), is_led)
    }

    /// Sets the election timeout of a replica, and returns its tick if time passes for it.
    pub(crate) fn prepare_tick(&mut self, env: &mut Env, log: LogId) -> Option<Step> {
        let Some(partition) = self.partitions.get(&log) else {
            self.active.forget(log);
            return None;
        };
        let (replicated, replica) = (&partition.replicated, &partition.replicated.replica);
        let has_quorum = replica.hard().configuration.is_quorum(|id| env.is_present(id));
        let leader = replica.standing().leader;
        if leader.is_none() && !has_quorum && replica.log().faulty().is_empty() {
            // Nobody can win until a node comes back, which wakes the log.
            self.active.forget(log);
            return None;
        }
        if leader != Some(replica.me()) && mutant!(A04, !replicated.is_hard_durable(), false) {
            return None; // the election waits for this node's own disk
        }
        let timing =
            mutant!(A04, self.timing(env, log, has_quorum), Timing { election: 5, spread: 5 });
        let chance = env.rng.next_u32();
        let partition = self.partitions.get_mut(&log).expect("as above");
        partition.replicated.replica.set_timing(timing);
        Some(Step { log, cause: Cause::Tick { chance } })
    }

    fn timing(&self, env: &Env, log: LogId, has_quorum: bool) -> Timing {
        let replica = &self.partition(log).replicated.replica;
        let (hard, me) = (replica.hard(), replica.me());
        // An election takes three syncs in a row, of which the timer covers two.
        let slow = 2 * self.health.sync_ticks;
        let fallback = FALLBACK_TICKS + slow + env.peers.margin();
        let fixed = |election| Timing { election, spread: 0 };
        match replica.standing().leader {
            Some(leader) if leader == me => {
                return fixed(if has_quorum { fallback } else { ELECTION_TICKS });
            }
            Some(leader) if env.is_present(leader) => {
                return Timing { election: fallback, spread: ELECTION_TICKS };
            }
            _ => {}
        }
        let voters = hard.configuration.voters.iter();
        let before = voters.take_while(|id| **id != me);
        let is_fit = suits(self.health.condition, log)
            && !self.is_transferring(log)
            && !self.lacks_links(env, log);
        let mut delay = if is_fit { 0 } else { UNFIT_TICKS + 2 * slow };
        if log == LogId::METADATA && hard.log_epoch == 0 && before.clone().next().is_some() {
            delay += FOUNDING_TICKS >> (2 * hard.epoch.min(4));
        }
        // An epoch had its leader even if that could not bring this replica up to date.
        let led = self.partition(log).replicated.led_epoch.max(hard.log_epoch);
        let failed = hard.epoch.saturating_sub(led);
        // A sole voter has no rival to back off from, and skips epochs in an unclean election.
        if failed > 0 && !hard.configuration.is_quorum(|id| id == me) {
            let base = (ELECTION_TICKS + slow) << (failed - 1).min(DOUBLINGS_MAX);
            let delay = if is_fit { delay } else { delay + base };
            return Timing { election: base + env.peers.margin() + delay, spread: base };
        }
        let turn = before.filter(|id| env.is_present(**id)).count() as u16;
        if replica.is_candidate() {
            // Behind a broken link, pre-votes fail for as long as the others have their leader.
            let leader = self.leader_of(log).map(|(node, _)| node);
            let is_led = leader.is_some_and(|node| env.peers.is_reachable(node));
            if turn == 0 && !is_led {
                // The others may have noticed the loss a moment later. Ask again before their turn.
                return fixed(1 + env.peers.margin() + delay);
            }
            let base = if is_led { ELECTION_TICKS } else { TURN_TICKS } + env.peers.margin();
            return Timing { election: base + delay, spread: base };
        }
        let first = if replica.standing().leader.is_some() { ELECTION_TICKS } else { 1 };
        fixed(first + turn * (TURN_TICKS + slow + env.peers.margin() / 2) + delay)
    }
}
