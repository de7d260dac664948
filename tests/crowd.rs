//! More clients than fit: they wait at the acceptor or for memory, and cost those inside nothing.

use crate::broker::Broker;
use crate::process::{DEADLINE, until};
use crate::secured_cluster::SecuredCluster;
use crate::wire::Wire;
use sordini_client::connection::{encode, read_frame};
use sordini_client::{Cluster, Connection, Security, check_code};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::Message;
use sordini_wire::message::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use sordini_wire::message::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use sordini_wire::primitive::{Part, Reader, Records};
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const PATIENCE: Duration = Duration::from_secs(10);
/// File descriptors that the broker may have.
const DESCRIPTORS: u32 = 256;
/// Those that are left for connections: 128 are for files of logs, 14 for the journal, 64 in reserve.
/// Each of two network threads takes four more.
const PLACES: usize = DESCRIPTORS as usize - 128 - 14 - 64 - 2 * 4;

fn produce(wire: &mut Wire, topic: &str) -> i16 {
    produce_value(wire, topic, b"v")
}

fn request(topic: &str, index: i32, value: &[u8]) -> ProduceRequest {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    let mut batch = BatchBuilder::new(Codec::None);
    batch.push(since.as_millis() as i64, None, Some(value), &[]);
    let records = Some(Records::from(batch.build()));
    let partition_data = vec![PartitionProduceData { index, records, ..Default::default() }];
    let name = topic.into();
    let topic_data = vec![TopicProduceData { name, partition_data, ..Default::default() }];
    ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data, ..Default::default() }
}

fn produce_value(wire: &mut Wire, topic: &str, value: &[u8]) -> i16 {
    let answer: ProduceResponse = wire.ask(&request(topic, 0, value), 9).expect("an answer");
    answer.responses[0].partition_responses[0].error_code
}

fn is_served(wire: &mut Wire) -> bool {
    wire.receive::<ApiVersionsResponse>(0).is_ok()
}

#[test]
fn one_connection_too_many_of_an_address_is_closed_at_once() {
    let data = tempfile::tempdir().expect("a scratch directory");
    let broker = Broker::start(data.path(), &["--set", "max.connections.per.ip=2"]);
    let mut inside: Vec<Wire> = (0..2)
        .map(|_| {
            let mut wire = Wire::connect(broker.addr, PATIENCE).expect("a connection");
            wire.send(&ApiVersionsRequest::default(), 0).expect("sent");
            assert!(is_served(&mut wire));
            wire
        })
        .collect();
    let mut third = Wire::connect(broker.addr, PATIENCE).expect("the kernel takes it");
    let _ = third.send(&ApiVersionsRequest::default(), 0);
    assert!(!is_served(&mut third), "two are inside");
    inside[0].send(&ApiVersionsRequest::default(), 0).expect("sent");
    assert!(is_served(&mut inside[0]), "nobody else is harmed");
    broker.stop();
}

#[test]
fn idle_clients_take_no_file_from_the_disk() {
    let data = tempfile::tempdir().expect("a scratch directory");
    let args = ["--set", "num.network.threads=2"];
    let broker = Broker::start_with_descriptors(DESCRIPTORS, data.path(), &args);
    let mut producer = Wire::connect(broker.addr, PATIENCE).expect("a connection");
    producer.create("old").expect("created");
    let mut crowd: Vec<Wire> = (0..DESCRIPTORS + 50)
        .map(|_| {
            let mut wire = Wire::connect(broker.addr, PATIENCE).expect("a place in the queue");
            wire.send(&ApiVersionsRequest::default(), 0).expect("sent");
            wire
        })
        .collect();
    let mut outside = crowd.split_off(PLACES - 1);
    assert!(crowd.iter_mut().all(is_served), "there is room for {PLACES}");
    for wire in &mut outside {
        wire.wait_at_most(Duration::from_millis(1)).expect("a timeout");
        assert!(!is_served(wire), "there is room for {PLACES} only");
    }
    // More topics than the broker may have files open.
    for n in 0..100 {
        let topic = format!("new-{n}");
        producer.create(&topic).expect("created");
        assert_eq!((produce(&mut producer, &topic), produce(&mut producer, "old")), (0, 0));
    }
    let left = crowd.len();
    drop(crowd);
    for wire in &mut outside[..left] {
        wire.wait_at_most(PATIENCE).expect("a timeout");
        assert!(is_served(wire), "who leaves makes room");
    }
    broker.stop();
}

#[test]
fn stalled_producers_take_bounded_memory_and_block_nobody() {
    let data = tempfile::tempdir().expect("a scratch directory");
    let broker = Broker::start(data.path(), &["--set", "memory.budget.bytes=33554432"]);
    let mut producer = Wire::connect(broker.addr, DEADLINE).expect("a connection");
    producer.create("orders").expect("created");
    assert_eq!(produce(&mut producer, "orders"), 0);
    let before = broker.resident_kib();
    // All but the end of a Produce request: 76 MiB in all.
    let mut part = 200_000_u32.to_be_bytes().to_vec();
    part.resize(200_000, 0);
    let connect = |_| {
        let stream = TcpStream::connect(broker.addr).expect("a connection");
        stream.set_nonblocking(true).expect("it is open");
        (stream, &part[..])
    };
    let mut crowd = Vec::from_iter((0..400).map(connect));
    until("an eviction", || {
        let mut is_any_closed = false;
        for (stream, rest) in &mut crowd {
            let written = stream.write(rest).unwrap_or(0);
            *rest = &rest[written..];
            let read = stream.read(&mut [0]);
            is_any_closed |= !read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
        }
        let grown_mib = broker.resident_kib().saturating_sub(before) >> 10;
        assert!(grown_mib < 32, "the broker has grown by {grown_mib} MiB");
        is_any_closed
    });
    assert_eq!(produce(&mut producer, "orders"), 0);
    assert_eq!(produce_value(&mut producer, "orders", &[0; 30_000]), 0);
}

/// Begins a request on each of `left` connections before it completes any, and counts them down.
fn flood(
    client: &mut Cluster,
    security: &Security,
    partition: i32,
    left: &mut usize,
) -> sordini_client::Result<()> {
    let leader = client.topic("load", false, DEADLINE)?.partitions[partition as usize].leader;
    let address = client.broker(leader)?.address().clone();
    let mut frame = Vec::new();
    for part in encode(&request("load", partition, &[0; 40_000]), 8, 0)? {
        let Part::Bytes(bytes) = part else { panic!("a request is in memory") };
        frame.extend_from_slice(&bytes);
    }
    let mut crowd = Vec::new();
    for _ in 0..*left {
        crowd.push(Connection::open(&address, security, DEADLINE)?.into_transport());
    }
    for part in frame.chunks(32 << 10) {
        for stream in &mut crowd {
            stream.write_all(part)?;
            stream.flush()?;
        }
    }
    for stream in &mut crowd {
        let mut body = Reader::new(read_frame(stream)?.slice(4..));
        let response = ProduceResponse::decode(&mut body, 8).expect("a response");
        let code = response.responses[0].partition_responses[0].error_code;
        check_code(code, None, || format!("produce to node {leader}"))?;
        *left -= 1;
    }
    Ok(())
}

#[test]
fn producers_beyond_the_budget_all_advance_over_tls_with_a_node_down() {
    // With SCRAM, the logins would cost far more than the load.
    let plain =
        "listener.name.sasl_ssl.plain.sasl.jaas.config=P required user_admin=\"CHANGE-ME\";";
    // Node 1 serves its sockets on the event loop, and node 2 on a network thread.
    let mut cluster = SecuredCluster::found(|_, id| {
        let threads = format!("num.network.threads={}", id - 1);
        let args = ["--set", "memory.budget.bytes=33554432", "--set", &threads, "--set", plain];
        args.map(String::from).to_vec()
    });
    let scram =
        std::fs::read_to_string(cluster.dir().join("client.properties")).expect("it exists");
    let config = scram.replace("SCRAM-SHA-512", "PLAIN").replace("scram.Scram", "plain.Plain");
    let file = cluster.dir().join("plain.properties");
    std::fs::write(&file, config).expect("written");
    let security = Security::read(&file).expect("valid settings");
    cluster.ok(1, "topic create load --partitions 3 --replicas 3", "");
    cluster.stop(3);
    let mut client = cluster.client(1);
    let partitions = client.new_topic("load").expect("it exists").partitions;
    for node in [1, 2] {
        let partition =
            partitions.iter().find(|it| it.replicas[0] == node).expect("one each").index;
        // The intake and the TLS buffers hold about 200. A starved leader may be replaced.
        let mut left = 250;
        let round = |client: &mut Cluster| flood(client, &security, partition, &mut left);
        client.with_retries(DEADLINE, round).expect("all are acknowledged");
    }
}
