//! Resolved topic configurations, kept until a broker setting changes.
//!
//! Resolving parses every topic key from up to five layers of text. Topics mostly share their
//! settings, so the cache is keyed by those, and not by name. It remembers the dynamic broker
//! settings that it was filled under, so it cannot be stale: a miss is only slow.

use super::broker::BrokerConfig;
use super::topic::TopicConfig;
use crate::metadata::settings::Settings;
use crate::metadata::{Metadata, Resource};
use sordini_btree::BTreeMap;

/// A full cache begins again. An entry takes about a kilobyte.
const ENTRIES_MAX: usize = 1024;
/// Larger settings, such as long lists of throttled replicas, are not kept.
const SETTINGS_BYTES_MAX: usize = 1024;

/// The cache of one node, whose [`BrokerConfig`] never changes the topic keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopicConfigs {
    /// The dynamic settings of this broker, and of all brokers.
    layers: [Settings; 2],
    resolved: BTreeMap<Settings, TopicConfig>,
}

impl TopicConfigs {
    /// As [`TopicConfig::resolve`].
    pub fn get(&self, metadata: &Metadata, config: &BrokerConfig, topic: &str) -> TopicConfig {
        let is_current = layers(metadata, config) == self.layers.each_ref();
        let cached = self.resolved.get(metadata.configs(&Resource::topic(topic)));
        match cached.filter(|_| is_current) {
            Some(cached) => cached.clone(),
            None => TopicConfig::resolve(metadata, config, topic),
        }
    }

    /// The same, and keeps the result.
    pub fn load(&mut self, metadata: &Metadata, config: &BrokerConfig, topic: &str) -> TopicConfig {
        let current = layers(metadata, config);
        if current != self.layers.each_ref() || self.resolved.len() >= ENTRIES_MAX {
            *self = TopicConfigs { layers: current.map(Settings::clone), ..Default::default() };
        }
        let settings = metadata.configs(&Resource::topic(topic));
        if let Some(cached) = self.resolved.get(settings) {
            return cached.clone();
        }
        let resolved = TopicConfig::resolve(metadata, config, topic);
        if settings.values().map(String::len).sum::<usize>() <= SETTINGS_BYTES_MAX {
            self.resolved.insert(settings.clone(), resolved.clone());
        }
        resolved
    }
}

fn layers<'a>(metadata: &'a Metadata, config: &BrokerConfig) -> [&'a Settings; 2] {
    [Some(config.node_id), None].map(|node| metadata.configs(&Resource::broker(node)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{Fold, MetadataRecord, TopicId};

    #[test]
    fn a_change_in_any_layer_is_seen_at_once() {
        let (mut metadata, config) = (Metadata::new(), BrokerConfig::default());
        let created = MetadataRecord::TopicCreated { topic: TopicId([1; 16]), name: "t".into() };
        metadata.apply(metadata.end(), &created).unwrap();
        let mut cache = TopicConfigs::default();
        for (resource, key, ms) in [
            (Resource::broker(None), "log.retention.ms", 1),
            (Resource::broker(Some(config.node_id)), "log.retention.ms", 2),
            (Resource::topic("t"), "retention.ms", 3),
        ] {
            cache.load(&metadata, &config, "t");
            let set =
                MetadataRecord::ConfigSet { resource, key: key.into(), value: ms.to_string() };
            metadata.apply(metadata.end(), &set).unwrap();
            assert_eq!(cache.get(&metadata, &config, "t").retention_ms, Some(ms));
            assert_eq!(cache.load(&metadata, &config, "t").retention_ms, Some(ms));
        }
    }
}
