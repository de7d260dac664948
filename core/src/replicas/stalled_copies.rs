//! Finds the copies that stand still. Only their leader can tell that from a throttle.

use super::throttle::Throttle;
use crate::config::balance::BalanceConfig;
use crate::metadata::Metadata;
use crate::partition::Partition;
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, LogId, Mono};

/// With short intervals, a stall must still outlast an election or a repeated Append, ms.
const STALL_MS_MIN: u64 = 3000;

/// The version of a replica set and its leader epoch, and the end of its slowest learner.
type Position = ((u64, Epoch), Option<u64>);

/// How far a copy has come at best, and when.
#[derive(Clone, Debug)]
struct Best {
    position: Position,
    at: Mono,
    /// A leader first guesses that a learner has its whole log. Any later fall is a relapse.
    has_fallen: bool,
}

/// By log with learners.
#[derive(Clone, Debug, Default)]
pub(super) struct StalledCopies(BTreeMap<LogId, Best>);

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
        let term = (members.version, partition.epoch());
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
            let position = (term, copies.map(|copy| copy.next).min());
            return self.stands_still(log, position, config, now);
        }
        let learners = replica.followers().iter().filter(|f| members.learners.contains(&f.id));
        let slowest = learners.min_by_key(|learner| (learner.ack.held, learner.next));
        let Some(slowest) = slowest.filter(|_| partition.leads().is_some()) else { return false };
        // It acknowledges nothing until it has reached the start of this leader's epoch.
        let position = (term, slowest.ack.held.or(Some(slowest.next)));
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
        let first = Best { position, at: now, has_fallen: false };
        let best = self.0.entry(log).or_insert(first.clone());
        if position.0 != best.position.0 {
            *best = first;
        } else if position > best.position || position < best.position && !best.has_fallen {
            *best = Best { has_fallen: best.has_fallen || position < best.position, ..first };
        }
        now.ms_since(best.at) >= config.watch_ms().max(STALL_MS_MIN)
    }

    /// Forgets the copies that have ended.
    pub fn retain(&mut self, is_running: impl Fn(LogId) -> bool) {
        self.0.retain(|log, _| is_running(*log));
    }
}
