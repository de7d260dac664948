//! Clients that hang as librdkafka can, each beside a client that has merely finished.

use crate::Builder;
use crate::testing::{Action, BugKind, Fault, FaultKind, NewRecord, TestBroker};
use sordini_client::consumer::GroupMember;
use sordini_client::producer::Transaction;
use sordini_client::{Cluster, Producer, ProducerConfig, Record, Str};
use sordini_wire::message::Message;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::message::txn_offset_commit::TxnOffsetCommitRequest;
use sordini_wire::primitive::Writer;
use std::io::Write;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

const WAIT: Duration = Duration::from_secs(60);
const GROUP: Str = Str::of("billing");
const ORDERS: Str = Str::of("orders");

/// A broker with three orders, whose group coordinator is loaded.
fn broker() -> TestBroker {
    let broker = Builder::ephemeral().topic("orders").topic("invoices").start_in_memory(0).unwrap();
    broker.produce("orders", &["a", "b", "c"].map(NewRecord::new)).unwrap();
    broker.lag(&GROUP, &["orders"], Duration::ZERO).unwrap();
    broker
}

fn connect(broker: &TestBroker) -> Cluster {
    Cluster::connect(&broker.bootstrap_servers().parse().unwrap(), Default::default()).unwrap()
}

fn join(cluster: &mut Cluster) -> GroupMember {
    let mut member = GroupMember::new(GROUP, [ORDERS].into(), WAIT);
    member.join(cluster).unwrap();
    member
}

/// Sends a TxnOffsetCommit, which the client library lacks.
fn commit_in_transaction(broker: &TestBroker) {
    let mut out = Writer::frame();
    let header = RequestHeader {
        request_api_key: TxnOffsetCommitRequest::API_KEY,
        request_api_version: 3,
        client_id: Some("sordini".into()),
        ..RequestHeader::default()
    };
    header.encode(&mut out, 2);
    let transactional_id = Str::of("t");
    let request =
        TxnOffsetCommitRequest { transactional_id, group_id: GROUP, ..Default::default() };
    request.encode(&mut out, 3);
    let mut stream = std::net::TcpStream::connect(broker.address()).unwrap();
    stream.write_all(&out.finish_joined()).unwrap();
    sordini_client::connection::read_frame(&mut stream).unwrap();
}

fn disconnect_next(broker: &TestBroker, api: &str) {
    broker.faults().inject(Fault::new(FaultKind::Disconnect).api(api)).unwrap();
}

fn pass_a_minute(broker: &TestBroker) {
    broker.history().skipped_ms.fetch_add(60_000, Ordering::Relaxed);
}

/// Waits until the broker has seen all connections end.
fn await_closes(broker: &TestBroker) {
    let started = Instant::now();
    let is_open = || {
        let state = broker.history().lock();
        state.ledger.activity.clients.values().flat_map(|c| &c.links).any(|link| link.end.is_none())
    };
    while is_open() {
        assert!(started.elapsed() < WAIT, "a connection stays open");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// The sentences about quiet clients among the bugs, and among the notes.
fn quiet(broker: &TestBroker) -> (String, String) {
    let report = broker.report();
    assert!(report.incomplete.is_empty(), "{report}");
    let bugs = report.bugs.into_iter().filter(|bug| bug.kind == BugKind::ClientQuiet);
    (bugs.map(|bug| bug.finding.text).collect(), report.notes.concat())
}

#[test]
fn a_consumer_that_never_joins_after_a_disconnect_is_named_with_its_last_request() {
    let broker = broker();
    let mut cluster = connect(&broker);
    cluster.coordinator(&GROUP).unwrap();
    disconnect_next(&broker, "Metadata");
    let link = cluster.broker(1).unwrap();
    let topic = sordini_wire::message::metadata::MetadataRequestTopic {
        name: Some(ORDERS),
        ..Default::default()
    };
    let request = sordini_wire::message::metadata::MetadataRequest {
        topics: Some(vec![topic]),
        ..Default::default()
    };
    link.call(&request).unwrap_err();
    let line = broker.log(0).pop().unwrap().line;
    pass_a_minute(&broker);
    // The test closes its application before the report is taken.
    drop(cluster);
    await_closes(&broker);
    let (bug, _) = quiet(&broker);
    let expected = format!(
        "before it joined, with 3 records to process; its last request, Metadata, got no response \
         [line {line}], after fault 1 (disconnect before Metadata of \"sordini\")"
    );
    assert!(
        bug.starts_with("orders-0: client \"sordini\" of group \"billing\" was silent"),
        "{bug}"
    );
    assert!(bug.contains(&expected), "{bug}");
}

#[test]
fn a_stalled_transaction_is_named_although_its_consumer_sends_heartbeats() {
    let broker = broker();
    let (mut consumer, mut cluster) = (connect(&broker), connect(&broker));
    let mut member = join(&mut consumer);
    let begun = cluster.with_retries(WAIT, |c| Transaction::begin(c, "t", WAIT)).unwrap();
    let config = ProducerConfig { transaction: Some(begun.clone()), ..Default::default() };
    let mut producer = Producer::new(&mut cluster, "invoices", config).unwrap();
    producer.send_batch(0, [Record::new(b"a")]).unwrap();
    drop(producer);
    broker.perform(&Action::Disk { node: None, full: false, delay: None, duration: None }).unwrap();
    cluster.coordinator(&GROUP).unwrap();
    pass_a_minute(&broker);
    member.heartbeat(&mut consumer).unwrap();
    let (bug, _) = quiet(&broker);
    let expected = "in the transaction \"t\"; its last request, FindCoordinator, succeeded";
    assert!(bug.starts_with("invoices-0: ") && bug.contains(expected), "{bug}");

    begun.commit(&mut cluster).unwrap();
    member.leave(&mut consumer).unwrap();
    pass_a_minute(&broker);
    assert!(!quiet(&broker).0.contains("transaction"));
}

#[test]
fn a_member_that_stops_without_a_fault_gets_only_a_note() {
    let broker = broker();
    let mut cluster = connect(&broker);
    join(&mut cluster);
    pass_a_minute(&broker);
    let (bug, note) = quiet(&broker);
    assert!(bug.is_empty() && note.contains("without leaving, with 3 records"), "{bug}{note}");
}

#[test]
fn clients_that_have_finished_or_wait_for_the_broker_are_not_named() {
    type Script = fn(&TestBroker, Cluster) -> Option<Cluster>;
    let scripts: [(&str, Script); 6] = [
        ("it has closed without leaving", |broker, mut cluster| {
            join(&mut cluster);
            drop(cluster);
            await_closes(broker);
            None
        }),
        ("it has left", |_, mut cluster| {
            join(&mut cluster).leave(&mut cluster).unwrap();
            Some(cluster)
        }),
        ("it has committed everything", |_, mut cluster| {
            join(&mut cluster).commit(&mut cluster, &[((ORDERS, 0), 3)].into()).unwrap();
            Some(cluster)
        }),
        ("it only reads the group's offsets", |_, mut cluster| {
            cluster.topic("orders", false, WAIT).unwrap();
            sordini_client::group_offsets::committed(&mut cluster, [GROUP].into(), WAIT).unwrap();
            Some(cluster)
        }),
        ("it only commits offsets in transactions", |broker, mut cluster| {
            cluster.topic("orders", false, WAIT).unwrap();
            cluster.coordinator(&GROUP).unwrap();
            commit_in_transaction(broker);
            connect(broker).with_retries(WAIT, |c| Transaction::begin(c, "t", WAIT)).unwrap();
            Some(cluster)
        }),
        ("its request is held", |broker, mut cluster| {
            join(&mut cluster);
            let fault = Fault::new(FaultKind::Silence).api("ListGroups");
            let number = broker.faults().inject(fault).unwrap();
            let request = sordini_wire::message::list_groups::ListGroupsRequest::default();
            cluster.broker(1).unwrap().send(&request, 0).unwrap();
            while broker.faults().fault(number).is_some_and(|(_, hits)| hits == 0) {
                std::thread::sleep(Duration::from_millis(5));
            }
            Some(cluster)
        }),
    ];
    for (name, script) in scripts {
        let broker = broker();
        let _client = script(&broker, connect(&broker));
        pass_a_minute(&broker);
        assert_eq!(quiet(&broker), Default::default(), "{name}");
    }
}
