//! Numbers and lists in messages.

use std::fmt::Display;

/// "1 record", "12 records".
pub fn count(number: u64, what: &str) -> String {
    format!("{number} {what}{}", if number == 1 { "" } else { "s" })
}

/// Names separated by commas.
pub fn names(all: impl IntoIterator<Item = impl Display>) -> String {
    all.into_iter().map(|name| name.to_string()).collect::<Vec<_>>().join(", ")
}
