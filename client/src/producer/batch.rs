//! Record batches, with the ordinal of each record for error reports.

use super::Record;
use anyhow::{Context, Result};
use bytes::Bytes;
use sordini_wire::batch::{BatchBuilder, BatchView};
use sordini_wire::codec::Codec;
use std::ops::Range;
use std::sync::Arc;

/// A batch that still accepts records.
#[derive(Clone, Debug)]
pub struct OpenBatch {
    records: BatchBuilder,
    ordinals: Vec<u64>,
}

/// An encoded batch that has not been acknowledged.
#[derive(Clone, Debug)]
pub struct PendingBatch {
    /// The target partition.
    pub partition: i32,
    /// The encoded batch.
    pub batch: Bytes,
    /// The ordinal of each record among all that the producer was given, starting at 1.
    pub ordinals: Arc<[u64]>,
}

impl Record<'_> {
    /// An upper bound on its size in an uncompressed batch.
    pub(super) fn size(&self) -> usize {
        /// Lengths, deltas and attributes at their longest.
        const FIELDS: usize = 36;
        let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let headers = self.headers.iter().map(|(key, value)| 10 + key.len() + len(*value));
        FIELDS + len(self.key) + len(self.value) + headers.sum::<usize>()
    }
}

impl OpenBatch {
    /// An empty batch.
    pub fn new(codec: Codec) -> OpenBatch {
        OpenBatch { records: BatchBuilder::new(codec), ordinals: Vec::new() }
    }

    /// Appends a record. `time` is in milliseconds since the Unix epoch.
    pub fn push(&mut self, ordinal: u64, time: i64, record: Record<'_>) {
        self.records.push(time, record.key, record.value, record.headers);
        self.ordinals.push(ordinal);
    }

    /// Uncompressed size so far.
    pub fn size(&self) -> usize {
        self.records.size()
    }

    /// Number of records.
    pub fn len(&self) -> i32 {
        self.records.records_count()
    }

    /// Encodes the batch. `producer` is the ID, epoch and base sequence of an idempotent producer.
    pub fn close(self, partition: i32, producer: Option<(i64, i16, i32)>) -> PendingBatch {
        let records = match producer {
            Some((id, epoch, sequence)) => self.records.producer(id, epoch, sequence),
            None => self.records,
        };
        PendingBatch { partition, batch: records.build(), ordinals: self.ordinals.into() }
    }

    /// Marks the batch as part of a transaction.
    pub fn transactional(self) -> OpenBatch {
        OpenBatch { records: self.records.transactional(), ..self }
    }
}

impl PendingBatch {
    /// Splits the batch in two, to find the record that a broker rejects.
    pub fn halves(&self) -> Result<[PendingBatch; 2]> {
        let middle = self.ordinals.len() / 2;
        Ok([self.part(0..middle)?, self.part(middle..self.ordinals.len())?])
    }

    fn part(&self, range: Range<usize>) -> Result<PendingBatch> {
        let whole = BatchView::parse(&self.batch).context("a batch of our own")?;
        let records = whole.records(i32::MAX as usize).context("a batch of our own")?;
        let mut part = OpenBatch::new(whole.attributes().codec()?);
        if whole.attributes().transactional() {
            part = part.transactional();
        }
        for (record, ordinal) in
            records.views().zip(self.ordinals.iter()).skip(range.start).take(range.len())
        {
            let record = record.context("a record of our own")?;
            let headers: Vec<_> = record.headers().collect();
            let new = Record {
                key: record.key,
                value: record.value,
                headers: &headers,
                ..Record::default()
            };
            part.push(*ordinal, record.timestamp, new);
        }
        let sequence = whole.base_sequence().wrapping_add(range.start as i32) & i32::MAX;
        let producer = (whole.producer_id(), whole.producer_epoch(), sequence);
        Ok(part.close(self.partition, Some(producer).filter(|(id, ..)| *id >= 0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn halves_hold_every_record_once_with_its_ordinal_and_sequence() {
        for codec in [Codec::None, Codec::Zstd] {
            let mut open = OpenBatch::new(codec);
            let headers: &[(&[u8], Option<&[u8]>)] = &[(b"h", Some(b"1")), (b"h", None)];
            for ordinal in [3, 4, 8, 9, 11] {
                let value = ordinal.to_string();
                let key = (ordinal != 8).then_some(&b"k"[..]);
                open.push(
                    ordinal,
                    1000,
                    Record { key, value: Some(value.as_bytes()), headers, ..Record::default() },
                );
            }
            let halves = open.close(2, Some((7, 1, i32::MAX))).halves().unwrap();
            let mut seen = Vec::new();
            for (half, sequence) in halves.iter().zip([i32::MAX, 1]) {
                let view = BatchView::parse(&half.batch).unwrap();
                view.check_crc().unwrap();
                assert_eq!((half.partition, view.base_sequence()), (2, sequence));
                assert_eq!((view.producer_id(), view.producer_epoch()), (7, 1));
                let records = view.records(1000).unwrap();
                for (record, ordinal) in
                    records.views().map(|r| r.unwrap()).zip(half.ordinals.iter())
                {
                    assert_eq!(record.value, Some(ordinal.to_string().as_bytes()));
                    assert_eq!((record.key.is_none(), record.timestamp), (*ordinal == 8, 1000));
                    assert_eq!(record.headers().collect::<Vec<_>>(), headers);
                    seen.push(*ordinal);
                }
            }
            assert_eq!(seen, [3, 4, 8, 9, 11]);
        }
    }

    #[test]
    fn a_record_is_never_longer_than_its_size_says() {
        let long = vec![b'x'; 300_000];
        for (key, value) in
            [(None, None), (Some(&long[..]), Some(&long[..])), (None, Some(&b"v"[..]))]
        {
            let record = Record {
                key,
                value,
                headers: &[(b"key", Some(b"value")), (b"", None)],
                ..Record::default()
            };
            let mut open = OpenBatch::new(Codec::None);
            open.push(1, i64::MAX, record);
            let before = open.size();
            open.push(2, 0, record);
            assert!(open.size() - before <= record.size());
        }
    }
}
