//! Keys, values and headers: searched, decoded through the registry, and shortened.

use super::compare::{Operand, Verdict};
use super::filter::{Condition, Source};
use crate::console::format::Format;
use crate::console::listing::long;
use crate::error::ApiError;
use crate::registry::Session;
use crate::registry::converter::{HEADER_BYTES, Schema};
use crate::registry::values::{Style, to_hex};
use regex::bytes::{Regex, RegexBuilder};
use serde_json::{Value, json};
use sordini_wire::batch::RecordView;
use std::collections::BTreeMap;

/// The most headers that are shown of a record.
const HEADERS_MAX: usize = 100;
/// The largest key or value that is decoded.
const DECODED_BYTES_MAX: usize = 4 << 20;

/// The formats of the key and the value. Without one, the bytes decide.
pub type Formats = [Option<Format>; 2];

/// The verdict on a record so far, and the index of the condition that gave it.
#[derive(Clone, Copy)]
struct Outcome(Verdict, usize);

impl Outcome {
    const MATCH: Outcome = Outcome(Verdict::Yes, 0);

    /// All conditions must hold, so the least verdict counts.
    fn and(self, index: usize, test: impl FnOnce() -> Option<Verdict>) -> Outcome {
        let next = if self.0.excludes() { None } else { test() };
        next.filter(|next| *next < self.0).map_or(self, |next| Outcome(next, index))
    }
}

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
    /// Of the conditions that need no schema.
    outcome: Outcome,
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
    formats: Formats,
    shown_bytes: usize,
    decoded_bytes: usize,
}

impl Sieve {
    /// Shows `shown_bytes` of a field, and decodes those of up to `decoded_bytes`.
    pub fn new(
        search: &str,
        conditions: Vec<Condition>,
        formats: Formats,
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
            formats,
            shown_bytes,
            decoded_bytes: decoded_bytes.min(DECODED_BYTES_MAX),
        }
    }

    fn matches(&self, bytes: &[u8]) -> bool {
        self.search.as_ref().is_none_or(|search| search.is_match(bytes))
    }

    /// Tests the conditions on headers and on fields without a schema.
    fn test(&self, record: &RecordView<'_>) -> Outcome {
        let test = |condition: &Condition| {
            let (bytes, format) = match &condition.source {
                Source::Key => (record.key, self.formats[0]),
                Source::Value => (record.value, self.formats[1]),
                Source::Header(name) => {
                    let named = record.headers().filter(|(key, _)| *key == name.as_bytes());
                    let verdicts = named.map(|(_, value)| condition.test_bytes(value));
                    return Some(verdicts.max().unwrap_or(Verdict::Absent));
                }
            };
            let Some(bytes) = bytes else { return Some(condition.test_bytes(None)) };
            if schema_id(bytes, format).is_some() {
                return None;
            }
            let Some(format) = format else { return Some(condition.test_bytes(Some(bytes))) };
            Some(match format.show(bytes) {
                Ok(text) if format == Format::Text => condition.test_bytes(Some(text.as_bytes())),
                Ok(text) if format.is_number() => condition.test_whole(Operand::Number(&text)),
                Ok(text) => condition.test_whole(Operand::Text(&text)),
                Err(_) => Verdict::Incomparable("the data does not have the chosen format"),
            })
        };
        let conditions = self.conditions.iter().enumerate();
        conditions.fold(Outcome::MATCH, |outcome, (at, one)| outcome.and(at, || test(one)))
    }

    /// Searches all of a record, and copies what may be needed to show it.
    pub fn keep(&self, record: &RecordView<'_>) -> Entry {
        let parts = [record.key, record.value].into_iter().zip(self.formats);
        let fields = || parts.clone().filter_map(|(bytes, format)| Some((bytes?, format)));
        let is_in_field = |(bytes, format): (&[u8], Option<Format>)| {
            let shown = || format.and_then(|format| format.show(bytes).ok());
            self.matches(bytes) || shown().is_some_and(|text| self.matches(text.as_bytes()))
        };
        let mut headers = record.headers().flat_map(|(key, value)| value.into_iter().chain([key]));
        let is_match = self.search.is_none()
            || fields().any(is_in_field)
            || headers.any(|bytes| self.matches(bytes));
        let outcome = self.test(record);
        let has_schema = || fields().any(|(bytes, format)| schema_id(bytes, format).is_some());
        let is_needed = !outcome.0.excludes() && (is_match || has_schema());
        let cut = |bytes: &[u8], max: usize| Field {
            kept: bytes[..bytes.len().min(max)].to_vec(),
            size: bytes.len(),
        };
        let field = |bytes: &[u8], format| {
            let is_decoded =
                schema_id(bytes, format).is_some() && bytes.len() <= self.decoded_bytes;
            cut(bytes, if is_decoded { bytes.len() } else { self.shown_bytes })
        };
        let count = (record.headers_count as usize).min(HEADERS_MAX);
        let share = (self.shown_bytes / count.max(1)).max(64);
        let headers = record.headers().take(if is_needed { count } else { 0 });
        Entry {
            offset: record.offset,
            timestamp: record.timestamp,
            is_match,
            outcome,
            key: record.key.filter(|_| is_needed).map(|key| field(key, self.formats[0])),
            value: record.value.filter(|_| is_needed).map(|value| field(value, self.formats[1])),
            headers: headers.map(|(k, v)| (cut(k, share), v.map(|v| cut(v, share)))).collect(),
            header_count: record.headers_count,
        }
    }
}

/// The schema ID of bytes that are to be decoded through the registry.
fn schema_id(bytes: &[u8], format: Option<Format>) -> Option<i32> {
    Schema::id_of(bytes).filter(|_| format.is_none_or(|format| format == Format::Schema))
}

/// A schema ID, and the JSON text or why there is none.
type Decoded = (i32, Result<String, String>);

/// The records that a search has passed over without a definite answer.
#[derive(Default)]
pub struct Doubts {
    /// Those that could not be decoded.
    pub undecoded: usize,
    /// Those that lack a field of the filter.
    pub absent: usize,
    /// Those with a field that could not be compared.
    pub incomparable: usize,
    /// The first of them, and the reason.
    pub example: Option<Value>,
}

/// Turns the entries of one request into JSON.
pub struct Decoder<'a> {
    session: Session<'a>,
    sieve: &'a Sieve,
    /// The schemas that cannot be used. Each is tried once.
    unusable: BTreeMap<i32, String>,
    /// Why the registry cannot be used at all.
    outage: Option<String>,
    /// What the search could not decide.
    pub doubts: Doubts,
}

impl<'a> Decoder<'a> {
    /// A decoder with the schemas that `session` may use.
    pub fn new(session: Session<'a>, sieve: &'a Sieve) -> Decoder<'a> {
        let (unusable, doubts) = Default::default();
        Decoder { session, sieve, unusable, outage: None, doubts }
    }

    /// The record, unless it fails the filter, or the search both raw and decoded.
    pub fn show(&mut self, partition: i32, entry: &Entry) -> Option<Value> {
        let (sieve, fields) = (self.sieve, [&entry.key, &entry.value]);
        let decoded =
            [0, 1].map(|at| self.decode(fields[at].as_ref()?, sieve.formats[at], Style::Readable));
        let texts = || decoded.iter().flatten().map(|(_, text)| text);
        let is_found =
            entry.is_match || texts().flatten().any(|text| sieve.matches(text.as_bytes()));
        let mut outcome = if is_found { entry.outcome } else { Outcome(Verdict::No, 0) };
        for (index, condition) in sieve.conditions.iter().enumerate() {
            let at = match condition.source {
                Source::Key => 0,
                Source::Value => 1,
                Source::Header(_) => continue,
            };
            if let (Some(field), Some(decoded)) = (fields[at], &decoded[at]) {
                outcome = outcome.and(index, || Some(self.test(condition, field, decoded)));
            }
        }
        match outcome {
            Outcome(Verdict::Yes, _) => {}
            _ if texts().any(Result::is_err) => self.doubts.undecoded += 1,
            Outcome(Verdict::Absent, _) => self.doubts.absent += 1,
            Outcome(Verdict::No, _) => {}
            Outcome(Verdict::Incomparable(why), index) => {
                self.doubts.incomparable += 1;
                self.doubts.example.get_or_insert_with(|| {
                    json!({
                        "condition": sieve.conditions[index].text, "reason": why,
                        "partition": partition, "offset": long(entry.offset),
                    })
                });
            }
        }
        if outcome.0 != Verdict::Yes {
            return None;
        }
        let (max, [key, value]) = (sieve.shown_bytes, decoded);
        let raw = |field: &Field| plain(field, max);
        let headers = entry.headers.iter().map(|(k, v)| json!([raw(k), v.as_ref().map(raw)]));
        Some(json!({
            "partition": partition, "offset": long(entry.offset),
            "timestamp": long(entry.timestamp),
            "key": entry.key.as_ref().map(|field| present(field, key, sieve.formats[0], max)),
            "value": entry.value.as_ref().map(|field| present(field, value, sieve.formats[1], max)),
            "headers": headers.collect::<Value>(), "header_count": entry.header_count,
        }))
    }

    /// A condition may also name a union's branch, or give a time as the number that stores it.
    fn test(&mut self, condition: &Condition, field: &Field, (id, json): &Decoded) -> Verdict {
        let Ok(json) = json else { return Verdict::No };
        let first = condition.test_json(json);
        let may_differ = match first {
            Verdict::Absent => true,
            Verdict::Incomparable(_) => condition.comparison.may_be_stored_time(),
            Verdict::No | Verdict::Yes => false,
        };
        if !may_differ || self.session.format(*id) == Ok(crate::registry::Format::Json) {
            return first;
        }
        let second = match self.decode(field, None, Style::Explicit) {
            Some((_, Ok(json))) => condition.test_json(&json),
            _ => Verdict::Incomparable("the record could not be decoded"),
        };
        match second {
            Verdict::No | Verdict::Yes => second,
            _ if first == Verdict::Absent => second,
            _ => first,
        }
    }

    /// None unless the field is to be decoded with a schema.
    fn decode(&mut self, field: &Field, format: Option<Format>, style: Style) -> Option<Decoded> {
        let id = schema_id(&field.kept, format)?;
        if field.kept.len() < field.size {
            return Some((id, Err(format!("it has over {} bytes", self.sieve.decoded_bytes))));
        }
        if let Some(why) = self.outage.as_ref().or(self.unusable.get(&id)) {
            return Some((id, Err(why.clone())));
        }
        let text = self.session.show(id, &field.kept[HEADER_BYTES..], style);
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

fn present(field: &Field, decoded: Option<Decoded>, format: Option<Format>, max: usize) -> Value {
    let problem = match (decoded, format) {
        (None, None) => return plain(field, max),
        (Some((id, Ok(text))), _) => {
            return json!({
                "format": "decoded", "text": text[..text.floor_char_boundary(max)],
                "size": field.size, "truncated": text.len() > max, "schema": id,
            });
        }
        (Some((id, Err(why))), _) => format!("Not decoded with schema {id}: {why}"),
        (None, Some(format)) => match format.show(&field.kept) {
            Ok(text) => {
                let (size, is_cut) = (field.size, field.kept.len() < field.size);
                return json!({ "format": format, "text": text, "size": size, "truncated": is_cut });
            }
            Err(why) => format!("Not decoded: {why}"),
        },
    };
    let mut shown = plain(field, max);
    shown["problem"] = json!(problem);
    shown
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
        None => ("hex", to_hex(bytes, " ")),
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
