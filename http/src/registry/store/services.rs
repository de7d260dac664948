//! What the REST proxy and the console need from the registry. All of it blocks.
#![allow(dead_code)] // TEMPORARY

use super::Store;
use crate::caller::{Caller, Kind, Operation};
use crate::error::ApiError;
use crate::registry::content::{Content, Format};
use crate::registry::operations::{self, SchemaRequest};
use crate::registry::state::State;
use crate::registry::{SCHEMA_UNKNOWN, Session};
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
        let content = Content { schema_type: format, schema: text.into(), ..Content::default() };
        let submitted = SchemaRequest::new(content);
        if let Err(forbidden) = caller.require(Operation::Write, Kind::Topic, topic(subject)) {
            caller.require(Operation::Describe, Kind::Topic, topic(subject))?;
            let found = operations::look_up(session, &*self.current()?, subject, &submitted, false);
            return found.map(|entry| entry.id).map_err(|_| forbidden);
        }
        Ok(self.change(|state| operations::register(session, state, subject, &submitted))?.id)
    }

    /// The ID, the number and the format of a version of a subject; `None` means the latest.
    pub fn version(
        &self,
        caller: &Caller,
        subject: &str,
        version: Option<i32>,
    ) -> Result<(i32, i32, Format), ApiError> {
        caller.require(Operation::Describe, Kind::Topic, topic(subject))?;
        let version = version.unwrap_or(-1).to_string();
        let entry = operations::version_of(&*self.current()?, subject, &version, false)?;
        Ok((entry.id, entry.version, entry.content.schema_type))
    }

    /// The schema with this ID, and a state that has its references. No ACL is checked.
    pub fn schema(&self, id: i32) -> Result<(Arc<State>, Content), ApiError> {
        let state = self.current()?;
        let content = state.versions_of_id(id).next().map(|entry| entry.content.clone());
        let unknown = || ApiError::new(SCHEMA_UNKNOWN, format!("Schema {id} not found"));
        Ok((state, content.ok_or_else(unknown)?))
    }
}

fn topic(subject: &str) -> &str {
    subject.strip_suffix("-key").or_else(|| subject.strip_suffix("-value")).unwrap_or(subject)
}
