//! The operations of the registry. A lookup is a function of the state, and a change yields the
//! records to append. Subjects are in their [canonical](State::canonical) spelling.
//!
//! Clients and their users match on error messages, so these begin with Confluent's phrases.

mod compatibility;
mod delete;
mod languages;
mod look_up;
mod register;
mod settings;
#[cfg(test)]
mod tests;

pub use compatibility::compare;
pub use delete::{delete_subject, delete_version};
pub use languages::{DEFERRED, Languages, NoWorkers};
pub use look_up::{SchemaRequest, look_up};
pub use register::register;
pub use settings::{config_changes, delete_config, set_config, set_mode};

use super::record::{Entry, Record};
use super::state::State;
use super::subject::{GLOBAL, WILDCARD, split};
use super::{
    INVALID_SUBJECT, INVALID_VERSION, NOT_PERMITTED, SCHEMA_UNKNOWN, SUBJECT_UNKNOWN,
    VERSION_UNKNOWN,
};
use crate::error::ApiError;
use std::sync::Arc;

/// The longest subject name.
const SUBJECT_BYTES_MAX: usize = 1024;

/// The records of a change, and its result.
pub type Change<T> = Result<(Vec<Record>, T), ApiError>;

/// The error for a subject without versions.
pub fn subject_unknown(subject: &str) -> ApiError {
    ApiError::new(SUBJECT_UNKNOWN, format!("Subject '{subject}' not found."))
}

/// The error for an ID without versions.
pub fn id_unknown(id: impl std::fmt::Display) -> ApiError {
    ApiError::new(SCHEMA_UNKNOWN, format!("Schema {id} not found"))
}

fn version_unknown(version: &str) -> ApiError {
    ApiError::new(VERSION_UNKNOWN, format!("Version {version} not found."))
}

/// Fails unless the subject has versions.
pub fn subject_of(state: &State, subject: &str, deleted: bool) -> Result<(), ApiError> {
    state.versions(subject, deleted).next_back().map(drop).ok_or_else(|| subject_unknown(subject))
}

/// The number of a version; `None` for the latest.
fn parse_version(version: &str) -> Result<Option<i32>, ApiError> {
    match version.parse() {
        Ok(number @ 1..) => Ok(Some(number)),
        Ok(-1) => Ok(None),
        _ if version.eq_ignore_ascii_case("latest") => Ok(None),
        _ => {
            let why = format!(
                "The specified version '{version}' is not a valid version id. Use a number from 1 \
                 to {}, or \"latest\"",
                i32::MAX
            );
            Err(ApiError::new(INVALID_VERSION, why))
        }
    }
}

/// A version by its number, or the `latest`.
pub fn version_of(
    state: &State,
    subject: &str,
    version: &str,
    deleted: bool,
) -> Result<Arc<Entry>, ApiError> {
    let number = parse_version(version)?;
    subject_of(state, subject, deleted)?;
    let found = match number {
        None => state.versions(subject, deleted).next_back(),
        Some(number) => state.version(subject, number).filter(|found| deleted || !found.deleted),
    };
    found.cloned().ok_or_else(|| version_unknown(version))
}

/// Refuses a name under which nothing new may be stored. A scope may also be a whole context.
fn check_name(state: &State, name: &str, is_scope: bool) -> Result<(), ApiError> {
    let (context, subject) = split(name);
    let why = if state.versions(name, true).next().is_some() {
        return Ok(());
    } else if name.len() > SUBJECT_BYTES_MAX || (subject.is_empty() && !is_scope) {
        format!("It must have 1 to {SUBJECT_BYTES_MAX} bytes")
    } else if name.contains('\0') {
        "It must not contain NUL".to_owned()
    } else if name.starts_with(WILDCARD) || (context == GLOBAL && !subject.is_empty()) {
        "Its context is reserved".to_owned()
    } else {
        return Ok(());
    };
    let why = format!("The specified subject '{name}' is not valid. {why}");
    Err(ApiError::new(INVALID_SUBJECT, why))
}

fn may_write(state: &State, scope: &str) -> Result<(), ApiError> {
    let mode = state.mode_of(scope);
    if !mode.starts_with("READONLY") {
        return Ok(());
    }
    let what = if scope.is_empty() { "The registry".into() } else { format!("Subject {scope}") };
    let why = format!("{what} is in read-only mode ({mode}); change that with PUT /mode");
    Err(ApiError::new(NOT_PERMITTED, why))
}

/// Names the stored version that was involved in a failure.
fn at_version(entry: &Entry, ApiError { code, message }: ApiError) -> ApiError {
    ApiError::new(code, format!("comparing with version {}: {message}", entry.version))
}
