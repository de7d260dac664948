//! Decimals, times and UUIDs as people write them. Nothing here goes through a float.

mod decimal;
mod temporal;

pub use decimal::Decimal;
pub use temporal::{Temporal, Unit};

use serde::de::{Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::fmt::Write;

/// How a record is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Style {
    /// Times are text, and an optional value stands for itself.
    Readable,
    /// Avro's times are numbers, its unions name their branch, and Protobuf has its JSON mapping.
    Explicit,
}

/// Two digits for each byte.
pub fn to_hex(bytes: &[u8], separator: &str) -> String {
    let mut hex = String::with_capacity((2 + separator.len()) * bytes.len());
    bytes.iter().for_each(|byte| _ = write!(hex, "{byte:02x}{separator}"));
    hex.truncate(hex.len().saturating_sub(separator.len()));
    hex
}

/// Parses pairs of hex digits, which whitespace may separate.
pub fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits = text.chars().filter(|c| !c.is_whitespace()).map(|c| Some(c.to_digit(16)? as u8));
    let digits: Vec<u8> = digits.collect::<Option<_>>()?;
    digits.chunks(2).map(|pair| Some(pair[0] << 4 | pair.get(1)?)).collect()
}

/// The canonical text of a UUID.
pub fn to_uuid(bytes: &[u8; 16]) -> String {
    [0..4, 4..6, 6..8, 8..10, 10..16].map(|group| to_hex(&bytes[group], "")).join("-")
}

/// Parses the canonical text of a UUID, in any case.
pub fn from_uuid(text: &str) -> Option<[u8; 16]> {
    let is_grouped = text.len() == 36 && text.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    is_grouped.then(|| from_hex(&text.replace('-', ""))?.try_into().ok()).flatten()
}

/// The contents of a JSON string, or the digits of a number.
pub fn scalar(json: &RawValue) -> Option<String> {
    let is_number = json.get().starts_with(|c: char| c == '-' || c.is_ascii_digit());
    if is_number { Some(json.get().to_owned()) } else { serde_json::from_str(json.get()).ok() }
}

/// The members of a JSON object in their order. Their numbers keep all digits.
pub struct Members<'a>(pub Vec<(String, &'a RawValue)>);

impl<'a> Members<'a> {
    /// None unless it is an object.
    pub fn of(json: &'a RawValue) -> Option<Members<'a>> {
        json.get().starts_with('{').then(|| serde_json::from_str(json.get()).ok()).flatten()
    }

    /// The value of the only member, if that has this name.
    pub fn only(json: &'a RawValue, name: &str) -> Option<&'a RawValue> {
        let [(own, value)] = <[_; 1]>::try_from(Members::of(json)?.0).ok()?;
        (own == name).then_some(value)
    }
}

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Members<'de>, D::Error> {
        from.deserialize_map(Members(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Members<'de>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut members: A) -> Result<Members<'de>, A::Error> {
        while let Some(member) = members.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}
