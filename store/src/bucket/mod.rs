//! A prefix in a bucket or container: the HTTP layer that all services share.
//!
//! `object_store` signs requests and renews credentials, but its clients are not used. They follow
//! redirects, cannot send `Content-MD5`, take any XML document for an empty listing, and fail a
//! whole page for one key that is not a valid path.

pub(crate) mod address;
pub(crate) mod diagnosis;
pub(crate) mod dialect;
pub(crate) mod http;
pub(crate) mod listing;
pub(crate) mod response;
pub(crate) mod variables;
mod xml;

use crate::failure;
use crate::target::Target;
use anyhow::Result;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use diagnosis::Diagnosis;
use dialect::{Dialect, Operation};
use http::{BODY_BYTES_MAX, Http};
use md5::{Digest, Md5};
use object_store::PutPayload;
use object_store::client::{HttpRequest, HttpRequestBody};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Method;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderValue, RANGE};
use response::Response;
use sordini_core::seam::store::{StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use variables::Variables;

/// What a signed query must escape.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// Room for a page whose keys have the greatest length, and are escaped throughout.
const PAGE_BYTES_MAX: u64 = 16 << 20;

pub(crate) struct Bucket {
    location: Target,
    prefix: String,
    dialect: Box<dyn Dialect>,
    http: Http,
}

/// A request before it is signed.
struct Call {
    method: Method,
    /// What follows the bucket in the URL.
    target: String,
    headers: HeaderMap,
    body: HttpRequestBody,
    sha256: Option<ring::digest::Digest>,
    /// The longest body that a successful response can have.
    response_bytes_max: u64,
}

impl Call {
    fn new(method: Method, target: String) -> Call {
        let (headers, body) = (HeaderMap::new(), HttpRequestBody::empty());
        Call { method, target, headers, body, sha256: None, response_bytes_max: BODY_BYTES_MAX }
    }
}

impl Bucket {
    pub fn new(
        location: &Target,
        prefix: &str,
        dialect: Box<dyn Dialect>,
        variables: &Variables,
    ) -> Result<Bucket> {
        let http = Http::new(&dialect.url().parse()?, variables)?;
        Ok(Bucket { location: location.clone(), prefix: prefix.into(), dialect, http })
    }

    pub fn route(&self) -> String {
        format!(
            "{}, with credentials from {}",
            self.dialect.url(),
            self.dialect.credential_source()
        )
    }

    pub async fn execute(&self, request: StoreRequest) -> StoreResult {
        use Operation::{Create, Delete, Get, List, Put};
        let (operation, key, result) = match &request {
            StoreRequest::Put { key, body } => (Put, key, self.put(Put, key, body).await),
            StoreRequest::Create { key, body } => (Create, key, self.put(Create, key, body).await),
            StoreRequest::Get { key, at, len } => (Get, key, self.get(key, *at, *len).await),
            StoreRequest::List { prefix, after } => {
                (List, prefix, self.list(prefix, after.as_deref()).await)
            }
            StoreRequest::Delete { key } => (Delete, key, self.delete(key).await),
        };
        result.map_err(|found| {
            let remedy = found.remedy(&*self.dialect, operation);
            let remedy = remedy.map(|text| format!("; {text}")).unwrap_or_default();
            failure(found.kind, format!("{}{key}: {}{remedy}", self.location, found.cause))
        })
    }

    /// Requests one page of a listing.
    pub async fn page(&self, query: String) -> Result<Response, Diagnosis> {
        let (headers, call) =
            (self.dialect.headers(Operation::List), Call::new(Method::GET, query));
        self.send(Call { headers, response_bytes_max: PAGE_BYTES_MAX, ..call }).await
    }

    fn object(&self, method: Method, key: &str) -> Call {
        Call::new(method, format!("/{}{key}", self.prefix))
    }

    async fn put(
        &self,
        operation: Operation,
        key: &str,
        body: &[Bytes],
    ) -> Result<StoreOk, Diagnosis> {
        let body: PutPayload = body.iter().filter(|part| !part.is_empty()).cloned().collect();
        let (parts, signs_bodies) = (body.clone(), self.dialect.signs_bodies());
        // On this thread, it would hold up all reads.
        let hashed = tokio::task::spawn_blocking(move || digests(&parts, signs_bodies)).await;
        let (md5, sha256) = hashed.map_err(|error| Diagnosis::unsent(&error))?;
        let mut headers = self.dialect.headers(operation);
        // The one checksum that all servers know. Unknown ones are ignored without an error.
        headers.insert("content-md5", ascii(BASE64_STANDARD.encode(md5)));
        headers.insert(CONTENT_LENGTH, body.content_length().into());
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
        let call = Call { headers, body: body.into(), sha256, ..self.object(Method::PUT, key) };
        let response = self.send(call).await?;
        if matches!(response.status.as_u16(), 200 | 201 | 204) && response.is_blank() {
            return self.dialect.stored(&response, &md5).map(|()| StoreOk::Done);
        }
        let found = Diagnosis::of(&response);
        if operation == Operation::Create && self.dialect.already_exists(&response, &found.code) {
            return Err(found.with_kind(StoreErrorKind::Exists));
        }
        // "See Other" may follow a request that was carried out.
        Err(if response.status == 303 { found.with_kind(StoreErrorKind::Unknown) } else { found })
    }

    async fn get(&self, key: &str, at: u64, len: u64) -> Result<StoreOk, Diagnosis> {
        // Servers parse the range as signed numbers.
        let end = at.saturating_add(len.max(1)).min(i64::MAX as u64);
        let at = at.min(end - 1);
        let mut headers = self.dialect.headers(Operation::Get);
        headers.insert(RANGE, ascii(format!("bytes={at}-{}", end - 1)));
        let response_bytes_max = (end - at).max(BODY_BYTES_MAX);
        let call = Call { headers, response_bytes_max, ..self.object(Method::GET, key) };
        self.send(call).await?.read(at..end).map(StoreOk::Bytes)
    }

    async fn delete(&self, key: &str) -> Result<StoreOk, Diagnosis> {
        let headers = self.dialect.headers(Operation::Delete);
        let response = self.send(Call { headers, ..self.object(Method::DELETE, key) }).await?;
        let found = Diagnosis::of(&response);
        let was_absent = response.status == 404 && found.code == response.service.not_found;
        if was_absent || self.dialect.is_deleted(&response) {
            Ok(StoreOk::Done)
        } else {
            Err(found)
        }
    }

    async fn list(&self, prefix: &str, after: Option<&str>) -> Result<StoreOk, Diagnosis> {
        let within = format!("{}{prefix}", self.prefix);
        // SeaweedFS lists nothing after a key that precedes the prefix.
        let after = after.filter(|key| *key > prefix).map(|key| format!("{}{key}", self.prefix));
        let page = self.dialect.list(self, &within, after.as_deref()).await?;
        let keys = page.keys.iter().map(|key| key[self.prefix.len()..].into()).collect();
        Ok(StoreOk::Keys { keys, has_more: page.has_more })
    }

    async fn send(&self, call: Call) -> Result<Response, Diagnosis> {
        let mut request = HttpRequest::new(call.body);
        let url = format!("{}{}", self.dialect.url(), call.target);
        *request.uri_mut() = url.parse().map_err(|error| Diagnosis::unsent(&error))?;
        *request.method_mut() = call.method;
        *request.headers_mut() = call.headers;
        let sha256: Option<&[u8]> = call.sha256.as_ref().map(AsRef::as_ref);
        self.dialect.authorize(&mut request, sha256).await?;
        let response = self.http.send(request, call.response_bytes_max).await;
        response.map_err(|error| Diagnosis::of_transport(&error))
    }
}

/// Encodes the parameters that have a value, for a URL or a form.
pub(crate) fn query(parameters: &[(&str, Option<&str>)]) -> String {
    let pairs = parameters.iter().filter_map(|(name, value)| {
        value.map(|value| format!("{name}={}", utf8_percent_encode(value, RESERVED)))
    });
    Vec::from_iter(pairs).join("&")
}

/// The MD5 of a body, and its SHA-256 if that is to be signed.
fn digests(body: &PutPayload, is_signed: bool) -> ([u8; 16], Option<ring::digest::Digest>) {
    let mut md5 = Md5::new();
    let mut sha256 = is_signed.then(|| ring::digest::Context::new(&ring::digest::SHA256));
    for part in body {
        md5.update(part);
        if let Some(sha256) = &mut sha256 {
            sha256.update(part);
        }
    }
    (md5.finalize().into(), sha256.map(ring::digest::Context::finish))
}

fn ascii(text: String) -> HeaderValue {
    text.try_into().expect("numbers and Base64 are valid in a header")
}
