//! Finds the copies that stand still. Only their leader can tell that from a throttle.

use super::throttle::Throttle;
use crate::config::balance::BalanceConfig;
use crate::metadata::Metadata;
use crate::partition::Partition;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono};

/// With short intervals, a stall must still outlast an election or a repeated Append, ms.
const STALL_MS_MIN: u64 = 3000;

/// The version of a replica set, and the end of its slowest learner if that has responded.
type Position = (u64, Option<u64>);

/// By log with learners.
#[derive(Clone, Debug, Default)]
pub(super) struct StalledCopies(BTreeMap<LogId, Watch>);

#[derive(Clone, Copy, Debug)]
struct Watch {
    /// How far they have come at best.
    best: Position,
    seen_at: Mono,
    /// For how long this node has seen no progress, ms.
    stalled_ms: u64,
}

impl StalledCopies {
    /// Once in each report. Returns whether this node sends a copy of the log that stands still.
    pub fn observe(
        &mut self,
        metadata: &Metadata,
        partition: &Partition,
        throttle: &Throttle,
        is_corrupt: bool,
        config: &BalanceConfig,
        now: Mono,
    ) -> bool {
        let (log, replica) = (partition.log, &partition.replicated.replica);
        let members = &replica.hard().configuration;
        // The survivor of two serves nobody until it is copied, and its copy acknowledges nothing.
        let follows = replica.standing().leader.is_some_and(|id| id != replica.me());
        if members.voters.len() <= 2
            && members.voters.contains(&replica.me())
            && !follows
            && partition.leads().is_none()
        {
            // Nothing can be copied until the partner is lost, and no target is to blame for that.
            let has_loss = members.voters.iter().any(|id| metadata.balance().is_lost(id.node));
            if members.voters.len() == 2 && !has_loss {
                self.0.remove(&log);
                return false;
            }
            let copies = replica.followers().iter().filter(|f| members.incoming.contains(&f.id));
            let position =
                (members.version, copies.map(|copy| replica.copied_by(copy)).min().flatten());
            return self.stands_still(log, position, config, now);
        }
        let learners = replica.followers().iter().filter(|f| members.learners.contains(&f.id));
        let slowest = learners.min_by_key(|learner| replica.copied_by(learner));
        let Some(slowest) = slowest.filter(|_| partition.leads().is_some()) else { return false };
        let position = (members.version, replica.copied_by(slowest));
        let is_complete = slowest.ack.held >= Some(replica.high_watermark());
        if is_complete || throttle.holds(log, slowest.id) && !is_corrupt {
            self.0.remove(&log);
        }
        self.stands_still(log, position, config, now)
    }

    fn stands_still(
        &mut self,
        log: LogId,
        position: Position,
        config: &BalanceConfig,
        now: Mono,
    ) -> bool {
        let new = Watch { best: position, seen_at: now, stalled_ms: 0 };
        let watch = self.0.entry(log).or_insert(new);
        let limit_ms = config.watch_ms().max(STALL_MS_MIN);
        // The copy may have advanced while another node was the leader.
        watch.stalled_ms += now.ms_since(watch.seen_at).min(limit_ms / 2);
        watch.seen_at = now;
        // A copy that falls back and recovers gets nowhere.
        if position > watch.best {
            *watch = new;
        }
        watch.stalled_ms >= limit_ms
    }

    /// Forgets the copies that have ended.
    pub fn retain(&mut self, is_running: impl Fn(LogId) -> bool) {
        self.0.retain(|log, _| is_running(*log));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_under_another_leader_is_no_stall() {
        let mut copies = StalledCopies::default();
        let config = BalanceConfig { interval_ms: 10_000, ..BalanceConfig::default() };
        let mut at =
            |ms, end| copies.stands_still(LogId(1), (1, end), &config, Mono(0).after_ms(ms));
        let (back, step) = (100 * config.watch_ms(), config.interval_ms);
        assert!(!at(0, Some(100)) && !at(back, None));
        assert!(!at(back + step, Some(200)));
        let stalls = Vec::from_iter((2..8).map(|n| at(back + n * step, Some(200))));
        assert_eq!(stalls, [false, false, false, false, false, true]);
    }
}
