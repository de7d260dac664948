//! What groups committed, and who reads for them.

use super::*;

/// Offset 5 was committed from 10 to 20, and 7 from 30 to 40 or without an answer; then it was asked.
fn commits(answered: bool, asked: u64, told: i64) -> Vec<&'static str> {
    failing(|ledger, _| {
        let (part, groups) = ((0, PART), &mut ledger.groups);
        let first = groups.commit(part, 5, 10);
        groups.committed(part, first, 1, 20).expect("the first generation");
        let second = groups.commit(part, 7, 30);
        if answered {
            groups.committed(part, second, 1, 40).expect("the same");
        }
        groups.read(part, told, asked, asked + 5);
    })
}

#[test]
fn a_committed_offset_that_was_lost_or_invented_is_seen() {
    for (answered, asked, told, right) in [
        (true, 50, 7, true),
        (true, 50, 5, false),
        (true, 50, -1, false),
        (true, 50, 6, false),
        (true, 35, 5, true),
        (true, 35, 7, true),
        (true, 22, 7, false),
        (false, 50, 5, true),
        (false, 50, 7, true),
        (false, 50, -1, false),
    ] {
        let failing = commits(answered, asked, told);
        let expected: &[&str] = if right { &[] } else { &["groups"] };
        assert_eq!(failing, expected, "asked at {asked}, told {told}");
    }
}

#[test]
fn a_commit_of_a_generation_that_is_over_is_seen_and_so_is_a_second_owner() {
    let mut ledger = Ledger::default();
    let groups = &mut ledger.groups;
    groups.owns((0, 1), "a", [PART].into_iter(), 10).expect("the first");
    groups.owns((0, 1), "a", [PART].into_iter(), 11).expect("it asks again");
    assert!(groups.owns((0, 1), "b", [PART].into_iter(), 12).is_err());
    groups.owns((0, 2), "b", [PART].into_iter(), 20).expect("another generation");
    let part = (0, PART);
    let early = groups.commit(part, 5, 19);
    groups.committed(part, early, 1, 30).expect("it was on its way");
    let late = groups.commit(part, 5, 21);
    assert!(groups.committed(part, late, 1, 30).is_err());
}

/// Client 1 sends heartbeats in epoch 5. After its first, client 2 is told `other`.
fn converges(beats: u64, other: i32, is_uninformed: bool) -> Vec<&'static str> {
    use crate::ledger::members::Heartbeat;
    failing(|ledger, _| {
        let first = Heartbeat {
            group: 0,
            client: 1,
            within: (1, 2),
            epoch: 5,
            is_idle: false,
            is_uninformed,
        };
        let idle = |n| Heartbeat { within: (10 * n, 10 * n + 1), is_idle: true, ..first };
        let all = &mut ledger.groups.members.heartbeats;
        all.extend([first, Heartbeat { client: 2, within: (3, 4), epoch: other, ..first }]);
        all.extend((1..=beats).map(idle));
    })
}

#[test]
fn a_member_that_stays_behind_its_group_is_seen() {
    assert!(converges(9, 5, false).is_empty());
    assert!(converges(2, 6, true).is_empty());
    assert_eq!(converges(3, 6, false), ["groups_converge"]);
    assert_eq!(converges(3, 5, true), ["groups_converge"]);
    let overdue = failing(|ledger, _| ledger.groups.members.overdue = Some((0, 1, 9)));
    assert_eq!(overdue, ["groups_converge"]);
}
