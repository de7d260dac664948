//! Settings of the transaction coordinator.

/// Settings of the coordinator; each is a key of the broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionSettings {
    /// `transaction.max.timeout.ms`: the longest that a transaction may ask to be open.
    pub timeout_ms_max: i32,
    /// `transactional.id.expiration.ms`: how long an id is remembered that nobody uses.
    pub id_ms: i64,
    /// `transaction.state.log.num.partitions`.
    pub partitions: i32,
    /// `transaction.state.log.segment.bytes`.
    pub segment_bytes: i64,
}
