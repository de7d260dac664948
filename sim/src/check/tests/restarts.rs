//! What a process knows that another one knew, and what is left of those who have gone.

use super::*;
use crate::ledger::{Leftovers, RestartSnapshots};
use sordini_core::snapshot::{Knowledge, Snapshot};
use sordini_log::span::Span;
use sordini_log::{LogId, Offset};

#[test]
fn a_recovery_that_finds_something_else_is_seen() {
    // Four processes that know the same; `harm` is done to what the n-th of them knows.
    let found = |n: usize, harm: &dyn Fn(&mut Snapshot)| {
        failing(|ledger, _| {
            ledger.topic("t", 1, 0);
            let producers = BTreeMap::from([(7, 0x1234)]);
            let (start, end) = (Offset(0), Offset(3));
            let partition = ("t".to_owned(), 0);
            let known = Knowledge { partition, start, end, producers, ..Knowledge::default() };
            let logs = BTreeMap::from([(LogId(1), known)]);
            let snapshot = Snapshot { metadata: 5, logs, ..Snapshot::default() };
            let names = [RestartSnapshots::AT_REST, "second", "third", "fourth"];
            let mut lives = names.map(|name| (name, snapshot.clone())).to_vec();
            harm(&mut lives[n].1);
            ledger.births.push(RestartSnapshots { node: 0, lives, ..Default::default() });
        })
    };
    let known = |snapshot: &mut Snapshot, change: &dyn Fn(&mut Knowledge)| {
        snapshot.logs.values_mut().for_each(change);
    };
    assert!(found(0, &|_| {}).is_empty());
    for n in 1..4 {
        let wrong: [&dyn Fn(&mut Snapshot); 7] = [
            &|snapshot| snapshot.metadata = 6,
            &|snapshot| snapshot.logs.clear(),
            &|snapshot| known(snapshot, &|log| log.start = Offset(1)),
            &|snapshot| known(snapshot, &|log| log.end = Offset(2)),
            &|snapshot| {
                known(snapshot, &|log| log.faulty = vec![Span { from: Offset(1), to: Offset(2) }])
            },
            &|snapshot| known(snapshot, &|log| log.producers.clear()),
            &|snapshot| known(snapshot, &|log| *log.producers.get_mut(&7).expect("known") = 0x4321),
        ];
        for harm in wrong {
            assert_eq!(found(n, harm), ["recovery_idempotent"]);
        }
    }
    // A living process may have forgotten a producer that was silent for long.
    let forgets = |snapshot: &mut Snapshot| known(snapshot, &|log| log.producers.clear());
    assert!(found(0, &forgets).is_empty());
}

#[test]
fn a_mark_of_damage_that_the_next_process_lacks_is_seen_on_a_harmed_disk_too() {
    let found = |before: &[(u64, u64)], after: &[(u64, u64)], start| {
        failing(|ledger, _| {
            let process = |spans: &[(u64, u64)]| {
                let span = |&(from, to): &_| Span { from: Offset(from), to: Offset(to) };
                let (faulty, start) = (spans.iter().map(span).collect(), Offset(start));
                let known = Knowledge { faulty, start, end: Offset(9), ..Knowledge::default() };
                let logs = BTreeMap::from([(LogId(1), known)]);
                Snapshot { logs, ..Snapshot::default() }
            };
            let lives = vec![
                (RestartSnapshots::AT_REST, process(before)),
                ("the next process", process(after)),
            ];
            ledger.births.push(RestartSnapshots {
                node: 0,
                harmed: true,
                lives,
                ..Default::default()
            });
        })
    };
    assert!(found(&[(1, 3)], &[(1, 3)], 0).is_empty());
    assert!(found(&[(1, 3)], &[(0, 4), (6, 7)], 0).is_empty(), "it may find more");
    assert!(found(&[(1, 3)], &[], 3).is_empty(), "deleted");
    assert_eq!(found(&[(1, 3)], &[], 0), ["recovery_idempotent"]);
    assert_eq!(found(&[(1, 3), (5, 6)], &[(1, 3)], 0), ["recovery_idempotent"]);
}

#[test]
fn a_record_that_is_another_after_a_recovery_is_seen() {
    let reread = |harm: &dyn Fn(&mut View)| {
        failing(|ledger, view| {
            let mut again = view.clone();
            harm(&mut again);
            ledger.reread.insert(PART, again);
        })
    };
    assert!(reread(&|_| {}).is_empty());
    assert!(reread(&|again| again.end = 4).is_empty(), "it was on its way");
    let wrong: [&dyn Fn(&mut View); 3] =
        [&|again| again.records[1].1 = id(77), &|again| _ = again.records.pop(), &|again| {
            again.end = 2
        }];
    wrong.iter().for_each(|harm| assert_eq!(reread(harm), ["recovery_idempotent"]));
}

#[test]
fn what_is_left_of_those_who_have_gone_is_seen() {
    let left = |harm: fn(&mut Leftovers)| {
        failing(|ledger, _| {
            let mut remains = Leftovers::default();
            let path = |name: &str| format!("t-0/{:020}.{name}", 0);
            let files = ["log", "index", "timeindex"].map(path);
            remains.snapshot.storage.files.insert("t-0".into(), files.to_vec());
            remains.files = vec![("journal/00000001.journal".into(), 4096)];
            remains.files.push(("checkpoint/current".into(), 100));
            remains.files.extend(files.map(|path| (path, 10)));
            harm(&mut remains);
            ledger.remains.push(remains);
        })
    };
    assert!(left(|_| {}).is_empty());
    let leaks: &[fn(&mut Leftovers)] = &[
        |r| r.snapshot.connections = 1,
        |r| r.snapshot.stalled = 1,
        |r| r.snapshot.unsent_bytes = 1,
        |r| r.snapshot.parked = 1,
        |r| r.snapshot.fetches = 1,
        |r| r.snapshot.lookups = 1,
        |r| r.snapshot.reads = 1,
        |r| r.snapshot.storage.unwritten_bytes = 1,
        |r| r.snapshot.storage.removals = 1,
        |r| r.snapshot.storage.logs = 1,
        |r| r.snapshot.storage.cached_bytes = 1 << 30,
        |r| r.files.push(("t-0/00000000000000000007.log".into(), 5)),
        |r| r.files.push(("t-1/00000000000000000000.log".into(), 5)),
        |r| r.files.push(("t-0.3-delete/00000000000000000000.log".into(), 5)),
        |r| r.files.push(("checkpoint/older".into(), 5)),
        |r| r.files[0].1 = 1 << 40,
    ];
    for (n, harm) in leaks.iter().enumerate() {
        assert_eq!(left(*harm), ["resources"], "leak {n}");
    }
    // Each of the processes that ended in between may have needed a file more.
    let more: fn(&mut Leftovers) = |r| {
        let sizes = &r.sizes.journal;
        r.files[0].1 = 8 * (sizes.bytes + sizes.file_bytes) + 1;
    };
    assert_eq!(left(more), ["resources"]);
    let again: fn(&mut Leftovers) = |r| {
        let sizes = &r.sizes.journal;
        (r.files[0].1, r.lives) = (8 * (sizes.bytes + sizes.file_bytes) + 1, 1);
    };
    assert!(left(again).is_empty());
}
