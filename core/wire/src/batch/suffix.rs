//! The suffix of a batch, for a replica whose log starts inside it.

use super::header::{HEADER_SIZE, LENGTH_END, NO_SEQUENCE, at};
use super::stamp::{put, seal};
use super::varint::{size_i32, write_i32};
use super::{Batch, RecordsError};
use crate::codec::Codec;

impl Batch {
    /// The records from `offset` on, in a batch with that base offset. They keep their offsets,
    /// timestamps and sequence numbers. `None` if there are none.
    ///
    /// `offset` must be above the base offset. `bytes_max` limits the decompressed records.
    pub fn starting_at(
        &self,
        offset: i64,
        bytes_max: usize,
    ) -> Result<Option<Batch>, RecordsError> {
        let records = self.records(bytes_max)?;
        let (mut views, mut plain) = (records.views(), Vec::new());
        let (mut from, mut count, mut max_timestamp) = (0, 0_i32, i64::MIN);
        while let Some(record) = views.next() {
            let record = record?;
            if (offset..self.next_offset()).contains(&record.offset) {
                let bytes = &records.payload()[from..views.position()];
                copy_record(bytes, (record.offset - offset) as i32, &mut plain);
                count += 1;
                max_timestamp = record.timestamp.max(max_timestamp);
            }
            from = views.position();
        }
        if count == 0 {
            return Ok(None);
        }
        let codec = self.attributes().codec()?;
        let compress = |level| {
            let mut bytes = self.bytes()[..HEADER_SIZE].to_vec();
            Codec::compress(codec, &plain, level, &mut bytes);
            bytes
        };
        let mut bytes = compress(None);
        if bytes.len() > self.size() {
            // The producer compressed harder, and size limits were checked against its result.
            bytes = compress(Some(i32::MAX));
        }
        let skipped = (offset - self.base_offset()) as i32;
        let sequence = match self.header().base_sequence() {
            NO_SEQUENCE => NO_SEQUENCE,
            base => base.wrapping_add(skipped) & i32::MAX,
        };
        let last_delta = self.header().last_offset_delta() - skipped;
        let length = i32::try_from(bytes.len() - LENGTH_END).expect("bounded by bytes_max");
        put(&mut bytes, at::BASE_OFFSET, offset.to_be_bytes());
        put(&mut bytes, at::BATCH_LENGTH, length.to_be_bytes());
        put(&mut bytes, at::LAST_OFFSET_DELTA, last_delta.to_be_bytes());
        put(&mut bytes, at::MAX_TIMESTAMP, max_timestamp.to_be_bytes());
        put(&mut bytes, at::BASE_SEQUENCE, sequence.to_be_bytes());
        put(&mut bytes, at::RECORDS_COUNT, count.to_be_bytes());
        seal(&mut bytes);
        Ok(Some(Batch::trusted(bytes.into())))
    }
}

/// Copies a validated record, with another offset delta.
fn copy_record(record: &[u8], offset_delta: i32, out: &mut Vec<u8>) {
    let varint_len = |bytes: &[u8]| bytes.iter().take_while(|byte| **byte >= 0x80).count() + 1;
    let body = &record[varint_len(record)..];
    // The attributes and the timestamp delta precede it.
    let (front, rest) = body.split_at(1 + varint_len(&body[1..]));
    let rest = &rest[varint_len(rest)..];
    write_i32(out, (front.len() + size_i32(offset_delta) + rest.len()) as i32);
    out.extend_from_slice(front);
    write_i32(out, offset_delta);
    out.extend_from_slice(rest);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::BatchBuilder;

    const BYTES_MAX: usize = 100_000;

    fn records(batch: &Batch) -> Vec<String> {
        let records = batch.records(BYTES_MAX).unwrap();
        let views = records.views().map(Result::unwrap);
        views.map(|r| format!("{:?}", (r.offset, r.timestamp, r.key, r.value, r.headers))).collect()
    }

    #[test]
    fn a_suffix_keeps_offsets_timestamps_and_sequences() {
        for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
            let mut builder = BatchBuilder::new(codec).base_offset(40).producer(7, 1, i32::MAX - 3);
            for n in 0..100 {
                builder.push(9000 - n * 50, Some(b"key"), Some(&[n as u8; 70]), &[(b"h", None)]);
            }
            let whole = builder.build_batch();
            for skipped in [1, 70, 99] {
                let suffix = whole.starting_at(40 + skipped, BYTES_MAX).unwrap().unwrap();
                assert_eq!(records(&suffix), records(&whole)[skipped as usize..], "{codec}");
                assert_eq!((suffix.base_offset(), suffix.next_offset()), (40 + skipped, 140));
                assert_eq!(suffix.last_sequence(), whole.last_sequence());
                assert_eq!(suffix.max_timestamp(), 9000 - skipped * 50);
                assert_eq!(suffix.check_crc(), Ok(()));
            }
            assert_eq!(whole.reaching(150).starting_at(140, BYTES_MAX), Ok(None));
        }
    }
}
