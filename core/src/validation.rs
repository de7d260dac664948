//! What is done with the records of a batch before it is appended: a look at each, and the codec
//! that the topic wants.
//!
//! Kafka opens every batch, and so do we: one that cannot be read would be acknowledged and then
//! stop every consumer, and the largest timestamp that the header tells is the client's word. Some
//! write -1 there, some that of the last record. It is put right in the stored header, so that
//! lookups by time, retention and recovery need not open records.
//!
//! All of this depends on the batch and on what is written down here. So it can be done anywhere:
//! short work where the batch came ([`Check::run_if_short`]), because a hop to another thread and
//! back costs more; long work by a worker ([`Check::run`]), because everybody else waits meanwhile.

use sordini_wire::batch::look::{
    Looked, RecordRules, Refusal as Inner, check_lengths, validate_opened,
};
use sordini_wire::batch::validate::TimestampRule;
use sordini_wire::batch::{Batch, BatchBuilder, Records, RecordsError, correct_max_timestamp};
use sordini_wire::codec::{Codec, CodecError};
use std::sync::Arc;

/// Most bytes that the records of one batch may decompress to, where they must be looked at. One
/// that has more, and that no rule speaks of, is taken as its header tells it.
pub const DECOMPRESSED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A look at a record takes about so long, ns.
const LOOK_NS: u64 = 20;

/// Records have about so many times the bytes that they are compressed to.
const GAIN: usize = 3;

/// A batch that is to be appended, and what its topic wants of its records.
#[derive(Clone, Debug)]
pub struct Check {
    /// The batch.
    pub batch: Batch,
    /// Whether the records are opened though no rule speaks of them (`batch.check`).
    pub opens: bool,
    /// The rules.
    pub rules: RecordRules,
    /// Whether a record may be too old, which the header does not show.
    pub oldest: bool,
    /// Whether the times that the header tells break a rule. If the records are opened, theirs
    /// count.
    pub misdated: bool,
    /// The codec that the topic wants, and its level, if the batch has another one.
    pub codec: Option<(Codec, Option<i32>)>,
    /// The topic's name and the number of the partition, for people.
    pub place: (Arc<str>, i32),
}

/// Why the records of a batch are refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Unfit {
    /// Single records break a rule of the topic: their index in the batch, and what is wrong.
    /// `timestamp`: at least one of them because of its time.
    #[error("{} records were rejected; the first reason: {}", bad.len(), bad[0].1)]
    Records { bad: Vec<(i32, String)>, timestamp: bool },
    /// They are not in the codec that the batch's attributes name.
    #[error("{0}")]
    Codec(String),
    /// They cannot be read.
    #[error("{0}")]
    Unreadable(String),
}

impl From<RecordsError> for Unfit {
    fn from(why: RecordsError) -> Unfit {
        match why {
            RecordsError::Codec(CodecError::Malformed { .. }) => Unfit::Codec(why.to_string()),
            _ => Unfit::Unreadable(why.to_string()),
        }
    }
}

/// What came of [`Check::run_if_short`].
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // moved once, and boxing would cost an allocation per batch
pub enum Tried {
    /// It was short.
    Done(Result<Batch, Unfit>),
    /// It would take too long: nothing was done.
    Long(Check),
}

impl Check {
    /// Looks, and compresses anew if need be: the batch as it is to be stored.
    pub fn run(self) -> Result<Batch, Unfit> {
        if !self.looks() {
            check_lengths(&self.batch.view())?;
            check_payload(&self.batch)?;
            return Ok(self.batch);
        }
        let records = self.batch.records(self.rules.bytes_max);
        self.finish(records)
    }

    /// The same, unless that takes longer than about `limit_ns`. What compressed records come to
    /// is known when they are there: so they are opened as far as there is time.
    pub fn run_if_short(self, limit_ns: u64) -> Tried {
        if !self.looks() {
            return Tried::Done(self.run());
        }
        let Some(bytes_max) = self.bytes_within(limit_ns) else { return Tried::Long(self) };
        match self.batch.records(bytes_max) {
            Err(RecordsError::Codec(CodecError::TooLarge { .. }))
                if bytes_max < self.rules.bytes_max =>
            {
                Tried::Long(self)
            }
            records => Tried::Done(self.finish(records)),
        }
    }

    /// Like [`Check::run_if_short`] within `left_ns`, from which it subtracts what it has taken.
    pub(crate) fn run_within(self, left_ns: &mut u64) -> Tried {
        if self.is_long(*left_ns) {
            return Tried::Long(self);
        }
        let expected_ns = if self.looks() { self.expected_ns() } else { 0 };
        let tried = self.run_if_short(*left_ns);
        *left_ns = match tried {
            Tried::Done(_) => left_ns.saturating_sub(expected_ns),
            // It has decompressed for as long as it could.
            Tried::Long(_) => 0,
        };
        tried
    }

    /// Whether it must be expected to take longer than `limit_ns`.
    pub fn is_long(&self, limit_ns: u64) -> bool {
        self.looks() && self.bytes_within(limit_ns).is_none()
    }

    /// How long it is expected to take, ns.
    pub fn expected_ns(&self) -> u64 {
        let bytes_ns = (self.expected_bytes() as u64).saturating_mul(self.kib_ns()) >> 10;
        self.looks_ns().saturating_add(bytes_ns)
    }

    /// Whether single records are looked at.
    fn looks(&self) -> bool {
        self.opens || self.is_bound() || self.codec.is_some()
    }

    /// Whether a rule speaks of single records.
    fn is_bound(&self) -> bool {
        self.rules.keys_required || self.oldest || self.misdated
    }

    /// How many bytes of records can be worked on in so many nanoseconds; none if those of this
    /// batch are expected to be more.
    fn bytes_within(&self, limit_ns: u64) -> Option<usize> {
        let left_ns = limit_ns.checked_sub(self.looks_ns())?;
        let bytes_max = left_ns.saturating_mul(1024).checked_div(self.kib_ns());
        let bytes_max = bytes_max.and_then(|bytes| usize::try_from(bytes).ok());
        let bytes_max = self.rules.bytes_max.min(bytes_max.unwrap_or(usize::MAX));
        (self.expected_bytes() <= bytes_max).then_some(bytes_max)
    }

    /// What the looks at the records take, as many as the header tells.
    fn looks_ns(&self) -> u64 {
        u64::from(self.batch.header().records_count().max(0) as u32) * LOOK_NS
    }

    /// What each KiB of records takes.
    fn kib_ns(&self) -> u64 {
        let wanted = self.codec.map_or(0, |(codec, level)| compressing_ns(codec, level));
        opening_ns(self.batch.attributes().codec().unwrap_or_default()) + wanted
    }

    /// How many bytes the records have, which only those know that are not compressed.
    fn expected_bytes(&self) -> usize {
        let bytes = self.batch.view().payload().len();
        match self.batch.attributes().codec() {
            Ok(Codec::None) => bytes,
            _ => bytes.saturating_mul(GAIN),
        }
    }

    /// All that follows once the records are there.
    fn finish(self, records: Result<Records, RecordsError>) -> Result<Batch, Unfit> {
        let records = match records {
            Err(RecordsError::Codec(CodecError::TooLarge { .. }))
                if !self.is_bound() && self.codec.is_none() =>
            {
                return Ok(self.batch);
            }
            records => records?,
        };
        let looked = validate_opened(&self.batch, &records, &self.rules)?;
        if !looked.refused.is_empty() {
            return Err(self.refusal(&looked));
        }
        if let Some((codec, level)) = self.codec {
            return recompressed(&self.batch, &records, codec, level);
        }
        drop(records); // the batch is changed in place if nobody else holds its memory
        Ok(match self.rules.timestamps {
            TimestampRule::Append => self.batch,
            TimestampRule::Create { .. } => correct_max_timestamp(self.batch, looked.max_timestamp),
        })
    }

    fn refusal(&self, looked: &Looked) -> Unfit {
        let timestamp = looked.refused.iter().any(|r| matches!(r.why, Inner::Timestamp(_)));
        let bad = looked.refused.iter().map(|r| (r.index as i32, self.tell(r.why))).collect();
        Unfit::Records { bad, timestamp }
    }

    /// What is wrong with a record, for people.
    fn tell(&self, why: Inner) -> String {
        let (topic, partition) = &self.place;
        match (why, self.rules.timestamps) {
            (Inner::NullKey, _) => {
                format!("a record of the compacted topic {topic}-{partition} needs a key")
            }
            (Inner::Timestamp(came), TimestampRule::Create { earliest, latest }) => {
                format!("expected timestamps from {earliest} to {latest} ms, found {came}")
            }
            (Inner::Timestamp(came), TimestampRule::Append) => format!("timestamp {came}"),
        }
    }
}

/// What it takes to get a KiB of records out of a codec, about, ns.
fn opening_ns(codec: Codec) -> u64 {
    match codec {
        Codec::None => 0,
        Codec::Gzip => 3000,
        Codec::Snappy | Codec::Lz4 | Codec::Zstd => 1000,
    }
}

/// What it takes to compress a KiB of records, about, ns.
fn compressing_ns(codec: Codec, level: Option<i32>) -> u64 {
    match (codec, level.unwrap_or_default()) {
        (Codec::None, _) => 100,
        (Codec::Snappy | Codec::Lz4, _) => 2000,
        (Codec::Gzip, _) => 40_000,
        (Codec::Zstd, ..=3) => 5000,
        (Codec::Zstd, 4..=9) => 30_000,
        (Codec::Zstd, 10..) => 500_000,
    }
}

/// Compares the first bytes of compressed records with those that their codec always begins with: a cheap look that
/// finds batches which say one thing and hold another. Raw snappy begins with a length and is not told by it.
fn check_payload(batch: &Batch) -> Result<(), Unfit> {
    let codec = batch.attributes().codec().map_err(RecordsError::from)?;
    let begins: &[u8] = match codec {
        Codec::None | Codec::Snappy => &[],
        Codec::Gzip => &[0x1f, 0x8b],
        Codec::Lz4 => &[0x04, 0x22, 0x4d, 0x18],
        Codec::Zstd => &[0x28, 0xb5, 0x2f, 0xfd],
    };
    if batch.view().payload().starts_with(begins) {
        return Ok(());
    }
    Err(Unfit::Codec(format!("the batch does not contain valid {codec} data")))
}

/// The same records in another codec.
fn recompressed(
    batch: &Batch,
    records: &Records,
    codec: Codec,
    level: Option<i32>,
) -> Result<Batch, Unfit> {
    let header = batch.header();
    let mut builder = BatchBuilder::new(codec);
    if let Some(level) = level {
        builder = builder.level(level);
    }
    if header.producer_id() >= 0 {
        let (epoch, sequence) = (header.producer_epoch(), header.base_sequence());
        builder = builder.producer(header.producer_id(), epoch, sequence);
    }
    if batch.attributes().transactional() {
        builder = builder.transactional();
    }
    let mut headers = Vec::new();
    for record in records.views() {
        let record = record?;
        headers.clear();
        headers.extend(record.headers());
        builder.push(record.timestamp, record.key, record.value, &headers);
    }
    Ok(builder.build_batch())
}
