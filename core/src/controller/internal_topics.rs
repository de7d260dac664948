//! The internal topics of the coordinators.

use super::Controller;
use crate::base::Need;
use crate::env::{Env, TurnContext};
use crate::metadata::draft::Admin;
use crate::metadata::topics::{Placement, Size, TopicError};
use crate::replicas::Replicas;

/// Replicas of the broker's own topics, if there are so many nodes.
pub(super) const INTERNAL_REPLICAS: usize = 3;

/// Kafka's name for the topic that holds groups.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// Kafka's name for the topic that holds transactions.
pub const TRANSACTION_TOPIC: &str = "__transaction_state";

impl Controller {
    /// Creates an internal topic if it is missing. A response that refers to it needs the result.
    ///
    /// # Errors
    /// If it cannot be created now.
    fn internal_topic(
        &mut self,
        replicas: &mut Replicas,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        name: &str,
    ) -> Result<Need, TopicError> {
        if env.metadata.topic(name).is_some() {
            return Ok(Need::Nothing);
        }
        let (made, need) =
            self.propose(replicas, env, ctx, |admin| match admin.metadata().topic(name) {
                Some(_) => Ok(()),
                None => admin.create_internal_topic(name),
            });
        made.map(|()| need)
    }

    /// Creates `__consumer_offsets` if it is missing. A response that refers to it needs the
    /// result.
    ///
    /// # Errors
    /// If it cannot be created now.
    pub(crate) fn offsets_topic(
        &mut self,
        replicas: &mut Replicas,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
    ) -> Result<Need, TopicError> {
        self.internal_topic(replicas, env, ctx, OFFSETS_TOPIC)
    }

    /// Creates `__transaction_state` if it is missing. A response that refers to it needs the
    /// result.
    ///
    /// # Errors
    /// If it cannot be created now.
    pub(crate) fn transaction_topic(
        &mut self,
        replicas: &mut Replicas,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
    ) -> Result<Need, TopicError> {
        self.internal_topic(replicas, env, ctx, TRANSACTION_TOPIC)
    }
}

impl Admin<'_> {
    /// Creates `__consumer_offsets` or `__transaction_state` as the configuration says.
    ///
    /// # Errors
    /// If it cannot be created now.
    pub fn create_internal_topic(&mut self, name: &str) -> Result<(), TopicError> {
        let (groups, transactions) = (&self.config.groups, &self.config.transactions);
        let (partitions, segment_bytes) = match name == OFFSETS_TOPIC {
            true => (groups.partitions, groups.segment_bytes),
            false => (transactions.partitions, transactions.segment_bytes),
        };
        let set = [
            ("cleanup.policy", "compact".to_owned()),
            ("compression.type", "producer".to_owned()),
            ("segment.bytes", segment_bytes.to_string()),
        ];
        self.check_new_name(name)?;
        self.create_placed_topic(name, self.place_internal(partitions, INTERNAL_REPLICAS)?, set)
    }

    /// Creates a topic on the nodes that the broker chooses.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn create_default_topic(
        &mut self,
        name: &str,
        size: Size,
        set: impl IntoIterator<Item = (&'static str, String)>,
    ) -> Result<(), TopicError> {
        self.check_new_name(name)?;
        self.create_placed_topic(name, self.place(size)?, set)
    }

    fn create_placed_topic(
        &mut self,
        name: &str,
        placement: Placement,
        set: impl IntoIterator<Item = (&'static str, String)>,
    ) -> Result<(), TopicError> {
        let set = set.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
        self.check_new_topic(name, &set, &placement)?;
        self.create_topic(name, set, placement);
        Ok(())
    }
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
