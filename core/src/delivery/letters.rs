//! Builds a batch of dead letters, in the size and the codec that their queue takes.

use crate::config::topic::Compression;
use crate::share::window::Cause;
use bytes::Bytes;
use sordini_log::Wall;
use sordini_wire::batch::{BatchBuilder, HEADER_SIZE, NewHeader, Record, RecordHeader};
use sordini_wire::codec::Codec;

/// An upper bound of a letter's size, without the group ID and what is copied.
const LETTER_BYTES: usize = 600;
/// Letters are compressed within a turn. So a batch has at most so many bytes before that, unless
/// it is one letter...
const COMPRESSED_BATCH_BYTES: usize = 1 << 20;
/// ...which has at most so many, if it would not fit otherwise...
const COMPRESSED_LETTER_BYTES: usize = 8 << 20;
/// ...and from this size on it gets a fast level.
const FAST_FROM_BYTES: usize = 16 << 10;

pub(super) struct Letter {
    pub offset: u64,
    pub cause: Cause,
    pub count: i16,
    /// The original and the codec of its batch, if it is wanted and still exists.
    pub original: Option<(Record, Codec)>,
}

/// Letters of one group and partition.
pub(super) struct Letters<'a> {
    pub group: &'a str,
    pub topic: &'a str,
    pub partition: i32,
    pub copies: bool,
    /// The queue's `compression.type`, and its largest batch.
    pub compression: Compression,
    pub bytes_max: usize,
    pub now: Wall,
}

impl Letters<'_> {
    /// An upper bound of what a letter adds to a batch before compression.
    pub fn bytes_of(&self, letter: &Letter) -> usize {
        let copied = letter.original.as_ref().map_or(0, |(record, _)| copied_bytes(record));
        LETTER_BYTES + self.group.len() + copied
    }

    /// The most bytes of letters that are collected for a batch with this first one.
    pub fn capacity(&self, first: &Letter) -> usize {
        let fits = self.bytes_max.saturating_sub(HEADER_SIZE);
        match self.codec(first, 0) {
            (Codec::None, _) => fits,
            _ => fits.min(COMPRESSED_BATCH_BYTES),
        }
    }

    /// The batch. Letters that do not fit are removed; a single one loses its original instead.
    pub fn build(&self, letters: &mut Vec<Letter>) -> Bytes {
        loop {
            let bytes: usize = letters.iter().map(|letter| self.bytes_of(letter)).sum();
            let (codec, level) = self.codec(&letters[0], bytes);
            let is_bare = letters.len() == 1 && letters[0].original.is_none();
            let compressible = if codec == Codec::None { 0 } else { COMPRESSED_LETTER_BYTES };
            if is_bare || bytes <= compressible.max(self.bytes_max + LETTER_BYTES) {
                let builder = BatchBuilder::new(codec);
                let mut builder = level.into_iter().fold(builder, BatchBuilder::level);
                letters.iter().for_each(|letter| self.push(letter, &mut builder));
                let batch = builder.build();
                if is_bare || batch.len() <= self.bytes_max {
                    return batch;
                }
            }
            match letters.len() {
                1 => letters[0].original = None,
                count => letters.truncate(count / 2),
            }
        }
    }

    /// The codec and its level. Where the queue leaves that to the producer, it is the original's.
    fn codec(&self, first: &Letter, bytes: usize) -> (Codec, Option<i32>) {
        let (codec, level) = match self.compression {
            Compression::Producer => (first.original.as_ref().map_or(Codec::None, |o| o.1), None),
            Compression::Uncompressed => (Codec::None, None),
            Compression::Gzip(level) => (Codec::Gzip, Some(level)),
            Compression::Snappy => (Codec::Snappy, None),
            Compression::Lz4(level) => (Codec::Lz4, Some(level)),
            Compression::Zstd(level) => (Codec::Zstd, Some(level)),
        };
        match codec {
            Codec::Gzip if bytes >= FAST_FROM_BYTES => (codec, Some(1)),
            Codec::Zstd if bytes >= FAST_FROM_BYTES => (codec, level.map(|level| level.min(3))),
            _ => (codec, level),
        }
    }

    fn push(&self, letter: &Letter, batch: &mut BatchBuilder) {
        let record = letter.original.as_ref().map(|(record, _)| record);
        let cause = match letter.cause {
            Cause::Rejected => "rejected by a consumer",
            Cause::Exhausted => "the delivery count limit was reached",
        };
        let omission = match self.copies && record.is_none() {
            true => "; not copied, because the record is gone or exceeds max.message.bytes",
            false => "",
        };
        let context = [
            ("__dlq.errors.topic", self.topic.to_owned()),
            ("__dlq.errors.partition", self.partition.to_string()),
            ("__dlq.errors.offset", letter.offset.to_string()),
            ("__dlq.errors.group", self.group.to_owned()),
            ("__dlq.errors.delivery.count", letter.count.to_string()),
            ("__dlq.errors.message", format!("{cause}{omission}")),
        ];
        let original: Vec<RecordHeader> = record.iter().flat_map(|r| r.headers()).collect();
        let original = original.iter().map(|header| (&header.key[..], header.value.as_deref()));
        let context = context.iter().map(|(key, value)| (key.as_bytes(), Some(value.as_bytes())));
        let headers: Vec<NewHeader<'_>> = original.chain(context).collect();
        let key = record.and_then(|record| record.key.as_deref());
        let value = record.and_then(|record| record.value.as_deref());
        batch.push(self.now.0, key, value, &headers);
    }
}

/// An upper bound of the encoded size of what is copied from a record.
fn copied_bytes(record: &Record) -> usize {
    let len = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record.headers().map(|header| header.key.len() + len(&header.value) + 10);
    len(&record.key) + len(&record.value) + headers.sum::<usize>()
}
