//! What can be asked of the registry: each question is a function of what the topic says, and each
//! change makes records out of it.

use super::content::Content;
use super::record::{Entry, Record};
use super::session::{Checked, Session};
use super::state::{LEVEL, State, is_elsewhere};
use super::worker::protocol::REASONS_MAX;
use super::{
    IN_USE, INCOMPATIBLE, INVALID_LEVEL, INVALID_MODE, INVALID_SCHEMA, INVALID_VERSION,
    NOT_DELETED, NOT_PERMITTED, SCHEMA_UNKNOWN, SUBJECT_DELETED, SUBJECT_NOT_DELETED,
    SUBJECT_UNKNOWN, VERSION_DELETED, VERSION_UNKNOWN,
};
use crate::http::refused::Refused;
use serde::Deserialize;
use serde_json::Map;
use std::sync::Arc;

/// How compatible versions can be asked to be.
pub const LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];
/// Who may write. In IMPORT, ids and versions come with the schemas.
pub const MODES: [&str; 4] = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];
/// Bytes of the name of a subject.
const SUBJECT_BYTES_MAX: usize = 1024;

/// A change and what it answers.
pub type Change<T> = Result<(Vec<Record>, T), Refused>;

/// A schema that somebody sends.
#[derive(Clone, Debug, Deserialize)]
pub struct Wish {
    #[serde(flatten)]
    content: Content,
    /// Which id it must get; only in the mode IMPORT.
    #[serde(default)]
    id: Option<i32>,
    /// Which version it must become.
    #[serde(default)]
    version: Option<i32>,
}

impl Wish {
    /// To become the next version, with any id.
    pub fn new(content: Content) -> Wish {
        Wish { content, id: None, version: None }
    }

    /// Whether an entry has the id and the version that were asked for, if any were.
    pub fn accepts(&self, entry: &Entry) -> bool {
        self.version.is_none_or(|version| version <= 0 || version == entry.version)
            && self.id.is_none_or(|id| id < 0 || id == entry.id)
    }
}

/// A schema, read, with the text that is stored.
fn understood(session: &Session<'_>, state: &State, wish: &Wish) -> Result<Checked, Refused> {
    if wish.content.schema.trim().is_empty() {
        return Err(Refused::new(INVALID_SCHEMA, "the schema is empty"));
    }
    session.check(state, &wish.content)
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
) -> Result<Option<Arc<Entry>>, Refused> {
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
fn at_version(entry: &Entry, Refused { code, message }: Refused) -> Refused {
    Refused::new(code, format!("comparing with version {}: {message}", entry.version))
}

/// Where a schema is registered under a subject.
pub fn look_up(
    session: &Session<'_>,
    state: &State,
    subject: &str,
    wish: &Wish,
    deleted: bool,
) -> Result<Arc<Entry>, Refused> {
    subject_of(state, subject, deleted)?;
    if let Some(entry) = find_exact(state, subject, &wish.content, deleted) {
        return Ok(entry);
    }
    let found = find(session, state, subject, &understood(session, state, wish)?, deleted)?;
    found.ok_or_else(|| Refused::new(SCHEMA_UNKNOWN, format!("{subject:?} has no such schema")))
}

/// Makes a schema the next version of a subject, unless it is one already.
pub fn register(
    session: &Session<'_>,
    state: &State,
    subject: &str,
    wish: &Wish,
) -> Change<Arc<Entry>> {
    if subject.is_empty() || subject.len() > SUBJECT_BYTES_MAX || subject.contains('\0') {
        let why = format!("a subject has a name of 1 to {SUBJECT_BYTES_MAX} bytes");
        return Err(Refused::new(super::INVALID_SUBJECT, why));
    }
    if is_elsewhere(subject) {
        let why = format!("{subject:?} is in a context, and there are none here");
        return Err(Refused::new(super::INVALID_SUBJECT, why));
    }
    let mode = state.mode_of(Some(subject));
    let is_import = mode == "IMPORT";
    may_write(state, Some(subject))?;
    let wanted = wish.id.filter(|id| *id >= 0);
    if wanted.is_some() != is_import {
        let why = match is_import {
            true => format!("{subject:?} is in the mode IMPORT: send the schema with its id"),
            false => {
                format!("{subject:?} is not in the mode IMPORT: send the schema without an id")
            }
        };
        return Err(Refused::new(NOT_PERMITTED, why));
    }
    let is_wanted = |entry: &Arc<Entry>| wish.accepts(entry);
    if let Some(entry) = find_exact(state, subject, &wish.content, false).filter(is_wanted) {
        return Ok((Vec::new(), entry));
    }
    let new = understood(session, state, wish)?;
    if let Some(entry) = find(session, state, subject, &new, false)?.filter(is_wanted) {
        return Ok((Vec::new(), entry));
    }
    if !is_import {
        let why = incompatibilities(session, state, subject, &new, None)?;
        if !why.is_empty() {
            let why = format!("{subject:?} must stay {}: {}", state.level(subject), why.join("; "));
            return Err(Refused::new(INCOMPATIBLE, why));
        }
    }
    let content = new.content;
    let used_up =
        |what| Refused::new(NOT_PERMITTED, format!("no {what} is left after {}", i32::MAX));
    let last = state.versions(subject, true).next_back().map_or(0, |entry| entry.version);
    let next = last.checked_add(1);
    let version = wish.version.filter(|version| *version > 0).or(next);
    let version = version.ok_or_else(|| used_up("version"))?;
    if Some(version) != next && !is_import {
        let next = i64::from(last) + 1;
        let why = format!("the next version of {subject:?} is {next}, not {version}");
        return Err(Refused::new(INVALID_SCHEMA, why));
    }
    let id = wanted.or_else(|| state.id_of(&content)).or(state.id_max().checked_add(1));
    let id = id.ok_or_else(|| used_up("schema id"))?;
    if state.places(id).any(|entry| entry.content != content) {
        let why = format!("another schema has the id {id}");
        return Err(Refused::new(NOT_PERMITTED, why));
    }
    // A deleted version of the same schema makes room for the new one.
    let old = state.versions(subject, true).filter(|old| {
        old.deleted
            && (old.id, old.version < version) == (id, true)
            && state.users(subject, old.version, true).is_empty()
    });
    let mut records: Vec<Record> = old.map(|old| gone(old)).collect();
    let subject = subject.to_owned();
    let entry = Entry { subject: subject.clone(), version, id, content, deleted: false };
    records.push(Record::Schema { subject, version, entry: Some(entry.clone()) });
    Ok((records, Arc::new(entry)))
}

/// Why a schema is not compatible with a version of a subject, or with those that the level speaks
/// of; nothing if it is.
pub fn compare(
    session: &Session<'_>,
    state: &State,
    subject: &str,
    wish: &Wish,
    version: Option<&str>,
) -> Result<Vec<String>, Refused> {
    let new = understood(session, state, wish)?;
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
) -> Result<Vec<String>, Refused> {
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
        for (what, reasons) in [("it does not read", backward), ("it is not read by", forward)] {
            why.extend(reasons.iter().map(|found| format!("{what} version {version}: {found}")));
        }
        if why.len() > REASONS_MAX {
            why.truncate(REASONS_MAX);
            why.push("further reasons are left out".to_owned());
            break;
        }
    }
    Ok(why)
}

/// A subject that has versions.
pub fn subject_of(state: &State, subject: &str, deleted: bool) -> Result<(), Refused> {
    match state.versions(subject, deleted).next() {
        Some(_) => Ok(()),
        None => Err(Refused::new(SUBJECT_UNKNOWN, format!("there is no subject {subject:?}"))),
    }
}

/// A version by its number, or the `latest`.
pub fn version_of(
    state: &State,
    subject: &str,
    version: &str,
    deleted: bool,
) -> Result<Arc<Entry>, Refused> {
    let number = match version {
        "latest" | "-1" => None,
        _ => Some(version.parse::<i32>().ok().filter(|number| *number > 0).ok_or_else(|| {
            let why = format!("a version is a number from 1 on or \"latest\", not {version:?}");
            Refused::new(INVALID_VERSION, why)
        })?),
    };
    subject_of(state, subject, deleted)?;
    let mut all = state.versions(subject, deleted);
    let found = match number {
        None => all.next_back(),
        Some(number) => all.find(|entry| entry.version == number),
    };
    let why = || Refused::new(VERSION_UNKNOWN, format!("{subject:?} has no version {version}"));
    found.cloned().ok_or_else(why)
}

/// Deletes a version; one that is deleted already for good.
pub fn delete_version(state: &State, subject: &str, version: &str, for_good: bool) -> Change<i32> {
    may_write(state, Some(subject))?;
    let entry = version_of(state, subject, version, true)?;
    let entry = match version {
        "latest" | "-1" if !for_good => version_of(state, subject, version, false)?,
        _ => entry,
    };
    if entry.deleted != for_good {
        let (code, why) = match for_good {
            true => (NOT_DELETED, "delete it without permanent=true first"),
            false => (VERSION_DELETED, "it is deleted already; permanent=true forgets it"),
        };
        return Err(Refused::new(code, format!("version {} of {subject:?}: {why}", entry.version)));
    }
    free(state, &entry, for_good, None)?;
    let mut records = vec![if for_good { gone(&entry) } else { deleted(&entry) }];
    if for_good && state.versions(subject, true).count() == 1 {
        records.extend(forgotten(state, subject));
    }
    Ok((records, entry.version))
}

/// Deletes all versions of a subject; those that are deleted already for good.
pub fn delete_subject(state: &State, subject: &str, for_good: bool) -> Change<Vec<i32>> {
    may_write(state, Some(subject))?;
    subject_of(state, subject, true)?;
    let all: Vec<&Arc<Entry>> = state.versions(subject, for_good).collect();
    let Some(last) = all.last() else {
        let why = format!("{subject:?} is deleted already; permanent=true forgets it");
        return Err(Refused::new(SUBJECT_DELETED, why));
    };
    if for_good && all.iter().any(|entry| !entry.deleted) {
        let why = format!("{subject:?}: delete it without permanent=true first");
        return Err(Refused::new(SUBJECT_NOT_DELETED, why));
    }
    all.iter().try_for_each(|entry| free(state, entry, for_good, Some(subject)))?;
    let records = match for_good {
        true => all.iter().map(|entry| gone(entry)).chain(forgotten(state, subject)).collect(),
        false => {
            vec![Record::DeleteSubject { subject: subject.to_owned(), version: last.version }]
        }
    };
    Ok((records, all.iter().map(|entry| entry.version).collect()))
}

/// Refuses to delete what others make use of; those of one subject go together.
fn free(state: &State, entry: &Entry, deleted: bool, but: Option<&str>) -> Result<(), Refused> {
    let users = state.users(&entry.subject, entry.version, deleted).into_iter();
    let is_other = |id: &i32| state.places(*id).any(|user| Some(&*user.subject) != but);
    match users.into_iter().find(is_other) {
        None => Ok(()),
        Some(id) => {
            let Entry { subject, version, .. } = entry;
            let why = format!("the schema {id} makes use of version {version} of {subject:?}");
            Err(Refused::new(IN_USE, why))
        }
    }
}

fn gone(entry: &Entry) -> Record {
    Record::Schema { subject: entry.subject.clone(), version: entry.version, entry: None }
}

fn deleted(entry: &Entry) -> Record {
    let entry = Entry { deleted: true, ..entry.clone() };
    Record::Schema { subject: entry.subject.clone(), version: entry.version, entry: Some(entry) }
}

/// What was set for a subject goes with its last version.
fn forgotten(state: &State, subject: &str) -> Vec<Record> {
    let name = Some(subject.to_owned());
    let config = state.config(Some(subject));
    let config = config.map(|_| Record::Config { subject: name.clone(), config: None });
    let mode = state.mode(Some(subject)).map(|_| Record::Mode { subject: name, mode: None });
    config.into_iter().chain(mode).collect()
}

fn may_write(state: &State, subject: Option<&str>) -> Result<(), Refused> {
    let mode = state.mode_of(subject);
    if mode.starts_with("READONLY") {
        let why = format!("nothing may be written in the mode {mode}; PUT /mode changes it");
        return Err(Refused::new(NOT_PERMITTED, why));
    }
    Ok(())
}

/// Sets how compatible the versions of a subject, or of all, must be; or takes that back.
pub fn set_level(state: &State, subject: Option<&str>, level: Option<&str>) -> Change<()> {
    may_write(state, subject)?;
    if let Some(wrong) = level.filter(|level| !LEVELS.contains(level)) {
        let why = format!("expected one of {}, got {wrong:?}", LEVELS.join(", "));
        return Err(Refused::new(INVALID_LEVEL, why));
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

/// Sets who may write a subject, or all; or takes that back.
pub fn set_mode(
    state: &State,
    subject: Option<&str>,
    mode: Option<&str>,
    force: bool,
) -> Change<()> {
    if let Some(wrong) = mode.filter(|mode| !MODES.contains(mode)) {
        let why = format!("expected one of {}, got {wrong:?}", MODES.join(", "));
        return Err(Refused::new(INVALID_MODE, why));
    }
    let mut records = Vec::new();
    if mode == Some("IMPORT") && state.mode_of(subject) != "IMPORT" && !force {
        let is_meant = |name: &&String| subject.is_none_or(|subject| subject == **name);
        if let Some(name) = state.subjects(false).find(is_meant) {
            let why = format!(
                "ids that come with schemas could be taken: {name:?} has versions; delete them, or \
                 say force=true"
            );
            return Err(Refused::new(NOT_PERMITTED, why));
        }
        for name in state.subjects(true).filter(is_meant) {
            for entry in state.versions(name, true) {
                free(state, entry, true, Some(name))?;
                records.push(gone(entry));
            }
        }
        records.push(Record::ClearSubject { subject: subject.map(str::to_owned) });
    }
    let (subject, mode) = (subject.map(str::to_owned), mode.map(str::to_owned));
    records.push(Record::Mode { subject, mode });
    Ok((records, ()))
}
