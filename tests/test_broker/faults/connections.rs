//! Faults that act on a connection: `acks=0`, cuts, back-pressure, throttles and SASL.

use super::*;
use crate::process::until;
use serde_json::json;
use sordini_wire::message::api_versions::ApiVersionsRequest;
use sordini_wire::message::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use sordini_wire::message::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

fn one_way(partitions: &[(&str, i32)], value: &str) -> ProduceRequest {
    ProduceRequest { acks: 0, ..write(partitions, value) }
}

#[test]
fn faults_act_on_writes_without_a_response() {
    let broker = start();
    let error = json!({ "error": "NOT_ENOUGH_REPLICAS" });
    let cases = [
        ("a", "after", json!("disconnect")),
        ("b", "after", json!("cut")),
        ("c", "after", error.clone()),
        ("d", "before", error),
    ];
    for (value, when, effect) in cases {
        let matches = json!({ "api": "Produce", "topic": "orders" });
        inject(&broker, json!({ "match": matches, "when": when, "do": effect }));
        let mut wire = connect(&broker);
        wire.send(&one_way(&[("orders", 0), ("other", 0)], value), 9).unwrap();
        assert_closed(wire.receive_raw());
    }
    let wire = &mut connect(&broker);
    assert_eq!(stored(wire, "orders", 0), ["a", "b", "c"]);
    assert_eq!(stored(wire, "other", 0), ["a", "b", "c", "d"]);

    // The broker's own error closes the connection too.
    wire.send(&one_way(&[("orders", 9)], "e"), 9).unwrap();
    assert_closed(wire.receive_raw());
}

#[test]
fn a_producer_without_acks_may_leave_at_once() {
    let broker = start();
    inject(&broker, json!({ "match": { "api": "Produce" }, "do": { "delay": "100ms" } }));
    let mut wire = connect(&broker);
    for _ in 0..50 {
        wire.send(&one_way(&[("orders", 0)], "a"), 9).unwrap();
    }
    drop(wire);
    let wire = &mut connect(&broker);
    until("all records", || stored(wire, "orders", 0).len() == 50);
}

#[test]
fn a_cut_sends_the_earlier_responses_and_half_of_its_own() {
    let broker = start();
    inject(&broker, json!({ "when": "after", "do": { "delay": "50ms" } }));
    inject(&broker, json!({ "when": "after", "do": "cut" }));
    let mut stream = TcpStream::connect(broker.address()).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream.write_all(&Wire::frame(1, &ApiVersionsRequest::default(), 0).repeat(3)).unwrap();
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).unwrap();
    let frame = 4 + u32::from_be_bytes(*bytes.first_chunk().unwrap()) as usize;
    assert_eq!(bytes[frame..], bytes[..frame / 2]);
}

#[test]
fn a_connection_that_is_held_up_stops_reading() {
    for effect in [json!({ "delay": "1h" }), json!({ "throttle": 1 })] {
        let broker = start();
        inject(&broker, json!({ "do": effect }));
        let frame = Wire::frame(1, &write(&[("orders", 0)], &"x".repeat(1 << 19)), 9);
        let mut stream = TcpStream::connect(broker.address()).unwrap();
        stream.set_write_timeout(Some(Duration::from_millis(200))).unwrap();
        // Far more than the buffers of both sockets.
        let error = (0..256).find_map(|_| stream.write_all(&frame).err()).expect("back-pressure");
        assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
    }
}

#[test]
fn a_throttle_slows_both_directions_until_it_is_removed() {
    let broker = start();
    let (wire, value) = (&mut connect(&broker), "x".repeat(20 << 10));
    let throttle = |rate| json!({ "match": { "api": "Produce" }, "do": { "throttle": rate } });
    let fault = inject(&broker, throttle("100KiB"));
    let start = Instant::now();
    assert_eq!(produce(wire, &value).unwrap(), 0);
    assert!(start.elapsed() >= Duration::from_millis(200));
    let start = Instant::now();
    assert_eq!(stored(wire, "orders", 0), std::slice::from_ref(&value));
    assert!(start.elapsed() >= Duration::from_millis(200));
    broker.faults().cancel(Some(fault));

    // At this rate the request would take hours.
    let fault = inject(&broker, throttle("1B"));
    wire.send(&write(&[("orders", 0)], &value), 9).unwrap();
    until("the hit", || hits(&broker, fault) == 1);
    broker.faults().cancel(None);
    assert_eq!(acknowledgement(wire).unwrap(), 0);
    let ever = broker.faults().ever();
    assert_eq!(ever.iter().map(|(n, _, hits)| (*n, *hits)).collect::<Vec<_>>(), [(1, 1), (2, 1)]);
}

#[test]
fn a_spared_client_is_not_hit() {
    let broker = start();
    broker.faults().spare(vec!["te*".into()]);
    inject(&broker, json!({ "do": "disconnect", "times": 0 }));
    assert_eq!(produce(&mut connect(&broker), "a").unwrap(), 0);
    let refused = |matches| {
        let fault = serde_json::from_value(json!({ "match": matches, "do": "silence" })).unwrap();
        broker.faults().inject(fault).unwrap_err().to_string()
    };
    assert!(refused(json!({ "client": "test-*" })).contains("spares \"te*\""));
    assert!(refused(json!({ "node": 77 })).contains("the node IDs are"));
}

#[test]
fn faults_work_behind_sasl_and_leave_raw_tokens_alone() {
    let broker = builder()
        .set("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT")
        .set("sasl.enabled.mechanisms", "PLAIN")
        .set("listener.name.plaintext.plain.sasl.jaas.config", "Plain required user_a=\"b\";");
    let broker = broker.start_in_memory(0).unwrap();
    let handshake = SaslHandshakeRequest { mechanism: "PLAIN".into(), ..Default::default() };
    let error = json!({ "error": "NOT_LEADER_OR_FOLLOWER" });
    let on_produce = json!({ "match": { "api": "Produce" }, "do": error });

    // A token that is sent ahead, and that also reads as the header of a Produce request.
    let token = [&[0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0][..], b"secret"].concat();
    let any = inject(&broker, json!({ "do": { "delay": "1ms" }, "times": 0 }));
    for (token, is_right) in [(&token[..], false), (b"\0a\0b", true)] {
        let wire = &mut connect(&broker);
        let length = (token.len() as u32).to_be_bytes();
        wire.send_raw(&[&Wire::frame(1, &handshake, 0), &length[..], token].concat()).unwrap();
        assert_eq!(wire.receive::<SaslHandshakeResponse>(0).unwrap().error_code, 0);
        assert_eq!(wire.receive_raw().is_ok(), is_right);
        if is_right {
            assert_eq!((hits(&broker, any), broker.history().log(0).len()), (2, 2));
            broker.faults().cancel(None);
            inject(&broker, on_produce.clone());
            assert_eq!([(); 2].map(|()| produce(wire, "a").unwrap()), [NOT_LEADER, 0]);
        }
    }

    let wire = &mut connect(&broker);
    let log_in = |wire: &mut Wire| {
        wire.ask::<_, SaslHandshakeResponse>(&handshake, 1).unwrap();
        let request = SaslAuthenticateRequest { auth_bytes: "\0a\0b".into(), ..Default::default() };
        wire.ask::<_, SaslAuthenticateResponse>(&request, 2).unwrap().error_code
    };
    for _login_and_reauthentication in 0..2 {
        assert_eq!(log_in(wire), 0);
        inject(&broker, on_produce.clone());
        assert_eq!([(); 2].map(|()| produce(wire, "a").unwrap()), [NOT_LEADER, 0]);
    }
    let error = json!({ "error": "SASL_AUTHENTICATION_FAILED" });
    inject(&broker, json!({ "match": { "api": "SaslAuthenticate" }, "do": error }));
    assert_eq!(log_in(wire), 58);
    assert_closed(wire.receive_raw());
}

#[test]
fn a_frame_that_is_no_request_closes_the_connection() {
    let broker = start();
    for bytes in [&b"GET / HTTP/1.1\r\n\r\n"[..], b"\0\0\0\0", b"\0\0\0\x04\x7f\0\0\0"] {
        let wire = &mut connect(&broker);
        wire.send_raw(bytes).unwrap();
        assert_closed(wire.receive_raw());
    }
    // An error cannot be encoded for it, so it does not count.
    let fault = inject(
        &broker,
        json!({ "match": { "api": "Produce" }, "do": { "error": "CORRUPT_MESSAGE" } }),
    );
    let wire = &mut connect(&broker);
    wire.send_raw(&Wire::frame_of(1, 0, 9, b"\x01")).unwrap();
    assert_closed(wire.receive_raw());
    assert_eq!(hits(&broker, fault), 0);
}
