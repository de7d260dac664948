//! Conditions on the fields of records, such as `value.total > 100 and header.source = web`.

use crate::error::ApiError;
use regex::Regex;
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::LazyLock;

/// Each condition parses a record again, and so does each segment of its path.
const CONDITIONS_MAX: usize = 8;
const SEGMENTS_MAX: usize = 16;

const QUOTED: &str = r#""(?:[^"\\]|\\.)*""#;
static SEGMENT: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(&format!(r#"\.({QUOTED}|[^\s."=!<>~\[\]]+)"#)).expect("a valid pattern")
});
static CONDITION: LazyLock<Regex> = LazyLock::new(|| {
    let (field, operator) = ("(?<source>key|value|header)", "(?<operator>==|!=|<=|>=|[=<>~])");
    let path = format!("(?<path>(?:{})*)", SEGMENT.as_str());
    let literal = format!(r#"(?<literal>{QUOTED}|[^\s"'=<>][^\s"]*)"#);
    let pattern = format!(r"^{field}{path}\s*{operator}\s*{literal}(?:\s+(?i:and)\s+|$)");
    Regex::new(&pattern).expect("a valid pattern")
});

/// The part of a record that a condition tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The key.
    Key,
    /// The value.
    Value,
    /// Any header of this name.
    Header(String),
}

/// A comparison of a field with a literal.
#[derive(Debug)]
pub struct Condition {
    /// Where the field is.
    pub source: Source,
    /// Names of members and indexes of elements.
    path: Vec<String>,
    operator: String,
    literal: String,
    /// A quoted literal is compared as text, even if it looks like a number.
    is_quoted: bool,
}

/// Parses conditions that are joined by `and`.
pub fn parse(text: &str) -> Result<Vec<Condition>, ApiError> {
    let (mut rest, mut all) = (text.trim(), Vec::new());
    while !rest.is_empty() {
        let invalid = || {
            let example = r#"value.total > 100 and key = "a b" and header.source ~ web"#;
            ApiError::new(400, format!("cannot read the filter at `{rest}`; write it as {example}"))
        };
        let found = CONDITION.captures(rest).ok_or_else(invalid)?;
        let segments = SEGMENT.captures_iter(&found["path"]).map(|one| unquote(&one[1]));
        let mut path = segments.collect::<Option<Vec<_>>>().ok_or_else(invalid)?;
        if all.len() == CONDITIONS_MAX || path.len() > SEGMENTS_MAX {
            let limits = format!("{CONDITIONS_MAX} conditions with {SEGMENTS_MAX} names each");
            return Err(ApiError::new(400, format!("a filter has at most {limits}")));
        }
        let source = match &found["source"] {
            "key" => Source::Key,
            "value" => Source::Value,
            _ if path.is_empty() => return Err(invalid()),
            // Names of headers often have dots.
            _ => Source::Header(std::mem::take(&mut path).join(".")),
        };
        let (operator, is_quoted) = (found["operator"].into(), found["literal"].starts_with('"'));
        let literal = unquote(&found["literal"]).ok_or_else(invalid)?;
        all.push(Condition { source, path, operator, literal, is_quoted });
        rest = &rest[found[0].len()..];
    }
    Ok(all)
}

/// The contents of a JSON string; any other text as it is.
fn unquote(text: &str) -> Option<String> {
    if text.starts_with('"') { serde_json::from_str(text).ok() } else { Some(text.to_owned()) }
}

impl Condition {
    /// Tests bytes that have no schema. With a path they must be JSON.
    pub fn holds_for_bytes(&self, bytes: Option<&[u8]>) -> bool {
        match bytes {
            None => self.path.is_empty() && self.compare(None),
            Some(bytes) if self.path.is_empty() => {
                self.compare(Some(&String::from_utf8_lossy(bytes)))
            }
            Some(bytes) => str::from_utf8(bytes).is_ok_and(|json| self.holds_for_json(json)),
        }
    }

    /// Tests JSON text.
    pub fn holds_for_json(&self, json: &str) -> bool {
        serde_json::from_str(json).is_ok_and(|json| self.holds_at(json, &self.path, true))
    }

    /// An array stands for any of its elements, unless the path has an index. Only one level is
    /// searched like that, which bounds the recursion.
    fn holds_at(&self, json: &RawValue, path: &[String], may_spread: bool) -> bool {
        let (text, next) = (json.get(), path.split_first());
        let index = next.and_then(|(segment, _)| segment.parse::<usize>().ok());
        let test = |step: Step<'_>, child: &RawValue| match (step, next) {
            (Step::Member(name), Some((segment, rest))) => {
                name == segment && self.holds_at(child, rest, true)
            }
            (Step::Element(at), Some((_, rest))) if index.is_some() => {
                index == Some(at) && self.holds_at(child, rest, true)
            }
            _ => may_spread && self.holds_at(child, path, false),
        };
        if text.starts_with('[') || text.starts_with('{') && next.is_some() {
            let mut parser = serde_json::Deserializer::from_str(text);
            return parser.deserialize_any(AnyChild(&test)).unwrap_or(false);
        }
        next.is_none() && self.compare(unquote(text).filter(|_| text != "null").as_deref())
    }

    /// `field` is `None` for null.
    fn compare(&self, field: Option<&str>) -> bool {
        let literal = Some(&*self.literal).filter(|text| self.is_quoted || *text != "null");
        let order = match field.zip(literal) {
            Some((field, literal)) if self.operator == "~" => {
                return field.to_lowercase().contains(&literal.to_lowercase());
            }
            Some((field, literal)) if !self.is_quoted && float(literal).is_some() => {
                compare_numbers(field, literal)
            }
            Some((field, literal)) => Some(field.cmp(literal)),
            None => (field == literal).then_some(Ordering::Equal),
        };
        match &*self.operator {
            "!=" => order != Some(Ordering::Equal),
            "<" => order.is_some_and(Ordering::is_lt),
            "<=" => order.is_some_and(Ordering::is_le),
            ">" => order.is_some_and(Ordering::is_gt),
            ">=" => order.is_some_and(Ordering::is_ge),
            _ => order == Some(Ordering::Equal),
        }
    }
}

fn float(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

/// Integers are compared exactly. Protobuf's JSON has them in strings, which count too.
fn compare_numbers(a: &str, b: &str) -> Option<Ordering> {
    match (a.parse::<i128>(), b.parse::<i128>()) {
        (Ok(a), Ok(b)) => Some(a.cmp(&b)),
        _ => float(a)?.partial_cmp(&float(b)?),
    }
}

enum Step<'a> {
    Member(&'a str),
    Element(usize),
}

/// Whether a member or an element passes a test. It builds no tree, which could be very large.
struct AnyChild<'a>(&'a dyn Fn(Step<'_>, &RawValue) -> bool);

impl<'de> Visitor<'de> for AnyChild<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<bool, A::Error> {
        let mut is_found = false;
        while let Some((name, child)) = members.next_entry::<Cow<'_, str>, &RawValue>()? {
            is_found = is_found || self.0(Step::Member(&name), child);
        }
        Ok(is_found)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<bool, A::Error> {
        let (mut is_found, mut at) = (false, 0);
        while let Some(child) = elements.next_element::<&RawValue>()? {
            (is_found, at) = (is_found || self.0(Step::Element(at), child), at + 1);
        }
        Ok(is_found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds(filter: &str, value: Option<&str>) -> bool {
        let all = parse(filter).unwrap_or_else(|error| panic!("{}", error.message));
        all.iter().all(|one| one.holds_for_bytes(value.map(str::as_bytes)))
    }

    #[test]
    fn fields_are_compared_by_their_type() {
        let order = r#" {"id": 9007199254740993, "sum": 1.50, "zip": "01", "note": null, "a.b": true,
            "to": {"town": "Bad Ems"}, "items": [{"n": 1}, {"n": "7"}], "tags": ["x", "y"]}"#;
        let check = |filters: &str, expected| {
            for filter in filters.split(" | ") {
                assert_eq!(holds(filter, Some(order)), expected, "{filter}");
            }
        };
        check("value.id > 9007199254740992 | value.sum=1.5 | value.sum < 10 | value.zip = 1", true);
        check(r#"value.note = null | value."a.b" == true | value.to.town = "Bad Ems""#, true);
        check("value.to.town ~ EMS AND value.to != null | value.to.town >= B | value ~ zip", true);
        check("value.items.n = 7 | value.items.0.n <= 1 | value.tags = y | value.note != 1", true);
        check(r#"value.id = 9007199254740992 | value.zip = "1" | value.note = "null""#, false);
        check("value.absent != 1 | value.absent = null | value.to.town > 1 | value = null", false);
        check("value.items.0.n = 7 | value.sum.x = 1.5 | value.sum > 1 and value.sum > 2", false);
        assert!(holds("value = null", None) && !holds("value.a = null", None));
        assert!(holds("value = pizza", Some("pizza")) && !holds("value.a != 1", Some("pizza")));
    }

    #[test]
    fn a_deep_record_needs_no_deep_stack() {
        let deep = format!("{}1{}", "[".repeat(100_000), "]".repeat(100_000));
        assert!(!holds("value.a = 1", Some(&deep)));
    }

    #[test]
    fn a_malformed_or_large_filter_is_refused() {
        let (long, deep) = (["key = 1"; 9].join(" and "), format!("key{} = 1", ".a".repeat(17)));
        let wrong = r#"total > 1 | value.a | key = a b | key = 1 or key = 2 | header = 1 | key >= |
            key = "\x" | key = 'a' | key = 1 and | value..a = 1 | value.a[0] = 1"#;
        for filter in wrong.split('|').chain([&*long, &deep]) {
            assert_eq!(parse(filter).expect_err(filter).code, 400);
        }
    }
}
