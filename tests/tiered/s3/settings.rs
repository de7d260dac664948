//! The `AWS_*` variables and the credentials file.

use super::{KEYS, ROLE, SECRET, assert_signs_as, listen, open, serve};
use crate::certificates::path;
use crate::shell::scratch;
use crate::tiers::check;
use sordini_core::seam::store::StoreRequest;
use sordini_store::{Options, Store};
use std::fs;

const IDENTITY: [(&str, &str); 2] =
    [("AWS_WEB_IDENTITY_TOKEN_FILE", "/nonexistent"), ("AWS_ROLE_ARN", "role")];

/// Where requests would go, or why the store does not open. Opening sends nothing.
fn route(variables: &[(&str, &str)]) -> String {
    // No CA of the system is needed.
    let fixed = [("HOME", "/nonexistent"), ("AWS_DISABLE_SYSTEM_CERTIFICATES", "true")];
    let variables = fixed.iter().chain(variables).map(|(k, v)| (k.to_string(), v.to_string()));
    let options = Options { variables: Some(variables.collect()), ..Options::default() };
    let route = Store::open("s3://b", &options).map(|store| store.route().expect("a bucket"));
    route.unwrap_or_else(|error| format!("{error:#}"))
}

#[test]
fn the_region_and_fips_choose_the_hosts() {
    let (fips, dual) = ("AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT");
    for (region, flag, s3, sts) in [
        ("eu-west-1", "", "s3.eu-west-1.amazonaws.com/b", "sts.eu-west-1.amazonaws.com"),
        ("cn-north-1", "", "s3.cn-north-1.amazonaws.com.cn/b", "sts.cn-north-1.amazonaws.com.cn"),
        (
            "us-east-2",
            fips,
            "b.s3-fips.us-east-2.amazonaws.com",
            "sts-fips.us-east-2.amazonaws.com",
        ),
        (
            "us-east-2",
            dual,
            "s3.dualstack.us-east-2.amazonaws.com/b",
            "sts.us-east-2.amazonaws.com",
        ),
    ] {
        let said = route(&[IDENTITY, [("AWS_REGION", region), (flag, "true")]].concat());
        let ends = (format!("https://{s3},"), format!(" at https://{sts}/"));
        assert!(said.starts_with(&ends.0) && said.ends_with(&ends.1), "{said}");
    }
}

#[test]
fn no_variable_sends_a_token_to_a_host_that_was_not_named_for_it() {
    for (variable, remedy) in [
        (("AWS_ENDPOINT_URL", "https://localhost"), "set AWS_ENDPOINT_URL_STS"),
        (("AWS_ENDPOINT_URL_S3", "https://localhost"), "set AWS_ENDPOINT_URL_STS"),
        (("AWS_ENDPOINT_URL_STS", "http://sts.invalid"), "must begin with https://"),
        (("AWS_DEFAULT_REGION", "a.invalid/"), "AWS_DEFAULT_REGION must be a name"),
    ] {
        let said = route(&[&IDENTITY[..], &[variable]].concat());
        assert!(said.contains(remedy), "{said}");
    }
    let said = route(&[("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "@localhost/")]);
    assert!(said.contains("must begin with a slash"), "{said}");
}

#[test]
fn tokens_go_to_their_services_and_past_a_proxy() {
    const ASSUMED: &str = "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult>\
        <Credentials><AccessKeyId>role</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
        <SessionToken>t</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials>\
        </AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>";
    let dir = scratch();
    let token = path(dir.path(), "token");
    fs::write(&token, SECRET).expect("written");
    for (body, url, file) in [
        (ASSUMED, "AWS_ENDPOINT_URL_STS", "AWS_WEB_IDENTITY_TOKEN_FILE"),
        (ROLE, "AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
    ] {
        let ((service, asked), (proxy, relayed)) = (serve(&[(200, body)]), serve(&[(204, "")]));
        let variables = [
            (url, &*service),
            (file, &token),
            ("AWS_ROLE_ARN", if body == ASSUMED { "role" } else { "" }),
            ("AWS_PROXY_URL", &proxy),
            ("AWS_PROXY_EXCLUDES", ""),
        ];
        let store = open(&proxy, &variables, false).expect("it opens");
        store.execute(super::delete()).expect("it succeeds");
        assert!(asked.recv().expect("a request").contains(SECRET));
        let head = relayed.recv().expect("a request");
        assert!(head.contains("Credential=role/") && !head.contains(SECRET), "{head}");
    }
}

#[test]
fn config_check_names_the_variables_that_weaken_or_do_nothing() {
    let (dir, (endpoint, _)) = (scratch(), serve(&[(200, "<ListBucketResult/>")]));
    let warned = [
        ("AWS_ALLOW_INVALID_CERTIFICATES", "true", "not verified"),
        ("AWS_CHECKSUM_ALGORITHM", "CRC32", "no effect"),
        ("AWS_SKIP_SIGNATURE", "1", "anonymous"),
        ("AWS_TIMEOUT", "30", "no effect"),
        ("AWS_USE_FIPS_ENDPOINT", "true", "no effect"),
    ];
    let quiet =
        [("AWS_ENDPOINT_URL", &*endpoint), ("AWS_ALLOW_HTTP", "true"), ("AWS_PAGER", "cat")];
    let variables = [&KEYS[..], &quiet, &warned.map(|(name, value, _)| (name, value))].concat();
    let more = ["--set=remote.log.storage.read.only=true"];
    let (passes, said) = check(dir.path(), "s3://bucket", &more, &variables);
    let rows = Vec::from_iter(said.lines().filter(|line| line.starts_with("AWS_")));
    assert!(passes && rows.len() == warned.len(), "{said}");
    for (row, (name, _, why)) in rows.iter().zip(warned) {
        assert!(row.starts_with(name) && row.contains(why), "{row}");
    }
}

#[test]
fn encryption_and_payer_variables_become_headers() {
    let put = StoreRequest::Put { key: "key".into(), body: Vec::new() };
    let get = StoreRequest::Get { key: "key".into(), at: 0, len: 1 };
    let kms = [("AWS_SERVER_SIDE_ENCRYPTION", "aws:kms"), ("AWS_SSE_KMS_KEY_ID", "k")];
    let own = [("AWS_SERVER_SIDE_ENCRYPTION", "sse-c"), ("AWS_SSE_CUSTOMER_KEY_BASE64", "YWJj")];
    for (variables, request, header) in [
        (&kms[..], put, "encryption-aws-kms-key-id: k"),
        (&own, get.clone(), "encryption-customer-key-md5: kAFQmDzST7DWlj99KOF/cg=="),
        (&[("AWS_REQUEST_PAYER", "requester")], get, "x-amz-request-payer: requester"),
    ] {
        let (endpoint, heads) = serve(&[(500, "")]);
        let store = open(&endpoint, &[&KEYS, variables].concat(), false).expect("it opens");
        store.execute(request).expect_err("a 500");
        let head = heads.recv().expect("a request");
        assert!(head.contains(header) && head.contains("x-amz-content-sha256: e3b0c4"), "{head}");
    }
}

#[test]
fn a_credentials_file_is_read_as_people_and_editors_save_it() {
    const PLAIN: &str =
        "[default]\naws_access_key_id = id\naws_secret_access_key = s\naws_session_token = t#=\n";
    let utf16 = |unit: fn(u16) -> [u8; 2]| {
        format!("\u{feff}{PLAIN}").encode_utf16().flat_map(unit).collect::<Vec<u8>>()
    };
    let mut forms = vec![utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)];
    forms.push([b"# M\xfcller\n", PLAIN.as_bytes()].concat());
    let changes = [
        ("\n", "\r"),
        ("\n", "\r\n"),
        ("\n", " # a comment\n"),
        ("[", "\u{feff}["),
        ("[", "[profile "),
        (" = ", ":\u{a0}"),
        ("aws_", "export AWS_"),
        ("= id", "= \"id\" ; a comment"),
        ("= id", "= “id”"),
        ("t#=", "'t#='"),
    ];
    forms.extend(changes.map(|(from, to)| PLAIN.replace(from, to).into_bytes()));
    let dir = scratch();
    let file = path(dir.path(), "credentials");
    for form in forms {
        fs::write(&file, &form).expect("written");
        let (endpoint, heads) = serve(&[(204, ""); 2]);
        let store = open(&endpoint, &[("AWS_SHARED_CREDENTIALS_FILE", &file)], false);
        let store = store.unwrap_or_else(|error| panic!("{}: {error:#}", form.escape_ascii()));
        assert_signs_as(&store, &heads, "id");
        store.execute(super::delete()).expect("it succeeds");
        let head = heads.recv().expect("a request");
        assert!(head.lines().any(|line| line == "x-amz-security-token: t#="), "{head}");
    }
}

#[test]
fn a_default_file_that_cannot_be_used_is_named_with_the_cause() {
    let (home, (_listener, endpoint)) = (scratch(), listen());
    fs::create_dir(home.path().join(".aws")).expect("created");
    let variables = [("HOME", home.path().to_str().expect("UTF-8"))];
    for (secret, cause) in [
        (format!("\"{SECRET}").into_bytes(), "quote is not closed"),
        (format!("\"{SECRET}\"x").into_bytes(), "follows its closing quote"),
        (b"\xfc".to_vec(), "not UTF-8"),
        (vec![b'x'; 2 << 20], "over 1 MiB"),
    ] {
        let text = [b"[default]\naws_access_key_id=id\naws_secret_access_key=", &secret[..]];
        fs::write(home.path().join(".aws/credentials"), text.concat()).expect("written");
        let said = format!("{:#}", open(&endpoint, &variables, false).err().expect(cause));
        assert!(said.contains(cause) && !said.contains(SECRET), "{said}");
        let with_role = open(&endpoint, &variables, true).expect("it opens");
        assert!(with_role.warnings()["~/.aws/credentials"].contains(cause));
    }
    let quoted = [("AWS_ACCESS_KEY_ID", "\"id\""), ("AWS_SECRET_ACCESS_KEY", "\"s\"")];
    assert!(route(&quoted).contains("has quotes"));
}
