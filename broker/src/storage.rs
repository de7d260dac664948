//! Sizes the journal and the reserve for the file system, and the cache for the memory budget.

use crate::memory::MemoryBudget;
use sordini_core::config::broker::BrokerConfig;
use sordini_log::StorageConfig;

/// The configured storage settings, reduced to fit the file system.
pub fn config(config: &BrokerConfig, memory: MemoryBudget) -> StorageConfig {
    let mut storage = StorageConfig::default();
    storage.journal.file_bytes = u64::from(config.journal_file_bytes);
    storage.straight_bytes_min = config.journal_bypass_bytes;
    storage.recycle.bytes_max = config.recycle_bytes;
    storage.recycle.keep_ms = config.recycle_ms;
    // On a small file system, leave most of the space to topics.
    let disk_bytes = config.disk_bytes.unwrap_or(u64::MAX);
    let share = (disk_bytes / 8).max(3 * storage.journal.file_bytes);
    let recoverable =
        if config.given.contains_key("journal.bytes") { u64::MAX } else { memory.journal_bytes() };
    storage.journal.bytes = config.journal_bytes.min(share).min(recoverable);
    storage.reserve_bytes = storage.reserve_bytes.min(disk_bytes / 5);
    // While a checkpoint frees one half of the ring, the other must not fill up. A larger backlog
    // gives larger segment writes.
    storage.backlog_bytes_max = (storage.journal.bytes / 2).min(memory.backlog_bytes());
    storage.cache_bytes_max = memory.cache_bytes();
    // Two commit batches must fit the smallest file, because the unused end of a file counts as
    // lost capacity.
    let smallest = storage.journal.file_bytes.min(storage.journal.first_file_bytes);
    storage.journal.group_bytes_max =
        storage.journal.group_bytes_max.min(smallest / 2).min(memory.group_bytes());
    storage
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_journal_can_be_recovered_within_the_budget() {
        let journal_mib = |budget_mib: u64, value: Option<&str>| {
            let given = value.map(|bytes| ("journal.bytes".to_owned(), bytes.to_owned()));
            let broker = BrokerConfig::new(given.into_iter().collect()).unwrap();
            config(&broker, MemoryBudget(budget_mib << 20)).journal.bytes >> 20
        };
        assert_eq!([512, 128, 32].map(|budget| journal_mib(budget, None)), [192, 64, 12]);
        assert_eq!(journal_mib(32, Some("201326592")), 192);
    }

    #[test]
    fn the_bypass_key_sets_the_threshold_for_direct_writes() {
        let threshold = |value: Option<&str>| {
            let given = value.map(|bytes| ("journal.bypass.bytes".to_owned(), bytes.to_owned()));
            let broker = BrokerConfig::new(given.into_iter().collect()).unwrap();
            config(&broker, MemoryBudget(1 << 30)).straight_bytes_min
        };
        assert_eq!(threshold(None), StorageConfig::default().straight_bytes_min);
        assert_eq!(threshold(Some("1048576")), 1 << 20);
    }
}
