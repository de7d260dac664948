//! The headers Content-Type and Accept.

use super::Embedded;
use crate::error::ApiError;
use crate::request::ApiRequest;

/// The format that a request's content type names. Other types than Kafka's mean binary.
pub fn content_format(request: &ApiRequest) -> Result<Embedded, ApiError> {
    let header = request.header("content-type");
    let kind = media_type(header);
    // Version 3 has no default format, so its plain type must not mean binary.
    if let Some(format) = usual_format(&kind).filter(|_| kind != "application/vnd.kafka.v3+json") {
        return Ok(format);
    }
    let name = kind.split_once("vnd.kafka.").and_then(|(_, rest)| rest.split(['.', '+']).next());
    let is_version = |name: &&str| ["v1", "v2"].contains(name);
    // Records of an unknown format must not be decoded as base64.
    let format =
        name.filter(|name| !is_version(name)).map_or(Some(Embedded::Binary), Embedded::named);
    let format = format.ok_or_else(|| {
        let why = format!(
            "the content type {header:?} is not supported; send application/json, or \
             application/vnd.kafka.FORMAT.v2+json with binary, json, avro, jsonschema or protobuf"
        );
        ApiError::new(415, why)
    })?;
    request.warn(format!("the content type {header:?} is read as {}", format.kind()));
    Ok(format)
}

/// Warns of an unusual content type where the format does not depend on it.
pub fn check_content_type(request: &ApiRequest) {
    let header = request.header("content-type");
    if !request.is_empty() && usual_format(&media_type(header)).is_none() {
        request.warn(format!("the content type {header:?} is read as application/json"));
    }
}

/// Warns a request that accepts no JSON.
pub fn check_accept(request: &ApiRequest) {
    let header = request.header("accept");
    let fits =
        |one: String| matches!(&*one, "*/*" | "application/*") || json_format(&one).is_some();
    if !header.trim().is_empty() && !header.split(',').map(media_type).any(fits) {
        request.disregard_accept();
    }
}

fn usual_format(media_type: &str) -> Option<Embedded> {
    match media_type {
        // The last two are the defaults of curl and of fetch().
        "" | "application/octet-stream" | "application/x-www-form-urlencoded" | "text/plain" => {
            Some(Embedded::Binary)
        }
        other => json_format(other),
    }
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
