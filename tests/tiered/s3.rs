//! Credentials and errors of the adapter for `s3://`, against a scripted server on loopback.

mod responses;
mod settings;

use crate::certificates::path;
use crate::shell::scratch;
use crate::tiers::NO_PROXY;
use sordini_core::seam::store::{StoreErrorKind, StoreOp, StoreRequest};
use sordini_store::{Options, Store};
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};

pub(super) const SECRET: &str = "xyzzy";
const KEYS: [(&str, &str); 3] = [
    ("AWS_ACCESS_KEY_ID", "id\n"),
    ("AWS_SECRET_ACCESS_KEY", SECRET),
    ("AWS_SESSION_TOKEN", SECRET),
];
const ROLE: &str = r#"{"AccessKeyId": "role", "SecretAccessKey": "s", "Token": "t",
                       "Expiration": "2999-01-01T00:00:00Z"}"#;

pub(super) fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let endpoint = format!("http://{}", listener.local_addr().expect("an address"));
    (listener, endpoint)
}

/// Sends these responses in turn. Returns its endpoint, and each request.
pub(super) fn serve(responses: &[(u16, &str)]) -> (String, Receiver<String>) {
    serve_with_headers(&Vec::from_iter(responses.iter().map(|(status, body)| (*status, "", *body))))
}

/// The same, with a header on each line of the second part.
pub(super) fn serve_with_headers(responses: &[(u16, &str, &str)]) -> (String, Receiver<String>) {
    let ((listener, endpoint), (sender, heads)) = (listen(), channel());
    let responses = Vec::from_iter(
        responses.iter().map(|(status, headers, body)| response(*status, headers, body.as_bytes())),
    );
    std::thread::spawn(move || {
        for (response, mut stream) in responses.iter().zip(listener.incoming().flatten()) {
            let (head, body) = receive(&stream).unwrap_or_default();
            _ = sender.send(format!("{head}\n{}", String::from_utf8_lossy(&body)));
            _ = stream.write_all(response);
        }
    });
    (endpoint, heads)
}

/// The head and the body of a request, unless the body is cut off.
pub(super) fn receive(stream: &TcpStream) -> Option<(String, Vec<u8>)> {
    let mut reader = BufReader::new(stream);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
    let length = head.iter().find_map(|l| l.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body).ok()?;
    Some((head.join("\n"), body))
}

pub(super) fn response(status: u16, headers: &str, body: &[u8]) -> Vec<u8> {
    let (mut head, length) = (format!("HTTP/1.1 {status} -\r\n"), body.len());
    head.extend(headers.lines().flat_map(|line| [line, "\r\n"]));
    head += &format!("Connection: close\r\nContent-Length: {length}\r\n\r\n");
    [head.as_bytes(), body].concat()
}

/// Every service that the client may ask is at `endpoint`.
fn open(
    endpoint: &str,
    more: &[(&str, &str)],
    uses_instance_metadata: bool,
) -> anyhow::Result<Store> {
    let sts = endpoint.replace("http:", "https:");
    let fixed = [
        ("AWS_ENDPOINT_URL", endpoint),
        ("AWS_ENDPOINT_URL_STS", &sts),
        ("AWS_METADATA_ENDPOINT", endpoint),
        ("AWS_ALLOW_HTTP", "true"),
        ("HOME", "/nonexistent"),
    ];
    let variables = fixed
        .iter()
        .chain(&NO_PROXY)
        .chain(more)
        .map(|(name, to)| (name.to_string(), to.to_string()));
    let variables = Some(variables.collect());
    Store::open(
        "s3://bucket/prefix",
        &Options { variables, uses_instance_metadata, ..Options::default() },
    )
}

fn delete() -> StoreRequest {
    StoreRequest::Delete { key: "key".into() }
}

#[track_caller]
fn assert_signs_as(store: &Store, heads: &Receiver<String>, id: &str) {
    store.execute(delete()).expect("it succeeds");
    let head = heads.try_iter().last().expect("a request");
    assert!(head.starts_with("DELETE /bucket/prefix/key "), "{head}");
    assert!(head.contains(&format!("Credential={id}/")), "{head}");
}

#[test]
fn missing_or_incomplete_settings_fail_at_once_with_the_remedy() {
    let (_listener, endpoint) = listen();
    let with_password = endpoint.replace("//", &format!("//id:{SECRET}@"));
    for (variable, remedy) in [
        (("AWS_ACCESS_KEY_ID", ""), "remote.log.storage.instance.metadata.enable"),
        (("AWS_SECRET_ACCESS_KEY", SECRET), "set AWS_ACCESS_KEY_ID too"),
        (("AWS_ROLE_ARN", "role"), "set AWS_WEB_IDENTITY_TOKEN_FILE too"),
        (("AWS_CONTAINER_CREDENTIALS_FULL_URI", &endpoint), "AUTHORIZATION_TOKEN_FILE too"),
        (("AWS_PROFILE", "other"), "cannot read the credentials file"),
        (("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"), "has no [default]"),
        (("AWS_ALLOW_HTTP", "false"), "set AWS_ALLOW_HTTP=true"),
        (("AWS_ENDPOINT_URL", &with_password), "without credentials"),
    ] {
        let said = format!("{:#}", open(&endpoint, &[variable], false).err().expect(remedy));
        assert!(said.contains(remedy) && !said.contains(SECRET), "{said}");
    }
    let bundle = [&KEYS[..], &[("AWS_CA_BUNDLE", "/dev/null")]].concat();
    let said = format!("{:#}", open(&endpoint, &bundle, false).err().expect("no certificates"));
    assert!(said.contains("PEM") && !said.contains(SECRET), "{said}");
}

#[test]
fn the_keys_in_a_profile_can_be_rotated() {
    let (dir, (endpoint, heads)) = (scratch(), serve(&[(204, ""); 2]));
    let file = path(dir.path(), "credentials");
    let section =
        |name, id| format!("[{name}]\naws_access_key_id = {id}\naws_secret_access_key=s\n");
    let write = |id| fs::write(&file, section("broker", id) + &section("default", "wrong"));
    write("old").expect("written");
    let variables = [("AWS_SHARED_CREDENTIALS_FILE", &*file), ("AWS_PROFILE", "broker")];
    let store = open(&endpoint, &variables, false).expect("it opens");
    assert_signs_as(&store, &heads, "old");
    write("new").expect("written");
    assert_signs_as(&store, &heads, "new");
}

#[test]
fn roles_come_from_their_services() {
    let dir = scratch();
    let token = path(dir.path(), "token");
    fs::write(&token, SECRET).expect("written");
    let (endpoint, heads) = serve(&[(200, ROLE), (204, "")]);
    let container = [
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &*endpoint),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &token),
    ];
    assert_signs_as(&open(&endpoint, &container, false).expect("it opens"), &heads, "role");

    let (endpoint, heads) = serve(&[(200, "token"), (200, "name"), (200, ROLE), (204, "")]);
    assert_signs_as(&open(&endpoint, &[], true).expect("it opens"), &heads, "role");

    let closed = format!("http://{}", crate::ports::reserve());
    let identity = [("AWS_WEB_IDENTITY_TOKEN_FILE", &*token), ("AWS_ROLE_ARN", "role")];
    let store = open(&closed, &identity, false).expect("it opens");
    let said = store.execute(delete()).expect_err("STS is down").detail;
    assert!(said.contains("credentials from AWS_WEB_IDENTITY") && !said.contains(SECRET), "{said}");
}

#[test]
fn a_failed_request_is_sent_once_and_explained_without_the_response_body() {
    use StoreErrorKind::{Exists, Refused, Unknown};
    for (status, code, kind, remedy) in [
        (301, "PermanentRedirect", Refused, "set AWS_REGION"),
        (403, "SignatureDoesNotMatch", Refused, "correct the credentials"),
        (400, "BadDigest", Refused, "check the network"),
        (400, "KMS.DisabledException", Refused, "KMS key is enabled"),
        (403, "InvalidObjectState", Refused, "is archived"),
        (403, "AccessDenied", Refused, "allow s3:PutObject"),
        (404, "NoSuchBucket", Refused, "create the bucket"),
        (409, "ConditionalRequestConflict", Refused, "Conflict"),
        (412, "PreconditionFailed", Exists, "412"),
        (503, "SlowDown", Unknown, "throttling"),
    ] {
        let body = format!("<Error><Code>{code}</Code><Request>{SECRET}</Request></Error>");
        let (endpoint, _) = serve(&[(status, &body)]);
        let create = StoreRequest::Create { key: "key".into(), body: Vec::new() };
        let error =
            open(&endpoint, &KEYS, false).expect("it opens").execute(create).expect_err(code);
        let is_explained = error.detail.contains(remedy) && !error.detail.contains(SECRET);
        assert!(error.kind == kind && is_explained, "{error:?}");
        assert_eq!(error.is_store_gone(), code == "NoSuchBucket", "{error:?}");
    }
}

#[test]
fn a_request_without_a_response_ends_at_its_timeout() {
    let ((_silent, endpoint), (sender, done)) = (listen(), channel());
    let store = open(&endpoint, &KEYS, false).expect("it opens");
    let op = StoreOp { id: 7, timeout_ms: 50, request: delete() };
    store.submit(op, move |completion| drop(sender.send(completion)));
    let completion = done.recv_timeout(crate::process::DEADLINE).expect("a completion");
    assert_eq!(
        (completion.id, completion.result.map_err(|e| e.kind)),
        (7, Err(StoreErrorKind::Unknown))
    );
}
