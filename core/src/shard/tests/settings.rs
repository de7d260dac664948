//! Expiry intervals, and dynamic settings that older releases have stored.

use super::*;
use crate::metadata::Resource;
use sordini_wire::message::describe_transactions::*;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

pub fn configured(keys: &[(&str, &str)]) -> Rig {
    let given = keys.iter().map(|(key, value)| (key.to_string(), value.to_string()));
    let config = BrokerConfig::new(given.collect()).expect("valid keys");
    Rig::of(Shard::new(config, Limits::default(), StorageConfig::default(), [7; 32]))
}

#[test]
fn producer_ids_expire_at_their_own_interval_or_else_with_retention() {
    const CHECK: &str = "producer.id.expiration.check.interval.ms";
    const RETENTION: &str = "log.retention.check.interval.ms";
    let is_expired = |intervals: &[(&str, &str)]| {
        let mut rig = configured(&[intervals, &[("producer.id.expiration.ms", "1000")]].concat());
        rig.wait(1); // the first round is due at the start
        rig.create("t", &[]);
        let send = |rig: &mut Rig, sequence| {
            let mut builder = BatchBuilder::new(Codec::None).producer(7, 0, sequence);
            builder.push(rig.now.wall.0, None, Some(b"v"), &[]);
            rig.produce("t", builder.build())
        };
        assert_eq!(send(&mut rig, 0), 0);
        (0..5).for_each(|_| rig.wait(1000));
        // Only a producer that is forgotten may skip sequence numbers.
        send(&mut rig, 9) == 0
    };
    assert!(is_expired(&[(CHECK, "500")]) && is_expired(&[(RETENTION, "500")]));
    assert!(!is_expired(&[]) && !is_expired(&[(CHECK, "60000"), (RETENTION, "500")]));
}

#[test]
fn transactional_ids_expire_at_the_configured_interval() {
    const CHECK: &str = "transaction.remove.expired.transaction.cleanup.interval.ms";
    let described = |interval: &str| {
        let mut rig = configured(&[("transactional.id.expiration.ms", "1000"), (CHECK, interval)]);
        let find = FindCoordinatorRequest { key: "x".into(), key_type: 1, ..Default::default() };
        let _: FindCoordinatorResponse = rig.ask(&find, 3);
        rig.wait(1000);
        let init = InitProducerIdRequest {
            transactional_id: Some("x".into()),
            transaction_timeout_ms: 60_000,
            ..Default::default()
        };
        assert_eq!(rig.ask::<_, InitProducerIdResponse>(&init, 5).error_code, 0);
        (0..5).for_each(|_| rig.wait(1000));
        let transactional_ids = vec!["x".into()];
        let request = DescribeTransactionsRequest { transactional_ids, ..Default::default() };
        rig.ask::<_, DescribeTransactionsResponse>(&request, 0).transaction_states[0].error_code
    };
    assert_eq!([described("500"), described("60000")], [105, 0]);
}

#[test]
fn stored_limits_that_admit_no_client_are_not_enforced() {
    let limits = |rate: &str| {
        let mut rig = Rig::new();
        let set = std::collections::BTreeMap::from([(
            "max.connection.creation.rate".into(),
            rate.into(),
        )]);
        let mut out = Outbox::default();
        let ctx = &mut crate::shard::context(rig.now, &mut out);
        rig.shard.node.propose(ctx, |admin| admin.replace_settings(&Resource::broker(None), &set));
        (0..3).for_each(|_| rig.wait(1000));
        (rig.limits, rig.warnings.len())
    };
    assert_eq!([limits("5"), limits("0")], [(1, 0), (0, 1)]);
}

#[test]
fn stored_settings_that_are_refused_now_are_reported_and_block_no_change() {
    let mut rig = Rig::new();
    let old = [
        ("max.connections.per.ip.overrides", "a.host:1"),
        ("principal.builder.class", "a.B"),
        ("ssl.cipher.suites", "TLS_AES_256_GCM_SHA384"),
    ];
    let mut set: std::collections::BTreeMap<String, String> =
        old.map(|(k, v)| (k.into(), v.into())).into();
    let resource = Resource::broker(Some(rig.shard.node.config().node_id));
    let mut out = Outbox::default();
    let ctx = &mut crate::shard::context(rig.now, &mut out);
    rig.shard.node.propose(ctx, |admin| admin.replace_settings(&resource, &set));
    (0..3).for_each(|_| rig.wait(1000));
    assert_eq!(rig.warnings.len(), old.len(), "{:?}", rig.warnings);
    for ((key, _), warning) in old.iter().zip(&rig.warnings) {
        assert!(warning.contains(key) && warning.contains("--unset"), "{warning}");
    }
    let mut is_accepted = |key: &str, value: &str| {
        set.insert(key.into(), value.into());
        let mut accepted = false;
        rig.shard
            .node
            .propose(ctx, |admin| accepted = admin.check_settings(&resource, &set).is_ok());
        accepted
    };
    assert!(is_accepted("log.retention.ms", "1000"));
    assert!(!is_accepted("principal.builder.class", "a.C"));
}

#[test]
fn a_group_config_is_refused_unless_it_can_be_obeyed() {
    use super::shares::{configure, coordinating};
    for kind in ["consumer", "share", "streams"] {
        let [most, least] = ["max.heartbeat.interval.ms", "min.session.timeout.ms"]
            .map(|key| format!("group.{kind}.{key}"));
        let rig = &mut coordinating(&[(&most, "60000"), (&least, "1000")]);
        let [heartbeat, session, pause] =
            ["heartbeat.interval.ms", "session.timeout.ms", "assignment.interval.ms"]
                .map(|key| format!("{kind}.{key}"));
        // The defaults are 5 s and 45 s.
        for (set, code) in [
            (&[(&*heartbeat, "50000")][..], 40),
            (&[(&*session, "5000")], 40),
            (&[(&*pause, "1000")], 40),
            (&[(&*pause, "0")], 0),
            (&[(&*heartbeat, "44000")], 0),
            (&[(&*heartbeat, "50000"), (&*session, "55000")], 0),
        ] {
            assert_eq!(configure(rig, (32, "g"), set), code, "{set:?}");
        }
    }
}
