//! Makes a connection's reads wait for its own records that were acknowledged before their commit.
//!
//! A session takes a request only once the earlier ones have their responses, which normally
//! implies their commit. With `acks=0` or `flush=relaxed` it does not.

use super::Shard;
use crate::base::{ConnId, Stop};
use bytes::Bytes;

/// Fetch, ListOffsets, DeleteRecords, OffsetForLeaderEpoch, DescribeProducers and ShareFetch.
const LOG_READERS: [i16; 6] = [1, 2, 21, 23, 61, 78];
/// How long a read waits for those commits, ms. A partition without a quorum stays readable.
const WAIT_MS: u64 = 5000;

impl Shard {
    /// Holds a request that reads logs until the connection's earlier records are committed.
    pub(super) fn await_own_writes(
        &mut self,
        conn: ConnId,
        frame: &Bytes,
        stalled_ms: u64,
    ) -> Result<(), Stop> {
        let writes = &mut self.sessions.get_mut(&conn).expect("it has a request").uncommitted;
        let is_reader = |key: &[u8; 2]| LOG_READERS.contains(&i16::from_be_bytes(*key));
        if writes.is_empty() || !frame.first_chunk().is_some_and(is_reader) {
            return Ok(());
        }
        let (partitions, waits) = (&self.node.replicas.partitions, &self.node.waits);
        writes.retain(|log, need| {
            let Some(partition) = partitions.get(log).filter(|p| p.leads().is_some()) else {
                return false;
            };
            // Fixed at the first attempt, so that other producers cannot prolong the wait.
            let need = *need.get_or_insert_with(|| partition.all_committed());
            stalled_ms < WAIT_MS
                && !partitions.is_void(&need.into())
                && !partitions.is_met(waits, need)
        });
        match writes.values().flatten().next() {
            Some(&need) => Err(Stop::Until { need, wait_ms: WAIT_MS }),
            None => Ok(()),
        }
    }
}
