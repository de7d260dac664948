//! Faults files: TOML with a `[[fault]]` table for each fault.

use crate::testing::Fault;
use anyhow::{Context, Result};
use serde::Deserialize;

/// Fields in the order in which people read a fault. Others follow.
const FIRST_FIELDS: [&str; 4] = ["note", "match", "when", "do"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FaultsFile {
    #[serde(default)]
    fault: Vec<Fault>,
}

/// Reads and validates the text of a faults file.
pub fn parse_faults(text: &str) -> Result<Vec<Fault>> {
    let faults = toml::from_str::<FaultsFile>(text).context("invalid faults file")?.fault;
    for (fault, number) in faults.iter().zip(1..) {
        fault.check().with_context(|| format!("in fault {number}"))?;
    }
    Ok(faults)
}

/// The text of a faults file, with one line for each field.
pub(super) fn format_faults(faults: &[Fault]) -> String {
    let tables: Vec<String> = faults.iter().map(|f| format!("[[fault]]\n{}", fields(f))).collect();
    tables.join("\n")
}

/// A fault in words: its note, or else its fields.
pub(super) fn describe(fault: &Fault) -> String {
    fault.note.clone().unwrap_or_else(|| fields(fault).trim_end().replace('\n', ", "))
}

fn table(fault: &Fault) -> toml::Table {
    toml::Table::try_from(fault).expect("the fault was drawn, or read from TOML")
}

fn fields(fault: &Fault) -> String {
    let defaults = table(&Fault::new(fault.kind.clone()));
    let mut fields: Vec<_> = table(fault).into_iter().collect();
    let rank = |key: &str| FIRST_FIELDS.iter().position(|first| *first == key);
    fields.retain(|(key, value)| rank(key).is_some() || defaults.get(key) != Some(value));
    fields.sort_by_key(|(key, _)| rank(key).unwrap_or(FIRST_FIELDS.len()));
    fields.iter().map(|(key, value)| format!("{key} = {value}\n")).collect()
}
