//! The node's side of [`crate::caps`]: counting producers, and telling the operator.

use super::{Node, TurnContext};
use crate::seam::Fact;
use sordini_log::{LogId, Mono};

/// Pause between two warnings about one cap, ms.
const WARN_MS: u64 = 60_000;
/// Pause between two counts of all producers, ms. Replication and expiry change the number too.
const COUNT_MS: u64 = 1000;

/// A cap that refuses requests.
#[derive(Clone, Copy, Debug)]
pub(super) enum Cap {
    Groups,
    Transactions,
    Producers,
}

#[derive(Clone, Debug, Default)]
pub(super) struct CapWatch {
    /// When the next warning about each [`Cap`] may be logged.
    warn_at: [Mono; 3],
    /// Producer states at the last count, and those admitted since.
    producers: u64,
    count_at: Mono,
}

impl CapWatch {
    pub fn report(&mut self, ctx: &mut TurnContext<'_>, cap: Cap, has_refused: bool) {
        let at = &mut self.warn_at[cap as usize];
        if !has_refused || ctx.now.mono < *at {
            return;
        }
        *at = ctx.now.mono.after_ms(WARN_MS);
        let (key, what, remedy) = match cap {
            Cap::Groups => {
                ("max.group.state.bytes", "groups, members and offsets", "Delete unused groups")
            }
            Cap::Transactions => (
                "max.transaction.state.bytes",
                "transactional ids",
                "Lower transactional.id.expiration.ms",
            ),
            Cap::Producers => {
                ("max.producer.states", "producers", "Lower producer.id.expiration.ms")
            }
        };
        ctx.facts.push(Fact::Warning(format!(
            "{key} is reached: new {what} get POLICY_VIOLATION. {remedy}, or raise the cap"
        )));
    }
}

impl Node {
    /// What the group and the transaction coordinators count towards their caps, in bytes.
    pub fn coordinator_memory(&self) -> (u64, u64) {
        (self.groups.all.memory(), self.transactions.all.memory())
    }

    /// Whether a partition that this node leads may take a batch of a producer.
    pub fn admits_producer(&mut self, ctx: &mut TurnContext<'_>, log: LogId, id: i64) -> bool {
        if id < 0 || self.partition(log).producers.seen(id).is_some() {
            return true;
        }
        if self.caps.count_at <= ctx.now.mono {
            self.caps.count_at = ctx.now.mono.after_ms(COUNT_MS);
            self.caps.producers = self.partitions.values().map(|p| p.producers.len() as u64).sum();
        }
        let fits = self.caps.producers < self.config.caps.producer_states;
        self.caps.producers += u64::from(fits);
        self.caps.report(ctx, Cap::Producers, !fits);
        fits
    }
}
