//! Settings of the group coordinator.

use super::consumer_groups::ConsumerSettings;
use super::share::ShareSettings;
use super::streams::StreamsSettings;

/// Settings of the coordinator; each is a key of the broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupSettings {
    /// `group.initial.rebalance.delay.ms`: how long an empty group waits for more members after
    /// the first.
    pub initial_delay_ms: u64,
    /// `group.min.session.timeout.ms`.
    pub session_ms_min: i32,
    /// `group.max.session.timeout.ms`.
    pub session_ms_max: i32,
    /// `group.max.size`.
    pub members_max: usize,
    /// `offset.metadata.max.bytes`.
    pub metadata_bytes_max: usize,
    /// `offsets.retention.minutes`, in ms: how long offsets are kept that nobody needs.
    pub retention_ms: i64,
    /// `offsets.retention.check.interval.ms`.
    pub retention_check_ms: u64,
    /// `offsets.topic.num.partitions`.
    pub partitions: i32,
    /// `offsets.topic.segment.bytes`.
    pub segment_bytes: i64,
    /// Those of groups of the new protocol.
    pub consumer: ConsumerSettings,
    /// Those of share groups.
    pub share: ShareSettings,
    /// Those of streams groups.
    pub streams: StreamsSettings,
}
