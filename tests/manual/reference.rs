//! The reference tables of the manual, generated from the tables in the code.
//!
//! `UPDATE_EXPECT=1 cargo test --test house manual::reference` rewrites them.

use super::read;
use crate::shell::root;
use sordini_core::api;
use sordini_core::config::group::{GROUP, GroupRow};
use sordini_core::config::table::{
    BROKER_TABLES, Check, DERIVED_DEFAULTS, Fate, Mode, Row, Satisfied, TOPIC,
};
use sordini_wire::api::APIS;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Compares the marked sections of a page with what they must hold, or rewrites them.
fn expect(path: &str, sections: &[(&str, String)]) {
    let current = read(path);
    let mut expected = current.clone();
    for (name, content) in sections {
        let begin = format!("<!-- generated: {name} -->\n");
        let start = expected.find(&begin).expect("a marker for each section") + begin.len();
        let length = expected[start..].find("<!-- end -->").expect("an end marker");
        expected.replace_range(start..start + length, &format!("\n{content}\n"));
    }
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        return std::fs::write(root().join(path), expected).expect("written");
    }
    assert!(
        current == expected,
        "{path} is stale: UPDATE_EXPECT=1 cargo test --test house manual::reference"
    );
}

/// Breaks a text into lines of at most 100 columns.
fn wrap(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < 100 => *line += &format!(" {word}"),
            _ => lines.push(word.into()),
        }
    }
    lines.join("\n") + "\n"
}

fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let mut text = format!("| {} |\n|{}\n", header.join(" | "), "---|".repeat(N));
    for row in rows {
        text += &format!("| {} |\n", row.map(|cell| cell.replace('|', "\\|")).join(" | "));
    }
    text
}

fn code(text: &str) -> String {
    if text.is_empty() { "empty".into() } else { format!("`{text}`") }
}

fn codes<'a>(texts: impl IntoIterator<Item = &'a str>) -> String {
    texts.into_iter().map(code).collect::<Vec<_>>().join(", ")
}

/// Keeps Markdown from reading a description's `__` and `*` as emphasis, or `$` as math.
fn description(doc: &str) -> String {
    doc.replace("__", "\\_\\_").replace('*', "\\*").replace('$', "\\$")
}

fn default(row: &Row) -> String {
    match DERIVED_DEFAULTS.contains(&row.name) {
        true => "derived".into(),
        false => row.default.map_or("unset".into(), code),
    }
}

/// The values that a key allows, unless they are obvious.
fn values(row: &Row) -> Option<String> {
    Some(match row.check {
        Check::Any | Check::GzipLevel | Check::Replicas | Check::Min(0 | 1) => return None,
        Check::Min(min) => format!("at least {min}"),
        Check::Range(min, max) => format!("{min} to {max}"),
        Check::OneOf(allowed) => format!("one of {}", codes(allowed.iter().copied())),
        Check::Each(allowed) => format!("a list of {}", codes(allowed.iter().copied())),
        Check::Off => "only `false`".into(),
    })
}

/// A key with its default and values, for use within a cell.
fn signature(row: &Row) -> String {
    let values = values(row).map(|values| format!("; {values}")).unwrap_or_default();
    format!("{} ({}{values})", code(row.name), default(row))
}

const KEY_COLUMNS: [&str; 3] = ["key", "default", "description"];

/// A key, what it does, and the broker keys that belong to it.
fn entry(row: &Row, related: &[String]) -> [String; 3] {
    let mut sentences = vec![description(row.doc)];
    sentences.extend(values(row).map(|values| format!("Values: {values}.")));
    sentences.extend((row.mode == Mode::PerBroker).then(|| "Set per broker.".to_owned()));
    sentences.extend((!related.is_empty()).then(|| format!("Broker: {}.", related.join(", "))));
    [code(row.name), default(row), sentences.join(" ")]
}

/// The broker keys of all tables, sorted by name.
fn broker_keys() -> impl Iterator<Item = &'static Row> {
    let rows = BROKER_TABLES.into_iter().flatten().map(|row| (row.name, row));
    rows.collect::<BTreeMap<_, _>>().into_values()
}

fn topic_keys() -> String {
    table(
        KEY_COLUMNS,
        TOPIC.iter().map(|row| {
            let sources: Vec<_> = row.sources.iter().map(|(key, _)| code(key)).collect();
            entry(row, &sources)
        }),
    )
}

/// The broker keys with the default and the bounds of a group key.
fn keys_of_group_key(row: &GroupRow) -> [&'static str; 3] {
    [row.source, row.bounds.0, row.bounds.1]
}

fn group_keys() -> String {
    table(
        KEY_COLUMNS,
        GROUP.iter().map(|row| {
            let related =
                keys_of_group_key(row).map(|key| broker_keys().find(|row| row.name == key));
            let related: Vec<_> = related.into_iter().flatten().map(signature).collect();
            entry(&row.spec(), &related)
        }),
    )
}

/// Whether the row of a topic key already says everything about this broker key.
fn repeats_topic_key(row: &Row) -> bool {
    let is_same = |topic: &Row| {
        topic.sources == [(row.name, 1)]
            && (topic.default, topic.kind, topic.check) == (row.default, row.kind, row.check)
    };
    row.mode == Mode::ClusterWide && TOPIC.iter().any(is_same)
}

/// Whether the entry of a group key already says everything about this broker key.
fn repeats_group_key(row: &Row) -> bool {
    !row.is_dynamic() && GROUP.iter().flat_map(keys_of_group_key).any(|key| key == row.name)
}

fn obeyed_keys(is_dynamic: bool) -> String {
    let rows = broker_keys()
        .filter(|row| row.fate == Fate::Obeyed && row.is_dynamic() == is_dynamic)
        .filter(|row| !repeats_topic_key(row) && !repeats_group_key(row));
    table(KEY_COLUMNS, rows.map(|row| entry(row, &[])))
}

/// Lists keys with their reasons, a row for each distinct reason.
fn by_reason(keys: impl Iterator<Item = (String, &'static str)>) -> String {
    let mut reasons = BTreeMap::<&str, Vec<String>>::new();
    for (key, reason) in keys {
        reasons.entry(reason.trim_end_matches('.')).or_default().push(key);
    }
    let mut items: Vec<_> = reasons
        .into_iter()
        .map(|(reason, keys)| [keys.join(", "), description(reason) + "."])
        .collect();
    items.sort();
    table(["keys", "reason"], items.into_iter())
}

fn restricted_keys() -> String {
    table(
        ["key", "accepted values", "reason"],
        broker_keys().filter_map(|row| {
            let Fate::Fixed(satisfied) = row.fate else { return None };
            let accepted = match satisfied {
                Satisfied::Default => default(row),
                Satisfied::Also(others) => {
                    format!("{}, {}", default(row), codes(others.iter().copied()))
                }
                Satisfied::AtMost(max) => format!("at most {max}"),
                Satisfied::AtLeast(min) => format!("at least {min}"),
                Satisfied::All => "any".into(),
            };
            Some([code(row.name), accepted, description(row.doc)])
        }),
    )
}

fn ignored_keys(fate: Fate) -> String {
    let rows = broker_keys().filter(|row| row.fate == fate);
    by_reason(rows.map(|row| (code(row.name), row.doc)))
}

#[test]
fn the_configuration_reference_matches_the_key_tables() {
    let sections = [
        ("topic keys", topic_keys()),
        ("group keys", group_keys()),
        ("dynamic keys", obeyed_keys(true)),
        ("static keys", obeyed_keys(false)),
        ("restricted keys", restricted_keys()),
        ("warned keys", ignored_keys(Fate::Warned)),
        ("irrelevant keys", ignored_keys(Fate::Irrelevant)),
    ];
    expect("docs/config-reference.md", &sections);
}

fn versions(range: &RangeInclusive<i16>) -> String {
    match (range.start(), range.end()) {
        (first, last) if first == last => first.to_string(),
        (first, last) => format!("{first}-{last}"),
    }
}

#[test]
fn the_api_reference_matches_the_api_table() {
    let supported = api::TABLE.iter().map(|row| {
        let acls = row.asks.iter().map(|alternatives| {
            let names =
                alternatives.iter().map(|(op, kind)| format!("{} on {}", op.word(), kind.word()));
            names.collect::<Vec<_>>().join(" or ")
        });
        let acls = acls.collect::<Vec<_>>().join("; ");
        [row.name.to_string(), row.key.to_string(), versions(&row.versions), acls]
    });
    let unsupported = APIS.iter().filter(|known| api::row(known.key.0).is_none());
    let unsupported = unsupported.map(|known| format!("{} ({})", known.name, known.key.0));
    let unsupported = wrap(&unsupported.collect::<Vec<_>>().join(", "));
    let supported = table(["API", "key", "versions", "ACLs"], supported);
    let sections = [("supported", supported), ("unsupported", unsupported)];
    expect("docs/apis.md", &sections);
}
