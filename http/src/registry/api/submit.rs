//! The routes whose body is a schema, as far as they need no write.

use super::route::{Call, Purpose};
use super::{Answer, Scene};
use crate::error::ApiError;
use crate::registry::access;
use crate::registry::operations::{SchemaRequest, compare, look_up, register, subject_of};
use crate::registry::record::Entry;
use crate::request::ApiResponse;
use serde_json::json;

impl Call {
    /// The submitted schema, if the caller may read the subjects that it references.
    pub fn schema(&self) -> Result<SchemaRequest, ApiError> {
        let mut submitted = self.request.body::<SchemaRequest>()?;
        submitted.normalize = self.request.has("normalize");
        let references = submitted.content.references.iter();
        let subjects: Vec<&str> = references.map(|reference| &*reference.subject).collect();
        access::require_all(&self.request.caller, &subjects)?;
        Ok(submitted)
    }
}

impl Scene<'_> {
    pub(super) fn submit(&self, subject: &str, purpose: &Purpose) -> Answer {
        let Scene { call, languages, state, is_current } = *self;
        let subject = &*state.canonical(subject);
        Ok(Some(match purpose {
            Purpose::LookUp => {
                let (subject, deleted) = (state.locate(subject), call.request.has("deleted"));
                self.version(&*look_up(languages, state, &subject, &call.schema()?, deleted)?)?
            }
            Purpose::Register(Some(forbidden)) => {
                let found = call.schema().and_then(|submitted| {
                    let found = look_up(languages, state, subject, &submitted, false)?;
                    submitted.accepts(&found).then_some(found).ok_or_else(|| forbidden.clone())
                });
                self.registered(&*found.map_err(|error| access::or_forbidden(error, forbidden))?)?
            }
            Purpose::Register(None) => {
                let (records, entry) = register(languages, state, subject, &call.schema()?)?;
                // Also for a new version, so that a format is refused before anything is written.
                let response = self.registered(&entry)?;
                return Ok(records.is_empty().then_some(response));
            }
            Purpose::Compare(version) => {
                if !is_current {
                    // Anything is compatible with an unknown subject, which may exist by now.
                    subject_of(state, subject, false)?;
                }
                let why = compare(languages, state, subject, &call.schema()?, version.as_deref())?;
                let mut response = json!({ "is_compatible": why.is_empty() });
                if call.request.has("verbose") {
                    response["messages"] = json!(why);
                }
                response.into()
            }
        }))
    }

    /// The response to a registration. Old Java clients fail on unknown fields.
    pub(super) fn registered(&self, entry: &Entry) -> Result<ApiResponse, ApiError> {
        match self.call.request.header("confluent-accept-unknown-properties") {
            "true" => self.version(entry),
            _ => Ok(json!({ "id": entry.id }).into()),
        }
    }
}
