//! Avro's logical types, between their stored form and text.

use super::data::{long, sized, take_long};
use crate::registry::values::{Decimal, Temporal, Unit, from_uuid, to_uuid};
use serde_json::Value;

/// What the number or the bytes of a value stand for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Logical {
    Decimal { precision: usize, scale: i32 },
    BigDecimal,
    Uuid,
    Date,
    Time(Unit),
    Timestamp(Unit),
    LocalTimestamp(Unit),
    Duration,
}

impl Logical {
    /// The logical type of a schema. The specification says to ignore an unknown or invalid one.
    pub fn of(json: &Value) -> Option<Logical> {
        let (name, size) = (json["logicalType"].as_str()?, json["size"].as_u64());
        Some(match (name, json["type"].as_str()?) {
            ("decimal", "bytes" | "fixed") => {
                let precision = usize::try_from(json["precision"].as_u64()?).ok()?;
                let scale = json.get("scale").map_or(Some(0), Value::as_u64)?;
                let is_valid = precision > 0 && scale <= precision as u64;
                Logical::Decimal { precision, scale: is_valid.then_some(scale)?.try_into().ok()? }
            }
            ("big-decimal", "bytes") => Logical::BigDecimal,
            ("uuid", "string") => Logical::Uuid,
            ("uuid", "fixed") if size == Some(16) => Logical::Uuid,
            ("duration", "fixed") if size == Some(12) => Logical::Duration,
            ("date", "int") => Logical::Date,
            ("time-millis", "int") => Logical::Time(Unit::Millis),
            ("time-micros", "long") => Logical::Time(Unit::Micros),
            ("timestamp-millis", "long") => Logical::Timestamp(Unit::Millis),
            ("timestamp-micros", "long") => Logical::Timestamp(Unit::Micros),
            ("timestamp-nanos", "long") => Logical::Timestamp(Unit::Nanos),
            ("local-timestamp-millis", "long") => Logical::LocalTimestamp(Unit::Millis),
            ("local-timestamp-micros", "long") => Logical::LocalTimestamp(Unit::Micros),
            ("local-timestamp-nanos", "long") => Logical::LocalTimestamp(Unit::Nanos),
            _ => return None,
        })
    }

    /// The text of a date or time, unless it is out of range.
    pub fn show_long(self, value: i64) -> Option<String> {
        let nanos = |unit: Unit| i128::from(value) * unit.nanos();
        match self {
            Logical::Date => Temporal::Date(value).text(Unit::Millis),
            Logical::Time(unit) => Temporal::Time(nanos(unit)).text(unit),
            Logical::Timestamp(unit) => Temporal::Instant(nanos(unit)).text(unit),
            Logical::LocalTimestamp(unit) => Temporal::Local(nanos(unit)).text(unit),
            _ => None,
        }
    }

    /// The reverse of [`Logical::show_long`]. It never rounds.
    pub fn parse_long(self, text: &str) -> Option<i64> {
        match (self, Temporal::parse(text)?) {
            (Logical::Date, Temporal::Date(days)) => Some(days),
            (Logical::Time(unit), Temporal::Time(nanos))
            | (Logical::Timestamp(unit), Temporal::Instant(nanos))
            | (Logical::LocalTimestamp(unit), Temporal::Local(nanos)) => unit.count(nanos),
            _ => None,
        }
    }

    /// The JSON of a value in bytes, unless they are malformed.
    pub fn show_bytes(self, mut bytes: &[u8]) -> Option<String> {
        match self {
            Logical::Decimal { scale, .. } => Some(Decimal::from_bytes(bytes, scale)?.to_string()),
            Logical::BigDecimal => {
                let length = usize::try_from(take_long(&mut bytes).ok()?).ok()?;
                let (unscaled, mut rest) = bytes.split_at_checked(length)?;
                let scale = take_long(&mut rest).ok().filter(|_| rest.is_empty())?;
                Some(Decimal::from_bytes(unscaled, scale.try_into().ok()?)?.to_string())
            }
            Logical::Uuid => Some(format!("\"{}\"", to_uuid(bytes.try_into().ok()?))),
            Logical::Duration => {
                let parts: [[u8; 4]; 3] = bytes.as_chunks().0.try_into().ok()?;
                let [months, days, ms] = parts.map(|part| i128::from(u32::from_le_bytes(part)));
                let duration = Temporal::Duration(months, days, ms * Unit::Millis.nanos());
                Some(format!("\"{}\"", duration.text(Unit::Millis)?))
            }
            _ => None,
        }
    }

    /// The reverse of [`Logical::show_bytes`], given the `size` of a fixed type. It never rounds.
    pub fn parse_bytes(self, text: &str, size: Option<u64>) -> Option<Vec<u8>> {
        match self {
            Logical::Decimal { precision, scale } => {
                let number = Decimal::parse(text)?.rescale(scale)?;
                let bytes = number.to_bytes().filter(|_| number.precision() <= precision)?;
                let size = size.map_or(Some(bytes.len()), |size| size.try_into().ok())?;
                let sign = if bytes[0] < 0x80 { 0 } else { 0xff };
                Some([vec![sign; size.checked_sub(bytes.len())?], bytes].concat())
            }
            Logical::BigDecimal => {
                let (number, mut bytes) = (Decimal::parse(text)?, Vec::new());
                sized(&number.to_bytes()?, &mut bytes);
                long(number.scale()?.into(), &mut bytes);
                Some(bytes)
            }
            Logical::Uuid => from_uuid(text).map(Vec::from),
            Logical::Duration => {
                let Temporal::Duration(months, days, nanos) = Temporal::parse(text)? else {
                    return None;
                };
                let parts = [months, days, Unit::Millis.count(nanos)?.into()];
                let parts = parts.iter().map(|part| Some(u32::try_from(*part).ok()?.to_le_bytes()));
                Some(parts.collect::<Option<Vec<_>>>()?.concat())
            }
            _ => None,
        }
    }

    /// What its text must look like.
    pub fn expectation(self) -> String {
        let example = |what: &str, text: Option<String>| {
            format!("{what} such as \"{}\"", text.unwrap_or_default())
        };
        match self {
            Logical::Decimal { precision, scale } => {
                let whole = precision - scale as usize;
                format!(
                    "a number with at most {whole} digits before the point and {scale} after it"
                )
            }
            Logical::BigDecimal => "a number".to_owned(),
            Logical::Uuid => example("a UUID", Some(to_uuid(&[0xab; 16]))),
            Logical::Date => example("a date", self.show_long(0)),
            Logical::Duration => example("a duration", Some("P1M2DT3.004S".into())),
            _ => example("a time", self.show_long(0)),
        }
    }
}
