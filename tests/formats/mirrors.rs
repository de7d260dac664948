//! Mirrors in each phase, their credentials and balancer marks, as `mirrors.py` wrote them.

use super::nodes::Nodes;
use super::{released, unpacked};
use crate::broker::Broker;
use crate::certificates::AUTHORIZER;
use crate::process::until;
use sordini_client::Cluster;
use sordini_client::admin::mirror::{self, Cause, Phase, TopicStatus};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

const LOGIN: &str = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN \
                     -X sasl.username=copier -X sasl.password=fixture";
const RECORDS: &str = "0\n1\n2\n3\n4\n5\n6\n7\n8\n9\n";

/// The source, at the address that the mirrors have stored. It requires their login.
fn start_source(root: &Path) -> Nodes {
    let address = fs::read_to_string(root.join("address")).expect("an address");
    let settings = [
        AUTHORIZER,
        "super.users=User:copier",
        "offsets.retention.check.interval.ms=86400000",
        "sasl.enabled.mechanisms=PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=P required user_copier=\"fixture\";",
        &format!("listeners=SASL_PLAINTEXT://{address}"),
    ];
    let args = settings.map(|setting| ["--set", setting]).concat();
    Nodes(vec![Broker::start_at(&address, &root.join("source"), &args)])
}

/// The topics of all mirrors; none while there is no controller.
fn topics(nodes: &Nodes) -> BTreeMap<String, TopicStatus> {
    let brokers = nodes.addresses().parse().expect("addresses");
    let mut cluster = Cluster::connect(&brokers, Default::default()).expect("a connection");
    let mirrors = mirror::overview(&mut cluster).unwrap_or_default().mirrors;
    let topics = mirrors.into_iter().flat_map(|mirror| mirror.topics);
    topics.map(|status| (status.topic.clone(), status)).collect()
}

/// Without the source and node 3, no phase can end.
fn verify_stored(nodes: &Nodes, is_cluster: bool) {
    let mut found = BTreeMap::new();
    until("a controller", || {
        found = topics(nodes);
        !found.is_empty()
    });
    let mut phases = BTreeMap::from([
        ("mirroring", Phase::Mirroring),
        ("failed", Phase::Mirroring),
        ("paused", Phase::Paused),
        ("stopping", Phase::Stopping),
        ("sealing", Phase::Sealing),
        ("stopped", Phase::Stopped),
        ("forced", Phase::Stopped),
    ]);
    phases.extend(is_cluster.then_some(("forcing", Phase::Forcing)));
    assert_eq!(BTreeMap::from_iter(found.iter().map(|(name, t)| (&**name, t.phase))), phases);
    let failure = found["failed"].failures[0];
    assert_eq!((failure.cause, failure.end, failure.at), (Cause::Overtaken, 10, 15));
    assert_eq!((found["stopped"].finals[0].end, found["stopped"].is_forced), (10, false));
    assert!(found["forced"].is_forced);
    let fenced = &nodes.json("mirror describe")["fenced"];
    assert!(fenced[0]["topic"] == "fenced" && fenced[1].is_null(), "{fenced}");
    assert_eq!(nodes.json("group describe readers")[0]["partitions"][0]["committed"], 7);
    assert!(nodes.run("acl list", "").contains("reader"));
    if is_cluster {
        until("the marks", || {
            let status = nodes.json("cluster balance");
            let marks = |index: usize| status["nodes"][index]["marks"].to_string();
            marks(1).contains("\"demoted\"") && marks(2).contains("\"lost\"")
        });
    }
}

fn continues(format: u32, name: &str) {
    println!("format {format}, {name}");
    let (scratch, data) = unpacked(format, &format!("mirrors-{name}"));
    let is_cluster = name.starts_with("cluster-");
    let dirs = match is_cluster {
        true => ["1", "2", "3"].map(|node| data.join(node)).to_vec(),
        false => vec![data],
    };
    verify_stored(&Nodes::start_majority(&dirs), is_cluster);

    let (source, nodes) = (start_source(scratch.path()), Nodes::start(&dirs));
    if name.ends_with("killed") {
        nodes.run("cluster features --upgrade", "");
    }
    until("the end of the cut-overs", || {
        let found = topics(&nodes);
        !found.is_empty() && found.values().all(|topic| !topic.phase.is_stopping())
    });
    nodes.run("mirror resume paused", "");
    nodes.run("mirror unfence fenced", "");
    source.run(&format!("acl delete reader {LOGIN}"), "");
    let copies = ["mirroring", "paused"];
    let own = ["stopping", "sealing", "stopped", "forced", "fenced", "unfenced"];
    for topic in own.into_iter().chain(is_cluster.then_some("forcing")).chain(copies) {
        match copies.contains(&topic) {
            true => source.run(&format!("produce {topic} {LOGIN}"), "new\n"),
            false => nodes.run(&format!("produce {topic}"), "new\n"),
        };
        until(topic, || nodes.run(&format!("consume {topic}"), "") == format!("{RECORDS}new\n"));
    }
    assert_eq!(nodes.run("consume failed", ""), RECORDS);
    until("the removal of the copied ACL", || !nodes.run("acl list", "").contains("reader"));
}

#[test]
fn the_mirrors_of_a_released_broker_continue() {
    for format in 5..=released() {
        continues(format, "stopped");
        continues(format, "killed");
    }
}

#[test]
fn the_mirrors_of_a_released_cluster_continue() {
    for format in 5..=released() {
        continues(format, "cluster-stopped");
        continues(format, "cluster-killed");
    }
}
