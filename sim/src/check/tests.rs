//! Each check fails on a history that breaks what it demands, and holds on one that does not.

mod answers;
mod compaction;
mod groups;
mod restarts;
mod retention;
mod shares;

use super::{CHECKS, Check, Looks};
use crate::ledger::relaxed::Death;
use crate::ledger::{Ledger, Part, Place, RecordId, TopicNo, View, Views};
use sordini_btree::BTreeMap;

const PART: Part = Part { topic: TopicNo(0), partition: 0 };

/// The n-th record of client 1.
fn id(n: u64) -> RecordId {
    RecordId(1 << 32 | n)
}

/// Three records of one idempotent client in partition 0, all acknowledged.
fn history() -> (Ledger, Views) {
    let mut ledger = Ledger::default();
    for n in 0..3 {
        let id = ledger.send(1, PART, true);
        ledger.ack(id, n, 0, (0, 0));
        ledger.see(Place { part: PART, offset: n }, id).expect("the first");
    }
    let records = (0..3).map(|n| (n, id(n as u64 + 1))).collect();
    (ledger, Views::from([(PART, View { start: 0, end: 3, records, ..View::default() })]))
}

/// Names of the checks that fail once `harm` was done to the history.
fn failing(harm: impl FnOnce(&mut Ledger, &mut View)) -> Vec<&'static str> {
    let (mut ledger, mut views) = history();
    harm(&mut ledger, views.get_mut(&PART).expect("it is there"));
    let fails = |check: &&Check| (check.check)(&ledger, &views, &mut Looks::default()).is_err();
    CHECKS.iter().filter(fails).map(|check| check.name).collect()
}

#[test]
fn a_good_history_passes() {
    assert!(failing(|_, _| {}).is_empty());
}

#[test]
fn a_lost_tail_is_seen() {
    let failing = failing(|_, view| {
        view.records.pop();
        view.end = 2;
    });
    assert_eq!(failing, ["acked_durability", "agreement"]);
}

/// Four records of a topic with `flush=relaxed`, at offsets 3 to 6, acknowledged by a process that ended when `durable` offsets were
/// durable and the journal had synced `syncs` times since; of which these are there.
fn relaxed(durable: u64, syncs: u64, there: &[i64]) -> Vec<&'static str> {
    failing(|ledger, view| {
        ledger.topic("t", 1, 0);
        (ledger.relaxed, ledger.syncs_max) = (true, 5);
        for n in 3..7 {
            let id = ledger.send(1, PART, false);
            ledger.ack(id, n, 10, (0, 0));
        }
        let durable = BTreeMap::from([(("t".to_owned(), 0), durable)]);
        ledger.lives(0).deaths.push(Death { at: 20, syncs, durable, ..Death::default() });
        // What came after them took the places of those that are gone.
        for offset in 3..7 {
            let sent = if there.contains(&offset) {
                id(offset as u64 + 1)
            } else {
                let id = ledger.send(1, PART, false);
                ledger.ack(id, offset, 30, (0, 0));
                id
            };
            view.records.push((offset, sent));
        }
        view.end = 7;
    })
}

#[test]
fn a_relaxed_tail_may_go_with_a_crash_and_nothing_else_may() {
    assert!(relaxed(3, 5, &[3, 4, 5, 6]).is_empty());
    assert!(relaxed(3, 5, &[3, 4]).is_empty());
    assert!(relaxed(3, 5, &[]).is_empty());
    let wrong = ["acked_durability"];
    assert_eq!(relaxed(3, 5, &[3, 5, 6]), wrong, "a hole");
    assert_eq!(relaxed(4, 5, &[]), wrong, "readers may have been given the first");
    assert_eq!(relaxed(3, 6, &[3, 4]), wrong, "the journal was synced often enough");
    let alive = failing(|ledger, view| {
        (ledger.relaxed, view.end) = (true, 3);
        let id = ledger.send(1, PART, false);
        ledger.ack(id, 3, 10, (0, 0));
    });
    assert_eq!(alive, wrong, "nothing crashed");
}

#[test]
fn whether_an_answer_waited_is_known_by_the_settings_that_may_have_held() {
    let mut ledger = Ledger::default();
    let flush = (PART.topic, "flush");
    let change = ledger.configs.ask(flush, Some("relaxed"), 100);
    ledger.configs.made(flush, change, 200);
    let back = ledger.configs.ask(flush, None, 300);
    ledger.configs.made(flush, back, 400);
    for (within, relaxed) in
        [((0, 99), false), ((0, 100), true), ((350, 500), true), ((401, 500), false)]
    {
        assert_eq!(ledger.may_be_relaxed(PART.topic, within), relaxed, "{within:?}");
    }
}

#[test]
fn a_gap_is_seen() {
    let failing = failing(|_, view| {
        view.records.remove(1);
    });
    assert!(failing.contains(&"dense_offsets"), "{failing:?}");
}

#[test]
fn a_duplicate_is_seen() {
    let failing = failing(|_, view| {
        view.records.push((3, id(2)));
        view.end = 4;
    });
    assert_eq!(failing, ["idempotence"]);
}

#[test]
fn another_record_is_seen() {
    let failing = failing(|_, view| view.records[2].1 = id(77));
    assert_eq!(failing, ["acked_durability", "agreement", "no_invention"]);
}

#[test]
fn a_refused_record_is_seen() {
    assert_eq!(failing(|ledger, _| ledger.refuse(id(3))), ["no_invention"]);
}

#[test]
fn damage_excuses_an_error_there_and_nothing_else() {
    // The simulator damaged offset 1, and somebody read there.
    let found = |harm: &dyn Fn(&mut Ledger, &mut View)| {
        failing(|ledger, view| {
            ledger.topic("t", 1, 0);
            ledger.damage("t", 0, 0, 1..2);
            harm(ledger, view);
        })
    };
    assert!(found(&|_, _| {}).is_empty(), "the truth");
    let refuse = |view: &mut View, offset: i64| {
        view.records.retain(|record| record.0 != offset);
        view.refused.push(offset);
    };
    assert!(found(&|_, view| refuse(view, 1)).is_empty(), "an error");
    let absent = found(&|_, view| _ = view.records.remove(1));
    assert_eq!(absent, ["dense_offsets", "over_budget"]);
    let other = found(&|_, view| view.records[1].1 = id(77));
    assert_eq!(other, ["agreement", "no_invention", "over_budget"]);
    let neighbour = found(&|_, view| refuse(view, 2));
    assert_eq!(neighbour, ["acked_durability", "over_budget"]);
    let told = found(&|ledger, _| ledger.refuse_read(Place { part: PART, offset: 0 }));
    assert_eq!(told, ["over_budget"]);
}
