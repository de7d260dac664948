//! The headers Content-Type and Accept.

use super::Embedded;
use crate::error::ApiError;
use crate::request::ApiRequest;

/// The format that a request's content type names. Generic types mean binary.
pub fn content_format(request: &ApiRequest) -> Result<Embedded, ApiError> {
    let header = request.header("content-type");
    let found = match &*media_type(header) {
        // The last two are the defaults of curl and of fetch().
        "" | "application/octet-stream" | "application/x-www-form-urlencoded" | "text/plain" => {
            Some(Embedded::Binary)
        }
        other => json_format(other),
    };
    found.ok_or_else(|| {
        let why = format!(
            "the content type {header:?} is not supported; send application/json, or \
             application/vnd.kafka.FORMAT.v2+json with binary, json, avro, jsonschema or protobuf"
        );
        ApiError::new(415, why)
    })
}

/// Refuses a request that accepts no JSON.
pub fn check_accept(request: &ApiRequest) -> Result<(), ApiError> {
    let header = request.header("accept");
    let fits =
        |one: String| matches!(&*one, "*/*" | "application/*") || json_format(&one).is_some();
    if header.trim().is_empty() || header.split(',').map(media_type).any(fits) {
        return Ok(());
    }
    let why = format!(
        "responses cannot be {header:?}; accept application/json or application/vnd.kafka.v2+json"
    );
    Err(ApiError::new(406, why))
}

/// Without parameters, in lower case.
fn media_type(text: &str) -> String {
    text.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

fn json_format(media_type: &str) -> Option<Embedded> {
    if media_type == "application/json" {
        return Some(Embedded::Binary);
    }
    let name = media_type.strip_prefix("application/vnd.kafka")?.strip_suffix("+json")?;
    let versions = [".v1", ".v2", ".v3"];
    match versions.iter().find_map(|version| name.strip_suffix(version)).unwrap_or(name) {
        "" => Some(Embedded::Binary),
        name => Embedded::named(name.strip_prefix('.')?),
    }
}
