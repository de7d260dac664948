//! `az://` and `gs://` against scripted servers on loopback, and the rules that both share with S3.

mod azure;
mod emulator;
mod flawed;
mod google;

use super::s3::{SECRET, listen, serve_with_headers};
use crate::tiers::NO_PROXY;
use sordini_core::seam::store::StoreErrorKind::{self, NotFound, Refused, Unknown};
use sordini_core::seam::store::{StoreOk, StoreRequest, StoreResult};
use sordini_store::{Options, Store};

type Response<'a> = (u16, &'a str, &'a str);

const AZURE: &str = "az://bucket/prefix";
const GOOGLE: &str = "gs://bucket/prefix";
/// Of `abc`, from RFC 1321.
const MD5: &str = "kAFQmDzST7DWlj99KOF/cg==";
/// Valid for the token services of both clouds.
const TOKEN: &str = r#"{"access_token": "xyzzy", "expires_in": 3600, "expires_on": "4000000000"}"#;

/// Points every service that a client may ask at `endpoint`.
fn variables(endpoint: &str) -> Vec<(&str, &str)> {
    let stores = ["AWS_ENDPOINT_URL", "AZURE_STORAGE_ENDPOINT", "GOOGLE_STORAGE_ENDPOINT"];
    let issuers = ["AWS_METADATA_ENDPOINT", "AZURE_MSI_ENDPOINT", "AZURE_AUTHORITY_HOST"];
    let mut all = Vec::from_iter(stores.into_iter().chain(issuers).map(|name| (name, endpoint)));
    all.push(("GCE_METADATA_HOST", endpoint.trim_start_matches("http://")));
    all.extend(
        ["AWS_ALLOW_HTTP", "AZURE_ALLOW_HTTP", "GOOGLE_ALLOW_HTTP"].map(|name| (name, "true")),
    );
    all.extend(NO_PROXY);
    all
}

fn open(
    url: &str,
    endpoint: &str,
    more: &[(&str, &str)],
    uses_instance_metadata: bool,
) -> anyhow::Result<Store> {
    let all = variables(endpoint).into_iter().chain(more.iter().copied());
    let variables = Some(all.map(|(name, value)| (name.into(), value.into())).collect());
    Store::open(url, &Options { variables, uses_instance_metadata, ..Options::default() })
}

/// The result of a request with an instance's token, and what the store has received.
fn execute(url: &str, request: StoreRequest, response: Response<'_>) -> (StoreResult, String) {
    let (endpoint, requests) = serve_with_headers(&[(200, "", TOKEN), response]);
    let result = open(url, &endpoint, &[], true).expect("it opens").execute(request);
    (result, requests.try_iter().last().expect("a request"))
}

fn create() -> StoreRequest {
    StoreRequest::Create { key: "key".into(), body: vec!["a".into(), "bc".into()] }
}

fn get() -> StoreRequest {
    StoreRequest::Get { key: "key".into(), at: 2, len: 4 }
}

fn delete() -> StoreRequest {
    StoreRequest::Delete { key: "key".into() }
}

fn list(after: Option<&str>) -> StoreRequest {
    StoreRequest::List { prefix: "t/".into(), after: after.map(String::from) }
}

/// Azure's documents begin with a byte order mark, and may quote a signature.
fn error(code: &str) -> String {
    format!("\u{feff}<?xml version=\"1.0\"?><Error><Code>{code}</Code><Sig>{SECRET}</Sig></Error>")
}

#[track_caller]
fn assert_fails(result: StoreResult, kind: StoreErrorKind, words: &str) {
    let error = result.expect_err(words);
    let is_explained = error.detail.contains(words) && !error.detail.contains(SECRET);
    assert!(error.kind == kind && is_explained, "{words}: {error:?}");
}

#[track_caller]
fn assert_invalid(url: &str, more: &[(&str, &str)], words: &str) {
    let (_listener, endpoint) = listen();
    let said = format!("{:#}", open(url, &endpoint, more, false).err().expect(words));
    assert!(said.contains(words) && !said.contains(SECRET), "{words}: {said}");
}

#[track_caller]
fn assert_has(request: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| request.contains(part)), "{parts:?}: {request}");
}

#[test]
fn a_wrong_url_or_no_credentials_get_the_remedy() {
    for (url, words) in [
        ("abfss://bucket@xyzzy", "az://CONTAINER/PREFIX, gs://BUCKET/PREFIX"),
        ("az://bucket?sig=xyzzy", "credentials go in AZURE_*"),
        ("az://account.blob/bucket", "goes in AZURE_STORAGE_ACCOUNT"),
        ("gs://bucket/../xyzzy", "expected gs://BUCKET/PREFIX"),
        (AZURE, "instance.metadata.enable=true"),
        (GOOGLE, "instance.metadata.enable=true"),
    ] {
        assert_invalid(url, &[], words);
    }
}

#[test]
fn only_the_stores_own_response_is_a_result() {
    for (url, absent, foreign, no_bucket) in [
        (AZURE, "BlobNotFound", "NoSuchKey", "ContainerNotFound"),
        (GOOGLE, "NoSuchKey", "BlobNotFound", "NoSuchBucket"),
    ] {
        for request in [create(), get(), delete(), list(None)] {
            for (response, kind, words) in [
                ((200, "ETag: \"1\"", "<html>Back soon</html>"), Unknown, "is not one of"),
                ((201, &*format!("Content-MD5: {MD5}"), ""), Unknown, "is not one of"),
                ((202, "", ""), Unknown, "is not one of"),
                ((404, "", ""), Refused, "_STORAGE_ENDPOINT"),
                ((412, "", ""), Refused, "_STORAGE_ENDPOINT"),
                ((416, "", ""), Refused, "_STORAGE_ENDPOINT"),
                ((404, "", &*error(foreign)), Refused, foreign),
                ((404, "", &*error(no_bucket)), Refused, "or correct its name"),
            ] {
                assert_fails(execute(url, request.clone(), response).0, kind, words);
            }
        }
        assert_fails(execute(url, get(), (404, "", &error(absent))).0, NotFound, absent);
        assert_eq!(execute(url, delete(), (404, "", &error(absent))).0, Ok(StoreOk::Done));
    }
}

#[test]
fn no_redirect_is_followed_and_no_token_service_is_quoted() {
    let (elsewhere, target) = listen();
    let redirect = (307, &*format!("Location: {target}/page"), "");
    let denial = r#"{"error": "invalid_client", "error_description": "xyzzy", "error_codes": [7]}"#;
    for url in [AZURE, GOOGLE] {
        assert_fails(execute(url, get(), redirect).0, Refused, "a redirect");
        for (response, words) in [
            (redirect, "is not followed"),
            ((401, "", denial), "invalid_client, AADSTS7 (401"),
            ((200, "", "\"xyzzy\""), "no valid token"),
        ] {
            let (endpoint, _) = serve_with_headers(&[response]);
            let store = open(url, &endpoint, &[], true).expect("it opens");
            assert_fails(store.execute(get()), Refused, words);
        }
    }
    elsewhere.set_nonblocking(true).expect("a socket");
    assert!(elsewhere.accept().is_err(), "nothing has connected");
}
