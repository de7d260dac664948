//! Who a client says that it is: its address, its id and its software. For logs only.

use bytes::Bytes;
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::api_versions::ApiVersionsRequest;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::primitive::{Reader, Str};
use std::net::SocketAddr;

/// As much of a name as a log needs.
const NAME_CHARS_MAX: usize = 64;

/// The name and the version of the client's software, if the request is one that tells them
/// (ApiVersions since version 3, KIP-511).
pub fn software(request: &Bytes) -> Option<String> {
    if !request.starts_with(&ApiKey::API_VERSIONS.0.to_be_bytes()) {
        return None;
    }
    let (version, _, mut body) = open(request)?;
    let told = ApiVersionsRequest::decode(&mut body, version).ok()?;
    let (name, release) = (&told.client_software_name, &told.client_software_version);
    (!name.is_empty()).then(|| format!("{} {}", short(name), short(release)))
}

/// The client of a request, or of a connection that has not sent one yet.
pub fn describe(peer: SocketAddr, request: Option<&Bytes>, software: Option<&str>) -> String {
    let mut text = peer.to_string();
    if let Some(id) = request.and_then(open).and_then(|(_, id, _)| id) {
        text += &format!(" (client id {:?})", short(&id));
    }
    if let Some(software) = software {
        text += &format!(" ({software:?})");
    }
    text
}

/// Version, client id and body of a request.
fn open(request: &Bytes) -> Option<(i16, Option<Str>, Reader)> {
    let mut reader = Reader::new(request.clone());
    let (key, version) = (reader.i16().ok()?, reader.i16().ok()?);
    let header = request_header_version(ApiKey(key), version)?;
    let mut reader = Reader::new(request.clone());
    let header = RequestHeader::decode(&mut reader, header).ok()?;
    Some((version, header.client_id, reader))
}

fn short(name: &str) -> String {
    name.chars().take(NAME_CHARS_MAX).collect()
}
