//! REST consumers on three nodes with SASL users and ACLs.

use super::QUICK_GROUPS;
use super::client::{Rest, receive, values};
use crate::ports::reserve;
use crate::process::until;
use crate::secured_cluster::SecuredCluster;
use serde_json::Value::Null;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::thread::{scope, sleep};
use std::time::Duration;

const TOKEN: &str = "secret";

/// A cluster in which alice may use the topic `t` and the groups `g*`.
struct Lab {
    cluster: SecuredCluster,
    ports: [SocketAddr; 3],
}

fn flags(port: SocketAddr) -> Vec<String> {
    let http = ["--http", &port.to_string(), "--http-rest", "--http-token", TOKEN];
    http.iter().chain(&QUICK_GROUPS).map(|flag| (*flag).to_owned()).collect()
}

impl Lab {
    fn new(replicas: u32) -> Lab {
        let ports = [(); 3].map(|()| reserve());
        let cluster = SecuredCluster::found(|_, id| flags(ports[id - 1]));
        cluster.ok(1, &format!("topic create t --partitions 3 --replicas {replicas}"), "");
        cluster.ok(1, "user add alice", "a\n");
        cluster.ok(1, "acl add alice read,write --topic t", "");
        cluster.ok(1, "acl add alice read --group g*", "");
        let lab = Lab { cluster, ports };
        for id in 1..=3 {
            until("the ACLs", || lab.alice(id).instance("g", "probe").try_create(json!({})) == 200);
        }
        lab
    }

    fn alice(&self, id: usize) -> Rest {
        Rest::new(self.ports[id - 1]).user("alice", "a")
    }

    fn restart(&mut self, id: usize) {
        self.cluster.restart(id, &flags(self.ports[id - 1]));
    }

    /// The partition of `t` that a node leads.
    fn led_by(&self, id: usize) -> i32 {
        let topic = self.cluster.client(1).new_topic("t").expect("it has leaders");
        topic.partitions.iter().find(|p| p.leader == id as i32).expect("one on each node").index
    }
}

/// Ends the threads of a test, also if it fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

#[test]
fn no_record_is_skipped_through_restarts_and_kills() {
    let mut lab = Lab::new(3);
    let nodes = [1, 2, 3].map(|id| lab.alice(id));
    let (written, seen) = (AtomicI64::new(0), Mutex::new(BTreeSet::new()));
    let (is_written, is_read) = (AtomicBool::new(false), AtomicBool::new(false));
    let produce = || {
        for node in nodes.iter().cycle().take_while(|_| !is_written.load(SeqCst)) {
            let next = written.load(SeqCst);
            written.fetch_add(node.produce("t", next % 3, next).into(), SeqCst);
            sleep(Duration::from_millis(20));
        }
    };
    // One commits automatically and one after each poll. Each moves on when its node has died.
    let consume = |mut node: usize, name: &str, is_manual: bool| {
        while !is_read.load(SeqCst) {
            let one = nodes[node % 3].instance("g", name);
            let (status, records) = one.ask("GET records?timeout=200", Null);
            seen.lock().expect("no panic").extend(values(&records));
            match status {
                200 if is_manual => drop(one.ask("POST offsets", Null)),
                404 => {
                    one.try_create(json!({ "auto.commit.enable": !is_manual }));
                    if one.ask("POST subscription", json!({ "topics": ["t"] })).0 != 204 {
                        one.ask("DELETE", Null);
                    }
                }
                0 => node += 1,
                _ => {}
            }
        }
    };
    let has_seen = |count: i64| {
        let seen = seen.lock().expect("no panic");
        (0..count).all(|value| seen.contains(&value))
    };
    scope(|scope| {
        let _stop = (Stop(&is_written), Stop(&is_read));
        let producer = scope.spawn(produce);
        scope.spawn(|| consume(0, "automatic", false));
        scope.spawn(|| consume(1, "manual", true));
        let progress = || {
            let count = written.load(SeqCst) + 6;
            until("every record so far", || has_seen(count));
        };
        progress();
        for (id, is_killed) in [1, 2, 3].into_iter().flat_map(|id| [(id, false), (id, true)]) {
            if is_killed {
                lab.cluster.kill(id)
            } else {
                lab.cluster.stop(id)
            }
            progress();
            lab.restart(id);
        }
        progress();
        is_written.store(true, SeqCst);
        producer.join().expect("no panic");
        until("every record", || has_seen(written.load(SeqCst)));
    });
}

#[test]
fn a_node_that_is_frozen_or_down_affects_only_its_partitions() {
    let mut lab = Lab::new(1);
    let (alice, [near, far]) = (lab.alice(1), [2, 3].map(|id| lab.led_by(id)));
    let produce = |index: i32, value| until("a write", || alice.produce("t", index.into(), value));
    let create = |name: &str, settings| alice.instance(&format!("g-{name}"), "c").create(settings);
    produce(far, 0);
    let unaffected = create("near", json!({})).assign("t", &[near]);
    let affected: Vec<_> = (0..8).map(|n| create(&n.to_string(), json!({}))).collect();
    let affected: Vec<_> = affected.into_iter().map(|one| one.assign("t", &[far])).collect();
    lab.cluster.signal(3, "-STOP");
    let _polls: Vec<_> = affected.iter().map(|one| one.wait()).collect();
    let waiting = unaffected.wait();
    produce(near, 1);
    assert_eq!(values(&receive(waiting).1), [1]);

    lab.cluster.kill(3);
    let late = create("late", json!({ "auto.offset.reset": "latest" })).assign("t", &[near, far]);
    assert_eq!(late.assigned(), 2, "a partition without a leader stays assigned");
    produce(near, 2);
    let read = |value| until("a record", || values(&late.ask("GET records", Null).1) == [value]);
    read(2);
    lab.restart(3);
    assert!(lab.cluster.run(3, &format!("produce t --partition {far}"), "3\n").status.success());
    read(3);
}

#[test]
fn an_instance_acts_as_its_creator_and_is_hidden_from_other_users() {
    let lab = Lab::new(3);
    lab.cluster.ok(1, "topic create secret --partitions 1", "");
    lab.cluster.ok(1, "acl add bob describe --group g", "");
    lab.cluster.ok(1, "acl add bob read --topic t", "");
    lab.cluster.ok(1, "user add bob", "b\n");
    let (alice, port) = (lab.alice(1), Rest::new(lab.ports[0]));
    let (bob, operator) = (port.user("bob", "b"), port.user("anybody", TOKEN));
    until("bob's login", || bob.instance("g", "bobs").try_create(json!({})) == 200);
    assert_eq!(alice.instance("other", "c").try_create(json!({})), 403);

    let own = alice.instance("g", "c").create(json!({}));
    for line in ["GET records", "GET assignments", "POST offsets", "DELETE"] {
        assert_eq!(bob.instance("g", "c").ask(line, Null).1["error_code"], 40403, "{line}");
    }
    let secret = json!({ "partitions": [{ "topic": "secret", "partition": 0 }] });
    assert_eq!(own.ask("POST subscription", json!({ "topics": ["secret"] })).0, 403);
    assert_eq!(own.ask("GET offsets", secret.clone()).0, 403);
    assert_eq!(operator.instance("g", "c").ask("POST assignments", secret).0, 403);

    // Bob may read the topic, but not join the group.
    let bobs = bob.instance("g", "bobs");
    bobs.ok("POST subscription", json!({ "topics": ["t"] }));
    assert_eq!(receive(bobs.wait()).0, 403);

    own.ok("POST subscription", json!({ "topic_pattern": ".*" }));
    assert_eq!(own.ok("GET subscription", Null)["topics"], json!(["t"]));
    (0..3).for_each(|n| until("a write", || alice.produce("t", n, n)));
    assert_eq!(operator.instance("g", "c").read(3), [0, 1, 2]);
    lab.cluster.ok(1, "acl add alice describe --topic t", "");
    lab.cluster.ok(1, "acl delete alice read --topic t", "");
    until("the denial", || own.ask("GET records", Null).0 == 403);
}

#[test]
fn sigterm_commits_automatic_consumers_and_leaves_their_groups() {
    let mut lab = Lab::new(3);
    let (one, two) = (lab.alice(1), lab.alice(2));
    let create = |group: &str, is_automatic: bool| {
        let settings = json!({ "auto.commit.enable": is_automatic, "session.timeout.ms": 600_000 });
        let instance = one.instance(group, "c").create(settings).subscribe("t");
        until("the assignment", || instance.assigned() == 3);
        instance
    };
    // Several groups, so that both the stopping node and another are coordinators.
    let groups = [("g1", true), ("g2", true), ("g3", true), ("g-manual", false)];
    let instances = groups.map(|(group, is_automatic)| create(group, is_automatic));
    for partition in 0..3 {
        until("a write", || one.produce("t", partition, partition));
    }
    instances.iter().for_each(|instance| assert_eq!(instance.read(3), [0, 1, 2]));
    lab.cluster.stop(1);
    for (group, is_automatic) in groups {
        let successor = two.instance(group, "c").create(json!({ "auto.commit.enable": false }));
        assert_eq!(successor.committed("t", 3), if is_automatic { 3 } else { 0 }, "{group}");
        successor.ok("POST subscription", json!({ "topics": ["t"] }));
        successor.poll();
        until("the partitions of the member that has left", || successor.assigned() == 3);
    }
}
