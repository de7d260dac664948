//! Decides how many network threads a broker has.

use sordini_core::config::broker::BrokerConfig;

/// The key that overrides the choice.
pub const KEY: &str = "num.network.threads";
/// The most that are started. Kafka has no limit, so a higher value is reduced and not refused.
pub const MAX: usize = 64;
/// File descriptors of each: those of its runtime.
pub const DESCRIPTORS: u64 = 4;

/// With fewer cores, threads would only take turns with the event loop and the disk's threads.
const CORES_MIN: usize = 4;
/// All of them feed one event loop, so more are unlikely to help.
const DEFAULT_MAX: usize = 8;

/// The configured number, or one that suits this node's cores.
pub fn count(config: &BrokerConfig) -> usize {
    match config.network_threads {
        Some(given) => MAX.min(given as usize),
        None => match crate::cores::count(config) {
            ..CORES_MIN => 0,
            cores => DEFAULT_MAX.min(cores / 2),
        },
    }
}
