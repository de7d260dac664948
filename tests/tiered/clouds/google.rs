//! The contract, credentials and errors of Google Cloud Storage.

use super::emulator::Emulator;
use super::*;
use crate::certificates::path;
use crate::shell::{scratch, text};
use crate::tiered::s3::serve;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde_json::{Value, json};
use std::fs;
use std::process::Command;

const KEY: &str = "GOOGLE_SERVICE_ACCOUNT_KEY";
const FILE: &str = "GOOGLE_APPLICATION_CREDENTIALS";

#[test]
fn the_xml_api_keeps_the_contract() {
    let server = Emulator::start();
    let store = open(GOOGLE, &server.endpoint, &[], true).expect("it opens");
    sordini_sim::store::contract::run(&mut |request| store.execute(request));
}

#[test]
fn unusable_credentials_get_the_remedy() {
    for (variable, words) in [
        ((KEY, "xyzzy"), "expected a credentials file's JSON"),
        ((KEY, r#"{"type": "service_account"}"#), "lacks private_key"),
        ((KEY, r#"{"type": "service_account", "private_key": "xyzzy"}"#), "RSA key"),
        ((KEY, r#"{"type": "authorized_user"}"#), "must be service_account"),
        ((KEY, r#"{"type": "external_account"}"#), "with a file"),
        ((FILE, r#"{"private_key": "xyzzy"}"#), "JSON itself goes in"),
        ((FILE, "/dev/zero"), "expected a credentials file's JSON"),
    ] {
        assert_invalid(GOOGLE, &[variable], words);
    }
}

#[test]
fn a_service_account_signs_a_token_that_openssl_verifies() {
    let dir = scratch();
    let openssl = |words: &str| {
        let out = Command::new("openssl").current_dir(&dir).args(words.split(' ')).output();
        text(&out.expect("openssl runs").stdout)
    };
    let write =
        |name: &str, bytes: &[u8]| fs::write(dir.path().join(name), bytes).expect("written");
    let pem = openssl("genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048");
    let account = json!({
        "type": "service_account", "private_key": pem, "private_key_id": "7", "client_email": "a@b",
    });
    write("account", account.to_string().as_bytes());
    let (endpoint, requests) = serve(&[(204, "")]);
    let store = open(GOOGLE, &endpoint, &[(FILE, &path(dir.path(), "account"))], false);
    assert_eq!(store.expect("it opens").execute(delete()), Ok(StoreOk::Done));

    let request = requests.recv().expect("sent");
    let token = request.lines().find_map(|line| line.strip_prefix("authorization: Bearer "));
    let parts = Vec::from_iter(token.expect("a token").split('.'));
    let decode = |at: usize| BASE64_URL_SAFE_NO_PAD.decode(parts[at]).expect("Base64");
    let [header, claims] =
        [0, 1].map(|at| serde_json::from_slice::<Value>(&decode(at)).expect("JSON"));
    assert_eq!(header, json!({ "alg": "RS256", "typ": "JWT", "kid": "7" }));
    assert!(claims["iss"] == "a@b" && claims["sub"] == "a@b" && claims["scope"].is_string());
    assert_eq!(claims["exp"], claims["iat"].as_u64().expect("a time") + 3600);
    write("key", pem.as_bytes());
    write("signed", parts[..2].join(".").as_bytes());
    write("signature", &decode(2));
    assert_eq!(openssl("dgst -sha256 -prverify key -signature signature signed"), "Verified OK\n");
}

#[test]
fn a_renewed_credentials_file_is_used_and_a_broken_one_is_not() {
    let dir = scratch();
    let [file, token] = ["account", "token"].map(|name| path(dir.path(), name));
    let (endpoint, requests) = serve(&[(200, TOKEN), (204, ""), (200, TOKEN), (204, "")]);
    let account = |audience: &str| {
        let account = json!({
            "type": "external_account", "audience": audience, "subject_token_type": "jwt",
            "token_url": format!("{endpoint}/sts"), "credential_source": { "file": token },
        });
        account.to_string()
    };
    fs::write(&token, "jwt").expect("written");
    fs::write(&file, account("old")).expect("written");
    let store = open(GOOGLE, &endpoint, &[(FILE, &file)], false).expect("it opens");
    assert_eq!(store.files(), [dir.path().join("account")]);
    for (content, used) in [("{".to_owned(), "audience=old"), (account("new"), "audience=new")] {
        fs::write(&file, &content).expect("written");
        assert_eq!(store.reload().is_err(), content == "{");
        assert_eq!(store.execute(delete()), Ok(StoreOk::Done));
        assert_has(&Vec::from_iter(requests.try_iter())[0], &[used]);
    }
}

#[test]
fn a_federated_token_is_exchanged_and_may_impersonate() {
    let dir = scratch();
    let file = path(dir.path(), "token");
    let impersonated = (200, r#"{"accessToken": "other"}"#);
    let (endpoint, requests) =
        serve(&[(200, TOKEN), (204, ""), (200, TOKEN), impersonated, (204, "")]);
    let send = |account: &Value, token: &str| {
        fs::write(&file, token).expect("written");
        let store = open(GOOGLE, &endpoint, &[(KEY, &account.to_string())], false);
        assert_eq!(store.expect("it opens").execute(delete()), Ok(StoreOk::Done));
        Vec::from_iter(requests.try_iter())
    };
    let mut account = json!({
        "type": "external_account", "audience": "//pool", "subject_token_type": "jwt",
        "token_url": format!("{endpoint}/sts"), "credential_source": { "file": file },
    });
    let sent = send(&account, "first\n");
    assert_has(&sent[0], &["POST /sts ", "token-exchange", "audience=%2F%2Fpool"]);
    assert!(sent[0].ends_with("&subject_token=first") && sent[1].contains("Bearer xyzzy"));

    account["service_account_impersonation_url"] = format!("{endpoint}/a@b:generate").into();
    account["credential_source"]["format"] =
        json!({ "type": "json", "subject_token_field_name": "id" });
    let sent = send(&account, r#"{"id": "second"}"#);
    assert_has(&sent[1], &["POST /a@b:generate ", "Bearer xyzzy", "\"scope\""]);
    assert!(sent[0].ends_with("&subject_token=second") && sent[2].contains("Bearer other"));
}

#[test]
fn a_token_is_renewed_early_and_outlasts_a_failed_renewal() {
    for (seconds, renewal, expected) in [
        (150, (200, TOKEN), Some("Bearer xyzzy")),
        (150, (503, ""), Some("Bearer old")),
        (0, (200, TOKEN), Some("Bearer xyzzy")),
        (0, (503, ""), None),
    ] {
        let old = json!({ "access_token": "old", "expires_in": seconds }).to_string();
        let (endpoint, requests) = serve(&[(200, &old), (204, ""), renewal, (204, "")]);
        let store = open(GOOGLE, &endpoint, &[], true).expect("it opens");
        assert_eq!(store.execute(delete()), Ok(StoreOk::Done));
        let (result, sent) = (store.execute(delete()), Vec::from_iter(requests.try_iter()));
        assert_has(&sent[2], &["/service-accounts/default/token ", "metadata-flavor: Google"]);
        match expected {
            Some(bearer) => assert_has(&sent[3], &[bearer]),
            None => assert_fails(result, Refused, "the instance metadata service: 503"),
        }
    }
}

#[test]
fn an_upload_needs_its_checksum_back_and_errors_have_remedies() {
    for headers in [
        format!("x-goog-hash: crc32c=Nks/tw==\nx-goog-hash: md5={MD5}"),
        format!("x-goog-hash: crc32c=Nks/tw==, md5={MD5}"),
        "x-goog-generation: 1".into(),
    ] {
        let (result, sent) = execute(GOOGLE, create(), (200, &headers, ""));
        assert_eq!(result, Ok(StoreOk::Done));
        assert_has(&sent, &[MD5, "x-goog-if-generation-match: 0"]);
    }
    let wrong = (200, "x-goog-generation: 1\nx-goog-hash: md5=AAAA", "");
    assert_fails(execute(GOOGLE, create(), wrong).0, Unknown, "not the MD5");
    for (status, code, words) in [
        (400, "BadDigest", "check the network"),
        (400, "CloudKmsDisabledKey", "KMS key"),
        (401, "AuthenticationRequired", "correct the credentials"),
        (403, "AccessDenied", "grant roles/storage.objectUser"),
        (429, "SlowDown", "throttling"),
    ] {
        assert_fails(execute(GOOGLE, create(), (status, "", &error(code))).0, Refused, words);
    }
}
