//! A request to one of the services behind `--http`, and what comes back.
//!
//! Their paths have names of users in them, which may hold anything. So they are taken apart here, and
//! each service looks at the parts.

use super::refused::Refused;
use axum::extract::Query;
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;

/// What somebody asks.
#[derive(Debug)]
pub struct Asked {
    /// What he wants to do.
    pub method: Method,
    /// The parts of the path.
    pub path: Vec<String>,
    /// What stands behind it.
    pub query: BTreeMap<String, String>,
    headers: HeaderMap,
    body: Bytes,
}

/// What is answered.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    /// A value.
    Json(Value),
    /// JSON text with a content type of its own.
    Kind(&'static str, String),
    /// A text, as it is.
    Text(String),
    /// That it is done.
    Nothing,
}

impl From<Value> for Answer {
    fn from(value: Value) -> Answer {
        Answer::Json(value)
    }
}

impl Asked {
    /// Takes a request apart.
    pub fn new(
        method: Method,
        uri: &Uri,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<Asked, Refused> {
        let refuse = |what: &str| Refused::new(400, format!("the {what} cannot be read"));
        let parts = uri.path().trim_matches('/').split('/');
        let part = |part| percent_encoding::percent_decode_str(part).decode_utf8();
        let path = parts.map(|one| part(one).map(String::from)).collect::<Result<_, _>>();
        let path = path.map_err(|_| refuse("path"))?;
        let Query(query) = Query::try_from_uri(uri).map_err(|_| refuse("query"))?;
        Ok(Asked { method, path, query, headers, body })
    }

    /// Whether a switch is on.
    pub fn has(&self, name: &str) -> bool {
        self.query.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// A header's text; empty if there is none.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// Whether nothing was sent.
    pub fn is_empty(&self) -> bool {
        self.body.trim_ascii().is_empty()
    }

    /// Refuses a JSON body with more than `max` values, without parsing it.
    pub fn limit_values(&self, max: usize) -> Result<(), Refused> {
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
        if values > max { Err(Refused::new(422, why())) } else { Ok(()) }
    }

    /// What was sent, several values behind each other.
    pub fn bodies<T: DeserializeOwned>(&self) -> impl Iterator<Item = Result<T, Refused>> {
        let all = serde_json::Deserializer::from_slice(&self.body).into_iter();
        all.map(|one| one.map_err(|error| unreadable(&error)))
    }

    /// What was sent.
    pub fn body<T: DeserializeOwned>(&self) -> Result<T, Refused> {
        serde_json::from_slice(&self.body).map_err(|error| unreadable(&error))
    }

    /// The part of a list that `offset` and `limit` speak of.
    pub fn page(&self, all: impl Iterator<Item = Value>) -> Answer {
        let number = |name: &str| self.query.get(name)?.parse::<usize>().ok();
        let limit = number("limit").unwrap_or(usize::MAX);
        // Printed one by one, because all trees together could take far more memory.
        let page = all.skip(number("offset").unwrap_or(0)).take(limit).map(|one| one.to_string());
        Answer::Text(format!("[{}]", page.collect::<Vec<_>>().join(",")))
    }

    /// That there is nothing at this path.
    pub fn unknown(&self) -> Refused {
        Refused::new(404, format!("there is no {} /{}", self.method, self.path.join("/")))
    }
}

fn unreadable(error: &serde_json::Error) -> Refused {
    Refused::new(422, format!("what was sent cannot be read: {error}"))
}

impl Answer {
    /// As it is sent, when values are of this kind.
    pub fn sent(self, kind: &'static str) -> Response {
        let kept = (header::CACHE_CONTROL, "no-store");
        match self {
            Answer::Nothing => StatusCode::NO_CONTENT.into_response(),
            Answer::Kind(kind, text) => Answer::Text(text).sent(kind),
            Answer::Json(value) => {
                ([(header::CONTENT_TYPE, kind), kept], value.to_string()).into_response()
            }
            Answer::Text(text) => ([(header::CONTENT_TYPE, kind), kept], text).into_response(),
        }
    }
}
