//! The paths of the registry: what each asks or changes, and how the answer looks.

use super::content::{Content, FORMATS, Format};
use super::record::Entry;
use super::registry::{
    Wish, compare, delete_subject, delete_version, look_up, register, set_level, set_mode,
    subject_of, version_of,
};
use super::state::{DEFAULT_LEVEL, DEFAULT_MODE, LEVEL, State};
use super::{
    INVALID_LEVEL, LEVEL_UNSET, MODE_UNSET, SCHEMA_UNKNOWN, SUBJECT_UNKNOWN, Session, Store,
};
use crate::http::refused::Refused;
use crate::http::request::{Answer, Asked};
use axum::http::Method;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What its paths begin with.
pub const ROOTS: [&str; 6] = ["subjects", "schemas", "config", "mode", "compatibility", "contexts"];
/// What its answers are.
pub const KIND: &str = "application/vnd.schemaregistry.v1+json";
/// JSON values in a request's body, in which the schema counts as one. Parsed, each can take
/// hundreds of bytes of the broker's memory.
const VALUES_MAX: usize = 20_000;

/// Answers a request.
pub fn answer(store: &Store, asked: &Asked) -> Result<Answer, Refused> {
    let path: Vec<&str> = asked.path.iter().map(String::as_str).collect();
    let session = &Session::new(store);
    if asked.method == Method::GET {
        return match *path {
            ["schemas", "types"] => Ok(json!(FORMATS.map(|format| format.name())).into()),
            ["contexts"] => Ok(json!(["."]).into()),
            _ => read(session, &*store.now()?, asked, &path),
        };
    }
    // A POST may be a mere query, so it is authorized with its route.
    if [Method::PUT, Method::DELETE].contains(&asked.method) {
        store.authorize()?;
    }
    asked.limit_values(VALUES_MAX)?;
    let is_for_good = asked.has("permanent");
    Ok(match (asked.method.as_str(), &*path) {
        ("POST", ["subjects", subject]) => {
            let (wish, deleted) = (asked.body::<Wish>()?, asked.has("deleted"));
            whole(&*look_up(session, &*store.now()?, subject, &wish, deleted)?).into()
        }
        ("POST", ["subjects", subject, "versions"]) => {
            let entry = match store.authorize() {
                Ok(()) => {
                    let wish = asked.body::<Wish>()?;
                    store.change(|state| register(session, state, subject, &wish))?
                }
                Err(forbidden) => registered(store, session, subject, asked)?.ok_or(forbidden)?,
            };
            // Old clients in Java fail when they are told more than they know.
            match asked.header("confluent-accept-unknown-properties") {
                "true" => whole(&entry).into(),
                _ => json!({ "id": entry.id }).into(),
            }
        }
        ("POST", ["compatibility", "subjects", subject, "versions", version @ ..])
            if version.len() <= 1 =>
        {
            let wish = asked.body::<Wish>()?;
            let why = compare(session, &*store.now()?, subject, &wish, version.first().copied())?;
            let mut answer = json!({ "is_compatible": why.is_empty() });
            if asked.has("verbose") {
                answer["messages"] = json!(why);
            }
            answer.into()
        }
        ("DELETE", ["subjects", subject]) => {
            json!(store.change(|state| delete_subject(state, subject, is_for_good))?).into()
        }
        ("DELETE", ["subjects", subject, "versions", version]) => {
            let delete = |state: &State| delete_version(state, subject, version, is_for_good);
            json!(store.change(delete)?).into()
        }
        ("PUT", ["config", of @ ..]) if of.len() <= 1 => {
            let mut body = asked.body::<serde_json::Map<String, Value>>()?;
            let level = body.remove("compatibility").filter(|level| !level.is_null());
            if let Some((other, _)) = body.iter().find(|(_, value)| !value.is_null()) {
                let why = format!("only compatibility can be set here, not {other:?}");
                return Err(Refused::new(INVALID_LEVEL, why));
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
                asked.body::<Value>()?["mode"].as_str().unwrap_or_default().to_ascii_uppercase();
            let force = asked.has("force");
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
        _ => return Err(asked.unknown()),
    })
}

/// Serializers also register schemas that exist. For a caller who may only read, a registration
/// is therefore a lookup, and nothing more.
fn registered(
    store: &Store,
    session: &Session<'_>,
    subject: &str,
    asked: &Asked,
) -> Result<Option<Arc<Entry>>, Refused> {
    let Ok(wish) = asked.body::<Wish>() else { return Ok(None) };
    match look_up(session, &*store.now()?, subject, &wish, false) {
        Err(refused) if refused.status().is_server_error() => Err(refused),
        found => Ok(found.ok().filter(|entry| wish.accepts(entry))),
    }
}

fn unset(code: u32, subject: &str, what: &str) -> Refused {
    Refused::new(code, format!("{subject:?} has no {what} of its own"))
}

/// What can be asked without a change.
fn read(
    session: &Session<'_>,
    state: &State,
    asked: &Asked,
    path: &[&str],
) -> Result<Answer, Refused> {
    let deleted = asked.has("deleted");
    let of_id = |id: &str| {
        let found = id.parse().ok().map(|id| state.places(id).collect::<Vec<_>>());
        let found = found.filter(|found| !found.is_empty());
        found.ok_or_else(|| Refused::new(SCHEMA_UNKNOWN, format!("there is no schema {id}")))
    };
    Ok(match path {
        ["subjects"] => {
            let prefix = asked.query.get("subjectPrefix").map(String::as_str);
            // Confluent's name for all there are.
            let prefix = prefix.filter(|prefix| *prefix != ":*:").unwrap_or_default();
            let is_gone = |name: &&String| {
                !asked.has("deletedOnly") || state.versions(name, false).next().is_none()
            };
            let all = state.subjects(deleted || asked.has("deletedOnly")).filter(is_gone);
            asked.page(all.filter(|name| name.starts_with(prefix)).map(|name| json!(name)))
        }
        ["subjects", subject, "versions"] => {
            let only = asked.has("deletedOnly");
            subject_of(state, subject, deleted || only)?;
            let all = state.versions(subject, deleted || only);
            let all = all.filter(|entry| !only || entry.deleted);
            asked.page(all.map(|entry| json!(entry.version)))
        }
        ["subjects", subject, "versions", version] => {
            let entry = version_of(state, subject, version, deleted)?;
            let content = in_format(session, state, &entry.content, asked)?;
            whole(&Entry { content, ..(*entry).clone() }).into()
        }
        ["subjects", subject, "versions", version, "schema"] => {
            Answer::Text(version_of(state, subject, version, deleted)?.content.schema.clone())
        }
        ["subjects", subject, "versions", version, "referencedby"] => {
            let entry = version_of(state, subject, version, deleted)?;
            let users = state.users(subject, entry.version, deleted).into_iter();
            asked.page(users.map(|id| json!(id)))
        }
        ["schemas"] => {
            let prefix = asked.query.get("subjectPrefix").map_or("", String::as_str);
            let prefix = if prefix == ":*:" { "" } else { prefix };
            let latest = asked.has("latestOnly");
            let subjects = state.subjects(deleted).filter(|name| name.starts_with(prefix));
            let all = subjects.flat_map(|name| {
                let all = state.versions(name, deleted);
                let count = all.count();
                let skipped = if latest { count - 1 } else { 0 };
                state.versions(name, deleted).skip(skipped)
            });
            asked.page(all.map(|entry| whole(entry)))
        }
        ["schemas", "ids", id] => {
            let mut answer = json!(in_format(session, state, &of_id(id)?[0].content, asked)?);
            if asked.has("fetchMaxId") {
                answer["maxId"] = state.id_max().into();
            }
            answer.into()
        }
        ["schemas", "ids", id, "schema"] => Answer::Text(of_id(id)?[0].content.schema.clone()),
        ["schemas", "ids", id, what @ ("subjects" | "versions")] => {
            let all = of_id(id)?.into_iter().filter(|entry| deleted || !entry.deleted);
            let all: BTreeSet<(&str, i32)> = match *what {
                "subjects" => all.map(|entry| (entry.subject.as_str(), 0)).collect(),
                _ => all.map(|entry| (entry.subject.as_str(), entry.version)).collect(),
            };
            asked.page(all.into_iter().map(|(subject, version)| match version {
                0 => json!(subject),
                _ => json!({ "subject": subject, "version": version }),
            }))
        }
        ["config"] => json!({ LEVEL: state.level("") }).into(),
        ["config", subject] => match state.config(Some(subject)) {
            None if !asked.has("defaultToGlobal") => {
                return Err(unset(LEVEL_UNSET, subject, "compatibility"));
            }
            _ => json!({ LEVEL: state.level(subject) }).into(),
        },
        ["mode"] => json!({ "mode": state.mode_of(None) }).into(),
        ["mode", subject] => match state.mode(Some(subject)) {
            None if !asked.has("defaultToGlobal") => {
                return Err(unset(MODE_UNSET, subject, "mode"));
            }
            _ => json!({ "mode": state.mode_of(Some(subject)) }).into(),
        },
        _ => return Err(asked.unknown()),
    })
}

/// A schema in the form that is asked for: `serialized` is what `protoc` makes of one.
fn in_format(
    session: &Session<'_>,
    state: &State,
    content: &Content,
    asked: &Asked,
) -> Result<Content, Refused> {
    let mut content = content.clone();
    if asked.query.get("format").is_some_and(|format| format == "serialized")
        && content.schema_type == Format::Protobuf
    {
        content.schema = session.compile(state, &content)?;
    }
    Ok(content)
}

/// A version, with all that is known of it.
fn whole(entry: &Entry) -> Value {
    let mut answer = json!(entry);
    if !entry.deleted {
        answer.as_object_mut().expect("made so").remove("deleted");
    }
    answer
}
