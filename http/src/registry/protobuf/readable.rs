//! Decimals, dates and times of day as values, where Protobuf's JSON mapping has messages. That
//! mapping already does so for the types of `google.protobuf`.

use super::Protobuf;
use crate::registry::values::{Decimal, Members, Temporal, Unit, scalar};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::{Kind, MessageDescriptor};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

/// More than the JSON parser and the decoder allow.
const DEPTH_MAX: u32 = 200;
const SECOND: i128 = 1_000_000_000;

/// Gets the full name of a message and its JSON, and may return other JSON.
type Replace = fn(&str, &RawValue) -> Result<Option<String>, String>;

impl Protobuf {
    /// Decodes a message to JSON text for people.
    pub fn show(&self, bytes: &[u8]) -> Result<Vec<u8>, String> {
        let kind = self.read_indexes(&mut &bytes[..])?;
        rewrite(&kind, &self.decode(bytes)?, |name, json| Ok(to_value(name, json)))
    }

    /// Encodes such text, or that of the standard mapping.
    pub fn accept(&self, json: &[u8]) -> Result<Vec<u8>, String> {
        let kind = self.declaring().messages().next().ok_or("the schema has no message")?;
        self.encode(&rewrite(&kind, json, to_message)?)
    }

    /// The same as the message of this name, whose package may be omitted.
    pub fn accept_as(&self, name: &str, json: &[u8]) -> Result<Vec<u8>, String> {
        let file = self.declaring();
        let find = |name: &str| {
            let found = file.parent_pool().get_message_by_name(name);
            found.filter(|kind| kind.parent_file() == file && !kind.is_map_entry())
        };
        let kind = find(name).or_else(|| find(&format!("{}.{name}", file.package_name())));
        let kind = kind.ok_or_else(|| format!("the schema declares no message {name}"))?;
        self.encode_as(&kind, &rewrite(&kind, json, to_message)?)
    }
}

fn rewrite(kind: &MessageDescriptor, json: &[u8], replace: Replace) -> Result<Vec<u8>, String> {
    let json = serde_json::from_slice(json).map_err(|error| error.to_string())?;
    Ok(message(kind, json, replace, 0)?.into_bytes())
}

/// What does not fit the descriptor is left for the encoder to refuse.
fn message(
    kind: &MessageDescriptor,
    json: &RawValue,
    replace: Replace,
    depth: u32,
) -> Result<String, String> {
    if depth > DEPTH_MAX || kind.package_name() == "google.protobuf" {
        return Ok(json.get().to_owned());
    }
    if let Some(replaced) = replace(kind.full_name(), json)? {
        return Ok(replaced);
    }
    object(json, &|name, json| {
        let field = kind.get_field_by_json_name(name).or_else(|| kind.get_field_by_name(name));
        let inner = |kind: &Kind, json: &RawValue| match kind.as_message() {
            Some(kind) => message(kind, json, replace, depth + 1),
            None => Ok(json.get().to_owned()),
        };
        let Some(field) = field else { return Ok(json.get().to_owned()) };
        let rewritten = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                object(json, &|_, json| inner(&entry.map_entry_value_field().kind(), json))
            }
            kind @ Kind::Message(_) if field.is_list() && json.get().starts_with('[') => {
                let items: Vec<&RawValue> =
                    serde_json::from_str(json.get()).map_err(|error| error.to_string())?;
                let items = items.into_iter().map(|item| inner(&kind, item));
                items.collect::<Result<Vec<_>, _>>().map(|all| format!("[{}]", all.join(",")))
            }
            kind => inner(&kind, json),
        };
        rewritten.map_err(|why| format!("{name}: {why}"))
    })
}

/// Rewrites the value of a member, given its name.
type Member<'a> = &'a dyn Fn(&str, &RawValue) -> Result<String, String>;

fn object(json: &RawValue, member: Member<'_>) -> Result<String, String> {
    let Some(Members(members)) = Members::of(json) else { return Ok(json.get().to_owned()) };
    let members = members.iter().map(|(name, json)| {
        member(name, json).map(|value| format!("{}:{value}", Value::from(name.as_str())))
    });
    Ok(format!("{{{}}}", members.collect::<Result<Vec<_>, _>>()?.join(",")))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BinaryDecimal {
    value: String,
    #[serde(rename = "precision")]
    _precision: u32,
    scale: i32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Date {
    year: i32,
    month: u32,
    day: u32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TimeOfDay {
    hours: u32,
    minutes: u32,
    seconds: u32,
    nanos: u32,
}

/// None for other messages, and for those that are no whole value, such as a date without a year.
fn to_value(name: &str, json: &RawValue) -> Option<String> {
    match name {
        "confluent.type.Decimal" => {
            let BinaryDecimal { value, scale, .. } = serde_json::from_str(json.get()).ok()?;
            Some(Decimal::from_bytes(&STANDARD.decode(value).ok()?, scale)?.to_string())
        }
        "google.type.Decimal" => {
            Some(Decimal::parse(&scalar(Members::only(json, "value")?)?)?.to_string())
        }
        "google.type.Date" => {
            let Date { year, month, day } = serde_json::from_str(json.get()).ok()?;
            let date = Temporal::date(year, month, day).filter(|_| year > 0)?;
            Some(format!("\"{}\"", date.text(Unit::Nanos)?))
        }
        "google.type.TimeOfDay" => {
            let TimeOfDay { hours, minutes, seconds, nanos } =
                serde_json::from_str(json.get()).ok()?;
            let text = format!("{hours:02}:{minutes:02}:{seconds:02}.{nanos:09}");
            Temporal::parse(&text)?;
            Some(format!("\"{}\"", text.trim_end_matches('0').trim_end_matches('.')))
        }
        _ => None,
    }
}

fn to_message(name: &str, json: &RawValue) -> Result<Option<String>, String> {
    type Parse = fn(&str) -> Option<Value>;
    let (expected, parse): (&str, Parse) = match name {
        "confluent.type.Decimal" => ("a number", |text| {
            let number = Decimal::parse(text)?;
            let (value, scale) = (STANDARD.encode(number.to_bytes()?), number.scale()?);
            Some(json!({ "value": value, "precision": number.precision(), "scale": scale }))
        }),
        "google.type.Decimal" => {
            ("a number", |text| Decimal::parse(text).map(|_| json!({ "value": text })))
        }
        "google.type.Date" => ("a date such as \"2026-01-31\"", |text| {
            let Temporal::Date(_) = Temporal::parse(text)? else { return None };
            let mut parts = text.split('-').map(|part| part.parse::<u32>().ok());
            let (year, month, day) = (parts.next()??, parts.next()??, parts.next()??);
            Some(json!({ "year": year, "month": month, "day": day }))
        }),
        "google.type.TimeOfDay" => ("a time such as \"12:30:00\"", |text| {
            let Temporal::Time(nanos) = Temporal::parse(text)? else { return None };
            let (seconds, nanos) = ((nanos / SECOND) as u32, (nanos % SECOND) as u32);
            let (hours, minutes, seconds) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
            Some(json!({ "hours": hours, "minutes": minutes, "seconds": seconds, "nanos": nanos }))
        }),
        _ => return Ok(None),
    };
    let Some(text) = scalar(json) else { return Ok(None) };
    let message = parse(&text).ok_or_else(|| format!("expected {expected}, got {json}"))?;
    Ok(Some(message.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn well_known_types_are_shown_as_values_and_accepted_again() {
        let text = "syntax = 'proto3'; import 'confluent/type/decimal.proto';
            import 'google/type/decimal.proto'; import 'google/type/date.proto';
            import 'google/type/timeofday.proto'; import 'google/protobuf/timestamp.proto';
            message M { oneof one { confluent.type.Decimal net_sum = 1; google.type.Date day = 2;
              google.type.TimeOfDay time = 3; google.protobuf.Timestamp at = 4; N n = 5; } }
            message N { repeated google.type.Decimal all = 1;
              map<string, confluent.type.Decimal> each = 2; }";
        let schema = Protobuf::read(text, &[], Default::default()).expect("it compiles");
        for (readable, standard) in [
            (r#"{"netSum":146.41}"#, r#"{"netSum":{"value":"OTE=","precision":5,"scale":2}}"#),
            (r#"{"day":"2026-01-31"}"#, r#"{"day":{"year":2026,"month":1,"day":31}}"#),
            (r#"{"day":{"year":0,"month":1,"day":31}}"#, r#"{"day":{"month":1,"day":31}}"#),
            (r#"{"time":"10:30:00"}"#, r#"{"time":{"hours":10,"minutes":30}}"#),
            (r#"{"time":"00:00:00.5"}"#, r#"{"time":{"nanos":500000000}}"#),
            (r#"{"at":"2026-01-31T12:00:00Z"}"#, r#"{"at":"2026-01-31T13:00:00+01:00"}"#),
            (
                r#"{"n":{"all":[0.10000000000000000001],"each":{"k":-0.1}}}"#,
                r#"{"n":{"all":[{"value":"0.10000000000000000001"}],
                    "each":{"k":{"value":"/w==","precision":1,"scale":1}}}}"#,
            ),
        ] {
            let bytes = schema.encode(standard.as_bytes()).expect(standard);
            assert_eq!(String::from_utf8_lossy(&schema.show(&bytes).expect(standard)), readable);
            for form in [readable, standard] {
                assert_eq!(schema.accept(form.as_bytes()).as_ref(), Ok(&bytes), "{form}");
            }
        }
        let error = schema.accept(br#"{"day":"2026-02-30"}"#).expect_err("no such day");
        assert!(error.starts_with("day: expected a date"), "{error}");
    }
}
