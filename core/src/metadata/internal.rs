//! The table of internal topics, in which coordinators store their state.
//!
//! Creation, FindCoordinator and every rule that treats such a topic specially read this table.

use crate::acl::Kind;
use crate::config::broker::BrokerConfig;

/// Kafka's name for the topic that holds groups and their offsets.
pub const OFFSETS_TOPIC: &str = OFFSETS.name;

/// Kafka's name for the topic that holds transactions.
pub const TRANSACTION_TOPIC: &str = TRANSACTIONS.name;

/// A topic that only the broker writes.
pub(crate) struct InternalTopic {
    pub name: &'static str,
    /// Read once, when the topic is created.
    pub layout: fn(&BrokerConfig) -> Layout,
    /// `None` if no coordinator uses the topic. Otherwise `coordinator::KINDS` must list one.
    pub keys: Option<CoordinatorKeys>,
}

pub(crate) struct Layout {
    pub partitions: i32,
    pub segment_bytes: i64,
}

/// How FindCoordinator names the keys that are stored in a topic.
#[derive(Clone, Copy)]
pub(crate) struct CoordinatorKeys {
    pub key_type: i8,
    /// The resource type on which a client needs the Describe ACL.
    pub resource: Kind,
}

pub(crate) const OFFSETS: InternalTopic = InternalTopic {
    name: "__consumer_offsets",
    layout: |BrokerConfig { groups, .. }| Layout {
        partitions: groups.partitions,
        segment_bytes: groups.segment_bytes,
    },
    keys: Some(CoordinatorKeys { key_type: 0, resource: Kind::Group }),
};

pub(crate) const TRANSACTIONS: InternalTopic = InternalTopic {
    name: "__transaction_state",
    layout: |BrokerConfig { transactions, .. }| Layout {
        partitions: transactions.partitions,
        segment_bytes: transactions.segment_bytes,
    },
    keys: Some(CoordinatorKeys { key_type: 1, resource: Kind::TransactionalId }),
};

/// Reserved, since an import may bring Kafka's. Share groups keep their state in [`OFFSETS`].
const SHARE_STATE: InternalTopic =
    InternalTopic { name: "__share_group_state", layout: TRANSACTIONS.layout, keys: None };

pub(crate) const INTERNAL_TOPICS: &[InternalTopic] = &[OFFSETS, TRANSACTIONS, SHARE_STATE];

pub(crate) fn by_name(name: &str) -> Option<&'static InternalTopic> {
    INTERNAL_TOPICS.iter().find(|topic| topic.name == name)
}

/// The topic that stores keys of a FindCoordinator key type, and their resource type.
pub(crate) fn by_key_type(key_type: i8) -> Option<(&'static str, Kind)> {
    INTERNAL_TOPICS.iter().find_map(|topic| {
        let keys = topic.keys.filter(|keys| keys.key_type == key_type)?;
        Some((topic.name, keys.resource))
    })
}

/// Whether a topic of this name belongs to the broker itself.
pub fn is_internal(name: &str) -> bool {
    by_name(name).is_some()
}

/// The partition of a key, as every Kafka client and tool computes it: Java's hash.
pub fn partition_of(key: &str, partitions: usize) -> i32 {
    let hash = key
        .encode_utf16()
        .fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    // The smallest number has no positive counterpart; Kafka takes 0 for it.
    hash.checked_abs().unwrap_or(0) % i32::try_from(partitions).expect("few enough for Kafka")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_lives_where_kafka_looks_for_it() {
        assert_eq!(partition_of("", 50), 0);
        assert_eq!(partition_of("billing", 50), 9);
        assert_eq!(partition_of("polygenelubricants", 50), 0, "its hash is the smallest number");
    }
}
