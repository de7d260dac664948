//! The bugs that a report names, each beside the correct application that looks most like it.

use super::script::*;
use serde_json::{Value, json};
use sordini_broker::Builder;
use sordini_broker::testing::TestBroker;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse};
use sordini_wire::primitive::Str;

/// The kind, the reason and the offsets of each bug.
fn bugs(broker: &TestBroker) -> Value {
    let all = broker.report().bugs.into_iter();
    all.map(|bug| json!([bug.kind, bug.finding.reason, bug.finding.offsets])).collect()
}

fn write(broker: &TestBroker, topic: &str, key: &str, value: &str) -> i16 {
    let mut batch = BatchBuilder::new(Codec::None);
    batch.push(sordini_client::time::now_ms(), Some(key.as_bytes()), Some(value.as_bytes()), &[]);
    produce_to(broker, Str::from(topic), None, batch.build()).unwrap()
}

/// Bills orders, whose values become the keys of the invoices.
fn bill(broker: &TestBroker, orders: impl IntoIterator<Item = u32>) {
    orders.into_iter().for_each(|n| _ = write(broker, "invoices", &n.to_string(), "invoice"));
}

fn reject_next_write(broker: &TestBroker) {
    inject(broker, "Produce", "before", json!({ "error": "UNKNOWN_SERVER_ERROR" }));
}

/// A broker with six orders, which the group `g` has fetched.
fn fetched() -> TestBroker {
    let broker = broker(6);
    fetch(&mut member(&broker, "g"), 0).unwrap();
    broker
}

fn interrupt(broker: &TestBroker) {
    act(broker, json!({ "do": "disk" }));
}

#[test]
fn a_group_that_commits_first_loses_the_end_of_its_batch() {
    let broker = fetched();
    commit(&broker, "g", 6);
    bill(&broker, 0..4);
    assert_eq!(bugs(&broker), json!([]), "it may still be at work");
    interrupt(&broker);
    assert_eq!(bugs(&broker), json!([["committed_unprocessed", "committed_first", [[4, 5]]]]));
    let text = broker.report().text;
    assert!(text.starts_with("Likely bug: offsets committed past unprocessed records\n"), "{text}");
    bill(&broker, 4..6);
    assert_eq!(bugs(&broker), json!([]));
}

#[test]
fn a_filter_a_sink_and_the_output_of_another_group_are_no_bugs() {
    let filter = fetched();
    bill(&filter, 0..4);
    commit(&filter, "g", 6);
    interrupt(&filter);
    assert_eq!(bugs(&filter), json!([]));
    assert!(filter.report().notes[0].contains("committed 2 records"), "{}", filter.report());

    let at_most_once_filter = fetched();
    commit(&at_most_once_filter, "g", 6);
    bill(&at_most_once_filter, [0, 2, 4]);
    interrupt(&at_most_once_filter);
    assert_eq!(bugs(&at_most_once_filter), json!([]));

    let sink = fetched();
    commit(&sink, "g", 6);
    interrupt(&sink);
    assert_eq!(sink.report().text, "No findings.\n");
    fetch(&mut member(&sink, "other"), 0).unwrap();
    bill(&sink, 0..4);
    commit(&sink, "other", 4);
    assert_eq!(bugs(&sink), json!([]));
}

#[test]
fn a_commit_past_a_failed_output_is_a_bug_unless_the_input_went_to_a_retry_topic() {
    let broker = fetched();
    reject_next_write(&broker);
    bill(&broker, 0..6);
    commit(&broker, "g", 6);
    let lost = json!(["committed_unprocessed", "output_failed", [[0, 0]]]);
    let ignored = json!(["write_not_retried", "UNKNOWN_SERVER_ERROR", []]);
    assert_eq!(bugs(&broker), json!([lost, ignored]));
    assert_eq!(broker.report().bugs[0].finding.after.as_ref().unwrap().fault, Some(1));

    produce(&broker, batch(0, &["0"])).unwrap();
    assert_eq!(bugs(&broker), json!([ignored]));
    bill(&broker, [0]);
    assert_eq!(bugs(&broker), json!([]));
}

#[test]
fn aborted_output_is_lost_only_if_the_offsets_were_committed_outside_its_transaction() {
    let broker = fetched();
    let transaction = begin(&broker, "t");
    let output = batch(0, &["0"]).producer(transaction.producer_id, transaction.producer_epoch, 0);
    let (id, output) = (Some(transaction.id.clone()), output.transactional().build());
    assert_eq!(produce_to(&broker, "invoices".into(), id, output).unwrap(), 0);
    commit_in(&broker, &transaction, 1);
    end(&broker, &transaction, false);
    assert_eq!(bugs(&broker), json!([]));
    commit(&broker, "g", 1);
    assert_eq!(bugs(&broker), json!([["committed_unprocessed", "output_failed", [[0, 0]]]]));
}

#[test]
fn a_failed_write_is_retried_by_a_copy_a_dead_letter_or_a_new_value_for_its_key() {
    for (topic, key, value, is_retry) in [
        ("orders", "k", "v", true),
        ("invoices", "k", "v", true),
        ("orders", "k", "v at a later time", true),
        ("orders.DLT", "k", "an envelope of v", true),
        ("invoices", "k", "an envelope of v", false),
        ("orders", "other", "v", false),
    ] {
        let builder = Builder::ephemeral().topic("orders").topic("invoices").topic("orders.DLT");
        let broker = builder.start_in_memory(0).unwrap();
        // An earlier copy elsewhere is its input, not a dead letter.
        write(&broker, "invoices", "k", "v");
        reject_next_write(&broker);
        assert_eq!(write(&broker, "orders", "k", "v"), -1);
        let named = json!([["write_not_retried", "UNKNOWN_SERVER_ERROR", []]]);
        assert_eq!(bugs(&broker), named);
        write(&broker, topic, key, value);
        assert_eq!(bugs(&broker), if is_retry { json!([]) } else { named }, "{topic} {value}");
    }
}

#[test]
fn a_retry_with_a_new_timestamp_shows_missing_idempotence_but_a_restart_does_not() {
    let retry = json!([["no_idempotence", "sent_again", [[1, 1]]]]);
    for (effect, expected) in [("disconnect", retry), ("restart", json!([]))] {
        let broker = broker(0);
        broker.on_restart("*", || ()).unwrap();
        inject(&broker, "Produce", "after", json!(effect));
        produce(&broker, batch(1, &["a"])).unwrap_err();
        produce(&broker, batch(0, &["a"])).unwrap();
        assert_eq!(bugs(&broker), expected);
    }
}

#[test]
fn a_write_of_a_killed_application_is_no_bug() {
    let broker = broker(0);
    broker.on_restart("*", || ()).unwrap();
    inject(&broker, "Produce", "before", json!("restart"));
    produce(&broker, batch(0, &["a"])).unwrap_err();
    crate::process::until("the write to end", || broker.report().never_stored.len() == 1);
    assert_eq!(bugs(&broker), json!([]));
}

#[test]
fn read_uncommitted_is_a_bug_only_on_the_records_of_transactions() {
    let broker = broker(1);
    fetch(&mut connect(&broker), 0).unwrap();
    for (value, commits) in [("a", true), ("b", false)] {
        let transaction = begin(&broker, "t");
        produce_in(&broker, &transaction, &[value]);
        end(&broker, &transaction, commits);
    }
    let request = FetchRequest { isolation_level: 1, ..fetch_request(0) };
    connect(&broker).ask::<_, FetchResponse>(&request, 12).unwrap();
    assert_eq!(bugs(&broker), json!([]));

    fetch(&mut connect(&broker), 0).unwrap();
    let found = |reason, offset| json!(["read_uncommitted", reason, [[offset, offset]]]);
    assert_eq!(bugs(&broker), json!([found("aborted", 3), found("committed", 1)]));
}
