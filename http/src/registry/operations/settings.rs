//! Changes of configs and modes.

use super::delete::check_unreferenced;
use super::{Change, check_name, may_write};
use crate::error::ApiError;
use crate::registry::content::annotations::check_rules;
use crate::registry::record::Record;
use crate::registry::state::State;
use crate::registry::state::settings::{FIELDS, GROUP, LEVEL, METADATA, NORMALIZE, RULES, key};
use crate::registry::subject::{GLOBAL, context_of};
use crate::registry::{INVALID_LEVEL, INVALID_MODE, NOT_PERMITTED};
use serde_json::{Map, Value};

/// The compatibility levels.
const LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];
/// The modes. In IMPORT, requests supply IDs and versions.
const MODES: [&str; 4] = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];

/// Validates the body of a config request, and returns its fields under their stored names.
pub fn config_changes(body: Map<String, Value>) -> Result<Map<String, Value>, ApiError> {
    let invalid = |why: String| ApiError::new(INVALID_LEVEL, why);
    let mut changes = Map::new();
    for (name, mut value) in body {
        let field = if name == "compatibility" { LEVEL } else { &name };
        match (field, &mut value) {
            (_, Value::Null) if FIELDS.contains(&field) => {}
            (_, Value::Null) | ("validateFields" | "validateRules", Value::Bool(false)) => continue,
            (LEVEL, level) => {
                let known =
                    |one: &&str| level.as_str().is_some_and(|l| l.eq_ignore_ascii_case(one));
                *level = LEVELS.into_iter().find(known).map(Value::from).ok_or_else(|| {
                    let all = LEVELS.join(", ");
                    invalid(format!("Invalid compatibility level {level}. Valid values are {all}"))
                })?;
            }
            (NORMALIZE, Value::Bool(_)) | (GROUP, Value::String(_)) => {}
            (_, Value::Object(_)) if METADATA.contains(&field) => {}
            (_, rules) if RULES.contains(&field) => check_rules(rules)?,
            _ if FIELDS.contains(&field) => {
                return Err(invalid(format!("{name} cannot be {value}")));
            }
            _ => {
                let all = FIELDS[1..].join(", ");
                return Err(invalid(format!(
                    "{name:?} is not supported; set compatibility, {all}"
                )));
            }
        }
        // The level has two names, and a client may send one of them as null.
        if !(value.is_null() && changes.contains_key(field)) {
            changes.insert(field.to_owned(), value);
        }
    }
    if changes.is_empty() {
        return Err(invalid("Invalid compatibility level: the request sets nothing".to_owned()));
    }
    Ok(changes)
}

/// Changes some fields of a scope's config; null removes one.
pub fn set_config(state: &State, scope: &str, changes: &Map<String, Value>) -> Change<()> {
    check_name(state, scope, true)?;
    may_write(state, scope)?;
    let mut config = state.config(scope).cloned().unwrap_or_default();
    config.extend(key(scope).map(|subject| ("subject".to_owned(), subject.into())));
    config.extend(changes.clone());
    config.retain(|_, value| !value.is_null());
    Ok((vec![Record::Config { subject: key(scope), config: Some(config) }], ()))
}

/// Removes a scope's config.
pub fn delete_config(state: &State, scope: &str) -> Change<()> {
    may_write(state, scope)?;
    let tombstone =
        state.config(scope).map(|_| Record::Config { subject: key(scope), config: None });
    Ok((tombstone.into_iter().collect(), ()))
}

/// Sets or removes the mode of a scope.
pub fn set_mode(state: &State, scope: &str, mode: Option<&str>, force: bool) -> Change<()> {
    if let Some(mode) = mode {
        check_name(state, scope, true)?;
        if !MODES.contains(&mode) {
            let why = format!("Invalid mode {mode:?}. Valid values are {}", MODES.join(", "));
            return Err(ApiError::new(INVALID_MODE, why));
        }
    }
    let mut cleared = Vec::new();
    if mode == Some("IMPORT") && state.mode_of(scope) != "IMPORT" && !force {
        let is_meant = |name: &str| [name, context_of(name), GLOBAL].contains(&scope);
        for name in state.subjects(true).filter(|name| is_meant(name)) {
            for entry in state.versions(name, true) {
                if !entry.deleted {
                    let why = "Cannot import since found existing subjects, whose ids could \
                               collide; delete them, or add force=true";
                    return Err(ApiError::new(NOT_PERMITTED, why));
                }
                cleared.push(entry);
            }
        }
        cleared.iter().try_for_each(|entry| check_unreferenced(state, entry, true, is_meant))?;
    }
    let mode = Record::Mode { subject: key(scope), mode: mode.map(str::to_owned) };
    Ok((cleared.iter().map(|entry| entry.tombstone()).chain([mode]).collect(), ()))
}
