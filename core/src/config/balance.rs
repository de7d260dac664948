//! The keys of the balancer.

use super::lookup::{Layer, Lookup};
use crate::base::balance::{Goal, Mode};
use crate::metadata::members::nodes::is_true;

pub const MODE: &str = "balance.mode";
pub const PAUSED: &str = "balance.paused";
/// The dynamic key of one broker that keeps leaderships off it.
pub const DEMOTED: &str = "broker.demoted";
/// The topic key that pins a topic if it is false.
pub const TOPIC_BALANCE: &str = "balance";
/// The topic key with the racks in which its leaders should be.
pub const LEADER_RACKS: &str = "leader.racks";
/// The older key that has dead nodes replaced, whatever the mode.
pub const DEAD_REPLACEMENT: &str = "dead.broker.replacement.ms";

/// Whether a key can only be set for the whole cluster.
pub fn is_cluster_key(key: &str) -> bool {
    key.starts_with("balance.")
}

/// Whether a key of a broker or a topic belongs to the balancer, and waits for its feature level.
pub fn is_key(key: &str) -> bool {
    is_cluster_key(key) || [DEMOTED, TOPIC_BALANCE, LEADER_RACKS].contains(&key)
}

/// The resolved keys. [`super::table`] documents each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BalanceConfig {
    pub mode: Mode,
    pub is_paused: bool,
    pub interval_ms: u64,
    pub node_timeout_ms: u64,
    pub cooldown_ms: u64,
    pub window_ms: u64,
    pub disk_max_percent: u64,
    /// `balance.throttled.rate`.
    pub copy_rate: u64,
    pub min_bytes: u64,
    pub min_rate: u64,
    pub slow_sync_ms: u64,
    /// [`DEAD_REPLACEMENT`], if an operator has set it.
    pub replacement_ms: Option<i64>,
}

impl BalanceConfig {
    /// What holds now.
    pub fn read(lookup: Lookup<'_>) -> BalanceConfig {
        let number = |key| lookup.number(key) as u64;
        let text = |key| lookup.broker(key).map_or("", |(value, _)| value.trim());
        let is_set = lookup.broker(DEAD_REPLACEMENT).is_some_and(|(_, by)| by != Layer::Default);
        let mode = text(MODE);
        BalanceConfig {
            mode: Mode::ALL.iter().copied().find(|one| one.name() == mode).unwrap_or_default(),
            is_paused: is_true(text(PAUSED)),
            interval_ms: number("balance.interval.ms"),
            node_timeout_ms: number("balance.node.timeout.ms"),
            cooldown_ms: number("balance.cooldown.ms"),
            window_ms: number("balance.window.ms"),
            disk_max_percent: number("balance.disk.max.percent"),
            copy_rate: number("balance.throttled.rate"),
            min_bytes: number("balance.min.bytes"),
            min_rate: number("balance.min.rate"),
            slow_sync_ms: number("balance.slow.sync.ms"),
            replacement_ms: is_set.then(|| lookup.number(DEAD_REPLACEMENT)),
        }
    }

    /// Whether the mode lets the controller pursue a goal.
    pub fn pursues(&self, goal: Goal) -> bool {
        self.mode == Mode::Full || self.mode == Mode::Repair && goal <= Goal::Leaders
    }

    /// Whether the operator has asked for dead nodes to be replaced, in any mode and past all
    /// brakes.
    pub fn forces_replacement(&self) -> bool {
        self.replacement_ms.is_some_and(|ms| ms >= 0)
    }

    /// Whether the controller replaces lost nodes.
    pub fn replaces(&self) -> bool {
        self.replacement_ms.map_or(self.pursues(Goal::Replication), |ms| ms >= 0)
    }

    /// After how long an unreachable node is lost.
    pub fn lost_after_ms(&self) -> Option<u64> {
        self.replacement_ms.map_or(Some(self.node_timeout_ms), |ms| u64::try_from(ms).ok())
    }

    /// After what net time out of sync a node is lost. [`DEAD_REPLACEMENT`] can only lengthen it.
    pub(crate) fn absence_ms(&self) -> u64 {
        self.node_timeout_ms.max(self.lost_after_ms().unwrap_or(0))
    }

    /// How long the controller watches a node itself before it trusts a stored time.
    pub fn watch_ms(&self) -> u64 {
        6 * self.interval_ms
    }

    /// The fill at which a disk that was above its limit stops shedding replicas.
    pub fn disk_goal_percent(&self) -> u64 {
        self.disk_max_percent.saturating_sub(10)
    }

    /// The limit for copies that restore the replication factor.
    pub fn disk_repair_percent(&self) -> u64 {
        (self.disk_max_percent + 100) / 2
    }

    /// How long a copy of so many bytes takes if it has the throttle to itself.
    pub fn copy_ms(&self, bytes: u64) -> u64 {
        bytes.saturating_mul(1000) / self.copy_rate.max(1)
    }

    /// What a copy of so many bytes takes on its target, if producers write `rate` bytes a second
    /// meanwhile. It may share the throttle, and the size is from the last report.
    pub fn with_growth(&self, bytes: u64, rate: u64) -> u64 {
        let ms = self.copy_ms(bytes).saturating_mul(2).saturating_add(self.interval_ms);
        bytes.saturating_add(rate.saturating_mul(ms) / 1000)
    }
}
