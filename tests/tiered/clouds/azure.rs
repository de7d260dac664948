//! What Azurite cannot show: Entra ID, errors of the real service, and unusual listings.

use super::*;
use crate::certificates::path;
use crate::shell::scratch;
use crate::tiered::s3::serve;
use StoreErrorKind::Exists;

const SAS: (&str, &str) = ("AZURE_STORAGE_SAS_TOKEN", "?sv=1&sig=xyzzy%2B");
const ACCOUNT: (&str, &str) = ("AZURE_STORAGE_ACCOUNT", "account");
const DELETED: Response<'_> = (202, "x-ms-request-id: 1", "");

fn page(names: &[&str], marker: &str) -> String {
    let rows = names.iter().map(|name| format!("<Blob><Name>prefix/t/{name}</Name></Blob>"));
    let inner =
        format!("<Blobs>{}</Blobs><NextMarker>{marker}</NextMarker>", String::from_iter(rows));
    format!("\u{feff}<EnumerationResults>{inner}</EnumerationResults>")
}

fn listed(names: &[&str], has_more: bool) -> StoreResult {
    Ok(StoreOk::Keys { keys: names.iter().map(|name| format!("t/{name}")).collect(), has_more })
}

#[test]
fn incomplete_or_malformed_settings_get_the_remedy() {
    for (more, words) in [
        (&[("AZURE_STORAGE_KEY", "a2V5")][..], "set AZURE_STORAGE_ACCOUNT"),
        (&[ACCOUNT, ("AZURE_STORAGE_KEY", "'xyzzy'")], "must be Base64"),
        (&[("AZURE_STORAGE_ACCOUNT", "xyzzy/")], "lowercase letters"),
        (&[(SAS.0, "'sv=1&sig=xyzzy'")], "without a URL or quotes"),
        (&[("AZURE_STORAGE_CONNECTION_STRING", "AccountKey=xyzzy")], "must have AccountName"),
        (&[("AZURE_CLIENT_SECRET", SECRET)], "set AZURE_CLIENT_ID too"),
        (&[SAS, ("AZURE_ALLOW_HTTP", "false")], "set AZURE_ALLOW_HTTP=true"),
        (&[SAS, ("AZURE_CA_BUNDLE", "/dev/null")], "PEM"),
    ] {
        assert_invalid(AZURE, more, words);
    }
}

#[test]
fn a_connection_string_comes_first_and_a_sas_is_never_shown() {
    let (endpoint, requests) = serve_with_headers(&[DELETED, DELETED]);
    let connection = format!("AccountName=named;AccountKey=a2V5cw==;BlobEndpoint={endpoint}/x/;");
    let more = [("AZURE_STORAGE_CONNECTION_STRING", &*connection), SAS];
    let store = open(AZURE, &endpoint, &more, true).expect("it opens");
    assert!(store.warnings().contains_key(SAS.0));
    assert_eq!(store.execute(delete()), Ok(StoreOk::Done));
    assert_has(&requests.recv().expect("sent"), &[" /x/bucket/prefix/key ", "SharedKey named:"]);

    let store = open(AZURE, &endpoint, &[SAS], true).expect("it opens");
    assert_eq!(store.execute(delete()), Ok(StoreOk::Done));
    assert_has(&requests.recv().expect("sent"), &["/key?sv=1&sig=xyzzy%2B "]);
    assert!(!store.route().expect("a route").contains(SECRET));
    let closed = format!("http://{}", crate::ports::reserve());
    let store = open(AZURE, &closed, &[SAS], false).expect("it opens");
    assert_fails(store.execute(delete()), Refused, "is reachable");
}

#[test]
fn each_identity_gets_one_token_for_many_requests() {
    let dir = scratch();
    let file = path(dir.path(), "token");
    std::fs::write(&file, "projected").expect("written");
    let entra = "POST /tenant/oauth2/v2.0/token ";
    for (proof, expected) in [
        (("AZURE_CLIENT_SECRET", "word"), [entra, "client_secret=word"]),
        (("AZURE_FEDERATED_TOKEN_FILE", &*file), [entra, "client_assertion=projected"]),
        (ACCOUNT, ["metadata: true", "client_id=client"]),
    ] {
        let (endpoint, requests) = serve_with_headers(&[(200, "", TOKEN), DELETED, DELETED]);
        let more = [("AZURE_CLIENT_ID", "client"), ("AZURE_TENANT_ID", "tenant"), proof];
        let store = open(AZURE, &endpoint, &more, proof == ACCOUNT).expect("it opens");
        (0..2).for_each(|_| assert_eq!(store.execute(delete()), Ok(StoreOk::Done)));
        let requests = Vec::from_iter(requests.try_iter());
        assert_has(&requests[0], &expected);
        assert_has(&requests[2], &["authorization: Bearer xyzzy"]);
    }
}

#[test]
fn an_upload_needs_its_checksum_back_and_errors_have_remedies() {
    let headers = format!("x-ms-request-id: 1\nContent-MD5: {MD5}");
    let (result, sent) = execute(AZURE, create(), (201, &headers, ""));
    assert_eq!(result, Ok(StoreOk::Done));
    assert_has(&sent, &[MD5, "if-none-match: *", "x-ms-blob-type: BlockBlob"]);
    let wrong = headers.replace("kAFQ", "AAAA");
    assert_fails(execute(AZURE, create(), (201, &wrong, "")).0, Unknown, "not the MD5");
    for (status, code, kind, words) in [
        (409, "BlobAlreadyExists", Exists, "409"),
        (412, "ConditionNotMet", Exists, "412"),
        (409, "ContainerBeingDeleted", Refused, "create the container"),
        (409, "BlobArchived", Refused, "rehydrate"),
        (400, "Md5Mismatch", Refused, "check the network"),
        (403, "AuthenticationFailed", Refused, "renew the credentials"),
        (403, "AuthorizationPermissionMismatch", Refused, "Storage Blob Data Contributor"),
        (503, "ServerBusy", Unknown, "throttling"),
    ] {
        let result = execute(AZURE, create(), (status, "", &error(code))).0;
        let is_gone = result.as_ref().is_err_and(|error| error.is_store_gone());
        assert_eq!(is_gone, words == "create the container", "{code}");
        assert_fails(result, kind, words);
    }
}

#[test]
fn a_listing_must_match_its_request() {
    let kind = "<Properties><ResourceType>file</ResourceType></Properties></Blob>";
    for (first, second, words) in [
        (page(&["e", "d"], ""), page(&[], ""), "is not sorted"),
        (page(&["b"], "1"), page(&["a", "d"], ""), "is not sorted"),
        (page(&[], "1"), page(&[], "1"), "ignores its marker"),
        (page(&["d"], "").replace("/t/", "/u/"), page(&[], ""), "ignores the prefix"),
        (page(&["d"], "").replace("</Blob>", kind), page(&[], ""), "hierarchical namespace"),
        (page(&[], "").replace("Blobs", "Containers"), page(&[], ""), "is not one of Azure"),
    ] {
        let (endpoint, _) = serve(&[(200, &first), (200, &second)]);
        let store = open(AZURE, &endpoint, &[SAS], false).expect("it opens");
        assert_fails(store.execute(list(Some("t/c"))), Unknown, words);
    }
}

#[test]
fn a_listing_continues_past_its_start_and_past_empty_pages() {
    let pages = [page(&["a", "a b"], "1"), page(&[], "2"), page(&["b"], "3"), page(&["b"], "")];
    let (endpoint, requests) = serve(&pages.each_ref().map(|page| (200, page.as_str())));
    let store = open(AZURE, &endpoint, &[SAS], false).expect("it opens");
    assert_eq!(store.execute(list(Some("t/a"))), listed(&["b"], true));
    assert_eq!(store.execute(list(Some("t/b"))), listed(&[], false));
    for part in ["startFrom=prefix%2Ft%2Fa", "marker=1", "marker=2", "startFrom=prefix%2Ft%2Fb"] {
        assert_has(&requests.recv().expect("sent"), &[part]);
    }
}

#[test]
fn a_scan_that_ignores_its_start_stays_linear_and_misses_no_new_key() {
    let pages = [
        page(&["a", "b"], "c"),
        page(&["c", "d"], "f"),
        page(&["c", "d"], "e"),
        page(&["e", "f"], ""),
        page(&["a", "b"], "c"),
    ];
    let (endpoint, requests) = serve(&pages.each_ref().map(|page| (200, page.as_str())));
    let store = open(AZURE, &endpoint, &[SAS], false).expect("it opens");
    assert_eq!(store.execute(list(Some("t/b"))), listed(&["c", "d"], true));
    assert_eq!(store.execute(list(Some("t/d"))), listed(&["e", "f"], false));
    assert_eq!(store.execute(list(Some("t/a"))), listed(&["b"], true));
    for part in ["startFrom=", "marker=c", "marker=c", "marker=e", "startFrom="] {
        assert_has(&requests.recv().expect("sent"), &[part]);
    }
}
