//! The console's single sign-on, on three nodes with only OAUTHBEARER, of which one is down.

#[path = "../console/jar.rs"]
mod jar;

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, path};
use crate::clients::installed;
use crate::nodes::{Layout, start_all};
use crate::ports::reserve;
use crate::process::until;
use crate::provider::Provider;
use crate::shell::{Shell, root, scratch, sordini, text};
use jar::{Jar, Reply};
use serde_json::json;
use std::net::SocketAddr;
use std::process::Command;
use tempfile::TempDir;

/// Node 1 has a client secret, and node 2 is a public client.
struct Site {
    provider: Provider,
    brokers: Vec<Broker>,
    ports: [SocketAddr; 3],
    dir: TempDir,
}

impl Site {
    fn start() -> Site {
        let (dir, layout, ports) = (scratch(), Layout::new(3), [(); 3].map(|()| reserve()));
        let redirects = ports.map(|port| format!("http://{port}/console/oidc-callback"));
        let provider = Provider::start(&redirects);
        let [token, login] = ["token", "login"].map(|name| path(dir.path(), name));
        std::fs::write(&token, provider.token("admin")).expect("written");
        let properties = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
             sasl.oauthbearer.token.endpoint.url=file://{token}\n"
        );
        std::fs::write(&login, properties).expect("written");
        let (issuer, verification) = (&provider.issuer, provider.broker_properties());
        let brokers = start_all(1..=3, |id| {
            let (listen, port, redirect) = (layout.listen(id), ports[id - 1], &redirects[id - 1]);
            let client = match id {
                1 => "console\nhttp.oidc.client.secret=console-secret",
                _ => "console-public",
            };
            let properties = format!(
                "listeners=SASL_PLAINTEXT://{listen}\nsasl.enabled.mechanisms=OAUTHBEARER\n\
                 {verification}sasl.oauthbearer.groups.claim.name=groups\n\
                 {AUTHORIZER}\nsuper.users=User:admin\naudit.topic.enable=true\n\
                 offsets.topic.num.partitions=1\nhttp.address={port}\nhttp.token=t\n\
                 http.admin.enable=true\nhttp.messages.enable=true\nhttp.oidc.issuer={issuer}\n\
                 http.oidc.redirect.url={redirect}\nhttp.oidc.client.id={client}\n"
            );
            let config = path(dir.path(), &format!("{id}.properties"));
            std::fs::write(&config, properties).expect("written");
            let mut command = Command::new(env!("CARGO_BIN_EXE_sordini"));
            command.env("SORDINI_COMMAND_CONFIG", &login);
            layout.start_by(command, id, &dir.path().join(id.to_string()), &["--config", &config])
        });
        let admin = format!("Authorization: Bearer {}\r\n", provider.token("admin"));
        for port in ports {
            until("the keys", || Jar::new(port).ask("GET /console/session", &admin).status == 200);
        }
        Site { provider, brokers, ports, dir }
    }

    /// Runs a command as admin.
    #[track_caller]
    fn ok(&self, words: &str, input: &str) -> String {
        let (broker, login) = (self.brokers[0].addr.to_string(), path(self.dir.path(), "login"));
        let options = ["--broker", &broker, "--command-config", &login];
        let out = sordini(words.split(' ').chain(options), input);
        assert!(out.status.success(), "{words}: {}", text(&out.stderr));
        text(&out.stdout)
    }

    /// Logs in at the provider, and returns the route to which that redirects.
    fn callback(&self, jar: &mut Jar, user: &str) -> String {
        let start = jar.get("oidc-start");
        assert!(start.header("location").contains("code_challenge_method=S256"), "{start:?}");
        let url = self.provider.visit(start.header("location"), user);
        url.split_once("/console/").expect(&url).1.to_owned()
    }

    fn sign_in(&self, node: usize, user: &str) -> (Jar, Reply) {
        let mut jar = Jar::new(self.ports[node - 1]);
        let callback = self.callback(&mut jar, user);
        let reply = jar.get(&callback);
        (jar, reply)
    }
}

#[track_caller]
fn assert_refused(jar: &mut Jar, route: &str, cause: &str) {
    let reply = jar.get(route);
    assert!(reply.status >= 400 && reply.body.to_string().contains(cause), "{reply:?}");
    assert_eq!(jar.get("session").status, 401);
}

#[test]
fn wrong_responses_and_tokens_open_no_session() {
    let mut site = Site::start();
    site.brokers.pop();
    let (mut jar, mut other) = (Jar::new(site.ports[0]), Jar::new(site.ports[0]));
    let good = site.callback(&mut jar, "alice");
    assert_refused(&mut other, &good, "did not begin in this browser");
    assert_refused(&mut jar, &good.replace("state=", "state=x"), "state does not match");
    assert_refused(&mut jar, &good.replace("state=", "absent="), "state does not match");
    assert_refused(&mut jar, &good.replace("iss=", "iss=x"), "another issuer");
    // PKCE: a stolen code is useless even with a state that matches.
    let stolen = site.callback(&mut other, "bob");
    let mixed =
        format!("{}&{}", stolen.split_once('&').unwrap().0, good.split_once('&').unwrap().1);
    assert_refused(&mut jar, &mixed, "invalid_grant");
    let mut replay = jar.clone();
    assert_eq!(jar.get(&good).status, 303);
    assert_eq!(jar.get("session").body["user"], "alice");
    assert_refused(&mut replay, &good, "invalid_grant");
    let declined = site.callback(&mut other, "");
    assert_refused(&mut other, &declined, "access_denied");

    for (settings, cause) in [
        (json!({ "claims": { "exp": 1 } }), "expired"),
        (json!({ "claims": { "aud": "payroll" } }), "audience"),
        (json!({ "claims": { "iss": "https://other.example" } }), "issuer"),
        (json!({ "opaque": true }), "opaque access token"),
        (json!({ "down": true }), "503"),
    ] {
        let callback = site.callback(&mut other, "bob");
        site.provider.set(settings);
        assert_refused(&mut other, &callback, cause);
    }
    let mut events = String::new();
    until("the audit events", || {
        events = other.ask("GET /console/audit", "Authorization: Bearer t\r\n").body.to_string();
        ["signed in", "did not begin", "expired", "audience"].iter().all(|it| events.contains(it))
    });
    let tokens = ["access_token", "refresh_token"].map(|kind| site.provider.issued(kind)).concat();
    assert!(tokens.iter().all(|token| !events.contains(token)), "{events}");
}

#[test]
fn a_session_outlives_tokens_and_an_outage_but_not_its_account() {
    let mut site = Site::start();
    site.brokers.pop();
    site.provider.set(json!({ "lifetime": 4, "refresh": false }));
    let (mut unrenewed, opened) = site.sign_in(1, "bob");
    assert_eq!(opened.status, 303);
    site.provider.set(json!({ "refresh": true }));
    let (mut jar, _) = site.sign_in(2, "alice");
    until("three renewals", || {
        // Concurrent requests share a renewal, or the provider would revoke the grant.
        std::thread::scope(|scope| {
            for mut tab in [jar.clone(), jar.clone(), jar.clone()] {
                scope.spawn(move || assert_ne!(tab.get("session").status, 401));
            }
        });
        site.provider.issued("refresh_token").len() > 3
    });
    until("the expiry", || unrenewed.get("session").status == 401);
    site.provider.set(json!({ "down": true }));
    until("the outage", || jar.get("session").status == 503);
    site.provider.set(json!({ "down": false }));
    until("its end", || jar.get("session").status == 200);
    site.provider.set(json!({ "disabled": ["alice"] }));
    until("the end of the session", || jar.get("session").status == 401);
}

#[test]
fn chromium_signs_in_and_out_and_offers_what_each_user_may_open() {
    let mut site = Site::start();
    let source = Shell { broker: Broker::start(&site.dir.path().join("source"), &[]) };
    source.fed("produce legacy", "old\n");
    site.ok(&format!("mirror create old --source {}", source.broker.addr), "");
    site.ok("mirror start old --wait", "");
    site.ok("topic create orders --partitions 3 --replicas 3", "");
    site.ok("produce orders", "pizza\n");
    site.ok("acl add carol describe --cluster", "");
    site.brokers.pop();
    let setup = json!({
        "console": format!("http://{}/", site.ports[0]), "issuer": site.provider.issuer,
        "shots": std::env::var("CONSOLE_SHOTS").ok(),
    });
    let mut node = Command::new("node");
    node.env("NODE_PATH", installed("node/node_modules"));
    node.arg(root().join("tests/clients/console_sso.js")).arg(setup.to_string());
    let out = node.output().expect("node runs");
    assert!(out.status.success(), "{}{}", text(&out.stdout), text(&out.stderr));
}
