//! Subscriptions to client metrics, and pushes.

use super::shares::{configure, coordinating};
use super::*;
use crate::report::{Place, Row};
use sordini_wire::message::api_versions::*;
use sordini_wire::message::get_telemetry_subscriptions::*;
use sordini_wire::message::push_telemetry::*;

const CLIENT_METRICS: i8 = 16;

fn is_advertised(rig: &mut Rig) -> bool {
    let (client_software_name, client_software_version) = ("app".into(), "1.0".into());
    let request =
        ApiVersionsRequest { client_software_name, client_software_version, ..Default::default() };
    rig.ask::<_, ApiVersionsResponse>(&request, 3).api_keys.iter().any(|api| api.api_key == 72)
}

fn payloads(rig: &Rig) -> Vec<Bytes> {
    let mut rows = Vec::new();
    rig.shard.report(rig.now, &mut Place::Start, usize::MAX, &mut rows);
    let payload = |row| if let Row::ClientMetrics(row) = row { Some(row.payload) } else { None };
    rows.into_iter().filter_map(payload).collect()
}

#[test]
fn nothing_is_kept_of_a_client_of_which_nothing_is_requested() {
    let rig = &mut coordinating(&[]);
    let client_instance_id = sordini_wire::primitive::Uuid([7; 16]);
    for (set, is_kept) in [
        (&[][..], false),
        (&[("interval.ms", "1000")], false),
        (&[("metrics", "*")], true),
        (&[("match", "client_id=nobody")], false),
    ] {
        assert_eq!(configure(rig, (CLIENT_METRICS, "s"), set), 0);
        let request = GetTelemetrySubscriptionsRequest { client_instance_id, ..Default::default() };
        let got: GetTelemetrySubscriptionsResponse = rig.ask(&request, 0);
        let request = PushTelemetryRequest {
            client_instance_id,
            subscription_id: got.subscription_id,
            metrics: vec![1].into(),
            ..Default::default()
        };
        assert_eq!(rig.ask::<_, PushTelemetryResponse>(&request, 0).error_code, 0, "{set:?}");
        assert_eq!(payloads(rig).len(), usize::from(is_kept), "{set:?}");
        assert_eq!(rig.shard.requested_metrics(client_instance_id).is_some(), is_kept, "{set:?}");
    }
}

#[test]
fn a_client_pushes_what_its_subscriptions_ask_for() {
    let rig = &mut coordinating(&[]);
    assert!(!is_advertised(rig));
    for (name, selector) in [("a.", "client_software_name=ap+"), ("b.", "client_id=nobody")] {
        let set = [("metrics", name), ("interval.ms", "1000"), ("match", selector)];
        assert_eq!(configure(rig, (CLIENT_METRICS, name), &set), 0);
    }
    assert!(is_advertised(rig));
    let got: GetTelemetrySubscriptionsResponse =
        rig.ask(&GetTelemetrySubscriptionsRequest::default(), 0);
    assert_eq!((&got.requested_metrics[..], got.push_interval_ms), (&["a.".into()][..], 1000));
    let push = |rig: &mut Rig, metrics: Vec<u8>| {
        let request = PushTelemetryRequest {
            client_instance_id: got.client_instance_id,
            subscription_id: got.subscription_id,
            metrics: metrics.into(),
            ..Default::default()
        };
        rig.ask::<_, PushTelemetryResponse>(&request, 0).error_code
    };
    assert_eq!(
        [push(rig, vec![0; (1 << 20) + 1]), push(rig, vec![1]), push(rig, vec![2])],
        [118, 0, 89]
    );
    assert_eq!(payloads(rig), [Bytes::from_static(&[1])]);
    let requested = rig.shard.requested_metrics(got.client_instance_id);
    assert_eq!(requested.as_deref(), Some(&["a.".to_owned()][..]));
    assert_eq!(configure(rig, (CLIENT_METRICS, "a."), &[("metrics", "*")]), 0);
    rig.wait(1000);
    assert_eq!(push(rig, vec![3]), 117, "UNKNOWN_SUBSCRIPTION_ID");
    rig.wait(60_000);
    assert!(payloads(rig).is_empty());
}

#[test]
fn an_invalid_subscription_is_refused() {
    let rig = &mut coordinating(&[]);
    let invalid = [
        ("interval.ms", "99", 42),
        ("interval.ms", "bbb", 40),
        ("x", "1", 42),
        ("match", "x=1", 40),
        ("match", "client_id=(", 40),
    ];
    for (key, value, code) in invalid {
        assert_eq!(configure(rig, (CLIENT_METRICS, "s"), &[(key, value)]), code, "{key}={value}");
    }
    assert!(!is_advertised(rig));
}
