//! Sessions of the console. tests/interop/console_sso.rs has those of an identity provider.

use super::column;
use super::jar::{Jar, Reply};
use super::nodes::{MARKED, Nodes};
use crate::broker::Broker;
use crate::certificates::path;
use crate::metrics::{HTTP, shown};
use crate::process::until;
use crate::shell::{scratch, sordini, text};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

fn sign_in(jar: &mut Jar, login: &str, headers: &str) -> Reply {
    let headers = format!("{headers}Authorization: Basic {}\r\n", STANDARD.encode(login));
    jar.ask("POST /console/sign-in", &headers)
}

#[test]
fn a_cookie_serves_only_the_console_until_sign_out() {
    let options = ["--http-rest", "--http-token", "t", "--set", "audit.topic.enable=true"];
    let mut nodes = Nodes::start([&options; 3]);
    nodes.ok("acl add alice read --topic orders --topic ord* --topic other --group orders", "");
    let admin = nodes.user(1, "admin");
    admin.when("audit", |body| body["events"].is_array());
    nodes.brokers.pop();
    let mut jar = Jar::new(shown(&nodes.brokers[0]));
    assert_eq!(jar.ask("GET /", "Accept: text/html\r\n").status, 200);
    assert!(jar.ask("GET /", "").header("www-authenticate").starts_with("Basic"));
    let from_page = jar.ask("GET /console/session", "X-Sordini-Page: 1\r\n");
    assert!(from_page.header("www-authenticate").starts_with("Bearer"), "{from_page:?}");

    let foreign = format!("{MARKED}Origin: https://other.example\r\n");
    assert_eq!(sign_in(&mut jar, "alice:pw", &foreign).status, 403);
    assert_eq!(sign_in(&mut jar, "alice:pw", "").status, 403);
    assert_eq!(sign_in(&mut jar, "alice:wrong", MARKED).status, 401);
    assert_eq!(jar.get("session").status, 401);
    let opened = sign_in(&mut jar, "alice:pw", MARKED);
    assert!(opened.header("set-cookie").ends_with("; HttpOnly; SameSite=Lax"), "{opened:?}");
    let session = jar.get("session").body;
    let nothing = json!({ "cluster": false, "access": false, "configs": false, "audit": false });
    assert_eq!((&session["user"], &session["may"]), (&json!("alice"), &nothing));
    until("the registry", || jar.ask("GET /subjects", "").status == 200);
    for line in ["GET /topics", "GET /metrics", "GET /state", "DELETE /subjects/s"] {
        assert_eq!(jar.ask(line, "").status, 401, "{line}");
    }
    assert_eq!(["audit", "topic-acls?name=orders"].map(|route| jar.get(route).status), [403; 2]);
    for site in ["cross-site", "same-site"] {
        let headers = format!("{MARKED}Sec-Fetch-Site: {site}\r\n");
        for line in ["GET /console/session", "GET /subjects", "POST /console/sign-out"] {
            assert_eq!(jar.ask(line, &headers).status, 403, "{line}");
        }
    }

    let mut stolen = jar.clone();
    assert_eq!(stolen.get("session").status, 200);
    assert_eq!(jar.ask("POST /console/sign-out", MARKED).status, 200);
    assert_eq!(stolen.get("session").status, 401);
    admin.when("audit?search=alice&outcome=accepted", |body| {
        let details = column(&body["events"], "detail").to_string();
        details.contains("signed in") && details.contains("signed out")
    });
    admin.when("audit?outcome=login-failed", |body| body["events"][0]["principal"] == "User:alice");
    let acls = admin.get("topic-acls?name=orders");
    assert_eq!(column(&acls["acls"], "name"), json!(["ord", "orders"]));
}

#[test]
fn the_token_signs_in_and_https_gets_a_secure_cookie() {
    let dir = scratch();
    let tokens = ["--http-token", "t", "--http-metrics-token", "m"];
    let broker = Broker::start(dir.path(), &[&HTTP[..], &tokens].concat());
    let mut jar = Jar::new(shown(&broker));
    let offer =
        json!({ "password": false, "token": true, "guest": false, "oidc": null, "error": null });
    assert_eq!(jar.get("sign-in").body, offer);
    let https = format!("{MARKED}X-Forwarded-Proto: https\r\n");
    assert_eq!([":m", ":"].map(|login| sign_in(&mut jar, login, &https).status), [403, 401]);
    let opened = sign_in(&mut jar, ":t", &https);
    let cookie = opened.header("set-cookie");
    assert!(cookie.starts_with("__Host-") && cookie.ends_with("; Secure"), "{cookie}");
    let mut replaced = jar.clone();
    sign_in(&mut jar, ":t", &https);
    assert_eq!(replaced.ask("GET /console/session", &https).status, 401);
    assert_eq!(
        jar.ask("GET /console/audit", &https).body,
        json!({ "events": null, "missing": [] })
    );
}

#[test]
fn single_sign_on_that_cannot_work_is_refused() {
    let dir = scratch();
    let file = path(dir.path(), "server.properties");
    let issuer = "http.address=127.0.0.1:9080\nhttp.oidc.issuer=https://127.0.0.1:9443\n";
    let client = "http.oidc.client.id=c\nhttp.oidc.redirect.url=https://127.0.0.1:9080";
    for (keys, remedy) in [
        (issuer.to_owned(), "needs all of"),
        (format!("{issuer}{client}/"), "followed by /console/oidc-callback"),
        (format!("{issuer}{client}/console/oidc-callback"), "add OAUTHBEARER"),
    ] {
        std::fs::write(&file, keys).expect("written");
        let out = sordini(["config", "check", &file], "");
        let said = text(&out.stdout) + &text(&out.stderr);
        assert!(!out.status.success() && said.contains(remedy), "{said}");
    }
}
