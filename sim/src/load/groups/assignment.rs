//! Subscriptions and assignments on the wire: in the workload's own protocol, or in Kafka's
//! consumer protocol, which a group needs to migrate.

use crate::failure::Failure;
use sordini_wire::primitive::{Bytes, Str};
use sordini_wire::record::group::subscription::{
    self, ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition,
};
use sordini_wire::record::write_versioned;

/// A protocol type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// One byte per partition; opaque to the broker.
    Opaque,
    /// Kafka's, with eager rebalancing.
    Consumer,
}

impl Protocol {
    pub fn name(self) -> Str {
        Str::of(if self == Protocol::Consumer { "consumer" } else { "sim" })
    }

    pub fn subscription(self, topic: &str) -> Bytes {
        if self == Protocol::Opaque {
            return Bytes::from_static(b"sim");
        }
        let topics = vec![topic.into()];
        write_versioned(&ConsumerProtocolSubscription { topics, ..Default::default() }, 1)
    }

    pub fn assignment(self, topic: &str, partitions: Vec<i32>) -> Bytes {
        if self == Protocol::Opaque {
            return partitions.into_iter().map(|partition| partition as u8).collect();
        }
        let topic = TopicPartition { topic: topic.into(), partitions, ..Default::default() };
        let assigned_partitions = vec![topic];
        write_versioned(
            &ConsumerProtocolAssignment { assigned_partitions, ..Default::default() },
            1,
        )
    }

    /// The partitions of an assignment.
    pub fn partitions(self, assignment: Bytes) -> Result<Vec<i32>, Failure> {
        if self == Protocol::Opaque || assignment.is_empty() {
            return Ok(assignment.iter().map(|partition| i32::from(*partition)).collect());
        }
        let read = subscription::read::<ConsumerProtocolAssignment>(assignment);
        let topics = read.map_err(|e| Failure::new("wire", e.to_string()))?.assigned_partitions;
        Ok(topics.into_iter().flat_map(|topic| topic.partitions).collect())
    }
}
