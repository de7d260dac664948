//! Requests and responses of the console, the schema registry and the REST proxy.
//!
//! Path segments are user-chosen names that may contain anything, so the path is split and decoded
//! here, and each service matches on the segments.

use crate::caller::Caller;
use crate::error::ApiError;
use crate::lane::Unsent;
use crate::warnings::Warnings;
use axum::extract::Query;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Keeps user-supplied text from running as script, and other sites from framing the console.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                      img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// A request.
pub struct ApiRequest {
    /// Who sent it.
    pub caller: Caller,
    /// The method.
    pub method: Method,
    /// The decoded path segments.
    pub path: Vec<String>,
    /// The query parameters.
    pub query: BTreeMap<String, String>,
    /// What it contains that has no effect.
    pub warnings: Warnings,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
    is_tls: bool,
}

/// A successful response.
#[derive(Clone, Debug, PartialEq)]
pub enum ApiResponse {
    /// A value.
    Json(Value),
    /// JSON text with a content type of its own.
    Kind(&'static str, String),
    /// Text with the service's content type.
    Text(String),
    /// 204 No Content.
    NoContent,
    /// Another response with this status instead of 200.
    Status(StatusCode, Box<ApiResponse>),
    /// A file of the console: its content type and its text.
    File(&'static str, &'static str),
}

impl From<Value> for ApiResponse {
    fn from(value: Value) -> ApiResponse {
        ApiResponse::Json(value)
    }
}

impl ApiRequest {
    /// The decoded segments of a path; at least one. A doubled slash counts as one.
    pub fn segments(uri: &Uri) -> Result<Vec<String>, ApiError> {
        let all: Vec<&str> = uri.path().trim_matches('/').split('/').collect();
        let is_kept = |at: &usize| *at == 0 || !all[*at].is_empty() || is_empty_name(&all, *at);
        let parts = (0..all.len()).filter(is_kept).map(|at| all[at]);
        let part = |part| percent_encoding::percent_decode_str(part).decode_utf8();
        let path = parts.map(|one| part(one).map(String::from)).collect::<Result<_, _>>();
        path.map_err(|_| ApiError::new(400, "the path is malformed"))
    }

    /// Parses the query.
    pub fn new(
        head: Parts,
        path: Vec<String>,
        body: Bytes,
        caller: Caller,
        is_tls: bool,
    ) -> Result<ApiRequest, ApiError> {
        let Parts { method, uri, headers, .. } = head;
        // The server drops the body of the response.
        let method =
            if method == Method::HEAD && path[0] != "consumers" { Method::GET } else { method };
        let Query(query) =
            Query::try_from_uri(&uri).map_err(|_| ApiError::new(400, "the query is malformed"))?;
        let warnings = Warnings::default();
        Ok(ApiRequest { caller, method, path, query, warnings, uri, headers, body, is_tls })
    }

    /// Reports something that is ignored, in a `Warning` header and in the log.
    pub fn warn(&self, text: String) {
        self.warnings.add(text);
    }

    /// Reports an `Accept` header that no response can satisfy. HTTP allows disregarding it.
    pub fn disregard_accept(&self) {
        self.warn(format!("Accept: {} is ignored; responses are JSON", self.header("accept")));
    }

    /// The path, to match on.
    pub fn segments_as_str(&self) -> Vec<&str> {
        self.path.iter().map(String::as_str).collect()
    }

    /// The query as a struct, or as a `Vec` of pairs if a name may repeat.
    pub fn parameters<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        let query = Query::try_from_uri(&self.uri);
        query.map(|Query(query)| query).map_err(|error| ApiError::new(400, error.body_text()))
    }

    /// Scheme and host as the client has used them, also through a proxy; for links.
    pub fn base_url(&self) -> String {
        let forwarded = |name| self.header(name).split(',').next().unwrap_or_default().trim();
        let is_tls = self.is_tls || forwarded("x-forwarded-proto").eq_ignore_ascii_case("https");
        let host = Some(forwarded("x-forwarded-host")).filter(|host| !host.is_empty());
        format!("http{}://{}", if is_tls { "s" } else { "" }, host.unwrap_or(self.header("host")))
    }

    /// Whether a query parameter is `true`.
    pub fn has(&self, name: &str) -> bool {
        self.query.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// A header's text; empty if there is none.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// The type of the body, without parameters and in lower case.
    pub fn media_type(&self) -> String {
        let kind = self.header("content-type").split(';').next();
        kind.unwrap_or_default().trim().to_ascii_lowercase()
    }

    /// Whether the body is empty.
    pub fn is_empty(&self) -> bool {
        self.body.trim_ascii().is_empty()
    }

    /// Whether the body begins as a JSON object does.
    pub(crate) fn begins_with_object(&self) -> bool {
        self.body.trim_ascii().starts_with(b"{")
    }

    /// Refuses a JSON body with more than `max` values, without parsing it.
    pub fn limit_values(&self, max: usize) -> Result<(), ApiError> {
        let (mut values, mut in_string, mut bytes) = (1, false, self.body.iter());
        while let Some(byte) = bytes.next() {
            match byte {
                b'"' => in_string = !in_string,
                b'\\' if in_string => _ = bytes.next(),
                b'[' | b'{' | b',' if !in_string => values += 1,
                _ => {}
            }
        }
        let why = || format!("the request has more than {max} JSON values; send less metadata");
        if values > max { Err(ApiError::new(422, why())) } else { Ok(()) }
    }

    /// The body as a sequence of JSON values.
    pub fn bodies<T: DeserializeOwned>(&self) -> impl Iterator<Item = Result<T, ApiError>> {
        let all = serde_json::Deserializer::from_slice(&self.body).into_iter();
        all.map(|one| one.map_err(|error| unreadable(&error)))
    }

    /// The body as one JSON value.
    pub fn body<'a, T: serde::Deserialize<'a>>(&'a self) -> Result<T, ApiError> {
        serde_json::from_slice(&self.body).map_err(|error| unreadable(&error))
    }

    /// The part of a list that `offset` and `limit` select.
    pub fn page(&self, all: impl Iterator<Item = Value>) -> ApiResponse {
        let number = |name: &str| self.query.get(name)?.parse::<usize>().ok();
        let limit = number("limit").unwrap_or(usize::MAX);
        // Printed one by one, because all trees together could take far more memory.
        let page = all.skip(number("offset").unwrap_or(0)).take(limit).map(|one| one.to_string());
        ApiResponse::Text(format!("[{}]", page.collect::<Vec<_>>().join(",")))
    }

    /// The error for an unknown route.
    pub fn unknown(&self) -> ApiError {
        ApiError::new(404, format!("unknown route: {} /{}", self.method, self.path.join("/")))
    }
}

/// Whether an empty inner segment stands for a name, as in `/topics//partitions`. Dropping it would
/// turn the next segment into the name.
fn is_empty_name(segments: &[&str], at: usize) -> bool {
    let below = match segments[at - 1] {
        "subjects" => "versions metadata",
        "topics" => "partitions configs configs:alter default-configs records records:batch",
        "consumers" => "instances",
        "instances" => "subscription assignments records offsets positions",
        "consumer-groups" => "consumers lags lag-summary",
        _ => "",
    };
    below.split_whitespace().any(|word| word == segments[at + 1])
}

fn unreadable(error: &serde_json::Error) -> ApiError {
    ApiError::new(422, format!("invalid request body: {error}"))
}

impl ApiResponse {
    /// The HTTP response, with `kind` as the default content type.
    pub fn into_http(self, kind: &str, unsent: &Arc<Unsent>) -> Response {
        let (kind, cache, body) = match self {
            ApiResponse::NoContent => return StatusCode::NO_CONTENT.into_response(),
            ApiResponse::Status(status, inner) => {
                return (status, inner.into_http(kind, unsent)).into_response();
            }
            ApiResponse::File(kind, text) => {
                (format!("{kind}; charset=utf-8"), "no-cache", Bytes::from(text))
            }
            ApiResponse::Json(value) => {
                (kind.into(), "no-store", unsent.track(value.to_string().into()))
            }
            ApiResponse::Kind(kind, text) => (kind.into(), "no-store", unsent.track(text.into())),
            ApiResponse::Text(text) => (kind.into(), "no-store", unsent.track(text.into())),
        };
        let headers = [
            (header::CONTENT_TYPE, &*kind),
            (header::CACHE_CONTROL, cache),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ];
        (headers, body).into_response()
    }
}
