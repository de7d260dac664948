//! Every way of starting a broker obeys the same settings, and the client works against each.

use sordini_broker::client::admin::NewTopic;
use sordini_broker::client::consumer::Isolation;
use sordini_broker::client::producer::Transaction;
use sordini_broker::client::{ClientConfig, Cluster, Consumer, ConsumerConfig, Security, Start};
use sordini_broker::client::{Producer, ProducerConfig, Record, error_chain};
use sordini_broker::{Broker, Builder};
use std::collections::BTreeMap;
use std::io::Read;
use std::net::TcpStream;
use std::time::Duration;

/// Runs `check` on a broker with files, a node of a cluster and an in-memory broker.
fn in_every_mode(builder: Builder, check: impl Fn(&Broker)) {
    check(&builder.clone().start().unwrap());
    check(&builder.clone().start_cluster(3).unwrap().nodes()[1]);
    check(&builder.start_in_memory(0).unwrap());
}

fn connect(servers: &str, security: Security) -> sordini_broker::client::Result<Cluster> {
    let config = ClientConfig { security, ..ClientConfig::default() };
    Cluster::connect(&servers.parse()?, config)
}

fn consume(cluster: &mut Cluster, isolation: Isolation, count: usize) -> Vec<Vec<u8>> {
    let mut consumer = Consumer::new(ConsumerConfig { isolation, ..ConsumerConfig::default() });
    consumer.assign_topic(cluster, "orders", Start::Beginning).unwrap();
    let mut values = Vec::new();
    while values.len() < count {
        consumer.poll(cluster, |record| values.push(record.value.unwrap().to_vec())).unwrap();
    }
    values
}

#[test]
fn config_providers_are_resolved() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("partitions"), "5\n").unwrap();
    let class = "org.apache.kafka.common.config.provider.DirectoryConfigProvider";
    let builder = Builder::ephemeral()
        .set("config.providers", "dir")
        .set("config.providers.dir.class", class)
        .set("num.partitions", format!("${{dir:{}:partitions}}", dir.path().display()));
    in_every_mode(builder.topic("orders"), |broker| {
        assert_eq!(broker.connect().unwrap().new_topic("orders").unwrap().partitions.len(), 5);
    });
}

#[test]
fn idle_connections_are_closed() {
    in_every_mode(Builder::ephemeral().set("connections.max.idle.ms", 2000), |broker| {
        let mut idle = TcpStream::connect(broker.address()).unwrap();
        idle.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        assert_eq!(idle.read(&mut [0]).unwrap(), 0);
    });
}

#[test]
fn a_secured_listener_needs_credentials_and_still_gets_its_topics() {
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let builder = Builder::ephemeral()
        .set("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT")
        .set("sasl.enabled.mechanisms", "PLAIN")
        .set("listener.name.plaintext.plain.sasl.jaas.config", format!("{login} user_a=\"b\";"));
    let properties = BTreeMap::from([
        ("security.protocol".into(), "SASL_PLAINTEXT".into()),
        ("sasl.mechanism".into(), "PLAIN".into()),
        ("sasl.jaas.config".into(), format!("{login} username=\"a\" password=\"b\";")),
    ]);
    in_every_mode(builder.topic("orders"), |broker| {
        let servers = broker.bootstrap_servers();
        assert!(connect(&servers, Security::default()).and_then(|mut c| c.topics()).is_err());
        let security = Security::from_properties(&properties).unwrap();
        connect(&servers, security).unwrap().new_topic("orders").unwrap();
    });
}

#[test]
fn an_invalid_setting_or_topic_fails_the_start() {
    let tls = Builder::ephemeral().set("listener.security.protocol.map", "PLAINTEXT:SSL");
    let unknown = Builder::ephemeral().set("num.partition", 3);
    let replicas = Builder::ephemeral().topic(NewTopic::new("orders").replication_factor(7));
    for (builder, cause) in [
        (tls, "needs a certificate"),
        (unknown, "did you mean num.partitions?"),
        (replicas, "INVALID_REPLICATION_FACTOR"),
    ] {
        for error in [
            builder.clone().start().err(),
            builder.clone().start_cluster(1).err(),
            builder.start_in_memory(0).err(),
        ] {
            let text = error_chain(&error.expect("the start fails"));
            assert!(text.contains(cause), "{text}");
        }
    }
}

#[test]
fn a_stopped_broker_frees_its_directory_and_keeps_its_records() {
    let dir = tempfile::tempdir().unwrap();
    let builder = Builder::ephemeral().data_dir(dir.path()).topic("orders");
    let broker = builder.clone().start().unwrap();
    let mut producer = Producer::new(broker.connect().unwrap(), "orders", Default::default());
    producer.as_mut().unwrap().send(Record::new(b"kept")).unwrap();
    producer.unwrap().close().unwrap();
    assert!(builder.clone().start().is_err(), "the directory is locked");
    broker.stop().unwrap();
    assert!(!broker.is_running() && broker.connect().is_err());
    let broker = builder.start().unwrap();
    assert_eq!(consume(&mut broker.connect().unwrap(), Isolation::default(), 1), [b"kept"]);
}

#[test]
fn a_consumer_reads_from_every_leader() {
    let topic = NewTopic::new("orders").partitions(6);
    let nodes = Builder::ephemeral().topic(topic).start_cluster(3).unwrap();
    let mut cluster = connect(&nodes.bootstrap_servers(), Security::default()).unwrap();
    cluster.new_topic("orders").unwrap();
    let config = ProducerConfig { idempotent: true, ..ProducerConfig::default() };
    let mut producer = Producer::new(&mut cluster, "orders", config).unwrap();
    let values: Vec<Vec<u8>> = (0..100).map(|n| vec![n]).collect();
    values.iter().for_each(|value| producer.send(Record::new(value).with_key(value)).unwrap());
    assert_eq!(producer.close().unwrap().offsets.len(), 6);
    let mut consumed = consume(&mut cluster, Isolation::default(), 100);
    consumed.sort();
    assert_eq!(consumed, values);
    nodes.stop().unwrap();
}

#[test]
fn only_committed_transactions_are_read() {
    let broker = Builder::ephemeral().topic("orders").start_in_memory(0).unwrap();
    let (mut cluster, timeout) = (broker.connect().unwrap(), Duration::from_secs(60));
    for (value, commits) in [(b"abandoned", false), (b"committed", true)] {
        let begin = |cluster: &mut Cluster| Transaction::begin(cluster, "id", timeout);
        let transaction = cluster.with_retries(timeout, begin).unwrap();
        let config =
            ProducerConfig { transaction: Some(transaction.clone()), ..Default::default() };
        let mut producer = Producer::new(&mut cluster, "orders", config).unwrap();
        producer.send(Record::new(value)).unwrap();
        producer.close().unwrap();
        if commits {
            transaction.commit(&mut cluster).unwrap();
        }
    }
    assert_eq!(consume(&mut cluster, Isolation::ReadCommitted, 1), [b"committed"]);
    assert_eq!(consume(&mut cluster, Isolation::ReadUncommitted, 2).len(), 2);
}
