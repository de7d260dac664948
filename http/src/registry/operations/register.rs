//! Adds a version to a subject.

use super::compatibility::{incompatibilities, predecessors};
use super::look_up::{Among, SchemaRequest, Submission, is_annotated_alike};
use super::{Change, Languages, check_name, may_write};
use crate::error::ApiError;
use crate::registry::content::annotations::{VERSION, check_rules};
use crate::registry::content::{Content, LATEST};
use crate::registry::record::{Entry, Record};
use crate::registry::resolved::target;
use crate::registry::state::State;
use crate::registry::{INCOMPATIBLE, INVALID_SCHEMA, NOT_PERMITTED};
use std::sync::Arc;

/// Makes a schema the next version of a subject, unless it is one already.
pub fn register(
    languages: &dyn Languages,
    state: &State,
    subject: &str,
    request: &SchemaRequest,
) -> Change<Arc<Entry>> {
    check_name(state, subject, false)?;
    let (is_import, id) = (state.mode_of(subject) == "IMPORT", request.id.filter(|id| *id >= 0));
    let submission = Submission::new(languages, state, subject, request)?;
    let last = state.versions(subject, true).next_back().map_or(0, |entry| entry.version);
    let next = last.checked_add(1);
    // In every mode, because serializers register the schemas that they use.
    if let Some(found) = existing(&submission, request, next, is_import && id.is_some())? {
        return Ok((Vec::new(), found));
    }
    may_write(state, subject)?;
    let version = request.version.filter(|version| *version > 0).or(next);
    let version = version.ok_or_else(|| used_up("version"))?;
    let (id, content) = match id {
        Some(id) if is_import => (id, imported(&submission, id, version)?),
        None if !is_import => {
            if Some(version) != next {
                let next = i64::from(last) + 1;
                let why = format!("Version is not one more than previous version: expected {next}");
                return Err(ApiError::new(INVALID_SCHEMA, why));
            }
            let content = evolved(&submission, request, version)?;
            let id = state.id_of(&content).or(state.id_max(&content.context).checked_add(1));
            (id.ok_or_else(|| used_up("schema id"))?, content)
        }
        Some(_) => {
            let why = format!("Subject {subject} is not in import mode; omit the id");
            return Err(ApiError::new(NOT_PERMITTED, why));
        }
        None => {
            let why = format!("Subject {subject} is not in read-write mode; an import needs an id");
            return Err(ApiError::new(NOT_PERMITTED, why));
        }
    };
    // The new version replaces a soft-deleted one of the same schema.
    let replaced = state.with_text(subject, &content.schema).into_iter().filter(|old| {
        old.deleted
            && old.id == id
            && old.version < version
            && state.referrers(old, true).next().is_none()
    });
    let mut records: Vec<Record> = replaced.map(|old| old.tombstone()).collect();
    let entry = Entry { subject: subject.to_owned(), version, id, content, deleted: false };
    records.push(entry.clone().into_record());
    Ok((records, Arc::new(entry)))
}

/// The version that already is what the request asks for.
fn existing(
    submission: &Submission<'_>,
    request: &SchemaRequest,
    next: Option<i32>,
    is_import: bool,
) -> Result<Option<Arc<Entry>>, ApiError> {
    let Submission { state, subject, content, .. } = submission;
    let accepts = |entry: &Entry| !entry.deleted && request.accepts(entry);
    let all = match request.version {
        Some(LATEST) => match state.versions(subject, false).next_back() {
            Some(latest) if accepts(latest) => Among::Only(latest),
            _ => return Ok(None),
        },
        _ => Among::Subject(&accepts),
    };
    if is_import {
        return submission.find(all, |old| is_annotated_alike(content, old));
    }
    // Naming the next version in the metadata forces a new one.
    match content.property(VERSION).is_some_and(|stated| stated.parse().ok() == next) {
        true => Ok(None),
        false => submission.registered(all),
    }
}

/// The content of a new version, which must be valid and compatible.
fn evolved(
    submission: &Submission<'_>,
    request: &SchemaRequest,
    version: i32,
) -> Result<Content, ApiError> {
    let Submission { languages, state, subject, content, .. } = submission;
    content.rule_set.iter().try_for_each(|rules| check_rules(&rules.value()))?;
    let (checked, _) = languages.check(state, content, submission.options(false))?;
    for reference in &content.references {
        let Entry { subject, version, deleted, .. } = &**target(state, content, reference)?;
        if *deleted {
            let why = format!("it references version {version} of {subject:?}, which is deleted");
            return Err(ApiError::new(INVALID_SCHEMA, why));
        }
    }
    let mut new = Content { schema: checked.schema, ..submission.inheriting() };
    if request.version.is_some_and(|version| version != 0) || new.property(VERSION).is_some() {
        new.set_version(version);
    }
    let why = incompatibilities(submission, &predecessors(submission, &new))?;
    if !why.is_empty() {
        let why = format!(
            "Schema being registered is incompatible with an earlier schema for subject \
             {subject:?}, details: at level {}, {}",
            state.level(subject),
            why.join("; ")
        );
        return Err(ApiError::new(INCOMPATIBLE, why));
    }
    Ok(new)
}

/// The content of an imported version, which inherits nothing and need not be compatible.
fn imported(submission: &Submission<'_>, id: i32, version: i32) -> Result<Content, ApiError> {
    let Submission { languages, state, subject, content, .. } = submission;
    if let Some(other) = state.version(subject, version).filter(|other| other.id != id) {
        let why = format!(
            "version {version} of {subject:?} has the id {}; delete it permanently first",
            other.id
        );
        return Err(ApiError::new(NOT_PERMITTED, why));
    }
    let Some(known) = state.versions_of_id(&content.context, id).next() else {
        return Ok(languages.check(state, content, submission.options(true))?.0);
    };
    let same = submission.find(Among::Only(known), |old| is_annotated_alike(content, old))?;
    same.map(|same| same.content.clone()).ok_or_else(|| {
        let why = format!("Overwrite new schema with id {id} is not permitted: another one has it");
        ApiError::new(NOT_PERMITTED, why)
    })
}

fn used_up(what: &str) -> ApiError {
    ApiError::new(NOT_PERMITTED, format!("no {what} is left after {}", i32::MAX))
}
