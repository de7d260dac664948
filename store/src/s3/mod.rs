//! A prefix in an S3 bucket.
//!
//! `object_store` signs the requests and renews the credentials, but its S3 client is not used.
//! That follows redirects, cannot send `Content-MD5`, takes any XML document for an empty listing,
//! and fails a whole page for one key that is not a valid path.

mod credentials;
mod diagnosis;
mod encryption;
mod endpoint;
mod http;
mod listing;
mod profile;
mod response;
mod variables;
mod xml;

pub(crate) use variables::Variables;

use crate::failure;
use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use credentials::Credentials;
use diagnosis::Diagnosis;
use encryption::Encryption;
use endpoint::Endpoint;
use http::{BODY_BYTES_MAX, Http};
use listing::Page;
use md5::{Digest, Md5};
use object_store::PutPayload;
use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::client::{HttpRequest, HttpRequestBody};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Method;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderValue, IF_NONE_MATCH, RANGE};
use response::Response;
use sordini_core::seam::store::{
    LIST_KEYS_MAX, StoreErrorKind, StoreOk, StoreRequest, StoreResult,
};

/// What a signed query must escape.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// Room for a page whose keys have the greatest length, and are escaped throughout.
const PAGE_BYTES_MAX: u64 = 16 << 20;

pub(crate) struct Bucket {
    name: String,
    prefix: String,
    endpoint: Endpoint,
    http: Http,
    credentials: Credentials,
    encryption: Encryption,
    signs_requests: bool,
    signs_bodies: bool,
    is_requester_paying: bool,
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
    pub fn open(
        name: &str,
        prefix: &str,
        variables: &Variables,
        uses_instance_metadata: bool,
    ) -> Result<Bucket> {
        ensure!(
            !variables.flag("AWS_S3_EXPRESS")?.unwrap_or_default(),
            "AWS_S3_EXPRESS: a directory bucket does not list its keys in order; unset it, and use \
             a general purpose bucket"
        );
        let signs_requests = !variables.flag("AWS_SKIP_SIGNATURE")?.unwrap_or_default();
        if !signs_requests {
            variables.warn("AWS_SKIP_SIGNATURE", "Requests to the object store are anonymous.");
        }
        let endpoint = Endpoint::new(name, variables)?;
        let has_tls = endpoint.address.scheme() == "https";
        let payer = "AWS_REQUEST_PAYER";
        let bucket = Bucket {
            name: name.into(),
            prefix: prefix.into(),
            http: Http::new(&endpoint.address, variables)?,
            credentials: Credentials::choose(variables, &endpoint, uses_instance_metadata)?,
            encryption: Encryption::new(variables)?,
            signs_requests,
            // TLS and Content-MD5 protect the body already.
            signs_bodies: !variables.flag("AWS_UNSIGNED_PAYLOAD")?.unwrap_or(has_tls),
            is_requester_paying: variables
                .get(payer)
                .is_some_and(|value| value.eq_ignore_ascii_case("requester"))
                || variables.flag(payer)?.unwrap_or_default(),
            endpoint,
        };
        variables.warn_of_unused();
        Ok(bucket)
    }

    pub fn route(&self) -> String {
        format!("{}, with credentials from {}", self.endpoint.url, self.credentials.source)
    }

    pub async fn execute(&self, request: StoreRequest) -> StoreResult {
        let keys = self.credentials.get().await;
        let keys = keys.map_err(|why| failure(StoreErrorKind::Refused, why))?;
        let (action, key, result) = match &request {
            StoreRequest::Put { key, body } => {
                ("s3:PutObject", key, self.put(&keys, key, body, false).await)
            }
            StoreRequest::Create { key, body } => {
                ("s3:PutObject", key, self.put(&keys, key, body, true).await)
            }
            StoreRequest::Get { key, at, len } => {
                ("s3:GetObject", key, self.get(&keys, key, *at, *len).await)
            }
            StoreRequest::List { prefix, after } => {
                ("s3:ListBucket", prefix, self.list(&keys, prefix, after.as_deref()).await)
            }
            StoreRequest::Delete { key } => ("s3:DeleteObject", key, self.delete(&keys, key).await),
        };
        result.map_err(|found| {
            let Bucket { name, prefix, .. } = self;
            let remedy = found.remedy(action, &self.credentials.source, &self.endpoint.url);
            let remedy = remedy.map(|text| format!("; {text}")).unwrap_or_default();
            failure(found.kind, format!("s3://{name}/{prefix}{key}: {}{remedy}", found.cause))
        })
    }

    fn object(&self, method: Method, key: &str) -> Call {
        Call::new(method, format!("/{}{key}", self.prefix))
    }

    async fn put(
        &self,
        keys: &AwsCredential,
        key: &str,
        body: &[Bytes],
        is_conditional: bool,
    ) -> Result<StoreOk, Diagnosis> {
        let body: PutPayload = body.iter().filter(|part| !part.is_empty()).cloned().collect();
        let (parts, signs_bodies) = (body.clone(), self.signs_bodies);
        // On this thread, it would hold up all reads.
        let hashed = tokio::task::spawn_blocking(move || digests(&parts, signs_bodies)).await;
        let (md5, sha256) = hashed.map_err(|error| Diagnosis::unsent(&error))?;
        let mut headers = self.encryption.of_puts.clone();
        // The one checksum that all S3 servers know. Unknown ones are ignored without an error.
        headers.insert("content-md5", ascii(BASE64_STANDARD.encode(md5)));
        headers.insert(CONTENT_LENGTH, body.content_length().into());
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
        if is_conditional {
            headers.insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
        }
        let call = Call { headers, body: body.into(), sha256, ..self.object(Method::PUT, key) };
        self.send(keys, call).await?.stored(&md5, is_conditional).map(|()| StoreOk::Done)
    }

    async fn get(
        &self,
        keys: &AwsCredential,
        key: &str,
        at: u64,
        len: u64,
    ) -> Result<StoreOk, Diagnosis> {
        // Servers parse the range as signed numbers.
        let end = at.saturating_add(len.max(1)).min(i64::MAX as u64);
        let at = at.min(end - 1);
        let mut headers = self.encryption.of_gets.clone();
        headers.insert(RANGE, ascii(format!("bytes={at}-{}", end - 1)));
        let response_bytes_max = (end - at).max(BODY_BYTES_MAX);
        let call = Call { headers, response_bytes_max, ..self.object(Method::GET, key) };
        self.send(keys, call).await?.read(at..end).map(StoreOk::Bytes)
    }

    async fn delete(&self, keys: &AwsCredential, key: &str) -> Result<StoreOk, Diagnosis> {
        self.send(keys, self.object(Method::DELETE, key)).await?.deleted().map(|()| StoreOk::Done)
    }

    async fn list(
        &self,
        keys: &AwsCredential,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<StoreOk, Diagnosis> {
        let within = format!("{}{prefix}", self.prefix);
        // SeaweedFS lists nothing after a key that precedes the prefix.
        let after = after.filter(|key| *key > prefix).map(|key| format!("{}{key}", self.prefix));
        let parameter = |name: &str, value: Option<&str>| {
            let escaped = value.map(|value| utf8_percent_encode(value, RESERVED));
            escaped.map(|value| format!("&{name}={value}")).unwrap_or_default()
        };
        let query = format!(
            "?list-type=2&max-keys={LIST_KEYS_MAX}{}{}",
            parameter("prefix", Some(&within)),
            parameter("start-after", after.as_deref())
        );
        let mut token = None;
        // A page may be empty, or have only foreign keys, although more follow.
        loop {
            let target = query.clone() + &parameter("continuation-token", token.as_deref());
            let call =
                Call { response_bytes_max: PAGE_BYTES_MAX, ..Call::new(Method::GET, target) };
            let page = Page::read(&self.send(keys, call).await?, &within, after.as_deref())?;
            if !page.has_more || !page.keys.is_empty() {
                let keys = page.keys.iter().map(|key| key[self.prefix.len()..].into()).collect();
                return Ok(StoreOk::Keys { keys, has_more: page.has_more });
            }
            if page.token.is_none() || page.token == token {
                return Err(Diagnosis::bad_listing("does not say where it continues"));
            }
            token = page.token;
        }
    }

    async fn send(&self, keys: &AwsCredential, call: Call) -> Result<Response, Diagnosis> {
        let mut request = HttpRequest::new(call.body);
        let url = format!("{}{}", self.endpoint.url, call.target);
        *request.uri_mut() = url.parse().map_err(|error| Diagnosis::unsent(&error))?;
        *request.method_mut() = call.method;
        *request.headers_mut() = call.headers;
        if self.signs_requests {
            AwsAuthorizer::new(keys, "s3", &self.endpoint.region)
                .with_sign_payload(self.signs_bodies)
                .with_request_payer(self.is_requester_paying)
                .try_authorize(&mut request, call.sha256.as_ref().map(AsRef::as_ref))
                .map_err(|error| Diagnosis::unsent(&error))?;
        }
        let response = self.http.send(request, call.response_bytes_max).await;
        response.map_err(|error| Diagnosis::of_transport(&error))
    }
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
