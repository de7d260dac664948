//! The formats in which a key or value can be shown and entered, besides those of the registry.

use crate::registry::values::{from_hex, from_uuid, to_hex, to_uuid};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

/// A format. Numbers are big-endian, as Kafka's serializers write them.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// UTF-8.
    Text,
    /// Two digits for each byte.
    Hex,
    /// Base64 with padding.
    Base64,
    /// Java's Short.
    Int16,
    /// Java's Integer.
    Int32,
    /// Java's Long.
    Int64,
    /// Java's Float.
    Float,
    /// Java's Double.
    Double,
    /// A UUID in 16 bytes.
    Uuid,
    /// Confluent's wire format, which needs the registry.
    Schema,
}

impl Format {
    /// Whether its text is a number.
    pub fn is_number(self) -> bool {
        use Format::{Double, Float, Int16, Int32, Int64};
        matches!(self, Int16 | Int32 | Int64 | Float | Double)
    }

    /// The text for bytes, or why there is none. Invalid UTF-8 becomes U+FFFD.
    pub fn show(self, bytes: &[u8]) -> Result<String, String> {
        fn exactly<const N: usize>(bytes: &[u8]) -> Result<[u8; N], String> {
            bytes.try_into().map_err(|_| format!("it does not have {N} bytes"))
        }
        Ok(match self {
            Format::Text => String::from_utf8_lossy(bytes).into_owned(),
            Format::Hex => to_hex(bytes, " "),
            Format::Base64 => STANDARD.encode(bytes),
            Format::Int16 => i16::from_be_bytes(exactly(bytes)?).to_string(),
            Format::Int32 => i32::from_be_bytes(exactly(bytes)?).to_string(),
            Format::Int64 => i64::from_be_bytes(exactly(bytes)?).to_string(),
            Format::Float => format!("{:?}", f32::from_be_bytes(exactly(bytes)?)),
            Format::Double => format!("{:?}", f64::from_be_bytes(exactly(bytes)?)),
            Format::Uuid => to_uuid(&exactly(bytes)?),
            Format::Schema => return Err("it does not begin with a schema ID".to_owned()),
        })
    }

    /// The bytes for text, or what the text should be.
    pub fn parse(self, text: &str) -> Result<Vec<u8>, &'static str> {
        fn number<T: std::str::FromStr, const N: usize>(
            text: &str,
            bytes: fn(T) -> [u8; N],
        ) -> Option<Vec<u8>> {
            text.trim().parse().ok().map(|number| bytes(number).to_vec())
        }
        // The parsers of floats turn a number that is too large into infinity.
        let fits = |is_infinite: bool| !is_infinite || !text.contains(|c: char| c.is_ascii_digit());
        match self {
            Format::Text => Ok(text.into()),
            Format::Hex => from_hex(text).ok_or("pairs of hex digits"),
            Format::Base64 => STANDARD.decode(text.trim()).map_err(|_| "base64"),
            Format::Int16 => number(text, i16::to_be_bytes).ok_or("an integer of 16 bits"),
            Format::Int32 => number(text, i32::to_be_bytes).ok_or("an integer of 32 bits"),
            Format::Int64 => number(text, i64::to_be_bytes).ok_or("an integer of 64 bits"),
            Format::Float => number(text, f32::to_be_bytes)
                .filter(|_| fits(text.trim().parse().is_ok_and(f32::is_infinite)))
                .ok_or("a float"),
            Format::Double => number(text, f64::to_be_bytes)
                .filter(|_| fits(text.trim().parse().is_ok_and(f64::is_infinite)))
                .ok_or("a double"),
            Format::Uuid => from_uuid(text.trim()).map(Vec::from).ok_or("a UUID"),
            Format::Schema => Err("given with a schema ID"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_format_shows_it_also_parses() {
        for (format, hex, text) in [
            (Format::Base64, "ff00", "/wA="),
            (Format::Int16, "fffe", "-2"),
            (Format::Int32, "0000002a", "42"),
            (Format::Int64, "0020000000000001", "9007199254740993"),
            (Format::Float, "3dcccccd", "0.1"),
            (Format::Double, "fff0000000000000", "-inf"),
            (Format::Uuid, &"ab".repeat(16), "abababab-abab-abab-abab-abababababab"),
        ] {
            let bytes = from_hex(hex).expect(hex);
            assert_eq!(format.show(&bytes).as_deref(), Ok(text));
            assert_eq!(format.parse(text), Ok(bytes));
        }
        assert!(Format::Int64.show(&[0; 4]).is_err() && Format::Int16.parse("32768").is_err());
        assert!(Format::Float.parse("1e39").is_err());
    }
}
