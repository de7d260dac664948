//! Assignors without a group.

use super::{Assignor, Member, Task};
use crate::group::consumer::saved::Parts;
use proptest::prelude::*;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::primitive::{Str, Uuid};

fn topic(n: u8) -> Uuid {
    Uuid([n + 1; 16])
}

/// Members `m0`, `m1` ..., which want the topics with these numbers, and what they had before.
fn assign(assignor: Assignor, partitions: &[i32], members: &[(Vec<u8>, Parts)]) -> Vec<Parts> {
    let ids: Vec<Str> = (0..members.len()).map(|n| Str::from(format!("m{n:03}"))).collect();
    let mut wishes: Vec<BTreeSet<Uuid>> = Vec::new();
    let mut wish = |wanted: &[u8]| {
        let wanted: BTreeSet<Uuid> = wanted.iter().map(|n| topic(*n)).collect();
        let known = wishes.iter().position(|known| *known == wanted);
        known.unwrap_or_else(|| {
            wishes.push(wanted);
            wishes.len() - 1
        })
    };
    let members = ids.iter().zip(members).map(|(id, (wanted, before))| {
        let wish = wish(wanted);
        Member { id, instance: None, wish, before }
    });
    let members = members.collect();
    let topics: BTreeMap<Uuid, i32> = (0..).map(topic).zip(partitions.iter().copied()).collect();
    let topics = topics.into_iter().filter(|(t, _)| wishes.iter().any(|w| w.contains(t))).collect();
    assignor.assign(&Task { members, wishes, topics })
}

fn counts(parts: &[Parts]) -> Vec<usize> {
    parts.iter().map(|parts| parts.values().map(BTreeSet::len).sum()).collect()
}

#[test]
fn ranges_are_the_same_in_topics_that_are_alike() {
    let members = vec![(vec![0, 1], Parts::new()); 3];
    let parts = assign(Assignor::Range, &[7, 7], &members);
    let expected = [0..3, 3..5, 5..7];
    for (parts, range) in parts.iter().zip(expected) {
        let range: BTreeSet<i32> = range.collect();
        assert_eq!(*parts, Parts::from([(topic(0), range.clone()), (topic(1), range)]));
    }
}

#[test]
fn only_as_many_partitions_move_as_a_newcomer_needs() {
    let alone = assign(Assignor::Uniform, &[5, 1], &[(vec![0, 1], Parts::new())]);
    assert_eq!(counts(&alone), [6]);
    let members = [(vec![0, 1], alone[0].clone()), (vec![0, 1], Parts::new())];
    let two = assign(Assignor::Uniform, &[5, 1], &members);
    assert_eq!(counts(&two), [3, 3]);
    for (topic, parts) in &two[0] {
        assert!(parts.is_subset(&alone[0][topic]), "whoever was there keeps what it had");
    }
}

proptest! {
    #[test]
    fn every_partition_that_is_wanted_has_one_owner_who_wants_it(
        partitions in prop::collection::vec(1..9i32, 1..6),
        before in prop::collection::vec(prop::collection::vec((0..6u8, 0..12i32), 0..9), 1..8),
        wanted in prop::collection::vec(prop::collection::btree_set(0..6u8, 0..6), 8),
        range in any::<bool>(),
    ) {
        let assignor = if range { Assignor::Range } else { Assignor::Uniform };
        let topics = partitions.len() as u8;
        let members: Vec<(Vec<u8>, Parts)> = before.iter().zip(&wanted).map(|(before, wanted)| {
            let mut parts = Parts::new();
            before.iter().for_each(|(t, p)| _ = parts.entry(topic(*t)).or_default().insert(*p));
            (wanted.iter().copied().filter(|t| *t < topics).collect(), parts)
        }).collect();
        let parts = assign(assignor, &partitions, &members);
        let mut owned = BTreeSet::new();
        for ((wanted, _), parts) in members.iter().zip(&parts) {
            for (t, part) in parts.iter().flat_map(|(t, all)| all.iter().map(move |p| (*t, *p))) {
                prop_assert!(wanted.iter().any(|n| topic(*n) == t), "it does not want it");
                prop_assert!(owned.insert((t, part)), "it has two owners");
            }
        }
        let wanted: BTreeSet<u8> = members.iter().flat_map(|(wanted, _)| wanted.clone()).collect();
        let all = wanted.iter().map(|t| partitions[usize::from(*t)] as usize).sum::<usize>();
        prop_assert_eq!(owned.len(), all, "nobody reads some of them");
        let alike = members.iter().all(|(wanted, _)| *wanted == members[0].0);
        if alike && assignor == Assignor::Uniform {
            let counts = counts(&parts);
            prop_assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1);
        }
        // Nothing moves when nothing has changed.
        let again = members.iter().zip(&parts);
        let again = again.map(|((wanted, _), parts)| (wanted.clone(), parts.clone()));
        let again: Vec<_> = again.collect();
        if alike {
            prop_assert_eq!(assign(assignor, &partitions, &again), parts);
        }
    }
}
