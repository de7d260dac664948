//! Lost and doubled outputs of an application whose keys repeat.

use super::script::*;
use serde_json::{Value, json};
use sordini_broker::testing::{BugKind, NewRecord, TestBroker};
use sordini_client::producer::Transaction;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use std::ops::Range;
use std::sync::atomic::{AtomicI64, Ordering};

/// The value of an order's invoice.
type Invoice = fn(u32) -> String;

/// An invoice may quote its order, be like all others, or be unlike any.
const INVOICES: [Invoice; 3] = [|order| order.to_string(), |_| "invoice".into(), |_| unique()];

fn tick() -> i64 {
    static TICKS: AtomicI64 = AtomicI64::new(0);
    TICKS.fetch_add(1, Ordering::Relaxed)
}

fn unique() -> String {
    format!("invoice {}", tick())
}

fn customer(order: u32) -> &'static [u8] {
    [b"ann", b"bob"][order as usize % 2]
}

/// Stores orders, and lets a new member of the group `g` fetch them.
fn receive(broker: &TestBroker, orders: Range<u32>) {
    let order =
        |n: u32| NewRecord { key: Some(customer(n).into()), ..NewRecord::new(n.to_string()) };
    broker.produce("orders", &orders.clone().map(order).collect::<Vec<_>>()).unwrap();
    fetch(&mut member(broker, "g"), orders.start.into()).unwrap();
}

/// No two records have the same timestamp, which would make one a retry of the other.
fn invoices(orders: impl IntoIterator<Item = u32>, invoice: Invoice) -> BatchBuilder {
    static NOW: std::sync::LazyLock<i64> = std::sync::LazyLock::new(sordini_client::time::now_ms);
    let mut batch = BatchBuilder::new(Codec::None);
    for order in orders {
        batch.push(*NOW + tick(), Some(customer(order)), Some(invoice(order).as_bytes()), &[]);
    }
    batch
}

fn bill(broker: &TestBroker, orders: impl IntoIterator<Item = u32>, invoice: Invoice) {
    for order in orders {
        produce_to(broker, "invoices".into(), None, invoices([order], invoice).build()).unwrap();
    }
}

fn bill_in(broker: &TestBroker, transaction: &Transaction, sequence: i32, batch: BatchBuilder) {
    let batch = batch.producer(transaction.producer_id, transaction.producer_epoch, sequence);
    let (id, batch) = (Some(transaction.id.clone()), batch.transactional().build());
    assert_eq!(produce_to(broker, "invoices".into(), id, batch).unwrap(), 0);
}

fn interrupt(broker: &TestBroker) {
    act(broker, json!({ "do": "disk" }));
}

/// The kind, the reason and the offsets of each bug that is about inputs.
fn bugs(broker: &TestBroker) -> Value {
    let all = broker.report().bugs.into_iter().filter(|bug| bug.kind != BugKind::WriteNotRetried);
    all.map(|bug| json!([bug.kind, bug.finding.reason, bug.finding.offsets])).collect()
}

fn output_twice(broker: &TestBroker) -> Value {
    let mut all = broker.report().delivered_twice;
    all.retain(|finding| finding.reason == Some("output_twice"));
    all.iter().map(|finding| json!(finding.offsets)).collect()
}

#[test]
fn the_lost_end_of_a_batch_is_named_although_its_keys_come_again() {
    for invoice in INVOICES {
        let broker = broker(0);
        receive(&broker, 0..4);
        commit(&broker, "g", 4);
        bill(&broker, 0..2, invoice);
        interrupt(&broker);
        receive(&broker, 4..8);
        commit(&broker, "g", 8);
        bill(&broker, 4..8, invoice);
        assert_eq!(bugs(&broker), json!([["committed_unprocessed", "committed_first", [[2, 3]]]]));
    }
}

#[test]
fn a_failed_output_is_named_among_others_of_its_key_unless_it_is_written_again() {
    for invoice in INVOICES {
        let broker = broker(0);
        receive(&broker, 0..8);
        bill(&broker, 0..2, invoice);
        inject(&broker, "Produce", "before", json!({ "error": "UNKNOWN_SERVER_ERROR" }));
        bill(&broker, 2..8, invoice);
        commit(&broker, "g", 8);
        assert_eq!(bugs(&broker), json!([["committed_unprocessed", "output_failed", [[2, 2]]]]));
        bill(&broker, [2], invoice);
        assert_eq!(bugs(&broker), json!([]));
    }
}

#[test]
fn filters_and_aggregations_of_repeated_keys_are_no_bugs() {
    // One leaves out an early order, and the other writes once for each key and batch.
    for batches in [[vec![1, 2, 3], vec![4, 5, 6, 7]], [vec![2, 3], vec![6, 7]]] {
        for commits_first in [false, true] {
            let broker = broker(0);
            receive(&broker, 0..8);
            for (orders, end) in batches.iter().zip([4, 8]) {
                if commits_first {
                    commit(&broker, "g", end);
                }
                bill(&broker, orders.iter().copied(), |_| unique());
                commit(&broker, "g", end);
            }
            interrupt(&broker);
            assert_eq!(bugs(&broker), json!([]), "{batches:?} {commits_first}");
        }
    }
}

#[test]
fn inputs_that_were_output_twice_are_a_finding_but_a_fan_out_is_not() {
    for invoice in INVOICES {
        let broker = broker(0);
        receive(&broker, 0..6);
        bill(&broker, 0..3, invoice);
        interrupt(&broker);
        fetch(&mut member(&broker, "g"), 0).unwrap();
        bill(&broker, 0..6, invoice);
        commit(&broker, "g", 6);
        assert_eq!((output_twice(&broker), bugs(&broker)), (json!([[[0, 2]]]), json!([])));
    }
    let fan_out = broker(0);
    receive(&fan_out, 0..4);
    interrupt(&fan_out);
    fetch(&mut member(&fan_out, "g"), 0).unwrap();
    bill(&fan_out, (0..4).flat_map(|order| [order; 2]), |_| unique());
    commit(&fan_out, "g", 4);
    assert_eq!(output_twice(&fan_out), json!([]));
}

#[test]
fn a_batch_that_is_kept_across_a_rebalance_defeats_transactions() {
    let twice = json!([["processed_twice", "output_twice", [[0, 3]]]]);
    for (copies, expected) in [(2, twice), (1, json!([]))] {
        let broker = broker(0);
        receive(&broker, 0..4);
        interrupt(&broker);
        fetch(&mut member(&broker, "g"), 0).unwrap();
        let transaction = begin(&broker, "t");
        bill_in(&broker, &transaction, 0, invoices((0..copies).flat_map(|_| 0..4), INVOICES[1]));
        commit_in(&broker, &transaction, 4);
        end(&broker, &transaction, true);
        assert_eq!(bugs(&broker), expected);
    }
}

#[test]
fn the_output_of_a_retry_group_with_the_same_producer_is_no_duplicate() {
    // The topic `invoices` serves as the retry topic, to which its group writes the record again.
    let (main, retry) = (("g", "orders"), ("other", "invoices"));
    let twice = json!([["processed_twice", "output_twice", [[0, 0]]]]);
    let cases = [
        (vec![retry], json!([])),
        (vec![main, retry], json!([])),
        (vec![main], twice.clone()),
        (vec![], twice),
    ];
    for (second, expected) in cases {
        let broker = broker(0);
        receive(&broker, 0..1);
        interrupt(&broker);
        fetch(&mut member(&broker, "g"), 0).unwrap();
        let transaction = begin(&broker, "t");
        for (sequence, sources) in [(0, &[main][..]), (1, &second)] {
            bill_in(&broker, &transaction, sequence, invoices([0], INVOICES[0]));
            sources.iter().for_each(|source| commit_for(&broker, &transaction, *source, 1));
            end_with_version(&broker, &transaction, true, 4);
        }
        assert_eq!(bugs(&broker), expected, "{second:?}");
    }
}
