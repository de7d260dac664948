//! Which typed fields a key changes.

use super::{another, typed};
use std::collections::{BTreeMap, BTreeSet};

/// A field of a typed configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Field {
    /// The struct that has it.
    owner: String,
    /// The field that holds that struct.
    parent: String,
    name: String,
}

/// The innermost fields of what `{:#?}` has printed, each with its lines.
fn fields(printed: &str) -> BTreeMap<Field, String> {
    let mut all = BTreeMap::<Field, String>::new();
    // The lines above that are still open: their indentation, field name and struct name.
    let mut open: Vec<(usize, Option<&str>, Option<&str>)> = Vec::new();
    for line in printed.lines().filter(|line| !line.trim().starts_with(['}', ']', ')'])) {
        let (text, depth) = (line.trim(), line.len() - line.trim_start().len());
        open.retain(|(above, ..)| *above < depth);
        let is_in_struct = open.last().is_some_and(|(.., kind)| kind.is_some());
        let name = text.split_once(": ").map(|(name, _)| name).filter(|_| is_in_struct);
        let kind = text.strip_suffix(" {").and_then(|rest| rest.rsplit(' ').next());
        open.push((depth, name, kind.filter(|kind| kind.starts_with(char::is_uppercase))));
        let Some(at) = open.iter().rposition(|(_, name, _)| name.is_some()) else { continue };
        let parent = open[..at].iter().rev().find_map(|(_, name, _)| *name).unwrap_or("config");
        let [owner, name] = [open[at - 1].2, open[at].1].map(|word| word.expect("seen").into());
        all.entry(Field { owner, parent: parent.into(), name }).or_default().push_str(text);
    }
    all
}

fn changed(before: &str, after: &str) -> BTreeSet<Field> {
    let (before, after) = (fields(before), fields(after));
    let all = before.keys().chain(after.keys());
    all.filter(|field| before.get(field) != after.get(field)).cloned().collect()
}

/// `BrokerConfig` is built once, at startup, so a key that changes it is not dynamic.
#[test]
fn no_dynamic_key_is_read_only_at_startup() {
    // Their readers look at the metadata first, and fall back on these fields.
    let is_fallback = |field: &Field| {
        ["Capacity", "ConnectionLimits"].contains(&&*field.owner) || field.name == "is_cordoned"
    };
    let plain = format!("{:#?}", typed(None));
    for row in super::given_keys().filter(|row| row.is_dynamic()) {
        let set = format!("{:#?}", typed(Some((row.name, &another(row)))));
        assert!(changed(&plain, &set).iter().all(is_fallback), "{}", row.name);
    }
}
