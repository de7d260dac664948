//! What the REST proxy and the console need from the registry. All of it blocks.

use super::Store;
use crate::caller::{Caller, FORBIDDEN, Operation};
use crate::error::ApiError;
use crate::registry::content::{Content, Format, LATEST};
use crate::registry::operations::{self, SchemaRequest, id_unknown};
use crate::registry::state::State;
use crate::registry::subject::{context_of, normalize};
use crate::registry::{INVALID_SUBJECT, Session, access};
use std::sync::Arc;

impl Store {
    /// Registers a schema and returns its ID. For a caller who may only read, it is a lookup.
    pub fn register(
        &self,
        session: &Session<'_>,
        caller: &Caller,
        subject: &str,
        format: Format,
        text: &str,
    ) -> Result<i32, ApiError> {
        check_context(subject)?;
        let content = Content { schema_type: format, schema: text.into(), ..Content::default() };
        let request = SchemaRequest::new(content);
        if let Some(forbidden) = access::require_registration(caller, subject)? {
            return self.read(|state| {
                let subject = state.canonical(subject);
                let found = operations::look_up(session, state, &subject, &request, false);
                found.map(|entry| entry.id).map_err(|error| access::or_forbidden(error, &forbidden))
            });
        }
        let register = |state: &State| {
            operations::register(session, state, &state.canonical(subject), &request)
        };
        match self.read(|state| register(state))? {
            (records, known) if records.is_empty() => Ok(known.id),
            _ => Ok(self.change_by(caller, register)?.id),
        }
    }

    /// The ID, the number and the format of a version of a subject; `None` means the latest.
    pub fn version(
        &self,
        caller: &Caller,
        subject: &str,
        version: Option<i32>,
    ) -> Result<(i32, i32, Format), ApiError> {
        check_context(subject)?;
        access::require(caller, Operation::Describe, subject)?;
        let version = version.unwrap_or(LATEST).to_string();
        let entry = self.read(|state| {
            operations::version_of(state, &state.canonical(subject), &version, false)
        })?;
        Ok((entry.id, entry.version, entry.content.schema_type))
    }

    /// The schema with this ID in the default context, and a state that has its references. The caller
    /// must be allowed to read one of its subjects.
    pub fn schema(&self, caller: &Caller, id: i32) -> Result<(Arc<State>, Content), ApiError> {
        let find = |state: &Arc<State>| {
            let entry = state.versions_of_id("", id).next().ok_or_else(|| id_unknown(id))?;
            Ok((state.clone(), entry.content.clone()))
        };
        let is_readable = |state: &State| {
            let readable = access::readable(caller, state.versions_of_id("", id), |e| &e.subject);
            readable.map(|entries| !entries.is_empty())
        };
        if let Some(Ok(known)) = self.progress.known().map(|state| find(&state))
            && is_readable(&known.0)?
        {
            return Ok(known);
        }
        // Another node may just have registered it, also under a further subject.
        let current = self.read(find)?;
        let why = format!("no ACL allows describe on any subject of the schema with the ID {id}");
        if is_readable(&current.0)? { Ok(current) } else { Err(ApiError::new(FORBIDDEN, why)) }
    }
}

/// An ID of another context would be mistaken for one of the default context.
fn check_context(subject: &str) -> Result<(), ApiError> {
    if context_of(&normalize(subject)).is_empty() {
        return Ok(());
    }
    let why = format!("records can use only subjects of the default context, not {subject:?}");
    Err(ApiError::new(INVALID_SUBJECT, why))
}
