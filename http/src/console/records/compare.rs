//! Compares a field with a filter's literal by what both mean, or says that it cannot.

use crate::registry::values::{Decimal, Temporal, from_uuid};
use std::cmp::Ordering;

/// The result of a condition. Of several elements, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The record has no such field.
    Absent,
    /// It does not hold.
    No,
    /// The field cannot be compared with the literal, for this reason.
    Incomparable(&'static str),
    /// It holds.
    Yes,
}

impl Verdict {
    /// Whether the record is known not to match.
    pub fn excludes(self) -> bool {
        self <= Verdict::No
    }
}

impl From<bool> for Verdict {
    fn from(holds: bool) -> Verdict {
        if holds { Verdict::Yes } else { Verdict::No }
    }
}

/// What a record has at the end of a path.
#[derive(Clone, Copy, Debug)]
pub enum Operand<'a> {
    /// Null.
    Null,
    /// A JSON number.
    Number(&'a str),
    /// Text, which may spell a number or a time.
    Text(&'a str),
    /// The text of a JSON object.
    Object(&'a str),
    /// What is left of bytes that are not text.
    Binary(&'a str),
}

/// An operator and its literal.
#[derive(Debug)]
pub struct Comparison {
    operator: String,
    literal: String,
    is_quoted: bool,
    number: Option<Decimal>,
    temporal: Option<Temporal>,
}

impl Comparison {
    /// A quoted literal is compared with text as text, even if both look like numbers.
    pub fn new(operator: &str, literal: String, is_quoted: bool) -> Comparison {
        let (number, temporal) = (Decimal::parse(&literal), Temporal::parse(&literal));
        Comparison { operator: operator.to_owned(), literal, is_quoted, number, temporal }
    }

    /// Whether the literal could be the number that stores a time. A shorter one may be a year.
    pub fn may_be_stored_time(&self) -> bool {
        self.number.is_some() && self.literal.len() > 4
    }

    /// Tests a field.
    pub fn test(&self, field: Operand<'_>) -> Verdict {
        let is_null = !self.is_quoted && self.literal == "null";
        let order = match field {
            Operand::Null => return self.verdict(is_null.then_some(Ordering::Equal)),
            _ if is_null => return self.verdict(None),
            Operand::Number(text)
            | Operand::Text(text)
            | Operand::Object(text)
            | Operand::Binary(text)
                if self.operator == "~" =>
            {
                return text.to_lowercase().contains(&self.literal.to_lowercase()).into();
            }
            Operand::Object(_) => Err("the field is an object; name one of its members"),
            Operand::Binary(_) if self.number.is_some() || !self.is_equality() => {
                Err("the field is binary; choose a format for it")
            }
            Operand::Number(text) => match Decimal::parse(text).zip(self.number.as_ref()) {
                Some((field, literal)) => Ok(Some(field.compare(literal))),
                None if self.is_equality() && self.temporal.is_none() => Ok(None),
                None => Err("the field is a number, and the filter's value is not"),
            },
            Operand::Text(text) | Operand::Binary(text) => self.order_text(text),
        };
        order.map_or_else(Verdict::Incomparable, |order| self.verdict(order))
    }

    /// None if they differ, without an order.
    fn order_text(&self, text: &str) -> Result<Option<Ordering>, &'static str> {
        let number = self.number.as_ref().filter(|_| !self.is_quoted);
        if let Some(literal) = number
            && let Some(field) = Decimal::parse(text)
        {
            return Ok(Some(field.compare(literal)));
        }
        match (Temporal::parse(text), self.temporal) {
            (Some(field), Some(literal)) => {
                field.compare(literal).map(Some).ok_or_else(|| describe(field))
            }
            (Some(field), None) if number.is_some() || !self.is_quoted && !self.is_equality() => {
                Err(describe(field))
            }
            _ if self.is_equality() => {
                let is_uuid = from_uuid(text).is_some() && text.eq_ignore_ascii_case(&self.literal);
                Ok((is_uuid || text == self.literal).then_some(Ordering::Equal))
            }
            _ if number.is_some() || !self.is_quoted && self.temporal.is_some() => {
                Err("the field is text; quote the filter's value to compare it as text")
            }
            _ => Ok(Some(text.cmp(&self.literal))),
        }
    }

    fn is_equality(&self) -> bool {
        !self.operator.starts_with(['<', '>'])
    }

    fn verdict(&self, order: Option<Ordering>) -> Verdict {
        Verdict::from(match &*self.operator {
            "!=" => order != Some(Ordering::Equal),
            "<" => order.is_some_and(Ordering::is_lt),
            "<=" => order.is_some_and(Ordering::is_le),
            ">" => order.is_some_and(Ordering::is_gt),
            ">=" => order.is_some_and(Ordering::is_ge),
            _ => order == Some(Ordering::Equal),
        })
    }
}

fn describe(field: Temporal) -> &'static str {
    match field {
        Temporal::Date(_) => "the field is a date; write one such as 2026-01-31",
        Temporal::Time(_) => "the field is a time of day; write one such as 12:30:00",
        Temporal::Instant(_) => "the field is a timestamp; write one such as 2026-01-31T12:30:00Z",
        Temporal::Local(_) => "the field is a local timestamp; write one such as 2026-01-31T12:30",
        Temporal::Duration(0, ..) => "the field is a duration; write one such as 1.5s or 7d",
        Temporal::Duration(..) => "the field is a duration with months; write one such as P1M2D",
    }
}
