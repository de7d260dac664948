//! The routes of the registry.

use super::content::{Content, FORMATS, Format};
use super::operations::{
    SchemaRequest, compare, delete_subject, delete_version, look_up, register, set_level, set_mode,
    subject_of, version_of,
};
use super::record::Entry;
use super::state::{DEFAULT_LEVEL, DEFAULT_MODE, LEVEL, State};
use super::{
    INVALID_LEVEL, LEVEL_UNSET, MODE_UNSET, SCHEMA_UNKNOWN, SUBJECT_UNKNOWN, Session, Store,
};
use crate::caller::{CLUSTER, Kind, Operation};
use crate::context::Context;
use crate::error::ApiError;
use crate::lane::Lane;
use crate::request::{ApiRequest, ApiResponse};
use axum::http::Method;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The first segments of its paths.
pub const ROOTS: [&str; 6] = ["subjects", "schemas", "config", "mode", "compatibility", "contexts"];
/// The content type of its responses.
pub const KIND: &str = "application/vnd.schemaregistry.v1+json";
/// JSON values in a request's body, in which the schema counts as one. Parsed, each can take
/// hundreds of bytes of the broker's memory.
const VALUES_MAX: usize = 20_000;

/// The registry's HTTP API.
pub struct Registry {
    store: Arc<Store>,
    lane: Lane,
}

impl Registry {
    /// A registry that has read nothing yet.
    pub fn new(context: &Context) -> Arc<Registry> {
        let store = Arc::new(Store::new(context.operator.clone()));
        Arc::new(Registry { store, lane: context.lane("registry requests", 8) })
    }

    /// Its state, for the REST proxy and the console.
    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    /// Handles a request.
    pub async fn handle(&self, request: ApiRequest) -> Result<ApiResponse, ApiError> {
        let store = self.store.clone();
        self.lane.run(move || handle(&store, &request)).await
    }
}

fn handle(store: &Store, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let path: Vec<&str> = request.path.iter().map(String::as_str).collect();
    let session = &Session::new(store);
    if request.method == Method::GET {
        return match *path {
            ["schemas", "types"] => Ok(json!(FORMATS.map(|format| format.name())).into()),
            ["contexts"] => Ok(json!(["."]).into()),
            _ => read(session, &*store.current()?, request, &path),
        };
    }
    // A POST may be a mere query, so it is authorized with its route.
    if [Method::PUT, Method::DELETE].contains(&request.method) {
        request.caller.require(Operation::AlterConfigs, Kind::Cluster, CLUSTER)?;
    }
    request.limit_values(VALUES_MAX)?;
    let is_permanent = request.has("permanent");
    Ok(match (request.method.as_str(), &*path) {
        ("POST", ["subjects", subject]) => {
            let (submitted, deleted) = (request.body::<SchemaRequest>()?, request.has("deleted"));
            whole(&*look_up(session, &*store.current()?, subject, &submitted, deleted)?).into()
        }
        ("POST", ["subjects", subject, "versions"]) => {
            let entry =
                match request.caller.require(Operation::AlterConfigs, Kind::Cluster, CLUSTER) {
                    Ok(()) => {
                        let submitted = request.body::<SchemaRequest>()?;
                        store.change(|state| register(session, state, subject, &submitted))?
                    }
                    Err(forbidden) => {
                        registered(store, session, subject, request)?.ok_or(forbidden)?
                    }
                };
            // Old Java clients fail on unknown fields.
            match request.header("confluent-accept-unknown-properties") {
                "true" => whole(&entry).into(),
                _ => json!({ "id": entry.id }).into(),
            }
        }
        ("POST", ["compatibility", "subjects", subject, "versions", version @ ..])
            if version.len() <= 1 =>
        {
            let submitted = request.body::<SchemaRequest>()?;
            let why = compare(
                session,
                &*store.current()?,
                subject,
                &submitted,
                version.first().copied(),
            )?;
            let mut response = json!({ "is_compatible": why.is_empty() });
            if request.has("verbose") {
                response["messages"] = json!(why);
            }
            response.into()
        }
        ("DELETE", ["subjects", subject]) => {
            json!(store.change(|state| delete_subject(state, subject, is_permanent))?).into()
        }
        ("DELETE", ["subjects", subject, "versions", version]) => {
            let delete = |state: &State| delete_version(state, subject, version, is_permanent);
            json!(store.change(delete)?).into()
        }
        ("PUT", ["config", of @ ..]) if of.len() <= 1 => {
            let mut body = request.body::<serde_json::Map<String, Value>>()?;
            let level = body.remove("compatibility").filter(|level| !level.is_null());
            if let Some((other, _)) = body.iter().find(|(_, value)| !value.is_null()) {
                let why = format!("only compatibility can be set here, not {other:?}");
                return Err(ApiError::new(INVALID_LEVEL, why));
            }
            let level = level.as_ref().and_then(Value::as_str).unwrap_or_default();
            let level = level.to_ascii_uppercase();
            store.change(|state| set_level(state, of.first().copied(), Some(&level)))?;
            json!({ "compatibility": level }).into()
        }
        ("DELETE", ["config", of @ ..]) if of.len() <= 1 => {
            let of = of.first().copied();
            let set =
                |state: &State| state.config(of).map(|config| json!({ LEVEL: config[LEVEL] }));
            let was = store.change(|state| match (set(state), of) {
                (None, Some(of)) => Err(unset(SUBJECT_UNKNOWN, of, "compatibility")),
                (was, _) => set_level(state, of, None).map(|(records, ())| (records, was)),
            })?;
            was.unwrap_or_else(|| json!({ LEVEL: DEFAULT_LEVEL })).into()
        }
        ("PUT", ["mode", of @ ..]) if of.len() <= 1 => {
            let mode =
                request.body::<Value>()?["mode"].as_str().unwrap_or_default().to_ascii_uppercase();
            let force = request.has("force");
            store.change(|state| set_mode(state, of.first().copied(), Some(&mode), force))?;
            json!({ "mode": mode }).into()
        }
        ("DELETE", ["mode", of @ ..]) if of.len() <= 1 => {
            let of = of.first().copied();
            let was = store.change(|state| match (state.mode(of).map(str::to_owned), of) {
                (None, Some(of)) => Err(unset(SUBJECT_UNKNOWN, of, "mode")),
                (was, _) => set_mode(state, of, None, true).map(|(records, ())| (records, was)),
            })?;
            json!({ "mode": was.as_deref().unwrap_or(DEFAULT_MODE) }).into()
        }
        _ => return Err(request.unknown()),
    })
}

/// Serializers also register schemas that exist. For a caller who may only read, a registration
/// is therefore a lookup, and nothing more.
fn registered(
    store: &Store,
    session: &Session<'_>,
    subject: &str,
    request: &ApiRequest,
) -> Result<Option<Arc<Entry>>, ApiError> {
    let Ok(submitted) = request.body::<SchemaRequest>() else { return Ok(None) };
    match look_up(session, &*store.current()?, subject, &submitted, false) {
        Err(error) if error.status().is_server_error() => Err(error),
        found => Ok(found.ok().filter(|entry| submitted.accepts(entry))),
    }
}

fn unset(code: u32, subject: &str, what: &str) -> ApiError {
    ApiError::new(code, format!("subject {subject:?} has no subject-level {what}"))
}

/// The read-only routes.
fn read(
    session: &Session<'_>,
    state: &State,
    request: &ApiRequest,
    path: &[&str],
) -> Result<ApiResponse, ApiError> {
    let deleted = request.has("deleted");
    let of_id = |id: &str| {
        let found = id.parse().ok().map(|id| state.versions_of_id(id).collect::<Vec<_>>());
        let found = found.filter(|found| !found.is_empty());
        found.ok_or_else(|| ApiError::new(SCHEMA_UNKNOWN, format!("schema {id} not found")))
    };
    Ok(match path {
        ["subjects"] => {
            let prefix = request.query.get("subjectPrefix").map(String::as_str);
            // Confluent's wildcard for all contexts.
            let prefix = prefix.filter(|prefix| *prefix != ":*:").unwrap_or_default();
            let is_gone = |name: &&String| {
                !request.has("deletedOnly") || state.versions(name, false).next().is_none()
            };
            let all = state.subjects(deleted || request.has("deletedOnly")).filter(is_gone);
            request.page(all.filter(|name| name.starts_with(prefix)).map(|name| json!(name)))
        }
        ["subjects", subject, "versions"] => {
            let only = request.has("deletedOnly");
            subject_of(state, subject, deleted || only)?;
            let all = state.versions(subject, deleted || only);
            let all = all.filter(|entry| !only || entry.deleted);
            request.page(all.map(|entry| json!(entry.version)))
        }
        ["subjects", subject, "versions", version] => {
            let entry = version_of(state, subject, version, deleted)?;
            let content = in_format(session, state, &entry.content, request)?;
            whole(&Entry { content, ..(*entry).clone() }).into()
        }
        ["subjects", subject, "versions", version, "schema"] => {
            ApiResponse::Text(version_of(state, subject, version, deleted)?.content.schema.clone())
        }
        ["subjects", subject, "versions", version, "referencedby"] => {
            let entry = version_of(state, subject, version, deleted)?;
            let referrers = state.referrers(subject, entry.version, deleted).into_iter();
            request.page(referrers.map(|id| json!(id)))
        }
        ["schemas"] => {
            let prefix = request.query.get("subjectPrefix").map_or("", String::as_str);
            let prefix = if prefix == ":*:" { "" } else { prefix };
            let latest = request.has("latestOnly");
            let subjects = state.subjects(deleted).filter(|name| name.starts_with(prefix));
            let all = subjects.flat_map(|name| {
                let all = state.versions(name, deleted);
                let count = all.count();
                let skipped = if latest { count - 1 } else { 0 };
                state.versions(name, deleted).skip(skipped)
            });
            request.page(all.map(|entry| whole(entry)))
        }
        ["schemas", "ids", id] => {
            let mut response = json!(in_format(session, state, &of_id(id)?[0].content, request)?);
            if request.has("fetchMaxId") {
                response["maxId"] = state.id_max().into();
            }
            response.into()
        }
        ["schemas", "ids", id, "schema"] => ApiResponse::Text(of_id(id)?[0].content.schema.clone()),
        ["schemas", "ids", id, what @ ("subjects" | "versions")] => {
            let all = of_id(id)?.into_iter().filter(|entry| deleted || !entry.deleted);
            let all: BTreeSet<(&str, i32)> = match *what {
                "subjects" => all.map(|entry| (entry.subject.as_str(), 0)).collect(),
                _ => all.map(|entry| (entry.subject.as_str(), entry.version)).collect(),
            };
            request.page(all.into_iter().map(|(subject, version)| match version {
                0 => json!(subject),
                _ => json!({ "subject": subject, "version": version }),
            }))
        }
        ["config"] => json!({ LEVEL: state.level("") }).into(),
        ["config", subject] => match state.config(Some(subject)) {
            None if !request.has("defaultToGlobal") => {
                return Err(unset(LEVEL_UNSET, subject, "compatibility"));
            }
            _ => json!({ LEVEL: state.level(subject) }).into(),
        },
        ["mode"] => json!({ "mode": state.mode_of(None) }).into(),
        ["mode", subject] => match state.mode(Some(subject)) {
            None if !request.has("defaultToGlobal") => {
                return Err(unset(MODE_UNSET, subject, "mode"));
            }
            _ => json!({ "mode": state.mode_of(Some(subject)) }).into(),
        },
        _ => return Err(request.unknown()),
    })
}

/// A schema in the requested format; `serialized` is a Protobuf descriptor.
fn in_format(
    session: &Session<'_>,
    state: &State,
    content: &Content,
    request: &ApiRequest,
) -> Result<Content, ApiError> {
    let mut content = content.clone();
    if request.query.get("format").is_some_and(|format| format == "serialized")
        && content.schema_type == Format::Protobuf
    {
        content.schema = session.compile(state, &content)?;
    }
    Ok(content)
}

/// A version with all its fields.
fn whole(entry: &Entry) -> Value {
    let mut response = json!(entry);
    if !entry.deleted {
        response.as_object_mut().expect("made so").remove("deleted");
    }
    response
}
