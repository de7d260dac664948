//! Filters, orders, pages and sums of the console's lists.
//!
//! Offsets and whatever derives from them are sent as strings, which JavaScript does not round.

use crate::error::ApiError;
use serde::Deserialize;
use serde_json::{Value, json};
use std::cmp::Reverse;

/// Rows per page.
const PAGE_ROWS: usize = 50;
/// The longest name that Kafka's protocol can carry.
const NAME_BYTES_MAX: usize = i16::MAX as usize;

/// The query of a list.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ListQuery {
    /// Text that the names must contain, in any case.
    filter: String,
    /// Counted from 1.
    page: usize,
}

impl ListQuery {
    /// A query from the parts of a larger one.
    pub fn new(filter: &str, page: usize) -> ListQuery {
        ListQuery { filter: filter.to_owned(), page }
    }

    /// Whether it has a filter.
    pub fn is_filtered(&self) -> bool {
        !self.filter.is_empty()
    }

    /// Whether a name passes the filter.
    pub fn matches(&self, name: &str) -> bool {
        self.filter.is_empty() || name.to_lowercase().contains(&self.filter.to_lowercase())
    }

    /// The rows of the page, or of the last one if there are fewer, and where they lie.
    pub fn cut<'a, T>(&self, all: &'a [T]) -> (&'a [T], Value) {
        let pages = all.len().div_ceil(PAGE_ROWS).max(1);
        let page = self.page.clamp(1, pages);
        let rows = all.chunks(PAGE_ROWS).nth(page - 1).unwrap_or_default();
        (rows, json!({ "page": page, "pages": pages, "total": all.len() }))
    }
}

/// The column that orders a whole list before it is paged; descending after a `-`.
#[derive(Debug, Default, Deserialize)]
pub struct Sort(String);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum SortKey {
    Number(i64),
    Text(String),
}

impl Sort {
    fn column(&self) -> &str {
        self.0.strip_prefix('-').unwrap_or(&self.0)
    }

    /// Whether it is by one of these columns.
    pub fn is_by(&self, columns: &[&str]) -> bool {
        columns.contains(&self.column())
    }

    /// Orders items by a member of their rows, such as `lag` or `health.offline`. Unknown values
    /// come last, and equal ones keep their order.
    pub fn apply<T>(
        &self,
        all: &mut [T],
        columns: &[&str],
        row: impl Fn(&T) -> Value,
    ) -> Result<(), ApiError> {
        if self.0.is_empty() {
            return Ok(());
        }
        if !self.is_by(columns) {
            let why = format!("this list can be sorted by {}", columns.join(", "));
            return Err(ApiError::new(400, why));
        }
        all.sort_by_cached_key(|item| {
            let row = row(item);
            let cell = self.column().split('.').fold(&row, |value, name| &value[name]);
            let key = match cell.get("value").unwrap_or(cell) {
                // Small counts and rates; whatever may need 64 bits is a string.
                Value::Number(number) => number.as_f64().map(|n| SortKey::Number((n * 1e3) as i64)),
                Value::String(text) => {
                    Some(text.parse().map_or_else(|_| SortKey::Text(text.clone()), SortKey::Number))
                }
                _ => None,
            };
            match self.0.starts_with('-') {
                true => (key.is_none(), None, Reverse(key)),
                false => (key.is_none(), key, Reverse(None)),
            }
        });
        Ok(())
    }
}

/// The query of a list that can be sorted.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SortedQuery {
    filter: String,
    page: usize,
    /// Its order.
    pub sort: Sort,
}

impl SortedQuery {
    /// Its filter and page.
    pub fn list(&self) -> ListQuery {
        ListQuery::new(&self.filter, self.page)
    }
}

/// A sum of which some terms may be unknown.
#[derive(Clone, Copy, Debug, Default)]
pub struct Total {
    sum: i64,
    known: usize,
    unknown: usize,
}

impl Total {
    /// The sum, if all terms are known.
    pub fn exact(self) -> Option<i64> {
        (self.unknown == 0).then_some(self.sum)
    }

    /// The sum of the known terms, unless all are unknown.
    pub fn at_least(self) -> Option<i64> {
        (self.known > 0 || self.unknown == 0).then_some(self.sum)
    }

    /// `value` is null if no term is known, and a lower bound unless `unknown` is 0.
    pub fn to_json(self) -> Value {
        json!({ "value": long(self.at_least()), "unknown": self.unknown })
    }
}

impl FromIterator<Option<i64>> for Total {
    fn from_iter<I: IntoIterator<Item = Option<i64>>>(terms: I) -> Total {
        terms.into_iter().fold(Total::default(), |total, term| match term {
            Some(n) => Total { sum: total.sum.saturating_add(n), known: total.known + 1, ..total },
            None => Total { unknown: total.unknown + 1, ..total },
        })
    }
}

/// A 64-bit number as a string, or null.
pub fn long(number: impl Into<Option<i64>>) -> Value {
    json!(number.into().map(|number| number.to_string()))
}

/// Refuses a name that no request could carry.
pub fn check_name(name: &str) -> Result<(), ApiError> {
    match name.len() {
        0..=NAME_BYTES_MAX => Ok(()),
        _ => Err(ApiError::new(400, format!("a name has at most {NAME_BYTES_MAX} bytes"))),
    }
}

/// Parses `0,3-5` for a topic of `count` partitions. An empty text selects all.
pub fn select_partitions(text: &str, count: usize) -> Result<Vec<i32>, ApiError> {
    let mut selected = vec![text.trim().is_empty(); count];
    for part in text.split(',').filter(|_| !text.trim().is_empty()) {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let [first, last] = [first, last].map(|number| number.trim().parse::<usize>().ok());
        let range = first.zip(last).filter(|(first, last)| first <= last && *last < count);
        let (first, last) = range.ok_or_else(|| {
            let last = count.saturating_sub(1);
            let why = format!("expected partitions from 0 to {last}, as in 0,2-4, got {part:?}");
            ApiError::new(400, why)
        })?;
        selected[first..=last].fill(true);
    }
    Ok((0..).zip(selected).filter(|(_, is_in)| *is_in).map(|(index, _)| index).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_selected_by_numbers_and_ranges() {
        assert_eq!(select_partitions("", 3), Ok(vec![0, 1, 2]));
        assert_eq!(select_partitions("4, 0,3-4", 6), Ok(vec![0, 3, 4]));
        for wrong in ["6", "-1", "2-1", "0-99999999999", "a", "1,"] {
            assert!(select_partitions(wrong, 6).is_err(), "{wrong}");
        }
    }

    #[test]
    fn rows_are_sorted_by_value_with_unknown_ones_last() {
        let sorted = |sort: &str| {
            let mut all = [Some(10), None, Some(9), Some(100)];
            let row = |n: &Option<i64>| json!({ "lag": Total::from_iter([*n]).to_json() });
            Sort(sort.into()).apply(&mut all, &["lag"], row).map(|()| all)
        };
        assert_eq!(sorted("lag"), Ok([Some(9), Some(10), Some(100), None]));
        assert_eq!(sorted("-lag"), Ok([Some(100), Some(10), Some(9), None]));
        assert!(sorted("size").is_err_and(|error| error.code == 400));
    }

    #[test]
    fn a_partial_sum_is_not_shown_as_the_whole() {
        let total = |terms: &[Option<i64>]| Total::from_iter(terms.iter().copied()).to_json();
        assert_eq!(total(&[]), json!({ "value": "0", "unknown": 0 }));
        assert_eq!(total(&[Some(2), None]), json!({ "value": "2", "unknown": 1 }));
        assert_eq!(total(&[None]), json!({ "value": null, "unknown": 1 }));
    }
}
