//! The report of a test broker: what it finds, and what it must not take for a finding.

mod bugs;
mod log;
mod repeated;
mod script;

use crate::process::until;
use script::*;
use serde_json::json;
use sordini_broker::testing::{NewRecord, TestBroker};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

fn assert_clean(broker: &TestBroker) {
    let report = broker.report();
    assert!(report.is_clean() && report.incomplete.is_empty(), "{report}");
    assert!(report.bugs.is_empty(), "{report}");
}

#[test]
fn a_retry_is_told_from_a_record_sent_again_and_from_routine_repetition() {
    let broker = broker(0);
    produce(&broker, batch(9, &["ping", "ping"])).unwrap();
    produce(&broker, batch(9, &["ping"])).unwrap();
    assert_clean(&broker);

    inject(&broker, "Produce", "after", json!("disconnect"));
    produce(&broker, batch(8, &["a", "b"])).unwrap_err();
    produce(&broker, batch(8, &["a", "b"])).unwrap();
    produce(&broker, batch(7, &["b", "ping"])).unwrap();
    inject(&broker, "Heartbeat", "before", json!({ "delay": "1s" }));
    let report = broker.report();
    let lines: Vec<_> = broker.log(0).iter().map(|entry| entry.line).collect();
    assert_eq!(lines, [1, 2, 3, 4, 5]);
    assert_eq!(
        report.text,
        r#"Likely bug: duplicates from a producer without idempotence
  orders-0 offsets 5-6: WHO retried 2 records already stored at offsets 3-4 [line 4], AFTER
  Remedy: set enable.idempotence=true on the producer.
Stored twice:
  orders-0 offsets 5-6: WHO retried 2 records already stored at offsets 3-4 [line 4], AFTER
  orders-0 offset 7: WHO sent the key and value of offset 4 again (1 record) [line 5], AFTER
Faults that fired:
  fault 1 (disconnect after api=Produce): 1 hit
Faults that never fired:
  fault 2 (delay 1s before api=Heartbeat)
Notes:
  3 records had the key and value of an earlier one, without a fault to explain it.
"#
        .replace("WHO", r#"client "test""#)
        .replace("AFTER", r#"after fault 1 (disconnect after Produce of "test") [line 3]"#)
    );
}

#[test]
fn a_deduplicated_retry_and_an_aborted_copy_are_not_stored_twice() {
    let broker = broker(0);
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    let mut id = -1;
    until("a producer ID", || {
        id = connect(&broker).ask::<_, InitProducerIdResponse>(&request, 4).unwrap().producer_id;
        id >= 0
    });
    inject(&broker, "Produce", "after", json!("disconnect"));
    produce(&broker, batch(0, &["a"]).producer(id, 0, 0)).unwrap_err();
    assert_eq!(produce(&broker, batch(0, &["a"]).producer(id, 0, 0)).unwrap(), 0);

    // The next instance aborts the first transaction without an EndTxn.
    produce_in(&broker, &begin(&broker, "t"), &["b"]);
    let second = begin(&broker, "t");
    produce_in(&broker, &second, &["b"]);
    end(&broker, &second, true);
    assert_eq!(broker.records("orders").unwrap().len(), 2);
    assert_clean(&broker);

    fetch(&mut connect(&broker), 0).unwrap();
    assert_eq!(found(&broker.report().aborted_delivered), json!([[null, [[1, 1]]]]));
}

#[test]
fn a_rejected_record_is_missing_until_a_retry_stores_it() {
    let broker = broker(0);
    inject(&broker, "Produce", "before", json!({ "error": "NOT_ENOUGH_REPLICAS" }));
    assert_eq!(produce(&broker, batch(1, &["a", "b"])).unwrap(), 19);
    produce(&broker, batch(0, &["a"])).unwrap();
    let missing = broker.report().never_stored;
    assert_eq!((found(&missing), missing[0].count), (json!([["NOT_ENOUGH_REPLICAS", []]]), 1));
    produce(&broker, batch(0, &["b"])).unwrap();
    assert_clean(&broker);
}

#[test]
fn discarded_prefetches_and_other_readers_with_the_same_client_id_are_no_findings() {
    let broker = broker(10);
    inject(&broker, "Produce", "before", json!({ "delay": "1ms" }));
    produce(&broker, batch(0, &["late"])).unwrap();
    let mut first = member(&broker, "g");
    fetch(&mut first, 0).unwrap();
    fetch(&mut first, 2).unwrap();
    commit(&broker, "g", 4);
    fetch(&mut member(&broker, "g"), 4).unwrap();
    commit(&broker, "g", 10);
    fetch(&mut member(&broker, "other"), 0).unwrap();
    commit(&broker, "other", 10);
    fetch(&mut connect(&broker), 0).unwrap();
    assert_clean(&broker);
}

#[test]
fn records_behind_a_rejected_commit_are_delivered_twice() {
    let broker = broker(10);
    fetch(&mut member(&broker, "g"), 0).unwrap();
    commit(&broker, "g", 2);
    inject(&broker, "OffsetCommit", "before", json!({ "error": "UNKNOWN_MEMBER_ID" }));
    assert_eq!(commit(&broker, "g", 6), 25);
    fetch(&mut member(&broker, "g"), 2).unwrap();

    let report = broker.report();
    assert_eq!(found(&report.rejected_commits), json!([["UNKNOWN_MEMBER_ID", [[6, 6]]]]));
    let twice = &report.delivered_twice;
    assert_eq!(found(twice), json!([["processed", [[2, 5]]], ["refetched", [[6, 9]]]]));
    assert_eq!(twice[0].group.as_deref(), Some("g"));
    assert_eq!(twice[0].after.as_ref().unwrap().fault, Some(1));
}

#[test]
fn a_lost_fetch_response_is_no_delivery_and_the_next_connection_keeps_the_group() {
    let broker = broker(5);
    inject(&broker, "Fetch", "after", json!("disconnect"));
    fetch(&mut member(&broker, "g"), 0).unwrap_err();
    let mut again = connect(&broker);
    fetch(&mut again, 0).unwrap();
    assert_clean(&broker);
    fetch(&mut again, 3).unwrap();
    assert_eq!(found(&broker.report().delivered_twice), json!([["refetched", [[3, 4]]]]));
}

#[test]
fn skipped_records_are_found_but_not_markers_aborted_ones_or_those_before_the_start() {
    let broker = broker(4);
    fetch(&mut member(&broker, "g"), 3).unwrap();
    commit(&broker, "g", 4);
    let aborted = begin(&broker, "t");
    produce_in(&broker, &aborted, &["aborted"]);
    end(&broker, &aborted, false);
    let committed = begin(&broker, "t");
    commit(&broker, "g", 6);
    assert_clean(&broker);

    produce_in(&broker, &committed, &["x", "y"]);
    commit_in(&broker, &committed, 9);
    let open = broker.report();
    assert_eq!(found(&open.open_transactions), json!([[null, [[6, 7]]], [null, [[9, 9]]]]));
    assert_eq!(open.open_transactions[0].transactional_id.as_deref(), Some("t"));
    assert!(open.committed_undelivered.is_empty(), "{open}");

    end(&broker, &committed, true);
    let report = broker.report();
    assert_eq!(found(&report.committed_undelivered), json!([[null, [[6, 7]]]]));
    assert!(report.open_transactions.is_empty(), "{report}");
}

#[test]
fn records_that_are_served_from_files_count_as_delivered() {
    let broker = broker(3);
    broker.produce("orders", &vec![NewRecord::new(vec![7; 900_000]); 3]).unwrap();
    act(&broker, json!({ "do": "age", "by": "1h" }));
    act(&broker, json!({ "do": "crash" }));
    until("the restart", || broker.lag("g", &["orders"], PATIENCE / 30_000).is_ok());
    let mut reader = member(&broker, "g");
    let mut position = 0;
    while position < 6 {
        fetch(&mut reader, position).unwrap();
        let line = broker.log(0).pop().unwrap();
        assert_eq!(line.partitions[0].offset, Some(position));
        position = line.partitions[0].end_offset.unwrap();
    }
    commit(&broker, "g", 6);
    assert_clean(&broker);
}

#[test]
fn a_broker_that_is_down_still_reports_and_says_what_it_could_not_read() {
    let broker = broker(0);
    inject(&broker, "Produce", "after", json!({ "error": "REQUEST_TIMED_OUT" }));
    assert_eq!(produce(&broker, batch(0, &["a"])).unwrap(), 7);
    produce(&broker, batch(0, &["a"])).unwrap();
    broker.stop().unwrap();
    let report = broker.report();
    assert_eq!(found(&report.stored_twice), json!([["retry", [[1, 1]]]]));
    assert!(report.text.contains("incomplete:\n  No node responded"), "{report}");
}
