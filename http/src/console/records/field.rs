//! Keys, values and headers: searched, decoded through the registry, and shortened.

use super::filter::{Condition, Source};
use crate::console::listing::long;
use crate::error::ApiError;
use crate::registry::Session;
use regex::bytes::{Regex, RegexBuilder};
use serde_json::{Value, json};
use sordini_wire::batch::RecordView;
use std::collections::BTreeMap;
use std::fmt::Write;

/// The most headers that are shown of a record.
const HEADERS_MAX: usize = 100;
/// The largest key or value that is decoded.
const DECODED_BYTES_MAX: usize = 4 << 20;
/// The magic byte and the schema ID of Confluent's wire format.
const FRAME_BYTES: usize = 5;

/// A key, a value or a part of a header, or its beginning.
struct Field {
    kept: Vec<u8>,
    size: usize,
}

/// What is kept of a record until it is shown.
pub struct Entry {
    /// Its offset.
    pub offset: i64,
    /// Its timestamp.
    pub timestamp: i64,
    /// Whether its raw bytes match the search.
    is_match: bool,
    /// Whether it fails a condition that needs no decoding.
    is_excluded: bool,
    key: Option<Field>,
    value: Option<Field>,
    headers: Vec<(Field, Option<Field>)>,
    header_count: u32,
}

impl Entry {
    /// Roughly its memory.
    pub fn bytes(&self) -> usize {
        let headers = self.headers.iter().flat_map(|(key, value)| value.iter().chain([key]));
        let fields = self.key.iter().chain(&self.value).chain(headers);
        size_of::<Entry>() + fields.map(|one| size_of::<Field>() + one.kept.len()).sum::<usize>()
    }
}

/// Decides what is kept of each record.
pub struct Sieve {
    search: Option<Regex>,
    conditions: Vec<Condition>,
    shown_bytes: usize,
    decoded_bytes: usize,
}

impl Sieve {
    /// Shows `shown_bytes` of a field, and decodes those of up to `decoded_bytes`.
    pub fn new(
        search: &str,
        conditions: Vec<Condition>,
        shown_bytes: usize,
        decoded_bytes: usize,
    ) -> Sieve {
        let search = (!search.is_empty()).then(|| {
            let pattern = RegexBuilder::new(&regex::escape(search)).case_insensitive(true).build();
            pattern.expect("a short literal")
        });
        Sieve {
            search,
            conditions,
            shown_bytes,
            decoded_bytes: decoded_bytes.min(DECODED_BYTES_MAX),
        }
    }

    fn matches(&self, bytes: &[u8]) -> bool {
        self.search.as_ref().is_none_or(|search| search.is_match(bytes))
    }

    /// Whether a record passes the conditions on its headers and on fields without a schema.
    fn admits(&self, record: &RecordView<'_>) -> bool {
        self.conditions.iter().all(|condition| {
            let bytes = match &condition.source {
                Source::Key => record.key,
                Source::Value => record.value,
                Source::Header(name) => {
                    let mut named = record.headers().filter(|(key, _)| *key == name.as_bytes());
                    return named.any(|(_, value)| condition.holds_for_bytes(value));
                }
            };
            bytes.and_then(schema_id).is_some() || condition.holds_for_bytes(bytes)
        })
    }

    /// Searches all of a record, and copies what may be needed to show it.
    pub fn keep(&self, record: &RecordView<'_>) -> Entry {
        let fields = || record.key.into_iter().chain(record.value);
        let headers = record.headers().flat_map(|(key, value)| value.into_iter().chain([key]));
        let is_match = self.search.is_none() || fields().chain(headers).any(|b| self.matches(b));
        let is_excluded = !self.admits(record);
        let is_needed =
            !is_excluded && (is_match || fields().any(|bytes| schema_id(bytes).is_some()));
        let cut = |bytes: &[u8], max: usize| Field {
            kept: bytes[..bytes.len().min(max)].to_vec(),
            size: bytes.len(),
        };
        let field = |bytes: &[u8]| {
            let is_decoded = schema_id(bytes).is_some() && bytes.len() <= self.decoded_bytes;
            cut(bytes, if is_decoded { bytes.len() } else { self.shown_bytes })
        };
        let count = (record.headers_count as usize).min(HEADERS_MAX);
        let share = (self.shown_bytes / count.max(1)).max(64);
        let headers = record.headers().take(if is_needed { count } else { 0 });
        Entry {
            offset: record.offset,
            timestamp: record.timestamp,
            is_match,
            is_excluded,
            key: record.key.filter(|_| is_needed).map(field),
            value: record.value.filter(|_| is_needed).map(field),
            headers: headers.map(|(k, v)| (cut(k, share), v.map(|v| cut(v, share)))).collect(),
            header_count: record.headers_count,
        }
    }
}

/// The schema ID, if the bytes look like Confluent's wire format.
fn schema_id(bytes: &[u8]) -> Option<i32> {
    let [0, id @ ..] = *bytes.first_chunk::<FRAME_BYTES>()? else { return None };
    Some(i32::from_be_bytes(id)).filter(|id| *id > 0)
}

/// Turns the entries of one request into JSON.
pub struct Decoder<'a> {
    session: Session<'a>,
    sieve: &'a Sieve,
    /// The schemas that cannot be used. Each is tried once.
    unusable: BTreeMap<i32, String>,
    /// Why the registry cannot be used at all.
    outage: Option<String>,
    /// The records that a search has passed over without being able to decode them.
    pub unsearched: usize,
}

impl<'a> Decoder<'a> {
    /// A decoder with the schemas that `session` may use.
    pub fn new(session: Session<'a>, sieve: &'a Sieve) -> Decoder<'a> {
        Decoder { session, sieve, unusable: BTreeMap::new(), outage: None, unsearched: 0 }
    }

    /// The record, unless it fails the filter, or the search both raw and decoded.
    pub fn show(&mut self, partition: i32, entry: &Entry) -> Option<Value> {
        let [key, value] = [&entry.key, &entry.value].map(|field| self.decode(field.as_ref()?));
        let decoded = || key.iter().chain(&value).map(|(_, text)| text);
        let holds = |condition: &Condition| {
            let field = match condition.source {
                Source::Key => key.as_ref(),
                Source::Value => value.as_ref(),
                Source::Header(_) => None,
            };
            field.is_none_or(|(_, json)| json.as_ref().is_ok_and(|it| condition.holds_for_json(it)))
        };
        let is_found =
            entry.is_match || decoded().flatten().any(|text| self.sieve.matches(text.as_bytes()));
        if entry.is_excluded || !is_found || !self.sieve.conditions.iter().all(holds) {
            self.unsearched += usize::from(decoded().any(Result::is_err));
            return None;
        }
        let max = self.sieve.shown_bytes;
        let raw = |field: &Field| plain(field, max);
        let headers = entry.headers.iter().map(|(k, v)| json!([raw(k), v.as_ref().map(raw)]));
        Some(json!({
            "partition": partition, "offset": long(entry.offset),
            "timestamp": long(entry.timestamp),
            "key": entry.key.as_ref().map(|field| present(field, key, max)),
            "value": entry.value.as_ref().map(|field| present(field, value, max)),
            "headers": headers.collect::<Value>(), "header_count": entry.header_count,
        }))
    }

    /// The schema ID of a field that has one, and its JSON text or why there is none.
    fn decode(&mut self, field: &Field) -> Option<(i32, Result<String, String>)> {
        let id = schema_id(&field.kept)?;
        if field.kept.len() < field.size {
            return Some((id, Err(format!("it has over {} bytes", self.sieve.decoded_bytes))));
        }
        if let Some(why) = self.outage.as_ref().or(self.unusable.get(&id)) {
            return Some((id, Err(why.clone())));
        }
        let text = self.session.decode(id, &field.kept[FRAME_BYTES..]);
        Some((id, text.unwrap_or_else(|error| Err(self.give_up(id, error)))))
    }

    fn give_up(&mut self, id: i32, error: ApiError) -> String {
        match error.status().is_server_error() {
            true => self.outage = Some(error.message.clone()),
            false => _ = self.unusable.insert(id, error.message.clone()),
        }
        error.message
    }
}

fn present(field: &Field, decoded: Option<(i32, Result<String, String>)>, max: usize) -> Value {
    match decoded {
        None => plain(field, max),
        Some((id, Ok(text))) => json!({
            "format": "decoded", "text": text[..text.floor_char_boundary(max)],
            "size": field.size, "truncated": text.len() > max, "schema": id,
        }),
        Some((id, Err(why))) => {
            let mut shown = plain(field, max);
            shown["problem"] = json!(format!("Not decoded with schema {id}: {why}"));
            shown
        }
    }
}

/// As text if it is UTF-8, otherwise in hex. A leading NUL suggests a number or a frame.
fn plain(field: &Field, max: usize) -> Value {
    let bytes = &field.kept[..field.kept.len().min(max)];
    let is_truncated = bytes.len() < field.size;
    let text = match str::from_utf8(bytes) {
        Err(error) if is_truncated && error.error_len().is_none() => {
            str::from_utf8(&bytes[..error.valid_up_to()]).ok()
        }
        text => text.ok(),
    };
    let (format, text) = match text.filter(|text| !text.starts_with('\0')) {
        Some(text) => ("text", text.to_owned()),
        None => {
            let mut hex = String::with_capacity(3 * bytes.len());
            bytes.iter().for_each(|byte| _ = write!(hex, "{byte:02x} "));
            hex.pop();
            ("hex", hex)
        }
    };
    json!({ "format": format, "text": text, "size": field.size, "truncated": is_truncated })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_is_cut_inside_a_character_stays_text() {
        let shown = |bytes: &[u8], max| {
            let shown = plain(&Field { kept: bytes.to_vec(), size: bytes.len() }, max);
            json!([shown["format"], shown["text"], shown["truncated"]])
        };
        assert_eq!(shown("aé".as_bytes(), 2), json!(["text", "a", true]));
        assert_eq!(shown(b"a\xc3", 2), json!(["hex", "61 c3", false]));
        assert_eq!(shown(b"\0\0\0*", 9), json!(["hex", "00 00 00 2a", false]));
        assert_eq!(shown(b"", 9), json!(["text", "", false]));
    }
}
