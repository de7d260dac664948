//! What programs and configurations that were written for other registries rely on.

use super::{HTTP, ask, get, primitive, register};
use crate::broker::Broker;
use crate::http;
use crate::shell::{scratch, text};
use serde_json::json;
use std::process::Command;

#[test]
fn the_recursive_union_of_the_manual_evolves() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    let printed = http::run_example("schema-languages.md", "Recursive types", broker.http.unwrap());
    assert_eq!(printed, r#"{"id":1}{"id":2}"#);
    let first = get(&broker, "/schemas/ids/1").1;
    let (_, back) = ask(&broker, "POST /compatibility/subjects/rules/versions/2", &first);
    assert_eq!(back["is_compatible"], false);
}

#[test]
fn a_short_transaction_limit_does_not_stop_registrations() {
    let dir = scratch();
    let options = [&HTTP[..], &["--set", "transaction.max.timeout.ms=5000"]].concat();
    let broker = Broker::start(dir.path(), &options);
    assert_eq!(register(&broker, "s", &primitive("int")).0, 200);
}

#[test]
fn a_lookup_ignores_the_name_of_a_primitive_type() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    let named = json!({ "schema": r#"{"type":"int","name":"Age"}"# });
    assert_eq!(register(&broker, "s", &named).0, 200);
    let look_up = |text: &str| ask(&broker, "POST /subjects/s", &json!({ "schema": text }));
    assert_eq!(look_up(r#"{"type":"int"}"#).1["schema"], named["schema"]);
    assert_eq!(look_up(r#"{"type":"int","logicalType":"date"}"#).0, 404);
}

#[test]
fn content_types_and_doubled_slashes_are_understood() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    let addr = broker.http.unwrap();
    let send = |header: &str, body: &str| {
        let mut curl = Command::new("curl");
        curl.args(["-s", "--noproxy", "*", "-o", "/dev/null", "-X", "PUT", "-H", header]);
        curl.args(["-w", "%{http_code} %{content_type}", &format!("{addr}/config"), "-d"]);
        let done = curl.arg(body).output();
        text(&done.expect("curl runs").stdout).to_string()
    };
    let put =
        |header: &str, level: &str| send(header, &json!({ "compatibility": level }).to_string());
    let own = |status| format!("{status} application/vnd.schemaregistry.v1+json");
    assert_eq!(put("Content-Type: text/plain", "NONE"), own(200));
    assert_eq!(put("Content-Type: application/xml", "FULL"), own(200));
    assert_eq!(send("Content-Type: text/html; charset=utf-8", "<p>NONE</p>"), own(415));
    assert_eq!(put("Accept: */*", "SOME"), own(422));
    assert_eq!(put("Accept: application/json", "SOME"), "422 application/json");
    assert_eq!(get(&broker, "/config").1["compatibilityLevel"], "FULL");

    let root = |accept: &str| http::ask(addr, "GET /", &format!("Accept: {accept}\r\n"), "").1;
    assert_eq!(root("application/vnd.schemaregistry.v1+json"), "{}");
    assert!(["*/*", "text/html, application/json"].iter().all(|it| root(it).contains("<html")));

    assert_eq!(register(&broker, "versions", &primitive("int")).0, 200);
    assert_eq!(get(&broker, "//subjects/versions//versions//1").1["id"], 1);
    assert_ne!(ask(&broker, "DELETE /subjects//versions", &json!(null)).0, 200, "an empty name");
    assert_eq!(get(&broker, "/subjects").1, json!(["versions"]));
}
