//! Random operations, with the standard library's collections as the oracle.

use crate::{BTreeMap, BTreeSet};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use std::collections as oracle;
use std::ops::Bound;

/// Large enough for leaves of 8 entries, so that small maps split and merge.
type Value = [u64; 32];
type Map = BTreeMap<u32, Value>;

fn assert_well_formed(map: &Map) {
    assert_eq!(Map::LEAF_MAX, 8);
    assert_eq!(map.leaves.iter().map(Vec::len).sum::<usize>(), map.len());
    assert!(map.leaves.iter().all(|leaf| leaf.len() <= Map::LEAF_MAX));
    assert!(map.leaves.len() <= 1 || map.leaves.iter().all(|leaf| !leaf.is_empty()));
}

/// Takes from both ends, as the bits of `ends` say.
fn zigzag<T>(mut items: impl DoubleEndedIterator<Item = T>, mut ends: u64) -> Vec<T> {
    let next = || {
        ends = ends.rotate_right(1);
        if ends & 1 == 0 { items.next() } else { items.next_back() }
    };
    std::iter::from_fn(next).collect()
}

#[test]
fn the_map_behaves_like_the_standard_one() {
    for seed in 0..120 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let keys = [4, 30, 300][seed as usize % 3];
        let (mut ours, mut theirs) = (Map::new(), oracle::BTreeMap::new());
        for step in 0..600 {
            let (key, other, ends) = (rng.next_u32() % keys, rng.next_u32() % keys, rng.next_u64());
            let bound =
                |key, kind| [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][kind];
            let from = bound(key.min(other), ends as usize % 3);
            let range = (from, bound(key.max(other) + 1, (ends >> 8) as usize % 3));
            let value = [step; 32];
            let is_growing = step % 300 < 200;
            match rng.next_u32() % if is_growing { 80 } else { 14 } {
                0..3 => assert_eq!(ours.remove(&key), theirs.remove(&key)),
                3 => assert_eq!(ours.pop_first(), theirs.pop_first()),
                4 => assert_eq!(ours.pop_last(), theirs.pop_last()),
                5 => {
                    let keep =
                        |k: &u32, _: &mut Value| !(other..key).contains(k) || k.is_multiple_of(5);
                    ours.retain(keep);
                    theirs.retain(keep);
                }
                6 => {
                    let matches = |k: &u32, _: &mut Value| ends >> (k % 64) & 3 > 0 && k % 50 < 20;
                    assert!(ours.extract_if(range, matches).eq(theirs.extract_if(range, matches)));
                }
                7 => {
                    let (mut upper, mut expected) = (ours.split_off(&key), theirs.split_off(&key));
                    assert_well_formed(&upper);
                    assert_well_formed(&ours);
                    assert!(upper.iter().eq(&expected) && ours.iter().eq(&theirs));
                    ours.append(&mut upper);
                    theirs.append(&mut expected);
                    assert!(upper.is_empty());
                }
                8 => {
                    let changed = zigzag(ours.range_mut(range), ends);
                    assert_eq!(changed, zigzag(theirs.range_mut(range), ends));
                    assert_eq!(zigzag(ours.iter_mut(), ends), zigzag(theirs.iter_mut(), ends));
                }
                9 => {
                    let owned = zigzag(ours.clone().into_iter(), ends);
                    assert_eq!(owned, zigzag(theirs.clone().into_iter(), ends));
                }
                10 => assert_eq!(
                    ours.first_entry().map(|entry| entry.remove_entry()),
                    theirs.first_entry().map(|entry| entry.remove_entry())
                ),
                11..40 => assert_eq!(
                    ours.entry(key).and_modify(|v| v[0] += 1).or_insert(value),
                    theirs.entry(key).and_modify(|v| v[0] += 1).or_insert(value)
                ),
                _ => assert_eq!(ours.insert(key, value), theirs.insert(key, value)),
            }
            assert_well_formed(&ours);
            assert_eq!(ours.get(&other), theirs.get(&other));
            assert_eq!(ours.first_key_value(), theirs.first_key_value());
            assert_eq!(ours.last_key_value(), theirs.last_key_value());
            assert_eq!(ours.iter().size_hint(), theirs.iter().size_hint());
            assert_eq!(zigzag(ours.iter(), ends), zigzag(theirs.iter(), ends));
            assert_eq!(zigzag(ours.range(range), ends), zigzag(theirs.range(range), ends));
        }
    }
}

#[test]
fn the_set_behaves_like_the_standard_one() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for _ in 0..300 {
        let mut draw = || (0..rng.next_u32() % 6).map(|_| rng.next_u32() % 5).collect::<Vec<_>>();
        let items = [draw(), draw()];
        let [a, b] = items.clone().map(BTreeSet::from_iter);
        let [c, d] = items.map(oracle::BTreeSet::from_iter);
        assert!(a.difference(&b).eq(c.difference(&d)));
        assert!(a.union(&b).eq(c.union(&d)));
        assert!(a.intersection(&b).eq(c.intersection(&d)));
        assert_eq!((a.is_subset(&b), a.is_disjoint(&b)), (c.is_subset(&d), c.is_disjoint(&d)));
        assert_eq!((a == b, a.cmp(&b), format!("{a:?}")), (c == d, c.cmp(&d), format!("{c:?}")));
    }
}

#[test]
fn equality_and_debug_output_ignore_the_layout() {
    let entries = || (0..100).map(|key| (key, [0; 32]));
    let (up, down) = (Map::from_iter(entries()), Map::from_iter(entries().rev()));
    assert_ne!(up.leaves.len(), down.leaves.len());
    assert_eq!(up, down);
    assert_eq!(format!("{down:?}"), format!("{:?}", oracle::BTreeMap::from_iter(entries())));
}

#[test]
fn leaves_stay_well_filled() {
    let mut map: Map = (0..800).map(|key| (key, [0; 32])).collect();
    assert_eq!(map.leaves.len(), 100);
    let mut retained = map.clone();
    retained.retain(|key, _| key % 8 == 0);
    (0..800).filter(|key| key % 8 != 0).for_each(|key| _ = map.remove(&key));
    assert!(map.leaves.len() <= 50 && retained.leaves.len() <= 50);
}
