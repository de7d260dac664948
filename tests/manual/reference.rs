//! The reference tables of the manual, generated from the tables in the code.
//!
//! `UPDATE_EXPECT=1 cargo test --test house manual::reference` rewrites them.

use super::read;
use crate::shell::root;
use sordini_core::api;
use sordini_core::config::group::GROUP;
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

fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let mut table = format!("| {} |\n|{}\n", header.join(" | "), "---|".repeat(N));
    for row in rows {
        table += &format!("| {} |\n", row.map(|cell| cell.replace('|', "\\|")).join(" | "));
    }
    table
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

fn values(row: &Row) -> String {
    let kind = format!("{:?}", row.kind).to_lowercase();
    match row.check {
        Check::Any | Check::GzipLevel | Check::Replicas => kind,
        Check::Min(min) => format!("{kind}, at least {min}"),
        Check::Range(min, max) => format!("{kind}, {min} to {max}"),
        Check::OneOf(allowed) => codes(allowed.iter().copied()),
        Check::Each(allowed) => format!("list of {}", codes(allowed.iter().copied())),
        Check::Off => code("false"),
    }
}

/// The broker keys of all tables, sorted by name.
fn broker_keys() -> impl Iterator<Item = &'static Row> {
    let rows = BROKER_TABLES.into_iter().flatten().map(|row| (row.name, row));
    rows.collect::<BTreeMap<_, _>>().into_values()
}

fn topic_keys() -> String {
    let rows = TOPIC.iter().map(|row| {
        let sources = codes(row.sources.iter().map(|(key, _)| *key));
        [code(row.name), description(row.doc), default(row), values(row), sources]
    });
    table(["key", "description", "default", "values", "broker default"], rows)
}

fn group_keys() -> String {
    let rows = GROUP.iter().map(|row| {
        let bounds = format!("{} to {}", code(row.bounds.0), code(row.bounds.1));
        [code(row.name), description(row.doc), code(row.source), bounds]
    });
    table(["key", "description", "broker default", "bounds"], rows)
}

/// Whether the row of a topic key already says everything about this broker key.
fn repeats_topic_key(row: &Row) -> bool {
    let is_same = |topic: &Row| {
        topic.sources == [(row.name, 1)]
            && (topic.default, topic.kind, topic.check) == (row.default, row.kind, row.check)
    };
    row.mode == Mode::ClusterWide && TOPIC.iter().any(is_same)
}

fn obeyed_keys(is_dynamic: bool) -> String {
    let rows = broker_keys().filter(|row| row.fate == Fate::Obeyed && !repeats_topic_key(row));
    let rows = rows.filter(|row| row.is_dynamic() == is_dynamic).map(|row| {
        let scope = if row.mode == Mode::PerBroker { " (per broker)" } else { "" };
        [code(row.name) + scope, description(row.doc), default(row), values(row)]
    });
    table(["key", "description", "default", "values"], rows)
}

fn restricted_keys() -> String {
    let rows = broker_keys().filter_map(|row| {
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
        Some([code(row.name), description(row.doc), accepted])
    });
    table(["key", "reason", "accepted values"], rows)
}

/// The keys with one fate, a row for each distinct reason.
fn keys_without_effect(fate: Fate) -> String {
    let mut by_reason = BTreeMap::<&str, Vec<&str>>::new();
    for row in broker_keys().filter(|row| row.fate == fate) {
        by_reason.entry(row.doc).or_default().push(row.name);
    }
    let mut rows: Vec<_> =
        by_reason.into_iter().map(|(reason, keys)| [codes(keys), description(reason)]).collect();
    rows.sort();
    table(["keys", "reason"], rows.into_iter())
}

#[test]
fn the_configuration_reference_matches_the_key_tables() {
    let sections = [
        ("topic keys", topic_keys()),
        ("group keys", group_keys()),
        ("dynamic keys", obeyed_keys(true)),
        ("static keys", obeyed_keys(false)),
        ("restricted keys", restricted_keys()),
        ("warned keys", keys_without_effect(Fate::Warned)),
        ("irrelevant keys", keys_without_effect(Fate::Irrelevant)),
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
        [row.key.to_string(), row.name.into(), versions(&row.versions), acls]
    });
    let unsupported = APIS.iter().filter(|known| api::row(known.key.0).is_none());
    let unsupported = unsupported.map(|known| [known.key.0.to_string(), known.name.into()]);
    let sections = [
        ("supported", table(["key", "API", "versions", "ACLs checked"], supported)),
        ("unsupported", table(["key", "API"], unsupported)),
    ];
    expect("docs/apis.md", &sections);
}
