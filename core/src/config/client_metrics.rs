//! Subscriptions to client metrics (KIP-714): configuration resources with three keys.

use super::table::{Check, Row, Type, ValueError};
use crate::auth::java_regex::translate;
use crate::metadata::settings::{Settings, elements};
use crate::pattern::Pattern;

/// Each request of a client is compared with all subscriptions.
pub const SUBSCRIPTIONS_MAX: usize = 100;
/// The push interval if none is set, and of a client that nothing is wanted of, ms.
pub const INTERVAL_MS: i32 = 300_000;
/// The size of a compiled expression.
const PATTERN_BYTES_MAX: usize = 64 << 10;

/// What an expression of `match` can apply to.
pub const SELECTORS: [&str; 6] = [
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// The keys.
#[rustfmt::skip]
pub const KEYS: [Row; 3] = [
    Row::own("interval.ms", Type::Int, "300000", Check::Range(100, 3_600_000),
        "Interval in ms at which clients push. The shortest of a client's subscriptions applies."),
    Row::own("match", Type::List, "", Check::Any,
        "SELECTOR=REGEX pairs, all of which a client must match. If empty, all clients match."),
    Row::own("metrics", Type::List, "", Check::Any,
        "Prefixes of the wanted metric names, or * for all."),
];

/// Why a subscription is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubscriptionError {
    #[error("A client metrics subscription needs a name.")]
    Unnamed,
    #[error("Unknown client metrics configuration: {0}")]
    Unknown(String),
    #[error(transparent)]
    Value(#[from] ValueError),
    #[error("Illegal client matching pattern {0}: {1}")]
    Pattern(String, String),
    #[error("There are {SUBSCRIPTIONS_MAX} client metrics subscriptions: delete one first.")]
    TooMany,
}

/// The row of a key.
pub fn row(name: &str) -> Option<&'static Row> {
    KEYS.iter().find(|row| row.name == name)
}

/// Checks everything that is to be set on a subscription.
pub fn check(set: &Settings) -> Result<(), SubscriptionError> {
    for (key, value) in set {
        row(key).ok_or_else(|| SubscriptionError::Unknown(key.clone()))?.parse(value)?;
    }
    let mut seen = [false; SELECTORS.len()];
    for text in list(set, "match") {
        let wrong = |why: String| SubscriptionError::Pattern(text.to_owned(), why);
        if std::mem::replace(&mut seen[selector(text).map_err(wrong)?.0], true) {
            return Err(wrong("its selector occurs twice".into()));
        }
    }
    Ok(())
}

/// The elements of a list key.
pub fn list<'a>(set: &'a Settings, key: &str) -> impl Iterator<Item = &'a str> {
    elements(set.get(key).map_or("", String::as_str))
}

/// An element of `match`: the index of its selector, and its expression.
pub(crate) fn selector(text: &str) -> Result<(usize, Pattern), String> {
    let (name, expression) = text.split_once('=').ok_or("expected SELECTOR=REGEX")?;
    let index = SELECTORS.iter().position(|known| *known == name.trim());
    let index = index.ok_or_else(|| format!("the selectors are {}", SELECTORS.join(", ")))?;
    let compile = |text: &str| Pattern::new(text, true, PATTERN_BYTES_MAX);
    let expression = expression.trim();
    // Kafka takes Java's syntax here. The length bounds the work of translating it.
    let java = || compile(&translate(Some(expression).filter(|e| e.len() <= 256)?).ok()?).ok();
    Ok((index, compile(expression).or_else(|why| java().ok_or(why))?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pattern::Work;

    #[test]
    fn an_expression_may_have_javas_syntax() {
        let (_, mut pattern) = selector(r"client_id=\Qa.\E[\w-.]+\p{Digit}").unwrap();
        let matches = ["a.b-c1", "axb-c1"].map(|id| pattern.matches(id, &mut Work::of_a_request()));
        assert_eq!(matches, [Some(true), Some(false)]);
    }
}
