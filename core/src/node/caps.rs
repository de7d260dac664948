//! The node's side of [`crate::caps`]: counting producers, sizing requests, and telling the
//! operator.

use super::{Node, TurnContext};
use crate::seam::Fact;
use sordini_log::{LogId, Mono};
use sordini_wire::api::ApiKey;

/// Pause between two warnings about one cap, ms.
const WARN_MS: u64 = 60_000;
/// Pause between two counts of all producers, ms. Replication and expiry change the number too.
const COUNT_MS: u64 = 1000;

/// Array items in any request.
const ITEMS_MAX: usize = 1_000_000;
/// Items that a request may have for each partition: its topic, itself, its replicas or settings.
const ITEMS_PER_PARTITION: usize = 8;
/// The least memory that a group, an offset or a transactional id is charged, in bytes.
const ENTRY_BYTES_MIN: u64 = 250;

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
    /// How many array items a request may have. It may name everything that exists, and beyond
    /// that as much as its API serves in some 30 ms.
    pub fn request_items_max(&self, key: i16) -> usize {
        let (groups, transactions) = self.coordinator_memory();
        let coordinated = ((groups + transactions) / ENTRY_BYTES_MIN) as usize;
        // Deleted partitions count, since clients go on naming them.
        let partitions = ITEMS_PER_PARTITION.saturating_mul(self.metadata.log_next().0 as usize);
        let (users, nodes) = (self.metadata.users().len(), self.metadata.nodes().len().max(1));
        let items = match ApiKey(key).api().map_or("", |api| api.name) {
            "JoinGroup" | "SyncGroup" | "LeaveGroup" => ITEMS_MAX,
            "Fetch" | "OffsetFetch" | "ConsumerGroupHeartbeat" => {
                100_000 + partitions + coordinated
            }
            "FindCoordinator" => 60_000 + coordinated * nodes,
            "CreateTopics" | "CreatePartitions" => 50_000,
            "AlterUserScramCredentials" => 5000,
            "CreateAcls" | "DeleteAcls" | "AlterClientQuotas" => 15_000,
            _ => 15_000 + partitions + coordinated + users,
        };
        items.min(ITEMS_MAX)
    }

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
