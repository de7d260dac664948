//! The routes of GET.

use super::Scene;
use super::route::{Part, Read};
use crate::caller::FORBIDDEN;
use crate::error::ApiError;
use crate::registry::content::{Content, FORMATS, Format};
use crate::registry::operations::{id_unknown, subject_of, version_of};
use crate::registry::record::Entry;
use crate::registry::state::State;
use crate::registry::state::settings::{FIELDS, LEVEL};
use crate::registry::subject::{GLOBAL, context_of, has_prefix};
use crate::registry::{LEVEL_UNSET, MODE_UNSET, SCHEMA_UNKNOWN, access};
use crate::request::ApiResponse;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

impl Scene<'_> {
    pub(super) fn read(&self, read: &Read) -> Result<ApiResponse, ApiError> {
        let (state, request) = (self.state, &self.call.request);
        let only_deleted = request.has("deletedOnly") || request.has("deleted_only");
        let deleted = request.has("deleted") || only_deleted;
        let subjects = |prefix: &str, deleted| {
            let all = state.subjects(deleted).filter(|name| has_prefix(name, prefix));
            access::readable(&request.caller, all, |name| name)
        };
        let is_inherited =
            |scope: &str| request.has("defaultToGlobal") || ["", GLOBAL].contains(&scope);
        Ok(match read {
            Read::Types => json!(FORMATS.map(Format::name)).into(),
            Read::Contexts => {
                let others = state.subjects(true).filter(|name| !context_of(name).is_empty());
                let others = access::readable(&request.caller, others, |name| name)?;
                let others = others.into_iter().map(|name| context_of(name).trim_matches(':'));
                let all: BTreeSet<&str> = others.chain(["."]).collect();
                request.page(all.into_iter().map(Value::from))
            }
            Read::Subjects(prefix) => {
                let all = subjects(prefix, deleted)?.into_iter();
                let all =
                    all.filter(|name| !only_deleted || subject_of(state, name, false).is_err());
                request.page(all.map(|name| json!(name)))
            }
            Read::Schemas(prefix) => {
                let latest = request.has("latestOnly");
                let all = subjects(prefix, deleted)?.into_iter().flat_map(|name| {
                    let skipped =
                        if latest { state.versions(name, deleted).count() - 1 } else { 0 };
                    state.versions(name, deleted).skip(skipped)
                });
                request.page(all.map(|entry| whole(entry)))
            }
            Read::Id(id, subject, part) => self.read_id(id, &state.canonical(subject), *part)?,
            Read::Versions(subject) => {
                let subject = state.canonical(subject);
                subject_of(state, &subject, deleted)?;
                let all = state.versions(&subject, deleted);
                let all = all.filter(|entry| !only_deleted || entry.deleted);
                request.page(all.map(|entry| json!(entry.version)))
            }
            Read::Version(subject, version, part) => {
                let subject = state.canonical(subject);
                let entry = version_of(state, &state.locate(&subject), version, deleted)?;
                match part {
                    Part::Text => ApiResponse::Text(self.formatted(&entry.content)?.schema),
                    Part::Referrers => {
                        let all = state.referrers(&entry, deleted);
                        let all = access::readable(&request.caller, all, |one| &one.subject)?;
                        let ids: BTreeSet<i32> = all.iter().map(|one| one.id).collect();
                        request.page(ids.into_iter().map(Value::from))
                    }
                    _ => self.version(&entry)?,
                }
            }
            Read::LatestWithMetadata(subject) => {
                let subject = state.canonical(subject);
                subject_of(state, &subject, deleted)?;
                let pairs = request.parameters::<Vec<(String, String)>>()?;
                let named = |wanted| pairs.iter().filter(move |(name, _)| name == wanted);
                if named("key").count() != named("value").count() {
                    return Err(ApiError::new(400, "each parameter key needs a parameter value"));
                }
                let found = state.versions(&subject, deleted).rfind(|entry| {
                    named("key").zip(named("value")).all(|((_, key), (_, value))| {
                        entry.content.property(key).as_ref() == Some(value)
                    })
                });
                self.version(
                    found.ok_or_else(|| ApiError::new(SCHEMA_UNKNOWN, "Schema not found"))?,
                )?
            }
            Read::Config(scope) => {
                let scope = state.canonical(scope);
                if state.config(&scope).is_none() && !is_inherited(&scope) {
                    return Err(unset(LEVEL_UNSET, &scope, "compatibility"));
                }
                config(state, &scope, request.has("defaultToGlobal")).into()
            }
            Read::Mode(scope) => {
                let scope = state.canonical(scope);
                if state.mode(&scope).is_none() && !is_inherited(&scope) {
                    return Err(unset(MODE_UNSET, &scope, "mode"));
                }
                json!({ "mode": state.mode_of(&scope) }).into()
            }
        })
    }

    fn read_id(&self, id: &str, subject: &str, part: Part) -> Result<ApiResponse, ApiError> {
        let (state, request) = (self.state, &self.call.request);
        let id: i32 = id.parse().map_err(|_| id_unknown(id))?;
        let context = state.context_of_id(id, subject);
        state.versions_of_id(context, id).next().ok_or_else(|| id_unknown(id))?;
        let all = state.versions_of_id(context, id);
        let all = access::readable(&request.caller, all, |entry| &entry.subject)?;
        let Some(first) = all.first() else {
            let why = format!(
                "no ACL allows User:{} the operation Describe on the topic of any subject of \
                 schema {id}; grant it with `sordini acl`",
                request.caller.name().unwrap_or_default()
            );
            return Err(ApiError::new(FORBIDDEN, why));
        };
        let listed = all.iter().filter(|entry| request.has("deleted") || !entry.deleted);
        Ok(match part {
            Part::Text => ApiResponse::Text(self.formatted(&first.content)?.schema),
            Part::Subjects => {
                let subjects: BTreeSet<&str> = listed.map(|entry| &*entry.subject).collect();
                request.page(subjects.into_iter().map(Value::from))
            }
            Part::Versions => request.page(
                listed.map(|entry| json!({ "subject": entry.subject, "version": entry.version })),
            ),
            _ => {
                let mut response = json!(self.formatted(&first.content)?);
                if request.has("fetchMaxId") {
                    response["maxId"] = state.id_max(context).into();
                }
                // Karapace's extension.
                if request.has("includeSubjects") {
                    let subjects: BTreeSet<&str> = listed.map(|entry| &*entry.subject).collect();
                    response["subjects"] = json!(subjects);
                }
                response.into()
            }
        })
    }

    /// A version with all its fields, in the requested format.
    pub(super) fn version(&self, entry: &Entry) -> Result<ApiResponse, ApiError> {
        let (subject, content) = (entry.subject.clone(), self.formatted(&entry.content)?);
        Ok(whole(&Entry { subject, content, ..*entry }).into())
    }

    /// A schema in the requested format. Each format applies to one schema type only.
    fn formatted(&self, content: &Content) -> Result<Content, ApiError> {
        let format = self.call.request.query.get("format").map_or("", String::as_str);
        let unsupported = || {
            let why = format!("the format {format:?} is not supported for this schema; omit it");
            Err(ApiError::new(400, why))
        };
        match (format, content.schema_type) {
            ("serialized", Format::Protobuf) => {
                let schema = self.languages.compile(self.state, content)?;
                Ok(Content { schema, ..content.clone() })
            }
            // Without parentheses a schema has no custom options.
            ("ignore_extensions", Format::Protobuf)
                if ["extend", "extensions", "("].iter().any(|s| content.schema.contains(s)) =>
            {
                unsupported()
            }
            ("resolved", Format::Avro) if !content.references.is_empty() => unsupported(),
            _ => Ok(content.clone()),
        }
    }
}

/// A scope's config. The compatibility level is always the effective one.
pub fn config(state: &State, scope: &str, with_inherited: bool) -> Value {
    let value = |field: &str| match with_inherited {
        _ if field == LEVEL => Some(state.level(scope).into()),
        true => state.setting(scope, field).cloned(),
        false => state.config(scope)?.get(field).filter(|value| !value.is_null()).cloned(),
    };
    let fields = FIELDS.into_iter().filter_map(|field| Some((field.to_owned(), value(field)?)));
    fields.collect::<Map<_, _>>().into()
}

fn unset(code: u32, subject: &str, what: &str) -> ApiError {
    ApiError::new(
        code,
        format!("Subject '{subject}' does not have subject-level {what} configured"),
    )
}

fn whole(entry: &Entry) -> Value {
    let mut response = json!(entry);
    if !entry.deleted {
        response.as_object_mut().expect("made so").shift_remove("deleted");
    }
    response
}
