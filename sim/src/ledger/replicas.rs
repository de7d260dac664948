//! What each replica of a log holds once the cluster is at rest.

use bytes::Bytes;
use sordini_btree::BTreeMap;

/// One replica. Records that some replica has deleted or compacted are left out of `batches` and
/// `aborted`, since replicas do that at their own pace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaState {
    /// The node that has it.
    pub node: u32,
    /// Leader epoch and CRC of each batch, by base offset.
    pub batches: BTreeMap<i64, (i32, u32)>,
    /// Of a compacted log: the offset of each live key's last committed record.
    pub table: BTreeMap<Bytes, i64>,
    /// A digest of each producer's epoch and last batches.
    pub producers: BTreeMap<i64, u32>,
    /// The first offset of each producer's open transaction.
    pub open: BTreeMap<i64, u64>,
    /// Producer and first offset of each aborted transaction, by the offset of its marker.
    pub aborted: BTreeMap<u64, (i64, u64)>,
    /// Of the metadata log: a digest of the applied state.
    pub metadata: Option<u64>,
}

/// What a replica has derived from its log, and must find again after a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Derived {
    /// The log start offset.
    pub start: u64,
    /// The log end offset.
    pub end: u64,
    /// The first offset of each producer's open transaction.
    pub open: BTreeMap<i64, u64>,
    /// The producer of each aborted transaction, by the offset of its marker.
    pub aborted: BTreeMap<u64, i64>,
    /// `aborted` is complete from this offset on: transaction indexes are read on demand.
    pub aborted_from: u64,
    /// The first offset of each leader epoch that has records.
    pub epochs: BTreeMap<u64, u32>,
    /// Up to where it is compacted.
    pub clean: u64,
}
