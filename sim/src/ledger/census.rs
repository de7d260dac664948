//! What the final audit found beside the plain topics: at rest, and again after the restarts.

use super::transactions::LogName;
use bytes::Bytes;
use sordini_btree::BTreeMap;

/// A record that a `read_committed` consumer gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedRecord {
    /// Where it is.
    pub offset: i64,
    /// Its key.
    pub key: Option<Bytes>,
    /// Client and number of its value, if it has one.
    pub value: Option<(u32, u32)>,
}

/// A partition, read from its log start offset with `read_committed`.
#[derive(Clone, Debug, Default)]
pub struct CommittedLog {
    /// The log start offset.
    pub start: i64,
    /// The high watermark.
    pub end: i64,
    /// Its records.
    pub records: Vec<CommittedRecord>,
}

/// One pass of the audit. What could not be read because of damage is left out.
#[derive(Clone, Debug, Default)]
pub struct Census {
    /// For failure messages.
    pub when: &'static str,
    /// Transactional and compacted partitions.
    pub logs: BTreeMap<LogName, CommittedLog>,
    /// The offset that the copiers have committed, by the partition of their copies.
    pub copied: BTreeMap<LogName, i64>,
    /// Producer ID, epoch and state of each transactional ID; `None` if it is unknown.
    pub ids: BTreeMap<String, Option<(i64, i16, String)>>,
}

/// The leader's replica of a partition, after the clients have been gone for a while.
#[derive(Clone, Debug, Default)]
pub struct IdleLog {
    /// Which one.
    pub name: LogName,
    /// The node that has it.
    pub node: u32,
    /// For how long nothing was appended, ms.
    pub idle_ms: i64,
    /// For how long this node has led it, ms.
    pub led_ms: i64,
    /// Base offset and length of each segment that has records at or above the log start offset.
    pub segments: Vec<(i64, u64)>,
    /// How many producers it remembers.
    pub producers: usize,
}

/// How often the brokers look for what to delete, ms.
#[derive(Clone, Copy, Debug, Default)]
pub struct Intervals {
    /// Retention.
    pub retention_ms: i64,
    /// Expiry of producer IDs.
    pub producers_ms: i64,
    /// Expiry of transactional IDs.
    pub ids_ms: i64,
    /// The cleaner; `None` if it is throttled.
    pub cleaner_ms: Option<i64>,
}
