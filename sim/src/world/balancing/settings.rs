//! The `balance.*` keys, read from the scenario and stored configs by the simulator's rules.

use crate::heap::{MS, Nanos};
use crate::scenario::Scenario;
use sordini_core::base::balance::Goal;
use sordini_core::metadata::{Metadata, Resource};

pub(super) const INTERVAL: &str = "balance.interval.ms";
pub(super) const MODE: &str = "balance.mode";
pub(super) const PAUSED: &str = "balance.paused";

/// Their values at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Settings {
    /// The last goal of the mode, if it acts at all.
    last_goal: Option<Goal>,
    pub is_paused: bool,
    /// With `dead.broker.replacement.ms`, which overrides the mode and the brakes.
    pub is_forced: bool,
    /// `auto.leader.rebalance.enable`, without which no leader moves for its rack or load.
    pub moves_leaders: bool,
    pub interval: Nanos,
    pub timeout: Nanos,
    pub cooldown: Nanos,
    pub window: Nanos,
    pub slow_sync: Nanos,
    pub disk_percent: u64,
    pub copy_rate: u64,
    pub bytes_min: u64,
    pub rate_min: u64,
}

impl Settings {
    pub fn read(scenario: &Scenario, metadata: &Metadata) -> Settings {
        let dynamic = metadata.configs(&Resource::broker(None));
        let text = |key: &str| dynamic.get(key).or(scenario.broker.given.get(key));
        let number = |key: &str| text(key).and_then(|value| value.parse::<u64>().ok());
        let time = |key: &str, default: u64| number(key).unwrap_or(default).min(1 << 32) * MS;
        let forced = text("dead.broker.replacement.ms").is_some();
        Settings {
            last_goal: match text(MODE).map_or("repair", String::as_str) {
                "repair" => Some(Goal::Leaders),
                "full" => Some(Goal::ReplicaLoad),
                _ => None,
            },
            is_paused: text(PAUSED).is_some_and(|value| value == "true"),
            is_forced: forced,
            moves_leaders: text("auto.leader.rebalance.enable").is_none_or(|on| on == "true"),
            interval: time(INTERVAL, 10_000),
            timeout: time("balance.node.timeout.ms", 1_800_000),
            cooldown: time("balance.cooldown.ms", 600_000),
            window: time("balance.window.ms", 86_400_000),
            slow_sync: time("balance.slow.sync.ms", 50),
            disk_percent: number("balance.disk.max.percent").unwrap_or(80),
            copy_rate: number("balance.throttled.rate").unwrap_or(50 << 20),
            bytes_min: number("balance.min.bytes").unwrap_or(1 << 30),
            rate_min: number("balance.min.rate").unwrap_or(1 << 20),
        }
    }

    /// Whether the controller may begin moves for a goal.
    pub fn pursues(&self, goal: Goal) -> bool {
        !self.is_paused && self.last_goal.is_some_and(|last| goal <= last)
    }

    /// How full a move for a goal may leave its target, in percent.
    pub fn disk_limit(&self, goal: Goal) -> u64 {
        match goal {
            Goal::Replication => (self.disk_percent + 100) / 2,
            _ => self.disk_percent,
        }
    }

    /// Whether a run can wait until an absent node counts as lost.
    pub fn replaces_in_a_run(&self) -> bool {
        self.timeout <= crate::world::audit::PATIENCE
    }

    /// How long a new controller watches an unreachable node itself.
    pub fn watch(&self) -> Nanos {
        (6 * self.interval).min(self.timeout)
    }
}
