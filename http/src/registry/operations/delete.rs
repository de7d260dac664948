//! Soft and permanent deletion.

use super::{Change, may_write, parse_version, subject_of, version_of};
use crate::error::ApiError;
use crate::registry::record::{Entry, Record};
use crate::registry::state::State;
use crate::registry::state::settings::key;
use crate::registry::{IN_USE, NOT_DELETED, SUBJECT_DELETED, SUBJECT_NOT_DELETED, VERSION_DELETED};

const ALREADY_DELETED: &str = "was soft deleted.Set permanent=true to delete permanently";
const NOT_YET_DELETED: &str = "was not deleted first before being permanently deleted";

/// Soft-deletes a version, or permanently deletes one that is soft-deleted.
pub fn delete_version(state: &State, subject: &str, version: &str, permanent: bool) -> Change<i32> {
    may_write(state, subject)?;
    let entry =
        version_of(state, subject, version, permanent || parse_version(version)?.is_some())?;
    if entry.deleted != permanent {
        let (code, why) = match permanent {
            true => (NOT_DELETED, NOT_YET_DELETED),
            false => (VERSION_DELETED, ALREADY_DELETED),
        };
        let version = entry.version;
        return Err(ApiError::new(code, format!("Subject '{subject}' Version {version} {why}")));
    }
    check_unreferenced(state, &entry, permanent, |_| false)?;
    let mut records = vec![match permanent {
        true => entry.tombstone(),
        false => Entry { deleted: true, ..(*entry).clone() }.into_record(),
    }];
    if permanent && state.versions(subject, true).count() == 1 {
        records.extend(settings_tombstones(state, subject));
    }
    Ok((records, entry.version))
}

/// Soft-deletes all versions of a subject, or permanently deletes them once they are soft-deleted.
pub fn delete_subject(state: &State, subject: &str, permanent: bool) -> Change<Vec<i32>> {
    may_write(state, subject)?;
    subject_of(state, subject, true)?;
    let all: Vec<_> = state.versions(subject, permanent).collect();
    if all.is_empty() {
        return Err(ApiError::new(
            SUBJECT_DELETED,
            format!("Subject '{subject}' {ALREADY_DELETED}"),
        ));
    }
    if permanent && all.iter().any(|entry| !entry.deleted) {
        let why = format!("Subject '{subject}' {NOT_YET_DELETED}");
        return Err(ApiError::new(SUBJECT_NOT_DELETED, why));
    }
    for entry in &all {
        check_unreferenced(state, entry, permanent, |other| other == subject)?;
    }
    let records = if permanent {
        let tombstones = all.iter().map(|entry| entry.tombstone());
        tombstones.chain(settings_tombstones(state, subject)).collect()
    } else {
        // Compaction removes an earlier record of this kind, so this one covers its versions too.
        let version = version_of(state, subject, "latest", true)?.version;
        vec![Record::DeleteSubject { subject: subject.to_owned(), version }]
    };
    Ok((records, all.iter().map(|entry| entry.version).collect()))
}

/// Fails if a version is referenced, other than by subjects that go with it.
pub(super) fn check_unreferenced(
    state: &State,
    entry: &Entry,
    deleted: bool,
    goes_too: impl Fn(&str) -> bool,
) -> Result<(), ApiError> {
    let Some(referrer) = state.referrers(entry, deleted).find(|one| !goes_too(&one.subject)) else {
        return Ok(());
    };
    let (Entry { subject, version, .. }, id) = (entry, referrer.id);
    let why = format!(
        "One or more references exist to the schema in version {version} of {subject:?}; delete \
         the versions with schema {id} first"
    );
    Err(ApiError::new(IN_USE, why))
}

/// Tombstones for a subject's config and mode, which go with its last version.
fn settings_tombstones(state: &State, subject: &str) -> impl Iterator<Item = Record> {
    let config =
        state.config(subject).map(|_| Record::Config { subject: key(subject), config: None });
    let mode = state.mode(subject).map(|_| Record::Mode { subject: key(subject), mode: None });
    config.into_iter().chain(mode)
}
