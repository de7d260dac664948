//! Applies the ACLs of topics to their [subjects](topic_of). All of it blocks.

use super::operations::DEFERRED;
use super::subject::{is_context, normalize, topic_of};
use crate::caller::{CLUSTER, Caller, FORBIDDEN, Kind, Operation};
use crate::error::ApiError;

/// Refuses unless the caller may do this to a subject.
pub fn require(caller: &Caller, operation: Operation, subject: &str) -> Result<(), ApiError> {
    caller.require(operation, Kind::Topic, topic_of(subject))
}

/// Refuses unless the caller may read the config and the mode of a scope. Those of a context are
/// public, since its subjects inherit them.
pub fn require_settings_read(caller: &Caller, scope: &str) -> Result<(), ApiError> {
    match is_context(&normalize(scope)) {
        true => Ok(()),
        false => require(caller, Operation::Describe, scope),
    }
}

/// Refuses unless the caller may change the config and the mode of a scope.
pub fn require_settings_change(caller: &Caller, scope: &str) -> Result<(), ApiError> {
    match is_context(&normalize(scope)) {
        true => caller.require(Operation::AlterConfigs, Kind::Cluster, CLUSTER),
        false => require(caller, Operation::AlterConfigs, scope),
    }
}

/// Refuses unless the caller may enter IMPORT mode. An import chooses IDs, which subjects share: it
/// could use them all up, or give the ID of a deleted schema another meaning.
pub fn require_import(caller: &Caller) -> Result<(), ApiError> {
    caller.require(Operation::AlterConfigs, Kind::Cluster, CLUSTER)
}

/// Serializers also register schemas that exist, so for a caller who may only read, a registration
/// is a lookup. For such a caller, this returns the error to give if the lookup fails.
pub fn require_registration(caller: &Caller, subject: &str) -> Result<Option<ApiError>, ApiError> {
    match require(caller, Operation::Write, subject) {
        Err(forbidden) if forbidden.code == FORBIDDEN => {
            let readable = require(caller, Operation::Describe, subject);
            readable.map_err(|error| or_forbidden(error, &forbidden))?;
            Ok(Some(forbidden))
        }
        allowed => allowed.map(|()| None),
    }
}

/// The error of such a lookup: `forbidden`, unless the registry could not answer.
pub fn or_forbidden(error: ApiError, forbidden: &ApiError) -> ApiError {
    if error.code == DEFERRED || error.status().is_server_error() {
        error
    } else {
        forbidden.clone()
    }
}

/// The items whose subject the caller may read.
pub fn readable<T>(
    caller: &Caller,
    items: impl IntoIterator<Item = T>,
    subject: impl Fn(&T) -> &str,
) -> Result<Vec<T>, ApiError> {
    let items: Vec<T> = items.into_iter().collect();
    let topics: Vec<&str> = items.iter().map(|item| topic_of(subject(item))).collect();
    let allowed = caller.may(Operation::Describe, Kind::Topic, &topics)?;
    Ok(items.into_iter().zip(allowed).filter_map(|(item, may)| may.then_some(item)).collect())
}

/// Refuses unless the caller may read all these subjects.
pub fn require_all(caller: &Caller, subjects: &[&str]) -> Result<(), ApiError> {
    let topics: Vec<&str> = subjects.iter().map(|subject| topic_of(subject)).collect();
    let allowed = caller.may(Operation::Describe, Kind::Topic, &topics)?;
    let denied = subjects.iter().zip(allowed).find(|(_, may)| !may);
    denied.map_or(Ok(()), |(subject, _)| require(caller, Operation::Describe, subject))
}
