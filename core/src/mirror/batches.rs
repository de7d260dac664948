//! Turns a source's batches into those of its copy, and compares their records.

use crate::base::mirror::{COPIED_PRODUCER, Cause};
use crate::partition::marker_of;
use bytes::Bytes;
use sordini_log::clean::RecentBatches;
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_mutant::mutant;
use sordini_wire::batch::legacy::{self, LegacyError};
use sordini_wire::batch::{Batch, BatchError, BatchView};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// The longest gap. It takes one empty batch for each 2^31 offsets.
const GAP_MAX: u64 = 1 << 43;
/// No source can have written so many records.
const OFFSET_MAX: i64 = 1 << 62;

/// The first batch of a response and the bytes that it takes there, unless it was cut off.
pub(super) fn first(records: &Bytes, bytes_max: usize) -> Result<Option<(Batch, usize)>, Cause> {
    let view = match BatchView::parse(records) {
        Ok(view) if view.size() > bytes_max => return Err(Cause::Oversized),
        Ok(view) => view,
        Err(BatchError::Empty | BatchError::Partial { .. }) => return Ok(None),
        Err(BatchError::MagicLegacy(_)) => return converted(records, bytes_max),
        Err(_) => return Err(Cause::Unreadable),
    };
    let attributes = view.attributes();
    let is_sound = (0..OFFSET_MAX).contains(&view.base_offset())
        && view.last_offset_delta() >= 0
        && (0..=i64::from(view.last_offset_delta()) + 1).contains(&view.records_count().into())
        && attributes.codec().is_ok()
        && (view.producer_id() >= 0 || !attributes.transactional())
        && view.check_crc().is_ok();
    let batch = Batch::parse(records.slice(..view.size())).ok();
    batch.filter(|_| is_sound).map(|batch| Some((batch, view.size()))).ok_or(Cause::Unreadable)
}

/// The same for messages from before Kafka 0.11.
fn converted(records: &[u8], bytes_max: usize) -> Result<Option<(Batch, usize)>, Cause> {
    match legacy::convert(records, bytes_max) {
        Ok(Some((batch, _))) if batch.base_offset() >= OFFSET_MAX => Err(Cause::Unreadable),
        Ok(Some((batch, _))) if batch.size() > bytes_max => Err(Cause::Oversized),
        Ok(found) => Ok(found),
        Err(LegacyError::TooLarge) => Err(Cause::Oversized),
        Err(_) => Err(Cause::Unreadable),
    }
}

/// What a log that ends at `end` stores of a batch; none if that has no record from there on.
pub(super) fn adapt(batch: Batch, end: u64, leader_epoch: i32) -> Result<Option<Batch>, Cause> {
    // Kafka's cleaner can leave the header of a marker.
    let is_void = batch.attributes().control() && marker_of(&batch).is_none();
    let batch = match batch.base_offset() < end as i64 {
        _ if batch.records_count() == 0 || is_void => None,
        true => batch.starting_at(end as i64, OPENED_BYTES_MAX).map_err(|_| Cause::Unreadable)?,
        false => Some(batch),
    };
    Ok(batch.map(|batch| match batch.producer_id() {
        id if mutant!(W03, id >= 0, false) => batch.reissued(id | COPIED_PRODUCER, leader_epoch),
        _ => batch.with_leader_epoch(leader_epoch),
    }))
}

/// Empty batches that cover these offsets.
pub(super) fn gap(from: u64, to: u64, leader_epoch: i32) -> Result<Vec<Batch>, Cause> {
    let mut batches = Vec::new();
    if to.saturating_sub(from) > GAP_MAX {
        return Err(Cause::Unreadable);
    }
    RecentBatches::default().fill(from as i64..to as i64, leader_epoch, &mut batches);
    Ok(batches)
}

/// What is compared of a record. It is the same in the source and in the copy, however either has
/// compacted or split the batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fingerprint {
    pub offset: u64,
    pub checksum: u32,
    /// A hash of its key. Markers have none.
    pub key: Option<u64>,
    /// The timestamp of a tombstone.
    pub deleted_at: Option<i64>,
}

/// The records from `from` on; none if the batch cannot be opened.
pub(super) fn fingerprints(batch: &Batch, from: u64) -> Option<Vec<Fingerprint>> {
    if batch.records_count() == 0 {
        return Some(Vec::new());
    }
    let records = batch.records(OPENED_BYTES_MAX).ok()?;
    let wanted =
        records.views().map_while(Result::ok).filter(|record| record.offset >= from as i64);
    let fingerprint = wanted.map(|record| {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&record.timestamp.to_be_bytes());
        hasher.update(&(batch.producer_id() | COPIED_PRODUCER).to_be_bytes());
        let headers = record.headers().flat_map(|(key, value)| [Some(key), value]);
        for field in [record.key, record.value].into_iter().chain(headers) {
            hasher.update(&field.map_or(-1, |bytes| bytes.len() as i64).to_be_bytes());
            hasher.update(field.unwrap_or_default());
        }
        let key = record.key.filter(|_| !batch.attributes().control());
        Fingerprint {
            offset: record.offset as u64,
            checksum: hasher.finalize(),
            key: key.map(|key| BuildHasherDefault::<DefaultHasher>::new().hash_one(key)),
            deleted_at: record.value.is_none().then_some(record.timestamp),
        }
    });
    Some(fingerprint.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::batch::{BatchBuilder, NO_SEQUENCE};
    use sordini_wire::codec::Codec;

    fn batch(values: &[&[u8]]) -> Batch {
        let mut builder = BatchBuilder::new(Codec::Gzip).base_offset(10).producer(7, 1, 5);
        values.iter().for_each(|value| builder.push(1000, None, Some(value), &[]));
        builder.build_batch()
    }

    #[test]
    fn a_copy_has_the_records_of_its_source_under_a_producer_of_its_own() {
        let source = batch(&[b"a", b"b", b"c"]);
        let copy = adapt(source.clone(), 11, 3).unwrap().unwrap();
        assert_eq!(copy.check_crc(), Ok(()));
        assert_eq!((copy.base_offset(), copy.partition_leader_epoch()), (11, 3));
        assert_eq!((copy.producer_id(), copy.base_sequence()), (7 | COPIED_PRODUCER, NO_SEQUENCE));
        assert_eq!(fingerprints(&copy, 0), fingerprints(&source, 11));
        assert_ne!(fingerprints(&copy, 12), fingerprints(&batch(&[b"a", b"b", b"d"]), 12));
    }

    fn messages(offsets: &[i64], time: Option<i64>) -> Vec<u8> {
        offsets.iter().flat_map(|at| legacy::encode(*at, 0, time, Some(b"k"), None)).collect()
    }

    fn wrapper(offset: i64, attributes: u8, time: Option<i64>, inner: &[u8]) -> Vec<u8> {
        let mut value = Vec::new();
        Codec::from_id(attributes & 7).unwrap().compress(inner, None, &mut value);
        legacy::encode(offset, attributes, time, None, Some(&value))
    }

    #[test]
    fn old_messages_keep_their_offsets_and_times() {
        let relative = messages(&[1, 3], Some(5));
        for (bytes, time) in [
            (messages(&[7, 9], None), -1),
            (messages(&[7, 9], Some(5)), 5),
            (wrapper(9, 1, None, &messages(&[7, 9], None)), -1),
            (wrapper(9, 2, Some(6), &relative), 5),
            (wrapper(9, 3 | 8, Some(6), &relative), 6), // LogAppendTime
        ] {
            let followed = [&bytes[..], &batch(&[b"new"]).bytes()[..]].concat();
            let (found, size) = first(&followed.into(), 1000).unwrap().unwrap();
            assert_eq!((size, found.next_offset(), found.check_crc()), (bytes.len(), 10, Ok(())));
            let all = fingerprints(&found, 0).unwrap().into_iter();
            let all = Vec::from_iter(all.map(|one| (one.offset, one.deleted_at)));
            assert_eq!(all, [(7, Some(time)), (9, Some(time))]);
            assert!(first(&Bytes::from(bytes).slice(..20), 1000).unwrap().is_none());
        }
    }

    #[test]
    fn a_malformed_or_huge_wrapper_is_refused() {
        for (inner, expected) in [
            (Vec::new(), Cause::Unreadable),
            (messages(&[1, 1], Some(0)), Cause::Unreadable),
            (messages(&[0, 10], Some(0)), Cause::Unreadable),
            (messages(&[0, 1], Some(0))[..50].to_vec(), Cause::Unreadable),
            (wrapper(0, 1, Some(0), &messages(&[0], Some(0))), Cause::Unreadable),
            (vec![0; 100_000], Cause::Oversized),
        ] {
            assert_eq!(first(&wrapper(9, 1, Some(0), &inner).into(), 1000).err(), Some(expected));
        }
    }

    #[test]
    fn a_response_is_read_up_to_a_batch_that_is_cut_off_or_corrupt() {
        let bytes = batch(&[b"a"]).into_bytes();
        let changed = |at: usize, value: u8| {
            let mut bytes = bytes.to_vec();
            bytes[at] = value;
            first(&bytes.into(), usize::MAX).map(|batch| batch.is_some())
        };
        assert_eq!(changed(16, 2), Ok(true));
        assert_eq!(changed(16, 1), Err(Cause::Unreadable));
        assert_eq!([changed(0, 0xff), changed(30, 0xff)], [Err(Cause::Unreadable); 2]);
        assert!(first(&bytes.slice(..bytes.len() - 1), usize::MAX).unwrap().is_none());
        assert_eq!(first(&bytes, bytes.len() - 1).err(), Some(Cause::Oversized));
        assert!(gap(0, 1 << 44, 0).is_err());
    }
}
