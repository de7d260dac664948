//! What compaction leaves of a batch: some of its records, where they were.
//!
//! Offsets and timestamps of records count from those of their batch, which stay. So what is left
//! of an uncompressed batch are the very bytes of its records, and the result depends on nothing
//! but the records that are left, in however many steps the others went.

use std::ops::Range;

use super::header::{HEADER_SIZE, Header, LENGTH_END, NO_SEQUENCE, NO_TIMESTAMP, at};
use super::stamp::{own, put, seal};
use super::{Batch, RecordView, RecordsError};

/// What is left of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Retained {
    /// Everything.
    All,
    /// Some records, in a batch with the same base offset.
    Some(Batch),
    /// Nothing.
    Nothing,
}

impl Batch {
    /// The batch with those of its records only that `keeps` wants. Decompressed, they may have
    /// `bytes_max` bytes; what is left is compressed as the batch was, at its codec's own level.
    pub fn retain(
        &self,
        bytes_max: usize,
        mut keeps: impl FnMut(&RecordView<'_>) -> bool,
    ) -> Result<Retained, RecordsError> {
        let records = self.records(bytes_max)?;
        let payload = records.payload();
        let mut views = records.views();
        let mut kept: Vec<Range<usize>> = Vec::new();
        let (mut from, mut count, mut max_timestamp) = (0, 0, NO_TIMESTAMP);
        while let Some(record) = views.next() {
            let record = record?;
            let range = from..views.position();
            from = range.end;
            if !keeps(&record) {
                continue;
            }
            count += 1;
            max_timestamp = record.timestamp.max(max_timestamp);
            match kept.last_mut().filter(|last| last.end == range.start) {
                Some(last) => last.end = range.end,
                None => kept.push(range),
            }
        }
        if count == 0 {
            return Ok(Retained::Nothing);
        }
        if count == self.records_count() {
            return Ok(Retained::All);
        }
        let codec = self.attributes().codec()?;
        let mut plain = Vec::with_capacity(kept.iter().map(Range::len).sum());
        kept.into_iter().for_each(|range| plain.extend_from_slice(&payload[range]));
        let mut bytes = Vec::with_capacity(HEADER_SIZE + plain.len());
        bytes.extend_from_slice(&self.bytes()[..HEADER_SIZE]);
        codec.compress(&plain, None, &mut bytes);
        let length =
            i32::try_from(bytes.len() - LENGTH_END).expect("a batch has less than 2^31 bytes");
        put(&mut bytes, at::BATCH_LENGTH, length.to_be_bytes());
        put(&mut bytes, at::RECORDS_COUNT, count.to_be_bytes());
        if !self.attributes().append_time() {
            put(&mut bytes, at::MAX_TIMESTAMP, max_timestamp.to_be_bytes());
        }
        seal(&mut bytes);
        Ok(Retained::Some(Batch::trusted(bytes.into())))
    }

    /// The same records, and behind them the offsets up to `next`, whose records are gone. Such a
    /// batch does not tell any more how far its producer has counted. Panics as [`reach`] does.
    pub fn reaching(self, next: i64) -> Batch {
        if self.next_offset() == next {
            return self;
        }
        let mut bytes = own(self);
        reach(&mut bytes, next);
        Batch::trusted(bytes.freeze())
    }

    /// The same batch with another base sequence.
    pub fn with_base_sequence(self, sequence: i32) -> Batch {
        if self.base_sequence() == sequence {
            return self;
        }
        let mut bytes = own(self);
        put(&mut bytes, at::BASE_SEQUENCE, sequence.to_be_bytes());
        seal(&mut bytes);
        Batch::trusted(bytes.freeze())
    }

    /// The same batch with this producer ID and leader epoch, and without a sequence.
    pub fn reissued(self, producer_id: i64, leader_epoch: i32) -> Batch {
        let mut bytes = own(self);
        put(&mut bytes, at::LEADER_EPOCH, leader_epoch.to_be_bytes());
        put(&mut bytes, at::PRODUCER_ID, producer_id.to_be_bytes());
        put(&mut bytes, at::BASE_SEQUENCE, super::header::NO_SEQUENCE.to_be_bytes());
        seal(&mut bytes);
        Batch::trusted(bytes.freeze())
    }

    /// The same batch with another leader epoch, which the CRC does not cover.
    pub fn with_leader_epoch(self, epoch: i32) -> Batch {
        if self.partition_leader_epoch() == epoch {
            return self;
        }
        let mut bytes = own(self);
        put(&mut bytes, at::LEADER_EPOCH, epoch.to_be_bytes());
        Batch::trusted(bytes.freeze())
    }

    /// The offset after its last record: its base offset if it is empty, and the end of the batch
    /// if the records cannot be read. Only a compacted batch is decompressed for this.
    pub fn records_end(&self, bytes_max: usize) -> i64 {
        if self.records_count() == 0 {
            return self.base_offset();
        }
        let records = self.header().is_sparse().then(|| self.records(bytes_max).ok()).flatten();
        let last = records.and_then(|records| Some(records.views().last()?.ok()?.offset));
        last.map_or(self.next_offset(), |last| last + 1)
    }
}

impl Header<'_> {
    /// Whether some of the batch's offsets have no record.
    pub fn is_sparse(&self) -> bool {
        self.records_count() <= self.last_offset_delta()
    }

    /// The largest timestamp of its records. An empty batch has one only for its producer's state.
    pub fn max_record_timestamp(&self) -> i64 {
        if self.records_count() == 0 { NO_TIMESTAMP } else { self.max_timestamp() }
    }
}

/// The same for the bytes of one whole batch, where they are.
///
/// # Panics
/// If `next` is more than 2^31 above the batch's first offset.
pub fn reach(batch: &mut [u8], next: i64) {
    let base = Header::trusted(batch).base_offset();
    let last_delta = i32::try_from(next - 1 - base).expect("within a segment");
    put(batch, at::LAST_OFFSET_DELTA, last_delta.to_be_bytes());
    put(batch, at::BASE_SEQUENCE, NO_SEQUENCE.to_be_bytes());
    seal(batch);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::BatchBuilder;
    use crate::codec::Codec;

    fn batch(codec: Codec, records: i32) -> Batch {
        let mut builder = BatchBuilder::new(codec).base_offset(40).producer(7, 1, 3);
        for n in 0..records {
            let (key, value) = (format!("key {n}"), format!("value {n}"));
            let headers = [(&b"name"[..], Some(&b"text"[..]))];
            let time = 1000 + i64::from(n * 37 % 5);
            builder.push(time, Some(key.as_bytes()), Some(value.as_bytes()), &headers);
        }
        builder.build_batch()
    }

    fn left(retained: Retained) -> Batch {
        match retained {
            Retained::Some(batch) => batch,
            other => panic!("expected some records, came {other:?}"),
        }
    }

    fn shown(batch: &Batch) -> Vec<(i64, i64, Vec<u8>)> {
        let records = batch.records(10_000).expect("opens");
        let shown = |r: crate::batch::Record| (r.offset, r.timestamp, r.value.unwrap().to_vec());
        records.map(|record| shown(record.expect("whole"))).collect()
    }

    #[test]
    fn what_is_left_is_where_it_was_in_however_many_steps_the_rest_went() {
        for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
            let whole = batch(codec, 20);
            let third = |r: &RecordView<'_>| r.offset % 3 == 0;
            let once = left(whole.retain(10_000, third).unwrap());
            let all = shown(&whole);
            let expected: Vec<_> = all.into_iter().filter(|(at, ..)| at % 3 == 0).collect();
            assert_eq!(shown(&once), expected, "{codec}");
            assert_eq!(once.check_crc(), Ok(()));
            assert_eq!((once.base_offset(), once.next_offset()), (40, 60));
            assert_eq!(once.max_timestamp(), expected.iter().map(|r| r.1).max().unwrap());
            let early = left(whole.retain(10_000, |r| r.offset % 3 != 1).unwrap());
            assert_eq!(left(early.retain(10_000, third).unwrap()), once, "{codec}");
            assert_eq!(once.retain(10_000, third), Ok(Retained::All));
            assert_eq!(once.retain(10_000, |_| false), Ok(Retained::Nothing));
        }
    }

    #[test]
    fn a_batch_reaches_over_the_gap_behind_it() {
        let whole = batch(Codec::None, 2);
        assert_eq!(whole.clone().reaching(42), whole);
        let longer = whole.clone().reaching(50);
        assert_eq!((longer.next_offset(), longer.base_sequence()), (50, NO_SEQUENCE));
        assert_eq!((longer.check_crc(), shown(&longer)), (Ok(()), shown(&whole)));
        assert_eq!(longer.clone().reaching(60), whole.reaching(60));
    }
}
