//! Parses the path and the query of a request, and authorizes it before its body is read.

use crate::caller::Operation;
use crate::error::ApiError;
use crate::registry::access;
use crate::registry::subject::{DEFAULT, WILDCARD, qualify};
use crate::request::ApiRequest;

/// JSON values in a request's body, in which the schema counts as one. Parsed, each can take
/// hundreds of bytes of the broker's memory.
const VALUES_MAX: usize = 20_000;
/// The parameters that are `true` or `false`.
const FLAGS: &str = "deleted deletedOnly deleted_only defaultToGlobal fetchMaxId force latestOnly \
                     includeSubjects normalize permanent verbose";
/// Confluent's parameters that select what a request covers, and are not implemented.
const UNSUPPORTED: &str = "recursive resourceName resourceType ruleType";

/// An authorized request.
pub struct Call {
    pub request: ApiRequest,
    pub route: Route,
}

/// What a request asks for. Subjects and scopes are qualified with the context of its path.
pub enum Route {
    Read(Read),
    /// The body is a schema for this subject.
    Submit(String, Purpose),
    Change(Change),
}

pub enum Read {
    Types,
    Contexts,
    /// With a subject prefix.
    Subjects(String),
    Schemas(String),
    /// With an ID, and the subject that selects its context.
    Id(String, String, Part),
    Versions(String),
    Version(String, String, Part),
    LatestWithMetadata(String),
    Config(String),
    Mode(String),
}

/// What is read of an ID or a version.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Part {
    Whole,
    Text,
    Subjects,
    Versions,
    Referrers,
}

pub enum Purpose {
    LookUp,
    /// With the error to give a caller who may only read, unless the schema exists.
    Register(Option<ApiError>),
    /// With one version, or as a registration would.
    Compare(Option<String>),
}

pub enum Change {
    DeleteSubject(String),
    DeleteVersion(String, String),
    SetConfig(String),
    DeleteConfig(String),
    SetMode(String),
    DeleteMode(String),
}

impl Call {
    /// Checks everything that does not depend on the state. Blocks.
    pub fn authorize(request: ApiRequest) -> Result<Call, ApiError> {
        let (mut route, parameters) = parse(&request).ok_or_else(|| request.unknown())?;
        let caller = &request.caller;
        match &mut route {
            // These are filtered.
            Route::Read(
                Read::Types | Read::Contexts | Read::Subjects(_) | Read::Schemas(_) | Read::Id(..),
            ) => {}
            Route::Read(Read::Config(scope) | Read::Mode(scope)) => {
                access::require_settings_read(caller, scope)?;
            }
            Route::Submit(subject, Purpose::Register(forbidden)) => {
                *forbidden = access::require_registration(caller, subject)?;
                if subject.contains(char::is_control) {
                    let why = "which Confluent's registry would refuse";
                    request.warn(format!("the subject has control characters, {why}"));
                }
            }
            Route::Read(Read::Versions(subject) | Read::Version(subject, ..))
            | Route::Read(Read::LatestWithMetadata(subject))
            | Route::Submit(subject, _) => access::require(caller, Operation::Describe, subject)?,
            Route::Change(Change::DeleteSubject(subject) | Change::DeleteVersion(subject, _)) => {
                access::require(caller, Operation::Delete, subject)?;
            }
            Route::Change(
                Change::SetConfig(scope)
                | Change::DeleteConfig(scope)
                | Change::SetMode(scope)
                | Change::DeleteMode(scope),
            ) => access::require_settings_change(caller, scope)?,
        }
        check_parameters(&request, parameters)?;
        check_content_type(&request)?;
        request.limit_values(VALUES_MAX)?;
        Ok(Call { request, route })
    }
}

/// The route, and the names of its parameters.
fn parse(request: &ApiRequest) -> Option<(Route, &'static str)> {
    let path = request.segments_as_str();
    let (context, path) = match &*path {
        ["contexts", context, path @ ..] if !path.is_empty() => {
            let name = context.trim_matches(':');
            let name = Some(name.strip_prefix('.').unwrap_or(name)).filter(|n| !n.contains(':'))?;
            (Some(format!(":.{name}:")), path)
        }
        path => (None, path),
    };
    let all = if context.is_some() { "" } else { WILDCARD };
    let context = context.filter(|context| context != DEFAULT).unwrap_or_default();
    let name = |subject: &str| qualify(&context, subject).into_owned();
    let given = |parameter, default| name(request.query.get(parameter).map_or(default, |v| v));
    let scope = |scope: &[&str]| name(scope.first().unwrap_or(&""));
    let read = |read, parameters| Some((Route::Read(read), parameters));
    let submit = |subject, purpose, names| Some((Route::Submit(name(subject), purpose), names));
    let change = |change, parameters| Some((Route::Change(change), parameters));
    match (request.method.as_str(), path) {
        ("GET", ["contexts"]) => read(Read::Contexts, "offset limit"),
        ("GET", ["schemas", "types"]) => read(Read::Types, ""),
        ("GET", ["schemas"]) => read(
            Read::Schemas(given("subjectPrefix", "")),
            "subjectPrefix deleted latestOnly offset limit",
        ),
        ("GET", ["schemas", "ids", id, part @ ..]) => {
            let (part, parameters) = match part {
                [] => (Part::Whole, "subject format fetchMaxId includeSubjects"),
                ["schema"] => (Part::Text, "subject format"),
                ["subjects"] => (Part::Subjects, "subject deleted offset limit"),
                ["versions"] => (Part::Versions, "subject deleted offset limit"),
                _ => return None,
            };
            read(Read::Id((*id).to_owned(), given("subject", ""), part), parameters)
        }
        // Confluent's Python client spells `deletedOnly` with an underscore.
        ("GET", ["subjects"]) => read(
            Read::Subjects(given("subjectPrefix", all)),
            "subjectPrefix deleted deletedOnly deleted_only offset limit",
        ),
        ("GET", ["subjects", subject, "versions"]) => {
            read(Read::Versions(name(subject)), "deleted deletedOnly deleted_only offset limit")
        }
        ("GET", ["subjects", subject, "versions", version, part @ ..]) => {
            let (part, parameters) = match part {
                [] => (Part::Whole, "deleted format"),
                ["schema"] => (Part::Text, "deleted format"),
                ["referencedby"] => (Part::Referrers, "deleted offset limit"),
                _ => return None,
            };
            read(Read::Version(name(subject), (*version).to_owned(), part), parameters)
        }
        ("GET", ["subjects", subject, "metadata"]) => {
            read(Read::LatestWithMetadata(name(subject)), "key value deleted format")
        }
        ("POST", ["subjects", subject]) => {
            submit(subject, Purpose::LookUp, "normalize deleted format")
        }
        ("POST", ["subjects", subject, "versions"]) => {
            submit(subject, Purpose::Register(None), "normalize format")
        }
        ("POST", ["compatibility", "subjects", subject, "versions", only @ ..])
            if only.len() <= 1 =>
        {
            let only = only.first().map(|version| (*version).to_owned());
            submit(subject, Purpose::Compare(only), "normalize verbose")
        }
        ("DELETE", ["subjects", subject]) => {
            change(Change::DeleteSubject(name(subject)), "permanent")
        }
        ("DELETE", ["subjects", subject, "versions", version]) => {
            change(Change::DeleteVersion(name(subject), (*version).to_owned()), "permanent")
        }
        (method, [root, of @ ..]) if of.len() <= 1 => match (method, *root) {
            ("GET", "config") => read(Read::Config(scope(of)), "defaultToGlobal"),
            ("GET", "mode") => read(Read::Mode(scope(of)), "defaultToGlobal"),
            ("PUT", "config") => change(Change::SetConfig(scope(of)), ""),
            ("PUT", "mode") => change(Change::SetMode(scope(of)), "force"),
            ("DELETE", "config") => change(Change::DeleteConfig(scope(of)), ""),
            ("DELETE", "mode") => change(Change::DeleteMode(scope(of)), ""),
            _ => None,
        },
        _ => None,
    }
}

/// Refuses a body that is markup, and is labelled so. Tools label JSON with any type.
fn check_content_type(request: &ApiRequest) -> Result<(), ApiError> {
    let kind = request.media_type();
    if request.is_empty() || !["/html", "/xml", "+xml"].iter().any(|end| kind.ends_with(end)) {
        return Ok(());
    }
    if request.begins_with_object() {
        request.warn(format!("Content-Type: {kind} is ignored; the body is read as JSON"));
        return Ok(());
    }
    let why = format!("HTTP 415 Unsupported Media Type: send application/json, not {kind}");
    Err(ApiError::new(415, why))
}

/// Warns of parameters without an effect, and refuses those whose neglect would falsify the result.
/// Clients send the defaults of features that they do not use, so any may be empty or false.
fn check_parameters(request: &ApiRequest, known: &str) -> Result<(), ApiError> {
    let has = |names: &str, name: &str| names.split_whitespace().any(|one| one == name);
    for (name, value) in &request.query {
        let word = value.to_ascii_lowercase();
        let (why, is_harmless) = if value.is_empty() || word == "false" {
            continue;
        } else if !has(known, name) {
            let known = if known.is_empty() { "none".into() } else { known.replace(' ', ", ") };
            (format!("is not supported; this route takes {known}"), !has(UNSUPPORTED, name))
        } else if has(FLAGS, name) && word != "true" {
            (format!("must be true or false, not {value:?}"), has("0 f n no off", &word))
        } else if has("offset limit", name) && value.parse::<i128>().is_err() {
            (format!("must be a number, not {value:?}"), false)
        } else if name == "format" && !has("default serialized resolved ignore_extensions", value) {
            (format!("must be serialized, not {value:?}"), true)
        } else {
            continue;
        };
        // These are how languages print a missing value.
        if !is_harmless && !has("null none nil undefined", &word) {
            return Err(ApiError::new(400, format!("the parameter {name:?} {why}")));
        }
        request.warn(format!("the parameter {name:?} is ignored: it {why}"));
    }
    Ok(())
}
