//! A real OpenID provider on loopback: `tests/clients/oidc_provider.js`.
//!
//! Its access tokens are JWTs for the audience `kafka`. Their claim `groups` is `admins` for admin,
//! `ops` for alice, `interns` and `ops` for bob, `apps` for app, and absent for anybody else. A
//! refresh token works once.
//!
//! | client | secret | flow |
//! |---|---|---|
//! | `admin`, `alice`, `app`, `bob`, `node` | `ID-secret` | client credentials, as that user |
//! | `cli` | none | device |
//! | `console` | `console-secret` | code, with PKCE |
//! | `console-public` | none | the same |

use crate::clients::installed;
use crate::shell::root;
use crate::{http, process};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::process::{Child, Command};

/// A running provider. Dropping it kills it.
pub struct Provider {
    /// Such as `http://127.0.0.1:4711`. The endpoints are `/token`, `/device/auth` and `/jwks`.
    pub issuer: String,
    addr: SocketAddr,
    child: Child,
}

impl Provider {
    /// Starts one that lets the console's clients use these redirect URLs.
    pub fn start(redirects: &[String]) -> Provider {
        let mut node = Command::new("node");
        node.env("NODE_PATH", installed("oidc/node_modules"));
        node.arg(root().join("tests/clients/oidc_provider.js")).args(redirects);
        let (child, line) = process::serve(&mut node);
        let addr = line.rsplit('/').next().and_then(|addr| addr.parse().ok()).expect("an address");
        Provider { issuer: format!("http://{addr}"), addr, child }
    }

    /// The lines with which a broker verifies its tokens.
    pub fn broker_properties(&self) -> String {
        let issuer = &self.issuer;
        format!(
            "sasl.oauthbearer.jwks.endpoint.url={issuer}/jwks\n\
             sasl.oauthbearer.expected.issuer={issuer}\nsasl.oauthbearer.expected.audience=kafka\n"
        )
    }

    /// Overwrites settings:
    ///
    /// | name | value |
    /// |---|---|
    /// | `lifetime` | the seconds for which new access tokens are valid |
    /// | `groups` | an object with each user's groups |
    /// | `claims` | an object that overrides claims, such as `aud`, `iss` and `exp` |
    /// | `disabled` | the users whose refresh tokens are refused |
    /// | `opaque`, `refresh` | whether access tokens are opaque; whether refresh tokens are issued |
    /// | `down` | whether every endpoint responds with 503 |
    pub fn set(&self, changes: Value) {
        self.control("set", &changes);
    }

    /// An access token for one of the clients that have client credentials.
    pub fn token(&self, client: &str) -> String {
        let kind = "Content-Type: application/x-www-form-urlencoded\r\n";
        let form = format!(
            "grant_type=client_credentials&client_id={client}&client_secret={client}-secret"
        );
        let (_, body) = http::ask_as(self.addr, "POST /token", kind, &form);
        let response: Value = serde_json::from_str(&body).expect(&body);
        response["access_token"].as_str().expect(&body).to_owned()
    }

    /// Every token of a kind so far: `access_token`, `refresh_token` or `id_token`.
    pub fn issued(&self, kind: &str) -> Vec<String> {
        let all = self.control("issued", &json!({}));
        let all = all.as_array().expect("a list").iter();
        all.filter_map(|response| response[kind].as_str().map(str::to_owned)).collect()
    }

    /// Approves a device's user code as `user`.
    pub fn approve(&self, user_code: &str, user: &str) {
        let url = format!("{}/device?user_code={user_code}", self.issuer);
        assert_eq!(self.visit(&url, user), "Approved");
    }

    /// Goes through the provider's pages from `url` as `user`; an empty name refuses. Returns the
    /// URL to which the provider redirects, or else the title of its last page.
    pub fn visit(&self, url: &str, user: &str) -> String {
        let end = self.control("visit", &json!({ "url": url, "user": user }));
        end.as_str().expect("text").to_owned()
    }

    fn control(&self, route: &str, body: &Value) -> Value {
        let (_, body) = http::ask(self.addr, &format!("POST /test/{route}"), "", &body.to_string());
        serde_json::from_str(&body).expect(&body)
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
