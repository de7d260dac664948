//! Converts messages from before Kafka 0.11 (magic 0 and 1) to batches, at the same offsets.
//!
//! ```text
//! offset 8 | length 4 | CRC-32 4 | magic 1 | attributes 1 | timestamp 8 (magic 1) | key | value
//! ```
//!
//! A compressed message is a *wrapper*: its value holds other messages, and its offset is that of
//! the last one. Their offsets are absolute in magic 0, and relative in magic 1 (KIP-31).

use super::header::{Attributes, LENGTH_END, NO_TIMESTAMP, at};
use super::{Batch, BatchBuilder};
use crate::codec::{Codec, CodecError};
use sordini_mutant::mutant;

/// Uncompressed messages are joined into batches of up to this many bytes.
const JOINED_BYTES_MAX: usize = 16 << 10;
/// No larger message is converted, so that its batch stays below 2^31 bytes.
const BYTES_MAX: usize = 1 << 30;

/// Why a message cannot be converted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LegacyError {
    /// Its checksum, its lengths or its offsets are wrong.
    #[error("a message from before Kafka 0.11 is corrupt")]
    Corrupt,
    /// It exceeds the caller's limit, before or after decompression.
    #[error("a message from before Kafka 0.11 exceeds the size limit")]
    TooLarge,
}

struct Message<'a> {
    offset: i64,
    size: usize,
    magic: u8,
    codec: Codec,
    timestamp: i64,
    /// The timestamp, if it is the broker's.
    append_time: Option<i64>,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

/// Whether `bytes` start with such a message.
pub fn is_legacy(bytes: &[u8]) -> bool {
    bytes.get(at::MAGIC).is_some_and(|magic| *magic < 2)
}

/// Converts one or more messages at the start of `bytes`. Returns their batch and how many bytes
/// they took; none if the first is cut off. Records of magic 0 get [`NO_TIMESTAMP`].
///
/// # Errors
/// If the first message is corrupt, or has more than `bytes_max` bytes when decompressed.
pub fn convert(bytes: &[u8], bytes_max: usize) -> Result<Option<(Batch, usize)>, LegacyError> {
    let Some(first) = Message::parse(bytes)? else { return Ok(None) };
    let bytes_max = bytes_max.min(BYTES_MAX);
    if first.size > bytes_max {
        return Err(LegacyError::TooLarge);
    } else if first.codec != Codec::None {
        return Ok(Some((unwrap(&first, bytes_max)?, first.size)));
    }
    let (mut builder, mut size) = (first.builder(first.offset), first.size);
    builder.push(first.timestamp, first.key, first.value, &[]);
    while let Ok(Some(next)) = Message::parse(&bytes[size..])
        && (next.codec, next.append_time) == (Codec::None, first.append_time)
        && size + next.size <= JOINED_BYTES_MAX.min(bytes_max)
        && builder.skip_to(next.offset)
    {
        builder.push(next.timestamp, next.key, next.value, &[]);
        size += next.size;
    }
    Ok(Some((builder.build_batch(), size)))
}

fn unwrap(wrapper: &Message<'_>, bytes_max: usize) -> Result<Batch, LegacyError> {
    let plain = match wrapper.codec.decompress(wrapper.value.unwrap_or_default(), bytes_max) {
        Ok(plain) => plain,
        Err(CodecError::TooLarge { .. }) => return Err(LegacyError::TooLarge),
        Err(_) => return Err(LegacyError::Corrupt),
    };
    let first = Message::parse(&plain)?.ok_or(LegacyError::Corrupt)?.offset;
    let (mut builder, mut rest, mut last) = (wrapper.builder(first), &plain[..], first);
    while !rest.is_empty() {
        let inner = Message::parse(rest)?.ok_or(LegacyError::Corrupt)?;
        if inner.codec != Codec::None || !builder.skip_to(inner.offset) {
            return Err(LegacyError::Corrupt);
        }
        builder.push(wrapper.append_time.unwrap_or(inner.timestamp), inner.key, inner.value, &[]);
        (rest, last) = (&rest[inner.size..], inner.offset);
    }
    let shift = if wrapper.magic == 0 { 0 } else { mutant!(Y13, wrapper.offset - last, 0) };
    if shift < 0 {
        return Err(LegacyError::Corrupt);
    }
    Ok(builder.base_offset(first + shift).build_batch())
}

impl<'a> Message<'a> {
    /// None if it is cut off.
    fn parse(bytes: &'a [u8]) -> Result<Option<Message<'a>>, LegacyError> {
        let mut rest = bytes;
        let (Some(offset), Some(length)) = (take(&mut rest), take(&mut rest)) else {
            return Ok(None);
        };
        let length = usize::try_from(i32::from_be_bytes(length)).or(Err(LegacyError::Corrupt))?;
        let read = |body| Message::read(i64::from_be_bytes(offset), body);
        rest.get(..length).map(|body| read(body).ok_or(LegacyError::Corrupt)).transpose()
    }

    fn read(offset: i64, body: &'a [u8]) -> Option<Message<'a>> {
        let mut rest = body;
        let (expected, covered) = (u32::from_be_bytes(take(&mut rest)?), rest);
        let [magic, attributes] = take::<2>(&mut rest)?;
        let attributes = Attributes(attributes.into());
        let timestamp = match magic {
            0 => NO_TIMESTAMP,
            1 => i64::from_be_bytes(take(&mut rest)?),
            _ => return None,
        };
        let message = Message {
            offset,
            size: LENGTH_END + body.len(),
            magic,
            codec: attributes.codec().ok()?,
            timestamp,
            append_time: (magic == 1 && attributes.append_time()).then_some(timestamp),
            key: nullable(&mut rest)?,
            value: nullable(&mut rest)?,
        };
        let is_sound = rest.is_empty() && (0..i64::MAX).contains(&offset);
        (is_sound && checksum(covered) == expected).then_some(message)
    }

    fn builder(&self, base_offset: i64) -> BatchBuilder {
        let builder = BatchBuilder::new(self.codec).base_offset(base_offset);
        match self.append_time {
            Some(time) => builder.append_time(time),
            None => builder,
        }
    }
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, behind) = rest.split_first_chunk::<N>()?;
    *rest = behind;
    Some(*taken)
}

fn nullable<'a>(rest: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let Ok(length) = usize::try_from(i32::from_be_bytes(take(rest)?)) else { return Some(None) };
    let (taken, behind) = rest.split_at_checked(length)?;
    *rest = behind;
    Some(Some(taken))
}

fn checksum(bytes: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum()
}

/// Encodes one message, to imitate an old broker. Without a timestamp, it has magic 0. The value of
/// a wrapper must be compressed already.
pub fn encode(
    offset: i64,
    attributes: u8,
    timestamp: Option<i64>,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
) -> Vec<u8> {
    let mut body = vec![u8::from(timestamp.is_some()), attributes];
    body.extend(timestamp.into_iter().flat_map(i64::to_be_bytes));
    for field in [key, value] {
        body.extend(field.map_or(-1, |bytes| bytes.len() as i32).to_be_bytes());
        body.extend_from_slice(field.unwrap_or_default());
    }
    let (length, crc) = (body.len() as u32 + 4, checksum(&body));
    [&offset.to_be_bytes()[..], &length.to_be_bytes(), &crc.to_be_bytes(), &body].concat()
}
