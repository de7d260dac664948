//! Decides which versions a schema must be compatible with, and in which direction.

use super::look_up::{SchemaRequest, Submission};
use super::{Languages, at_version, parse_version, version_unknown};
use crate::error::ApiError;
use crate::registry::content::Content;
use crate::registry::record::Entry;
use crate::registry::state::State;
use crate::registry::state::settings::GROUP;
use crate::registry::worker::protocol::REASONS_MAX;
use serde_json::Value;

/// Why a schema is incompatible with one version, or with those that the subject's level covers;
/// empty if it is compatible.
pub fn compare(
    languages: &dyn Languages,
    state: &State,
    subject: &str,
    request: &SchemaRequest,
    version: Option<&str>,
) -> Result<Vec<String>, ApiError> {
    let submission = Submission::new(languages, state, subject, request)?;
    let new = submission.inheriting();
    let others = match version {
        None => predecessors(&submission, &new),
        Some(version) => {
            let only = match parse_version(version)? {
                None => state.versions(subject, false).next_back(),
                Some(number) => {
                    let found = state.version(subject, number).filter(|found| !found.deleted);
                    Some(found.ok_or_else(|| version_unknown(version))?)
                }
            };
            let only = only.filter(|old| is_in_group(&submission, &new, old));
            only.into_iter().map(|old| &**old).collect()
        }
    };
    languages.check(state, &submission.content, submission.options(false))?;
    incompatibilities(&submission, &others)
}

/// The versions that a new one must be compatible with, the latest first.
pub(super) fn predecessors<'a>(submission: &Submission<'a>, new: &Content) -> Vec<&'a Entry> {
    let Submission { state, subject, .. } = *submission;
    let count = if state.level(subject).ends_with("_TRANSITIVE") { usize::MAX } else { 1 };
    let all = state.versions(subject, false).rev().map(|old| &**old);
    all.filter(|old| is_in_group(submission, new, old)).take(count).collect()
}

fn is_in_group(submission: &Submission<'_>, new: &Content, old: &Entry) -> bool {
    let group = submission.state.setting(submission.subject, GROUP).and_then(Value::as_str);
    group.is_none_or(|group| new.property(group) == old.content.property(group))
}

pub(super) fn incompatibilities(
    submission: &Submission<'_>,
    others: &[&Entry],
) -> Result<Vec<String>, ApiError> {
    let Submission { languages, state, subject, content, .. } = submission;
    let directions = match state.level(subject).trim_end_matches("_TRANSITIVE") {
        "BACKWARD" => (true, false),
        "FORWARD" => (false, true),
        "FULL" => (true, true),
        _ => return Ok(Vec::new()),
    };
    let (new, mut why) = ((content, submission.options(false)), Vec::new());
    for other in others {
        let compared = languages.compare(state, new, &other.content, directions);
        let (backward, forward) = compared.map_err(|why| at_version(other, why))?;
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
