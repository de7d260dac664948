//! Decodes the records that a ShareFetch has acquired in one partition.

use anyhow::Result;
use bytes::Bytes;
use sordini_wire::batch::{RecordView, Records, walk};
use sordini_wire::message::share_fetch::PartitionData;
use sordini_wire::primitive::{Str, Uuid};
use std::fmt;
use std::ops::Range;

/// A record that is locked for this member.
#[derive(Clone)]
pub struct ShareRecord {
    /// The topic.
    pub topic: Str,
    /// The partition.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
    /// Milliseconds since the Unix epoch, or -1.
    pub timestamp: i64,
    /// The key.
    pub key: Option<Bytes>,
    /// The value.
    pub value: Option<Bytes>,
    /// The number of this delivery to the group, starting at 1.
    pub delivery_count: i16,
    pub(super) topic_id: Uuid,
    /// The number of the session that holds the lock.
    pub(super) session: u64,
    /// Its batch, from this record on.
    rest: Records,
}

impl ShareRecord {
    /// The record as a [`Consumer`](crate::Consumer) passes it, with its headers.
    pub fn view(&self) -> RecordView<'_> {
        self.rest.views().next().and_then(Result::ok).expect("it was decoded before")
    }
}

impl fmt::Debug for ShareRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ShareRecord { topic, partition, offset, delivery_count, .. } = self;
        write!(f, "{topic}-{partition}@{offset} (delivery {delivery_count})")
    }
}

/// The acquired records, and the acquired offsets that have none: markers, and records that
/// compaction has removed. Verifies every CRC.
pub fn acquired(
    (topic, topic_id, session): (&Str, Uuid, u64),
    data: PartitionData,
    batch_bytes_max: usize,
) -> Result<(Vec<ShareRecord>, Vec<Range<i64>>)> {
    let mut ranges = data.acquired_records;
    ranges.sort_by_key(|range| range.first_offset);
    let from = |offset| ranges.get(ranges.partition_point(|range| range.last_offset < offset));
    let mut records = Vec::new();
    let bytes = data.records.contiguous().unwrap_or_default();
    for placed in walk(&bytes) {
        let batch = placed?.batch;
        let is_wanted = from(batch.base_offset())
            .is_some_and(|range| range.first_offset <= batch.last_offset());
        if !is_wanted || batch.attributes().control() {
            continue;
        }
        batch.check_crc()?;
        let mut all = batch.records(batch_bytes_max)?;
        while let (rest, Some(record)) = (all.clone(), all.next().transpose()?) {
            let offset = record.offset;
            let Some(range) = from(offset).filter(|range| range.first_offset <= offset) else {
                continue;
            };
            records.push(ShareRecord {
                topic: topic.clone(),
                partition: data.partition_index,
                offset,
                timestamp: record.timestamp,
                key: record.key,
                value: record.value,
                delivery_count: range.delivery_count,
                topic_id,
                session,
                rest,
            });
        }
    }
    let (mut offsets, mut gaps) = (records.iter().map(|r| r.offset).peekable(), Vec::new());
    for range in &ranges {
        let mut next = range.first_offset;
        while let Some(offset) = offsets.next_if(|offset| *offset <= range.last_offset) {
            gaps.extend((next < offset).then_some(next..offset));
            next = offset + 1;
        }
        gaps.extend((next <= range.last_offset).then(|| next..range.last_offset + 1));
    }
    Ok((records, gaps))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;
    use sordini_wire::message::share_fetch::AcquiredRecords;

    #[test]
    fn only_acquired_records_are_returned_and_missing_ones_are_gaps() {
        let mut batch = BatchBuilder::new(Codec::Zstd);
        (0..6).for_each(|n| batch.push(0, None, Some(&[n]), &[]));
        let range = |(first_offset, last_offset, delivery_count)| AcquiredRecords {
            first_offset,
            last_offset,
            delivery_count,
            ..Default::default()
        };
        let acquired_records = [(1, 2, 3), (5, 8, 1)].map(range).into();
        let data =
            PartitionData { records: batch.build().into(), acquired_records, ..Default::default() };
        let (records, gaps) = acquired((&"jobs".into(), Uuid::ZERO, 1), data, 1 << 20).unwrap();
        let seen = records.iter().map(|r| (r.offset, r.view().value.unwrap()[0], r.delivery_count));
        assert_eq!(Vec::from_iter(seen), [(1, 1, 3), (2, 2, 3), (5, 5, 1)]);
        assert_eq!((gaps.len(), &gaps[0]), (1, &(6..9)));
    }
}
