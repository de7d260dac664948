//! Faults on the nodes of a cluster.

use super::*;
use crate::certificates::{make_certificates, path};
use crate::process::until;
use serde_json::json;
use sordini_client::{ClientConfig, Cluster, Producer, ProducerConfig, Record, Security};
use sordini_wire::message::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use sordini_wire::message::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use std::collections::BTreeMap;

fn start_cluster(builder: Builder) -> TestBroker {
    builder.topic(parse_topic("orders:1:3").unwrap()).start_cluster_in_memory(3, 0).unwrap()
}

fn act(broker: &TestBroker, action: Value) {
    broker.perform(&serde_json::from_value(action).unwrap()).unwrap();
}

#[test]
fn faults_match_by_node_and_count_over_all_nodes() {
    let broker = start_cluster(Builder::ephemeral());
    let answers = || {
        let answers = broker.nodes().into_iter().map(|node| {
            let mut wire = Wire::connect(node.bootstrap, DEADLINE).unwrap();
            wire.ask::<_, ApiVersionsResponse>(&ApiVersionsRequest::default(), 0).is_ok()
        });
        answers.collect::<Vec<_>>()
    };
    inject(&broker, json!({ "do": "disconnect", "nth": 3 }));
    assert_eq!(answers(), [true, true, false]);
    inject(&broker, json!({ "match": { "node": 2 }, "do": "disconnect", "times": 0 }));
    assert_eq!(answers(), [true, false, true]);
    broker.faults().cancel(None);

    // An action is aimed at the node of its request, and `calm` undoes it even while it runs.
    let stop = json!({ "match": { "node": 3 }, "do": { "action": { "do": "stop" } } });
    let fault = inject(&broker, stop);
    let mut wire = Wire::connect(broker.nodes()[2].bootstrap, DEADLINE).unwrap();
    wire.send(&ApiVersionsRequest::default(), 0).unwrap();
    until("the hit", || hits(&broker, fault) == 1);
    act(&broker, json!({ "do": "calm" }));
    assert_closed(wire.receive_raw());
    assert!(broker.nodes().iter().all(|node| node.running));
    assert_eq!(answers(), [true; 3]);
}

#[test]
fn an_action_on_a_node_that_does_not_exist_is_refused_when_it_is_injected() {
    let broker = start_cluster(Builder::ephemeral());
    for action in [
        json!({ "do": "stop", "node": 4 }),
        json!({ "do": "cut", "between": [1, 4] }),
        json!({ "do": "move_leader", "to": 4 }),
    ] {
        let fault = serde_json::from_value(json!({ "do": { "action": action } })).unwrap();
        let refused = broker.faults().inject(fault).unwrap_err().to_string();
        assert_eq!(refused, "the action names node 4, but the node IDs are 1, 2, 3");
    }
}

#[test]
fn a_move_at_add_offsets_to_txn_takes_the_transaction_coordinator_away() {
    const NOT_COORDINATOR: i16 = 16;
    let broker = start_cluster(Builder::ephemeral());
    let Transaction { id, producer_id, producer_epoch, .. } = begin(&broker);
    let lookup = FindCoordinatorRequest { key: id.clone(), key_type: 1, ..Default::default() };
    let coordinator: FindCoordinatorResponse = connect(&broker).ask(&lookup, 3).unwrap();
    let action = json!({ "action": { "do": "move_coordinator" } });
    inject(&broker, json!({ "match": { "api": "AddOffsetsToTxn" }, "do": action }));
    let request = AddOffsetsToTxnRequest {
        transactional_id: id,
        producer_id,
        producer_epoch,
        group_id: "g".into(),
        ..Default::default()
    };
    let address = broker.nodes()[coordinator.node_id as usize - 1].bootstrap;
    let response: AddOffsetsToTxnResponse =
        Wire::connect(address, DEADLINE).unwrap().ask(&request, 3).unwrap();
    assert_eq!(response.error_code, NOT_COORDINATOR);
}

#[test]
fn an_idempotent_producer_survives_every_fault_on_a_secured_cluster_with_a_node_down() {
    let dir = tempfile::tempdir().unwrap();
    make_certificates(dir.path());
    let authority = path(dir.path(), "authority.pem");
    let builder = Builder::ephemeral()
        .set("listeners", "SASL_SSL://127.0.0.1:0")
        .set("security.inter.broker.protocol", "SSL")
        .set("ssl.keystore.location", path(dir.path(), "broker.pem"))
        .set("ssl.truststore.location", &authority)
        .set("sasl.enabled.mechanisms", "PLAIN")
        .set("listener.name.sasl_ssl.plain.sasl.jaas.config", "Plain required user_a=\"b\";");
    let broker = start_cluster(builder);
    act(&broker, json!({ "do": "stop", "node": 1 }));
    let properties = [
        ("security.protocol", "SASL_SSL"),
        ("ssl.truststore.location", &authority),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.jaas.config", "Plain required username=\"a\" password=\"b\";"),
    ];
    let properties = BTreeMap::from(properties.map(|(k, v)| (k.to_owned(), v.to_owned())));
    let security = Security::from_properties(&properties).unwrap();
    let config = ClientConfig { security, ..Default::default() };
    let mut cluster =
        Cluster::connect(&broker.bootstrap_servers().parse().unwrap(), config).unwrap();
    let config = ProducerConfig { idempotent: true, ..Default::default() };
    let mut producer = Producer::new(&mut cluster, "orders", config).unwrap();

    let effects = [
        ("before", json!({ "error": "NOT_ENOUGH_REPLICAS" })),
        ("after", json!({ "error": "REQUEST_TIMED_OUT" })),
        ("after", json!("disconnect")),
        ("after", json!("cut")),
        ("before", json!({ "throttle": "8KiB" })),
        ("before", json!({ "action": { "do": "move_leader" } })),
    ];
    for (offset, (when, effect)) in (0..).zip(effects) {
        let fault = json!({ "match": { "api": "Produce" }, "when": when, "do": effect });
        let number = inject(&broker, fault.clone());
        assert_eq!(producer.send_batch(0, [Record::new(b"a")]).unwrap(), offset, "{fault}");
        assert_eq!(hits(&broker, number), 1, "{fault}");
    }
    assert!(!log(&broker).contains("action_failed"));
}
