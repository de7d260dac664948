//! A topic's limits on records. Knowing them lets the producer detect a bad record before any later
//! one is in flight.

use crate::is_disconnected;
use crate::{BrokerError, Cluster};
use anyhow::Result;
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Str;

/// Kafka's default `max.message.bytes`.
const BATCH_BYTES_MAX: usize = 1_048_588;

/// A topic's limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicLimits {
    /// `max.message.bytes`: the largest batch after compression.
    pub batch_bytes_max: usize,
    /// Whether the topic is compacted, so that records need keys.
    pub needs_keys: bool,
}

impl Default for TopicLimits {
    fn default() -> TopicLimits {
        TopicLimits { batch_bytes_max: BATCH_BYTES_MAX, needs_keys: false }
    }
}

impl TopicLimits {
    /// Fetches the limits. Kafka's defaults apply if the broker rejects DescribeConfigs.
    pub fn fetch(cluster: &mut Cluster, topic: &str) -> Result<TopicLimits> {
        let keys = ["max.message.bytes", "cleanup.policy"].map(Str::of).to_vec();
        let found = cluster.probing(|c| crate::admin::describe_configs(c, topic, Some(keys)));
        let configs = match found {
            Ok(configs) => configs,
            Err(error) if is_disconnected(&error) => return Err(error),
            Err(_) => Vec::new(),
        };
        let value = |key: &str| {
            let config = configs.iter().find(|config| &*config.name == key)?;
            config.value.as_deref()
        };
        let longest = value("max.message.bytes").and_then(|text| text.parse().ok());
        Ok(TopicLimits {
            batch_bytes_max: longest.unwrap_or(BATCH_BYTES_MAX),
            needs_keys: value("cleanup.policy").is_some_and(|policy| policy.contains("compact")),
        })
    }

    /// The error that a single-record batch of this size would get, if any.
    pub fn violation(&self, topic: &str, has_key: bool, batch_bytes: usize) -> Option<BrokerError> {
        let (code, why) = if batch_bytes > self.batch_bytes_max {
            let max = self.batch_bytes_max;
            let why = format!(
                "it has {batch_bytes} bytes, and the topic's limit is {max} (max.message.bytes)"
            );
            (ErrorCode::MESSAGE_TOO_LARGE, why)
        } else if self.needs_keys && !has_key {
            let why = "it has no key, which a compacted topic requires (cleanup.policy)".into();
            (ErrorCode::INVALID_RECORD, why)
        } else {
            return None;
        };
        Some(BrokerError { code, operation: format!("write it to {topic}"), message: Some(why) })
    }
}
