//! Conditions on the fields of records, such as `value.total > 100 and header.source = web`.

use super::compare::{Comparison, Operand, Verdict};
use crate::error::ApiError;
use regex::Regex;
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::sync::LazyLock;

/// Each condition parses a record again, and so does each segment of its path.
const CONDITIONS_MAX: usize = 8;
const SEGMENTS_MAX: usize = 16;

/// An object with a member of such a name is taken for the branch of an Avro union.
const BRANCHES: [&str; 7] = ["boolean", "int", "long", "float", "double", "bytes", "string"];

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
    /// What the field is tested for.
    pub comparison: Comparison,
    /// As the user wrote it.
    pub text: String,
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
        let is_quoted = found["literal"].starts_with('"');
        let literal = unquote(&found["literal"]).ok_or_else(invalid)?;
        let comparison = Comparison::new(&found["operator"], literal, is_quoted);
        let text = rest[..found.name("literal").ok_or_else(invalid)?.end()].to_owned();
        all.push(Condition { source, path, comparison, text });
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
    pub fn test_bytes(&self, bytes: Option<&[u8]>) -> Verdict {
        let Some(bytes) = bytes else { return self.test_whole(Operand::Null) };
        match str::from_utf8(bytes).ok().filter(|text| !text.starts_with('\0')) {
            Some(text) if self.path.is_empty() => self.test_whole(Operand::Text(text)),
            Some(json) => self.test_json(json),
            None if self.path.is_empty() => {
                self.test_whole(Operand::Binary(&String::from_utf8_lossy(bytes)))
            }
            None => Verdict::Incomparable("the data is binary, and names no schema"),
        }
    }

    /// Tests a key or value that has no fields.
    pub fn test_whole(&self, operand: Operand<'_>) -> Verdict {
        if self.path.is_empty() { self.comparison.test(operand) } else { Verdict::Absent }
    }

    /// Tests JSON text.
    pub fn test_json(&self, json: &str) -> Verdict {
        serde_json::from_str(json).map_or(Verdict::Absent, |it| self.test_at(it, &self.path, true))
    }

    /// An array stands for any of its elements, unless the path has an index. Only one level is
    /// searched like that, which bounds the recursion.
    fn test_at(&self, json: &RawValue, path: &[String], may_spread: bool) -> Verdict {
        let (text, next) = (json.get(), path.split_first());
        let index = next.and_then(|(segment, _)| segment.parse::<usize>().ok());
        let test = |step: Step<'_>, child: &RawValue| match (step, next) {
            (Step::Member(name), Some((segment, rest))) if name == segment => {
                self.test_at(child, rest, true)
            }
            (Step::Member(name), None)
                if BRANCHES.contains(&name) && !child.get().starts_with(['{', '[']) =>
            {
                self.test_at(child, path, false)
            }
            (Step::Member(_), _) => Verdict::Absent,
            (Step::Element(at), Some((_, rest))) if index == Some(at) => {
                self.test_at(child, rest, true)
            }
            (Step::Element(_), _) if index.is_some() => Verdict::Absent,
            (Step::Element(_), _) if may_spread => self.test_at(child, path, false),
            (Step::Element(_), _) => Verdict::Incomparable("the field is in an array of arrays"),
        };
        let children = || {
            let mut parser = serde_json::Deserializer::from_str(text);
            parser.deserialize_any(AnyChild(&test)).unwrap_or(Verdict::Absent)
        };
        match text.as_bytes()[0] {
            b'[' => children(),
            b'{' if next.is_some() => children(),
            _ if next.is_some() => Verdict::Absent,
            b'{' => match self.comparison.test(Operand::Object(text)) {
                whole @ Verdict::Incomparable(_) => match children() {
                    Verdict::Absent => whole,
                    branch => branch,
                },
                whole => whole,
            },
            b'n' => self.comparison.test(Operand::Null),
            b'-' | b'0'..=b'9' => self.comparison.test(Operand::Number(text)),
            _ => self.comparison.test(Operand::Text(&unquote(text).unwrap_or_default())),
        }
    }
}

enum Step<'a> {
    Member(&'a str),
    Element(usize),
}

/// The best verdict on a member or an element. It builds no tree, which could be very large.
struct AnyChild<'a>(&'a dyn Fn(Step<'_>, &RawValue) -> Verdict);

impl<'de> Visitor<'de> for AnyChild<'_> {
    type Value = Verdict;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Verdict, A::Error> {
        let mut best = Verdict::Absent;
        while let Some((name, child)) = members.next_entry::<Cow<'_, str>, &RawValue>()? {
            if best != Verdict::Yes {
                best = best.max(self.0(Step::Member(&name), child));
            }
        }
        Ok(best)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Verdict, A::Error> {
        let (mut best, mut at) = (Verdict::Absent, 0);
        while let Some(child) = elements.next_element::<&RawValue>()? {
            if best != Verdict::Yes {
                (best, at) = (best.max(self.0(Step::Element(at), child)), at + 1);
            }
        }
        Ok(best)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds(filter: &str, value: Option<&str>) -> bool {
        let all = parse(filter).unwrap_or_else(|error| panic!("{}", error.message));
        all.iter().all(|one| one.test_bytes(value.map(str::as_bytes)) == Verdict::Yes)
    }

    #[test]
    fn values_are_compared_exactly_or_reported_as_incomparable() {
        let record = br#"{"sum": 0.10000000000000000001, "at": "2026-01-31T12:00:00.500Z",
            "took": "10s", "raw": {"hex": "3931"}, "any": {"long": 5}, "town": "Ems",
            "id": "00112233-4455-6677-8899-aabbccddeeff", "mixed": ["a", 3]}"#;
        let verdict = |filter: &str, bytes: &[u8]| {
            parse(filter).expect(filter).remove(0).test_bytes(Some(bytes))
        };
        let each = |filters: &str, test: fn(Verdict) -> bool| {
            for filter in filters.split(" | ") {
                assert!(test(verdict(filter, record)), "{filter}: {:?}", verdict(filter, record));
            }
        };
        let yes = |verdict| verdict == Verdict::Yes;
        each(r#"value.sum > 0.1 | value.sum < "2e-1" | value.any > 4 | value.mixed < 4"#, yes);
        each(r#"value.at > "2026-01-31T12:00:00Z" | value.at < 2026-01-31T12:00-01:00"#, yes);
        each("value.at = 2026-01-31 | value.took > 9s | value.town != 5 | value.raw != null", yes);
        each("value.id = 00112233-4455-6677-8899-AABBCCDDEEFF | value.raw.hex = 3931", yes);
        each("value.sum = 0.1 | value.at > 2026-01-31 | value.any > 5", |it| it == Verdict::No);
        each("value.summ > 0 | value.sum.x = 1", |verdict| verdict == Verdict::Absent);
        let is_incomparable = |verdict| matches!(verdict, Verdict::Incomparable(_));
        each("value.raw < 100 | value.raw != 91 | value.town > 1 | value.sum > a", is_incomparable);
        each(
            "value.at > 2026 | value.at > today | value.at < 10s | value.mixed > 4",
            is_incomparable,
        );
        assert!(is_incomparable(verdict("value = 42", &42_i64.to_be_bytes())));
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
