//! Requests and responses of the schema registry and the REST proxy.
//!
//! Path segments are user-chosen names that may contain anything, so the path is split and decoded
//! here, and each service matches on the segments.

use crate::error::ApiError;
use axum::extract::Query;
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;

/// A request.
#[derive(Debug)]
pub struct ApiRequest {
    /// The method.
    pub method: Method,
    /// The decoded path segments.
    pub path: Vec<String>,
    /// The query parameters.
    pub query: BTreeMap<String, String>,
    headers: HeaderMap,
    body: Bytes,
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
}

impl From<Value> for ApiResponse {
    fn from(value: Value) -> ApiResponse {
        ApiResponse::Json(value)
    }
}

impl ApiRequest {
    /// Parses the path and the query.
    pub fn new(
        method: Method,
        uri: &Uri,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<ApiRequest, ApiError> {
        let refuse = |what: &str| ApiError::new(400, format!("the {what} is malformed"));
        let parts = uri.path().trim_matches('/').split('/');
        let part = |part| percent_encoding::percent_decode_str(part).decode_utf8();
        let path = parts.map(|one| part(one).map(String::from)).collect::<Result<_, _>>();
        let path = path.map_err(|_| refuse("path"))?;
        let Query(query) = Query::try_from_uri(uri).map_err(|_| refuse("query"))?;
        Ok(ApiRequest { method, path, query, headers, body })
    }

    /// Whether a query parameter is `true`.
    pub fn has(&self, name: &str) -> bool {
        self.query.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// A header's text; empty if there is none.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// Whether the body is empty.
    pub fn is_empty(&self) -> bool {
        self.body.trim_ascii().is_empty()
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
    pub fn body<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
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

fn unreadable(error: &serde_json::Error) -> ApiError {
    ApiError::new(422, format!("invalid request body: {error}"))
}

impl ApiResponse {
    /// The HTTP response, with `kind` as the default content type.
    pub fn into_http(self, kind: &'static str) -> Response {
        let kept = (header::CACHE_CONTROL, "no-store");
        match self {
            ApiResponse::NoContent => StatusCode::NO_CONTENT.into_response(),
            ApiResponse::Kind(kind, text) => ApiResponse::Text(text).into_http(kind),
            ApiResponse::Json(value) => {
                ([(header::CONTENT_TYPE, kind), kept], value.to_string()).into_response()
            }
            ApiResponse::Text(text) => ([(header::CONTENT_TYPE, kind), kept], text).into_response(),
        }
    }
}
