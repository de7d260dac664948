//! Starts of logs, and records that go.

use super::*;
use crate::check::retention::ROW;
use crate::ledger::Known;

/// The log starts at 1 now: record 1 is gone.
fn cut(view: &mut View) {
    view.records.remove(0);
    view.start = 1;
}

#[test]
fn a_start_that_nobody_asked_for_is_seen() {
    assert_eq!(failing(|_, view| cut(view)), ["retention"]);
    let asked = failing(|ledger, view| {
        ledger.ask_start(PART, Some(1));
        cut(view);
    });
    assert!(asked.is_empty());
}

#[test]
fn what_was_deleted_and_comes_back_is_seen() {
    let back = failing(|ledger, _| {
        ledger.ask_start(PART, Some(2));
        ledger.told_start(PART, Known::default(), 2, 0).expect("as was asked");
    });
    assert_eq!(back, ["retention"]);
    let mut ledger = history().0;
    ledger.ask_start(PART, Some(2));
    ledger.told_start(PART, Known::default(), 2, 0).expect("as was asked");
    let known = ledger.known(PART);
    assert_eq!(ledger.told_start(PART, known, 1, 0).expect_err("back").check, "retention");
    assert_eq!(ledger.told_start(PART, known, 3, 0).expect_err("beyond").check, "retention");
    assert_eq!(ledger.told_end(PART, known, 2).expect_err("shorter").check, "consumer_view");
}

#[test]
fn a_record_that_goes_before_its_time_is_seen() {
    // Records of the moment 1,000 that went when the clock showed `at`.
    let gone = |at, ahead_ms, bytes| {
        failing(|ledger, view| {
            (1..4).for_each(|n| ledger.date(id(n), 1000, 1000));
            (1..4).for_each(|n| ledger.weigh(id(n), 100));
            ledger.retention.ms = Some(500);
            ledger.retention.bytes = bytes;
            ledger.ahead_ms = ahead_ms;
            ledger.told_start(PART, Known::default(), 1, at).expect("anything may expire");
            cut(view);
        })
    };
    assert_eq!(gone(1499, 0, None), ["retention"]);
    assert!(gone(1500, 0, None).is_empty());
    assert!(gone(1400, 100, None).is_empty(), "the broker's clock was ahead");
    assert!(gone(1499, 0, Some(200)).is_empty(), "enough is left");
    assert_eq!(gone(1499, 0, Some(201)), ["retention"]);
}

#[test]
fn a_record_that_its_topic_has_dated_is_as_old_as_its_append() {
    // Record 1 says 5,000 and was sent at 1,000; its producer was not told what became of it.
    let gone = |at, dates: bool| {
        let (mut ledger, mut views) = (Ledger::default(), history().1);
        for offset in 0..3 {
            let id = ledger.send(1, PART, true);
            ledger.see(Place { part: PART, offset }, id).expect("the first");
            ledger.date(id, 5000, 1000);
        }
        if dates {
            let key = (PART.topic, "message.timestamp.type");
            ledger.configs.ask(key, Some("LogAppendTime"), 0);
        }
        ledger.retention.ms = Some(500);
        ledger.told_start(PART, Known::default(), 1, at).expect("anything may expire");
        cut(views.get_mut(&PART).expect("it is there"));
        (ROW.check)(&ledger, &views, &mut Looks::default())
    };
    assert!(gone(1500, false).is_err());
    assert!(gone(1499, true).is_err());
    assert_eq!(gone(1500, true), Ok(()));
}

#[test]
fn what_came_after_a_record_was_gone_does_not_excuse_it() {
    // Of three records with 100 bytes each the first is gone; the last was sent at `sent_ms`, and
    // that was told at 2000.
    let gone = |sent_ms, compresses| {
        failing(|ledger, view| {
            (1..3).for_each(|n| ledger.date(id(n), 1000, 1000));
            ledger.date(id(3), 1000, sent_ms);
            (1..4).for_each(|n| ledger.weigh(id(n), 100));
            ledger.retention.bytes = Some(200);
            if compresses {
                ledger.configs.ask((PART.topic, "compression.type"), Some("lz4"), 0);
                view.sizes = vec![(1, 100), (2, 99)];
            }
            ledger.told_start(PART, Known::default(), 1, 2000).expect("anything may expire");
            cut(view);
        })
    };
    assert!(gone(2000, false).is_empty());
    assert_eq!(gone(2001, false), ["retention"]);
    assert_eq!(gone(1000, true), ["retention"], "what can be read is weighed as it is");
}

#[test]
fn what_is_damaged_counts_as_kept() {
    // Record 1 is gone; of the other two, which follow it with 100 bytes each, the last is refused.
    let gone = |bytes, heard: bool| {
        let (mut ledger, mut views) = history();
        let view = views.get_mut(&PART).expect("it is there");
        if !heard {
            ledger = Ledger::default();
            for _ in 0..3 {
                ledger.send(1, PART, true);
            }
            (0..2).for_each(|n| ledger.ack(id(n as u64 + 1), n, 0, (0, 0)));
        }
        (1..4).for_each(|n| ledger.weigh(id(n), 100));
        ledger.retention.bytes = Some(bytes);
        ledger.told_start(PART, Known::default(), 1, 2000).expect("anything may expire");
        cut(view);
        view.records.pop();
        view.refused = vec![2];
        (ROW.check)(&ledger, &views, &mut Looks::default())
    };
    for heard in [true, false] {
        assert_eq!(gone(200, heard), Ok(()));
        assert!(gone(201, heard).is_err());
    }
}

#[test]
fn a_record_that_goes_by_a_limit_that_no_longer_holds_is_seen() {
    // For a while records went after 10 ms; those of the moment 1,000 are gone at 1,100.
    let gone = |asked, reset| {
        failing(|ledger, view| {
            (1..4).for_each(|n| ledger.date(id(n), 1000, 1000));
            let key = (PART.topic, "retention.ms");
            let set = ledger.configs.ask(key, Some("10"), asked);
            ledger.configs.made(key, set, asked);
            let unset = ledger.configs.ask(key, Some("-1"), reset);
            ledger.configs.made(key, unset, reset);
            ledger.told_start(PART, Known::default(), 1, 1100).expect("anything may expire");
            cut(view);
        })
    };
    assert!(gone(1050, 1060).is_empty());
    assert!(gone(900, 1000).is_empty());
    assert_eq!(gone(900, 999), ["retention"], "reset before they were sent");
    assert_eq!(gone(1101, 1200), ["retention"], "set when they were gone already");
}

#[test]
fn only_unacknowledged_batches_of_the_same_partition_excuse_a_deletion() {
    // Record 1 is gone with 200 bytes behind it; another batch of 100 was sent `sends` times.
    let gone = |part: Part, sends: usize, bytes| {
        let (mut ledger, mut views) = history();
        (ledger.is_cluster, ledger.retention.bytes, ledger.tally.unknown) = (true, Some(bytes), 50);
        (1..4).for_each(|n| ledger.weigh(id(n), 100));
        let unknown = ledger.send(2, part, false);
        (0..sends).for_each(|_| ledger.weigh(unknown, 100));
        ledger.told_start(PART, Known::default(), 1, 2000).expect("anything may expire");
        cut(views.get_mut(&PART).expect("it is there"));
        (ROW.check)(&ledger, &views, &mut Looks::default()).is_ok()
    };
    assert!(gone(PART, 1, 300) && !gone(PART, 1, 301));
    assert!(gone(PART, 2, 400) && !gone(PART, 2, 401));
    let other = Part { partition: PART.partition + 1, ..PART };
    assert!(gone(other, 1, 200) && !gone(other, 1, 201));
}
