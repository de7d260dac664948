//! Messages between the broker and a worker. Both run the same binary, so there are no versions.
//!
//! A frame is two big-endian 32-bit lengths, a JSON header and a raw payload.

use crate::registry::resolved::Source;
use crate::registry::session::CheckOptions;
use crate::registry::values::Style;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::io::{self, Read};

/// A SHA-256 hash.
pub type Digest = [u8; 32];

/// Bytes of a reply's payload: a printed schema or a converted value.
pub const OUTPUT_BYTES_MAX: usize = 16 << 20;
/// Reasons for an incompatibility that are reported.
pub const REASONS_MAX: usize = 50;
/// Bytes of a reason or an error text.
pub const TEXT_BYTES_MAX: usize = 1024;

/// What a worker is asked to do.
#[derive(Deserialize, Serialize)]
pub enum Job<'a> {
    /// Replies `Parsed`, with the text to store as payload.
    Parse(Cow<'a, Source>, CheckOptions),
    /// Replies `Parsed` without a payload.
    Identify(Cow<'a, Source>),
    /// Replies `Done`, with a Protobuf schema's descriptor in base64 as payload.
    Compile(Cow<'a, Source>),
    /// Replies `Done`, with the name of the schema's record as payload.
    Name(crate::registry::Format, Cow<'a, str>),
    /// Replies `Compared`.
    Compare { new: Cow<'a, Source>, old: Cow<'a, Source>, backward: bool, forward: bool },
    /// Converts the payload with a schema and replies `Done`. The source is sent only
    /// after a `NotLoaded`.
    Convert { direction: Direction, key: Digest, source: Option<Cow<'a, Source>> },
}

/// Which way a value is converted.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub enum Direction {
    /// From JSON to the bytes of a record.
    Encode,
    /// From the bytes of a record to JSON.
    Decode,
    /// From the bytes of a record to JSON for people, which has decimals and times as values.
    Show(Style),
    /// From such JSON to the bytes of a record.
    Accept,
    /// The same for the Protobuf message whose name is on the first line.
    AcceptAs,
    /// From the bytes of a record to the full name of its Protobuf message.
    MessageName,
}

/// The header of a worker's reply.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum Reply {
    /// The first frame of a worker: its limits are in force.
    Ready,
    /// The first frame of a worker that could not set its limits.
    Unfit(String),
    /// The identity is the same for all spellings of the schema.
    Parsed { identity: Digest },
    /// Why the new schema cannot read data of the old one, and the reverse.
    Compared { backward: Vec<String>, forward: Vec<String> },
    /// The result is the payload.
    Done,
    /// The schema is invalid.
    Invalid(String),
    /// The value does not match the schema.
    Mismatch(String),
    /// The worker does not have the schema of a conversion.
    NotLoaded,
    /// The payload would exceed [`OUTPUT_BYTES_MAX`].
    TooLarge,
}

/// Encodes a frame.
pub fn frame(header: &impl Serialize, payload: &[u8]) -> Vec<u8> {
    let mut frame = vec![0; 8];
    serde_json::to_writer(&mut frame, header).expect("strings and integers");
    let lengths = [frame.len() - 8, payload.len()].map(|len| (len as u32).to_be_bytes());
    frame[..8].copy_from_slice(lengths.as_flattened());
    frame.extend_from_slice(payload);
    frame
}

/// Reads a frame whose header and payload have at most `max` bytes each.
pub fn read<T>(from: &mut impl Read, max: usize) -> io::Result<(T, Vec<u8>)>
where
    T: serde::de::DeserializeOwned,
{
    let mut lengths = [[0; 4]; 2];
    from.read_exact(lengths.as_flattened_mut())?;
    let [header, payload] = lengths.map(|len| u32::from_be_bytes(len) as usize);
    if header.max(payload) > max {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the frame is too large"));
    }
    let mut bytes = vec![0; header + payload];
    from.read_exact(&mut bytes)?;
    let parsed = serde_json::from_slice(&bytes[..header])?;
    bytes.drain(..header);
    Ok((parsed, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_read_only_if_it_is_whole_and_small_enough() {
        let frame = frame(&Reply::Done, &[7; 100]);
        assert!(
            matches!(read(&mut &frame[..], 100), Ok((Reply::Done, bytes)) if bytes == [7; 100])
        );
        assert!(read::<Reply>(&mut &frame[..], 99).is_err());
        assert!(read::<Reply>(&mut &frame[..frame.len() - 1], 100).is_err());
    }
}
