//! Test clusters, and the actions on their nodes, links, leaders and groups.

use crate::process::until;
use crate::wire::Wire;
use serde_json::{Value, json};
use sordini_broker::testing::{Action, Aim, TestBroker};
use sordini_broker::{Builder, parse_topic};
use sordini_client::{ClientConfig, Cluster, Consumer, Producer, ProducerConfig, Record, Start};
use sordini_client::{ErrorCode, Str, error_chain};
use sordini_wire::message::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use sordini_wire::message::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse,
};
use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

fn start(nodes: u16, topics: &[&str]) -> TestBroker {
    let topics = topics.iter().map(|topic| parse_topic(topic).unwrap());
    Builder::ephemeral().topics(topics).start_cluster_in_memory(nodes, 7).unwrap()
}

#[track_caller]
pub fn act(broker: &TestBroker, action: Value) -> Value {
    broker.perform(&serde_json::from_value(action).unwrap()).unwrap()
}

#[track_caller]
fn refusal(broker: &TestBroker, action: Value) -> String {
    error_chain(&broker.perform(&serde_json::from_value(action).unwrap()).unwrap_err())
}

/// A client that uses the listeners, like an application.
fn client(broker: &TestBroker) -> Cluster {
    Cluster::connect(&broker.bootstrap_servers().parse().unwrap(), ClientConfig::default()).unwrap()
}

fn leaders(broker: &TestBroker, topic: &str) -> Vec<i32> {
    let topic = broker.connect().unwrap().topic(topic, false, PATIENCE).unwrap();
    topic.partitions.iter().map(|partition| partition.leader).collect()
}

/// Writes one record to each partition.
pub fn produce(cluster: &mut Cluster, topic: &str) {
    let config = ProducerConfig { idempotent: true, ..Default::default() };
    let mut producer = Producer::new(cluster, topic, config).unwrap();
    for partition in 0..producer.topic().partitions.len() as i32 {
        producer.send_batch(partition, [Record::new(b"v").with_key(b"k")]).unwrap();
    }
}

pub fn count(cluster: &mut Cluster, topic: &str) -> usize {
    let (mut consumer, mut count) = (Consumer::default(), 0);
    consumer.assign_topic(cluster, topic, Start::Beginning).unwrap();
    loop {
        consumer.poll(cluster, |_| count += 1).unwrap();
        if consumer.positions().keys().all(|partition| consumer.lag(partition) == Some(0)) {
            return count;
        }
    }
}

fn running(broker: &TestBroker) -> Vec<i32> {
    broker.nodes().iter().filter(|node| node.running).map(|node| node.id).collect()
}

#[test]
fn a_stopped_node_refuses_connections_keeps_its_port_and_returns_with_all_records() {
    let broker = start(3, &["orders:3"]);
    let topic = client(&broker).topic("orders", false, Duration::ZERO).unwrap();
    assert!(topic.partitions.iter().all(|partition| partition.in_sync.len() == 3));
    produce(&mut client(&broker), "orders");

    assert_eq!(act(&broker, json!({ "do": "stop", "node": 1 })), json!({ "stopped": [1] }));
    let address = broker.nodes()[0].bootstrap;
    assert_eq!(TcpStream::connect(address).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    assert_eq!(TcpListener::bind(address).unwrap_err().kind(), ErrorKind::AddrInUse);
    assert!(!leaders(&broker, "orders").contains(&1));
    produce(&mut client(&broker), "orders");

    assert_eq!(act(&broker, json!({ "do": "crash" }))["nodes"], json!([2, 3]));
    assert_eq!(running(&broker), [2, 3]);
    act(&broker, json!({ "do": "start", "node": 1 }));
    act(&broker, json!({ "do": "crash", "node": 2, "for": "1h" }));
    assert_eq!(count(&mut client(&broker), "orders"), 6);

    act(&broker, json!({ "do": "stop", "node": 3 }));
    let refused = refusal(&broker, json!({ "do": "fence", "transactional_id": "t" }));
    assert!(refused.contains("no majority"), "{refused}");
    act(&broker, json!({ "do": "calm" }));
    assert_eq!(running(&broker), [1, 2, 3]);
    assert_eq!(count(&mut client(&broker), "orders"), 6);
    broker.stop().unwrap();
}

#[test]
fn a_node_that_is_cut_off_loses_its_leaderships_and_still_accepts_clients() {
    let broker = start(3, &["orders:3:3"]);
    assert_eq!(act(&broker, json!({ "do": "cut", "node": 1 }))["cut"], json!([[1, 2], [1, 3]]));
    assert!(!leaders(&broker, "orders").contains(&1));
    TcpStream::connect(broker.nodes()[0].bootstrap).unwrap();
    produce(&mut broker.connect().unwrap(), "orders");

    let healed = act(&broker, json!({ "do": "heal", "between": [3, 1] }));
    assert_eq!(healed["healed"], json!([[1, 3]]));
    assert_eq!(act(&broker, json!({ "do": "heal" }))["healed"], json!([[1, 2]]));
    let topic = client(&broker).topic("orders", false, PATIENCE).unwrap();
    until("node 1 to be in sync", || {
        let now = client(&broker).topic(&topic.name, false, PATIENCE).unwrap();
        now.partitions.iter().all(|partition| partition.in_sync.len() == 3)
    });
    assert_eq!(count(&mut client(&broker), "orders"), 3);
}

#[test]
fn an_action_with_a_duration_is_undone_unless_a_later_one_takes_over() {
    let broker = start(3, &["orders:1"]);
    act(&broker, json!({ "do": "disk", "node": 1, "delay": "1ms", "for": "10ms" }));
    act(&broker, json!({ "do": "cut", "between": [1, 2], "for": "10ms" }));
    act(&broker, json!({ "do": "stop", "node": 2, "for": "1h" }));
    act(&broker, json!({ "do": "stop", "node": 2, "for": "10ms" }));
    let logged = |action: Value| {
        broker.history().log(0).iter().any(|entry| entry.details.as_ref() == Some(&action))
    };
    until("all three to be undone", || {
        logged(json!({ "do": "disk", "node": 1 }))
            && logged(json!({ "do": "heal", "between": [1, 2] }))
            && running(&broker) == [1, 2, 3]
    });
    assert!(logged(json!({ "do": "start", "node": 2 })));
    assert_eq!(act(&broker, json!({ "do": "heal" }))["healed"], json!([]));

    // A stop without an end is not shortened.
    act(&broker, json!({ "do": "stop", "node": 3 }));
    assert_eq!(act(&broker, json!({ "do": "crash", "node": 3, "for": "0s" }))["nodes"], json!([]));
    produce(&mut client(&broker), "orders");
    assert_eq!(running(&broker), [1, 2]);
}

#[test]
fn restoring_a_slow_disk_releases_the_operations_that_it_holds() {
    let broker = start(1, &["orders"]);
    for restore in [json!({ "do": "disk" }), json!({ "do": "calm" })] {
        act(&broker, json!({ "do": "disk", "delay": "1h" }));
        let writes = || broker.history().log(0).iter().filter(|line| line.api == "Produce").count();
        let before = writes();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let (mut cluster, config) = (client(&broker), ProducerConfig::default());
                let mut producer = Producer::new(&mut cluster, "orders", config).unwrap();
                producer.send_batch(0, [Record::new(b"v")]).unwrap();
            });
            until("the write to arrive", || writes() > before);
            act(&broker, restore);
        });
    }
    assert_eq!(count(&mut client(&broker), "orders"), 2);
}

#[test]
fn leaders_and_coordinators_move_with_a_node_down() {
    let broker = start(3, &["orders:1:3", "single:1:1"]);
    produce(&mut client(&broker), "single");
    let down = leaders(&broker, "single")[0] % 3 + 1;
    act(&broker, json!({ "do": "stop", "node": down }));
    for topic in ["orders", "single"] {
        let before = leaders(&broker, topic)[0];
        let moved = act(&broker, json!({ "do": "move_leader", "topic": topic }));
        let after = 6 - before - down;
        assert_eq!((&moved["from"], &moved["to"]), (&json!(before), &json!(after)));
        assert_eq!(leaders(&broker, topic), [after]);
    }
    assert_eq!(count(&mut client(&broker), "single"), 1);

    let moved = act(&broker, json!({ "do": "move_coordinator", "group": "billing" }));
    assert_ne!(moved["from"], moved["to"]);
    assert_eq!(moved["to"], client(&broker).coordinator(&"billing".into()).unwrap());
    let id = act(&broker, json!({ "do": "hang", "topic": "orders" }))["transactional_id"].clone();
    let moved = act(&broker, json!({ "do": "move_coordinator", "transactional_id": id }));
    assert_eq!(moved["topic"], "__transaction_state");
    assert_eq!(act(&broker, json!({ "do": "fence", "transactional_id": id }))["fenced"], id);

    let refused = refusal(&broker, json!({ "do": "move_leader", "topic": "orders", "to": down }));
    assert!(refused.contains("stopped"), "{refused}");
}

#[test]
fn rebalance_evicts_members_of_both_protocols_by_their_instance_id() {
    let broker = start(3, &["orders:3"]);
    let coordinator = |group: &str| {
        let find = |cluster: &mut Cluster| cluster.coordinator(&group.into());
        let node = client(&broker).with_retries(PATIENCE, find).unwrap();
        Wire::connect(broker.nodes()[node as usize - 1].bootstrap, PATIENCE).unwrap()
    };
    let mut heartbeat = ConsumerGroupHeartbeatRequest {
        group_id: Str::of("new"),
        member_id: Str::of("member"),
        instance_id: Some(Str::of("static")),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec![Str::of("orders")]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let beat = |request: &ConsumerGroupHeartbeatRequest| -> ConsumerGroupHeartbeatResponse {
        coordinator("new").ask(request, 1).unwrap()
    };
    until("the member to join", || {
        heartbeat.member_epoch = beat(&heartbeat).member_epoch;
        heartbeat.member_epoch > 0
    });
    let evict = |group| json!({ "do": "rebalance", "group": group, "member": "static" });
    assert_eq!(act(&broker, evict("new"))["put_out"], "member");
    assert_eq!(beat(&heartbeat).error_code, ErrorCode::UNKNOWN_MEMBER_ID.0);

    let join = JoinGroupRequest {
        group_id: Str::of("classic"),
        group_instance_id: Some(Str::of("static")),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: Str::of("other"),
        protocols: vec![JoinGroupRequestProtocol { name: Str::of("p"), ..Default::default() }],
        ..Default::default()
    };
    let mut joined = JoinGroupResponse::default();
    until("the member to join", || {
        joined = coordinator("classic").ask(&join, 5).unwrap();
        joined.error_code == 0
    });
    assert_eq!(act(&broker, evict("classic"))["put_out"], *joined.member_id);
    for group in ["new", "classic", "unknown"] {
        let refused = refusal(&broker, json!({ "do": "rebalance", "group": group }));
        assert_eq!(refused, format!("the group {group} has no member"));
    }
}

#[test]
fn age_applies_retention_on_every_node() {
    let broker = start(3, &["orders:3"]);
    produce(&mut client(&broker), "orders");
    act(&broker, json!({ "do": "age", "by": "1d" }));
    assert_eq!(count(&mut client(&broker), "orders"), 3);
    act(&broker, json!({ "do": "age", "by": "8d" }));
    until("the records to expire", || count(&mut client(&broker), "orders") == 0);
    act(&broker, json!({ "do": "crash", "node": 1, "for": "1h" }));
    assert_eq!(count(&mut client(&broker), "orders"), 0);
}

#[test]
fn after_age_the_next_record_gets_a_partition_compacted() {
    let broker = start(3, &["prices:1:3:compact"]);
    let down = leaders(&broker, "prices")[0];
    (0..5).for_each(|_| produce(&mut client(&broker), "prices"));
    act(&broker, json!({ "do": "stop", "node": down }));
    act(&broker, json!({ "do": "age", "by": "30d" }));
    produce(&mut client(&broker), "prices");
    until("one old record to be left", || count(&mut client(&broker), "prices") == 2);
}

#[test]
fn an_invalid_action_is_refused_with_the_cause() {
    let (single, cluster) = (start(1, &["orders"]), start(2, &["orders"]));
    for (broker, action, cause) in [
        (&single, json!({ "do": "cut", "node": 1 }), "set nodes to 3"),
        (&single, json!({ "do": "move_leader", "topic": "orders" }), "set nodes to 3"),
        (&single, json!({ "do": "hang", "topic": "missing" }), "there is no topic missing"),
        (&single, json!({ "do": "hang", "topic": "orders", "partition": 4 }), "from 0 to 0"),
        (&single, json!({ "do": "fence" }), "needs transactional_id"),
        // Twice, because the first attempt must not create the ID.
        (&single, json!({ "do": "fence", "transactional_id": "t" }), "no producer has used"),
        (&single, json!({ "do": "fence", "transactional_id": "t" }), "no producer has used"),
        (&single, json!({ "do": "rebalance", "group": "g".repeat(40_000) }), "32767 bytes"),
        (&single, json!({ "do": "age", "by": "99999999999d" }), "too long"),
        (&single, json!({ "do": "disk", "for": "1s" }), "needs `full` or `delay`"),
        (&cluster, json!({ "do": "stop", "node": 3 }), "the node IDs are 1, 2"),
        (&cluster, json!({ "do": "stop", "for": "soon" }), "invalid duration"),
        (&cluster, json!({ "do": "cut" }), "needs node or between"),
        (&cluster, json!({ "do": "cut", "between": [1, 1] }), "two different nodes"),
        (&cluster, json!({ "do": "move_coordinator" }), "needs group or transactional_id"),
    ] {
        let refused = refusal(broker, action);
        assert!(refused.contains(cause), "{refused}");
    }
    assert_eq!(running(&cluster), [1, 2]);
    let operator = single.operator();
    drop(single);
    assert!(operator.perform(&Action::Calm {}).unwrap_err().to_string().contains("deleted"));
}

#[test]
fn an_aim_fills_only_what_is_omitted_and_belongs_together() {
    let aim = Aim {
        node: 2,
        topic: Some("orders".into()),
        partition: Some(5),
        group: Some("billing".into()),
        member: Some("m".into()),
        transactional_id: Some("t".into()),
    };
    for (action, filled) in [
        (json!({ "do": "crash", "for": "1s" }), json!({ "node": 2 })),
        (json!({ "do": "stop", "node": 1 }), json!({})),
        (json!({ "do": "cut", "between": [1, 3] }), json!({})),
        (json!({ "do": "move_leader" }), json!({ "topic": "orders", "partition": 5 })),
        (json!({ "do": "hang", "topic": "other" }), json!({})),
        (json!({ "do": "move_coordinator" }), json!({ "group": "billing" })),
        (json!({ "do": "move_coordinator", "transactional_id": "u" }), json!({})),
        (json!({ "do": "rebalance" }), json!({ "group": "billing", "member": "m" })),
        (json!({ "do": "rebalance", "group": "other" }), json!({})),
        (json!({ "do": "fence" }), json!({ "transactional_id": "t" })),
    ] {
        let parsed: Action = serde_json::from_value(action.clone()).unwrap();
        assert_eq!(toml::from_str::<Action>(&toml::to_string(&parsed).unwrap()).unwrap(), parsed);
        let mut expected = action;
        expected.as_object_mut().unwrap().extend(filled.as_object().unwrap().clone());
        assert_eq!(json!(parsed.aimed(&aim)), expected);
    }
}
