//! The default of the topic key `rest.json.keys`.
//!
//! The REST proxy of storage format 2 sorted the members of JSON keys. Its topics must keep that
//! encoding, or their keys would move to other partitions and escape compaction. They are
//! recognized by their IDs, which are UUIDs of version 4, while later topics get version 8. An ID
//! is the same on all nodes and in backups, so nothing else needs to be stored, except for topics
//! from Kafka, which also uses version 4.

use super::{Metadata, MetadataRecord, Resource, ResourceKind, TopicId};

/// The topic key.
pub const KEY: &str = "rest.json.keys";
/// Its default for older topics.
pub const SORTED: &str = "sorted";
/// The UUID version with application-defined bits (RFC 9562).
const VERSION: u8 = 8;

impl TopicId {
    /// The ID as that of a topic whose JSON keys were never sorted.
    pub(super) fn preserving_json_keys(mut self) -> TopicId {
        self.0[6] = VERSION << 4 | self.0[6] & 0x0f;
        self
    }
}

impl Metadata {
    /// Whether the default of [`KEY`] is [`SORTED`] for this topic.
    pub fn sorts_json_keys(&self, topic: TopicId) -> bool {
        topic.0[6] >> 4 != VERSION && !self.configs(&imported()).contains_key(&topic.to_string())
    }
}

impl MetadataRecord {
    /// Exempts a topic that Sordini did not create from [`Metadata::sorts_json_keys`].
    pub fn topic_imported(topic: TopicId) -> MetadataRecord {
        let (key, value) = (topic.to_string(), String::new());
        MetadataRecord::ConfigSet { resource: imported(), key, value }
    }
}

/// Has a key for each such topic. No request can name it, since brokers are named by number.
fn imported() -> Resource {
    Resource { kind: ResourceKind::Broker, name: "<imported topics>".to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::Fold;

    #[test]
    fn only_topics_of_earlier_releases_sort_their_keys() {
        let [old, kafkas] = [1, 2].map(|byte| TopicId::from_random([byte; 16]).unwrap());
        let mut metadata = Metadata::new();
        metadata.apply(metadata.end(), &MetadataRecord::topic_imported(kafkas)).unwrap();
        let sorts = [old, old.preserving_json_keys(), kafkas].map(|t| metadata.sorts_json_keys(t));
        assert_eq!(sorts, [true, false, false]);
    }
}
