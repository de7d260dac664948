//! Election timeouts: who stands when, and how many at once.
//!
//! Nodes detect failures for all their logs, so a log's own timer is only a fallback while its
//! leader's node is heard. Once the leader is lost, voters stand in the order of the replica list,
//! which avoids split votes. Each failed election doubles the timeout.

use super::{Node, TurnContext};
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

/// At most `count` of the sorted `logs`, beginning after the `last` of the call before.
fn in_turn(mut logs: Vec<LogId>, last: &mut Option<LogId>, count: usize) -> Vec<LogId> {
    if logs.len() > count {
        let done = logs.partition_point(|log| Some(*log) <= *last);
        logs.rotate_left(done);
        logs.truncate(count);
    }
    *last = logs.last().copied();
    logs
}

impl Node {
    /// Time goes on for the logs that are awake.
    pub(super) fn tick_replicas(&mut self, ctx: &mut TurnContext<'_>) {
        let is_led = |log: &LogId| {
            let standing = self.partitions.get(log).map(|p| p.replicated.replica.standing());
            standing.is_none_or(|standing| standing.leader.is_some())
        };
        let awake = self.cluster.wakeful.logs();
        let metadata = awake.first().copied().filter(|log| *log == LogId::METADATA);
        let (led, leaderless) =
            awake.into_iter().filter(|l| Some(*l) != metadata).partition(is_led);
        let halvings = self.peers.overload().min(HALVINGS_MAX);
        let [last_led, last_election] = &mut self.cluster.last_ticked;
        let led = in_turn(led, last_led, LED_PER_TICK >> halvings);
        let leaderless = in_turn(leaderless, last_election, ELECTIONS_PER_TICK >> halvings);
        for log in metadata.into_iter().chain(led).chain(leaderless) {
            self.tick_replica(ctx, log);
        }
    }

    fn tick_replica(&mut self, ctx: &mut TurnContext<'_>, log: LogId) {
        let Some(partition) = self.partitions.get(&log) else {
            return self.cluster.wakeful.forget(log);
        };
        let (replicated, replica) = (&partition.replicated, &partition.replicated.replica);
        let has_quorum = replica.hard().configuration.is_quorum(|id| self.is_present(id));
        let leader = replica.standing().leader;
        if leader.is_none() && !has_quorum && replica.log().faulty().is_empty() {
            // Nobody can win until a node comes back, which wakes the log.
            return self.cluster.wakeful.forget(log);
        }
        if leader != Some(replica.me()) && mutant!(A04, !replicated.is_hard_durable(), false) {
            return; // the election waits for this node's own disk
        }
        let timing = mutant!(A04, self.timing(log, has_quorum), Timing { election: 5, spread: 5 });
        let chance = self.rng.next_u32();
        let partition = self.partitions.get_mut(&log).expect("as above");
        partition.replicated.replica.set_timing(timing);
        partition.step(Cause::Tick { chance }, &mut self.storage);
        self.follow_up(ctx, log);
        self.update_isr(ctx.now.mono, log);
        self.see_rest(log);
    }

    fn timing(&self, log: LogId, has_quorum: bool) -> Timing {
        let replica = &self.partition(log).replicated.replica;
        let (hard, me) = (replica.hard(), replica.me());
        // An election takes three syncs in a row, of which the timer covers two.
        let slow = 2 * self.cluster.health.sync_ticks;
        let fallback = FALLBACK_TICKS + slow + self.peers.margin();
        let fixed = |election| Timing { election, spread: 0 };
        match replica.standing().leader {
            Some(leader) if leader == me => {
                return fixed(if has_quorum { fallback } else { ELECTION_TICKS });
            }
            Some(leader) if self.is_present(leader) => {
                return Timing { election: fallback, spread: ELECTION_TICKS };
            }
            _ => {}
        }
        let voters = hard.configuration.voters.iter();
        let before = voters.take_while(|id| **id != me);
        let is_fit = Node::suits(self.cluster.health.condition, log)
            && !self.cluster.transfers.has(log)
            && !self.lacks_links(log);
        let mut delay = if is_fit { 0 } else { UNFIT_TICKS + 2 * slow };
        if log == LogId::METADATA && hard.log_epoch == 0 && before.clone().next().is_some() {
            delay += FOUNDING_TICKS >> (2 * hard.epoch.min(4));
        }
        // An epoch had its leader even if that could not bring this replica up to date.
        let led = self.partition(log).replicated.led_epoch.max(hard.log_epoch);
        let failed = hard.epoch.saturating_sub(led);
        if failed > 0 {
            let base = (ELECTION_TICKS + slow) << (failed - 1).min(DOUBLINGS_MAX);
            let delay = if is_fit { delay } else { delay + base };
            return Timing { election: base + self.peers.margin() + delay, spread: base };
        }
        let turn = before.filter(|id| self.is_present(**id)).count() as u16;
        if replica.is_candidate() {
            // Behind a broken link, pre-votes fail for as long as the others have their leader.
            let leader = self.leader_of(log).map(|(node, _)| node);
            let is_led = leader.is_some_and(|node| self.peers.is_reachable(node));
            if turn == 0 && !is_led {
                // The others may have noticed the loss a moment later. Ask again before their turn.
                return fixed(1 + self.peers.margin() + delay);
            }
            let base = if is_led { ELECTION_TICKS } else { TURN_TICKS } + self.peers.margin();
            return Timing { election: base + delay, spread: base };
        }
        let first = if replica.standing().leader.is_some() { ELECTION_TICKS } else { 1 };
        fixed(first + turn * (TURN_TICKS + slow + self.peers.margin() / 2) + delay)
    }
}
