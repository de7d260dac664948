//! The request log and the routes that show a test broker's history.

use super::script::*;
use crate::process::until;
use crate::tester::Tester;
use serde_json::{Value, json};
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::sasl_authenticate::SaslAuthenticateRequest;
use std::io::{Read, Write};

#[test]
fn a_line_has_offsets_errors_and_the_effect_and_events_keep_the_old_fields() {
    let broker = broker(2);
    inject(&broker, "Produce", "after", json!({ "error": "REQUEST_TIMED_OUT" }));
    produce(&broker, batch(0, &["a", "b", "c"])).unwrap();
    inject(&broker, "Fetch", "after", json!("disconnect"));
    fetch(&mut connect(&broker), 1).unwrap_err();
    connect(&broker).ask::<_, FetchResponse>(&fetch_request(99), 12).unwrap();
    broker.history().event("restart", json!({ "client": "test" }));
    until("all lines", || broker.completed_log(0).len() == 4);

    let expected = json!([
        { "api": "Produce", "handled": true, "delivered": true, "errors": null, "lost": null,
          "effect": { "when": "after", "do": { "error": "REQUEST_TIMED_OUT" } },
          "injected_errors": ["REQUEST_TIMED_OUT"],
          "partitions": [{ "topic": "orders", "partition": 0, "offset": 2, "end_offset": 5,
                           "records": 3, "injected_error": "REQUEST_TIMED_OUT" }] },
        { "api": "Fetch", "handled": true, "delivered": false, "lost": true, "fault": 2,
          "partitions": [{ "topic": "orders", "partition": 0, "offset": 1, "end_offset": 5 }] },
        { "errors": ["OFFSET_OUT_OF_RANGE"], "injected_errors": null, "fault": null },
        { "event": "restart", "details": { "client": "test" }, "line": 4, "client": "", "api": "",
          "version": 0, "handled": true, "delivered": true },
    ]);
    for (line, expected) in broker.log(0).iter().zip(expected.as_array().unwrap()) {
        for (field, value) in expected.as_object().unwrap() {
            assert_eq!(json!(line)[field], *value, "{field} of {}", json!(line));
        }
    }
}

#[test]
fn a_follower_of_completions_gets_each_line_once_in_its_final_form() {
    let broker = broker(0);
    let mut waiting = connect(&broker);
    let mut request = fetch_request(0);
    request.max_wait_ms = 600_000;
    waiting.send(&request, 12).unwrap();
    until("the Fetch", || broker.log(0).len() == 1);
    commit(&broker, "g", 0);
    until("the commit", || broker.completed_log(0).len() == 1);
    assert!(broker.log(0)[0].pending);
    assert_eq!(broker.completed_log(0)[0].line, 2);

    broker.produce("orders", &[Default::default()]).unwrap();
    until("the response", || broker.completed_log(1).len() == 1);
    let line = &broker.completed_log(1)[0];
    assert_eq!((line.line, line.pending, line.partitions[0].end_offset), (1, false, Some(1)));
}

#[test]
fn neither_credentials_nor_records_reach_the_timeline() {
    let broker = broker(0);
    produce(&broker, batch(0, &["hunter2"])).unwrap();
    let auth_bytes = b"\0alice\0hunter2".as_slice().into();
    let mut wire = connect(&broker);
    wire.send(&SaslAuthenticateRequest { auth_bytes, ..Default::default() }, 2).unwrap();
    let _ = wire.receive_raw();
    // A PLAIN token without a header, which also reads as a request with the client ID "hunter2".
    let mut wire = connect(&broker);
    wire.send_raw(b"\0\0\0\x12\0Adminis\0\x07hunter2\0").unwrap();
    let _ = wire.receive_raw();
    let page = broker.timeline();
    assert!(page.contains("SaslAuthenticate") && !page.contains("hunter2"));
}

#[test]
fn only_the_timeline_asks_a_browser_for_the_token_and_the_guard_holds() {
    let tester = Tester::start(&["--token", "secret"]);
    let head = |path: &str, headers: &str| {
        let mut stream = std::net::TcpStream::connect(tester.http).unwrap();
        let request = format!("GET /v1/brokers/main/{path} HTTP/1.0\r\n{headers}\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let head = response.split_once("\r\n\r\n").unwrap().0;
        (head[9..12].parse::<u16>().unwrap(), head.contains("www-authenticate: Basic"))
    };
    let basic = "Authorization: Basic dTpzZWNyZXQ=\r\n"; // u:secret
    assert_eq!(head("timeline", ""), (401, true));
    assert_eq!(head("report", ""), (401, false));
    assert_eq!(head("timeline", basic), (200, false));
    assert_eq!(head("timeline", &format!("{basic}Origin: http://127.0.0.1:1\r\n")), (403, false));

    let get = |path: &str| tester.http("GET", &format!("/v1/brokers/main/{path}"), basic, "");
    assert_eq!(get("report?format=text"), (200, "No findings.\n".into()));
    let report: Value = serde_json::from_str(&get("report").1).unwrap();
    assert_eq!((&report["clean"], &report["unfired_faults"]), (&json!(true), &json!([])));
    for path in ["report?format=xml", "log?after=x", "log?after=1&completed_after=1"] {
        let (status, text) = get(path);
        assert!(status == 400 && text.starts_with(r#"{"error":"#), "{path}: {status} {text}");
    }
}
