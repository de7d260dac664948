//! This node's share of the machine's cores, and the threads that follow from it.

use sordini_core::config::broker::BrokerConfig;

/// The key that overrides the number of readers.
pub const READERS_KEY: &str = "num.disk.read.threads";
/// With two, one slow read does not hold up all others.
const READERS_MIN: usize = 2;
const READERS_MAX: usize = 16;

/// The cores that this process may use, divided by `machine.nodes`.
pub fn count(config: &BrokerConfig) -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    (cores / config.machine_nodes as usize).max(1)
}

/// The number of threads that read segments.
pub fn readers(config: &BrokerConfig) -> usize {
    let default = || (count(config) / 2).clamp(READERS_MIN, READERS_MAX);
    config.read_threads.map_or_else(default, |given| given as usize)
}
