//! The operations of the registry. A lookup is a function of the state, and a change yields the
//! records to append.

use super::content::Content;
use super::record::{Entry, Record};
use super::session::{Checked, Session};
use super::state::{LEVEL, State, is_in_context};
use super::worker::protocol::REASONS_MAX;
use super::{
    IN_USE, INCOMPATIBLE, INVALID_LEVEL, INVALID_MODE, INVALID_SCHEMA, INVALID_VERSION,
    NOT_DELETED, NOT_PERMITTED, SCHEMA_UNKNOWN, SUBJECT_DELETED, SUBJECT_NOT_DELETED,
    SUBJECT_UNKNOWN, VERSION_DELETED, VERSION_UNKNOWN,
};
use crate::error::ApiError;
use serde::Deserialize;
use serde_json::Map;
use std::sync::Arc;

/// The compatibility levels.
pub const LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];
/// The modes. In IMPORT, requests supply IDs and versions.
pub const MODES: [&str; 4] = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];
/// The longest subject name.
const SUBJECT_BYTES_MAX: usize = 1024;

/// The records of a change, and its result.
pub type Change<T> = Result<(Vec<Record>, T), ApiError>;

/// The body of a request that submits a schema.
#[derive(Clone, Debug, Deserialize)]
pub struct SchemaRequest {
    #[serde(flatten)]
    content: Content,
    /// The ID to assign; only in IMPORT mode.
    #[serde(default)]
    id: Option<i32>,
    /// The version to assign.
    #[serde(default)]
    version: Option<i32>,
}

impl SchemaRequest {
    /// A request for the next version, with any ID.
    pub fn new(content: Content) -> SchemaRequest {
        SchemaRequest { content, id: None, version: None }
    }

    /// Whether an entry has the id and the version that were asked for, if any were.
    pub fn accepts(&self, entry: &Entry) -> bool {
        self.version.is_none_or(|version| version <= 0 || version == entry.version)
            && self.id.is_none_or(|id| id < 0 || id == entry.id)
    }
}

/// Validates and normalizes a submitted schema.
fn validate(
    session: &Session<'_>,
    state: &State,
    submitted: &SchemaRequest,
) -> Result<Checked, ApiError> {
    if submitted.content.schema.trim().is_empty() {
        return Err(ApiError::new(INVALID_SCHEMA, "the schema is empty"));
    }
    session.check(state, &submitted.content, Default::default())
}

/// The newest version of a subject that has exactly this content. Needs no worker.
fn find_exact(
    state: &State,
    subject: &str,
    content: &Content,
    deleted: bool,
) -> Option<Arc<Entry>> {
    state.versions(subject, deleted).rev().find(|entry| entry.content == *content).cloned()
}

/// The newest version of a subject that has this schema, in any spelling.
fn find(
    session: &Session<'_>,
    state: &State,
    subject: &str,
    new: &Checked,
    deleted: bool,
) -> Result<Option<Arc<Entry>>, ApiError> {
    if let Some(entry) = find_exact(state, subject, &new.content, deleted) {
        return Ok(Some(entry));
    }
    for entry in state.versions(subject, deleted).rev() {
        if entry.content.is_same_but_for_text(&new.content)
            && session.identity(state, &entry.content).map_err(|why| at_version(entry, why))?
                == Some(new.identity)
        {
            return Ok(Some(entry.clone()));
        }
    }
    Ok(None)
}

/// Names the stored version that was involved in a failure.
fn at_version(entry: &Entry, ApiError { code, message }: ApiError) -> ApiError {
    ApiError::new(code, format!("comparing with version {}: {message}", entry.version))
}

/// The version under which a subject has a schema.
pub fn look_up(
    session: &Session<'_>,
    state: &State,
    subject: &str,
    submitted: &SchemaRequest,
    deleted: bool,
) -> Result<Arc<Entry>, ApiError> {
    subject_of(state, subject, deleted)?;
    if let Some(entry) = find_exact(state, subject, &submitted.content, deleted) {
        return Ok(entry);
    }
    let found = find(session, state, subject, &validate(session, state, submitted)?, deleted)?;
    found.ok_or_else(|| {
        ApiError::new(SCHEMA_UNKNOWN, format!("schema not found in subject {subject:?}"))
    })
}

/// Makes a schema the next version of a subject, unless it is one already.
pub fn register(
    session: &Session<'_>,
    state: &State,
    subject: &str,
    submitted: &SchemaRequest,
) -> Change<Arc<Entry>> {
    if subject.is_empty() || subject.len() > SUBJECT_BYTES_MAX || subject.contains('\0') {
        let why = format!("a subject name must have 1 to {SUBJECT_BYTES_MAX} bytes");
        return Err(ApiError::new(super::INVALID_SUBJECT, why));
    }
    if is_in_context(subject) {
        let why = format!("{subject:?} names a context, and contexts are not supported");
        return Err(ApiError::new(super::INVALID_SUBJECT, why));
    }
    let mode = state.mode_of(Some(subject));
    let is_import = mode == "IMPORT";
    may_write(state, Some(subject))?;
    let wanted = submitted.id.filter(|id| *id >= 0);
    if wanted.is_some() != is_import {
        let why = match is_import {
            true => format!("{subject:?} is in IMPORT mode: send the schema with its id"),
            false => {
                format!("{subject:?} is not in IMPORT mode: send the schema without an id")
            }
        };
        return Err(ApiError::new(NOT_PERMITTED, why));
    }
    let is_wanted = |entry: &Arc<Entry>| submitted.accepts(entry);
    if let Some(entry) = find_exact(state, subject, &submitted.content, false).filter(is_wanted) {
        return Ok((Vec::new(), entry));
    }
    let new = validate(session, state, submitted)?;
    if let Some(entry) = find(session, state, subject, &new, false)?.filter(is_wanted) {
        return Ok((Vec::new(), entry));
    }
    if !is_import {
        let why = incompatibilities(session, state, subject, &new, None)?;
        if !why.is_empty() {
            let why = format!(
                "the schema is incompatible with {subject:?} at level {}: {}",
                state.level(subject),
                why.join("; ")
            );
            return Err(ApiError::new(INCOMPATIBLE, why));
        }
    }
    let content = new.content;
    let used_up =
        |what| ApiError::new(NOT_PERMITTED, format!("no {what} is left after {}", i32::MAX));
    let last = state.versions(subject, true).next_back().map_or(0, |entry| entry.version);
    let next = last.checked_add(1);
    let version = submitted.version.filter(|version| *version > 0).or(next);
    let version = version.ok_or_else(|| used_up("version"))?;
    if Some(version) != next && !is_import {
        let next = i64::from(last) + 1;
        let why = format!("the next version of {subject:?} is {next}, not {version}");
        return Err(ApiError::new(INVALID_SCHEMA, why));
    }
    let id = wanted.or_else(|| state.id_of(&content)).or(state.id_max().checked_add(1));
    let id = id.ok_or_else(|| used_up("schema id"))?;
    if state.versions_of_id(id).any(|entry| entry.content != content) {
        let why = format!("another schema has the id {id}");
        return Err(ApiError::new(NOT_PERMITTED, why));
    }
    // The new version replaces a soft-deleted one of the same schema.
    let old = state.versions(subject, true).filter(|old| {
        old.deleted
            && (old.id, old.version < version) == (id, true)
            && state.referrers(subject, old.version, true).is_empty()
    });
    let mut records: Vec<Record> = old.map(|old| tombstone(old)).collect();
    let subject = subject.to_owned();
    let entry = Entry { subject: subject.clone(), version, id, content, deleted: false };
    records.push(Record::Schema { subject, version, entry: Some(entry.clone()) });
    Ok((records, Arc::new(entry)))
}

/// Why a schema is incompatible with one version, or with those that the subject's level covers;
/// empty if it is compatible.
pub fn compare(
    session: &Session<'_>,
    state: &State,
    subject: &str,
    submitted: &SchemaRequest,
    version: Option<&str>,
) -> Result<Vec<String>, ApiError> {
    let new = validate(session, state, submitted)?;
    let only = match version {
        Some("latest" | "-1") | None => None,
        Some(version) => Some(version_of(state, subject, version, false)?),
    };
    incompatibilities(session, state, subject, &new, only)
}

fn incompatibilities(
    session: &Session<'_>,
    state: &State,
    subject: &str,
    new: &Checked,
    only: Option<Arc<Entry>>,
) -> Result<Vec<String>, ApiError> {
    let level = state.level(subject);
    let is_transitive = level.ends_with("_TRANSITIVE") && only.is_none();
    let directions = match level.trim_end_matches("_TRANSITIVE") {
        "BACKWARD" => (true, false),
        "FORWARD" => (false, true),
        "FULL" => (true, true),
        _ => return Ok(Vec::new()),
    };
    let others: Vec<Arc<Entry>> = match only {
        Some(only) => vec![only],
        None => {
            let all = state.versions(subject, false).rev().cloned();
            all.take(if is_transitive { usize::MAX } else { 1 }).collect()
        }
    };
    let mut why = Vec::new();
    for other in others {
        let compared = session.compare(state, (new, &other.content), directions);
        let (backward, forward) = compared.map_err(|why| at_version(&other, why))?;
        let version = other.version;
        for (what, reasons) in
            [("it cannot read data of", backward), ("its data cannot be read by", forward)]
        {
            why.extend(reasons.iter().map(|found| format!("{what} version {version}: {found}")));
        }
        if why.len() > REASONS_MAX {
            why.truncate(REASONS_MAX);
            why.push("further reasons are omitted".to_owned());
            break;
        }
    }
    Ok(why)
}

/// Fails unless the subject has versions.
pub fn subject_of(state: &State, subject: &str, deleted: bool) -> Result<(), ApiError> {
    match state.versions(subject, deleted).next() {
        Some(_) => Ok(()),
        None => Err(ApiError::new(SUBJECT_UNKNOWN, format!("subject {subject:?} not found"))),
    }
}

/// A version by its number, or the `latest`.
pub fn version_of(
    state: &State,
    subject: &str,
    version: &str,
    deleted: bool,
) -> Result<Arc<Entry>, ApiError> {
    let number = match version {
        "latest" | "-1" => None,
        _ => Some(version.parse::<i32>().ok().filter(|number| *number > 0).ok_or_else(|| {
            let why =
                format!("invalid version {version:?}: expected a positive number or \"latest\"");
            ApiError::new(INVALID_VERSION, why)
        })?),
    };
    subject_of(state, subject, deleted)?;
    let mut all = state.versions(subject, deleted);
    let found = match number {
        None => all.next_back(),
        Some(number) => all.find(|entry| entry.version == number),
    };
    let why = || ApiError::new(VERSION_UNKNOWN, format!("{subject:?} has no version {version}"));
    found.cloned().ok_or_else(why)
}

/// Soft-deletes a version, or permanently deletes one that is soft-deleted.
pub fn delete_version(state: &State, subject: &str, version: &str, permanent: bool) -> Change<i32> {
    may_write(state, Some(subject))?;
    let entry = version_of(state, subject, version, true)?;
    let entry = match version {
        "latest" | "-1" if !permanent => version_of(state, subject, version, false)?,
        _ => entry,
    };
    if entry.deleted != permanent {
        let (code, why) = match permanent {
            true => (NOT_DELETED, "delete it without permanent=true first"),
            false => (
                VERSION_DELETED,
                "it is already soft-deleted; permanent=true deletes it permanently",
            ),
        };
        return Err(ApiError::new(
            code,
            format!("version {} of {subject:?}: {why}", entry.version),
        ));
    }
    check_unreferenced(state, &entry, permanent, None)?;
    let mut records = vec![if permanent { tombstone(&entry) } else { deleted(&entry) }];
    if permanent && state.versions(subject, true).count() == 1 {
        records.extend(settings_tombstones(state, subject));
    }
    Ok((records, entry.version))
}

/// Soft-deletes all versions of a subject, or permanently deletes them once they are soft-deleted.
pub fn delete_subject(state: &State, subject: &str, permanent: bool) -> Change<Vec<i32>> {
    may_write(state, Some(subject))?;
    subject_of(state, subject, true)?;
    let all: Vec<&Arc<Entry>> = state.versions(subject, permanent).collect();
    let Some(last) = all.last() else {
        let why =
            format!("{subject:?} is already soft-deleted; permanent=true deletes it permanently");
        return Err(ApiError::new(SUBJECT_DELETED, why));
    };
    if permanent && all.iter().any(|entry| !entry.deleted) {
        let why = format!("{subject:?}: delete it without permanent=true first");
        return Err(ApiError::new(SUBJECT_NOT_DELETED, why));
    }
    all.iter().try_for_each(|entry| check_unreferenced(state, entry, permanent, Some(subject)))?;
    let records = match permanent {
        true => all
            .iter()
            .map(|entry| tombstone(entry))
            .chain(settings_tombstones(state, subject))
            .collect(),
        false => {
            vec![Record::DeleteSubject { subject: subject.to_owned(), version: last.version }]
        }
    };
    Ok((records, all.iter().map(|entry| entry.version).collect()))
}

/// Fails if a schema outside the subject `but` references the version.
fn check_unreferenced(
    state: &State,
    entry: &Entry,
    deleted: bool,
    but: Option<&str>,
) -> Result<(), ApiError> {
    let referrers = state.referrers(&entry.subject, entry.version, deleted).into_iter();
    let is_other = |id: &i32| state.versions_of_id(*id).any(|user| Some(&*user.subject) != but);
    match referrers.into_iter().find(is_other) {
        None => Ok(()),
        Some(id) => {
            let Entry { subject, version, .. } = entry;
            let why = format!(
                "schema {id} references version {version} of {subject:?}; delete that schema first"
            );
            Err(ApiError::new(IN_USE, why))
        }
    }
}

fn tombstone(entry: &Entry) -> Record {
    Record::Schema { subject: entry.subject.clone(), version: entry.version, entry: None }
}

fn deleted(entry: &Entry) -> Record {
    let entry = Entry { deleted: true, ..entry.clone() };
    Record::Schema { subject: entry.subject.clone(), version: entry.version, entry: Some(entry) }
}

/// Tombstones for a subject's config and mode, which go with its last version.
fn settings_tombstones(state: &State, subject: &str) -> Vec<Record> {
    let name = Some(subject.to_owned());
    let config = state.config(Some(subject));
    let config = config.map(|_| Record::Config { subject: name.clone(), config: None });
    let mode = state.mode(Some(subject)).map(|_| Record::Mode { subject: name, mode: None });
    config.into_iter().chain(mode).collect()
}

fn may_write(state: &State, subject: Option<&str>) -> Result<(), ApiError> {
    let mode = state.mode_of(subject);
    if mode.starts_with("READONLY") {
        let why =
            format!("the registry or subject is read-only (mode {mode}); change it with PUT /mode");
        return Err(ApiError::new(NOT_PERMITTED, why));
    }
    Ok(())
}

/// Sets or removes the compatibility level of a subject, or the global one.
pub fn set_level(state: &State, subject: Option<&str>, level: Option<&str>) -> Change<()> {
    may_write(state, subject)?;
    if let Some(wrong) = level.filter(|level| !LEVELS.contains(level)) {
        let why = format!("expected one of {}, got {wrong:?}", LEVELS.join(", "));
        return Err(ApiError::new(INVALID_LEVEL, why));
    }
    let config = level.map(|level| {
        let mut config = state.config(subject).cloned().unwrap_or_else(|| {
            Map::from_iter(subject.map(|subject| ("subject".to_owned(), subject.into())))
        });
        config.insert(LEVEL.to_owned(), level.into());
        config
    });
    Ok((vec![Record::Config { subject: subject.map(str::to_owned), config }], ()))
}

/// Sets or removes the mode of a subject, or the global one.
pub fn set_mode(
    state: &State,
    subject: Option<&str>,
    mode: Option<&str>,
    force: bool,
) -> Change<()> {
    if let Some(wrong) = mode.filter(|mode| !MODES.contains(mode)) {
        let why = format!("expected one of {}, got {wrong:?}", MODES.join(", "));
        return Err(ApiError::new(INVALID_MODE, why));
    }
    let mut records = Vec::new();
    if mode == Some("IMPORT") && state.mode_of(subject) != "IMPORT" && !force {
        let is_meant = |name: &&String| subject.is_none_or(|subject| subject == **name);
        if let Some(name) = state.subjects(false).find(is_meant) {
            let why = format!(
                "imported ids could collide, because {name:?} has versions; delete them, or add \
                 force=true"
            );
            return Err(ApiError::new(NOT_PERMITTED, why));
        }
        for name in state.subjects(true).filter(is_meant) {
            for entry in state.versions(name, true) {
                check_unreferenced(state, entry, true, Some(name))?;
                records.push(tombstone(entry));
            }
        }
        records.push(Record::ClearSubject { subject: subject.map(str::to_owned) });
    }
    let (subject, mode) = (subject.map(str::to_owned), mode.map(str::to_owned));
    records.push(Record::Mode { subject, mode });
    Ok((records, ()))
}
