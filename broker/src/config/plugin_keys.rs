//! The keys that Kafka hands to the plugins of tiered storage.
//!
//! Their names are the plugin's own, and their values may be secrets. So the values are dropped
//! unread: no placeholder is resolved, and DescribeConfigs never sees them.

use super::properties::Keys;
use sordini_core::config::broker::{BrokerConfig, GivenError};

const CLASS: &str = "remote.log.storage.manager.class.name";
/// Each default prefix, and the key that names another.
const PREFIXES: [(&str, &str); 2] = [
    ("rsm.config.", "remote.log.storage.manager.impl.prefix"),
    ("rlmm.config.", "remote.log.metadata.manager.impl.prefix"),
];

pub const NO_EFFECT: &str = "It has no effect: tiered storage has no plugins. The store is named \
    in remote.log.storage.url, and its credentials in AWS_*, AZURE_* or GOOGLE_* variables.";

/// Removes these keys, and returns their names. A prefix never hides a key of the broker.
pub fn take(raw: &mut Keys) -> Vec<String> {
    let named = PREFIXES.iter().filter_map(|(_, key)| raw.get(*key)).map(|prefix| prefix.trim());
    let mut prefixes: Vec<&str> = named.filter(|prefix| !prefix.is_empty()).collect();
    prefixes.extend(PREFIXES.map(|(default, _)| default));
    let is_of_plugin = |key: &&String| {
        prefixes.iter().any(|prefix| key.starts_with(prefix))
            && matches!(BrokerConfig::judge(key, ""), Err(GivenError::Unknown { .. }))
    };
    let names: Vec<String> = raw.keys().filter(is_of_plugin).cloned().collect();
    raw.retain(|key, _| names.binary_search(key).is_err());
    names
}

/// A key which shows that the configuration expects a plugin to store its history.
pub fn witness(raw: &Keys, taken: &[String]) -> Option<String> {
    let class = raw.get(CLASS).filter(|class| !class.trim().is_empty());
    class.map(|_| CLASS.into()).or_else(|| taken.last().cloned())
}
