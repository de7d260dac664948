//! Which responses count as S3's.

use super::{KEYS, SECRET, delete, listen, open, serve, serve_with_headers};
use sordini_core::seam::store::StoreErrorKind::{self, NotFound, Refused, Unknown};
use sordini_core::seam::store::{StoreOk, StoreRequest, StoreResult};

const PAGE: &str = "<html><body>Back soon</body></html>";
const OF_PAGE: &str = "ETag: \"5f3a-2b1\"\nContent-Type: text/html";
/// The MD5 of `abc`, from RFC 1321.
const ETAG: &str = "ETag: \"900150983cd24fb0d6963f7d28e17f72\"";
const OTHER_ETAG: &str = "ETag: \"00000000000000000000000000000000\"\nx-amz-request-id: 1";

fn put() -> StoreRequest {
    StoreRequest::Put { key: "key".into(), body: vec!["a".into(), "".into(), "bc".into()] }
}

fn get() -> StoreRequest {
    StoreRequest::Get { key: "key".into(), at: 2, len: 4 }
}

fn list(after: Option<&str>) -> StoreRequest {
    StoreRequest::List { prefix: "t/".into(), after: after.map(String::from) }
}

fn error(code: &str) -> String {
    format!("<?xml version=\"1.0\"?>\n<Error><Code>{code}</Code></Error>")
}

fn page(keys: &[&str], more: &str) -> String {
    let rows = keys.iter().map(|key| format!("<Contents><Key>prefix/{key}</Key></Contents>"));
    format!("<ListBucketResult xmlns=\"s3\">{more}{}</ListBucketResult>", String::from_iter(rows))
}

fn listed(keys: &[&str], has_more: bool) -> StoreResult {
    Ok(StoreOk::Keys { keys: keys.iter().map(|key| key.to_string()).collect(), has_more })
}

fn execute(request: StoreRequest, response: (u16, &str, &str)) -> StoreResult {
    let (endpoint, _) = serve_with_headers(&[response]);
    open(&endpoint, &KEYS, false).expect("it opens").execute(request)
}

#[track_caller]
fn assert_fails(result: StoreResult, kind: StoreErrorKind, words: &str) {
    let error = result.expect_err(words);
    assert!(error.kind == kind && error.detail.contains(words), "{words}: {error:?}");
}

#[test]
fn every_upload_has_a_signed_checksum() {
    let create = StoreRequest::Create { key: "key".into(), body: vec!["abc".into()] };
    for (request, variable) in
        [(put(), ("AWS_UNSIGNED_PAYLOAD", "true")), (create, ("AWS_CHECKSUM_ALGORITHM", "CRC32"))]
    {
        let (endpoint, heads) = serve_with_headers(&[(200, ETAG, "")]);
        let store = open(&endpoint, &[&KEYS[..], &[variable]].concat(), false).expect("it opens");
        assert_eq!(store.execute(request), Ok(StoreOk::Done));
        let head = heads.recv().expect("a request");
        assert!(head.contains("content-md5: kAFQmDzST7DWlj99KOF/cg=="), "{head}");
        assert!(head.contains("SignedHeaders=content-md5;"), "{head}");
    }
}

#[test]
fn an_upload_counts_only_with_the_etag_of_a_store() {
    let encrypted = format!("{OTHER_ETAG}\nx-amz-server-side-encryption: aws:kms");
    for headers in [ETAG, &encrypted, "ETag: \"opaque-1\"\nx-amz-request-id: 1"] {
        assert_eq!(execute(put(), (200, headers, "")), Ok(StoreOk::Done), "{headers}");
    }
    for (response, words) in [
        ((200, "ETag: \"5f3a-2b1\"\nx-amz-cf-id: 1", ""), "not one of S3"),
        ((200, "x-amz-request-id: 1", ""), "not one of S3"),
        ((202, ETAG, ""), "not one of S3"),
        ((200, ETAG, &error("InternalError")), "InternalError"),
        ((200, OTHER_ETAG, ""), "not the MD5"),
    ] {
        assert_fails(execute(put(), response), Unknown, words);
    }
    let create = StoreRequest::Create { key: "key".into(), body: Vec::new() };
    assert_fails(execute(create, (412, OF_PAGE, PAGE)), Refused, "not one of S3");
}

#[test]
fn a_web_page_or_a_missing_bucket_is_no_result_of_any_request() {
    for request in [put(), get(), delete(), list(None)] {
        for (response, kind, words) in [
            ((200, OF_PAGE, PAGE), Unknown, "not one of S3"),
            ((200, "", ""), Unknown, "not one of S3"),
            ((200, "", &error("NoSuchKey")), Unknown, "NoSuchKey (200"),
            ((404, OF_PAGE, "<html><Code>NoSuchKey</Code></html>"), Refused, "serves S3"),
            ((403, OF_PAGE, PAGE), Refused, "serves S3"),
            ((416, OF_PAGE, PAGE), Refused, "serves S3"),
            ((404, "", &error("NoSuchBucket")), Refused, "create the bucket"),
        ] {
            assert_fails(execute(request.clone(), response), kind, words);
        }
    }
    assert_fails(execute(get(), (404, "", &error("NoSuchKey"))), NotFound, "NoSuchKey");
    assert_eq!(execute(delete(), (404, "", &error("NoSuchKey"))), Ok(StoreOk::Done));
}

#[test]
fn no_redirect_is_followed() {
    let (elsewhere, target) = listen();
    let (location, dir) = (format!("Location: {target}/page"), crate::shell::scratch());
    let token = crate::certificates::path(dir.path(), "token");
    std::fs::write(&token, SECRET).expect("written");
    for status in [301, 302, 303, 307, 308] {
        for request in [put(), get(), delete(), list(None)] {
            let said = execute(request, (status, &location, "")).expect_err("a failure").detail;
            assert!(said.contains("a redirect"), "{said}");
        }
        let (service, _) = serve_with_headers(&[(status, &*location, ""); 3]);
        let container = [
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &*service),
            ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &token),
        ];
        let identity = [
            ("AWS_ENDPOINT_URL_STS", &*service),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", &token),
            ("AWS_ROLE_ARN", "role"),
        ];
        for variables in [&container[..], &identity, &[]] {
            let store = open(&service, variables, true).expect("it opens");
            assert_fails(store.execute(delete()), Refused, "is not followed");
        }
    }
    elsewhere.set_nonblocking(true).expect("a socket");
    assert!(elsewhere.accept().is_err(), "nothing has connected");
}

#[test]
fn a_read_has_the_requested_range_or_ends_with_the_object() {
    let empty = "ETag: \"d41d8cd98f00b204e9800998ecf8427e\"";
    for (response, bytes) in [
        ((206, "Content-Range: bytes 2-5/9", "2345"), "2345"),
        ((206, "Content-Range: bytes 2-3/4", "23"), "23"),
        ((416, "", &error("InvalidRange")), ""),
        ((200, empty, ""), ""),
    ] {
        assert_eq!(execute(get(), response), Ok(StoreOk::Bytes(bytes.into())));
    }
    let huge = "x".repeat(1 << 20);
    for (response, words) in [
        ((206, "Content-Range: bytes 0-3/9", "0123"), "ranged reads"),
        ((206, "Content-Range: bytes 2-3/9", "23"), "ranged reads"),
        ((206, "Content-Range: bytes 2-5/9", "23"), "ranged reads"),
        ((206, "Content-Range: bytes 2-5/9", &huge), "ranged reads"),
        ((200, OTHER_ETAG, "012345678"), "ranged reads"),
        ((206, "Content-Range: bytes 2-5/9\nContent-Type: text/html", "tml>"), "not one of S3"),
    ] {
        assert_fails(execute(get(), response), Unknown, words);
    }
}

#[test]
fn a_listing_must_match_its_request() {
    let whole = page(&["t/b", "t/c"], "");
    for (body, words) in [
        (page(&["t/c", "t/b"], ""), "is not sorted"),
        (page(&["t/b", "t/b"], ""), "is not sorted"),
        (page(&["t/a", "t/b"], ""), "ignores start-after"),
        (page(&["t/b", "u/a"], ""), "ignores the prefix"),
        (page(&[], "<IsTruncated>true</IsTruncated>"), "where it continues"),
        (page(&[], "<CommonPrefixes><Prefix>prefix/t/b/</Prefix></CommonPrefixes>"), "directories"),
        (whole[..whole.rfind("<Contents>").expect("a row")].into(), "not one of S3"),
        ("<ListAllMyBucketsResult/>".into(), "not one of S3"),
    ] {
        assert_fails(execute(list(Some("t/a")), (200, "", &body)), Unknown, words);
    }
    let by_directory = page(&["t/a/z", "t/a.txt"], "<IsTruncated>true</IsTruncated>");
    assert_eq!(execute(list(None), (200, "", &by_directory)), listed(&["t/a.txt", "t/a/z"], true));
}

#[test]
fn foreign_keys_are_skipped_even_if_they_fill_a_page() {
    let foreign = [
        "t/",
        "t//x",
        "t/../x",
        "t/./x",
        "t/a/",
        "t/a ",
        "t/\u{1}",
        "t/&#0;",
        "t/&#x1b;",
        "t/ü&amp;",
    ];
    let first = page(&foreign, "<NextContinuationToken>1 +/=&amp;</NextContinuationToken>");
    let second = page(&[&["t/a"], &foreign[..], &["t&#x2F;b"]].concat(), "");
    let (endpoint, heads) = serve(&[(200, &first), (200, &second)]);
    let store = open(&endpoint, &KEYS, false).expect("it opens");
    assert_eq!(store.execute(list(None)), listed(&["t/a", "t/b"], false));
    let head = heads.try_iter().last().expect("a request");
    assert!(head.contains("&continuation-token=1%20%2B%2F%3D%26 "), "{head}");
}

#[test]
fn config_check_finds_listings_that_are_always_empty() {
    let (stored, empty) = ("ETag: \"1\"\nx-amz-request-id: 1", (200, "", "<ListBucketResult/>"));
    let read = (206, "Content-Range: bytes 2-9/51", "itten by");
    let exists = (412, "", &*error("PreconditionFailed"));
    let (endpoint, heads) =
        serve_with_headers(&[empty, (200, stored, ""), read, exists, empty, (204, "", "")]);
    let server = [("AWS_ENDPOINT_URL", &*endpoint), ("AWS_ALLOW_HTTP", "true")];
    let (dir, variables) = (crate::shell::scratch(), [&KEYS[..], &server].concat());
    let (passes, said) = crate::tiers::check(dir.path(), "s3://bucket", &[], &variables);
    assert!(!passes && said.contains("a listing lacks the object"), "{said}");
    assert!(heads.try_iter().last().is_some_and(|head| head.starts_with("DELETE")));
}

#[test]
fn a_missing_permission_on_the_kms_key_is_named() {
    let message = "User: arn:aws:iam::1:user/a is not authorized to perform: kms:Decrypt";
    let body = format!("<Error><Code>AccessDenied</Code><Message>{message}</Message></Error>");
    let said = execute(get(), (403, "", &body)).expect_err("a failure").detail;
    assert!(said.contains(message) && said.contains("allow kms:GenerateDataKey"), "{said}");
    assert!(!said.contains("s3:GetObject"), "{said}");
}
